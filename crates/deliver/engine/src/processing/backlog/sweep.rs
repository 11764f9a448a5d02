//! Visits all waiting keys of a backlog after a start, a change of its routes or a backward step of the clock.
//!
//! A key otherwise gets attention only when it is due and has its turn, which never comes at a paused destination.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use hookgate_backlog::record::{BacklogId, MAX_CLOCK_SKEW};
use hookgate_backlog::{KEYS_PAGE_SIZE, ParkingError};
use hookgate_policy::clock::{milliseconds, wall_ms};
use hookgate_policy::destination::Deliver;
use hookgate_policy::log_target;
use tokio::time::Instant;

use super::BacklogWorker;
use super::route_rules::RouteRules;
use crate::routing::tenant::{TenantMode, held_backlog, is_held};

/// The delay between two rounds.
const SWEEP_INTERVAL: Duration = Duration::from_secs(2);

/// The number of keys that are visited concurrently.
const CONCURRENT_KEYS: usize = 32;

/// The number of sweeps after a change. The second finds the events that were on their way to the backlog during the first.
const SWEEPS_PER_CHANGE: u8 = 2;

#[derive(Default)]
struct SweepPlan {
    /// The version of the routing in the previous round, or `None` if all backlogs need a sweep.
    version: Option<u64>,
    /// The number of sweeps that are left, by destination and tenant.
    pending: BTreeMap<(String, String), u8>,
    /// The keys that have yet to be visited successfully.
    unfinished: BTreeSet<BacklogId>,
}

impl<D: Deliver> BacklogWorker<D> {
    /// Sweeps the backlogs that need it, until the worker stops.
    pub(super) async fn sweep_until_stopped(&self) {
        let mut plan = SweepPlan::default();
        let mut noticed_future_time = None;
        while !self.work.stop.is_cancelled() {
            let started = Instant::now();
            let started_at = wall_ms();
            let listing = self.list_keys(&mut plan);
            if let Some(Err(error)) = self.work.stop.run_until_cancelled(listing).await
                && let Some(line) = self.work.telemetry.parking_error_permit("sweep")
            {
                tracing::error!(
                    target: log_target::EVENTS, %error, left_out = line.suppressed,
                    "the parking store failed: waiting events cannot follow changes of the routes"
                );
            }
            plan.unfinished = self.visit_all(plan.unfinished).await;
            self.work.sleep(SWEEP_INTERVAL).await;
            // An entry from the future reveals a step of another machine's clock.
            let snapshot = self.runtime.backlog.snapshot.load();
            let oldest = snapshot.sizes.values().filter_map(|size| size.oldest);
            let expected = started_at + milliseconds(started.elapsed());
            let latest_timestamp = oldest.fold(expected, u64::max);
            if latest_timestamp > wall_ms() + MAX_CLOCK_SKEW
                && noticed_future_time.replace(latest_timestamp) != Some(latest_timestamp)
            {
                plan.version = None;
            }
        }
    }

    /// Adds the keys of the backlogs that need a sweep to `plan.unfinished`.
    async fn list_keys(&self, plan: &mut SweepPlan) -> Result<(), ParkingError> {
        let routing = self.work.routing.load_full();
        let is_active = |tenant: &str| !is_held(routing.tenant(tenant));
        if plan.version == Some(routing.version)
            && !plan.pending.keys().any(|(_, tenant)| is_active(tenant))
        {
            return Ok(());
        }
        let totals = self.runtime.backlog.store.overview().await?.totals;
        let mut sizes = BTreeMap::<&str, u64>::new();
        for (backlog @ (destination, tenant), events) in &totals {
            *sizes.entry(destination).or_default() += events;
            let remaining_sweeps = match plan.version {
                None => 1,
                Some(_) if *destination == held_backlog(tenant) => continue,
                Some(version) if routing.has_changed(version, tenant, destination) => {
                    SWEEPS_PER_CHANGE
                }
                Some(_) => continue,
            };
            plan.pending.insert(backlog.clone(), remaining_sweeps);
        }
        plan.version = Some(routing.version);
        let active = plan.pending.keys().filter(|(_, tenant)| is_active(tenant));
        for name in active.map(|(name, _)| name).collect::<BTreeSet<_>>() {
            // A key has at least one event. The margin is for the keys that are new since the totals were read.
            let events = sizes.get(&**name).copied().unwrap_or_default();
            let limit = usize::try_from(events)
                .unwrap_or(usize::MAX)
                .saturating_add(KEYS_PAGE_SIZE);
            let keys = self.runtime.backlog.store.due(name, limit).await?;
            plan.unfinished
                .extend(keys.iter().map(|(_, key)| BacklogId::new(key, name)));
        }
        plan.pending.retain(|(_, tenant), remaining_sweeps| {
            *remaining_sweeps -= u8::from(is_active(tenant));
            *remaining_sweeps > 0
        });
        Ok(())
    }

    /// Returns the keys that have to be visited again.
    async fn visit_all(&self, keys: BTreeSet<BacklogId>) -> BTreeSet<BacklogId> {
        let visit = |id: BacklogId| async move {
            let result = Box::pin(self.sweep_key(id.clone())).await;
            let result = result.inspect_err(|error| self.log_failure(&id, error));
            (!result.unwrap_or(false)).then_some(id)
        };
        stream::iter(keys)
            .take_until(self.work.stop.cancelled())
            .map(visit)
            .buffer_unordered(CONCURRENT_KEYS)
            .filter_map(std::future::ready)
            .collect()
            .await
    }

    /// Returns false if the key has to be visited again.
    async fn sweep_key(&self, id: BacklogId) -> Result<bool, ParkingError> {
        let mut key = self.runtime.backlog.key(id, None);
        key.refresh().await?;
        key.correct_times().await?;
        let routing = self.work.routing.load_full();
        let Some(record) = key.record().filter(|record| record.is_waiting()).cloned() else {
            return Ok(true);
        };
        let rules = RouteRules::new(&routing, &record);
        let name = &*record.id.destination;
        if rules.is_removed(&record)
            || !rules.needs_review(&record)
            || self.is_outdated(&rules, &record)
        {
            return Ok(true);
        }
        let Some(first) = key.first().await? else {
            return Ok(true);
        };
        if self
            .work
            .routing
            .tenant_mode(&first.entry.event, Some(name))
            .await
            != Some(TenantMode::Deliver)
        {
            return Ok(true);
        }
        Ok(!self.is_involved(&mut key, &rules, name).await?
            || self.hand_over(&mut key, &rules).await?)
    }
}
