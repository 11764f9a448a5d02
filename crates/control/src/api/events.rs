//! The routes for the events and rejected deliveries of one tenant, or of all.

use std::sync::Arc;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{ListQuery, Paging};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use super::waiting;
use crate::host::preview::{EventPreview, PreviewInput};
use crate::operations::events::{self, EventFilter, RejectedDelivery, StoredMessage, Timeline};
use crate::operations::scope::check_terms;
use crate::operations::search::{EventList, search};
use crate::problem::ApiResult;

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_events))
        .routes(routes!(get_timeline))
        .routes(routes!(get_message))
        .routes(routes!(preview_event))
        .routes(routes!(list_rejections))
        .routes(routes!(list_all_events))
        .routes(routes!(get_any_timeline))
        .routes(routes!(list_all_rejections))
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct SourceFilter {
    /// The name of the source. Without a tenant in the path, write `TENANT/SOURCE`.
    source: Option<String>,
}

/// One page of rejected deliveries.
#[derive(Serialize, ToSchema)]
struct RejectionList {
    items: Vec<RejectedDelivery>,
    /// The value of `after` for the next page, if there is one.
    next: Option<String>,
}

/// Searches the history for a tenant's events, newest first.
#[utoipa::path(
    get, path = "/tenants/{tenant}/events", tag = "events", params(("tenant" = String, Path), EventFilter, Paging),
    responses((status = OK, description = "One page", body = EventList)),
)]
async fn list_events(
    tenant: Scoped,
    ListQuery(filter, paging): ListQuery<EventFilter>,
) -> ApiResult<Response> {
    let page = (paging.cursor()?, paging.limit()?);
    let clock = Arc::clone(&tenant.control().clock);
    let list = tenant.history(move |store, scope| search(store, scope, filter, page, &*clock));
    Ok(reply::json(StatusCode::OK, &list.await?))
}

/// Returns the timeline of the event to which a delivery belongs, with its request.
#[utoipa::path(
    get, path = "/tenants/{tenant}/deliveries/{delivery}", tag = "events", params(("tenant" = String, Path), ("delivery" = String, Path)),
    responses((status = OK, description = "The timeline", body = Timeline)),
)]
async fn get_timeline(
    tenant: Scoped,
    Path((_, delivery)): Path<(String, String)>,
) -> ApiResult<Response> {
    let timeline = tenant.history(move |store, scope| events::timeline(store, scope, &delivery));
    let mut timeline = timeline.await?;
    Box::pin(waiting::explain(&tenant, &mut timeline)).await?;
    Ok(reply::json(StatusCode::OK, &timeline))
}

/// Returns the queue message of the event to which a delivery belongs. `hookgate listen` builds its requests from it.
#[utoipa::path(
    get, path = "/tenants/{tenant}/deliveries/{delivery}/message", tag = "events", params(("tenant" = String, Path), ("delivery" = String, Path)),
    responses((status = OK, description = "The message", body = StoredMessage)),
)]
async fn get_message(
    tenant: Scoped,
    Path((_, delivery)): Path<(String, String)>,
) -> ApiResult<Response> {
    let message =
        tenant.history(move |store, scope| events::masked_message(store, scope, &delivery));
    Ok(reply::json(StatusCode::OK, &message.await?))
}

/// Shows which of the current routes match a stored event, and the requests that would deliver it. Nothing is sent.
#[utoipa::path(
    get, path = "/tenants/{tenant}/deliveries/{delivery}/preview", tag = "events", params(("tenant" = String, Path), ("delivery" = String, Path)),
    responses((status = OK, description = "The preview", body = EventPreview)),
)]
async fn preview_event(
    tenant: Scoped,
    Path((_, delivery)): Path<(String, String)>,
) -> ApiResult<Response> {
    let stored = tenant.history(move |store, scope| events::message(store, scope, &delivery));
    let Some(message) = stored.await? else {
        let preview = EventPreview::failed("the history has no payload for this delivery".into());
        return Ok(reply::json(StatusCode::OK, &preview));
    };
    let input = PreviewInput {
        tenant: tenant.scope.tenant.clone(),
        config: tenant.scope.config(),
        is_restricted: tenant.scope.is_restricted(),
        message,
    };
    let result = tenant.delivery(|host| async move { Ok(host.preview(input).await) });
    let mut preview = result.await?.unwrap_or_else(EventPreview::failed);
    if let Some(visible) = tenant.scope.visible() {
        preview.restrict_to(&visible);
    }
    Ok(reply::json(StatusCode::OK, &preview))
}

/// Lists the deliveries that were rejected, newest first.
#[utoipa::path(
    get, path = "/tenants/{tenant}/rejections", tag = "events", params(("tenant" = String, Path), SourceFilter, Paging),
    responses((status = OK, description = "One page", body = RejectionList)),
)]
async fn list_rejections(
    tenant: Scoped,
    ListQuery(SourceFilter { source }, paging): ListQuery<SourceFilter>,
) -> ApiResult<Response> {
    check_terms([("source", &source)])?;
    let after = paging.cursor()?;
    let read = tenant.history(move |store, scope| {
        paging.read(
            |limit| events::rejections(store, scope, source.as_deref(), (after, limit)),
            |last| last.delivery.clone(),
        )
    });
    let (items, next) = read.await?;
    Ok(reply::json(StatusCode::OK, &RejectionList { items, next }))
}

/// Searches the history for the events of all tenants, newest first.
#[utoipa::path(get, path = "/events", tag = "events", params(EventFilter, Paging), responses((status = OK, description = "One page", body = EventList)))]
async fn list_all_events(all: Scoped, query: ListQuery<EventFilter>) -> ApiResult<Response> {
    list_events(all, query).await
}

/// Returns the timeline of a delivery to any tenant.
#[utoipa::path(
    get, path = "/deliveries/{delivery}", tag = "events", params(("delivery" = String, Path)),
    responses((status = OK, description = "The timeline", body = Timeline)),
)]
async fn get_any_timeline(all: Scoped, Path(delivery): Path<String>) -> ApiResult<Response> {
    get_timeline(all, Path((String::new(), delivery))).await
}

/// Lists the rejected deliveries of all tenants, and those to unknown paths.
#[utoipa::path(get, path = "/rejections", tag = "events", params(SourceFilter, Paging), responses((status = OK, description = "One page", body = RejectionList)))]
async fn list_all_rejections(all: Scoped, query: ListQuery<SourceFilter>) -> ApiResult<Response> {
    list_rejections(all, query).await
}
