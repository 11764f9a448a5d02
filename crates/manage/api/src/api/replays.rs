//! The routes for the replay jobs of one tenant, or of all.
//!
//! A job is its own audit record. A failure to repeat that in the audit log is therefore only logged.

use std::sync::Arc;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{DryRun, JsonBody, Paging, QueryParameters};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::operations::call::Call;
use crate::operations::replays::{
    DEFAULT_LISTED_FAILURES, Replay, ReplayPreview, ReplaySettings, TenantReplays,
};
use crate::problem::{ApiError, ApiResult};

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_replays, create_replay))
        .routes(routes!(get_replay))
        .routes(routes!(cancel_replay))
        .routes(routes!(list_all_replays, create_any_replay))
        .routes(routes!(get_any_replay))
        .routes(routes!(cancel_any_replay))
}

/// The maximum number of stopped keys in a response.
const MAX_LISTED_FAILURES: u64 = 1000;

#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct FailureLimit {
    /// The number of `failures` to return, up to 1000. Default 20.
    failures: Option<u64>,
}

/// One page of replay jobs.
#[derive(Serialize, ToSchema)]
struct ReplayList {
    items: Vec<Replay>,
    /// The value of `after` for the next page, if there is one.
    next: Option<String>,
}

async fn run<T: Send + 'static>(
    tenant: &Scoped,
    work: impl FnOnce(&mut TenantReplays<'_>) -> ApiResult<T> + Send + 'static,
) -> ApiResult<T> {
    let now = tenant.now();
    let operation =
        tenant.with_history(move |store, scope| work(&mut TenantReplays { store, scope, now }));
    operation.await
}

fn job_id(text: &str) -> ApiResult<u64> {
    text.parse().map_err(|_| ApiError::not_found("replay"))
}

/// Lists a tenant's replay jobs, newest first.
#[utoipa::path(
    get, path = "/tenants/{tenant}/replays", tag = "replays", params(("tenant" = String, Path), Paging),
    responses((status = OK, description = "One page", body = ReplayList)),
)]
async fn list_replays(
    tenant: Scoped,
    QueryParameters(paging): QueryParameters<Paging>,
) -> ApiResult<Response> {
    let cursor = paging.cursor()?.unwrap_or(u64::MAX);
    let read_page = run(&tenant, move |jobs| {
        paging.read(|limit| jobs.list(cursor, limit), |last| last.id.to_string())
    });
    let (items, next) = read_page.await?;
    Ok(reply::json(StatusCode::OK, &ReplayList { items, next }))
}

/// Creates a job that sends past events again, in order within each key. A dry run counts the events instead.
#[utoipa::path(
    post, path = "/tenants/{tenant}/replays", tag = "replays", params(("tenant" = String, Path), DryRun), request_body = ReplaySettings,
    responses(
        (status = OK, description = "The result of a dry run", body = ReplayPreview),
        (status = CREATED, description = "The job", body = Replay),
    ),
)]
async fn create_replay(
    tenant: Scoped,
    call: Call,
    JsonBody(settings): JsonBody<ReplaySettings>,
) -> ApiResult<Response> {
    let warnings = settings.warnings(tenant.now());
    if call.is_dry_run {
        let clock = Arc::clone(&tenant.control().clock);
        let mut preview = run(&tenant, move |jobs| {
            jobs.build_request(settings)
                .and_then(|request| jobs.preview(&request, &*clock))
        })
        .await?;
        preview.warnings.extend(warnings);
        return Ok(reply::json(StatusCode::OK, &preview));
    }
    let mut job = run(&tenant, |jobs| {
        jobs.build_request(settings)
            .and_then(|request| jobs.create(&request))
    })
    .await?;
    job.warnings.extend(warnings);
    let _ = tenant.audit("create", format!("replays/{}", job.id)).await;
    Ok(reply::json(StatusCode::CREATED, &job))
}

/// Returns a job with its progress.
#[utoipa::path(
    get, path = "/tenants/{tenant}/replays/{replay}", tag = "replays", params(("tenant" = String, Path), ("replay" = u64, Path), FailureLimit),
    responses((status = OK, description = "The job", body = Replay)),
)]
async fn get_replay(
    tenant: Scoped,
    Path((_, id)): Path<(String, String)>,
    QueryParameters(limit): QueryParameters<FailureLimit>,
) -> ApiResult<Response> {
    let id = job_id(&id)?;
    let failures = limit
        .failures
        .unwrap_or(DEFAULT_LISTED_FAILURES)
        .min(MAX_LISTED_FAILURES);
    Ok(reply::json(
        StatusCode::OK,
        &run(&tenant, move |jobs| jobs.get(id, failures)).await?,
    ))
}

/// Cancels a job, unless it has ended. Attempts in progress still finish.
#[utoipa::path(
    post, path = "/tenants/{tenant}/replays/{replay}/cancel", tag = "replays", params(("tenant" = String, Path), ("replay" = u64, Path), DryRun),
    responses((status = OK, description = "The job", body = Replay)),
)]
async fn cancel_replay(
    tenant: Scoped,
    Path((_, id)): Path<(String, String)>,
    call: Call,
) -> ApiResult<Response> {
    let id = job_id(&id)?;
    let (is_changed, job) = run(&tenant, move |jobs| {
        Ok((
            jobs.cancel(id, call.is_dry_run)?,
            jobs.get(id, DEFAULT_LISTED_FAILURES)?,
        ))
    })
    .await?;
    if is_changed {
        let _ = tenant.audit("cancel", format!("replays/{id}")).await;
    }
    Ok(reply::json(StatusCode::OK, &job))
}

/// Lists all replay jobs, newest first.
#[utoipa::path(get, path = "/replays", tag = "replays", params(Paging), responses((status = OK, description = "One page", body = ReplayList)))]
async fn list_all_replays(all: Scoped, paging: QueryParameters<Paging>) -> ApiResult<Response> {
    list_replays(all, paging).await
}

/// Creates a job for the events of all tenants. `to` can only be a global destination.
#[utoipa::path(
    post, path = "/replays", tag = "replays", params(DryRun), request_body = ReplaySettings,
    responses(
        (status = OK, description = "The result of a dry run", body = ReplayPreview),
        (status = CREATED, description = "The job", body = Replay),
    ),
)]
async fn create_any_replay(
    all: Scoped,
    call: Call,
    settings: JsonBody<ReplaySettings>,
) -> ApiResult<Response> {
    create_replay(all, call, settings).await
}

/// Returns any job with its progress.
#[utoipa::path(
    get, path = "/replays/{replay}", tag = "replays", params(("replay" = u64, Path), FailureLimit),
    responses((status = OK, description = "The job", body = Replay)),
)]
async fn get_any_replay(
    all: Scoped,
    Path(id): Path<String>,
    limit: QueryParameters<FailureLimit>,
) -> ApiResult<Response> {
    get_replay(all, Path((String::new(), id)), limit).await
}

/// Cancels any job, unless it has ended.
#[utoipa::path(
    post, path = "/replays/{replay}/cancel", tag = "replays", params(("replay" = u64, Path), DryRun),
    responses((status = OK, description = "The job", body = Replay)),
)]
async fn cancel_any_replay(all: Scoped, Path(id): Path<String>, call: Call) -> ApiResult<Response> {
    cancel_replay(all, Path((String::new(), id)), call).await
}
