//! Reads each tenant's number of waiting and parked events, and marks the tenants that have reached `max_backlog`.

use std::collections::HashMap;
use std::time::Duration;

use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::{LoadedConfig, Problem, Role};
use hookgate_ingest::pipeline::Gateway;
use hookgate_listeners::admin::WorkerSlot;
use hookgate_parking::any::ParkingSettings;
use hookgate_telemetry::target;
use hookgate_worker::hosted::ParkingHandle;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::backends::Backends;

/// The time between two readings, and the timeout of each.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The age from which a reading is ignored.
const STALE_AFTER: Duration = Duration::from_secs(30);

/// The parking store cannot be used until a restart.
#[derive(Debug, Clone, Copy)]
pub(super) struct UnusableStore;

/// Returns the parking store of a gateway whose workers are other processes. Its secrets are kept only if they work, so a
/// gateway without access to them works, except for `max_backlog`, `max_stored` and the API's operations on that store.
pub(super) fn remote_store(
    loaded: &mut LoadedConfig,
    fetched: &mut AwsEnvironment,
) -> Result<Option<ParkingSettings>, UnusableStore> {
    let settings = &loaded.settings;
    let sections = &loaded.settings.worker.sections;
    if settings.role != Role::Gateway && sections.delivers() {
        return Ok(None);
    }
    fetched.fetch_secrets(settings, &sections.parking_references());
    let log = |problems: Vec<Problem>| {
        for problem in problems {
            tracing::warn!(target: target::SERVE, "`max_backlog` does not apply until a restart, `max_stored` omits the parking store, and rates are not shared: {problem}");
        }
        UnusableStore
    };
    let parking = sections.parking(fetched).map_err(log)?;
    loaded.settings.worker.parking_secrets = sections.parking_references();
    Ok(Some(parking))
}

/// Applies `max_backlog`, with the counts of the worker in this process or else those of `remote`. Never returns.
pub(super) async fn watch(
    gateway: &Gateway<Backends>,
    worker: &WorkerSlot,
    remote: &Result<Option<ParkingHandle>, UnusableStore>,
) {
    let is_unusable = remote.is_err();
    let remote = remote.as_ref().ok().and_then(Option::as_ref);
    let mut polls = interval(POLL_INTERVAL);
    let mut read_at = Instant::now();
    let mut is_failing = false;
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        polls.tick().await;
        let local_parking = worker.get().map(ParkingHandle::from_worker);
        let has_limit = gateway
            .tenants
            .load()
            .quotas()
            .any(|(_, quota)| quota.limits.max_backlog.is_some());
        let Some(store) = local_parking.as_ref().or(remote) else {
            gateway
                .telemetry
                .set_backlog_limits(0, has_limit && is_unusable);
            continue;
        };
        let counts_result = timeout(POLL_INTERVAL, store.backlog_counts())
            .await
            .map_err(|_| "no response".to_owned());
        match counts_result.and_then(|counts| counts.map_err(|error| error.to_string())) {
            Ok(counts) => {
                (read_at, is_failing) = (Instant::now(), false);
                apply(gateway, &counts, false);
            }
            Err(error) => {
                if !std::mem::replace(&mut is_failing, true) {
                    tracing::warn!(target: target::MONITOR, error, "the size of the backlog cannot be read for `max_backlog`");
                }
                if read_at.elapsed() >= STALE_AFTER {
                    apply(gateway, &HashMap::new(), has_limit);
                }
            }
        }
    }
}

fn apply(gateway: &Gateway<Backends>, counts: &HashMap<String, u64>, is_stale: bool) {
    let tenants = gateway.tenants.load();
    let storage = &gateway.pressure.storage;
    storage.record(counts, |usage, events| usage.waiting_events = events);
    let mut full_backlogs = 0;
    for (tenant, quota) in tenants.quotas() {
        let tenant = tenant.as_str();
        let usage = storage.usage(tenant);
        let events = usage.waiting_events + usage.parked_events;
        match quota.observe_backlog(events) {
            Some(true) => tracing::warn!(
                target: target::MONITOR, tenant, events, "a tenant has reached `max_backlog`: its new events get 429 or are spilled"
            ),
            Some(false) => {
                tracing::info!(target: target::MONITOR, tenant, "`max_backlog` no longer limits a tenant");
            }
            None => {}
        }
        full_backlogs += usize::from(quota.is_backlog_full());
    }
    gateway
        .telemetry
        .set_backlog_limits(full_backlogs, is_stale);
}
