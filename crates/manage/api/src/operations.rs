//! The operations of the management API, for callers that have been authorized. They block.
//!
//! A change reads its tenant, edits and validates it outside any transaction, and stores it if nobody else has changed the
//! tenant meanwhile. Otherwise it starts again.

pub(crate) mod accounts;
pub(crate) mod activity;
pub(crate) mod call;
pub(crate) mod event_filter;
pub(crate) mod events;
mod failures;
mod file_tenants;
pub(crate) mod gaps;
mod history_tenants;
pub(crate) mod keys;
pub(crate) mod objects;
pub(crate) mod plugins;
pub(crate) mod queue;
pub(crate) mod rejections;
pub(crate) mod replays;
pub(crate) mod restrictions;
pub(crate) mod routing;
pub(crate) mod scope;
pub(crate) mod search;
pub(crate) mod secrets;
pub(crate) mod sessions;
pub(crate) mod silence;
pub(crate) mod tenants;
pub(crate) mod tokens;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use hookgate_config::schema::api::Timestamp;
use hookgate_history::{HistoryError, HistoryStore};
use hookgate_process::clock::{SharedClock, millis};

use crate::access::Actor;
use crate::error::Result;
use crate::host::{ControlSettings, Host};
use crate::identity::ControlGuard;
use crate::problem::{ApiError, ApiResult};
use crate::store::ControlStore;
use crate::store::audit::AuditRecord;

pub(crate) struct Control {
    pub host: Arc<dyn Host>,
    pub clock: SharedClock,
    guard: Arc<ControlGuard>,
    /// The idle connections, each with the settings that it was opened with.
    idle: Mutex<Vec<(Arc<ControlSettings>, ControlStore)>>,
    /// The idle connections to the history, each with the version of its settings.
    idle_history: Mutex<Vec<(u64, HistoryStore)>>,
    history_tenants: Mutex<Option<history_tenants::HistoryTenants>>,
    recorded: Mutex<file_tenants::RecordedNames>,
    /// Locked while the file's tenants are being recorded.
    recording: Mutex<()>,
}

/// The time that one statement on the history may take.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a request waits for this process to create the history, which happens just after its first start.
const CREATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Repeats `open` while the history is missing and about to be created. This function blocks.
#[expect(
    clippy::disallowed_methods,
    reason = "operations run on blocking threads"
)]
fn open_once_created<T>(
    is_opening: impl Fn() -> bool,
    open: impl Fn() -> std::result::Result<T, HistoryError>,
) -> std::result::Result<T, HistoryError> {
    let deadline = Instant::now() + CREATION_TIMEOUT;
    loop {
        // The creation may end during the attempt.
        let should_retry = is_opening() && Instant::now() < deadline;
        match open() {
            Err(HistoryError::Missing(_) | HistoryError::CatalogMissing) if should_retry => {
                std::thread::sleep(Duration::from_millis(20));
            }
            result => return result,
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Control {
    pub fn new(host: Arc<dyn Host>, clock: SharedClock, guard: Arc<ControlGuard>) -> Self {
        Self {
            host,
            clock,
            guard,
            idle: Mutex::default(),
            idle_history: Mutex::default(),
            history_tenants: Mutex::default(),
            recorded: Mutex::default(),
            recording: Mutex::default(),
        }
    }

    /// Runs `work` with a connection. After an error it may run a second time, because the server may have closed an idle
    /// connection.
    pub fn with_store<T>(&self, work: impl Fn(&ControlStore) -> Result<T>) -> Result<T> {
        let settings = self.host.settings();
        let idle = lock(&self.idle)
            .pop()
            .filter(|(opened_with, _)| Arc::ptr_eq(opened_with, &settings));
        let run_on_store = |store: ControlStore| work(&store).map(|result| (result, store));
        let idle = idle.filter(|(_, store)| self.guard.verify(store).is_ok());
        let idle_store_result = idle.and_then(|(_, store)| run_on_store(store).ok());
        let (result, store) = idle_store_result
            .map_or_else(|| run_on_store(self.guard.open(&settings.location)?), Ok)?;
        lock(&self.idle).push((settings, store));
        Ok(result)
    }

    /// Runs `work` with a connection to the history.
    pub fn with_history<T>(
        &self,
        work: impl FnOnce(&mut HistoryStore) -> ApiResult<T>,
    ) -> ApiResult<T> {
        let (version, location) = self.host.history();
        let idle = lock(&self.idle_history).pop();
        // The server may have closed an idle connection.
        let idle = idle.and_then(|(opened_with, mut store)| {
            (opened_with == version && store.start().is_ok()).then_some(store)
        });
        let open_store = || {
            let location = location.ok_or(HistoryError::Off)?;
            open_once_created(
                || self.host.is_opening_history(),
                || HistoryStore::open_with_timeout(&location, HISTORY_TIMEOUT),
            )
        };
        let mut store = idle.map_or_else(open_store, Ok)?;
        let result = work(&mut store);
        if !matches!(result, Err(ApiError::Unavailable(..))) {
            lock(&self.idle_history).push((version, store));
        }
        result
    }

    /// Writes the audit record of an operation that changes nothing else in the control store. `object` is below the tenant,
    /// if there is one.
    pub fn record(
        &self,
        actor: &Actor,
        action: &str,
        tenant: Option<&str>,
        object: String,
        detail: String,
    ) -> ApiResult<()> {
        let path = tenant.map(|tenant| format!("tenants/{tenant}/{object}"));
        let record = AuditRecord {
            detail,
            ..self.audit(actor, action, tenant, path.unwrap_or(object))
        };
        Ok(self.with_store(|store| store.put_audit(&record))?)
    }

    fn audit(
        &self,
        actor: &Actor,
        action: &str,
        tenant: Option<&str>,
        object: String,
    ) -> AuditRecord {
        let now = self.clock.wall_ms();
        AuditRecord {
            id: 0,
            at: Timestamp(now),
            token: actor.id.clone(),
            token_name: actor.name.clone(),
            action: action.to_owned(),
            tenant: tenant.map(str::to_owned),
            object,
            fields: Vec::new(),
            detail: String::new(),
            keeps_since: now.saturating_sub(millis(self.host.settings().audit_retention)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn a_request_waits_for_a_missing_history_only_while_it_is_being_created() {
        for (opening_until, expected) in [(3, (true, 4)), (1, (false, 2)), (0, (false, 1))] {
            let attempts = Cell::new(0);
            let open_store = || match attempts.replace(attempts.get() + 1) {
                3 => Ok(()),
                _ => Err(HistoryError::Missing("history".into())),
            };
            let result = open_once_created(|| attempts.get() < opening_until, open_store);
            assert_eq!((result.is_ok(), attempts.get()), expected);
        }
    }
}
