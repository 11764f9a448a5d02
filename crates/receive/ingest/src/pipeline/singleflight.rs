//! Tracks the events in flight in this process, so that concurrent deliveries of one event share one outcome.
//!
//! The first delivery of an event is the *leader* and does the work. Later deliveries are *followers* and wait for it.
//! A delivery enters the table only after authentication. A guard removes the entry, even on panic, so if a leader ends
//! without an outcome, its followers see a closed channel and stop waiting.

use std::sync::Arc;

use dashmap::DashMap;
use dashmap::mapref::entry::Entry;
use hookgate_message::Fingerprint;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::outcome::Outcome;
use crate::pressure::LocalLoad;

/// The progress of a leader, which is the delivery that processes an event.
#[derive(Debug, Clone)]
pub(super) enum LeaderProgress {
    /// The leader is processing the event.
    Working,
    /// The leader is waiting for another process that owns the event's claim.
    Waiting,
    /// The leader has finished with this outcome.
    Finished(Outcome),
}

/// The state that a leader publishes to its followers.
#[derive(Debug)]
struct LeaderStatus {
    progress: LeaderProgress,
    /// How many times the leader has switched to a different event key.
    key_changes: u32,
}

/// A handle for awaiting a leader's outcome.
pub(super) struct PendingOutcome(watch::Receiver<LeaderStatus>);

impl PendingOutcome {
    /// Waits for the leader's outcome. Returns the leader's current progress if the deadline passes first, or `None` if
    /// the leader ended without an outcome.
    pub(super) async fn wait_until(mut self, deadline: Instant) -> Option<LeaderProgress> {
        let result = self
            .0
            .wait_for(|status| matches!(status.progress, LeaderProgress::Finished(_)));
        let result = timeout_at(deadline, result).await;
        let result = result.map(|status| status.ok().map(|status| status.progress.clone()));
        result.unwrap_or_else(|_| Some(self.0.borrow().progress.clone()))
    }
}

/// The events in flight in this process, by claim key.
pub(super) struct SingleFlight {
    table: Arc<DashMap<String, LeaderEntry>>,
    load: Arc<LocalLoad>,
}

struct LeaderEntry {
    status: watch::Receiver<LeaderStatus>,
    /// How many times the leader had switched keys before it took this entry.
    key_changes: u32,
    fingerprint: Fingerprint,
}

/// A follower's view of the delivery that is processing an event.
pub(super) struct LeaderHandle {
    /// The outcome that the leader will publish.
    pub(super) outcome: PendingOutcome,
    /// The digest of the leader's content.
    pub(super) fingerprint: Fingerprint,
    key_changes: u32,
}

impl LeaderHandle {
    /// Waits until the leader has released its event key. Returns false if the deadline passes first.
    pub(super) async fn wait_for_release(mut self, deadline: Instant) -> bool {
        // The wait also ends when the channel closes. The leader drops the channel's sender only after it has removed
        // its table entry.
        let key_released = self
            .outcome
            .0
            .wait_for(|status| status.key_changes > self.key_changes);
        timeout_at(deadline, key_released).await.is_ok()
    }
}

/// The role of a delivery among the concurrent deliveries of its event.
pub(super) enum FlightRole {
    /// This delivery processes the event.
    Leader {
        /// The guard for this delivery's table entry.
        guard: LeaderGuard,
        /// The outcome that this delivery will publish.
        outcome: PendingOutcome,
    },
    /// Another delivery is already in flight under the same key.
    Follower(LeaderHandle),
}

/// The event for which a delivery wants to become the leader.
pub(super) struct LeaderId<'a> {
    /// The event's claim key.
    pub(super) key: &'a str,
    /// The digest of the delivery's content.
    pub(super) fingerprint: Fingerprint,
}

impl SingleFlight {
    /// Creates an empty table. Each entry counts as one in-flight event in `load`.
    pub(super) fn new(load: Arc<LocalLoad>) -> Self {
        Self {
            table: Arc::default(),
            load,
        }
    }

    /// Registers a delivery as the leader for its event key, or as a follower if the key already has a leader.
    pub(super) fn enter(&self, id: &LeaderId<'_>) -> FlightRole {
        let (publish, status) = watch::channel(LeaderStatus {
            progress: LeaderProgress::Working,
            key_changes: 0,
        });
        match self.try_insert(id, &status) {
            Err(other) => FlightRole::Follower(other),
            Ok(entry) => FlightRole::Leader {
                guard: LeaderGuard {
                    entry: Some(entry),
                    publish,
                },
                outcome: PendingOutcome(status),
            },
        }
    }

    /// Moves a leader to a different event key. If that key already has a leader, returns a handle for following it.
    pub(super) fn change_key(
        &self,
        guard: &mut LeaderGuard,
        id: &LeaderId<'_>,
    ) -> Result<(), LeaderHandle> {
        guard.entry = None;
        guard.publish.send_modify(|status| status.key_changes += 1);
        guard.entry = Some(self.try_insert(id, &guard.publish.subscribe())?);
        Ok(())
    }

    fn try_insert(
        &self,
        id: &LeaderId<'_>,
        status: &watch::Receiver<LeaderStatus>,
    ) -> Result<EntryGuard, LeaderHandle> {
        match self.table.entry(id.key.to_owned()) {
            Entry::Occupied(leader) => {
                let leader = leader.get();
                Err(LeaderHandle {
                    outcome: PendingOutcome(leader.status.clone()),
                    fingerprint: leader.fingerprint,
                    key_changes: leader.key_changes,
                })
            }
            Entry::Vacant(vacant) => {
                vacant.insert(LeaderEntry {
                    status: status.clone(),
                    key_changes: status.borrow().key_changes,
                    fingerprint: id.fingerprint,
                });
                self.load.begin_event();
                Ok(EntryGuard {
                    table: Arc::clone(&self.table),
                    load: Arc::clone(&self.load),
                    key: id.key.to_owned(),
                })
            }
        }
    }
}

/// Removes a key's entry from the table when dropped.
struct EntryGuard {
    table: Arc<DashMap<String, LeaderEntry>>,
    load: Arc<LocalLoad>,
    key: String,
}

impl Drop for EntryGuard {
    fn drop(&mut self) {
        self.table.remove(&self.key);
        self.load.end_event();
    }
}

/// Holds a leader's table entry until dropped. The field order matters: the entry must be removed before the channel
/// closes and wakes the deliveries that wait for the key.
pub(super) struct LeaderGuard {
    entry: Option<EntryGuard>,
    publish: watch::Sender<LeaderStatus>,
}

impl LeaderGuard {
    /// Publishes the outcome to all waiting deliveries. The table entry remains until the guard is dropped.
    pub(super) fn publish(&self, outcome: Outcome) {
        self.set_progress(LeaderProgress::Finished(outcome));
    }

    /// Reports that the leader is waiting for another process that owns the event's claim.
    pub(super) fn set_waiting(&self) {
        self.set_progress(LeaderProgress::Waiting);
    }

    /// Reports that this process now owns the event's claim.
    pub(super) fn set_working(&self) {
        self.set_progress(LeaderProgress::Working);
    }

    fn set_progress(&self, progress: LeaderProgress) {
        self.publish
            .send_modify(|status| status.progress = progress);
    }
}
