//! The routes for sources, destinations and routes, which differ only in their types.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use hookgate_config::schema::{DestinationSettings, RouteSettings, SourceSettings};
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::destinations::check_deletion;
use super::effects::{self, Change, change_as_planned};
use super::extract::{DryRun, JsonBody, PlanQuery, PlannedCall, Preconditions};
use super::reply;
use super::state::ApiState;
use crate::access::Actor;
use crate::model::document::is_shared;
use crate::operations::Control;
use crate::operations::call::{Call, ManagedBy, Outcome};
use crate::operations::objects::TenantObject as _;
use crate::operations::secrets::Rotation;
use crate::problem::{ApiResult, Finding};

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_sources))
        .routes(routes!(get_source, put_source, delete_source))
        .routes(routes!(rotate_secret))
        .routes(routes!(list_destinations))
        .routes(routes!(
            get_destination,
            put_destination,
            delete_destination
        ))
        .routes(routes!(list_routes))
        .routes(routes!(get_route, put_route, delete_route))
}

/// Names the changes to one kind of object that may affect events.
pub(super) trait AffectsEvents {
    fn replacement(&self, name: String) -> Option<Change>;
    fn deletion(name: String) -> Change;
}

impl AffectsEvents for SourceSettings {
    fn replacement(&self, name: String) -> Option<Change> {
        (!is_shared(self)).then_some(Change::UnshareSource(name))
    }

    fn deletion(name: String) -> Change {
        Change::DeleteSource(name)
    }
}

impl AffectsEvents for DestinationSettings {
    fn replacement(&self, _: String) -> Option<Change> {
        None
    }

    fn deletion(name: String) -> Change {
        Change::DeleteDestination(name)
    }
}

impl AffectsEvents for RouteSettings {
    fn replacement(&self, name: String) -> Option<Change> {
        Some(Change::PutRoute(name, Some(self.clone())))
    }

    fn deletion(name: String) -> Change {
        Change::PutRoute(name, None)
    }
}

/// Defines the response types and the four handlers of one kind of object.
macro_rules! object_routes {
    (
        $view:ident, $list:ident, $settings:ident, $tag:tt, $collection:tt, $item:tt,
        [$list_all:ident, $get:ident, $put:ident, $delete:ident] $(, $url:ident = $url_of:ident)?
    ) => {
        /// An object of a tenant.
        #[derive(Serialize, ToSchema)]
        struct $view {
            tenant: String,
            name: String,
            $(
                /// The URL to give the provider.
                $url: String,
            )?
            managed_by: ManagedBy,
            /// Whether this token may change or delete the object. A tenant token may not if it has a setting that needs an admin.
            editable: bool,
            settings: $settings,
            /// After a change: the problems that did not prevent it.
            warnings: Vec<Finding>,
        }

        /// All objects of one kind that a tenant has.
        #[derive(Serialize, ToSchema)]
        struct $list {
            items: Vec<$view>,
        }

        impl $view {
            #[allow(unused_variables, reason = "only a source has a URL")]
            fn of(state: &ApiState, tenant: String, name: String, outcome: Outcome<$settings>) -> Self {
                Self {
                    $($url: $url_of(state, &tenant, &name, &outcome.value),)?
                    tenant,
                    name,
                    managed_by: outcome.managed_by,
                    editable: outcome.is_editable,
                    settings: outcome.value,
                    warnings: outcome.warnings,
                }
            }
        }

        /// Lists the objects by name.
        #[utoipa::path(
            get, path = $collection, tag = $tag, params(("tenant" = String, Path)),
            responses((status = OK, description = "The objects", body = $list)),
        )]
        async fn $list_all(State(state): State<Arc<ApiState>>, Extension(actor): Extension<Actor>, Path(tenant): Path<String>) -> ApiResult<Response> {
            let owner = tenant.clone();
            let all = state.run(move |control| control.list_objects(&actor, &owner)).await?;
            let items = all.into_iter().map(|(name, outcome)| $view::of(&state, tenant.clone(), name, outcome));
            Ok(reply::json(StatusCode::OK, &$list { items: items.collect() }))
        }

        /// Returns the object, without the values of its secrets.
        #[utoipa::path(
            get, path = $item, tag = $tag, params(("tenant" = String, Path), ("name" = String, Path)),
            responses((status = OK, description = "The object", body = $view, headers(("ETag" = String)))),
        )]
        async fn $get(
            State(state): State<Arc<ApiState>>,
            Extension(actor): Extension<Actor>,
            Path((tenant, name)): Path<(String, String)>,
        ) -> ApiResult<Response> {
            let (owner, key) = (tenant.clone(), name.clone());
            let outcome = state.run(move |control| control.get_object(&actor, &owner, &key)).await?;
            Ok(reply::object(outcome, |outcome| $view::of(&state, tenant, name, outcome)))
        }

        /// Creates the object, or replaces all of its settings.
        #[utoipa::path(
            put, path = $item, tag = $tag, request_body = $settings,
            params(("tenant" = String, Path), ("name" = String, Path), PlanQuery, Preconditions),
            responses(
                (status = OK, description = "The object existed", body = $view, headers(("ETag" = String))),
                (status = CREATED, description = "The object is new", body = $view, headers(("ETag" = String))),
            ),
        )]
        async fn $put(
            State(state): State<Arc<ApiState>>,
            Path((tenant, name)): Path<(String, String)>,
            PlannedCall(call): PlannedCall,
            JsonBody(settings): JsonBody<$settings>,
        ) -> ApiResult<Response> {
            let (key, plugin) = (name.clone(), settings.plugin().map(str::to_owned));
            let change = settings.replacement(name.clone());
            let operation = move |control: &Control, call: &Call, tenant: &str| control.put_object(call, tenant, &key, &settings);
            let (outcome, plan) = if $settings::IS_ROUTE {
                change_as_planned(&state, call, &tenant, change, operation).await?
            } else {
                let mut plan = Box::pin(effects::plan(&state, &call, &tenant, change)).await?;
                let mut outcome = state.change_with_plugin(call, &tenant, plugin, operation).await?;
                outcome.warnings.append(&mut plan.warnings);
                (outcome, plan)
            };
            Ok(plan.label(reply::object(outcome, |outcome| $view::of(&state, tenant, name, outcome))))
        }

        /// Deletes the object.
        #[utoipa::path(
            delete, path = $item, tag = $tag,
            params(("tenant" = String, Path), ("name" = String, Path), PlanQuery, Preconditions),
            responses((
                status = NO_CONTENT, description = "The object has been deleted",
                headers(("Hookgate-Warnings" = String, description = "The warnings as a JSON array of `Finding`, if there are any"))
            )),
        )]
        async fn $delete(
            State(state): State<Arc<ApiState>>,
            Path((tenant, name)): Path<(String, String)>,
            PlannedCall(call): PlannedCall,
        ) -> ApiResult<Response> {
            if $settings::IS_DESTINATION {
                check_deletion(&state, &call, &tenant, &name).await?;
            }
            let change = $settings::deletion(name.clone());
            let operation = move |control: &Control, call: &Call, tenant: &str| control.delete_object::<$settings>(call, tenant, &name);
            let (outcome, plan) = change_as_planned(&state, call, &tenant, Some(change), operation).await?;
            Ok(plan.label(reply::no_content(&outcome.warnings)))
        }
    };
}

object_routes!(
    Source,
    SourceList,
    SourceSettings,
    "sources",
    "/tenants/{tenant}/sources",
    "/tenants/{tenant}/sources/{name}",
    [list_sources, get_source, put_source, delete_source],
    url = source_url
);
object_routes!(
    Destination,
    DestinationList,
    DestinationSettings,
    "destinations",
    "/tenants/{tenant}/destinations",
    "/tenants/{tenant}/destinations/{name}",
    [
        list_destinations,
        get_destination,
        put_destination,
        delete_destination
    ]
);
object_routes!(
    Route,
    RouteList,
    RouteSettings,
    "routes",
    "/tenants/{tenant}/routes",
    "/tenants/{tenant}/routes/{name}",
    [list_routes, get_route, put_route, delete_route]
);

fn source_url(state: &ApiState, tenant: &str, name: &str, settings: &SourceSettings) -> String {
    let default_url = || format!("{}/in/{tenant}/{name}", state.control.host.ingress_url());
    settings.public_url.clone().unwrap_or_else(default_url)
}

/// Gives one of a source's secrets a new value. The previous values are accepted until the overlap ends.
#[utoipa::path(
    put, path = "/tenants/{tenant}/sources/{name}/secrets/{secret}", tag = "sources", request_body = Rotation,
    params(("tenant" = String, Path), ("name" = String, Path), ("secret" = String, Path), DryRun, Preconditions),
    responses((status = OK, description = "The source", body = Source, headers(("ETag" = String)))),
)]
async fn rotate_secret(
    State(state): State<Arc<ApiState>>,
    Path((tenant, name, secret)): Path<(String, String, String)>,
    call: Call,
    JsonBody(rotation): JsonBody<Rotation>,
) -> ApiResult<Response> {
    let key = name.clone();
    let change = state.change(call, &tenant, move |control, call, tenant| {
        control.rotate_secret(call, [tenant, &key, &secret], &rotation)
    });
    let outcome = change.await?;
    Ok(reply::object(outcome, |outcome| {
        Source::of(&state, tenant, name, outcome)
    }))
}
