//! The routes that show the state of one tenant, or of all: counts, health, backlogs and the queue.

use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::Response;
use hookgate_config::schema::api::Timestamp;
use hookgate_history::held_backlog;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::QueryParameters;
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use super::waiting::STORE_TIMEOUT;
use crate::host::worker::QueueStatus;
use crate::operations::activity::{self, Activity, Health, MAX_LISTED_ITEMS, Period};
use crate::problem::ApiResult;

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(get_activity))
        .routes(routes!(get_total_activity))
        .routes(routes!(get_health))
        .routes(routes!(get_overall_health))
        .routes(routes!(list_backlogs))
        .routes(routes!(list_all_backlogs))
        .routes(routes!(get_queue))
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct PeriodParameter {
    /// Default `hour`.
    period: Option<Period>,
}

/// The events that wait for a destination.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Backlog {
    /// Missing for a global destination, unless its name is `TENANT/(global)`.
    pub tenant: Option<String>,
    /// The destination's full name. The events of a paused tenant wait in `TENANT/(held)`. A tenant token sees all global
    /// destinations as `TENANT/(global)`.
    pub name: String,
    /// The number of events, without the parked ones. A tenant's list counts only that tenant's.
    pub events: u64,
    /// The start of the destination's pause.
    pub paused_since: Option<Timestamp>,
}

/// The backlogs of several destinations. They can be 2 seconds old.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct BacklogList {
    /// The destinations.
    pub items: Vec<Backlog>,
    /// In the list for all tenants: the number of further destinations that are paused or have a backlog, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omitted: Option<u64>,
    /// In a tenant's list: true if a route sends its events to a global destination. Otherwise missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_global_routes: bool,
}

/// Counts a tenant's deliveries and attempts over time.
#[utoipa::path(
    get, path = "/tenants/{tenant}/activity", tag = "status", params(("tenant" = String, Path), PeriodParameter),
    responses((status = OK, description = "The counts", body = Activity)),
)]
async fn get_activity(
    tenant: Scoped,
    QueryParameters(query): QueryParameters<PeriodParameter>,
) -> ApiResult<Response> {
    let period = query.period.unwrap_or_default();
    let now = tenant.now();
    let counts =
        tenant.with_history(move |store, scope| activity::activity(store, scope, period, now));
    Ok(reply::json(StatusCode::OK, &counts.await?))
}

/// Counts the deliveries and attempts of all tenants over time.
#[utoipa::path(get, path = "/activity", tag = "status", params(PeriodParameter), responses((status = OK, description = "The counts", body = Activity)))]
async fn get_total_activity(
    all: Scoped,
    query: QueryParameters<PeriodParameter>,
) -> ApiResult<Response> {
    get_activity(all, query).await
}

/// Returns the latest results at a tenant's sources and destinations, and the condition of the global destinations at which
/// its events wait. Those are missing while the parking store cannot be read.
#[utoipa::path(
    get, path = "/tenants/{tenant}/health", tag = "status", params(("tenant" = String, Path)),
    responses((status = OK, description = "The results", body = Health)),
)]
async fn get_health(tenant: Scoped) -> ApiResult<Response> {
    let tenant_clone = tenant.clone();
    let backlogs = tenant.backlogs_within(STORE_TIMEOUT).await;
    let health = tenant.with_history(move |store, scope| {
        (tenant_clone.control()).health(store, scope, backlogs.as_deref())
    });
    Ok(reply::json(StatusCode::OK, &health.await?))
}

/// Returns the latest results at the global destinations, at the destinations in the list of all backlogs, and at up to 50
/// sources and 50 further destinations of tenants that have failed within 24 hours and not succeeded since.
#[utoipa::path(get, path = "/health", tag = "status", responses((status = OK, description = "The results", body = Health)))]
async fn get_overall_health(all: Scoped) -> ApiResult<Response> {
    get_health(all).await
}

/// Lists a tenant's destinations, and the global ones at which its events wait, with their backlogs and pauses.
#[utoipa::path(
    get, path = "/tenants/{tenant}/backlogs", tag = "status", params(("tenant" = String, Path)),
    responses((status = OK, description = "The backlogs", body = BacklogList)),
)]
async fn list_backlogs(tenant: Scoped) -> ApiResult<Response> {
    let scope = &tenant.scope;
    let cache = tenant.backlogs();
    let backlog_statuses = tenant
        .with_delivery_host(|host| async move { Ok(cache.read(&*host).await?) })
        .await?;
    let mut names = scope.listed_destinations();
    let mut omitted = 0;
    if let Some(tenant) = scope.tenant_name() {
        names.extend(Some(held_backlog(tenant)).filter(|name| backlog_statuses.contains_key(name)));
    } else {
        let largest = scope.tenants_backlogs(&backlog_statuses);
        omitted = largest.len().saturating_sub(MAX_LISTED_ITEMS) as u64;
        names.extend(largest.into_iter().take(MAX_LISTED_ITEMS).cloned());
    }
    let to_backlog = |(name, members): (String, Vec<String>)| {
        let statuses = members.iter().filter_map(|name| backlog_statuses.get(name));
        Backlog {
            tenant: scope.owner_of(&name),
            events: (statuses
                .clone()
                .map(|status| status.events(scope.tenant_name())))
            .sum(),
            paused_since: statuses.filter_map(|status| status.paused_since).min(),
            name,
        }
    };
    let items = (names.into_iter().map(|name| (name.clone(), vec![name])))
        .chain(scope.global_backlogs(&backlog_statuses))
        .map(to_backlog)
        .collect();
    let host = &tenant.control().host;
    let list = BacklogList {
        items,
        omitted: (omitted > 0).then_some(omitted),
        has_global_routes: (scope.tenant_name()).is_some_and(|name| host.has_global_routes(name)),
    };
    Ok(reply::json(StatusCode::OK, &list))
}

/// Lists the global destinations, and the 50 destinations of tenants that are paused or have the largest backlogs.
#[utoipa::path(get, path = "/backlogs", tag = "status", responses((status = OK, description = "The backlogs", body = BacklogList)))]
async fn list_all_backlogs(all: Scoped) -> ApiResult<Response> {
    list_backlogs(all).await
}

/// Returns the depth of the shared queue, as this gateway last read it, and the water marks.
#[utoipa::path(get, path = "/queue", tag = "status", responses((status = OK, description = "The queue", body = QueueStatus)))]
async fn get_queue(all: Scoped) -> Response {
    reply::json(StatusCode::OK, &all.control().host.queue())
}
