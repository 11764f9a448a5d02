//! The routes that belong to no tenant: providers, tokens and encryption keys.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{DryRun, JsonBody, ListQuery, Paging};
use super::reply;
use super::state::ApiState;
use crate::access::Actor;
use crate::host::Provider;
use crate::operations::call::Call;
use crate::operations::keys::KeyUsage;
use crate::operations::tokens::{NewToken, TokenSettings};
use crate::problem::{ApiError, ApiResult};
use crate::store::tokens::Token;

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(whoami))
        .routes(routes!(list_providers))
        .routes(routes!(list_provider_names))
        .routes(routes!(get_provider))
        .routes(routes!(list_tokens, create_token))
        .routes(routes!(revoke_token))
        .routes(routes!(list_encryption_keys))
        .routes(routes!(reencrypt))
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct TenantFilter {
    /// Lists only the items of this tenant.
    tenant: Option<String>,
}

/// All providers.
#[derive(Serialize, ToSchema)]
struct ProviderList {
    items: Vec<Provider>,
}

/// The names of all providers.
#[derive(Serialize, ToSchema)]
struct ProviderNames {
    items: Vec<String>,
}

/// One page of tokens.
#[derive(Serialize, ToSchema)]
struct TokenList {
    items: Vec<Token>,
    /// The value of `after` for the next page, if there is one.
    next: Option<String>,
}

/// The encryption keys.
#[derive(Serialize, ToSchema)]
struct KeyList {
    items: Vec<KeyUsage>,
}

/// Describes the token of this request.
#[utoipa::path(get, path = "/whoami", tag = "tokens", responses((status = OK, description = "The token", body = Actor)))]
async fn whoami(Extension(actor): Extension<Actor>) -> Response {
    reply::json(StatusCode::OK, &actor)
}

/// Lists the providers, with their secrets and options.
#[utoipa::path(get, path = "/providers", tag = "providers", responses((status = OK, description = "The providers", body = ProviderList)))]
async fn list_providers(State(state): State<Arc<ApiState>>) -> ApiResult<Response> {
    state
        .run(|control| {
            Ok(reply::json(
                StatusCode::OK,
                &ProviderList {
                    items: control.host.providers(),
                },
            ))
        })
        .await
}

/// Lists only the names of the providers.
#[utoipa::path(get, path = "/provider-names", tag = "providers", responses((status = OK, description = "The names", body = ProviderNames)))]
async fn list_provider_names(State(state): State<Arc<ApiState>>) -> ApiResult<Response> {
    let items = state
        .run(|control| Ok(control.host.provider_names()))
        .await?;
    Ok(reply::json(StatusCode::OK, &ProviderNames { items }))
}

/// Returns one provider.
#[utoipa::path(
    get, path = "/providers/{name}", tag = "providers", params(("name" = String, Path)),
    responses((status = OK, description = "The provider", body = Provider)),
)]
async fn get_provider(
    State(state): State<Arc<ApiState>>,
    Path(name): Path<String>,
) -> ApiResult<Response> {
    let provider = state
        .run(move |control| Ok(control.host.provider(&name)))
        .await?;
    Ok(reply::json(
        StatusCode::OK,
        &provider.ok_or_else(|| ApiError::not_found("provider"))?,
    ))
}

/// Lists the tokens by id, including those that have expired.
#[utoipa::path(get, path = "/tokens", tag = "tokens", params(TenantFilter, Paging), responses((status = OK, description = "One page", body = TokenList)))]
async fn list_tokens(
    State(state): State<Arc<ApiState>>,
    ListQuery(query, paging): ListQuery<TenantFilter>,
) -> ApiResult<Response> {
    let read_page = state.run(move |control| {
        let tenant = query.tenant.as_deref();
        let cursor = paging.after.as_deref().unwrap_or_default();
        paging.read(
            |limit| control.with_store(|store| store.tokens(tenant, cursor, limit as u64)),
            |last| last.id.clone(),
        )
    });
    let (items, next) = read_page.await?;
    Ok(reply::json(StatusCode::OK, &TokenList { items, next }))
}

/// Creates a token.
#[utoipa::path(
    post, path = "/tokens", tag = "tokens", params(DryRun), request_body = TokenSettings,
    responses((status = CREATED, description = "The token and its secret", body = NewToken)),
)]
async fn create_token(
    State(state): State<Arc<ApiState>>,
    call: Call,
    JsonBody(settings): JsonBody<TokenSettings>,
) -> ApiResult<Response> {
    let token = state
        .run(move |control| control.create_token(&call, settings))
        .await?;
    Ok(reply::json(StatusCode::CREATED, &token))
}

/// Revokes a token, at all gateways at once.
#[utoipa::path(
    delete, path = "/tokens/{id}", tag = "tokens", params(("id" = String, Path), DryRun),
    responses((status = NO_CONTENT, description = "The token has been revoked")),
)]
async fn revoke_token(
    State(state): State<Arc<ApiState>>,
    Path(id): Path<String>,
    call: Call,
) -> ApiResult<StatusCode> {
    state
        .run(move |control| control.revoke_token(&call, &id))
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lists the encryption keys, with the number of tenants that each one encrypts.
#[utoipa::path(get, path = "/encryption-keys", tag = "encryption", responses((status = OK, description = "The keys", body = KeyList)))]
async fn list_encryption_keys(State(state): State<Arc<ApiState>>) -> ApiResult<Response> {
    let items = state.run(|control| Ok(control.key_usage()?)).await?;
    Ok(reply::json(StatusCode::OK, &KeyList { items }))
}

/// Encrypts all tenants with the first key, so that the others can be removed.
#[utoipa::path(
    post, path = "/encryption-keys/reencrypt", tag = "encryption", params(DryRun),
    responses((status = OK, description = "The keys afterwards", body = KeyList)),
)]
async fn reencrypt(State(state): State<Arc<ApiState>>, call: Call) -> ApiResult<Response> {
    let items = state
        .run(move |control| Ok(control.reencrypt(&call)?))
        .await?;
    Ok(reply::json(StatusCode::OK, &KeyList { items }))
}
