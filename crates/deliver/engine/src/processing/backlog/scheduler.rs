//! Finds the due keys of each destination that has a backlog, and limits how many of them are in progress.
//!
//! The tenants share the limits equally, and so do the destinations of each. A destination may always work on one key, so one
//! that never answers cannot keep another from draining.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_backlog::record::{BacklogId, BacklogState, KeyRecord};
use hookgate_policy::broker::RETRY_DELAY;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::log_target;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::{BacklogRuntime, BacklogWorker};
use crate::processing::fair_budget::{Demand, EqualShares, Grant};
use crate::processing::rate::RateSchedule;

/// The number of keys in progress for all destinations together, as a multiple of `max_in_flight`.
pub(super) const KEYS_PER_SLOT: usize = 4;

/// The number of keys in progress for one destination, as a multiple of its `max_concurrent`. The additional keys keep
/// the destination busy while others wait for the store.
const KEYS_PER_CONNECTION: usize = 4;

/// The number of due keys that one search returns.
const PAGE_SIZE: usize = 256;

/// How long the result of a search is used.
const PAGE_LIFETIME: Duration = Duration::from_secs(1);

/// How long a worker that shares its store waits before it parks the backlog of a destination that it has never known.
/// Another worker may have a newer configuration.
const UNKNOWN_DESTINATION_GRACE: Duration = Duration::from_mins(10);

/// Who asked for a key's entries to be delivered.
#[derive(Clone, Copy)]
pub(crate) enum DrainReason<'a> {
    /// The key is waiting and due.
    Due(&'a DestinationDrain),
    /// An operator is retrying the key. Keys with a shared rate limit use this schedule.
    Retry(&'a RateSchedule),
    /// The key has expired, and its first entry tests whether the outage has ended.
    Probe,
}

impl DrainReason<'_> {
    pub(super) fn state(self) -> BacklogState {
        match self {
            Self::Due(_) => BacklogState::Waiting,
            Self::Retry(_) => BacklogState::Retry,
            Self::Probe => BacklogState::Parked,
        }
    }
}

/// The work in progress on one destination's backlog.
#[derive(Default)]
pub(crate) struct DestinationDrain {
    /// The keys in progress, each with its number of tasks.
    running: Mutex<HashMap<String, usize>>,
    /// Whether the due keys may have changed since the last search.
    is_stale: AtomicBool,
    /// Whether due keys are waiting for a place.
    is_saturated: AtomicBool,
    changed: Notify,
    /// Held while an entry is attempted that may crash the worker.
    suspect: tokio::sync::Mutex<()>,
}

/// Marks a key as in progress until it is dropped.
pub(super) struct RunningKey(Arc<DestinationDrain>, String);

/// The resources of one key in progress.
pub(super) struct Reservation<'a> {
    _memory: Grant,
    _suspect: Option<tokio::sync::MutexGuard<'a, ()>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The destinations whose backlogs are being drained.
#[derive(Default)]
pub(super) struct Drains {
    by_name: HashMap<String, Arc<DestinationDrain>>,
    shares: EqualShares,
}

impl DestinationDrain {
    pub(super) fn is_saturated(&self) -> bool {
        self.is_saturated.load(Relaxed)
    }

    /// Returns whether other due keys may be waiting for a place or for memory.
    pub(super) fn is_crowded(&self, runtime: &BacklogRuntime) -> bool {
        self.is_saturated() || runtime.draining.has_waiters()
    }

    fn notify(&self) {
        self.is_stale.store(true, SeqCst);
        self.changed.notify_one();
    }

    fn start(self: &Arc<Self>, key: &str) -> RunningKey {
        *lock(&self.running).entry(key.to_owned()).or_default() += 1;
        RunningKey(Arc::clone(self), key.to_owned())
    }

    /// Waits until this many bytes fit in the share of the record's tenant and destination.
    pub(super) async fn reserve(
        &self,
        runtime: &BacklogRuntime,
        record: &KeyRecord,
        bytes: usize,
        is_suspect: bool,
    ) -> Reservation<'_> {
        let suspect = if is_suspect {
            Some(self.suspect.lock().await)
        } else {
            None
        };
        let memory_grant = runtime.draining.acquire(
            &record.route.tenant,
            &record.id.destination,
            Demand::unshared(bytes),
        );
        Reservation {
            _memory: memory_grant.await,
            _suspect: suspect,
        }
    }
}

impl Drop for RunningKey {
    fn drop(&mut self) {
        let mut running_keys = lock(&self.0.running);
        match running_keys.get_mut(&self.1) {
            Some(tasks @ 2..) => *tasks -= 1,
            _ => drop(running_keys.remove(&self.1)),
        }
        self.0.notify();
    }
}

/// The result of a search for due keys.
struct DueKeys {
    keys: VecDeque<String>,
    /// The time at which the next other key is due, if there is one.
    next: Option<u64>,
    at: Instant,
}

impl<D: Deliver> BacklogWorker<D> {
    /// Calls `use_drain` with a destination's drain, which is started if necessary.
    fn with_drain<T>(&self, name: &str, use_drain: impl FnOnce(&Arc<DestinationDrain>) -> T) -> T {
        let mut drains = lock(&self.runtime.drains);
        if let Some(drain) = drains.by_name.get(name) {
            return use_drain(drain);
        }
        drains.shares.add(name);
        let drain = drains.by_name.entry(name.to_owned()).or_default();
        let worker = self.clone();
        let name = name.to_owned();
        let started = Arc::clone(drain);
        self.runtime.spawn(async move {
            worker
                .work
                .stop
                .run_until_cancelled(worker.schedule(&name, &started))
                .await;
        });
        use_drain(drain)
    }

    /// Makes the worker search a destination's backlog for due keys.
    pub(crate) fn wake(&self, name: &str) {
        self.with_drain(name, |drain| drain.notify());
    }

    /// Marks a key as in progress.
    pub(super) fn register(&self, id: &BacklogId) -> RunningKey {
        self.with_drain(&id.destination, |drain| drain.start(&id.key))
    }

    /// Returns the maximum number of keys in progress for a destination.
    fn max_keys(&self, name: &str) -> usize {
        let limits = &self.runtime.limits;
        let routing = self.work.routing.load();
        let pace = routing
            .get(name)
            .and_then(|active| active.destination.call.pace());
        let destination_limit = pace
            .map(Pace::max_concurrent)
            .map_or(limits.max_in_flight, |max| {
                max.saturating_mul(KEYS_PER_CONNECTION)
            });
        let worker_limit = limits.max_in_flight.saturating_mul(KEYS_PER_SLOT);
        destination_limit.clamp(
            1,
            lock(&self.runtime.drains).shares.share(name, worker_limit),
        )
    }

    /// Starts a task for each due key of a destination. Ends when the destination has no waiting keys.
    async fn schedule(&self, name: &str, drain: &Arc<DestinationDrain>) {
        let started = Instant::now();
        while self.runtime.backlog.store.is_shared()
            && !self.work.routing.is_known_backlog(name)
            && started.elapsed() < UNKNOWN_DESTINATION_GRACE
        {
            sleep(RETRY_DELAY).await;
        }
        let mut due_keys = DueKeys {
            keys: VecDeque::new(),
            next: None,
            at: started,
        };
        loop {
            while self.work.routing.is_owner_held(name) {
                sleep(RETRY_DELAY).await;
            }
            let max_keys = self.max_keys(name);
            while lock(&drain.running).len() < max_keys {
                if due_keys.at.elapsed() > PAGE_LIFETIME && !due_keys.keys.is_empty() {
                    due_keys.keys.clear();
                    drain.is_stale.store(true, SeqCst);
                }
                if let Some(key) = self.take_key(name, &mut due_keys.keys) {
                    self.spawn_key(
                        BacklogId {
                            key,
                            destination: name.to_owned(),
                        },
                        drain,
                    );
                } else if drain.is_stale.swap(false, SeqCst) {
                    due_keys = self.search_with_retries(name, drain).await;
                } else {
                    break;
                }
            }
            let is_full = lock(&drain.running).len() >= max_keys;
            drain.is_saturated.store(is_full, Relaxed);
            if lock(&drain.running).is_empty()
                && let Some(active) = self.work.routing.load().get(name)
            {
                active.load.set_slow(false);
            }
            if !is_full && due_keys.next.is_none() && self.end_if_idle(name, drain) {
                return;
            }
            let time_until_due = due_keys
                .next
                .filter(|_| !is_full)
                .map(|next| Duration::from_millis(next.saturating_sub(wall_ms())));
            if timeout(
                time_until_due.unwrap_or(Duration::MAX),
                drain.changed.notified(),
            )
            .await
            .is_err()
            {
                drain.is_stale.store(true, SeqCst);
            }
        }
    }

    /// Takes the next key. During a hold, a key that can probe for another tenant goes first.
    fn take_key(&self, name: &str, keys: &mut VecDeque<String>) -> Option<String> {
        let routing = self.work.routing.load();
        let throttle = routing.get(name).map(|to| &to.destination.breaker.throttle);
        let probe_key_index = throttle
            .filter(|current| current.is_held())
            .and_then(|throttle| {
                // A key starts with its tenant, unless it was replaced by a digest.
                keys.iter().position(|key| {
                    key.split_once('.')
                        .is_some_and(|(tenant, _)| throttle.awaits_probe_of(tenant))
                })
            });
        keys.remove(probe_key_index.unwrap_or(0))
    }

    fn spawn_key(&self, id: BacklogId, drain: &Arc<DestinationDrain>) {
        let worker = self.clone();
        let running_key = drain.start(&id.key);
        self.runtime.spawn(async move {
            Box::pin(worker.drain_key(id, DrainReason::Due(&running_key.0))).await;
            drop(running_key);
        });
    }

    fn end_if_idle(&self, name: &str, drain: &DestinationDrain) -> bool {
        let mut drains = lock(&self.runtime.drains);
        let is_idle = lock(&drain.running).is_empty() && !drain.is_stale.load(SeqCst);
        if is_idle && drains.by_name.remove(name).is_some() {
            drains.shares.remove(name);
        }
        is_idle
    }

    async fn search_with_retries(&self, name: &str, drain: &DestinationDrain) -> DueKeys {
        loop {
            match self.search(name, drain).await {
                Ok(due) => return due,
                Err(error) => {
                    if let Some(line) = self.work.telemetry.parking_error_permit("due") {
                        tracing::error!(
                            target: log_target::EVENTS, %error, destination = name, left_out = line.suppressed,
                            "a backlog cannot be read"
                        );
                    }
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    async fn search(&self, name: &str, drain: &DestinationDrain) -> Result<DueKeys, ParkingError> {
        let store = &self.runtime.backlog.store;
        let limit = PAGE_SIZE + lock(&drain.running).len();
        let mut due_keys = store.due(name, limit).await?;
        let now = wall_ms();
        let is_cut_off = due_keys.len() == limit;
        let running_keys = lock(&drain.running);
        due_keys.retain(|(_, key)| !running_keys.contains_key(key));
        let later_keys = due_keys.split_off(due_keys.partition_point(|(due, _)| *due <= now));
        if is_cut_off && later_keys.is_empty() {
            drain.is_stale.store(true, SeqCst);
        }
        // Otherwise all workers would compete for the same keys.
        if store.is_shared() {
            fastrand::shuffle(&mut due_keys);
        }
        Ok(DueKeys {
            keys: due_keys.into_iter().map(|(_, key)| key).collect(),
            next: later_keys.first().map(|(due, _)| *due),
            at: Instant::now(),
        })
    }
}
