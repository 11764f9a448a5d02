//! Asks providers for the events that sources with `recover` have missed.
//!
//! Each gateway has a task for each such source, and a lease in the parking store lets one of them run at a time. An adapter
//! knows one provider's API. Repeating a run is harmless, because every event passes through its claim. Each run also compares
//! the webhook's settings at the provider with the routes.

mod github;
mod provider_api;
mod routes;
mod run;
pub mod state;
mod stripe;
mod subscription;
mod task;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use hookgate_backlog::Parking;
use hookgate_backlog::ParkingError;
use hookgate_engine::notify::source_records::SourceRecords;
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::{Recovery, Tenants};
use hookgate_net::fetch::FetchSettings;
pub use routes::RouteReader;
use state::RecoveryState;
use task::SourceTask;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use hookgate_interfaces::Backend;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The time between the starts of two sources' tasks.
const STAGGER_DELAY: Duration = Duration::from_millis(10);

/// Removes the state of the sources that have lost their `recover`: at once if this gateway has `stopped` their tasks, and otherwise
/// if no gateway with another configuration still uses it. A source that is missing may be another gateway's, or come back.
async fn forget_removed(
    store: &Parking,
    tenants: &Tenants,
    stopped: &HashSet<String>,
    now: u64,
) -> Result<(), ParkingError> {
    let records = SourceRecords::of_recovery(&**store);
    for name in records.sources().await? {
        let (tenant, source) = name.split_once('/').unwrap_or_default();
        if tenants
            .find(tenant, source)
            .is_some_and(|source| source.policy.recovery.is_none())
        {
            let record = records.read::<RecoveryState>(&name).await?;
            if stopped.contains(&name)
                || record
                    .value
                    .as_ref()
                    .is_none_or(|state| state.is_overdue(now))
            {
                record.replace(None).await?;
            }
        }
    }
    Ok(())
}

/// Keeps a task running for each source with `recover`, once there is a parking store. Never returns.
pub async fn watch<B: Backend>(
    gateway: &Arc<Gateway<B>>,
    find_store: impl Fn() -> Option<Parking>,
    fetch: impl Fn() -> FetchSettings,
    routes: RouteReader,
) {
    let mut known_tenants = Arc::<Tenants>::default();
    let mut tasks = HashMap::<String, (Arc<Recovery>, AbortOnDropHandle<()>)>::new();
    loop {
        let tenants = gateway.tenants.load_full();
        if let Some(store) = find_store().filter(|_| !Arc::ptr_eq(&tenants, &known_tenants)) {
            let mut old_tasks = std::mem::take(&mut tasks);
            let mut delay = Duration::ZERO;
            for source in tenants.sources() {
                let Some(recovery) = &source.policy.recovery else {
                    continue;
                };
                let name = format!("{}/{}", source.tenant, source.name);
                let running_task = old_tasks.remove(&name).filter(|(old, _)| old == recovery);
                let running_task = running_task.unwrap_or_else(|| {
                    let task = SourceTask::new(gateway, &store, source, recovery, fetch(), &routes);
                    delay += STAGGER_DELAY;
                    (
                        Arc::clone(recovery),
                        AbortOnDropHandle::new(tokio::spawn(task.run(delay))),
                    )
                });
                tasks.insert(name, running_task);
            }
            let is_first =
                known_tenants.sources().next().is_none() && tenants.sources().next().is_some();
            if is_first || !old_tasks.is_empty() {
                let stopped_names = old_tasks.into_keys().collect();
                // A gateway that recovers no source need not have access to the store.
                let _ =
                    forget_removed(&store, &tenants, &stopped_names, gateway.clock.wall_ms()).await;
            }
            known_tenants = tenants;
        }
        sleep(POLL_INTERVAL).await;
    }
}
