//! Records an attempt as a span of its delivery's trace.

use hookgate_message::{REPLAYED, Received};
use hookgate_trace::{Span, Trace};

use super::{cause_label, result_label};
use crate::outcome::{FailedAttempt, FailureCause};

/// The span of one attempt.
pub(crate) struct AttemptSpan {
    /// `None` if the trace is not sampled.
    span: Option<Span>,
    traceparent: String,
}

impl AttemptSpan {
    /// Returns `None` if there is nothing to record, and the event's `traceparent` can stay.
    pub fn start(event: &Received<'_>, destination: &str) -> Option<Self> {
        let trace = Trace::of_message(event.context.delivery, event.traceparent)?;
        let Some(mut span) = trace.call("attempt") else {
            // The sender's header must not make the application sample either.
            event
                .traceparent
                .filter(|header| !header.ends_with("-00"))?;
            return Some(Self {
                span: None,
                traceparent: trace.traceparent(),
            });
        };
        span.link(event.traceparent);
        span.set("hookgate.destination", destination.to_owned());
        span.set("hookgate.replayed", event.context.has_flag(REPLAYED));
        span.set("cloudevents.event_id", event.id.to_owned());
        span.set("cloudevents.event_type", event.kind.to_owned());
        Some(Self {
            traceparent: span.traceparent(),
            span: Some(span),
        })
    }

    /// Returns the event with this span's `traceparent`.
    #[allow(
        clippy::unnecessary_box_returns,
        reason = "keeps the future of an attempt without a span small"
    )]
    pub fn propagate<'a>(&'a self, event: &'a Received<'_>) -> Box<Received<'a>> {
        Box::new(Received {
            traceparent: Some(&self.traceparent),
            context: event.context.clone(),
            body: (*event.body).into(),
            ..*event
        })
    }

    /// Omits the error's message, which can quote the response.
    pub fn end(self, outcome: &Result<(), FailedAttempt>) {
        let Some(mut span) = self.span else { return };
        let result = result_label(outcome);
        span.set("hookgate.result", result);
        if let Err(failed) = outcome {
            span.fail(failed.cause.map_or(result, cause_label));
            if let Some(FailureCause::Status(status)) = failed.cause {
                span.set("http.response.status_code", i64::from(u16::from(status)));
            }
        }
    }
}
