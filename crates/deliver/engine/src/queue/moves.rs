//! Detects when the queue that a tenant has left has no more of its events.
//!
//! SQS cannot count one tenant's messages, but it hands out old messages first, and any message that is in flight returns
//! within the visibility timeout. The queue therefore counts as drained once, for longer than that timeout, it has given no
//! worker a message of the tenant or any message from before the switch. A worker that gets or holds such a message records
//! the time in the parking store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_backlog::record::MAX_CLOCK_SKEW;
use hookgate_backlog::store::BacklogStore;
use hookgate_policy::broker::Pulled;
use hookgate_policy::clock::{milliseconds, wall_ms};
use hookgate_policy::log_target;
use tokio::time::sleep;

use super::budget::InFlightBudget;
use crate::limits::Limits;
use crate::processing::live_routing::LiveRouting;
use crate::processing::queue_switches::QueueSwitches;
use crate::routing::moves::{QueueMove, QueueMoves};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The time by which the quiet period exceeds the visibility timeout. It lets another worker record what it has received.
const QUIET_PERIOD_MARGIN: Duration =
    Duration::from_millis(MAX_CLOCK_SKEW).saturating_add(CHECK_INTERVAL);

/// The results of a queue's receives since the last check.
#[derive(Default)]
struct Receives {
    has_succeeded: bool,
    has_failed: bool,
    /// The earliest time at which a gateway accepted one of the events.
    oldest: Option<u64>,
    tenants: BTreeSet<String>,
}

/// Records what one queue hands out while any tenant is moving.
pub(super) struct ReceiveLog {
    /// The name of the separate queue, or `None` for the shared queue.
    queue: Option<String>,
    budget: Arc<InFlightBudget>,
    recent: Mutex<Receives>,
}

impl ReceiveLog {
    pub fn new(queue: Option<String>, budget: Arc<InFlightBudget>) -> Self {
        Self {
            queue,
            budget,
            recent: Mutex::default(),
        }
    }

    fn lock_recent_receives(&self) -> MutexGuard<'_, Receives> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the messages of a receive, or `None` if it has failed.
    pub fn record(&self, pulled: Option<&[Pulled]>) {
        let mut recent = self.lock_recent_receives();
        recent.has_succeeded |= pulled.is_some();
        recent.has_failed |= pulled.is_none();
        for Pulled { event, .. } in pulled.unwrap_or_default() {
            recent.oldest = recent.oldest.into_iter().chain(event.received_at()).min();
            recent
                .tenants
                .insert(event.tenant_and_source().0.to_owned());
        }
    }

    fn drain_evidence(&self, receives: &Receives, moving: &QueueMove) -> Evidence {
        let tenant = &moving.tenant;
        if receives
            .oldest
            .is_some_and(|oldest| oldest < moving.switch_time())
            || receives.tenants.contains(tenant)
            || self.budget.holds_events_of(tenant)
        {
            Evidence::EarlierEvents
        } else if receives.has_failed {
            Evidence::Restart
        } else if !receives.has_succeeded && self.budget.is_full() {
            Evidence::Nothing
        } else {
            Evidence::Quiet
        }
    }
}

/// The result of one check of a move.
enum Evidence {
    /// The queue still has events from before the switch.
    EarlierEvents,
    /// The switch is still to come, or a failed receive may have hidden messages.
    Restart,
    /// The worker has had no room to receive.
    Nothing,
    Quiet,
}

/// Returns the name of the setting with the latest time at which any worker had earlier events.
fn setting_name(tenant: &str) -> String {
    format!("move:{tenant}")
}

/// Ends the moves of one worker.
pub(super) struct MoveWatcher<'a> {
    moves: &'a QueueMoves,
    switches: &'a QueueSwitches,
    store: &'a dyn BacklogStore,
    quiet_period: Duration,
    /// For each tenant, the epoch of its move and how long this worker has seen a quiet queue.
    quiet: BTreeMap<String, (u64, Duration)>,
}

impl<'a> MoveWatcher<'a> {
    pub fn new<D>(
        routing: &'a LiveRouting<D>,
        store: &'a dyn BacklogStore,
        limits: &Limits,
    ) -> Self {
        Self {
            moves: &routing.moves,
            switches: &routing.switches,
            store,
            // A worker that is shutting down records nothing, but may still finish its events.
            quiet_period: limits.visibility.max(limits.drain) + QUIET_PERIOD_MARGIN,
            quiet: BTreeMap::new(),
        }
    }

    /// Checks the moves until the future is dropped.
    pub async fn run(mut self, queues: &[&ReceiveLog]) {
        loop {
            sleep(CHECK_INTERVAL).await;
            let take_receives =
                |log: &&ReceiveLog| std::mem::take(&mut *log.lock_recent_receives());
            let receives: Vec<_> = queues.iter().map(take_receives).collect();
            let unfinished = self.moves.unfinished_moves();
            for moving in unfinished.iter().filter(|moving| !moving.is_drained()) {
                let mut receive_logs = queues.iter().zip(&receives);
                let evidence = match receive_logs.find(|(log, _)| log.queue == moving.from) {
                    _ if wall_ms() < moving.switch_time() => Evidence::Restart,
                    Some((log, receives)) => log.drain_evidence(receives, moving),
                    // Only workers that read the queue can know better.
                    None => Evidence::Quiet,
                };
                // The monitor logs a failing store, and the next check tries again.
                let _ = self.check(moving, evidence).await;
            }
            let has_ended = |tenant: &String| unfinished.iter().all(|it| it.tenant != *tenant);
            if let Some(tenant) = self.quiet.keys().find(|tenant| has_ended(tenant)).cloned()
                && self
                    .store
                    .remove_setting(&setting_name(&tenant))
                    .await
                    .is_ok()
            {
                self.quiet.remove(&tenant);
            }
        }
    }

    async fn check(&mut self, moving: &QueueMove, evidence: Evidence) -> Result<(), ParkingError> {
        let tenant = &moving.tenant;
        let (epoch, quiet) = self.quiet.entry(tenant.clone()).or_default();
        if std::mem::replace(epoch, moving.since) != moving.since {
            *quiet = Duration::ZERO;
        }
        let record_result = self.switches.record(self.store, tenant, moving.since).await;
        record_result.inspect_err(|_| *quiet = Duration::ZERO)?;
        match evidence {
            Evidence::EarlierEvents => {
                *quiet = Duration::ZERO;
                let now = wall_ms().to_string();
                return self.store.put_setting(&setting_name(tenant), &now).await;
            }
            Evidence::Restart => *quiet = Duration::ZERO,
            Evidence::Nothing => return Ok(()),
            Evidence::Quiet => *quiet += CHECK_INTERVAL,
        }
        if *quiet <= self.quiet_period {
            return Ok(());
        }
        // After an outage of the store, the other workers need time to record what they hold.
        let settings = self
            .store
            .overview()
            .await
            .inspect_err(|_| *quiet = Duration::ZERO)?;
        let latest = settings.settings.get(&setting_name(tenant));
        let latest = latest.and_then(|at| at.parse::<u64>().ok()).unwrap_or(0);
        // A time far in the future is from before the clock was set back.
        if wall_ms().abs_diff(latest) > milliseconds(self.quiet_period) {
            moving.set_drained();
            tracing::info!(target: log_target::WORKER, tenant, "the previous queue has no more events of a moved tenant");
        }
        Ok(())
    }
}
