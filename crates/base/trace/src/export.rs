//! Sends spans to the collector from the SDK's own thread. Its queue is bounded, and drops spans when it is full.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::metrics::METRICS;
use bytes::Bytes;
use hookgate_net::address::FilteringResolver;
use hookgate_net::client::{ClientOptions, PooledClient};
use hookgate_net::error_chain;
use hookgate_process::clock::SystemClock;
use hookgate_process::outage::OutageLog;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full, Limited};
use opentelemetry::{Key, KeyValue};
use opentelemetry_http::{HttpClient, HttpError};
use opentelemetry_otlp::{WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{BatchSpanProcessor, SpanData, SpanExporter, SpanProcessor as _};
use prost::Message as _;
use tokio::runtime::Runtime;

use crate::settings::TraceSettings;

pub(crate) const LOG_TARGET: &str = "hookgate::trace";

/// The maximum size of the collector's response, in bytes.
const MAX_RESPONSE_BYTES: usize = 64 << 10;

pub(crate) fn span_processor(settings: &TraceSettings) -> Result<BatchSpanProcessor, HttpError> {
    let options = ClientOptions {
        tls: settings.tls.clone(),
        https_only: false,
        connect_timeout: Some(settings.timeout),
        // The runtime runs only during a request, so it does not notice when the collector closes an idle connection.
        idle_timeout: Duration::from_secs(1),
        user_timeout: None,
        proxy: None,
    };
    let rejected_count = Arc::default();
    let client = CollectorClient {
        rejected: Arc::clone(&rejected_count),
        runtime: tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?,
        client: options.build(FilteringResolver::unfiltered()),
        timeout: settings.timeout,
        outage: OutageLog::new(Arc::new(SystemClock)),
    };
    let exporter = opentelemetry_otlp::SpanExporter::builder()
        .with_http()
        .with_http_client(client)
        .with_endpoint(&settings.url)
        .with_timeout(settings.timeout);
    let mut processor = BatchSpanProcessor::builder(CountingExporter {
        inner: exporter.build()?,
        rejected: rejected_count,
    })
    .build();
    processor.set_resource(&resource());
    Ok(processor)
}

/// Returns the resource from the environment, with defaults for the service's name and version.
fn resource() -> Resource {
    let detected_resource = Resource::builder().build();
    let defaults = [
        ("service.name", "hookgate"),
        ("service.version", env!("CARGO_PKG_VERSION")),
    ];
    let missing_attributes = defaults.into_iter().filter(|(key, _)| {
        detected_resource
            .get(&Key::new(*key))
            .is_none_or(|value| value.as_str().starts_with("unknown_service"))
    });
    Resource::builder()
        .with_attributes(missing_attributes.map(|(key, value)| KeyValue::new(key, value)))
        .build()
}

struct CountingExporter {
    inner: opentelemetry_otlp::SpanExporter,
    /// The spans that the collector rejected in its latest response. The inner exporter does not return that number.
    rejected: Arc<AtomicU64>,
}

/// The inner exporter would print its headers, which may contain credentials.
impl fmt::Debug for CountingExporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CountingExporter")
    }
}

impl SpanExporter for CountingExporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let count = batch.len() as u64;
        self.inner.export(batch).await?;
        METRICS
            .exported
            .inc_by(count.saturating_sub(self.rejected.load(Relaxed)));
        Ok(())
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.inner.set_resource(resource);
    }
}

/// A blocking client, because the SDK's thread has no Tokio runtime.
struct CollectorClient {
    runtime: Runtime,
    client: PooledClient<Full<Bytes>>,
    timeout: Duration,
    outage: OutageLog,
    rejected: Arc<AtomicU64>,
}

impl fmt::Debug for CollectorClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CollectorClient")
    }
}

impl CollectorClient {
    async fn exchange(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let (head, body) = self
            .client
            .request(request.map(Full::new))
            .await?
            .into_parts();
        Ok(Response::from_parts(
            head,
            Limited::new(body, MAX_RESPONSE_BYTES)
                .collect()
                .await?
                .to_bytes(),
        ))
    }

    fn report_failure(&self, error: &str) {
        METRICS.failures.inc();
        if let Some(line) = self.outage.failed("export") {
            tracing::warn!(target: LOG_TARGET, error, left_out = line.suppressed, "spans cannot be exported");
        }
    }
}

fn rejected_spans(response: &Response<Bytes>) -> Option<u64> {
    let response = ExportTraceServiceResponse::decode(&response.body()[..]).ok()?;
    response.partial_success?.rejected_spans.try_into().ok()
}

#[async_trait::async_trait]
impl HttpClient for CollectorClient {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let result = self
            .runtime
            .block_on(async { tokio::time::timeout(self.timeout, self.exchange(request)).await? });
        let rejected = result.as_ref().ok().and_then(rejected_spans).unwrap_or(0);
        self.rejected.store(rejected, Relaxed);
        match result.as_ref().map(Response::status) {
            Ok(status) if status.is_success() && rejected > 0 => {
                self.report_failure(&format!("the collector rejected {rejected} of the spans"));
            }
            Ok(status) if status.is_success() => {
                if let Some(failures) = self.outage.succeeded() {
                    tracing::info!(target: LOG_TARGET, failures, "spans are exported again");
                }
            }
            Ok(status) => self.report_failure(&format!("the collector responded with {status}")),
            Err(error) => self.report_failure(&error_chain(&**error)),
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partial_success_names_the_rejected_spans() {
        for (body, expected) in [("\n\x02\x08\x03", Some(3)), ("", None), ("{}", None)] {
            assert_eq!(rejected_spans(&Response::new(body.into())), expected);
        }
    }
}
