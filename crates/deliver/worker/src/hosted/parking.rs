//! The gateway's access to the parking store: the counts for `max_backlog`, and the operations of the management API.

mod file_backlog;
mod identity;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use file_backlog::DIGEST_PREFIX;
use hookgate_backlog::command::rerouting::TenantRules;
use hookgate_backlog::command::{
    Audit, Command, DetailedReport, KeyFilter, RelatedStores, SkipUnit, scope_of,
};
use hookgate_backlog::kept::KeptBodies;
use hookgate_backlog::parked::ParkedScope;
use hookgate_backlog::settings::BacklogSettings;
use hookgate_backlog::{Parking, ParkingError};
use hookgate_engine::notify::silence::{self, Observation, SourceActivity};
use hookgate_engine::notify::store::report_source;
use hookgate_history::Recorder;
use hookgate_message::selector;
use hookgate_migrate::parking::old_keys::expect_no_old_keys;
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::{AnyParking, ParkingSettings};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::history::WorkerHistory;

use crate::assembly::instance::WorkerInstance;

/// A parking store, whose worker may be in this process.
#[derive(Clone)]
pub struct ParkingHandle {
    parking: Arc<AnyParking>,
    kept: Option<Arc<KeptBodies>>,
    /// The routes that the dry run of a retry applies. Without them, it does not look for events that are dropped or moved.
    pub rules: Option<TenantRules>,
}

/// The state of a destination that all workers share. Times are milliseconds since the Unix epoch.
#[derive(Default)]
pub struct StoredDestination {
    /// The start of the current pause.
    pub paused_since: Option<u64>,
    /// Whether an operator has asked for that pause.
    pub is_paused_by_operator: bool,
    /// The number of events in the backlog of each tenant that has any, without the parked keys.
    pub events_by_tenant: BTreeMap<String, u64>,
    /// When the oldest of them moved to the backlog.
    pub oldest: Option<u64>,
}

impl ParkingHandle {
    fn new(parking: AnyParking) -> Self {
        Self {
            parking: parking.into(),
            kept: None,
            rules: None,
        }
    }

    /// Opens a store that several processes can share. Returns `None` for a file, which only its worker can open.
    pub async fn open(settings: &ParkingSettings, aws_proxy: Option<Proxy>) -> Option<Self> {
        if settings.directory().is_some() {
            return None;
        }
        AnyParking::open(settings, aws_proxy)
            .await
            .ok()
            .map(Self::new)
    }

    /// Uses the store of a worker in this process.
    pub fn from_worker(worker: &WorkerInstance) -> Self {
        Self {
            parking: Arc::clone(&worker.store),
            kept: worker.work.kept_bodies(),
            rules: None,
        }
    }

    /// Returns the store itself.
    pub fn store(&self) -> Parking {
        self.parking.backlog_store()
    }

    fn related_stores(&self, history: Recorder) -> RelatedStores {
        RelatedStores {
            history: WorkerHistory(Arc::new(history)),
            kept: self.kept.clone(),
            rules: self.rules.clone(),
        }
    }

    /// Returns the number of waiting events by tenant. An event counts once for each of its destinations.
    pub async fn backlog_counts(&self) -> Result<HashMap<String, u64>, ParkingError> {
        let mut events_by_tenant = HashMap::new();
        for ((_, tenant), events) in self.store().overview().await?.totals {
            *events_by_tenant.entry(tenant).or_default() += events;
        }
        Ok(events_by_tenant)
    }

    /// Returns the number of a tenant's waiting events by destination.
    pub async fn tenant_backlogs(
        &self,
        tenant: &str,
    ) -> Result<BTreeMap<String, u64>, ParkingError> {
        let totals = self.store().overview().await?.totals;
        let matching_totals = totals.into_iter().filter(|((_, owner), _)| owner == tenant);
        Ok(matching_totals
            .map(|((name, _), events)| (name, events))
            .collect())
    }

    /// Records that a source has begun or ceased to reject deliveries, for a worker to report. Returns `false` if the call is
    /// to be repeated later.
    pub async fn report_source(
        &self,
        tenant: &str,
        source: &str,
        is_rejecting: bool,
    ) -> Result<bool, ParkingError> {
        report_source(&*self.store(), tenant, source, is_rejecting).await
    }

    /// Adds a gateway's observation of a source with `expect_every`. Returns `None` if the call is to be repeated.
    pub async fn record_activity(
        &self,
        source: (&str, &str),
        observed: Observation,
    ) -> Result<Option<SourceActivity>, ParkingError> {
        silence::record_activity(&*self.store(), source, observed).await
    }

    /// Removes the recorded activity of the source `TENANT/SOURCE`.
    pub async fn forget_activity(&self, source: &str) -> Result<(), ParkingError> {
        silence::forget_activity(&*self.store(), source).await
    }

    /// Returns the sources whose activity is recorded, as `TENANT/SOURCE`.
    pub async fn watched_sources(&self) -> Result<Vec<String>, ParkingError> {
        silence::watched_sources(&*self.store()).await
    }

    /// Returns a destination's pause and backlog.
    pub async fn destination(&self, name: &str) -> Result<StoredDestination, ParkingError> {
        let mut stored = self.destinations().await?.remove(name).unwrap_or_default();
        if !stored.events_by_tenant.is_empty() {
            stored.oldest = self.store().oldest(name).await?;
        }
        Ok(stored)
    }

    /// Returns the destinations that are paused or have a backlog, without the times of their oldest events.
    pub async fn destinations(&self) -> Result<BTreeMap<String, StoredDestination>, ParkingError> {
        let overview = self.store().overview().await?;
        let settings = BacklogSettings::of(&overview)?;
        let mut destinations = BTreeMap::<String, StoredDestination>::new();
        for name in settings.recorded_names() {
            let pause = settings.pause(name);
            if pause.since.is_some() {
                let stored = destinations.entry(name.clone()).or_default();
                stored.paused_since = pause.since;
                stored.is_paused_by_operator = pause.by_operator;
            }
        }
        for ((name, tenant), events) in overview.totals {
            if events > 0 {
                let stored = destinations.entry(name).or_default();
                stored.events_by_tenant.insert(tenant, events);
            }
        }
        Ok(destinations)
    }

    /// Runs a command on one page of the keys of all tenants.
    pub async fn run(
        &self,
        (command, unit): (&Command, SkipUnit),
        destination: Option<&str>,
        history: Recorder,
    ) -> Result<DetailedReport, ParkingError> {
        expect_no_old_keys(&self.parking).await?;
        let related_stores = self.related_stores(history);
        let scope = scope_of(destination);
        Box::pin(command.page_in(&self.store(), scope, unit, &related_stores, wall_ms())).await
    }

    /// Returns the newest changes to parked keys.
    pub async fn audit(&self, limit: usize) -> Result<Vec<Audit>, ParkingError> {
        self.store().audit_records(limit).await
    }

    /// Returns whether a tenant has waiting events or a paused destination.
    pub async fn has_backlog_or_pause(&self, tenant: &str) -> Result<bool, ParkingError> {
        let overview = self.store().overview().await?;
        let mut totals = overview.totals.iter();
        Ok(
            totals.any(|((_, owner), events)| owner == tenant && *events > 0)
                || !BacklogSettings::of(&overview)?.paused_of(tenant).is_empty(),
        )
    }

    /// Returns whether a tenant's waiting events arrived while the configuration file defined it, or cannot be read in time.
    pub async fn may_have_file_backlog(&self, tenant: &str) -> bool {
        let store = self.store();
        file_backlog::may_exist(&*store, tenant).await
    }

    /// Pauses a destination so that its tenant cannot resume it.
    pub async fn pause_as_operator(&self, name: &str) -> Result<(), ParkingError> {
        BacklogSettings::pause_as_operator(&*self.store(), name, wall_ms()).await
    }

    /// Pauses or resumes a destination. Workers notice that when they next read the store.
    pub async fn set_paused(&self, name: &str, is_paused: bool) -> Result<(), ParkingError> {
        let store = self.parking.backlog_store();
        let mut settings = BacklogSettings::read(&*store).await?;
        settings
            .set_paused(&*store, name, is_paused, wall_ms())
            .await
    }

    /// Runs a command on one page of a tenant's keys. The command's `source` is a selector within that tenant. With
    /// `destinations`, the command sees only the events that are parked for one of them. The empty name stands for events
    /// without a route.
    pub async fn run_for_tenant(
        &self,
        (command, unit): (Command, SkipUnit),
        tenant: &str,
        destinations: Option<&[String]>,
        history: Recorder,
    ) -> Result<DetailedReport, ParkingError> {
        expect_no_old_keys(&self.parking).await?;
        let name = selector::name_within(tenant, command.which.source.as_deref().unwrap_or("*"));
        let mut page_command = Command {
            which: KeyFilter {
                source: Some(format!("/{tenant}/{name}")),
                ..command.which
            },
            ..command
        };
        let related_stores = self.related_stores(history);
        let mut full_report = DetailedReport::default();
        for prefix in [&format!("{tenant}."), DIGEST_PREFIX] {
            let start_after = page_command.after.take().filter(|after| **after > *prefix);
            let start = page_command.which.key.as_ref().or(start_after.as_ref());
            if start.is_some_and(|key| !key.starts_with(prefix)) {
                page_command.after = start_after;
                continue;
            }
            page_command.after = Some(start_after.unwrap_or_else(|| prefix.to_owned()));
            if page_command.limit == Some(0) {
                full_report.report.next = Some(prefix.to_owned());
                break;
            }
            let scope = ParkedScope::Range {
                prefix,
                destinations,
            };
            let page = Box::pin(page_command.page_in(
                &self.store(),
                scope,
                unit,
                &related_stores,
                wall_ms(),
            ))
            .await?;
            full_report.extend(page);
            if full_report.report.next.is_some() {
                break;
            }
            page_command.limit = page_command
                .limit
                .map(|limit| limit.saturating_sub(full_report.report.keys.len()));
        }
        Ok(full_report)
    }
}

impl WorkerInstance {
    /// Returns the current routes, for [`ParkingHandle::rules`].
    pub fn retry_rules(&self) -> TenantRules {
        self.work.routing.retry_rules()
    }

    /// Returns an upper bound on the number of destinations of any one event of a tenant.
    pub fn fan_out(&self, tenant: &str) -> usize {
        self.work.routing.load().fan_out(tenant)
    }

    /// Pauses or resumes a destination for all workers, and for this one at once. Resuming also closes its circuit breaker.
    pub async fn set_paused(&self, name: &str, is_paused: bool) -> Result<(), ParkingError> {
        let routing = self.work.routing.load_full();
        match routing.get(name) {
            Some(active) => {
                let state = (&active.stored_pause, &active.destination.breaker);
                self.work.backlog.set_paused(name, is_paused, state).await
            }
            None => {
                ParkingHandle::from_worker(self)
                    .set_paused(name, is_paused)
                    .await
            }
        }
    }
}
