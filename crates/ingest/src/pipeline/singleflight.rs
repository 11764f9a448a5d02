//! Tracks the events in flight in this process, so that concurrent deliveries of one event share one outcome.
//!
//! The first delivery of an event is the *leader* and does the work. Later deliveries are *followers* and wait for it.
//! A delivery enters the table only after authentication. A guard removes the entry, even on panic, so if a leader ends
//! without an outcome, its followers see a closed channel and stop waiting.

use std::sync::Arc;

use dashmap::DashMap;
use dashmap::mapref::entry::Entry;
use hookgate_backend::delivery::Fingerprint;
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
    Ended(Outcome),
}

/// The state that a leader publishes to its followers.
#[derive(Debug)]
struct LeaderStatus {
    progress: LeaderProgress,
    /// How many times the leader has switched to a different event key.
    moves: u32,
}

/// A handle for awaiting a leader's outcome.
pub(super) struct PendingOutcome(watch::Receiver<LeaderStatus>);

impl PendingOutcome {
    /// Waits for the leader's outcome. Returns the leader's current progress if the deadline passes first, or `None` if
    /// the leader ended without an outcome.
    pub(super) async fn by(mut self, deadline: Instant) -> Option<LeaderProgress> {
        let ended = self
            .0
            .wait_for(|seen| matches!(seen.progress, LeaderProgress::Ended(_)));
        let ended = timeout_at(deadline, ended).await;
        let ended = ended.map(|seen| seen.ok().map(|seen| seen.progress.clone()));
        ended.unwrap_or_else(|_| Some(self.0.borrow().progress.clone()))
    }
}

/// The events in flight in this process, by claim key.
pub(super) struct SingleFlight {
    table: Arc<DashMap<String, LeaderEntry>>,
    load: Arc<LocalLoad>,
}

struct LeaderEntry {
    seen: watch::Receiver<LeaderStatus>,
    /// How many times the leader had switched keys before it took this entry.
    moves: u32,
    fingerprint: Fingerprint,
}

/// A follower's view of the delivery that is processing an event.
pub(super) struct LeaderHandle {
    /// The outcome that the leader will publish.
    pub(super) outcome: PendingOutcome,
    /// The digest of the leader's content.
    pub(super) fingerprint: Fingerprint,
    moves: u32,
}

impl LeaderHandle {
    /// Waits until the leader has released its event key. Returns false if the deadline passes first.
    pub(super) async fn leaves(mut self, deadline: Instant) -> bool {
        // The wait also ends when the channel closes. The leader drops the channel's sender only after it has removed
        // its table entry.
        let left = self.outcome.0.wait_for(|seen| seen.moves > self.moves);
        timeout_at(deadline, left).await.is_ok()
    }
}

/// The role of a delivery among the concurrent deliveries of its event.
pub(super) enum FlightRole {
    /// This delivery processes the event.
    Leader {
        /// The guard for this delivery's table entry.
        place: LeaderGuard,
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
    pub(super) fn enter(&self, who: &LeaderId<'_>) -> FlightRole {
        let (publish, seen) = watch::channel(LeaderStatus {
            progress: LeaderProgress::Working,
            moves: 0,
        });
        match self.seat(who, &seen) {
            Err(other) => FlightRole::Follower(other),
            Ok(seat) => FlightRole::Leader {
                place: LeaderGuard {
                    seat: Some(seat),
                    publish,
                },
                outcome: PendingOutcome(seen),
            },
        }
    }

    /// Moves a leader to a different event key. If that key already has a leader, returns a handle for following it.
    pub(super) fn moves(
        &self,
        place: &mut LeaderGuard,
        who: &LeaderId<'_>,
    ) -> Result<(), LeaderHandle> {
        place.seat = None;
        place.publish.send_modify(|seen| seen.moves += 1);
        place.seat = Some(self.seat(who, &place.publish.subscribe())?);
        Ok(())
    }

    fn seat(
        &self,
        who: &LeaderId<'_>,
        seen: &watch::Receiver<LeaderStatus>,
    ) -> Result<EntryGuard, LeaderHandle> {
        match self.table.entry(who.key.to_owned()) {
            Entry::Occupied(leader) => {
                let leader = leader.get();
                Err(LeaderHandle {
                    outcome: PendingOutcome(leader.seen.clone()),
                    fingerprint: leader.fingerprint,
                    moves: leader.moves,
                })
            }
            Entry::Vacant(vacant) => {
                vacant.insert(LeaderEntry {
                    seen: seen.clone(),
                    moves: seen.borrow().moves,
                    fingerprint: who.fingerprint,
                });
                self.load.begins();
                Ok(EntryGuard {
                    table: Arc::clone(&self.table),
                    load: Arc::clone(&self.load),
                    key: who.key.to_owned(),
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
        self.load.ends();
    }
}

/// Holds a leader's table entry until dropped. The field order matters: the entry must be removed before the channel
/// closes and wakes the deliveries that wait for the key.
pub(super) struct LeaderGuard {
    seat: Option<EntryGuard>,
    publish: watch::Sender<LeaderStatus>,
}

impl LeaderGuard {
    /// Publishes the outcome to all waiting deliveries. The table entry remains until the guard is dropped.
    pub(super) fn publish(&self, outcome: Outcome) {
        self.tell(LeaderProgress::Ended(outcome));
    }

    /// Reports that the leader is waiting for another process that owns the event's claim.
    pub(super) fn waits(&self) {
        self.tell(LeaderProgress::Waiting);
    }

    /// Reports that this process now owns the event's claim.
    pub(super) fn works(&self) {
        self.tell(LeaderProgress::Working);
    }

    fn tell(&self, progress: LeaderProgress) {
        self.publish.send_modify(|seen| seen.progress = progress);
    }
}
