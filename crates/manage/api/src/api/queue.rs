//! The routes for a tenant's SQS queue.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::Response;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{DryRun, JsonBody, Preconditions};
use super::reply;
use super::state::ApiState;
use crate::operations::call::Call;
use crate::operations::queue::{QueueSettings, TenantQueue};
use crate::problem::ApiResult;

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new().routes(routes!(
        get_tenant_queue,
        put_tenant_queue,
        delete_tenant_queue
    ))
}

/// Returns the SQS queue of a tenant, and the progress of a move.
#[utoipa::path(
    get, path = "/tenants/{tenant}/queue", tag = "tenants", params(("tenant" = String, Path)),
    responses((status = OK, description = "The queue", body = TenantQueue, headers(("ETag" = String)))),
)]
async fn get_tenant_queue(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
) -> ApiResult<Response> {
    let read_queue = state.run(move |control| control.get_queue(&tenant));
    Ok(reply::object(read_queue.await?, |outcome| outcome.value))
}

/// Moves a tenant to a separate SQS queue, or back to the shared one. Its events keep their order.
#[utoipa::path(
    put, path = "/tenants/{tenant}/queue", tag = "tenants", params(("tenant" = String, Path), DryRun, Preconditions), request_body = QueueSettings,
    responses((status = OK, description = "The queue", body = TenantQueue, headers(("ETag" = String)))),
)]
async fn put_tenant_queue(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
    call: Call,
    JsonBody(settings): JsonBody<QueueSettings>,
) -> ApiResult<Response> {
    let change = state.change(call, &tenant, move |control, call, tenant| {
        control.put_queue(call, tenant, &settings)
    });
    Ok(reply::object(change.await?, |outcome| outcome.value))
}

/// Removes the record of a tenant's moves, once it is back on the queue that the configuration file gives it.
#[utoipa::path(
    delete, path = "/tenants/{tenant}/queue", tag = "tenants", params(("tenant" = String, Path), DryRun, Preconditions),
    responses((status = OK, description = "The queue", body = TenantQueue, headers(("ETag" = String)))),
)]
async fn delete_tenant_queue(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
    call: Call,
) -> ApiResult<Response> {
    let change = state.change(call, &tenant, |control, call, tenant| {
        control.delete_queue(call, tenant)
    });
    Ok(reply::object(change.await?, |outcome| outcome.value))
}
