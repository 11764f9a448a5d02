//! Records in the history that an operator has removed parked events, and deletes their large bodies and the progress of their
//! items.

use std::collections::HashSet;
use std::sync::Arc;

use hookgate_interfaces::history::StepKind;
use hookgate_policy::event::Event;
use hookgate_policy::history::WorkerHistory;

use super::Command;
use super::rerouting::TenantRules;
use crate::items::forget_items;
use crate::kept::KeptBodies;
use crate::parked::RemovedEntries;
use crate::record::destination_of;
use crate::{ParkedEvent, Parking};

/// The stores other than the parking store that a command reads or changes.
#[derive(Default)]
pub struct RelatedStores {
    /// The history in which removals are recorded.
    pub history: WorkerHistory,
    /// Only a worker has them. Other processes leave the bodies to a worker's search for orphans.
    pub kept: Option<Arc<KeptBodies>>,
    /// The routes that the dry run of a retry applies, if they are known.
    pub rules: Option<TenantRules>,
}

/// Returns the history's description of a removal.
pub(super) fn removal_reason(command: &Command) -> String {
    let separator = if command.reason.is_empty() { "" } else { ": " };
    format!("removed by {}{separator}{}", command.who, command.reason)
}

/// Returns the destination, ordering key and position of a stored event.
fn copy_id((destination, event): &(String, Event)) -> (&str, &str, &str) {
    (destination, event.group(), &event.sequence)
}

/// The events of a change that has yet to be applied, each with the name of its backlog.
pub(super) struct Removals<'a> {
    related: &'a RelatedStores,
    reason: String,
    events: Vec<(String, Event)>,
    /// The destination and the idempotency key of each event that may have failed, possibly within a batch.
    failed: Vec<(String, String)>,
}

impl<'a> Removals<'a> {
    pub fn new(command: &Command, related: &'a RelatedStores) -> Self {
        Self {
            related,
            reason: removal_reason(command),
            events: Vec::new(),
            failed: Vec::new(),
        }
    }

    pub fn add(&mut self, located: impl IntoIterator<Item = (String, ParkedEvent)>) {
        for (
            destination,
            ParkedEvent {
                mut event, failed, ..
            },
        ) in located
        {
            if let Some(failed) = failed {
                let name = destination_of(&destination).map_or(failed.destination, str::to_owned);
                self.failed.push((name, event.idempotency_key().to_owned()));
            }
            event.body = String::new();
            self.events.push((destination, event));
        }
    }

    /// Records the events, after their change has been applied. The change may also have `removed` copies that were parked
    /// or handed over after the events were read.
    pub async fn record(&mut self, parking: &Parking, mut removed: RemovedEntries) {
        let known_copy_ids: HashSet<_> = self.events.iter().map(copy_id).collect();
        removed.retain(|copy| !known_copy_ids.contains(&copy_id(copy)));
        for (destination, event) in &removed {
            let idempotency_key = event.idempotency_key().to_owned();
            self.failed.push((destination.clone(), idempotency_key));
        }
        self.events.append(&mut removed);
        for (destination, event) in self.events.drain(..) {
            let name = destination_of(&destination).unwrap_or_default();
            let history = &self.related.history;
            history.step(&event, StepKind::Dropped, name, &self.reason);
            if let Some(kept_bodies) = &self.related.kept {
                kept_bodies
                    .delete(&event, (&destination, &event.sequence))
                    .await;
            }
        }
        self.related.history.flush().await;
        for (destination, idempotency_key) in self.failed.drain(..) {
            Box::pin(forget_items(parking, &destination, &idempotency_key)).await;
        }
    }
}
