//! A span in progress, and its ids in the form of W3C Trace Context.

use std::time::SystemTime;

use crate::metrics::METRICS;
use opentelemetry::trace::{Link, SpanContext, SpanKind, Status, TraceFlags, TraceState};
use opentelemetry::{InstrumentationScope, KeyValue, Value};
use opentelemetry_sdk::trace::{SpanData, SpanEvents, SpanLinks, SpanProcessor as _};
use uuid::Uuid;

use crate::TRACER;

#[allow(
    clippy::disallowed_methods,
    reason = "spans need a finer resolution than `Clock` has, and nothing depends on their times"
)]
pub(crate) fn now() -> SystemTime {
    SystemTime::now()
}

/// The contents of a `traceparent` header.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpanIds {
    pub trace: Uuid,
    pub span: u64,
    pub is_sampled: bool,
}

impl SpanIds {
    pub fn parse(traceparent: &str) -> Option<Self> {
        let mut parts = traceparent.split('-').skip(1);
        Some(Self {
            trace: parts.next()?.parse().ok()?,
            span: u64::from_str_radix(parts.next()?, 16).ok()?,
            is_sampled: u8::from_str_radix(parts.next()?, 16).ok()? & 1 == 1,
        })
    }

    pub fn traceparent(self) -> String {
        // Every message needs this text, and the encoder of `Uuid` is much faster than `format!`.
        let mut trace_id_buffer = [0; 32];
        let mut span_id_buffer = [0; 32];
        let span_id_hex = &Uuid::from_u64_pair(0, self.span)
            .simple()
            .encode_lower(&mut span_id_buffer)[16..];
        [
            "00-",
            self.trace.simple().encode_lower(&mut trace_id_buffer),
            "-",
            span_id_hex,
            if self.is_sampled { "-01" } else { "-00" },
        ]
        .concat()
    }

    fn context(self, is_remote: bool) -> SpanContext {
        let flags = TraceFlags::default().with_sampled(self.is_sampled);
        SpanContext::new(
            self.trace.as_u128().into(),
            self.span.into(),
            flags,
            is_remote,
            TraceState::NONE,
        )
    }
}

/// A sampled span. Dropping it ends it and queues it for export, without blocking.
pub struct Span {
    ids: SpanIds,
    /// `None` only during the drop.
    data: Option<Box<SpanData>>,
}

impl Span {
    /// `parent` is 0 for a span without one.
    pub(crate) fn new(
        name: &'static str,
        span_kind: SpanKind,
        ids: SpanIds,
        parent: u64,
        start_time: SystemTime,
    ) -> Self {
        let data = SpanData {
            span_context: ids.context(false),
            parent_span_id: parent.into(),
            parent_span_is_remote: parent != 0 && span_kind == SpanKind::Client,
            span_kind,
            name: name.into(),
            start_time,
            end_time: start_time,
            attributes: Vec::new(),
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links: SpanLinks::default(),
            status: Status::Unset,
            instrumentation_scope: InstrumentationScope::builder("hookgate").build(),
        };
        Self {
            ids,
            data: Some(Box::new(data)),
        }
    }

    /// Returns the `traceparent` that makes this span the parent of another.
    pub fn traceparent(&self) -> String {
        self.ids.traceparent()
    }

    /// Adds an attribute.
    pub fn set(&mut self, key: &'static str, value: impl Into<Value>) {
        if let Some(data) = &mut self.data {
            data.attributes.push(KeyValue::new(key, value));
        }
    }

    /// Marks the span as failed, with this class of error.
    pub fn fail(&mut self, kind: &'static str) {
        self.set("error.type", kind);
        if let Some(data) = &mut self.data {
            data.status = Status::error(kind);
        }
    }

    /// Links the span to a `traceparent`, if that is valid and belongs to another trace.
    pub fn link(&mut self, traceparent: Option<&str>) {
        let linked_ids = traceparent
            .and_then(SpanIds::parse)
            .filter(|other| other.trace != self.ids.trace);
        if let (Some(data), Some(other)) = (
            &mut self.data,
            linked_ids
                .map(|other| other.context(true))
                .filter(SpanContext::is_valid),
        ) {
            data.links.links.push(Link::with_context(other));
        }
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        if let (Some(mut data), Some(tracer)) = (self.data.take(), TRACER.get()) {
            data.end_time = now().max(data.start_time);
            METRICS.recorded.inc();
            tracer.processor.on_end(*data);
        }
    }
}
