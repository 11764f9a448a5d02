//! Runs the management API's operations on destinations and parked keys. The worker may be another process, with which this
//! one shares only the parking store.

mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use hookgate_api::{
    BacklogStatus, DestinationStatus, EventPreview, ParkedPage, ParkedRequest, ParkingRemains,
    PreviewInput, QueueStatus, RouteCoverage, TenantConfig, TenantLookup, TestResult, Timestamp,
    Usage, Wait, WaitingEvent, WorkerAccess, WorkerError,
};
use hookgate_backlog::ParkingError;
use hookgate_backlog::command::rerouting::TenantRules;
use hookgate_backlog::command::{Command, CommandKind, SkipUnit};
use hookgate_message::tenant_version;
use hookgate_policy::clock::wall_ms;
use hookgate_process::clock::millis;
use hookgate_worker::hosted::{ParkingHandle, StoredDestination};
use hookgate_worker::preview::Audience;
use hookgate_worker::sample::SampleResult;

use super::TenantHost;
use crate::preview::describe;

/// The number of bytes of each body in a preview.
const MAX_PREVIEW_BODY: usize = 64 << 10;

const NO_PARKING_MESSAGE: &str = "this gateway cannot reach the workers' parking store\n\
    hint: set `parking.table` or `parking.database` and restart it, or use the `hookgate` commands on a worker's machine";

const UNTESTABLE_MESSAGE: &str = "this is not an HTTP destination, or it is in the file and this gateway runs no worker\n\
    hint: use `hookgate destinations test` or `hookgate check`";

#[expect(clippy::needless_pass_by_value, reason = "the argument of `map_err`")]
fn to_delivery_error(error: ParkingError) -> WorkerError {
    WorkerError::Store(error.to_string())
}

/// Returns what to assume of a name for which the parking store has failed. A gateway without a worker may be denied access
/// for good, which must not stop the creation of tenants. Only a recorded tenant of the file then counts as having data.
fn assumed_remains(error: ParkingError, has_worker: bool) -> Result<ParkingRemains, WorkerError> {
    let is_denied = match &error {
        ParkingError::Table { reason, .. } => reason.starts_with("AccessDeniedException"),
        ParkingError::Postgres(failure) => failure.to_string().contains("(SQLSTATE 42501)"),
        _ => false,
    };
    if error.is_missing_store() {
        Ok(ParkingRemains::Nothing)
    } else if is_denied && !has_worker {
        Ok(ParkingRemains::OfAnyTenant)
    } else {
        Err(to_delivery_error(error))
    }
}

impl TenantHost {
    pub(super) fn parking(&self) -> Result<ParkingHandle, WorkerError> {
        let local_parking = self
            .worker
            .upgrade()
            .and_then(|slot| slot.get().map(ParkingHandle::from_worker));
        (local_parking.or_else(|| self.remote_parking.clone()))
            .ok_or(WorkerError::Unsupported(NO_PARKING_MESSAGE))
    }

    /// Returns the rules of the worker in this process, or else those of the current settings.
    fn retry_rules(&self, tenants: TenantLookup) -> TenantRules {
        if let Some(worker) = self.worker.upgrade().as_deref().and_then(OnceLock::get) {
            return worker.retry_rules();
        }
        let context = self.context.load_full();
        let shared_sources = self.shared_sources.load_full();
        Arc::new(move |tenant| {
            let config = tenants(tenant).ok()?;
            let loaded = &context.active.loaded;
            let mut previewer = loaded.previewer(tenant, config.as_ref(), Audience::Api);
            previewer
                .sources
                .shared
                .extend(shared_sources.iter().cloned());
            Some(previewer.into_retry_rules())
        })
    }
}

fn destination_status(stored: &StoredDestination) -> DestinationStatus {
    DestinationStatus {
        paused: stored.paused_since.is_some(),
        paused_by_admin: stored.is_paused_by_operator,
        paused_since: stored.paused_since.map(Timestamp),
        backlog_events: stored.events_by_tenant.values().sum(),
        backlog_since: stored.oldest.map(Timestamp),
        next_attempt: None,
    }
}

fn backlog_status(stored: StoredDestination) -> BacklogStatus {
    BacklogStatus {
        paused_since: stored.paused_since.map(Timestamp),
        events_by_tenant: stored.events_by_tenant,
    }
}

fn test_result(result: SampleResult) -> TestResult {
    let (error, hint) = (result.failure)
        .map(|failure| (failure.message, failure.hint.to_owned()))
        .unzip();
    TestResult {
        delivered: error.is_none(),
        status: result.status.map(u16::from),
        latency_ms: millis(result.elapsed),
        error,
        hint,
    }
}

#[async_trait]
impl WorkerAccess for TenantHost {
    async fn destination_status(&self, name: &str) -> Result<DestinationStatus, WorkerError> {
        let parking = self.parking()?;
        let stored_destination = parking.destination(name).await.map_err(to_delivery_error)?;
        let mut status = destination_status(&stored_destination);
        if status.backlog_events > 0 && !status.paused {
            let store = parking.store();
            status.next_attempt = waiting::next_attempt(&*store, name, wall_ms()).await;
        }
        Ok(status)
    }

    async fn wait_reasons(&self, event: &WaitingEvent) -> Result<Vec<Wait>, WorkerError> {
        let store = self.parking()?.store();
        waiting::wait_reasons(&*store, event, wall_ms())
            .await
            .map_err(to_delivery_error)
    }

    async fn backlogs(&self) -> Result<BTreeMap<String, BacklogStatus>, WorkerError> {
        let stored = self
            .parking()?
            .destinations()
            .await
            .map_err(to_delivery_error)?
            .into_iter();
        Ok(stored
            .map(|(name, stored)| (name, backlog_status(stored)))
            .collect())
    }

    async fn tenant_backlogs(&self, tenant: &str) -> Result<BTreeMap<String, u64>, WorkerError> {
        self.parking()?
            .tenant_backlogs(tenant)
            .await
            .map_err(to_delivery_error)
    }

    fn destinations_losing_routes(
        &self,
        before: &TenantConfig,
        after: &TenantConfig,
    ) -> BTreeSet<String> {
        let context = self.context.load_full();
        context
            .active
            .loaded
            .destinations_losing_routes(before, after)
    }

    fn route_coverage(&self, tenant: &TenantConfig) -> RouteCoverage {
        self.context
            .load_full()
            .active
            .loaded
            .route_coverage(tenant)
    }

    fn usage(&self, tenant: &str, limits: serde_json::Value) -> Usage {
        let context = self.context.load();
        let (Some(gateway), Some(api)) =
            (self.gateway.upgrade(), &context.active.loaded.settings.api)
        else {
            return Usage::default();
        };
        let limits = api.tenant_limits(&serde_json::from_value(limits).unwrap_or_default());
        crate::usage::tenant_usage(&gateway.pressure.storage, tenant, &limits)
    }

    fn default_limits(&self) -> hookgate_config::schema::Limits {
        let context = self.context.load();
        let api = context.active.loaded.settings.api.as_ref();
        api.map(hookgate_config_file::api::ApiSettings::shown_limits)
            .unwrap_or_default()
    }

    fn queue(&self) -> QueueStatus {
        let status = self.gateway.upgrade().map(|gateway| QueueStatus {
            depth: gateway.pressure.depth(),
            low_water: gateway.pressure.limits().low_water,
            high_water: gateway.pressure.limits().high_water,
            pressure: gateway.pressure.level().name().into(),
            disk_problem: gateway.disk_problem().map(str::to_owned),
            spilled_events: gateway.spill_status().map(|spill| spill.events),
            spilled_seconds: gateway.spill_status().map(|spill| spill.oldest_seconds),
        });
        status.unwrap_or_default()
    }

    async fn set_paused(&self, name: &str, is_paused: bool) -> Result<(), WorkerError> {
        match self.worker.upgrade().as_deref().and_then(OnceLock::get) {
            Some(worker) => worker.set_paused(name, is_paused).await,
            None => self.parking()?.set_paused(name, is_paused).await,
        }
        .map_err(to_delivery_error)
    }

    async fn pause_as_admin(&self, name: &str) -> Result<(), WorkerError> {
        self.parking()?
            .pause_as_operator(name)
            .await
            .map_err(to_delivery_error)?;
        self.set_paused(name, true).await
    }

    async fn parking_remains(&self, tenant: &str) -> Result<ParkingRemains, WorkerError> {
        let parking = self.parking()?;
        let has_worker = self
            .worker
            .upgrade()
            .is_some_and(|slot| slot.get().is_some());
        let is_used = match parking.has_backlog_or_pause(tenant).await {
            Ok(is_used) => is_used,
            Err(error) => return assumed_remains(error, has_worker),
        };
        if is_used && parking.may_have_file_backlog(tenant).await {
            return Ok(ParkingRemains::OfFileTenant);
        }
        let show_first = Command {
            what: CommandKind::Show,
            limit: Some(1),
            events: Some(1),
            ..Command::default()
        };
        let page = parking.run_for_tenant(
            (show_first, SkipUnit::Item),
            tenant,
            None,
            self.recorder().unwrap_or_default(),
        );
        let keys = match page.await {
            Ok(found) => found.report.keys,
            Err(error) => return assumed_remains(error, has_worker),
        };
        let mut events = keys.iter().flat_map(|key| &key.all);
        if events.any(|parked| tenant_version(&parked.event.whole()).is_none()) {
            Ok(ParkingRemains::OfFileTenant)
        } else if is_used || !keys.is_empty() {
            Ok(ParkingRemains::OfAnyTenant)
        } else {
            Ok(ParkingRemains::Nothing)
        }
    }

    async fn test_destination(
        &self,
        name: &str,
        tenant: Option<TenantConfig>,
    ) -> Result<TestResult, WorkerError> {
        let context = self.context.load_full();
        let worker_slot = self.worker.upgrade();
        let result = match (tenant, worker_slot.as_deref().and_then(OnceLock::get)) {
            (Some(config), _) => {
                // This reads the files that references name.
                let plan = tokio::task::spawn_blocking(move || {
                    let loaded = &context.active.loaded;
                    loaded.tenant_plan(&config, &mut loaded.api_tenant(&config))
                });
                let plan = plan
                    .await
                    .map_err(|error| WorkerError::Store(error.to_string()))?;
                plan.test(name).await
            }
            (None, Some(worker)) => worker.test(name).await,
            (None, None) => None,
        };
        result
            .map(test_result)
            .ok_or(WorkerError::Unsupported(UNTESTABLE_MESSAGE))
    }

    async fn preview(&self, input: PreviewInput) -> Result<EventPreview, String> {
        let context = self.context.load_full();
        let audience = if input.is_restricted {
            Audience::Tenant
        } else {
            Audience::Api
        };
        let build_task = tokio::task::spawn_blocking(move || {
            let loaded = &context.active.loaded;
            (
                loaded.previewer(&input.tenant, input.config.as_ref(), audience),
                input,
            )
        });
        let (mut previewer, input) = build_task
            .await
            .map_err(|_| "the preview was interrupted".to_owned())?;
        previewer
            .sources
            .shared
            .extend(self.shared_sources.load().iter().cloned());
        let preview = previewer.run(&input.message, None).await?;
        Ok(describe(preview, input.config.as_ref(), MAX_PREVIEW_BODY))
    }

    async fn run_parked_request(&self, request: ParkedRequest) -> Result<ParkedPage, WorkerError> {
        let history = self.recorder().unwrap_or_default();
        let mut parking = self.parking()?;
        parking.rules = request
            .tenants
            .clone()
            .map(|tenants| self.retry_rules(tenants));
        super::parked::run(&parking, request, history)
            .await
            .map_err(to_delivery_error)
    }

    async fn parked_audit(&self, limit: usize) -> Result<Vec<serde_json::Value>, WorkerError> {
        let records = self
            .parking()?
            .audit(limit)
            .await
            .map_err(to_delivery_error)?;
        Ok(records
            .iter()
            .map(|record| serde_json::json!(record))
            .collect())
    }
}

#[cfg(test)]
mod tests {
    use hookgate_interfaces::failure::Failure;

    use super::*;

    #[test]
    fn a_parking_store_access_denial_is_an_outage_only_for_a_process_with_a_worker() {
        let table = |reason: &str| ParkingError::Table {
            table: "parked".into(),
            reason: reason.into(),
        };
        let denial_errors = || {
            let reason = "permission denied for schema hookgate (SQLSTATE 42501)";
            [
                table("AccessDeniedException: not authorized"),
                ParkingError::Postgres(Failure::Permanent(reason.into())),
            ]
        };
        for denial in denial_errors() {
            let assumed_result = assumed_remains(denial, false);
            assert!(matches!(assumed_result, Ok(ParkingRemains::OfAnyTenant)));
        }
        for denial in denial_errors() {
            assert!(assumed_remains(denial, true).is_err());
        }
        assert!(assumed_remains(table("request has timed out"), false).is_err());
    }
}
