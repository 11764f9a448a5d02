//! The routes for silent sources.

use std::sync::Arc;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::host::ingest::SilentSource;
use crate::operations::silence::{EventGaps, event_gaps};
use crate::problem::ApiResult;

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_silent_sources))
        .routes(routes!(list_all_silent_sources))
        .routes(routes!(get_event_gaps))
}

/// The silent sources, by name.
#[derive(Serialize, ToSchema)]
struct SilentSourceList {
    items: Vec<SilentSource>,
}

/// Lists a tenant's sources that have accepted no event for their `expect_every`.
#[utoipa::path(
    get, path = "/tenants/{tenant}/silent-sources", tag = "status", params(("tenant" = String, Path)),
    responses((status = OK, description = "The sources", body = SilentSourceList)),
)]
async fn list_silent_sources(tenant: Scoped) -> Response {
    let items = tenant
        .control()
        .host
        .silent_sources(tenant.scope.tenant_name());
    reply::json(StatusCode::OK, &SilentSourceList { items })
}

/// Lists the silent sources of all tenants.
#[utoipa::path(get, path = "/silent-sources", tag = "status", responses((status = OK, description = "The sources", body = SilentSourceList)))]
async fn list_all_silent_sources(all: Scoped) -> Response {
    list_silent_sources(all).await
}

/// Returns the longest gap between a source's recent events, and suggests its `expect_every`. It needs the history.
#[utoipa::path(
    get, path = "/tenants/{tenant}/sources/{name}/event-gaps", tag = "status",
    params(("tenant" = String, Path), ("name" = String, Path)),
    responses((status = OK, description = "The gaps", body = EventGaps)),
)]
async fn get_event_gaps(
    tenant: Scoped,
    Path((_, name)): Path<(String, String)>,
) -> ApiResult<Response> {
    let clock = Arc::clone(&tenant.control().clock);
    let gaps = tenant.with_history(move |store, scope| event_gaps(store, scope, &name, &*clock));
    Ok(reply::json(StatusCode::OK, &gaps.await?))
}
