//! The destinations and routes of a tenant that the management API defines. They change without a reload.

use std::sync::Arc;

pub(crate) use hookgate_history::held_backlog;

use super::ActiveDestinations;
use super::changes::RouteHistory;
use crate::route::RouteIndex;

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

pub(crate) struct TenantRouting<D> {
    /// The version of the control store in which the tenant last changed.
    pub version: u64,
    pub mode: TenantMode,
    /// The destinations by their full names, `TENANT/NAME`.
    pub destinations: ActiveDestinations<D>,
    pub routes: Arc<RouteIndex>,
    pub(super) history: RouteHistory,
}

impl<D> TenantRouting<D> {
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
}

pub(crate) fn is_held<D>(tenant: Option<&TenantRouting<D>>) -> bool {
    tenant.is_some_and(|tenant| tenant.mode == TenantMode::Hold)
}
