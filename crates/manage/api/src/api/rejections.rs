//! The routes for the rejected deliveries of one tenant, or of all.

use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::Response;
use hookgate_history::RejectionFilter;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use uuid::Uuid;

use super::extract::{ListQuery, Paging};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::operations::rejections::RejectedDelivery;
use crate::operations::scope::check_terms;
use crate::problem::{ApiError, ApiResult};

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_rejections))
        .routes(routes!(list_all_rejections))
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct RejectionQuery {
    /// Without a tenant in the path: the tenant's name. It need not exist any more.
    tenant: Option<String>,
    /// The name of the source, or `TENANT/SOURCE`. `*` matches any text.
    source: Option<String>,
    /// The HTTP status of the response.
    status: Option<u16>,
    /// The id of one delivery.
    delivery: Option<String>,
    /// Whether the response has `total`.
    count: Option<bool>,
}

/// One page of rejected deliveries.
#[derive(Serialize, ToSchema)]
struct RejectionList {
    items: Vec<RejectedDelivery>,
    /// The value of `after` for the next page, if there is one.
    next: Option<String>,
    /// The number of matches on all pages. Only with `count=true`.
    total: Option<u64>,
}

/// Lists the deliveries that were rejected, newest first.
#[utoipa::path(
    get, path = "/tenants/{tenant}/rejections", tag = "events", params(("tenant" = String, Path), RejectionQuery, Paging),
    responses((status = OK, description = "One page", body = RejectionList)),
)]
async fn list_rejections(
    tenant: Scoped,
    ListQuery(query, paging): ListQuery<RejectionQuery>,
) -> ApiResult<Response> {
    check_terms([("source", &query.source)])?;
    let delivery = query
        .delivery
        .map(|id| Uuid::try_parse(id.trim()))
        .transpose();
    let filter = RejectionFilter {
        delivery: delivery
            .map_err(|_| ApiError::invalid("delivery", "the value must be the id of a delivery"))?,
        tenant: tenant.scope.selected_tenant(query.tenant)?,
        source: query.source,
        status: query.status,
    };
    let cursor = paging.cursor()?.unwrap_or(Uuid::max());
    let is_counted = query.count == Some(true);
    let list = tenant.with_history(move |store, scope| {
        let read_items = |limit| -> ApiResult<Vec<RejectedDelivery>> {
            let stored_rejections = store.rejections(&filter, cursor, limit)?;
            Ok(stored_rejections
                .iter()
                .map(|record| RejectedDelivery::new(record, scope))
                .collect())
        };
        let (items, next) = paging.read(read_items, |last| last.delivery.clone())?;
        let total = is_counted
            .then(|| store.count_rejections(&filter))
            .transpose()?;
        Ok(RejectionList { items, next, total })
    });
    Ok(reply::json(StatusCode::OK, &list.await?))
}

/// Lists the rejected deliveries of all tenants, and those to unknown paths.
#[utoipa::path(get, path = "/rejections", tag = "events", params(RejectionQuery, Paging), responses((status = OK, description = "One page", body = RejectionList)))]
async fn list_all_rejections(all: Scoped, query: ListQuery<RejectionQuery>) -> ApiResult<Response> {
    list_rejections(all, query).await
}
