//! Starts the heartbeats of the leases that last long enough to need them. Most do not, and then cost no task or timer.
//!
//! Heartbeats have tasks of their own, so that they continue if a handler blocks its thread.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use super::lease::Lease;

/// The time of a lease's first heartbeat, and a serial number.
type LeaseId = (Instant, u64);

struct Schedule {
    waiting: BTreeMap<LeaseId, Arc<Lease>>,
    running: BTreeMap<LeaseId, AbortOnDropHandle<()>>,
    serial: u64,
    /// When [`Heartbeats::run`] wakes up by itself.
    wakes_at: Option<Instant>,
}

pub(super) struct Heartbeats {
    schedule: Mutex<Schedule>,
    changed: Notify,
}

/// Ends a lease's heartbeats when it is dropped.
pub(super) struct HeartbeatGuard<'a> {
    heartbeats: &'a Heartbeats,
    id: LeaseId,
}

impl Heartbeats {
    fn schedule(&self) -> MutexGuard<'_, Schedule> {
        self.schedule.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Heartbeats {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            schedule: Mutex::new(Schedule {
                waiting: BTreeMap::new(),
                running: BTreeMap::new(),
                serial: 0,
                wakes_at: None,
            }),
            changed: Notify::new(),
        })
    }

    /// Renews a lease for as long as the guard exists.
    pub fn register(&self, lease: Arc<Lease>) -> HeartbeatGuard<'_> {
        let due_at = lease.next_heartbeat();
        let mut schedule = self.schedule();
        schedule.serial += 1;
        let id = (due_at, schedule.serial);
        schedule.waiting.insert(id, lease);
        if schedule.wakes_at.is_none_or(|at| due_at < at) {
            schedule.wakes_at = Some(due_at);
            self.changed.notify_one();
        }
        HeartbeatGuard {
            heartbeats: self,
            id,
        }
    }

    /// Never returns.
    pub async fn run(self: Arc<Self>) {
        loop {
            match self.start_due() {
                Some(at) => drop(timeout_at(at, self.changed.notified()).await),
                None => self.changed.notified().await,
            }
        }
    }

    /// Starts the heartbeats that are due, and returns when to look again.
    fn start_due(&self) -> Option<Instant> {
        let now = Instant::now();
        let schedule = &mut *self.schedule();
        while let Some(first) = schedule.waiting.first_entry()
            && first.key().0 <= now
        {
            let (id, lease) = first.remove_entry();
            let task = AbortOnDropHandle::new(tokio::spawn(lease.keep_renewing()));
            schedule.running.insert(id, task);
        }
        // The time is kept although its lease may have ended, so that the next leases need not wake this task.
        if schedule.wakes_at.is_none_or(|at| at <= now) {
            schedule.wakes_at = schedule.waiting.keys().next().map(|(due, _)| *due);
        }
        schedule.wakes_at
    }
}

impl Drop for HeartbeatGuard<'_> {
    fn drop(&mut self) {
        let mut schedule = self.heartbeats.schedule();
        if schedule.waiting.remove(&self.id).is_none() {
            schedule.running.remove(&self.id);
        }
    }
}
