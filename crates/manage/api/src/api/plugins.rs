//! The routes for uploaded plugins and presets.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{FromRequestParts, Path, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{JsonBody, Preconditions, QueryParameters, call, read_body};
use super::reply;
use super::state::{ApiState, plugins_loading_error, wait_with_timeout};
use crate::follower::Awaited;
use crate::operations::Control;
use crate::operations::plugins::{Plugin, PluginCall, Rollback};
use crate::problem::{ApiError, ApiResult};

const MAX_FILE_SIZE: (usize, &str) = (64 << 20, "64 MiB");

const UPLOAD_TIMEOUT: Duration = Duration::from_mins(2);

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_plugins))
        .routes(routes!(get_plugin, put_plugin, delete_plugin))
        .routes(routes!(roll_back_plugin))
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct PluginQuery {
    /// Only validates the request, and responds as if it had made the change.
    dry_run: Option<bool>,
    /// Makes the change even if it breaks sources, which then respond with 503.
    force: Option<bool>,
}

impl<S: Sync> FromRequestParts<S> for PluginCall {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> ApiResult<Self> {
        let QueryParameters(PluginQuery { dry_run, force }) =
            QueryParameters::from_request_parts(parts, state).await?;
        Ok(Self {
            call: call(parts, dry_run)?,
            is_forced: force == Some(true),
        })
    }
}

/// A WebAssembly component of at most 64 MiB, or a preset of at most 1 MiB.
#[derive(ToSchema)]
#[schema(value_type = String, format = Binary)]
#[expect(dead_code, reason = "only the OpenAPI document uses the type")]
struct PluginFile(Vec<u8>);

/// All uploaded plugins.
#[derive(Serialize, ToSchema)]
struct PluginList {
    items: Vec<Plugin>,
}

/// Runs a change once this process has the latest plugins, and waits until it has the result.
async fn run_plugin_change<T: Send + 'static>(
    state: &Arc<ApiState>,
    operation: impl FnOnce(&Control) -> ApiResult<T> + Send + 'static,
) -> ApiResult<T> {
    let _guard = wait_with_timeout(state.plugin_lock.lock()).await?;
    if !state.follower.check(Awaited::AllPlugins).await {
        return Err(plugins_loading_error());
    }
    let result = state.run(operation).await?;
    state.follower.check(Awaited::AllPlugins).await;
    Ok(result)
}

/// Lists the uploaded plugins and presets by name.
#[utoipa::path(get, path = "/plugins", tag = "plugins", responses((status = OK, description = "The plugins", body = PluginList)))]
async fn list_plugins(State(state): State<Arc<ApiState>>) -> ApiResult<Response> {
    let items = state.run(Control::list_plugins).await?;
    Ok(reply::json(StatusCode::OK, &PluginList { items }))
}

/// Returns an uploaded plugin with its versions.
#[utoipa::path(
    get, path = "/plugins/{plugin}", tag = "plugins", params(("plugin" = String, Path)),
    responses((status = OK, description = "The plugin", body = Plugin, headers(("ETag" = String)))),
)]
async fn get_plugin(
    State(state): State<Arc<ApiState>>,
    Path(name): Path<String>,
) -> ApiResult<Response> {
    let outcome = state.run(move |control| control.get_plugin(&name)).await?;
    Ok(reply::object(outcome, |outcome| outcome.value))
}

/// Uploads a plugin or a preset, and puts it in use at all gateways. The name must be the one in its manifest.
#[utoipa::path(
    put, path = "/plugins/{plugin}", tag = "plugins", params(("plugin" = String, Path), PluginQuery, Preconditions),
    request_body(content = PluginFile, content_type = "application/octet-stream"),
    responses(
        (status = OK, description = "The plugin existed", body = Plugin, headers(("ETag" = String))),
        (status = CREATED, description = "The plugin is new", body = Plugin, headers(("ETag" = String))),
    ),
)]
async fn put_plugin(
    State(state): State<Arc<ApiState>>,
    Path(name): Path<String>,
    call: PluginCall,
    body: Body,
) -> ApiResult<Response> {
    let content = read_body(body, MAX_FILE_SIZE, UPLOAD_TIMEOUT).await?;
    let outcome = run_plugin_change(&state, move |control| {
        control.put_plugin(&call, &name, &content)
    })
    .await?;
    Ok(reply::object(outcome, |outcome| outcome.value))
}

/// Puts an earlier version in use again.
#[utoipa::path(
    post, path = "/plugins/{plugin}/rollback", tag = "plugins", params(("plugin" = String, Path), PluginQuery, Preconditions), request_body = Rollback,
    responses((status = OK, description = "The plugin", body = Plugin, headers(("ETag" = String)))),
)]
async fn roll_back_plugin(
    State(state): State<Arc<ApiState>>,
    Path(name): Path<String>,
    call: PluginCall,
    JsonBody(to): JsonBody<Rollback>,
) -> ApiResult<Response> {
    let outcome = run_plugin_change(&state, move |control| {
        control.roll_back_plugin(&call, &name, &to)
    })
    .await?;
    Ok(reply::object(outcome, |outcome| outcome.value))
}

/// Deletes all versions of an uploaded plugin. Its sources then use the built-in provider of the same name, if there is one.
#[utoipa::path(
    delete, path = "/plugins/{plugin}", tag = "plugins", params(("plugin" = String, Path), PluginQuery, Preconditions),
    responses((status = NO_CONTENT, description = "The plugin has been deleted")),
)]
async fn delete_plugin(
    State(state): State<Arc<ApiState>>,
    Path(name): Path<String>,
    call: PluginCall,
) -> ApiResult<StatusCode> {
    run_plugin_change(&state, move |control| control.delete_plugin(&call, &name)).await?;
    Ok(StatusCode::NO_CONTENT)
}
