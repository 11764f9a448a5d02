//! The route that shows how much of its limits a tenant uses.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use hookgate_schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::model::to_json;
use crate::problem::ApiResult;

/// The other figures are worth a response while the history is down.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new().routes(routes!(get_usage))
}

/// A tenant's usage, as this gateway last measured it. An event counts once for each of its destinations.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Usage {
    /// The number of waiting and parked events, and `max_backlog`.
    pub backlog: LimitUsage,
    /// The bytes of the backlog, parked events and payloads, and `max_stored`.
    pub stored: LimitUsage,
    /// The bytes of the spill, and `max_spill`.
    pub spill: LimitUsage,
    /// The bytes on a local disk, and the tenant's current share of it. Missing while less than half of that is used.
    pub disk: Option<LimitUsage>,
    /// Missing if the history is off or unavailable.
    pub history: Option<HistoryUsage>,
    /// False if this gateway cannot read the parking store, so that waiting and parked events are not counted.
    pub is_complete: bool,
}

/// The usage of one limit.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, ToSchema)]
pub struct LimitUsage {
    /// The amount in use.
    pub used: u64,
    /// The amount from which new events get 429. Missing if there is no limit.
    pub limit: Option<u64>,
}

impl LimitUsage {
    /// The percentage from which a tenant is warned.
    pub const WARNING_PERCENT: u64 = 80;

    /// Returns the used percentage, rounded down, or 0 without a limit.
    pub fn percent(self) -> u64 {
        self.limit
            .map_or(0, |limit| self.used.saturating_mul(100) / limit.max(1))
    }
}

/// A tenant's part of the history.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct HistoryUsage {
    /// The estimated size in bytes.
    pub used: u64,
    /// The time before which events have been removed.
    pub kept_since: Option<Timestamp>,
}

/// Returns a tenant's usage, and the limits that apply to it.
#[utoipa::path(
    get, path = "/tenants/{tenant}/usage", tag = "status", params(("tenant" = String, Path)),
    responses((status = OK, description = "The usage", body = Usage)),
)]
async fn get_usage(State(state): State<Arc<ApiState>>, tenant: Scoped) -> ApiResult<Response> {
    let name = tenant.scope.tenant.clone();
    let usage = state.run(move |control| -> ApiResult<Usage> {
        let (document, _) = control.document(&name)?;
        Ok(control.host.usage(&name, to_json(&document.limits)))
    });
    let mut usage = usage.await?;
    let history = tenant.history(|store, scope| Ok(store.tenant_usage(&scope.tenant)?));
    if let Ok(Ok(history)) = timeout(HISTORY_TIMEOUT, history).await {
        usage.history = Some(HistoryUsage {
            used: history.bytes,
            kept_since: history.kept_since.map(Timestamp),
        });
    }
    Ok(reply::json(StatusCode::OK, &usage))
}
