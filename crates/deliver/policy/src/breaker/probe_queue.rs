//! The order in which waiting attempts probe an open circuit.
//!
//! Replays go first, because an operator is waiting for them. Then the event that has gone longest without a failure is
//! next, so a poison event cannot keep the circuit open.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;
use tokio::time::Instant;

use super::throttle::KeyDigest;

/// The properties of an event that determine when it probes.
#[derive(Debug, Clone, Copy)]
pub struct ProbeOrder {
    /// False for the retry of a parked key.
    pub is_live: bool,
    /// When the event last failed.
    pub last_failure: Option<Instant>,
    /// The event's tenant and ordering key.
    pub key: KeyDigest,
}

/// An event's `is_live` and `last_failure`, and the number of its arrival. The lowest value goes first.
type Rank = (bool, Option<Instant>, u64);

/// The attempts that wait for an open circuit.
#[derive(Debug, Default)]
pub(super) struct ProbeQueue(Mutex<(BTreeSet<Rank>, u64)>);

/// A place in the queue, which is given up on drop.
pub(super) struct ProbeTicket<'a> {
    queue: &'a ProbeQueue,
    rank: Rank,
    changed: &'a Notify,
}

impl ProbeQueue {
    /// Adds an attempt. `changed` is notified when the first attempt leaves the queue.
    pub fn join<'a>(&'a self, order: ProbeOrder, changed: &'a Notify) -> ProbeTicket<'a> {
        let (waiting, arrivals) = &mut *self.lock();
        *arrivals += 1;
        let rank = (order.is_live, order.last_failure, *arrivals);
        waiting.insert(rank);
        ProbeTicket {
            queue: self,
            rank,
            changed,
        }
    }

    fn lock(&self) -> MutexGuard<'_, (BTreeSet<Rank>, u64)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProbeTicket<'_> {
    pub fn is_first(&self) -> bool {
        self.queue.lock().0.first() == Some(&self.rank)
    }
}

impl Drop for ProbeTicket<'_> {
    fn drop(&mut self) {
        let (waiting, _) = &mut *self.queue.lock();
        let was_first = waiting.first() == Some(&self.rank);
        waiting.remove(&self.rank);
        if was_first {
            self.changed.notify_waiters();
        }
    }
}
