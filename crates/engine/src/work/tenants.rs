//! Decides whether this worker may route an event of a tenant that the management API defines.
//!
//! A gateway may know a tenant's settings before this worker does. The worker therefore refreshes its copy if the event was
//! accepted with a later version, or if the copy has no route for the event. If it cannot, or the tenant is paused or
//! unknown, the event moves to the tenant's [`held_backlog`]. The later events of its key follow it until that is empty.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use hookgate_delivery::broker::REST;
use hookgate_delivery::destination::Deliver;
use hookgate_delivery::event::Event;
use hookgate_delivery::parking::backlog::record::KeyRecord;
use hookgate_delivery::parking::backlog::store::KeyLookup;
use hookgate_delivery::parking::{Parking, is_finished};
use hookgate_message::tenant_version;
use tokio::time::sleep;

use super::backlog::dispatch::DispatchMode;
use super::{Processor, WorkError, WorkLease};
use crate::routing::tenant::{TenantMode, held_backlog, is_held};

/// Applies the current settings of the named tenant. The result is `false` if they cannot be read.
pub type TenantRefresh = Box<dyn Fn(String) -> BoxFuture<'static, bool> + Send + Sync>;

/// Returns the names of an event's tenant and source.
pub(super) fn source_of(event: &Event) -> (&str, &str) {
    event
        .source()
        .trim_start_matches('/')
        .split_once('/')
        .unwrap_or_default()
}

/// Returns whether an event with this progress has been added to its tenant's backlog, which stands for all destinations.
pub(crate) fn has_been_held(event: &Event, done: &[String]) -> bool {
    !done.is_empty() && done.contains(&held_backlog(source_of(event).0))
}

impl<D: Deliver, P: Parking> Processor<D, P> {
    /// Returns the mode of an event's tenant, or `None` if the tenant's current settings are unknown. `backlog` is the
    /// destination in whose backlog the event is.
    pub(crate) async fn tenant_mode(
        &self,
        event: &Event,
        backlog: Option<&str>,
    ) -> Option<TenantMode> {
        if let Some(pending) = self.pending_reload.get()
            && !self.has_route(event)
            && !Box::pin(pending.wait()).await
        {
            return None;
        }
        let Some(refresh) = self.refresh.get() else {
            return Some(TenantMode::Deliver);
        };
        let ((tenant, source), version) = (source_of(event), tenant_version(&event.message));
        let is_doubtful = version.is_some_and(|version| {
            let routing = self.routing.load();
            let is_unknown = |name| routing.get(name).is_none() && name != held_backlog(tenant);
            let would_park = || {
                !routing.has_route(tenant, source, event.kind()) || backlog.is_some_and(is_unknown)
            };
            routing.tenant(tenant).is_none_or(|known| {
                known.version < version || (known.mode == TenantMode::Deliver && would_park())
            })
        });
        // An outage of the control store must not block keys. The routes with which the event was accepted then suffice to skip it.
        if is_doubtful
            && !refresh(tenant.to_owned()).await
            && !(backlog.is_none_or(|name| name == held_backlog(tenant)) && self.skips(event, &[]))
        {
            return None;
        }
        self.known_mode(tenant, version)
    }

    /// Like [`Self::tenant_mode`], without a refresh. An event has a `version` if the API defined its tenant when it arrived.
    pub(super) fn known_mode(&self, tenant: &str, version: Option<u64>) -> Option<TenantMode> {
        let routing = self.routing.load();
        match routing.tenant(tenant).map(|known| known.mode) {
            // Without a version, the event belongs to a tenant of the file that has the name of a deleted one.
            Some(TenantMode::Discard) if version.is_none() => Some(TenantMode::Deliver),
            // The control store may have been lost. The global routes alone would leave out the tenant's destinations.
            None if version.is_some()
                && self.refresh.get().is_some()
                && !routing.file_tenants.contains(tenant) =>
            {
                None
            }
            mode => mode.or(Some(TenantMode::Deliver)),
        }
    }

    /// Returns whether a damaged event can be removed, because its tenant is deleted.
    pub(super) fn discards_damaged(&self, tenant: &str) -> bool {
        let routing = self.routing.load();
        !routing.file_tenants.contains(tenant)
            && routing
                .tenant(tenant)
                .is_some_and(|known| known.mode == TenantMode::Discard)
    }

    /// Returns `None` if an event can be routed now. Otherwise holds or discards it, and returns its new progress, which is
    /// empty if it was discarded. While the backlog is off, a held event waits here.
    pub(super) async fn hold_or_discard<H: WorkLease + Send + 'static>(
        self: &Arc<Self>,
        event: &Event,
        lookup: &KeyLookup,
        hold: &Arc<H>,
    ) -> Result<Option<Vec<String>>, WorkError> {
        if has_been_held(event, &lookup.done) {
            return Ok(Some(lookup.done.clone()));
        }
        let follows_held = lookup.records.iter().any(KeyRecord::is_held);
        while !is_finished(&lookup.done) {
            match self.tenant_mode(event, None).await {
                Some(TenantMode::Deliver) if !follows_held => break,
                Some(TenantMode::Discard) => return Ok(Some(Vec::new())),
                Some(TenantMode::Deliver | TenantMode::Hold) | None => {}
            }
            if let Some(worker) = self
                .backlog_worker()
                .filter(|_| follows_held || self.is_backlog_enabled())
            {
                let mode = DispatchMode::Held(held_backlog(source_of(event).0));
                let progress = Box::pin(worker.dispatch(event, lookup, &mode, hold)).await?;
                return Ok(progress.ok().map(|progress| progress.done));
            }
            hold.over()
                .run_until_cancelled(sleep(REST))
                .await
                .ok_or(WorkError::Stopping)?;
        }
        Ok(None)
    }

    /// Returns whether a destination belongs to a tenant whose events must wait.
    pub(crate) fn is_owner_held(&self, destination: &str) -> bool {
        is_held(self.routing.load().owner(destination))
    }

    /// Returns whether this worker has the current routes of the API's tenants.
    pub async fn has_current_tenants(&self) -> bool {
        match self.refresh.get() {
            Some(refresh) => refresh(String::new()).await,
            None => true,
        }
    }
}
