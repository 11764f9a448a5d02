//! Asks providers for the events that sources with `recover` have missed.
//!
//! Each gateway has a task for each such source, and a lease in the parking store lets one of them run at a time. An adapter
//! knows one provider's API. Repeating a run is harmless, because every event passes through its claim.

mod github;
mod provider_api;
mod run;
pub(crate) mod state;
mod stripe;
mod task;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use hookgate_engine::notify::source_records::SourceRecords;
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::{Recovery, Tenants};
use hookgate_settings::settings::FetchSettings;
use hookgate_worker::hosted::ParkingHandle;
use task::SourceTask;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::backends::Backends;

const POLL: Duration = Duration::from_millis(500);

/// The time between the starts of two sources' tasks.
const STAGGER: Duration = Duration::from_millis(10);

/// Removes the state of the sources that have lost their `recover`. A source that is missing may be another gateway's, or come back.
async fn forget_removed(store: &ParkingHandle, tenants: &Tenants) {
    let store = store.store();
    let records = SourceRecords::of_recovery(&*store);
    // A gateway that recovers no source need not have access to the store.
    for name in records.sources().await.unwrap_or_default() {
        let (tenant, source) = name.split_once('/').unwrap_or_default();
        if tenants
            .find(tenant, source)
            .is_some_and(|source| source.policy.recovery.is_none())
        {
            let _ = records.remove(&name).await;
        }
    }
}

/// Keeps a task running for each source with `recover`, once there is a parking store. Never returns.
pub(super) async fn watch(
    gateway: &Arc<Gateway<Backends>>,
    find_store: impl Fn() -> Option<ParkingHandle>,
    fetch: impl Fn() -> FetchSettings,
) {
    let mut known = Arc::<Tenants>::default();
    let mut tasks = HashMap::<String, (Arc<Recovery>, AbortOnDropHandle<()>)>::new();
    loop {
        let tenants = gateway.tenants.load_full();
        if let Some(store) = find_store().filter(|_| !Arc::ptr_eq(&tenants, &known)) {
            let mut before = std::mem::take(&mut tasks);
            let mut delay = Duration::ZERO;
            for source in tenants.sources() {
                let Some(recovery) = &source.policy.recovery else {
                    continue;
                };
                let name = format!("{}/{}", source.tenant, source.name);
                let running = before.remove(&name).filter(|(old, _)| old == recovery);
                let running = running.unwrap_or_else(|| {
                    let task = SourceTask::new(gateway, &store, source, recovery, fetch());
                    delay += STAGGER;
                    (
                        Arc::clone(recovery),
                        AbortOnDropHandle::new(tokio::spawn(task.run(delay))),
                    )
                });
                tasks.insert(name, running);
            }
            let is_first = known.sources().next().is_none() && tenants.sources().next().is_some();
            if is_first || !before.is_empty() {
                drop(before);
                forget_removed(&store, &tenants).await;
            }
            known = tenants;
        }
        sleep(POLL).await;
    }
}
