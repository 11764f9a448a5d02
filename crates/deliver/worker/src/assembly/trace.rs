//! Records an attempt as a span of its delivery's trace.

use hookgate_engine::telemetry::trace::AttemptSpan;
use hookgate_engine::telemetry::{cause_label, result_label};
use hookgate_message::{REPLAYED, Received};
use hookgate_policy::outcome::{FailedAttempt, FailureCause};
use hookgate_trace::{Span, Trace};

/// Returns `None` if there is nothing to record, and the event's `traceparent` can stay.
pub(super) fn start_span(event: &Received<'_>, destination: &str) -> Option<AttemptSpan> {
    let trace = Trace::of_message(event.context.delivery, event.traceparent)?;
    let Some(mut span) = trace.call("attempt") else {
        // The sender's header must not make the application sample either.
        event
            .traceparent
            .filter(|header| !header.ends_with("-00"))?;
        return Some(AttemptSpan {
            on_end: None,
            traceparent: trace.traceparent(),
        });
    };
    span.link(event.traceparent);
    span.set("hookgate.destination", destination.to_owned());
    span.set("hookgate.replayed", event.context.has_flag(REPLAYED));
    span.set("cloudevents.event_id", event.id.to_owned());
    span.set("cloudevents.event_type", event.kind.to_owned());
    Some(AttemptSpan {
        traceparent: span.traceparent(),
        on_end: Some(Box::new(move |outcome| end_span(span, outcome))),
    })
}

/// Omits the error's message, which can quote the response.
fn end_span(mut span: Span, outcome: &Result<(), FailedAttempt>) {
    let result = result_label(outcome);
    span.set("hookgate.result", result);
    if let Err(failed) = outcome {
        span.fail(failed.cause.map_or(result, cause_label));
        if let Some(FailureCause::Status(status)) = failed.cause {
            span.set("http.response.status_code", i64::from(u16::from(status)));
        }
    }
}
