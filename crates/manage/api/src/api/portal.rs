//! The routes with which a platform's backend opens the portal for a tenant, and closes it.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{DryRun, JsonBody};
use super::reply;
use super::state::ApiState;
use crate::keys::TokenDigest;
use crate::operations::call::Call;
use crate::operations::sessions::{PortalLink, PortalLinkSettings};
use crate::problem::ApiResult;

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(create_portal_link))
        .routes(routes!(end_sessions))
}

/// Creates a link that opens the console once, with the permissions of a tenant token. Revoking the token of this request ends
/// the link and its session.
#[utoipa::path(
    post, path = "/tenants/{tenant}/portal-links", tag = "portal", params(("tenant" = String, Path), DryRun), request_body = PortalLinkSettings,
    responses((status = CREATED, description = "The link", body = PortalLink)),
)]
async fn create_portal_link(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
    token: Option<Extension<TokenDigest>>,
    call: Call,
    JsonBody(settings): JsonBody<PortalLinkSettings>,
) -> ApiResult<Response> {
    let link = state
        .run(move |control| {
            let token = match token {
                Some(Extension(token)) => token,
                None => control.link_issuer(&call.actor)?,
            };
            control.create_portal_link(&call, token, &tenant, &settings)
        })
        .await?;
    Ok(reply::json(StatusCode::CREATED, &link))
}

/// Ends a tenant's unused links, its sessions in the portal, and the sessions of its tokens.
#[utoipa::path(
    delete, path = "/tenants/{tenant}/sessions", tag = "portal", params(("tenant" = String, Path), DryRun),
    responses((status = NO_CONTENT, description = "The sessions have ended")),
)]
async fn end_sessions(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
    call: Call,
) -> ApiResult<StatusCode> {
    state
        .run(move |control| control.end_sessions_of(&call, &tenant))
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
