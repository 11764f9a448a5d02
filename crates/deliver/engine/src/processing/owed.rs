//! Reads the records that workers up to release 0.4.0 kept for an event that waited in the queue.
//!
//! They name the destinations that are owed the event. Only the event's message leads to them, and no migration can read
//! the queue, so they become backlog entries when that message is received.

use std::time::Duration;

use hookgate_backlog::key::AddReason;
use hookgate_backlog::record::FailureHistory;
use hookgate_backlog::{Backlog, ParkingError};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::retries::SavedRetries;
use serde::Deserialize;

use crate::routing::tenant::held_backlog;

/// How long an event had been failing. Times are in milliseconds.
#[derive(Deserialize)]
struct StoredAge {
    destination: String,
    first_at: u64,
    age_ms: u64,
    /// When the event had that age, or `None` if its destination was paused.
    at: Option<u64>,
}

fn record_keys(event: &Event) -> [String; 2] {
    ["owed", "failing"].map(|kind| format!("{kind}:{}", event.idempotency_key()))
}

/// Returns the destinations that are owed a redelivered event, each with the reason for its entry. Most events have none.
pub(crate) async fn read(
    backlog: &Backlog,
    event: &Event,
) -> Result<Vec<(String, AddReason)>, ParkingError> {
    let [owed_key, age_key] = record_keys(event);
    let destinations = backlog.store.read_progress(&owed_key).await?;
    if destinations.is_empty() {
        return Ok(Vec::new());
    }
    let age = backlog.store.read_progress(&age_key).await?.pop();
    let age = age.and_then(|json| serde_json::from_str::<StoredAge>(&json).ok());
    let now = wall_ms();
    let snapshot = backlog.snapshot.load();
    let history = |age: &StoredAge| {
        let paused = [&age.destination, &held_backlog(event.tenant_and_source().0)]
            .map(|name| snapshot.settings.pause(name).total(now));
        let age_ms = age.age_ms + age.at.map_or(0, |at| now.saturating_sub(at));
        FailureHistory {
            latest: FailureRecord {
                destination: age.destination.clone(),
                first_at: age.first_at,
                last_at: now,
                ..FailureRecord::default()
            },
            retries: Some(SavedRetries::from_age(age_ms, paused.iter().sum())),
        }
    };
    let with_reason = |name| {
        let age = age.as_ref().filter(|age| age.destination == name);
        (name, AddReason::Waiting(Duration::ZERO, age.map(history)))
    };
    Ok(destinations.into_iter().map(with_reason).collect())
}

/// Deletes the records of an event that is in the backlogs. One that is left behind is never read again.
pub(crate) async fn forget(backlog: &Backlog, event: &Event) {
    for key in record_keys(event) {
        let _ = backlog.progress(&key, &[]).await;
    }
}
