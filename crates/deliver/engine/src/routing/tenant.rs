//! The destinations and routes of a tenant that the management API defines. They change without a reload.

use std::sync::Arc;

pub(crate) use hookgate_interfaces::history::held_backlog;

use super::ActiveDestinations;
use super::changes::RouteHistory;
use crate::reshape::script::Script;
use crate::routing::route::RouteIndex;

/// The worker's handling of a tenant's events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TenantMode {
    /// The events are delivered.
    Deliver,
    /// The events wait, because the tenant is paused or disabled.
    Hold,
    /// The events are dropped, because the tenant has been deleted.
    Discard,
}

/// One version of a tenant's destinations and routes.
pub struct TenantRouting<D> {
    /// The version of the control store in which the tenant last changed.
    pub(crate) version: u64,
    pub(crate) mode: TenantMode,
    /// The destinations by their full names, `TENANT/NAME`.
    pub destinations: ActiveDestinations<D>,
    pub(crate) routes: Arc<RouteIndex>,
    pub(crate) history: RouteHistory,
}

impl<D> TenantRouting<D> {
    /// Creates the routing for one version of a tenant.
    pub fn new(
        version: u64,
        mode: TenantMode,
        destinations: ActiveDestinations<D>,
        routes: RouteIndex,
    ) -> Self {
        Self {
            version,
            mode,
            destinations,
            routes: Arc::new(routes),
            history: RouteHistory::default(),
        }
    }

    /// Returns the filters of the routes.
    pub fn filters(&self) -> impl Iterator<Item = &Script> {
        self.routes.filters.values()
    }
}

/// Returns whether the tenant's events must wait without being routed.
pub fn is_held<D>(tenant: Option<&TenantRouting<D>>) -> bool {
    tenant.is_some_and(|tenant| tenant.mode == TenantMode::Hold)
}
