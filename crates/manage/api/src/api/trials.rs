//! The routes that try a route or a destination on a tenant's recent events, without saving it or sending anything.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequestParts, Path, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use hookgate_config::schema::{DestinationSettings, RouteSettings, Unmatched};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{self, DryRun, JsonBody, Preconditions, parse_query, split_query};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::host::preview::{DestinationPreview, EventPreview, PreviewInput, RoutePreview};
use crate::model::document::TenantDocument;
use crate::operations::call::Call;
use crate::operations::events::{self, Event};
use crate::operations::objects::TenantObject;
use crate::problem::{ApiError, ApiResult, Finding};

const MAX_EVENTS: usize = 20;

/// The maximum number of requests that are returned for one event.
const MAX_REQUESTS: usize = 3;

/// The time from which no further event is tried. It starts after the first event, which may have to compile the sandbox's code.
const TIME_LIMIT: Duration = Duration::from_secs(10);

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(try_route))
        .routes(routes!(try_destination))
}

/// The results of unsaved settings for a tenant's recent events. All of it is untrusted text.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Trial {
    /// Up to 20 events, newest first. There are fewer if they take more than 10 seconds.
    pub items: Vec<TriedEvent>,
    /// The problems that would not prevent saving the settings.
    pub warnings: Vec<Finding>,
}

/// The result for one event.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TriedEvent {
    /// The event, with its real states.
    pub event: Event,
    /// The result of the route that is tried, or of each route to the destination that is tried.
    pub routes: Vec<RoutePreview>,
    /// The first 3 requests for the destination that is tried, if a route selects it.
    pub destination: Option<DestinationPreview>,
    /// For a route: whether none of the routes matches, and the event would be skipped.
    #[serde(default)]
    pub skipped: bool,
    /// For a route: whether none of the routes matches, and the event would park its key.
    #[serde(default)]
    pub parked: bool,
    /// The reason why there is no result, such as a payload that is not stored.
    pub error: Option<String>,
}

async fn preview(
    tenant: &Scoped,
    draft: &TenantDocument,
    delivery: String,
) -> ApiResult<EventPreview> {
    let stored_message =
        tenant.with_history(move |store, scope| events::message(store, scope, &delivery));
    let message = match stored_message.await {
        Ok(message) => message,
        // The history may have removed the event meanwhile.
        Err(error) if error.status() == StatusCode::NOT_FOUND => None,
        Err(error) => return Err(error),
    };
    let Some(message) = message else {
        return Ok(EventPreview::failed(
            "the history has no payload for this event".into(),
        ));
    };
    let input = PreviewInput {
        tenant: tenant.scope.tenant.clone(),
        config: Some(draft.to_config(&tenant.scope.tenant)),
        is_restricted: tenant.scope.is_restricted(),
        message,
    };
    let result = tenant.with_delivery_host(|host| async move { Ok(host.preview(input).await) });
    Ok(result.await?.unwrap_or_else(EventPreview::failed))
}

async fn run<T: TenantObject + Send + 'static>(
    state: &Arc<ApiState>,
    tenant: &Scoped,
    call: Call,
    name: String,
    settings: T,
    unmatched: Option<TriedUnmatched>,
) -> ApiResult<Response> {
    let tenant_name = &tenant.scope.tenant;
    let full_name = format!("{tenant_name}/{name}");
    let is_shown = T::IS_DESTINATION && !tenant.scope.is_global(&full_name);
    // As for a change, the lock keeps one tenant from taking all permits.
    let guard = state.lock_tenant(tenant_name).await?;
    let key = tenant_name.clone();
    let object = name.clone();
    let draft = state.run(move |control| control.draft_object(call, &key, &object, &settings));
    let mut draft = draft.await?;
    drop(guard);
    draft.value.unmatched = match unmatched {
        None => draft.value.unmatched,
        Some(TriedUnmatched::Skip) => Some(Unmatched::Skip),
        Some(TriedUnmatched::Park) => Some(Unmatched::Park),
        Some(TriedUnmatched::Default) => None,
    };

    let recent =
        tenant.with_history(|store, scope| events::recent_events(store, scope, MAX_EVENTS));
    let mut items = Vec::new();
    let mut deadline = None;
    for event in recent.await? {
        let mut event_preview =
            Box::pin(preview(tenant, &draft.value, event.delivery.clone())).await?;
        if tenant.scope.is_restricted() {
            event_preview.restrict_to(std::slice::from_ref(&full_name));
        }
        event_preview
            .routes
            .retain(|route| !route.global && (!T::IS_ROUTE || route.name == name));
        let mut selected_destinations = event_preview.destinations.into_iter();
        let mut destination =
            selected_destinations.find(|other| is_shown && other.name == full_name);
        if let Some(destination) = &mut destination {
            destination.requests.truncate(MAX_REQUESTS);
        }
        items.push(TriedEvent {
            event,
            routes: event_preview.routes,
            destination,
            skipped: T::IS_ROUTE && event_preview.skipped,
            parked: T::IS_ROUTE && event_preview.parked,
            error: event_preview.error,
        });
        let now = Instant::now();
        if now >= *deadline.get_or_insert(now + TIME_LIMIT) {
            break;
        }
    }
    let mut warnings = draft.warnings;
    let parked: Vec<_> = items.iter().filter(|tried| tried.parked).collect();
    if !parked.is_empty() {
        let sources: BTreeSet<_> = parked
            .iter()
            .map(|tried| format!("`{}`", tried.event.source))
            .collect();
        warnings.push(Finding {
            field: String::new(),
            message: format!(
                "no route would match {} of these events, so events like them would be parked, from: {}",
                parked.len(),
                Vec::from_iter(sources).join(", ")
            ),
            hint: Some("add a route for them first".into()),
        });
    }
    Ok(reply::json(StatusCode::OK, &Trial { items, warnings }))
}

#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum TriedUnmatched {
    Skip,
    Park,
    Default,
}

#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct RouteTrialOptions {
    /// The tenant's setting `unmatched` to try together with the route. Without it, the stored setting applies.
    #[param(inline)]
    unmatched: Option<TriedUnmatched>,
}

/// The query and the preconditions of a route's trial.
struct RouteTrialCall(Call, RouteTrialOptions);

impl<S: Sync> FromRequestParts<S> for RouteTrialCall {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> ApiResult<Self> {
        let (options, others) = split_query(&parts.uri, &["unmatched"])?;
        parse_query::<DryRun>(&others)?;
        Ok(Self(extract::call(parts, None)?, options))
    }
}

/// Validates a route as `PUT` would, and shows what the tenant's routes would then do with its recent events. Nothing is saved.
#[utoipa::path(
    post, path = "/tenants/{tenant}/routes/{name}/preview", tag = "routes", request_body = RouteSettings,
    params(("tenant" = String, Path), ("name" = String, Path), RouteTrialOptions, DryRun, Preconditions),
    responses((status = OK, description = "The results", body = Trial)),
)]
async fn try_route(
    State(state): State<Arc<ApiState>>,
    tenant: Scoped,
    Path((_, name)): Path<(String, String)>,
    RouteTrialCall(call, options): RouteTrialCall,
    JsonBody(settings): JsonBody<RouteSettings>,
) -> ApiResult<Response> {
    Box::pin(run(
        &state,
        &tenant,
        call,
        name,
        settings,
        options.unmatched,
    ))
    .await
}

/// Validates a destination as `PUT` would, and shows its requests for the tenant's recent events. If routes name it, they
/// select the events. Nothing is saved or sent.
#[utoipa::path(
    post, path = "/tenants/{tenant}/destinations/{name}/preview", tag = "destinations", request_body = DestinationSettings,
    params(("tenant" = String, Path), ("name" = String, Path), DryRun, Preconditions),
    responses((status = OK, description = "The results", body = Trial)),
)]
async fn try_destination(
    State(state): State<Arc<ApiState>>,
    tenant: Scoped,
    Path((_, name)): Path<(String, String)>,
    call: Call,
    JsonBody(settings): JsonBody<DestinationSettings>,
) -> ApiResult<Response> {
    Box::pin(run(&state, &tenant, call, name, settings, None)).await
}
