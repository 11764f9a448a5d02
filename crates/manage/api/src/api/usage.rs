//! The route that shows how much of its limits a tenant uses.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use hookgate_config::schema::api::Timestamp;
use tokio::time::timeout;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::host::usage::{HistoryUsage, Usage};
use crate::model::to_json;
use crate::problem::ApiResult;

/// The other figures are worth a response while the history is down.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new().routes(routes!(get_usage))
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
    let history = tenant.with_history(|store, scope| Ok(store.tenant_usage(&scope.tenant)?));
    if let Ok(Ok(history)) = timeout(HISTORY_TIMEOUT, history).await {
        usage.history = Some(HistoryUsage {
            used: history.bytes,
            kept_since: history.kept_since.map(Timestamp),
        });
    }
    Ok(reply::json(StatusCode::OK, &usage))
}
