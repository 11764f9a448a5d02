//! Keeps the circuit breakers and the stored pauses in step, so that a pause holds for all workers and across restarts.

use std::collections::HashMap;
use std::sync::{MutexGuard, PoisonError};

use hookgate_backlog::ParkingError;
use hookgate_backlog::settings::BacklogSettings;
use hookgate_policy::breaker::Breaker;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::log_target;

use super::{BacklogRuntime, BacklogWorker};
use crate::routing::state::StoredPause;
use crate::routing::tenant::{TenantMode, held_backlog};

impl BacklogRuntime {
    fn unsaved_holds(&self) -> MutexGuard<'_, HashMap<String, bool>> {
        self.unsaved_holds
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Has a tenant's pause stored like that of a destination, so that its time does not count for `retry.max_age`.
    pub(crate) fn record_tenant_hold(&self, tenant: &str, is_held: bool) {
        self.unsaved_holds().insert(tenant.to_owned(), is_held);
    }

    /// Pauses or resumes a destination for all workers.
    pub async fn set_paused(
        &self,
        name: &str,
        is_paused: bool,
        (stored, breaker): (&StoredPause, &Breaker),
    ) -> Result<(), ParkingError> {
        let store = &*self.backlog.store;
        let _refreshing = self.refreshing.lock().await;
        let mut settings = BacklogSettings::read(store).await?;
        settings
            .set_paused(store, name, is_paused, wall_ms())
            .await?;
        stored.apply(is_paused, breaker);
        if !is_paused {
            breaker.resume();
        }
        self.refresh.notify_one();
        Ok(())
    }
}

impl<D: Deliver> BacklogWorker<D> {
    /// Returns the tenant of the management API to which a name in the store belonged, if that name has been deleted.
    fn former_owner<'a>(&self, name: &'a str) -> Option<&'a str> {
        let routing = self.work.routing.load();
        let tenant = name.split_once('/')?.0;
        let is_deleted = routing.owning_tenant(name)?.mode == TenantMode::Discard
            || (routing.get(name).is_none() && name != held_backlog(tenant));
        is_deleted.then_some(tenant)
    }

    /// Removes some of the pauses of deleted destinations. Every worker reads all pauses, and tenants can create any number.
    pub(super) async fn remove_deleted_pauses(&self) -> Result<(), ParkingError> {
        const BATCH_SIZE: usize = 100;
        let Some(refresh) = self.work.routing.refresh.get() else {
            return Ok(());
        };
        let mut settings = self.runtime.backlog.snapshot.load().settings.clone();
        let mut names: Vec<_> = settings.recorded_names().cloned().collect();
        names.retain(|name| self.former_owner(name).is_some());
        for name in fastrand::choose_multiple(names, BATCH_SIZE) {
            // This worker may not know a new destination yet.
            if let Some(tenant) = self.former_owner(&name)
                && refresh(tenant.to_owned()).await
                && self.former_owner(&name).is_some()
            {
                settings.forget(&*self.runtime.backlog.store, &name).await?;
                tracing::info!(target: log_target::EVENTS, destination = name, "the pause of a deleted destination has been removed");
            }
        }
        Ok(())
    }

    /// Applies the stored pauses to the circuit breakers, and stores the pauses that 410 responses have caused.
    pub(super) async fn synchronize_pauses(&self, settings: &mut BacklogSettings) {
        let routing = self.work.routing.load_full();
        let store = &*self.runtime.backlog.store;
        let unsaved_holds = std::mem::take(&mut *self.runtime.unsaved_holds());
        for (tenant, is_held) in unsaved_holds {
            let name = held_backlog(&tenant);
            if (settings.set_paused(store, &name, is_held, wall_ms()).await).is_err() {
                self.runtime
                    .unsaved_holds()
                    .entry(tenant)
                    .or_insert(is_held);
            }
        }
        for (name, active) in routing.iter() {
            let stored = &active.stored_pause;
            let breaker = &active.destination.breaker;
            if breaker.is_open()
                && breaker.is_paused()
                && !stored.is_paused()
                && let Err(error) = settings.set_paused(store, name, true, wall_ms()).await
                && let Some(line) = self.work.telemetry.parking_error_permit("pause")
            {
                tracing::warn!(
                    target: log_target::EVENTS, %error, destination = name, left_out = line.suppressed,
                    "a destination's pause is not stored yet"
                );
            }
            stored.apply(settings.pause(name).since.is_some(), breaker);
        }
    }
}
