//! Describes, counts and logs the results of events.

use hookgate_message::{ReadError, Received};
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::history::loggable_part;
use hookgate_policy::{clock, damaged, log_target};

use super::WorkOutcome;
use crate::telemetry::Telemetry;

/// Returns the `outcome` label of an event that has reached all of its destinations, `at`.
pub(super) fn done_label(at: &[String], is_filtered: bool) -> &'static str {
    match (at, is_filtered) {
        ([], true) => "filtered",
        ([], false) => "dropped",
        _ => "done",
    }
}

/// Returns the failure of an event for which no destination was called.
pub(crate) fn unattempted_failure(error: String) -> FailureRecord {
    let now = clock::wall_ms();
    FailureRecord {
        error,
        first_at: now,
        last_at: now,
        ..FailureRecord::default()
    }
}

/// Like [`unattempted_failure`], at one destination.
pub(super) fn unattempted_failure_at(destination: &str, error: String) -> FailureRecord {
    FailureRecord {
        destination: destination.to_owned(),
        ..unattempted_failure(error)
    }
}

/// Returns the failure of an event whose message cannot be read.
pub(crate) fn unreadable_failure(event: &Event, error: &ReadError) -> FailureRecord {
    if event.is_damaged() {
        return damaged::failure();
    }
    unattempted_failure(error.to_string())
}

fn logged_error<'a>(event: &Event, failed: &'a FailureRecord) -> &'a str {
    match Received::read_unresolved(&event.message) {
        Ok(received) if !failed.has_no_route() => loggable_part(&failed.error, &received),
        _ => &failed.error,
    }
}

/// Records and logs that an event's key has been parked. Alarms match the log message.
pub(crate) fn report_parked(telemetry: &Telemetry, event: &Event, failed: &FailureRecord) {
    telemetry.notifications.record_parked_key(event, failed);
    telemetry
        .history
        .parked(event, &failed.destination, &failed.error);
    tracing::error!(
        target: log_target::EVENTS,
        id = event.id(),
        key = event.group(),
        source = event.source(),
        kind = event.kind(),
        destination = failed.destination,
        attempts = failed.attempts,
        error = logged_error(event, failed),
        "an event failed for good: its key is parked (`hookgate parked show`)"
    );
}

pub(super) fn report_failed_again(telemetry: &Telemetry, event: &Event, failed: &FailureRecord) {
    telemetry
        .history
        .parked(event, &failed.destination, &failed.error);
    tracing::error!(
        target: log_target::EVENTS,
        id = event.id(),
        key = event.group(),
        error = logged_error(event, failed),
        "a parked event failed again"
    );
}

/// Records that an event is skipped because no route matches it.
pub(crate) fn skip_unmatched(telemetry: &Telemetry, event: &Event) -> WorkOutcome {
    telemetry.history.unmatched(event, "");
    telemetry.event("filtered");
    WorkOutcome {
        at: Vec::new(),
        is_noted: false,
    }
}
