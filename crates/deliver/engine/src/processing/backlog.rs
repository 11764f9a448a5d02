//! Moves events to their destinations' backlogs, and delivers them from there.
//!
//! | Module | Responsibility |
//! |---|---|
//! | `dispatch` | Passes an event from the queue to all of its destinations or their backlogs |
//! | `patience` | Decides when an event has waited too long for a destination |
//! | `entry` | Builds the entries of a routed event |
//! | `add` | Adds an event from the queue to a backlog |
//! | `scheduler` | Finds a destination's due keys, and limits how many are in progress |
//! | `drain` | Delivers the entries of one key |
//! | `turn`, `settle` | Attempt one entry, and store the result |
//! | `held` | Routes the events of the held backlog, and resumes its parked keys |
//! | `expired` | Resumes the keys that an outage has parked |
//! | `route_rules` | Decides what a change of the routes means for stored entries |
//! | `handover` | Moves entries to the destinations that replace theirs |
//! | `clearance` | Makes those destinations wait for them |
//! | `sweep` | Visits all keys after a change of the routes or the clock |
//! | `lease` | Holds the lease on a key during an attempt |
//! | `monitor` | Polls the store for pauses and for backlogs that other workers have started |
//! | `pause` | Keeps the circuit breakers and the stored pauses in step |

mod add;
mod clearance;
pub(crate) mod dispatch;
mod drain;
pub(crate) mod entry;
pub(crate) mod expired;
mod handover;
mod held;
mod lease;
mod monitor;
pub(crate) mod patience;
mod pause;
mod retry_rules;
mod route_rules;
pub(crate) mod scheduler;
mod settle;
mod sweep;
mod turn;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use arc_swap::ArcSwap;
use hookgate_backlog::record::BacklogId;
use hookgate_backlog::store::BacklogStore;
use hookgate_backlog::{Backlog, KEYS_PAGE_SIZE};
use hookgate_policy::event::Event;
use scheduler::{Drains, KEYS_PER_SLOT};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::fair_budget::{Excess, FairBudget};
use super::shared_message::{SharedMessage, WeakMap};
use crate::limits::Limits;

/// The total size of the entries that are being written. Other tenants' writes wait for about this much.
const MAX_PENDING_WRITE_BYTES: usize = 4 << 20;

/// Keeps space in the parking store reserved until it is dropped.
pub type SpaceReservation = Box<dyn Send + Sync>;

/// Reserves this many bytes for new entries of the named tenant. The result is `None` if the tenant must wait.
pub type SpaceCheck = Box<dyn Fn(&str, u64) -> Option<SpaceReservation> + Send + Sync>;

/// A worker's backlog, with the state of the tasks that fill and drain it.
pub struct BacklogRuntime {
    /// The store and its latest snapshot.
    pub backlog: Backlog,
    /// Set if the tenants have shares of the store's disk.
    pub space: OnceLock<SpaceCheck>,
    limits: Limits,
    /// The tasks that deliver entries. The worker waits for them at shutdown.
    tasks: TaskTracker,
    /// Cancelled, and replaced, to abort those tasks.
    abort: ArcSwap<CancellationToken>,
    /// Cancelled when the shutdown grace period expires, which aborts attempts in progress.
    pub(crate) grace_expired: CancellationToken,
    /// Cancelled once the store's settings have been read. No event is attempted before, because its destination may be
    /// paused.
    pub loaded: CancellationToken,
    /// Notified to read the settings and totals now.
    pub refresh: Notify,
    /// The keys whose retry this worker has started itself.
    pub(crate) retries: (
        mpsc::Sender<BacklogId>,
        tokio::sync::Mutex<mpsc::Receiver<BacklogId>>,
    ),
    /// Each of these is dropped when the next poll has ended.
    poll_requests: tokio::sync::Mutex<Vec<oneshot::Sender<()>>>,
    /// Held while the snapshot is replaced, so that an older reading cannot replace a newer one.
    refreshing: tokio::sync::Mutex<()>,
    /// The destinations whose backlogs are being drained. Any other destination has no task and no state.
    drains: Mutex<Drains>,
    /// Whether each tenant's events must wait, until that has been written to the store.
    unsaved_holds: Mutex<HashMap<String, bool>>,
    /// The attempts straight from the queue, including those that have outlasted their messages.
    attempting: Arc<FairBudget>,
    /// The entries that have been read for delivery.
    draining: Arc<FairBudget>,
    /// The entries that are being written, each of which has its own copy of the body.
    writing: Arc<FairBudget>,
    messages: WeakMap<SharedMessage>,
    load: patience::WorkerLoad,
}

impl BacklogRuntime {
    pub(super) fn new(store: Arc<dyn BacklogStore>, limits: &Limits) -> Arc<Self> {
        let (sender, receiver) = mpsc::channel(KEYS_PAGE_SIZE);
        Arc::new(Self {
            retries: (sender, receiver.into()),
            backlog: Backlog::new(store),
            space: OnceLock::new(),
            limits: limits.clone(),
            tasks: TaskTracker::new(),
            abort: ArcSwap::default(),
            grace_expired: CancellationToken::new(),
            loaded: CancellationToken::new(),
            refresh: Notify::new(),
            poll_requests: tokio::sync::Mutex::default(),
            refreshing: tokio::sync::Mutex::default(),
            drains: Mutex::default(),
            unsaved_holds: Mutex::default(),
            attempting: FairBudget::new(
                limits.max_bytes,
                limits.max_in_flight.saturating_mul(KEYS_PER_SLOT),
                Excess::Bounded,
            ),
            draining: FairBudget::new(limits.max_bytes, usize::MAX, Excess::OnePerDestination),
            writing: FairBudget::new(
                MAX_PENDING_WRITE_BYTES,
                usize::MAX,
                Excess::OnePerDestination,
            ),
            messages: WeakMap::default(),
            load: patience::WorkerLoad::new(limits.max_in_flight),
        })
    }

    /// Reserves the space to copy a held event to the backlogs of `destinations`. Returns `None` if the event must
    /// wait. A single copy never waits, because it replaces the original.
    pub(crate) fn reserve_copies(
        &self,
        event: &Event,
        destinations: &[&str],
    ) -> Option<SpaceReservation> {
        let Some(check) = self.space.get().filter(|_| destinations.len() > 1) else {
            return Some(Box::new(()));
        };
        // Each entry lists the destinations twice, with quotes and commas.
        let names: usize = destinations.iter().map(|name| 2 * (name.len() + 3)).sum();
        let bytes = (event.size() + names) as u64 * destinations.len() as u64;
        check(event.tenant_and_source().0, bytes)
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let abort = CancellationToken::clone(&self.abort.load());
        self.tasks.spawn(abort.run_until_cancelled_owned(task));
    }

    /// Waits for the tasks, which end after the worker has been told to stop.
    pub async fn join(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// Aborts the backlog's tasks when it is dropped, so that they do not outlive an engine's future.
pub(crate) struct AbortTasks<'a>(pub &'a BacklogRuntime);

impl Drop for AbortTasks<'_> {
    fn drop(&mut self) {
        self.0.abort.swap(Arc::default()).cancel();
        *self.0.drains.lock().unwrap_or_else(PoisonError::into_inner) = Drains::default();
    }
}

/// A worker, as the tasks of its backlog share it.
pub(crate) struct BacklogWorker<D> {
    pub work: Arc<super::Processor<D>>,
    pub runtime: Arc<BacklogRuntime>,
}

impl<D> Clone for BacklogWorker<D> {
    fn clone(&self) -> Self {
        Self {
            work: Arc::clone(&self.work),
            runtime: Arc::clone(&self.runtime),
        }
    }
}
