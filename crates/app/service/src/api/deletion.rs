//! The job that removes the parked events, backlogs, history, recent rejections and metrics of deleted tenants.
//!
//! Every step can be repeated, so any number of processes may run the job at once, and any of them may die.

use std::collections::{HashMap, HashSet};
use std::error::Error;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hookgate_api::{Deletion, FormerAccounts, Host as _};
use hookgate_config_file::Settings;
use hookgate_history::{AccountEvents, HistoryError, StoreThread};
use hookgate_ingest::pipeline::Gateway;
use hookgate_message::Name;
use hookgate_process::clock::Clock;
use hookgate_process::outage::OutageLog;
use hookgate_telemetry::target;
use tokio::time::sleep;

use super::{ApiService, TICK_INTERVAL};
use crate::backends::Backends;

/// The time after a deletion from which no gateway accepts the tenant's events any more, in milliseconds.
const DELETION_SETTLE_MS: u64 = 3000;

/// The monotonic times at which recent deletions were first seen, by tenant and time of deletion.
#[derive(Default)]
struct RecentDeletions(HashMap<(String, u64), Duration>);

impl RecentDeletions {
    /// Returns whether [`DELETION_SETTLE_MS`] has passed on either clock. The wall clock may have been set back.
    fn has_settled(&mut self, tenant: &str, deleted_at: u64, clock: &dyn Clock) -> bool {
        let id = (tenant.to_owned(), deleted_at);
        if deleted_at + DELETION_SETTLE_MS <= clock.wall_ms() {
            self.0.remove(&id);
            return true;
        }
        let now = clock.monotonic();
        *self.0.entry(id).or_insert(now) + Duration::from_millis(DELETION_SETTLE_MS) <= now
    }
}

/// Returns whether a process on another machine can finish a job without reaching all of this machine's data.
fn has_private_data(settings: &Settings) -> bool {
    let sections = &settings.worker.sections;
    let has_parking = sections.delivers() && sections.parking_directory().is_some();
    settings.api.as_ref().is_some_and(|api| api.is_shared)
        && (has_parking || sections.history_directory().is_some())
}

/// Selects the events that arrived while a deleted tenant's accounts were not bound to it yet.
fn events_at_owners(former: &FormerAccounts) -> impl Iterator<Item = AccountEvents> {
    former.accounts.iter().flat_map(move |(source, accounts)| {
        accounts.iter().filter_map(move |account| {
            let (owner, source) = source.split_once('/')?;
            Some(AccountEvents {
                owner: Name::new(owner)?,
                source: Name::new(source)?,
                account: account.clone(),
                since: None,
                until: Some(former.deleted_at),
            })
        })
    })
}

/// Finishes deletions. Never returns.
pub(super) async fn run(api: &ApiService, gateway: &Gateway<Backends>) {
    let outage = OutageLog::new(Arc::clone(&gateway.clock));
    let mut purged_ids = HashSet::new();
    let mut recent = RecentDeletions::default();
    loop {
        sleep(TICK_INTERVAL).await;
        let now = gateway.clock.wall_ms();
        let repeats_purge = has_private_data(&api.host.context.load().active.loaded.settings);
        for deletion in api.follower.deletions(now) {
            let tenant = &deletion.tenant;
            let id = (deletion.tenant.clone(), deletion.reserved_until);
            if purged_ids.contains(&id)
                || !recent.has_settled(tenant, deletion.updated_at, &*gateway.clock)
            {
                continue;
            }
            // Each process has its own, whichever of them finishes the job.
            if !api.host.settings().file_tenants.contains_key(tenant) {
                gateway.log.rejects.remove_tenant(tenant);
                gateway.telemetry.remove_tenant(tenant);
            }
            if deletion.is_finished && !repeats_purge {
                purged_ids.insert(id);
                continue;
            }
            match Box::pin(purge(api, gateway, &deletion)).await {
                Ok(true) => {
                    tracing::info!(target: target::MONITOR, tenant, "the data of a deleted tenant has been removed");
                    purged_ids.insert(id);
                }
                Ok(false) => {}
                Err(error) => {
                    if let Some(line) = outage.failed("purge") {
                        tracing::warn!(
                            target: target::MONITOR, tenant, %error, left_out = line.suppressed,
                            "the data of a deleted tenant cannot be removed yet"
                        );
                    }
                }
            }
        }
    }
}

/// Returns whether this process has nothing more to do for the deletion.
async fn purge(
    api: &ApiService,
    gateway: &Gateway<Backends>,
    deletion: &Deletion,
) -> Result<bool, Box<dyn Error + Send + Sync>> {
    let host = &api.host;
    let worker_slot = api.host.worker.upgrade();
    let tenant = &deletion.tenant;
    // The file may have taken the name since, and its tenant's data must stay.
    if !host.settings().file_tenants.contains_key(tenant) {
        let is_empty = match worker_slot.as_deref().and_then(OnceLock::get) {
            Some(worker) => {
                let FormerAccounts {
                    deleted_at,
                    accounts,
                } = &*deletion.former;
                worker.erased_accounts().add(accounts, *deleted_at);
                let sources: Vec<_> = accounts.keys().map(String::as_str).collect();
                worker.purge_tenant(tenant, &sources).await?
            }
            // If there are workers, one of them finishes the job.
            None => {
                deletion.is_finished
                    || !host
                        .context
                        .load()
                        .active
                        .loaded
                        .settings
                        .worker
                        .sections
                        .delivers()
            }
        };
        if !is_empty {
            return Ok(false);
        }
        let name = tenant.clone();
        // Records from before the deletion are in the future if the clock was set back since.
        let now = gateway
            .clock
            .wall_ms()
            .max(deletion.updated_at + DELETION_SETTLE_MS);
        let history = StoreThread::spawn(gateway.log.history.clone())?;
        let former_accounts = Arc::clone(&deletion.former);
        let erase_call = history.call(move |store| {
            for events in events_at_owners(&former_accounts) {
                store.erase_account(&events, now)?;
            }
            store.erase_tenant(&name, now, drop)
        });
        match erase_call.await {
            Ok(_) | Err(HistoryError::Off) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let handler = Arc::clone(&api.handler);
    let name = tenant.clone();
    tokio::task::spawn_blocking(move || handler.finish_deletion(&name)).await??;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use hookgate_ingest::testing::NOON;
    use hookgate_process::clock::ManualClock;

    use super::*;

    #[test]
    fn a_deletion_settles_after_the_clock_was_set_back() {
        let clock = ManualClock::at(NOON - 3_600_000);
        let mut recent = RecentDeletions::default();
        assert!(!recent.has_settled("acme", NOON, &*clock));
        clock.advance(Duration::from_millis(DELETION_SETTLE_MS));
        assert!(recent.has_settled("acme", NOON, &*clock));
    }
}
