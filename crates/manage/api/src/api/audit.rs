//! The route that lists the audit log.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use hookgate_config::schema::api::Timestamp;
use hookgate_config::units::Period;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{ListQuery, Paging};
use super::reply;
use super::state::ApiState;
use crate::problem::ApiResult;
use crate::store::audit::AuditRecord;
use crate::time::SearchTime;

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new().routes(routes!(list_audit_records))
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct AuditFilter {
    /// Lists only the items of this tenant.
    tenant: Option<String>,
    /// The earliest time of a change. It may also be relative, as in `7d`.
    #[param(value_type = Option<Timestamp>)]
    since: Option<SearchTime>,
    /// The time before which the changes were made. The same date as in `since` selects that whole day.
    #[param(value_type = Option<Timestamp>)]
    until: Option<SearchTime>,
}

/// One page of the audit log.
#[derive(Serialize, ToSchema)]
struct AuditList {
    items: Vec<AuditRecord>,
    /// The value of `after` for the next page, if there is one.
    next: Option<String>,
}

/// Lists the changes, newest first.
#[utoipa::path(get, path = "/audit", tag = "audit", params(AuditFilter, Paging), responses((status = OK, description = "One page", body = AuditList)))]
async fn list_audit_records(
    State(state): State<Arc<ApiState>>,
    ListQuery(filter, paging): ListQuery<AuditFilter>,
) -> ApiResult<Response> {
    let cursor = paging.cursor()?.unwrap_or(u64::MAX);
    let now = state.control.clock.wall_ms();
    let [since, until] = [filter.since, filter.until].map(|end| end?.resolve(now));
    let Period { since, until } = Period::new(since, until);
    let period = since.unwrap_or(0)..until.unwrap_or(u64::MAX);
    let tenant = filter.tenant;
    let read_page = state.run(move |control| {
        let read_items = |limit| {
            control.with_store(|store| {
                store.audit(tenant.as_deref(), period.clone(), cursor, limit as u64)
            })
        };
        paging.read(read_items, |last| last.id.to_string())
    });
    let (items, next) = read_page.await?;
    Ok(reply::json(StatusCode::OK, &AuditList { items, next }))
}
