//! Derives a trace from a delivery's id, and decides whether it is sampled.

use std::time::Duration;

use opentelemetry::trace::SpanKind;
use uuid::Uuid;

use crate::TRACER;
use crate::settings::Sampler;
use crate::span::{Span, SpanIds, now};

/// The trace of one delivery. Its methods start a span only if it is sampled.
#[derive(Debug, Clone, Copy)]
pub struct Trace {
    root: SpanIds,
    /// False in a worker if the gateway did not record the root span.
    has_root: bool,
}

impl Trace {
    /// Returns a delivery's trace in the gateway, or `None` if tracing is off.
    #[inline]
    pub fn for_delivery(delivery: Uuid) -> Option<Self> {
        Some(Self::sampled_by(TRACER.get()?.sampler, delivery))
    }

    /// Returns a delivery's trace in the worker, or `None` if tracing is off. `traceparent` is the message's attribute.
    #[inline]
    pub fn of_message(delivery: Uuid, traceparent: Option<&str>) -> Option<Self> {
        Some(Self::continue_from(
            TRACER.get()?.sampler,
            delivery,
            traceparent,
        ))
    }

    fn sampled_by(sampler: Sampler, delivery: Uuid) -> Self {
        // The other bits of a version 7 UUID are a time and a counter, which a sender could predict.
        let [.., a, b, c, d] = delivery.into_bytes();
        let is_sampled = f64::from(u32::from_be_bytes([a, b, c, d]))
            < sampler.ratio * (f64::from(u32::MAX) + 1.0);
        Self {
            root: SpanIds {
                trace: delivery,
                span: delivery.as_u64_pair().1,
                is_sampled,
            },
            has_root: true,
        }
    }

    fn continue_from(sampler: Sampler, delivery: Uuid, traceparent: Option<&str>) -> Self {
        let mut trace = Self::sampled_by(sampler, delivery);
        // A gateway without tracing passes on the sender's header, which has another trace id.
        let parent = traceparent
            .and_then(SpanIds::parse)
            .filter(|parent| parent.trace == delivery);
        trace.has_root = parent.is_some_and(|parent| parent.is_sampled);
        trace.root = parent
            .filter(|_| sampler.is_parent_based)
            .unwrap_or(trace.root);
        trace
    }

    /// Returns the `traceparent` of the root span.
    pub fn traceparent(self) -> String {
        self.root.traceparent()
    }

    /// Starts the root span.
    pub fn root(self, name: &'static str) -> Option<Span> {
        self.root
            .is_sampled
            .then(|| Span::new(name, SpanKind::Server, self.root, 0, now()))
    }

    /// Starts the span of a call to another service.
    pub fn call(self, name: &'static str) -> Option<Span> {
        self.child(name, SpanKind::Client, Duration::ZERO)
    }

    /// Records a step that has just ended.
    pub fn step(self, name: &'static str, elapsed: Duration) {
        self.child(name, SpanKind::Internal, elapsed);
    }

    fn child(self, name: &'static str, kind: SpanKind, elapsed: Duration) -> Option<Span> {
        self.root.is_sampled.then(|| {
            let ids = SpanIds {
                span: fastrand::u64(1..),
                ..self.root
            };
            Span::new(
                name,
                kind,
                ids,
                if self.has_root { self.root.span } else { 0 },
                now() - elapsed,
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sampler(ratio: f64, is_parent_based: bool) -> Sampler {
        Sampler {
            ratio,
            is_parent_based,
        }
    }

    #[test]
    fn the_sampling_ratio_holds_for_consecutive_delivery_ids() {
        for (ratio, expected) in [(0.0, 0..=0), (0.1, 700..=1300), (1.0, 10_000..=10_000)] {
            let sampled = (0..10_000).filter(|_| {
                Trace::sampled_by(sampler(ratio, true), Uuid::now_v7())
                    .root
                    .is_sampled
            });
            assert!(expected.contains(&sampled.count()), "{ratio}");
        }
    }

    #[test]
    fn a_worker_continues_the_gateways_trace_and_not_the_senders() {
        let delivery = Uuid::now_v7();
        for (of_header, is_parent_based, expected) in [
            (delivery, true, true),
            (delivery, false, false),
            (Uuid::max(), true, false),
        ] {
            let header = Trace::sampled_by(sampler(1.0, true), of_header).traceparent();
            assert_eq!(
                Trace::continue_from(sampler(0.0, is_parent_based), delivery, Some(&header))
                    .root
                    .is_sampled,
                expected
            );
        }
    }
}
