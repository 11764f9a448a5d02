//! The HTTP interface under `/api/v1`. Handlers only convert requests and responses, and `guard` runs before all of them.

mod accounts;
mod audit;
mod backlogs;
mod claims;
mod destinations;
mod effects;
mod erasures;
mod events;
mod extract;
mod former_tenant;
mod guard;
mod objects;
mod parked;
mod permits;
mod plan;
mod platform;
mod plugins;
mod portal;
mod problems;
mod queue;
mod recovery;
mod rejections;
mod replays;
mod reply;
mod schema;
mod scoped;
mod sign_in;
mod silence;
mod state;
pub(crate) mod status;
mod tenants;
mod test_events;
mod throttle;
mod token_batches;
pub(crate) mod trials;
mod usage;
mod validation;
mod waiting;

use std::net::IpAddr;
use std::sync::Arc;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::Request;
use axum::http::{HeaderValue, Response, StatusCode, header};
use axum::routing::get;
use axum::{BoxError, Router, middleware};
use guard::Caller;
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::ControlMetrics;
pub use plan::{EMPTY_PLAN, PLAN_HEADER};
pub use sign_in::SignIn;
use state::ApiState;
use tower_service::Service as _;
use utoipa_axum::router::OpenApiRouter;
pub use validation::MAX_VALIDATED_CHANGES;

use crate::access::Actor;
use crate::error::ControlError;
use crate::follower::Follower;
use crate::host::Host;
use crate::model::brand::Brand;
use crate::problem::ApiError;

/// The body of a response.
pub type ApiBody = Body;

/// The header in which a response without a body has its warnings, as a JSON array.
pub const WARNINGS_HEADER: &str = "hookgate-warnings";

/// The start of every path.
const PATH_PREFIX: &str = "/api/v1";

/// The management API.
pub struct Api {
    router: Router,
    state: Arc<ApiState>,
    metrics: ControlMetrics,
}

/// Returns every route that needs a token, together with its part of the OpenAPI document.
fn routes() -> OpenApiRouter<Arc<ApiState>> {
    let all_routes = tenants::routes()
        .merge(queue::routes())
        .merge(accounts::routes())
        .merge(objects::routes())
        .merge(trials::routes())
        .merge(validation::routes())
        .merge(test_events::routes())
        .merge(events::routes())
        .merge(rejections::routes())
        .merge(erasures::routes())
        .merge(claims::routes())
        .merge(replays::routes())
        .merge(destinations::routes())
        .merge(parked::routes())
        .merge(portal::routes())
        .merge(status::routes())
        .merge(problems::routes())
        .merge(silence::routes())
        .merge(recovery::routes())
        .merge(usage::routes())
        .merge(plugins::routes())
        .merge(audit::routes())
        .merge(platform::routes());
    OpenApiRouter::with_openapi(schema::base_document()).nest(PATH_PREFIX, all_routes)
}

/// Returns the OpenAPI document.
pub fn openapi() -> serde_json::Value {
    schema::complete_document(&routes().into_openapi())
}

impl Api {
    /// Creates the API. It connects to the store when a request needs that.
    pub fn new(
        host: Arc<dyn Host>,
        follower: Follower,
        clock: SharedClock,
        metrics: ControlMetrics,
    ) -> Self {
        let state = Arc::new(ApiState::new(host, follower, clock));
        let unknown_route_message =
            format!("there is no such route\nhint: {PATH_PREFIX}/openapi.json describes the API");
        let router = Router::from(routes())
            .route_layer(middleware::from_fn_with_state(
                Arc::clone(&state),
                guard::guard,
            ))
            .route(
                &format!("{PATH_PREFIX}/openapi.json"),
                get(async || reply::json(StatusCode::OK, &*schema::DOCUMENT)),
            )
            .fallback(async move || ApiError::new(StatusCode::NOT_FOUND, unknown_route_message))
            .method_not_allowed_fallback(async || {
                ApiError::new(
                    StatusCode::METHOD_NOT_ALLOWED,
                    "the route does not have this method",
                )
            })
            .with_state(Arc::clone(&state));
        Self {
            router,
            state,
            metrics,
        }
    }

    /// Responds to a request from the address `peer`.
    pub async fn respond<B>(&self, request: Request<B>, peer: IpAddr) -> Response<ApiBody>
    where
        B: HttpBody<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        self.call(request.map(Body::new), Caller::Client(peer))
            .await
    }

    /// Responds to a request that the console makes for a visitor, whom [`Self::sign_in`] has identified.
    pub async fn respond_as(&self, actor: Actor, request: Request) -> Response<ApiBody> {
        self.call(request, Caller::Console(actor)).await
    }

    async fn call(&self, mut request: Request, caller: Caller) -> Response<ApiBody> {
        request.extensions_mut().insert(caller);
        let Ok(mut response) = self.router.clone().call(request).await;
        let headers = response.headers_mut();
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.insert(
            header::X_CONTENT_TYPE_OPTIONS,
            HeaderValue::from_static("nosniff"),
        );
        self.metrics.count_request(response.status().as_u16());
        response
    }

    /// Returns the URL at which browsers reach the console.
    pub fn console_url(&self) -> String {
        self.state.control.host.console_url()
    }

    /// Returns the name and the logo of the portal.
    pub fn brand(&self) -> Arc<Brand> {
        Arc::clone(&self.state.control.host.settings().brand)
    }

    /// Returns the operations that identify the console's visitors.
    pub fn sign_in(&self) -> SignIn<'_> {
        SignIn(&self.state)
    }

    /// Records which tenants the configuration file has, and revokes the old credentials of any name that has returned to it.
    /// This method blocks.
    pub fn record_file_tenants(&self) -> Result<(), ControlError> {
        self.state.control.record_file_tenants()
    }

    /// Reads which tenants have events in the history, unless that is known. Tenants with other names can then be created
    /// while the history is down. This method blocks.
    pub fn read_history_tenants(&self) {
        self.state.control.read_history_tenants();
    }

    /// Records that a tenant's move with this epoch has finished. Returns `false` if that has failed. This method blocks.
    pub fn finish_move(&self, tenant: &str, epoch: u64) -> bool {
        self.state.control.finish_move(tenant, epoch).is_ok()
    }

    /// Records that the data of a deleted tenant has been removed. This method blocks.
    pub fn finish_deletion(&self, tenant: &str) -> Result<(), ControlError> {
        self.state.control.finish_deletion(tenant)
    }
}
