//! Reads the tenants' usage and the free disk space into the gateway's ledger.
//!
//! A shared parking store has a task of its own, so that its outage does not keep local space reserved.

use std::collections::{BTreeMap, HashMap};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use arc_swap::ArcSwap;
use hookgate_backlog::kept::tenant_of_copy;
use hookgate_backlog::store::BacklogStore;
use hookgate_backlog::usage::UsageByTenant;
use hookgate_config_file::Settings;
use hookgate_ingest::storage::{Disk, LocalUsage, StorageLedger};
use hookgate_interfaces::queue::TenantId;
use hookgate_payloads::Directory;
use hookgate_telemetry::target;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::UsageSources;
use crate::ActiveConfig;

/// The usual pauses between two measurements.
const LOCAL_PAUSE: Duration = Duration::from_secs(1);
const SHARED_PAUSE: Duration = Duration::from_secs(5);

/// A slow measurement is followed by a pause of this multiple of its duration, up to [`MAX_PAUSE`].
const PAUSE_FACTOR: u32 = 30;
const MAX_PAUSE: Duration = Duration::from_mins(1);

/// While no events arrive, a shared store is read after this time for each record, because DynamoDB charges for them.
const IDLE_PAUSE_PER_RECORD: Duration = Duration::from_millis(100);
const MAX_IDLE_PAUSE: Duration = Duration::from_mins(5);

/// The factor by which a pause is shorter while events arrive near a limit.
const SPEED_UP_FACTOR: u32 = 5;

/// The time that an admitted event gets to reach the queue before a measurement looks for it.
const COMMIT_TIME: Duration = Duration::from_millis(200);

/// The age from which the figures of a failing parking store are ignored.
const STALE_AFTER: Duration = Duration::from_secs(30);

struct ParkingReader {
    read_at: Instant,
    is_failing: bool,
    /// The number of records that the latest measurement has read.
    records: u64,
}

impl ParkingReader {
    fn new() -> Self {
        Self {
            read_at: Instant::now(),
            is_failing: false,
            records: 0,
        }
    }

    async fn read(&mut self, store: &dyn BacklogStore, ledger: &StorageLedger) {
        let result = store.usage().await;
        let was_failing = std::mem::replace(&mut self.is_failing, result.is_err());
        ledger.is_incomplete.store(self.is_failing, Relaxed);
        let usage = match result {
            Ok(usage) => usage,
            Err(error) => {
                if !was_failing {
                    tracing::warn!(target: target::MONITOR, %error, "the tenants' use of the parking store cannot be measured");
                }
                // A file may be failing because its disk is full, which is no time to lift the limits.
                if !store.is_shared() || self.read_at.elapsed() < STALE_AFTER {
                    return;
                }
                UsageByTenant::default()
            }
        };
        self.read_at = Instant::now();
        self.records = usage.0.values().map(|parking| parking.records).sum();
        ledger.record(&usage.0, |measured, parking| {
            measured.parked_events = parking.parked_events;
            measured.parking_bytes = parking.bytes;
            measured.unrouted_bytes = parking.unrouted_bytes;
        });
    }
}

/// Waits until the next measurement is due, after one that has taken `elapsed`. A single slow measurement may only have waited
/// for a compaction, so the `previous` one must have been slow too.
async fn wait_for_next_measurement(
    ledger: &StorageLedger,
    interval: Duration,
    elapsed: Duration,
    previous: &mut Duration,
) {
    let elapsed = elapsed.min(std::mem::replace(previous, elapsed));
    let max_pause = (elapsed * PAUSE_FACTOR).clamp(interval, MAX_PAUSE);
    let _ = tokio::join!(
        sleep(elapsed.max(max_pause / SPEED_UP_FACTOR)),
        timeout(max_pause, ledger.near_limit.notified())
    );
}

/// Waits until an event arrives, or until an idle gateway should repeat a measurement that has read `records`.
async fn wait_while_idle(ledger: &StorageLedger, started_at: Instant, records: u64) {
    let longest = IDLE_PAUSE_PER_RECORD
        .saturating_mul(u32::try_from(records).unwrap_or(u32::MAX))
        .min(MAX_IDLE_PAUSE);
    while !ledger.take_arrivals() && started_at.elapsed() < longest {
        sleep(LOCAL_PAUSE).await;
    }
}

/// Measures a parking store in DynamoDB or PostgreSQL. Never returns.
pub(super) async fn measure_shared_parking(sources: UsageSources) {
    let mut previous_elapsed = Duration::ZERO;
    let mut reader = ParkingReader::new();
    loop {
        let started_at = Instant::now();
        let store = sources.parking().map(|parking| parking.store());
        if let Some(store) = store.filter(|store| store.is_shared()) {
            reader.read(&*store, sources.ledger()).await;
        }
        if reader.is_failing {
            sleep(SHARED_PAUSE).await;
        } else {
            wait_for_next_measurement(
                sources.ledger(),
                SHARED_PAUSE,
                started_at.elapsed(),
                &mut previous_elapsed,
            )
            .await;
            wait_while_idle(sources.ledger(), started_at, reader.records).await;
        }
    }
}

/// Measures the other stores in the order in which events pass through them, so that none is missed. Never returns.
pub(super) async fn measure_local_stores(sources: UsageSources, live: Arc<ArcSwap<ActiveConfig>>) {
    let ledger = sources.ledger();
    let mut reader = ParkingReader::new();
    let mut previous = Duration::ZERO;
    let read_disks = |mut local: HashMap<TenantId, LocalUsage>| {
        let active_config = live.load_full();
        let has_worker = sources.worker.get().is_some();
        spawn_blocking(move || {
            let measured_disks =
                local_disks(&active_config.loaded.settings, has_worker, &mut local);
            (local, measured_disks)
        })
    };
    // The first measurement can be slow, and the shares must apply meanwhile.
    let (local, measured_disks) = read_disks(HashMap::new()).await.unwrap_or_default();
    ledger.end_measurement(&local, &measured_disks);
    loop {
        let started_at = Instant::now();
        let task_sources = sources.clone();
        let mut local = spawn_blocking(move || local_usage(&task_sources))
            .await
            .unwrap_or_default();
        // The store reports its failure, during which it takes no further bodies.
        if let Some(store) = &sources.gateway.messages.payloads {
            for (tenant, bytes) in store.queued_bytes().await.unwrap_or_default() {
                local
                    .entry(TenantId::from_name(&tenant))
                    .or_default()
                    .queued_bodies += bytes;
            }
        }
        let store = sources.parking().map(|parking| parking.store());
        if let Some(store) = store.filter(|store| !store.is_shared()) {
            reader.read(&*store, ledger).await;
        }
        let (local, measured_disks) = read_disks(local).await.unwrap_or_default();
        ledger.end_measurement(&local, &measured_disks);
        sources.allow_copies();
        wait_for_next_measurement(ledger, LOCAL_PAUSE, started_at.elapsed(), &mut previous).await;
        ledger.begin_measurement();
        sleep(COMMIT_TIME).await;
    }
}

/// This function blocks.
fn local_usage(UsageSources { gateway, .. }: &UsageSources) -> HashMap<TenantId, LocalUsage> {
    let mut usage_by_tenant = HashMap::<_, LocalUsage>::new();
    for (tenant, bytes) in gateway.spill_by_tenant() {
        usage_by_tenant
            .entry(TenantId::from_name(tenant.as_str()))
            .or_default()
            .spilled = bytes;
    }
    if let Some(queue) = gateway.backend.embedded_queues() {
        for (tenant, bytes) in queue.bytes_by_tenant() {
            usage_by_tenant.entry(tenant).or_default().queued = bytes;
        }
    }
    if let Some(database) = gateway.backend.embedded() {
        for (tenant, bytes) in database.claim_bytes_by_tenant() {
            let bytes_by_tenant = tenant.map_or_else(
                || {
                    gateway
                        .pressure
                        .storage
                        .hashed_claims
                        .divide_among_tenants(bytes)
                },
                |tenant| vec![(tenant, bytes)],
            );
            for (tenant, bytes) in bytes_by_tenant {
                usage_by_tenant.entry(tenant).or_default().claims += bytes;
            }
        }
    }
    if let Some(store) = &gateway.messages.payloads
        && let Some(directory) = store.location().directory()
    {
        // The clean-up reports a directory that cannot be read.
        for body in Directory::new(directory)
            .unshared_bodies()
            .unwrap_or_default()
        {
            let usage = usage_by_tenant
                .entry(TenantId::from_name(body.tenant()))
                .or_default();
            if body.is_fetched {
                usage.fetched_bodies += body.size;
            } else {
                usage.queued_bodies += body.size;
            }
        }
    }
    usage_by_tenant
}

/// Adds kept copies to their tenants' usage, and returns the size of those whose tenant is unknown.
fn attribute_kept_copies(
    files: &[(String, u64)],
    local: &mut HashMap<TenantId, LocalUsage>,
) -> u64 {
    let mut unattributed_bytes = 0;
    for (name, size) in files {
        if let Some(tenant) = tenant_of_copy(name) {
            local
                .entry(TenantId::from_name(&tenant))
                .or_default()
                .kept_bodies += size;
        } else {
            unattributed_bytes += size;
        }
    }
    unattributed_bytes
}

/// Returns the file systems of the local stores, and adds the kept copies to `local` unless they count as part of the parking
/// file. This function blocks.
fn local_disks(
    settings: &Settings,
    has_worker: bool,
    local: &mut HashMap<TenantId, LocalUsage>,
) -> Vec<Disk> {
    let parking_directory = settings
        .worker
        .sections
        .parking_directory()
        .filter(|_| has_worker);
    let payloads = settings
        .payloads
        .as_ref()
        .and_then(|store| store.directory());
    let mut disks = BTreeMap::new();
    let backend = &settings.backend;
    let database = backend.queue_directory().or(backend.store.directory());
    if let Some(disk) = disk_of(database, &mut disks) {
        disk.has_database = true;
    }
    if let Some(disk) = disk_of(parking_directory.as_deref(), &mut disks) {
        disk.has_parking = true;
    }
    if let Some(disk) = disk_of(payloads, &mut disks) {
        disk.has_payloads = true;
        if let Some(directory) = payloads.filter(|_| !disk.has_parking) {
            disk.unattributed_kept_bytes = Directory::new(directory)
                .kept_files()
                .map_or(u64::MAX, |files| attribute_kept_copies(&files, local));
        }
    }
    disks.into_values().collect()
}

/// Adds a directory's file system to those that are known by their device, unless it reports no size.
fn disk_of<'a>(
    directory: Option<&Path>,
    disks: &'a mut BTreeMap<u64, Disk>,
) -> Option<&'a mut Disk> {
    let existing_ancestor = directory?
        .ancestors()
        .map(|path| path.join("."))
        .find(|path| path.exists())?;
    let disk_stats = rustix::fs::statvfs(&existing_ancestor)
        .ok()
        .filter(|disk_stats| disk_stats.f_blocks > 0)?;
    Some(
        disks
            .entry(existing_ancestor.metadata().ok()?.dev())
            .or_insert(Disk {
                total: disk_stats.f_blocks.saturating_mul(disk_stats.f_frsize),
                free: disk_stats.f_bavail.saturating_mul(disk_stats.f_frsize),
                ..Disk::default()
            }),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kept_copy_counts_for_the_tenant_of_its_ordering_key() {
        // The keys are `acme.gh` and the digest `~x`.
        let files = [
            ("store/YWNtZS5naA.1.0".to_owned(), 5),
            ("store/fng.1.0".to_owned(), 7),
        ];
        let mut usage_by_tenant = HashMap::new();
        assert_eq!(attribute_kept_copies(&files, &mut usage_by_tenant), 7);
        assert_eq!(usage_by_tenant.len(), 1);
        assert_eq!(usage_by_tenant[&TenantId::from_name("acme")].kept_bodies, 5);
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_gateway_reads_a_large_store_less_often() {
        let ledger = StorageLedger::default();
        for (records, has_arrival, seconds) in [
            (0, false, 0),
            (400, true, 0),
            (400, false, 40),
            (u64::MAX, false, 300),
        ] {
            if has_arrival {
                ledger.record_arrival();
            }
            let started_at = Instant::now();
            wait_while_idle(&ledger, started_at, records).await;
            assert_eq!(started_at.elapsed().as_secs(), seconds);
        }
    }
}
