//! The events being worked on in this process, so that copies of one event share one outcome.
//!
//! Entered only after authentication, left by a guard, also on panic: a leader that ends without an outcome
//! leaves its followers with a closed channel, never waiting.

use std::sync::Arc;

use dashmap::DashMap;
use dashmap::mapref::entry::Entry;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::delivery::Fingerprint;
use crate::outcome::Outcome;
use crate::pressure::LocalLoad;

/// What a leader has come to.
#[derive(Debug, Clone)]
pub(super) enum LeaderProgress {
    /// It works.
    Working,
    /// It waits for an owner in another process.
    Waiting,
    /// It is done.
    Ended(Outcome),
}

/// What those who wait for a leader see of it.
#[derive(Debug)]
struct LeaderStatus {
    progress: LeaderProgress,
    /// How many places it has left for another one.
    moves: u32,
}

/// An outcome to come.
pub(super) struct PendingOutcome(watch::Receiver<LeaderStatus>);

impl PendingOutcome {
    /// Returns the outcome, or what the leader has come to at the deadline; `None` where it ended without an outcome.
    pub(super) async fn by(mut self, deadline: Instant) -> Option<LeaderProgress> {
        let ended = self
            .0
            .wait_for(|seen| matches!(seen.progress, LeaderProgress::Ended(_)));
        let ended = timeout_at(deadline, ended).await;
        let ended = ended.map(|seen| seen.ok().map(|seen| seen.progress.clone()));
        ended.unwrap_or_else(|_| Some(self.0.borrow().progress.clone()))
    }
}

/// The running events by claim key.
pub(super) struct SingleFlight {
    table: Arc<DashMap<String, LeaderEntry>>,
    load: Arc<LocalLoad>,
}

struct LeaderEntry {
    seen: watch::Receiver<LeaderStatus>,
    /// Its moves before it took this place.
    moves: u32,
    fingerprint: Fingerprint,
}

/// The delivery that works on an event.
pub(super) struct LeaderHandle {
    /// What it will publish.
    pub(super) outcome: PendingOutcome,
    /// Its content.
    pub(super) fingerprint: Fingerprint,
    moves: u32,
}

impl LeaderHandle {
    /// Waits until its place is free; false where that is not before the deadline.
    pub(super) async fn leaves(mut self, deadline: Instant) -> bool {
        // Its sender is dropped after its place is free.
        let left = self.outcome.0.wait_for(|seen| seen.moves > self.moves);
        timeout_at(deadline, left).await.is_ok()
    }
}

/// A delivery's part in its event.
pub(super) enum FlightRole {
    /// It does the work.
    Leader {
        /// Its place in the table.
        place: LeaderGuard,
        /// What it will publish.
        outcome: PendingOutcome,
    },
    /// Another one does.
    Follower(LeaderHandle),
}

/// Whose place it is.
pub(super) struct LeaderId<'a> {
    /// The event's claim key.
    pub(super) key: &'a str,
    /// The delivery's content.
    pub(super) fingerprint: Fingerprint,
}

impl SingleFlight {
    /// Makes an empty table that counts towards this load.
    pub(super) fn new(load: Arc<LocalLoad>) -> Self {
        Self {
            table: Arc::default(),
            load,
        }
    }

    /// Enters a delivery of an event.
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

    /// Moves a leader to another event's place; it follows whoever has that.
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

/// A key's entry in the table, removed when it is dropped.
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

/// A leader's place, left when it is dropped; whoever waits for that is told after it, by the order of the fields.
pub(super) struct LeaderGuard {
    seat: Option<EntryGuard>,
    publish: watch::Sender<LeaderStatus>,
}

impl LeaderGuard {
    /// Tells everybody who waits. The place is still held.
    pub(super) fn publish(&self, outcome: Outcome) {
        self.tell(LeaderProgress::Ended(outcome));
    }

    /// Another process's owner is at work on the event.
    pub(super) fn waits(&self) {
        self.tell(LeaderProgress::Waiting);
    }

    /// The event is this process's now.
    pub(super) fn works(&self) {
        self.tell(LeaderProgress::Working);
    }

    fn tell(&self, progress: LeaderProgress) {
        self.publish.send_modify(|seen| seen.progress = progress);
    }
}
