//! Records rejected deliveries for the `rejects` command, and logs the rejections that are not the sender's fault. Most
//! of those rejections ask the sender to retry.

use std::sync::Arc;

use hookgate_history::{Recorder, RecorderCounters};
use hookgate_plugin_host::delivery::Delivery;
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::{SharedTelemetry, target};
use uuid::Uuid;

use super::event::EventLabel;
use crate::outcome::{Outcome, OverloadLimit};
use crate::rejects::{RejectCause, RejectLog, RejectedDelivery};
use crate::tenants::Source;

/// Records the outcomes of deliveries in the reject log, the history and the metrics.
pub struct DeliveryLog {
    /// The most recently rejected deliveries of each source.
    pub rejects: RejectLog,
    /// Records deliveries and events, once it has been configured.
    pub history: Recorder,
    pub(super) clock: SharedClock,
    pub(super) telemetry: SharedTelemetry,
}

impl DeliveryLog {
    pub(super) fn new(clock: &SharedClock, telemetry: &SharedTelemetry) -> Self {
        let metrics = telemetry.history_metrics();
        let counters = RecorderCounters {
            written: metrics.written,
            lost: metrics.lost,
            unsampled: metrics.unsampled,
            removed_early: metrics.removed_early,
            behind: metrics.behind,
            size: metrics.size,
        };
        let history = Recorder::new(Arc::clone(clock), counters);
        Self {
            rejects: RejectLog::new(history.clone()),
            history,
            clock: Arc::clone(clock),
            telemetry: Arc::clone(telemetry),
        }
    }

    /// Records a rejection in the reject log and returns `outcome`.
    pub(super) fn record_rejection(
        &self,
        source: &Source,
        delivery: &Delivery,
        cause: RejectCause,
        outcome: Outcome,
    ) -> Outcome {
        self.rejects
            .record_with_body(source, delivery, &outcome, cause);
        outcome
    }

    /// Rejects a delivery with 503 because it cannot be authenticated at the moment.
    pub(super) fn reject_temporarily(
        &self,
        source: &Source,
        delivery: &Delivery,
        kind: &'static str,
        reason: &str,
    ) -> Outcome {
        let cause = log_rejection(source, kind, reason);
        self.record_rejection(source, delivery, cause, Outcome::Unavailable)
    }

    /// Returns `outcome` for an authenticated event. If the event was not accepted, also records the rejection. That is
    /// always the source's, because the tenant of an account must not see the provider's request.
    pub(super) fn record_outcome(
        &self,
        source: &Source,
        delivery: &Delivery,
        event: EventLabel,
        outcome: Outcome,
    ) -> Outcome {
        match cause_unless_spilled(source, &event, &outcome) {
            Some(cause) => {
                self.record_rejection(source, delivery, cause.with_event(event.id), outcome)
            }
            None => outcome,
        }
    }

    /// Like [`Self::record_outcome`], for an event that could not be spilled.
    pub(super) fn record_spill_failure(
        &self,
        source: &Source,
        delivery: &Delivery,
        event: EventLabel,
        outcome: Outcome,
    ) -> Outcome {
        let cause = match outcome {
            Outcome::Unavailable => Some(log_rejection(
                source,
                "unavailable",
                "the event could not be spilled: the payload store is full or failing",
            )),
            _ => log_outcome_cause(source, &event, &outcome),
        };
        match cause {
            Some(cause) => {
                self.record_rejection(source, delivery, cause.with_event(event.id), outcome)
            }
            None => outcome,
        }
    }

    /// Like [`Self::record_outcome`], for a duplicate that has already dropped its request. `arrival` is the delivery's id and
    /// arrival time.
    pub(super) fn record_follower_outcome(
        &self,
        source: &Source,
        arrival: (Uuid, u64),
        event: EventLabel,
        outcome: Outcome,
    ) -> Outcome {
        if let Some(cause) = cause_unless_spilled(source, &event, &outcome) {
            let reject = RejectedDelivery::new(
                arrival,
                Some(source),
                &outcome,
                cause.with_event(event.id),
                None,
            );
            self.rejects.record_without_body(reject);
        } else if matches!(outcome, Outcome::Duplicate(_)) {
            self.record_duplicate(source, arrival.0, &event);
        }
        outcome
    }
}

/// Like [`log_outcome_cause`], but returns nothing for an event that will be spilled next.
fn cause_unless_spilled(
    source: &Source,
    event: &EventLabel,
    outcome: &Outcome,
) -> Option<RejectCause> {
    (!source.policy.spills || !outcome.can_spill())
        .then(|| log_outcome_cause(source, event, outcome))?
}

/// Logs and returns the reason why an authenticated event was not accepted. Errors from the claim store or the queue
/// are logged separately.
fn log_outcome_cause(
    source: &Source,
    event: &EventLabel,
    outcome: &Outcome,
) -> Option<RejectCause> {
    let kind = outcome.label().name();
    let reason = match outcome {
        Outcome::InFlight => "another delivery of the same event is still in flight",
        Outcome::Overloaded { limit, .. } => match limit {
            OverloadLimit::Pressure => "too many events are queued or in flight (`queue.pressure`)",
            OverloadLimit::Rate => "the tenant has exceeded its rate of new events (`limits.rate`)",
            OverloadLimit::Spill => "the tenant's spill is full (`limits.max_spill`)",
            OverloadLimit::Stored => {
                "the tenant's stored events are too large in total (`limits.max_stored`)"
            }
            OverloadLimit::Disk => {
                "the disk is filling up, and the event would exceed the tenant's share of it"
            }
            OverloadLimit::Backlog => {
                "too many of the tenant's events are in the backlog or parked (`limits.max_backlog`)"
            }
        },
        Outcome::Unavailable => {
            "the event was not enqueued in time: the claim store or the queue is failing or slow"
        }
        // These two outcomes were already logged in detail with the message `not sent`.
        Outcome::TooLarge => {
            let reason = "the event's message exceeds the queue's size limit (`queue.max_message`)";
            return Some(RejectCause::new(kind, reason));
        }
        Outcome::PluginFault => {
            return Some(RejectCause::new(
                kind,
                "the event's message is not valid for the queue",
            ));
        }
        _ => return None,
    };
    Some(match &event.recipient {
        Some(recipient) => {
            let tenant = &recipient.tenant.name;
            log_rejection(
                source,
                kind,
                &format!("{reason}; the event belongs to the tenant `{tenant}`"),
            )
        }
        None => log_rejection(source, kind, reason),
    })
}

/// Logs a temporary rejection, subject to sampling, and returns its cause.
#[cold]
fn log_rejection(source: &Source, kind: &'static str, reason: &str) -> RejectCause {
    if let Some(line) = source.metrics.record_rejection(kind) {
        let left_out = line.suppressed;
        tracing::info!(target: target::PIPELINE, kind, reason, left_out, "refused for now");
    }
    RejectCause::new(kind, reason)
}
