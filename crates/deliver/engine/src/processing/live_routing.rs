//! Holds the current routing, and decides whether this worker may route an event with it.
//!
//! A gateway may know a tenant's settings before this worker does. The worker therefore refreshes its copy if the event was
//! accepted with a later version, or if the copy has no route for the event. If it cannot, or the tenant is paused or
//! unknown, the event moves to the tenant's held backlog. The later events of its key follow it until that is empty.
//! The same happens to the events in a tenant's new queue while its previous queue may still have earlier ones, and to an
//! event without a route while the configuration file has a change that is not applied.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use arc_swap::{ArcSwap, Guard};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, OptionFuture};
use hookgate_backlog::command::rerouting::TenantRules;
use hookgate_backlog::record::is_held_backlog;
use hookgate_message::{Received, queue_epoch, tenant_version};
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use hookgate_policy::guard;
use tokio::sync::Notify;

use super::queue_switches::QueueSwitches;
use crate::pending_reload::PendingReload;
use crate::routing::erased_accounts::ErasedAccounts;
use crate::routing::moves::QueueMoves;
use crate::routing::route::SYSTEM_NAME;
use crate::routing::tenant::{TenantMode, is_held};
use crate::routing::{ActiveDestination, Routing};

/// Applies the current settings of the named tenant. The result is `false` if they cannot be read.
pub type TenantRefresh = Box<dyn Fn(String) -> BoxFuture<'static, bool> + Send + Sync>;

/// The routing of a running worker, which reloads and the management API replace.
pub struct LiveRouting<D> {
    pub(crate) current: ArcSwap<Routing<D>>,
    /// Notified after `current` has been replaced.
    pub(super) reloaded: Notify,
    /// Set if the management API defines tenants.
    pub refresh: OnceLock<TenantRefresh>,
    /// The accounts of deleted tenants.
    pub erased_accounts: ErasedAccounts,
    /// The tenants that have been moved to another queue.
    pub moves: QueueMoves,
    /// The times of those moves, including any that the control store has lost.
    pub(crate) switches: QueueSwitches,
    /// Set if the configuration is reloaded.
    pub pending_reload: OnceLock<Arc<PendingReload>>,
    /// Whether other consumers may read the queue. The worker then leaves it to them until a route exists.
    pub shares_queue: AtomicBool,
}

impl<D> LiveRouting<D> {
    /// Starts with the given routing.
    pub fn new(routing: Routing<D>) -> Self {
        Self {
            current: ArcSwap::from_pointee(routing),
            reloaded: Notify::new(),
            refresh: OnceLock::new(),
            erased_accounts: ErasedAccounts::default(),
            moves: QueueMoves::default(),
            switches: QueueSwitches::default(),
            pending_reload: OnceLock::new(),
            shares_queue: AtomicBool::new(false),
        }
    }

    /// Returns the current routing for brief use.
    pub fn load(&self) -> Guard<Arc<Routing<D>>> {
        self.current.load()
    }

    /// Returns the current routing for use across an `await`.
    pub fn load_full(&self) -> Arc<Routing<D>> {
        self.current.load_full()
    }
}

impl<D: Deliver> LiveRouting<D> {
    /// Returns the current routing, for the dry run of a retry.
    pub fn retry_rules(&self) -> TenantRules {
        let routing = self.load_full();
        Arc::new(move |_| Some(routing.clone()))
    }

    /// Like [`Self::tenant_mode`], and also discards the events of deleted tenants' accounts. The result therefore does not apply
    /// to the other events of the key.
    pub(crate) async fn event_mode(
        &self,
        event: &Event,
        backlog: Option<&str>,
    ) -> Option<TenantMode> {
        if self.erased_accounts.discards(event) {
            return Some(TenantMode::Discard);
        }
        self.tenant_mode(event, backlog).await
    }

    /// Returns the mode of an event's tenant, or `None` if the tenant's current settings are unknown. `backlog` is the
    /// destination in whose backlog the event is.
    pub(crate) async fn tenant_mode(
        &self,
        event: &Event,
        backlog: Option<&str>,
    ) -> Option<TenantMode> {
        let (tenant, source) = event.tenant_and_source();
        let is_unrouted = backlog.is_none_or(is_held_backlog);
        if let Some(pending) = self.pending_reload.get()
            && is_unrouted
            && !self.has_route(event)
            && !Box::pin(pending.wait()).await
        {
            return None;
        }
        let Some(refresh) = self.refresh.get() else {
            return Some(TenantMode::Deliver);
        };
        let version = tenant_version(&event.message);
        let routes_may_be_stale = version.is_some_and(|version| {
            let routing = self.load();
            let is_unknown = |name| routing.get(name).is_none() && !is_held_backlog(name);
            let would_park = || {
                !routing.has_route(tenant, source, event.kind()) || backlog.is_some_and(is_unknown)
            };
            routing.tenant(tenant).is_none_or(|tenant_routing| {
                tenant_routing.version < version
                    || (tenant_routing.mode == TenantMode::Deliver && would_park())
            })
        });
        // An outage of the control store must not block keys. The routes with which the event was accepted then suffice to skip it.
        if routes_may_be_stale
            && !refresh(tenant.to_owned()).await
            && !(is_unrouted && self.should_skip(event, &[]))
        {
            return None;
        }
        if version.is_none() && self.precedes_deletion(tenant, event) {
            return Some(TenantMode::Discard);
        }
        let Some(epoch) = queue_epoch(&event.message) else {
            return match self.known_mode(tenant, version) {
                // A pause stops the tenant's events, but not the operator's notifications about the tenant.
                Some(TenantMode::Hold)
                    if source == SYSTEM_NAME
                        && backlog.is_some_and(|name| self.is_global(name)) =>
                {
                    Some(TenantMode::Deliver)
                }
                mode => mode,
            };
        };
        // The version does not prove that this worker knows the move, because a spilled event keeps an earlier one.
        if self.moves.is_unknown(tenant, epoch) && !refresh(tenant.to_owned()).await {
            return None;
        }
        let waits = (self.moves.waiting_epoch(tenant)).is_some_and(|first| epoch >= first);
        match self.known_mode(tenant, version) {
            Some(TenantMode::Deliver) if waits => Some(TenantMode::Hold),
            mode => mode,
        }
    }

    fn is_global(&self, destination: &str) -> bool {
        (self.load().get(destination)).is_some_and(|to| !to.declaration.is_owned)
    }

    /// Returns whether an event arrived before its tenant was deleted, unless the file now has that name. A tenant that has been
    /// removed from the file can be deleted too, and its events have no version. The version of a deletion is its time.
    fn precedes_deletion(&self, tenant: &str, event: &Event) -> bool {
        self.discards_damaged(tenant)
            && self
                .load()
                .tenant(tenant)
                .zip(event.received_at())
                .is_some_and(|(deleted, at)| at <= deleted.version)
    }

    /// Like [`Self::tenant_mode`], without a refresh. An event has a `version` if the API defined its tenant when it arrived.
    pub(super) fn known_mode(&self, tenant: &str, version: Option<u64>) -> Option<TenantMode> {
        let routing = self.load();
        match routing
            .tenant(tenant)
            .map(|tenant_routing| tenant_routing.mode)
        {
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
        let routing = self.load();
        !routing.file_tenants.contains(tenant)
            && routing
                .tenant(tenant)
                .is_some_and(|tenant_routing| tenant_routing.mode == TenantMode::Discard)
    }

    /// Returns whether a destination belongs to a tenant whose events must wait, or is the held backlog of a tenant that is
    /// moving to another queue.
    pub(crate) fn is_owner_held(&self, destination: &str) -> bool {
        let awaits_move = |(tenant, _)| {
            is_held_backlog(destination) && self.moves.waiting_epoch(tenant).is_some()
        };
        is_held(self.load().owning_tenant(destination))
            || destination.split_once('/').is_some_and(awaits_move)
    }

    /// Returns whether a backlog belongs to a known destination, or has the held events of a tenant that needs no settings
    /// from the management API.
    pub(crate) fn is_known_backlog(&self, name: &str) -> bool {
        let routing = self.load();
        routing.is_known_destination(name)
            || name.split_once('/').is_some_and(|(tenant, _)| {
                is_held_backlog(name)
                    && (self.refresh.get().is_none()
                        || tenant.is_empty()
                        || routing.file_tenants.contains(tenant))
            })
    }

    /// Returns whether this worker has the current routes of the API's tenants.
    pub async fn has_current_tenants(&self) -> bool {
        match self.refresh.get() {
            Some(refresh) => refresh(String::new()).await,
            None => true,
        }
    }

    /// Returns whether the worker may start to receive messages.
    pub(crate) fn may_receive(&self) -> bool {
        !self.shares_queue.load(Relaxed) || self.load().has_provider_routes()
    }

    /// Completes when [`Self::may_receive`] is true.
    pub(crate) async fn wait_until_may_receive(&self) {
        loop {
            let reloaded = self.reloaded.notified();
            if self.may_receive() {
                return;
            }
            reloaded.await;
        }
    }

    pub(crate) fn has_route(&self, event: &Event) -> bool {
        let (tenant, source) = event.tenant_and_source();
        self.load().has_route(tenant, source, event.kind())
    }

    /// Returns whether to skip an event. The caller has refreshed the routes through [`Self::tenant_mode`]. If the event has
    /// reached any destination in `done`, earlier routes may have selected others too.
    pub(crate) fn should_skip(&self, event: &Event, done: &[String]) -> bool {
        let (tenant, source) = event.tenant_and_source();
        let routing = self.load();
        // A worker that lacks the settings with which the event was accepted may lack its route.
        let has_settings = |version| match routing.tenant(tenant) {
            Some(tenant_routing) => {
                tenant_routing.version >= version && tenant_routing.mode == TenantMode::Deliver
            }
            None => routing.file_tenants.contains(tenant),
        };
        done.is_empty()
            && routing.should_skip(tenant, source, event.kind())
            && tenant_version(&event.message).is_none_or(has_settings)
    }

    /// Returns the event's sort position among its key's parked events, if one of its destinations enforces the
    /// provider's sequence.
    pub(crate) fn guarded_position(&self, event: &Event) -> Option<String> {
        let routing = self.load();
        if !routing.has_guard {
            return None;
        }
        let guards_sequence = |name: &str| {
            routing
                .get(name)
                .is_some_and(|to| to.destination.call.guards_sequence())
        };
        let event = Received::read_unresolved(&event.message).ok()?;
        let names = routing.route(&event)?;
        let sequence = guard::sequence(&event).ok()?;
        names
            .into_iter()
            .any(guards_sequence)
            .then(|| guard::sequence_position(sequence))
    }

    /// Corrects the position of an event that lacks the epoch of a move. See [`QueueSwitches::reposition`].
    pub(crate) async fn reposition(&self, event: &mut Event) {
        let refresh = |tenant| {
            OptionFuture::from(self.refresh.get().map(|refresh| refresh(tenant)))
                .map(|is_current| is_current == Some(true))
        };
        self.switches.reposition(event, &self.moves, refresh).await;
    }

    /// Returns whether a destination is unchanged, and its tenant is neither paused nor deleted.
    pub(super) fn is_current(&self, name: &str, active: &ActiveDestination<D>) -> bool {
        let routing = self.load();
        routing
            .get(name)
            .is_some_and(|current| std::ptr::eq(active, &raw const **current))
            && routing
                .owning_tenant(name)
                .is_none_or(|tenant| tenant.mode == TenantMode::Deliver)
    }
}
