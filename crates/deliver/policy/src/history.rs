//! Converts what the worker does with an event to the records of the history.

use std::sync::Arc;
use std::time::Duration;

use hookgate_interfaces::history::{HistorySink, NoHistory, Step, StepKind};
use hookgate_mask::MaskedText;
use hookgate_message::{METADATA_ONLY, Received};

use crate::breaker::Breaker;
use crate::event::Event;
use crate::outcome::{FailedAttempt, FailureCause, ResponseCapture};

/// The worker's side of the history. Its methods do nothing while the history is off.
#[derive(Clone)]
pub struct WorkerHistory(pub Arc<dyn HistorySink>);

impl Default for WorkerHistory {
    fn default() -> Self {
        Self(Arc::new(NoHistory))
    }
}

/// Returns whether responses and errors are stored for an event. They can quote its body.
fn stores_details(event: &Received<'_>) -> bool {
    !event.context.has_flag(METADATA_ONLY)
}

/// Returns the part of an error that may be logged. Unless the event's details are stored, that is at most an HTTP status.
pub fn loggable_part<'a>(error: &'a str, event: &Received<'_>) -> &'a str {
    if stores_details(event) {
        return error;
    }
    let first_word = error.split(' ').next();
    let status = first_word.filter(|word| word.parse::<http::StatusCode>().is_ok());
    status.unwrap_or("not logged, because the source has `store_bodies = false`")
}

fn attempt_step(
    (event, destination): (&Received<'_>, &str),
    outcome: &Result<(), FailedAttempt>,
    response: ResponseCapture,
    latency: Duration,
) -> Step {
    let (kind, detail) = match outcome {
        Ok(()) => (StepKind::Delivered, response.body),
        Err(failed) if matches!(failed.cause, Some(FailureCause::Status(_))) => {
            (StepKind::Failed, response.body)
        }
        Err(failed) if failed.cause.is_some() || stores_details(event) => {
            (StepKind::Failed, Step::mask(&failed.failure.to_string()))
        }
        Err(_) => (StepKind::Failed, MaskedText::default()),
    };
    Step {
        status: response.status.map(u16::from),
        latency: Some(latency),
        detail,
        ..Step::new(kind, destination, "")
    }
}

impl WorkerHistory {
    /// Records the event itself, in case the gateway could not.
    pub fn event(&self, event: &Event) {
        if self.0.is_enabled() && !event.is_damaged() && !self.0.has_recorded(&event.message) {
            self.0.message(event.whole());
        }
    }

    /// Calls `step` unless the history is off or the message is not in the gateway's format.
    fn record(&self, event: &Event, step: impl FnOnce(&Received<'_>) -> Step) {
        if self.0.is_enabled()
            && let Ok(received) = Received::read_unresolved(&event.unverified_message())
        {
            self.0.step(&received, step(&received));
        }
    }

    /// Records a step. An empty `destination` stands for all of them.
    pub fn step(&self, event: &Event, kind: StepKind, destination: &str, reason: &str) {
        self.record(event, |_| Step::new(kind, destination, reason));
    }

    /// Records that an event waits in the backlog or behind a parked event.
    pub fn waiting(&self, event: &Event, destination: &str, is_key_parked: bool) {
        let reason = if is_key_parked {
            "behind a parked event of its key"
        } else {
            "in the backlog"
        };
        self.step(event, StepKind::Waiting, destination, reason);
    }

    /// Records that other destinations get the event instead.
    pub fn rerouted(&self, event: &Event, destination: &str) {
        self.step(
            event,
            StepKind::Rerouted,
            destination,
            "the routes send the event to other destinations instead",
        );
    }

    /// Ends the state for all destinations. Any step at a single destination does that too.
    pub fn unparked(&self, event: &Event) {
        self.step(
            event,
            StepKind::Rerouted,
            "",
            "no longer parked for all destinations",
        );
    }

    /// Records that an event has left a backlog and has no further destination.
    pub fn dropped_at(&self, event: &Event, destination: &str) {
        self.step(
            event,
            StepKind::Dropped,
            destination,
            "the current routes give it no further destination",
        );
    }

    /// `backlog` is the tenant's backlog, or empty.
    pub fn unmatched(&self, event: &Event, backlog: &str) {
        self.step(
            event,
            StepKind::Filtered,
            backlog,
            "no route matches its type",
        );
    }

    /// Records that an event's routes have no destination.
    pub fn dropped_by_routes(&self, event: &Event) {
        self.step(
            event,
            StepKind::Dropped,
            "",
            "its routes have no destination",
        );
    }

    /// Records that an event was parked. An empty `destination` means all destinations.
    pub fn parked(&self, event: &Event, destination: &str, error: &str) {
        self.record(event, |event| {
            let is_shown = stores_details(event) || destination.is_empty();
            Step::new(
                StepKind::Parked,
                destination,
                if is_shown { error } else { "" },
            )
        });
    }

    /// Returns the place for the response of an attempt.
    pub fn capture(&self, event: &Received<'_>) -> ResponseCapture {
        ResponseCapture::new(self.0.is_enabled() && stores_details(event))
    }

    /// Records an attempt and its result.
    pub fn attempted(
        &self,
        (event, destination): (&Received<'_>, &str),
        outcome: &Result<(), FailedAttempt>,
        response: ResponseCapture,
        latency: Duration,
        (breaker, is_owned): (&Breaker, bool),
        is_from_queue: bool,
    ) {
        if self.0.is_enabled() {
            let mut step = attempt_step((event, destination), outcome, response, latency);
            step.is_owned = is_owned;
            step.is_from_queue = is_from_queue;
            step.is_circuit_open = outcome.is_err() && breaker.is_open();
            self.0.step(event, step);
        }
    }

    /// Like [`Self::attempted`], for an attempt of a replay job.
    pub fn replayed(
        &self,
        job: u64,
        (event, destination): (&Received<'_>, &str),
        outcome: &Result<(), FailedAttempt>,
        response: ResponseCapture,
        latency: Duration,
    ) {
        let is_repeat = response.is_repeat;
        let step = attempt_step((event, destination), outcome, response, latency);
        let kind = if is_repeat {
            StepKind::Skipped
        } else {
            step.kind
        };
        self.0.step(
            event,
            Step {
                kind,
                replay: Some(job),
                ..step
            },
        );
    }

    /// Records that an event of a replay job failed without an attempt.
    pub fn not_replayed(
        &self,
        job: u64,
        (event, destination): (&Received<'_>, &str),
        reason: &str,
    ) {
        self.0.step(
            event,
            Step {
                replay: Some(job),
                ..Step::new(StepKind::Failed, destination, reason)
            },
        );
    }

    /// Waits up to a second for the earlier records. An event is removed from the queue or a backlog only after this.
    pub async fn flush_event(&self, event: &Event) {
        if self.0.is_enabled() {
            self.0.flush(Some(&event.message)).await;
        }
    }

    /// Like [`Self::flush_event`], without waiting for the body of a large event.
    pub async fn flush(&self) {
        if self.0.is_enabled() {
            self.0.flush(None).await;
        }
    }
}
