//! Sample commands and a parking store in memory, for the tests of the worker's crates.

#![allow(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "only tests use this module"
)]

pub mod memory;

use std::sync::Arc;

use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::testing::sample;

use crate::command::{Command, CommandKind, KeyFilter, Report};
use crate::held::HeldEvent;
use crate::key::{AddReason, NewEntry};
use crate::record::{BacklogEntry, EntryRoute, KeyRecord};
use crate::route_check::RouteCheck;
use crate::store::BacklogStore;
use crate::{Backlog, ParkedEvent, ParkedTotals, Parking, ParkingError};

/// The time at which sample events are parked and commands run.
pub const NOON: u64 = 1_700_000_000_000;

impl NewEntry {
    /// Returns an entry at the event's position in the queue.
    pub fn sample(event: Event, added_at: u64, route: EntryRoute, reason: AddReason) -> Self {
        Self {
            position: event.sequence.clone(),
            entry: BacklogEntry {
                event,
                added_at,
                route,
                moved_from: None,
                failed: None,
                is_parked_for_all: false,
            },
            is_guarded: false,
            check: RouteCheck::default(),
            reason,
        }
    }
}

/// Returns the failure of an event that the destination `orders` has rejected once.
pub fn rejection() -> FailureRecord {
    FailureRecord {
        error: "404 Not Found".into(),
        destination: "orders".into(),
        attempts: 1,
        first_at: NOON,
        last_at: NOON,
    }
}

/// Returns another handle to a store.
pub fn shared(store: &(impl BacklogStore + Clone)) -> Parking {
    Arc::new(store.clone())
}

/// Adds an event to the held backlog at the time `now`. With `failed`, the event parks its key.
pub async fn try_hold(
    parking: &Parking,
    event: Event,
    failed: Option<FailureRecord>,
    now: u64,
) -> Result<(), ParkingError> {
    let backlog = Backlog::new(Arc::clone(parking));
    let records = backlog.store.records(event.group()).await?;
    let mut held = HeldEvent::new(event, &records, &[], failed);
    held.new.entry.added_at = now;
    let mut key = backlog.key(held.id, held.record);
    let set_time = |record: &mut KeyRecord| record.parked_at = record.parked_at.min(now);
    key.add_and_edit(&mut held.new, None, set_time).await
}

/// Parks an event for all destinations, after a [`rejection`].
pub async fn park_for_all(parking: &Parking, event: Event) {
    (try_hold(parking, event, Some(rejection()), NOON).await).unwrap();
}

/// Adds an event behind those that are parked for all destinations.
pub async fn follow(parking: &Parking, event: Event) {
    try_hold(parking, event, None, NOON).await.unwrap();
}

/// Returns a command for one key, or for all keys.
pub fn command(kind: CommandKind, key: Option<&str>) -> Command {
    Command {
        what: kind,
        which: KeyFilter {
            key: key.map(str::to_owned),
            ..KeyFilter::default()
        },
        who: "ann".into(),
        ..Command::default()
    }
}

/// Runs a [`command`] that must succeed.
pub async fn run_command(parking: &Parking, kind: CommandKind, key: Option<&str>) -> Report {
    command(kind, key).run(parking, NOON).await.unwrap()
}

/// Returns a key's first parked event, if there is one.
pub async fn first(parking: &Parking, group: &str) -> Result<Option<ParkedEvent>, ParkingError> {
    let events = parking.parked_keys().events(group, None, 1).await?;
    Ok(events.into_iter().next())
}

/// Returns the ids of a key's first ten parked events.
pub async fn ids(parking: &Parking, group: &str) -> Vec<String> {
    let events = parking.parked_keys().events(group, None, 10).await.unwrap();
    let ids = events.iter().map(|parked| parked.event.id().to_owned());
    ids.collect()
}

/// Counts all parked keys and events.
pub async fn amount(parking: &Parking) -> ParkedTotals {
    let keys = parking.parked_keys().keys(None, usize::MAX).await.unwrap();
    keys.iter()
        .map(|(_, key)| key)
        .fold(ParkedTotals::default(), ParkedTotals::with)
}

/// Parks a key with the given number of events, numbered from 0.
pub async fn fill(parking: &Parking, group: &str, events: u64) {
    let event = |n| sample(group, &format!("{group}{n}"), n);
    park_for_all(parking, event(0)).await;
    for n in 1..events {
        follow(parking, event(n)).await;
    }
}
