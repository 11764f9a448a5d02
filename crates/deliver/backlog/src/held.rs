//! The backlog `TENANT/(held)`, whose events have yet to be routed. It stands for all destinations.
//!
//! A key waits there while its tenant is paused or unknown. It is parked there if an event has no route or cannot be read. All
//! later events of the key follow, until its record is empty.

use hookgate_interfaces::history::held_backlog;
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_message::Received;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;

use crate::key::{AddReason, NewEntry};
use crate::record::{BacklogEntry, BacklogId, EntryRoute, KeyRecord, is_held_backlog};
use crate::route_check::RouteCheck;

/// In the progress record of a message that release 0.4.0 left in the queue, this stands for the held backlog.
const ALL_DESTINATIONS: &str = "*";

/// Returns whether an event with this progress has been added to the held backlog.
pub fn has_been_held(done: &[String]) -> bool {
    (done.iter()).any(|name| is_held_backlog(name) || name == ALL_DESTINATIONS)
}

/// Returns the key of the progress record that lists the backlogs to which a held event has been copied.
pub fn progress_key(event: &Event) -> String {
    ReservedKey::HeldProgress(&event.sequence, event.idempotency_key()).encode()
}

/// An event for the held backlog.
pub struct HeldEvent {
    /// The backlog and the key.
    pub id: BacklogId,
    /// The key's record there.
    pub record: Option<KeyRecord>,
    /// The entry, at the event's position in the queue.
    pub new: NewEntry,
    /// The event's progress once it has been added.
    pub done: Vec<String>,
}

impl HeldEvent {
    /// `records` are those of the event's key, and `done` is its progress. With `failed`, the event parks its key.
    pub fn new(
        event: Event,
        records: &[KeyRecord],
        done: &[String],
        failed: Option<FailureRecord>,
    ) -> Self {
        let record = records.iter().find(|record| record.is_held()).cloned();
        let route = match Received::read_unresolved(&event.unverified_message()) {
            Ok(received) => EntryRoute::of(&received),
            Err(_) => EntryRoute {
                tenant: event.tenant_and_source().0.to_owned(),
                ..EntryRoute::default()
            },
        };
        let id = record.as_ref().map_or_else(
            || BacklogId::new(event.group(), &held_backlog(&route.tenant)),
            |record| record.id.clone(),
        );
        let waiting = AddReason::Waiting(std::time::Duration::ZERO, None);
        let new = NewEntry {
            position: event.sequence.clone(),
            is_guarded: false,
            reason: failed.clone().map_or(waiting, AddReason::Failed),
            check: RouteCheck::default(),
            entry: BacklogEntry {
                event,
                added_at: wall_ms(),
                route: EntryRoute {
                    others: done.to_vec(),
                    ..route
                },
                moved_from: None,
                is_parked_for_all: failed.is_some()
                    || record.as_ref().is_some_and(|record| !record.is_waiting()),
                failed,
            },
        };
        Self {
            done: [done, std::slice::from_ref(&id.destination)].concat(),
            id,
            record,
            new,
        }
    }
}

impl KeyRecord {
    /// Returns the failure and the route of the event at which a held key is parked.
    pub fn held_failure(&self) -> Option<(&FailureRecord, &EntryRoute)> {
        let history = self.failure_at(&self.first)?;
        Some((&history.latest, self.failed_route.as_deref()?))
    }

    /// Returns whether a tenant with these destinations may see and retry a held key. Its first event must have never been
    /// routed, or its error must concern only those destinations.
    pub fn concerns_only(&self, destinations: &[String]) -> bool {
        let is_listed = |name: &str| destinations.iter().any(|listed| listed == name);
        self.held_failure().is_some_and(|(failed, route)| {
            if failed.was_routed() {
                is_listed(&failed.destination)
                    && failed.owed_destinations().into_iter().all(is_listed)
            } else {
                failed.has_no_route() && route.others.is_empty()
            }
        })
    }
}
