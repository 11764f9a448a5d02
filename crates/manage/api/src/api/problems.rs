//! The routes that list whatever keeps the events of one tenant, or of any, from arriving.

use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::Response;
use serde::Deserialize;
use tokio::time::timeout;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{QueryParameters, page_size};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::host::problems::{CurrentFailures, ProblemList, ProblemRequest, ProblemSubject};
use crate::problem::ApiResult;

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_problems))
        .routes(routes!(list_all_problems))
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ProblemQuery {
    /// Selects only the problems of sources or of destinations, and the stores for them that cannot be read.
    #[param(inline)]
    about: Option<ProblemSubject>,
    /// The maximum number of problems of each kind, up to 1000. Default 100.
    limit: Option<usize>,
}

/// Lists whatever keeps a tenant's events from arriving. A store that cannot be read is listed too.
#[utoipa::path(
    get, path = "/tenants/{tenant}/problems", tag = "status", params(("tenant" = String, Path), ProblemQuery),
    responses((status = OK, description = "The problems", body = ProblemList)),
)]
async fn list_problems(
    tenant: Scoped,
    QueryParameters(query): QueryParameters<ProblemQuery>,
) -> ApiResult<Response> {
    let limit = page_size(query.limit)?;
    let backlogs = match query.about {
        Some(ProblemSubject::Sources) => None,
        Some(ProblemSubject::Destinations) | None => {
            tenant.backlogs_within(ProblemRequest::STORE_TIMEOUT).await
        }
    };
    let known_backlogs = backlogs.clone();
    let now = tenant.now();
    let failures = tenant.with_history(move |store, scope| {
        let (tenant, backlogs) = (scope.tenant_name(), known_backlogs.as_deref());
        Ok(CurrentFailures::read(store, tenant, backlogs, now)?)
    });
    let failures = timeout(ProblemRequest::STORE_TIMEOUT, failures).await;
    let request = ProblemRequest {
        tenant: tenant.scope.tenant_name().map(str::to_owned),
        visible_destinations: tenant.scope.visible_destinations(),
        about: query.about,
        limit,
        backlogs,
        failures: failures.ok().and_then(Result::ok),
    };
    let list = tenant.with_delivery_host(|host| async move { Ok(host.problems(request).await) });
    Ok(reply::json(StatusCode::OK, &list.await?))
}

/// Lists whatever keeps the events of any tenant from arriving, including the problems of this gateway.
#[utoipa::path(get, path = "/problems", tag = "status", params(ProblemQuery), responses((status = OK, description = "The problems", body = ProblemList)))]
async fn list_all_problems(
    all: Scoped,
    query: QueryParameters<ProblemQuery>,
) -> ApiResult<Response> {
    list_problems(all, query).await
}
