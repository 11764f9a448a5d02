//! Measures the space that each tenant uses, for the limits, the API, the metrics and the notifications.

mod measure;
mod report;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock, Weak};

use hookgate_api::{LimitUsage, Usage};
use hookgate_config_file::{Role, Settings};
use hookgate_engine::processing::backlog::{SpaceCheck, SpaceReservation};
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::storage::{StorageLedger, TenantFacts};
use hookgate_ingest::tenants::TenantLimits;
use hookgate_worker::hosted::{ParkingHandle, WorkerInstance};
use tokio::task::JoinSet;

use super::Service;
use super::backends::Backends;

/// The percentage from which a tenant's share of a disk is shown. A smaller one says more about the other tenants.
const MIN_SHOWN_DISK_PERCENT: u64 = 50;

/// The gateway owns this value, so the references are weak.
struct RunningTenants {
    gateway: Weak<Gateway<Backends>>,
    worker: Weak<OnceLock<WorkerInstance>>,
}

impl TenantFacts for RunningTenants {
    fn fan_out(&self, tenant: &str) -> u64 {
        let worker_slot = self.worker.upgrade();
        worker_slot
            .as_deref()
            .and_then(OnceLock::get)
            .map_or(1, |worker| worker.fan_out(tenant) as u64)
    }

    fn has_several_tenants(&self) -> bool {
        self.gateway
            .upgrade()
            .is_some_and(|gateway| gateway.tenants.load().quotas().nth(1).is_some())
    }
}

/// The space for the backlog entries that the worker is writing.
struct ReservedCopies {
    gateway: Arc<Gateway<Backends>>,
    tenant: String,
    bytes: u64,
}

impl Drop for ReservedCopies {
    fn drop(&mut self) {
        let ledger = &self.gateway.pressure.storage;
        ledger.finish_copies(&self.tenant, self.bytes);
    }
}

fn reserve_copies(
    gateway: Arc<Gateway<Backends>>,
    tenant: &str,
    bytes: u64,
) -> Option<SpaceReservation> {
    if !gateway.pressure.storage.admit_copies(tenant, bytes) {
        return None;
    }
    Some(Box::new(ReservedCopies {
        gateway,
        tenant: tenant.to_owned(),
        bytes,
    }))
}

/// The stores that the tasks read.
#[derive(Clone)]
struct UsageSources {
    gateway: Arc<Gateway<Backends>>,
    /// A reload can start the worker.
    worker: Arc<OnceLock<WorkerInstance>>,
    remote_parking: Option<ParkingHandle>,
    space: Arc<OnceLock<SpaceCheck>>,
}

impl UsageSources {
    fn ledger(&self) -> &StorageLedger {
        &self.gateway.pressure.storage
    }

    /// Lets the worker reserve space in the ledger.
    fn allow_copies(&self) {
        let gateway = Arc::downgrade(&self.gateway);
        let check: SpaceCheck = Box::new(move |tenant: &str, bytes: u64| {
            reserve_copies(gateway.upgrade()?, tenant, bytes)
        });
        self.space.get_or_init(|| check);
    }

    fn parking(&self) -> Option<ParkingHandle> {
        self.worker
            .get()
            .map(ParkingHandle::from_worker)
            .or_else(|| self.remote_parking.clone())
    }
}

/// Starts the tasks, which run until the result is dropped.
pub(super) fn start(service: &Service, settings: &Settings) -> JoinSet<()> {
    let sources = UsageSources {
        gateway: Arc::clone(&service.gateway),
        worker: Arc::clone(&service.worker.slot),
        remote_parking: service.remote_parking.iter().flatten().next().cloned(),
        space: Arc::clone(&service.worker.space),
    };
    let mut tasks = JoinSet::new();
    if settings.role == Role::Worker {
        sources.allow_copies();
        return tasks;
    }
    let running_tenants = RunningTenants {
        gateway: Arc::downgrade(&sources.gateway),
        worker: Arc::downgrade(&sources.worker),
    };
    sources
        .ledger()
        .facts
        .get_or_init(|| Box::new(running_tenants));
    sources
        .ledger()
        .is_incomplete
        .store(sources.parking().is_none(), Relaxed);
    tasks.spawn(measure::measure_local_stores(
        sources.clone(),
        Arc::clone(&service.live),
    ));
    tasks.spawn(measure::measure_shared_parking(sources.clone()));
    tasks.spawn(report::watch(sources));
    tasks
}

/// Returns a tenant's usage without that of the history.
pub(super) fn tenant_usage(ledger: &StorageLedger, tenant: &str, limits: &TenantLimits) -> Usage {
    let measured_usage = ledger.usage(tenant);
    let usage = |used, limit| LimitUsage { used, limit };
    let disk = ledger
        .disk_share(tenant)
        .map(|(used, share)| usage(used, Some(share)));
    Usage {
        backlog: usage(
            measured_usage.waiting_events + measured_usage.parked_events,
            limits.max_backlog,
        ),
        stored: usage(measured_usage.stored_bytes(), limits.max_stored),
        spill: usage(measured_usage.local.spilled, limits.max_spill),
        disk: disk.filter(|disk| disk.percent() >= MIN_SHOWN_DISK_PERCENT),
        history: None,
        is_complete: !ledger.is_incomplete.load(Relaxed),
    }
}
