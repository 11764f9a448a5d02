//! OpenTelemetry traces of deliveries, exported over OTLP/HTTP and configured by the `OTEL_*` environment variables.
//!
//! A trace's id is the delivery's id, from which the root span's id and the sampling decision also follow. So any step in any
//! process can add a span knowing only that id, and a sender has no influence on sampling. Until [`start`] has turned tracing
//! on, [`Trace::for_delivery`] costs one atomic load.

mod export;
mod metrics;
mod settings;
mod span;
mod trace;

use std::sync::OnceLock;
use std::time::Duration;

pub use metrics::register_metrics;
use opentelemetry_sdk::trace::{BatchSpanProcessor, SpanProcessor as _};
use settings::{Sampler, TraceSettings, variable};
pub use span::Span;
pub use trace::Trace;

/// How long a process that is stopping waits for the collector.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

struct Tracer {
    sampler: Sampler,
    processor: BatchSpanProcessor,
}

static TRACER: OnceLock<Tracer> = OnceLock::new();

/// Exports the remaining spans when it is dropped, which blocks. Tracing then stays off.
#[must_use]
pub struct FlushGuard(());

impl Drop for FlushGuard {
    fn drop(&mut self) {
        if let Some(tracer) = TRACER.get() {
            let _ = tracer.processor.shutdown_with_timeout(FLUSH_TIMEOUT);
        }
    }
}

fn settings() -> Result<Option<TraceSettings>, String> {
    TraceSettings::read(&variable).map_err(|reason| format!("tracing is off: {reason}"))
}

/// Returns a warning if the environment asks for tracing, but has an unusable value.
pub fn problem() -> Option<String> {
    settings().map_or_else(Some, |settings| ignored_values(&settings?))
}

fn ignored_values(settings: &TraceSettings) -> Option<String> {
    let reasons = settings.ignored.join("; ");
    (!reasons.is_empty()).then(|| format!("tracing uses a default: {reasons}"))
}

/// Turns tracing on if the environment asks for it. A failure is only logged.
pub fn start() -> FlushGuard {
    match settings() {
        Ok(Some(settings)) => match export::span_processor(&settings) {
            Ok(processor) => {
                tracing::info!(target: export::LOG_TARGET, ratio = settings.sampler.ratio, "tracing is on");
                if let Some(warning) = ignored_values(&settings) {
                    tracing::warn!(target: export::LOG_TARGET, "{warning}");
                }
                let _ = TRACER.set(Tracer {
                    sampler: settings.sampler,
                    processor,
                });
            }
            Err(error) => tracing::warn!(target: export::LOG_TARGET, "tracing is off: {error}"),
        },
        Ok(None) => {}
        Err(warning) => tracing::warn!(target: export::LOG_TARGET, "{warning}"),
    }
    FlushGuard(())
}

/// Returns whether this process records traces.
#[inline]
pub fn is_on() -> bool {
    TRACER.get().is_some()
}
