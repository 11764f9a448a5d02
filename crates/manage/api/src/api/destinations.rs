//! The routes that pause, resume and test a tenant's destinations, and the global ones.
//!
//! The audit record of a change is written first, so no change lacks one.

use std::sync::Arc;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Response;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::DryRun;
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::access::Role;
use crate::host::worker::{DestinationStatus, TestResult, WorkerError};
use crate::operations::call::Call;
use crate::problem::{ApiError, ApiResult};

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(get_destination_status))
        .routes(routes!(pause_destination))
        .routes(routes!(resume_destination))
        .routes(routes!(test_destination))
        .routes(routes!(get_global_destination_status))
        .routes(routes!(pause_global_destination))
        .routes(routes!(resume_global_destination))
        .routes(routes!(test_global_destination))
}

fn full_name(tenant: &Scoped, name: &str) -> ApiResult<String> {
    let qualified_name = match tenant.scope.tenant_name() {
        Some(_) => tenant.scope.own_destination(name),
        None => tenant.scope.is_global(name).then(|| name.to_owned()),
    };
    qualified_name.ok_or_else(|| ApiError::not_found("destination"))
}

/// Fails if a tenant token would end an admin's pause, which is removed together with its destination.
pub(super) async fn check_deletion(
    state: &ApiState,
    call: &Call,
    tenant: &str,
    name: &str,
) -> ApiResult<()> {
    let host = Arc::clone(&state.control.host);
    let full_name = format!("{tenant}/{name}");
    if call.actor.role != Role::Tenant || host.settings().global_destinations.contains(&full_name) {
        return Ok(());
    }
    let check_task = tokio::spawn(async move {
        match host.destination_status(&full_name).await {
            Ok(current) if current.paused_by_admin => Err(ApiError::forbidden(
                "",
                "an admin has paused this destination\nhint: ask an admin to resume or delete it",
            )),
            Ok(_) | Err(WorkerError::Unsupported(_)) => Ok(()),
            Err(error) => Err(ApiError::from(error)),
        }
    });
    state.join(check_task).await
}

/// Returns a destination's status, after pausing or resuming it if `is_paused` is set.
async fn status_response(
    tenant: &Scoped,
    name: &str,
    is_paused: Option<bool>,
    is_dry_run: bool,
) -> ApiResult<Response> {
    let full_name = full_name(tenant, name)?;
    let is_restricted = tenant.scope.is_restricted();
    if is_restricted && is_paused == Some(false) {
        let name = full_name.clone();
        let current_status = tenant
            .with_delivery_host(|host| async move { Ok(host.destination_status(&name).await?) });
        if current_status.await?.paused_by_admin {
            return Err(ApiError::forbidden(
                "",
                "an admin has paused this destination\nhint: ask an admin to resume it",
            ));
        }
    }
    let is_paused = is_paused.filter(|_| !is_dry_run);
    if let Some(is_paused) = is_paused {
        let action = if is_paused { "pause" } else { "resume" };
        tenant.audit(action, format!("destinations/{name}")).await?;
    }
    // A tenant must not be able to make other tenants wait for a new reading.
    let backlogs = (!is_restricted).then(|| tenant.backlogs());
    let status = tenant.with_delivery_host(|host| async move {
        if let Some(is_paused) = is_paused {
            if is_paused && !is_restricted {
                host.pause_as_admin(&full_name).await?;
            } else {
                host.set_paused(&full_name, is_paused).await?;
            }
            backlogs.inspect(|backlogs| backlogs.invalidate());
        }
        Ok(host.destination_status(&full_name).await?)
    });
    Ok(reply::json(StatusCode::OK, &status.await?))
}

async fn run_destination_test(tenant: &Scoped, name: &str, call: &Call) -> ApiResult<Response> {
    let full_name = full_name(tenant, name)?;
    let config = tenant.scope.config();
    if call.is_dry_run {
        return Ok(reply::json(StatusCode::OK, &TestResult::default()));
    }
    tenant.audit("test", format!("destinations/{name}")).await?;
    let result = tenant.with_delivery_host(|host| async move {
        Ok(host.test_destination(&full_name, config).await?)
    });
    Ok(reply::json(StatusCode::OK, &result.await?))
}

/// Returns whether a destination is paused, and the size of its backlog.
#[utoipa::path(
    get, path = "/tenants/{tenant}/destinations/{name}/status", tag = "destinations", params(("tenant" = String, Path), ("name" = String, Path)),
    responses((status = OK, description = "The status", body = DestinationStatus)),
)]
async fn get_destination_status(
    tenant: Scoped,
    Path((_, name)): Path<(String, String)>,
) -> ApiResult<Response> {
    status_response(&tenant, &name, None, false).await
}

/// Pauses a destination, for all workers and across restarts. Its events wait in its backlog.
#[utoipa::path(
    post, path = "/tenants/{tenant}/destinations/{name}/pause", tag = "destinations", params(("tenant" = String, Path), ("name" = String, Path), DryRun),
    responses((status = OK, description = "The status", body = DestinationStatus)),
)]
async fn pause_destination(
    tenant: Scoped,
    Path((_, name)): Path<(String, String)>,
    call: Call,
) -> ApiResult<Response> {
    status_response(&tenant, &name, Some(true), call.is_dry_run).await
}

/// Resumes a destination. A tenant token cannot end the pause of an admin.
#[utoipa::path(
    post, path = "/tenants/{tenant}/destinations/{name}/resume", tag = "destinations", params(("tenant" = String, Path), ("name" = String, Path), DryRun),
    responses((status = OK, description = "The status", body = DestinationStatus)),
)]
async fn resume_destination(
    tenant: Scoped,
    Path((_, name)): Path<(String, String)>,
    call: Call,
) -> ApiResult<Response> {
    status_response(&tenant, &name, Some(false), call.is_dry_run).await
}

/// Sends a sample event of the type `hookgate.test` from this gateway, and explains a failure.
#[utoipa::path(
    post, path = "/tenants/{tenant}/destinations/{name}/test", tag = "destinations", params(("tenant" = String, Path), ("name" = String, Path), DryRun),
    responses((status = OK, description = "The result, also of a failed attempt. A dry run sends nothing", body = TestResult)),
)]
async fn test_destination(
    tenant: Scoped,
    Path((_, name)): Path<(String, String)>,
    call: Call,
) -> ApiResult<Response> {
    run_destination_test(&tenant, &name, &call).await
}

/// Returns whether a global destination is paused, and the size of its backlog.
#[utoipa::path(
    get, path = "/destinations/{destination}/status", tag = "destinations", params(("destination" = String, Path)),
    responses((status = OK, description = "The status", body = DestinationStatus)),
)]
async fn get_global_destination_status(
    all: Scoped,
    Path(name): Path<String>,
) -> ApiResult<Response> {
    status_response(&all, &name, None, false).await
}

/// Pauses a global destination, for all tenants.
#[utoipa::path(
    post, path = "/destinations/{destination}/pause", tag = "destinations", params(("destination" = String, Path), DryRun),
    responses((status = OK, description = "The status", body = DestinationStatus)),
)]
async fn pause_global_destination(
    all: Scoped,
    Path(name): Path<String>,
    call: Call,
) -> ApiResult<Response> {
    status_response(&all, &name, Some(true), call.is_dry_run).await
}

/// Resumes a global destination.
#[utoipa::path(
    post, path = "/destinations/{destination}/resume", tag = "destinations", params(("destination" = String, Path), DryRun),
    responses((status = OK, description = "The status", body = DestinationStatus)),
)]
async fn resume_global_destination(
    all: Scoped,
    Path(name): Path<String>,
    call: Call,
) -> ApiResult<Response> {
    status_response(&all, &name, Some(false), call.is_dry_run).await
}

/// Sends a sample event to a global HTTP destination, if this gateway runs a worker.
#[utoipa::path(
    post, path = "/destinations/{destination}/test", tag = "destinations", params(("destination" = String, Path), DryRun),
    responses((status = OK, description = "The result, also of a failed attempt. A dry run sends nothing", body = TestResult)),
)]
async fn test_global_destination(
    all: Scoped,
    Path(name): Path<String>,
    call: Call,
) -> ApiResult<Response> {
    run_destination_test(&all, &name, &call).await
}
