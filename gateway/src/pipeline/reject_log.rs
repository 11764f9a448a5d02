//! Keeps each refused delivery for `rejects`, and logs those that are refused through no fault of their sender's, who is
//! mostly told to come again.

use uuid::Uuid;

use super::Gateway;
use crate::backend::Backend;
use crate::delivery::Delivery;
use crate::outcome::Outcome;
use crate::rejects::{RejectCause, RejectedDelivery};
use crate::telemetry::target;
use crate::tenants::Source;

impl<B: Backend> Gateway<B> {
    /// Keeps a refusal, and returns its outcome.
    pub(super) fn refuse(
        &self,
        source: &Source,
        delivery: &Delivery,
        cause: RejectCause,
        outcome: Outcome,
    ) -> Outcome {
        self.rejects.keep_read(source, delivery, &outcome, cause);
        outcome
    }

    /// Refuses with 503 what cannot be authenticated now.
    pub(super) fn not_now(
        &self,
        source: &Source,
        delivery: &Delivery,
        kind: &'static str,
        reason: &str,
    ) -> Outcome {
        let cause = logged(source, kind, reason);
        self.refuse(source, delivery, cause, Outcome::Unavailable)
    }

    /// Returns the outcome of an authentic event, and tells of it if the event is not taken.
    pub(super) fn told(&self, source: &Source, delivery: &Delivery, outcome: Outcome) -> Outcome {
        match cause(source, &outcome) {
            Some(cause) => self.refuse(source, delivery, cause, outcome),
            None => outcome,
        }
    }

    /// Does the same for a copy that has given its request up, by its id and time of arrival.
    pub(super) fn told_copy(
        &self,
        source: &Source,
        arrival: (Uuid, u64),
        outcome: Outcome,
    ) -> Outcome {
        if let Some(cause) = cause(source, &outcome) {
            let reject = RejectedDelivery::new(arrival, Some(source), &outcome, cause, None);
            self.rejects.keep(reject);
        }
        outcome
    }
}

/// Logs and returns why an authentic event is not taken. What a store or a queue has said of it has a line of its own.
fn cause(source: &Source, outcome: &Outcome) -> Option<RejectCause> {
    let kind = outcome.label().name();
    let reason = match outcome {
        Outcome::InFlight => "another delivery of its event is still at work",
        Outcome::Overloaded { .. } => {
            "too many events wait in the queue, or are at work (`queue.pressure`)"
        }
        Outcome::Unavailable => {
            "its event is not in the queue by now: the store or the queue fails, or is slow"
        }
        // These two were logged as `not sent`, with their details.
        Outcome::TooLarge => {
            let reason = "its message is larger than the queue takes (`queue.max_message`)";
            return Some(RejectCause::new(kind, reason));
        }
        Outcome::PluginFault => {
            return Some(RejectCause::new(
                kind,
                "the queue does not take its message",
            ));
        }
        _ => return None,
    };
    Some(logged(source, kind, reason))
}

/// Logs a delivery whose sender is told to come again.
#[cold]
fn logged(source: &Source, kind: &'static str, reason: &str) -> RejectCause {
    if let Some(line) = source.metrics.refused(kind) {
        let left_out = line.left_out;
        tracing::info!(target: target::PIPELINE, kind, reason, left_out, "refused for now");
    }
    RejectCause::new(kind, reason)
}
