//! The routes for the recovery of missed webhooks.

use std::sync::Arc;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Response;
use hookgate_config::schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{DryRun, JsonBody};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::host::recovery::{RecoveryHostError, RecoveryProblem, RecoveryStatus};
use crate::operations::call::Call;
use crate::problem::{ApiError, ApiResult};

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(get_recovery, start_recovery))
        .routes(routes!(list_recovery_problems))
        .routes(routes!(list_all_recovery_problems))
}

/// The problems that recovery has found, by source.
#[derive(Serialize, ToSchema)]
struct RecoveryProblemList {
    items: Vec<RecoveryProblem>,
}

/// Lists a tenant's sources whose scheduled recovery fails, has lost events, or has found that the webhook lacks event types.
#[utoipa::path(
    get, path = "/tenants/{tenant}/recovery-problems", tag = "status", params(("tenant" = String, Path)),
    responses((status = OK, description = "The problems", body = RecoveryProblemList)),
)]
async fn list_recovery_problems(tenant: Scoped) -> Response {
    let host = &tenant.control().host;
    let items = host.recovery_problems(tenant.scope.tenant_name());
    reply::json(StatusCode::OK, &RecoveryProblemList { items })
}

/// Lists the problems that recovery has found with the sources of all tenants.
#[utoipa::path(get, path = "/recovery-problems", tag = "status", responses((status = OK, description = "The problems", body = RecoveryProblemList)))]
async fn list_all_recovery_problems(all: Scoped) -> Response {
    list_recovery_problems(all).await
}

/// A request to search for missed events.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RecoveryRequest {
    /// The start of the period to search. It may be before recovery was turned on.
    since: Timestamp,
    /// Whether the run only counts the missed events.
    count_only: Option<bool>,
}

async fn call_host(
    tenant: &Scoped,
    name: String,
    request: Option<(u64, bool)>,
) -> ApiResult<RecoveryStatus> {
    let tenant_name = tenant.scope.tenant.clone();
    tenant.refresh().await;
    let status = tenant.with_delivery_host(|host| async move {
        let status = host.recovery((&tenant_name, &name), request).await;
        status.map_err(|error| match error {
            RecoveryHostError::Conflict(message) => ApiError::conflict(message),
            RecoveryHostError::Unavailable => ApiError::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "the parking store cannot be used now",
            ),
        })
    });
    status.await
}

/// Returns the state of a source's recovery, with the progress or the error of its latest runs.
#[utoipa::path(
    get, path = "/tenants/{tenant}/sources/{name}/recovery", tag = "sources", params(("tenant" = String, Path), ("name" = String, Path)),
    responses((status = OK, description = "The state", body = RecoveryStatus)),
)]
async fn get_recovery(
    tenant: Scoped,
    Path((_, name)): Path<(String, String)>,
) -> ApiResult<Response> {
    if !tenant.scope.has_source(&name) {
        return Err(ApiError::not_found("source"));
    }
    Ok(reply::json(
        StatusCode::OK,
        &call_host(&tenant, name, None).await?,
    ))
}

/// Starts a run that asks the provider for the events that a source has missed. It continues after a restart.
#[utoipa::path(
    post, path = "/tenants/{tenant}/sources/{name}/recovery", tag = "sources",
    params(("tenant" = String, Path), ("name" = String, Path), DryRun), request_body = RecoveryRequest,
    responses((status = ACCEPTED, description = "The state, in which `requested` is the run. A dry run starts none", body = RecoveryStatus)),
)]
async fn start_recovery(
    tenant: Scoped,
    Path((_, name)): Path<(String, String)>,
    call: Call,
    JsonBody(request): JsonBody<RecoveryRequest>,
) -> ApiResult<Response> {
    tenant.check_may_change_source(&name, "recover")?;
    if request.since.0 >= tenant.now() {
        return Err(ApiError::invalid("since", "the time must be in the past"));
    }
    let run = (!call.is_dry_run).then_some((request.since.0, request.count_only == Some(true)));
    if run.is_some() {
        tenant.audit("recover", format!("sources/{name}")).await?;
    }
    Ok(reply::json(
        StatusCode::ACCEPTED,
        &call_host(&tenant, name, run).await?,
    ))
}
