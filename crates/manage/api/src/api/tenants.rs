//! The routes for tenants, their limits and their routing settings.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use hookgate_config::schema::Limits;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::effects::{Change, change_as_planned};
use super::extract::{JsonBody, Paging, PlanQuery, PlannedCall, Preconditions, QueryParameters};
use super::state::ApiState;
use super::{former_tenant, reply};
use crate::operations::call::Outcome;
use crate::operations::routing::{RoutingSettings, TenantRouting};
use crate::operations::tenants::{Tenant, TenantSettings};
use crate::problem::{ApiResult, Finding};

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_tenants))
        .routes(routes!(get_tenant, put_tenant, delete_tenant))
        .routes(routes!(get_limits, put_limits))
        .routes(routes!(get_routing, put_routing))
}

/// One page of tenants.
#[derive(Serialize, ToSchema)]
struct TenantList {
    items: Vec<Tenant>,
    /// The value of `after` for the next page, if there is one.
    next: Option<String>,
}

/// The limits of a tenant.
#[derive(Serialize, ToSchema)]
struct TenantLimits {
    settings: Limits,
    /// The values that apply where the tenant has none.
    defaults: Limits,
    /// After a change: the problems that did not prevent it.
    warnings: Vec<Finding>,
}

fn with_warnings(
    Outcome {
        mut value,
        warnings,
        ..
    }: Outcome<Tenant>,
) -> Tenant {
    value.warnings.extend(warnings);
    value
}

fn limits_response(state: &ApiState, outcome: Outcome<Limits>) -> Response {
    reply::object(outcome, |outcome| TenantLimits {
        settings: outcome.value,
        defaults: state.control.host.default_limits(),
        warnings: outcome.warnings,
    })
}

/// Lists the tenants of the API and of the configuration file, by name.
#[utoipa::path(get, path = "/tenants", tag = "tenants", params(Paging), responses((status = OK, description = "One page", body = TenantList)))]
async fn list_tenants(
    State(state): State<Arc<ApiState>>,
    QueryParameters(paging): QueryParameters<Paging>,
) -> ApiResult<Response> {
    let cursor = paging.after.clone().unwrap_or_default();
    let read_page = state.run(move |control| {
        paging.read(
            |limit| control.list_tenants(&cursor, limit),
            |last| last.name.clone(),
        )
    });
    let (items, next) = read_page.await?;
    Ok(reply::json(StatusCode::OK, &TenantList { items, next }))
}

/// Returns a tenant. After a deletion, its state shows the progress of the job.
#[utoipa::path(
    get, path = "/tenants/{tenant}", tag = "tenants", params(("tenant" = String, Path)),
    responses((status = OK, description = "The tenant", body = Tenant, headers(("ETag" = String)))),
)]
async fn get_tenant(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
) -> ApiResult<Response> {
    let outcome = state
        .run(move |control| control.get_tenant(&tenant))
        .await?;
    Ok(reply::object(outcome, |outcome| outcome.value))
}

/// Creates, pauses, disables or resumes a tenant, or sets its display name.
#[utoipa::path(
    put, path = "/tenants/{tenant}", tag = "tenants", params(("tenant" = String, Path), PlanQuery, Preconditions), request_body = TenantSettings,
    responses(
        (status = OK, description = "The tenant existed", body = Tenant, headers(("ETag" = String))),
        (status = CREATED, description = "The tenant is new", body = Tenant, headers(("ETag" = String))),
    ),
)]
async fn put_tenant(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
    PlannedCall(call): PlannedCall,
    JsonBody(settings): JsonBody<TenantSettings>,
) -> ApiResult<Response> {
    let former_state = former_tenant::find(&state, &tenant).await?;
    let change = Change::of_tenant(&settings);
    let change = change_as_planned(
        &state,
        call,
        &tenant,
        change,
        move |control, call, tenant| control.put_tenant(call, tenant, &settings, former_state),
    );
    let (outcome, plan) = change.await?;
    Ok(plan.label(reply::object(outcome, with_warnings)))
}

/// Deletes a tenant of the API or one that has been removed from the configuration file, and starts a job that removes its events.
#[utoipa::path(
    delete, path = "/tenants/{tenant}", tag = "tenants", params(("tenant" = String, Path), PlanQuery, Preconditions),
    responses((status = ACCEPTED, description = "The job has started", body = Tenant)),
)]
async fn delete_tenant(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
    PlannedCall(call): PlannedCall,
) -> ApiResult<Response> {
    let former_state = former_tenant::find(&state, &tenant).await?;
    let change = change_as_planned(
        &state,
        call,
        &tenant,
        Some(Change::DeleteTenant),
        move |control, call, tenant| control.delete_tenant(call, tenant, former_state),
    );
    let (outcome, plan) = change.await?;
    Ok(plan.label(reply::json(StatusCode::ACCEPTED, &with_warnings(outcome))))
}

/// Returns a tenant's own limits.
#[utoipa::path(
    get, path = "/tenants/{tenant}/limits", tag = "tenants", params(("tenant" = String, Path)),
    responses((status = OK, description = "The limits", body = TenantLimits, headers(("ETag" = String)))),
)]
async fn get_limits(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
) -> ApiResult<Response> {
    let outcome = state
        .run(move |control| control.get_limits(&tenant))
        .await?;
    Ok(limits_response(&state, outcome))
}

/// Replaces a tenant's own limits.
#[utoipa::path(
    put, path = "/tenants/{tenant}/limits", tag = "tenants", params(("tenant" = String, Path), PlanQuery, Preconditions), request_body = Limits,
    responses((status = OK, description = "The limits", body = TenantLimits, headers(("ETag" = String)))),
)]
async fn put_limits(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
    PlannedCall(call): PlannedCall,
    JsonBody(settings): JsonBody<Limits>,
) -> ApiResult<Response> {
    let change = Some(Change::PutLimits(settings.clone()));
    let change = change_as_planned(
        &state,
        call,
        &tenant,
        change,
        move |control, call, tenant| control.put_limits(call, tenant, &settings),
    );
    let (outcome, plan) = change.await?;
    Ok(plan.label(limits_response(&state, outcome)))
}

/// Returns the handling of a tenant's events whose type has no route.
#[utoipa::path(
    get, path = "/tenants/{tenant}/routing", tag = "routes", params(("tenant" = String, Path)),
    responses((status = OK, description = "The settings", body = TenantRouting, headers(("ETag" = String)))),
)]
async fn get_routing(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
) -> ApiResult<Response> {
    let read_routing = state.run(move |control| control.get_routing(&tenant));
    Ok(reply::object(read_routing.await?, |outcome| outcome.value))
}

/// Replaces a tenant's routing settings. Keys that are already parked need a retry.
#[utoipa::path(
    put, path = "/tenants/{tenant}/routing", tag = "routes", params(("tenant" = String, Path), PlanQuery, Preconditions), request_body = RoutingSettings,
    responses((status = OK, description = "The settings", body = TenantRouting, headers(("ETag" = String)))),
)]
async fn put_routing(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
    PlannedCall(call): PlannedCall,
    JsonBody(settings): JsonBody<RoutingSettings>,
) -> ApiResult<Response> {
    let change = Some(Change::PutRouting(settings));
    let change = change_as_planned(
        &state,
        call,
        &tenant,
        change,
        move |control, call, tenant| control.put_routing(call, tenant, settings),
    );
    let (outcome, plan) = change.await?;
    Ok(plan.label(reply::object(outcome, |outcome| TenantRouting {
        warnings: [outcome.value.warnings, outcome.warnings].concat(),
        ..outcome.value
    })))
}
