//! The routes for the events of one tenant, or of all.

use std::sync::Arc;

use axum::extract::{FromRequestParts, Path};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use serde::Deserialize;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{ListQuery, Paging, QueryParameters, split_query};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use super::waiting;
use crate::host::preview::{EventPreview, PreviewInput};
use crate::operations::event_filter::EventFilter;
use crate::operations::events::{self, StoredMessage, Timeline, TimelineList};
use crate::operations::gaps::{GapList, gap_list};
use crate::operations::scope::check_terms;
use crate::operations::search::{EventList, PageOptions, search};
use crate::problem::{ApiError, ApiResult};

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_events))
        .routes(routes!(get_timeline))
        .routes(routes!(get_message))
        .routes(routes!(preview_event))
        .routes(routes!(list_timelines))
        .routes(routes!(list_gaps))
        .routes(routes!(list_all_events))
        .routes(routes!(get_any_timeline))
        .routes(routes!(list_any_timelines))
        .routes(routes!(list_all_gaps))
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct TimelineQuery {
    /// Without a tenant in the path: the tenant's name. It need not exist any more.
    tenant: Option<String>,
    /// The provider's id, the `ce-id`, or the id of one of the event's deliveries.
    id: String,
    /// The source, as `OWNER/SOURCE` or by its name.
    source: Option<String>,
}

/// The query parameters of a search.
struct EventQuery(ListQuery<EventFilter>, PageOptions);

impl<S: Sync> FromRequestParts<S> for EventQuery {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> ApiResult<Self> {
        let (options, others) = split_query(&parts.uri, &["order", "requests"])?;
        Ok(Self(ListQuery::parse(&others)?, options))
    }
}

/// Searches the history for a tenant's events, newest first.
#[utoipa::path(
    get, path = "/tenants/{tenant}/events", tag = "events", params(("tenant" = String, Path), EventFilter, Paging, PageOptions),
    responses((status = OK, description = "One page", body = EventList)),
)]
async fn list_events(
    tenant: Scoped,
    EventQuery(ListQuery(filter, paging), options): EventQuery,
) -> ApiResult<Response> {
    let page = (paging.cursor()?, paging.limit()?);
    let scoped = tenant.clone();
    let list = tenant.with_history(move |store, scope| {
        search(store, scope, filter, page, options, scoped.control())
    });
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
    let timeline =
        tenant.with_history(move |store, scope| events::timeline(store, scope, &delivery));
    let mut timeline = timeline.await?;
    Box::pin(waiting::explain_waits(&tenant, &mut timeline)).await?;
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
        tenant.with_history(move |store, scope| events::masked_message(store, scope, &delivery));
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
    let stored_message =
        tenant.with_history(move |store, scope| events::message(store, scope, &delivery));
    let Some(message) = stored_message.await? else {
        let preview = EventPreview::failed("the history has no payload for this delivery".into());
        return Ok(reply::json(StatusCode::OK, &preview));
    };
    let input = PreviewInput {
        tenant: tenant.scope.tenant.clone(),
        config: tenant.scope.visible_config(),
        is_restricted: tenant.scope.is_restricted(),
        message,
    };
    let result = tenant.with_delivery_host(|host| async move { Ok(host.preview(input).await) });
    let mut preview = result.await?.unwrap_or_else(EventPreview::failed);
    if let Some(visible) = tenant.scope.visible_destinations() {
        preview.restrict_to(&visible);
    }
    Ok(reply::json(StatusCode::OK, &preview))
}

/// Searches the history for the events of all tenants, newest first.
#[utoipa::path(get, path = "/events", tag = "events", params(EventFilter, Paging, PageOptions), responses((status = OK, description = "One page", body = EventList)))]
async fn list_all_events(all: Scoped, query: EventQuery) -> ApiResult<Response> {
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

/// Returns the timelines of the events that have an id.
#[utoipa::path(
    get, path = "/tenants/{tenant}/timelines", tag = "events", params(("tenant" = String, Path), TimelineQuery),
    responses((status = OK, description = "The timelines", body = TimelineList)),
)]
async fn list_timelines(
    tenant: Scoped,
    QueryParameters(TimelineQuery {
        tenant: named,
        id,
        source,
    }): QueryParameters<TimelineQuery>,
) -> ApiResult<Response> {
    check_terms([("id", &Some(id.clone())), ("source", &source)])?;
    let list = tenant
        .with_history(move |store, scope| events::timelines(store, scope, &id, (named, source)));
    Ok(reply::json(StatusCode::OK, &list.await?))
}

/// Returns the timelines of the events of any tenant that have an id.
#[utoipa::path(get, path = "/timelines", tag = "events", params(TimelineQuery), responses((status = OK, description = "The timelines", body = TimelineList)))]
async fn list_any_timelines(
    all: Scoped,
    query: QueryParameters<TimelineQuery>,
) -> ApiResult<Response> {
    list_timelines(all, query).await
}

/// Returns the parts of a filter's period for which a tenant's history may be incomplete.
#[utoipa::path(
    get, path = "/tenants/{tenant}/gaps", tag = "events", params(("tenant" = String, Path), EventFilter),
    responses((status = OK, description = "The gaps", body = GapList)),
)]
async fn list_gaps(
    tenant: Scoped,
    QueryParameters(filter): QueryParameters<EventFilter>,
) -> ApiResult<Response> {
    let filter = filter.restrict_to(&tenant.scope, tenant.now())?;
    let list = tenant.with_history(move |store, scope| gap_list(store, scope, &filter));
    Ok(reply::json(StatusCode::OK, &list.await?))
}

/// Returns the parts of a filter's period for which the history may be incomplete.
#[utoipa::path(get, path = "/gaps", tag = "events", params(EventFilter), responses((status = OK, description = "The gaps", body = GapList)))]
async fn list_all_gaps(all: Scoped, query: QueryParameters<EventFilter>) -> ApiResult<Response> {
    list_gaps(all, query).await
}
