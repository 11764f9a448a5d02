//! The interface through which attempts are traced.

use hookgate_message::Received;
use hookgate_policy::outcome::FailedAttempt;

/// Starts the span of an attempt at a destination. Returns `None` if the attempt is not traced.
pub type StartSpan = fn(&Received<'_>, &str) -> Option<AttemptSpan>;

/// Ends a span with the result of its attempt.
pub type EndSpan = Box<dyn FnOnce(&Result<(), FailedAttempt>) + Send + Sync>;

/// The span of one attempt.
pub struct AttemptSpan {
    /// The header that the destination receives.
    pub traceparent: String,
    /// `None` if the trace is not sampled.
    pub on_end: Option<EndSpan>,
}

impl AttemptSpan {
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

    /// Records the result of the attempt.
    pub fn end(self, outcome: &Result<(), FailedAttempt>) {
        if let Some(on_end) = self.on_end {
            on_end(outcome);
        }
    }
}
