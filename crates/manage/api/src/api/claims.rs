//! The routes that show and forget the claims with which the gateways recognize duplicates.

use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::Response;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{DryRun, JsonBody, QueryParameters};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::host::ingest::EventClaim;
use crate::operations::call::Call;
use crate::operations::scope::check_terms;
use crate::problem::{ApiError, ApiResult};

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(get_claim))
        .routes(routes!(forget_claim))
}

/// Selects one claim.
#[derive(Deserialize, ToSchema, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ClaimSelector {
    /// The event as `TENANT/SOURCE/ID` with its `ce-id`, or the claim's key.
    event: String,
}

async fn claim_response(all: &Scoped, event: String, should_forget: bool) -> ApiResult<Response> {
    let Some(key) = all.control().host.claim_key(&event) else {
        return Err(ApiError::invalid(
            "event",
            "the value must be TENANT/SOURCE/ID, or a claim's key",
        ));
    };
    check_terms([("event", &Some(event))])?;
    if should_forget {
        let (tenant, _) = key.split_once('.').unwrap_or_default();
        all.audit_in_detail(tenant, "forget", format!("claims/{key}"), String::new())
            .await?;
    }
    let claim = all.with_delivery_host(|host| async move {
        let claim = host.claim(&key, should_forget).await;
        claim.map_err(|error| ApiError::Unavailable("the claim store", error))
    });
    Ok(reply::json(StatusCode::OK, &claim.await?))
}

/// Returns an event's claim.
#[utoipa::path(get, path = "/claims", tag = "claims", params(ClaimSelector), responses((status = OK, description = "The claim", body = EventClaim)))]
async fn get_claim(
    all: Scoped,
    QueryParameters(selector): QueryParameters<ClaimSelector>,
) -> ApiResult<Response> {
    claim_response(&all, selector.event, false).await
}

/// Allows the next delivery of an accepted event to be queued again.
#[utoipa::path(
    post, path = "/claims/forget", tag = "claims", params(DryRun), request_body = ClaimSelector,
    responses((status = OK, description = "The claim. A dry run only reads it", body = EventClaim)),
)]
async fn forget_claim(
    all: Scoped,
    call: Call,
    JsonBody(selector): JsonBody<ClaimSelector>,
) -> ApiResult<Response> {
    claim_response(&all, selector.event, !call.is_dry_run).await
}
