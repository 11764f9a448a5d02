//! The HTTP interface under `/api/v1`. Handlers only convert requests and responses, and `guard` runs before all of them.

mod delivery;
mod events;
mod extract;
mod guard;
mod objects;
mod permits;
mod platform;
mod plugins;
mod replays;
mod reply;
mod schema;
mod scoped;
mod state;
mod status;
mod tenants;
mod throttle;

use std::net::IpAddr;
use std::sync::Arc;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::Request;
use axum::http::{HeaderValue, Response, StatusCode, header};
use axum::routing::get;
use axum::{BoxError, Router, middleware};
use hookgate_process::clock::SharedClock;
use tower_service::Service as _;
use utoipa_axum::router::OpenApiRouter;

use crate::error::ControlError;
use crate::follower::Follower;
use crate::host::Host;
use crate::metrics::ControlMetrics;
use crate::problem::ApiError;
use guard::Peer;
use state::ApiState;

/// The body of a response.
pub type ApiBody = Body;

/// The start of every path.
const PREFIX: &str = "/api/v1";

/// The management API.
pub struct Api {
    router: Router,
    state: Arc<ApiState>,
    metrics: ControlMetrics,
}

/// Returns every route that needs a token, together with its part of the OpenAPI document.
fn routes() -> OpenApiRouter<Arc<ApiState>> {
    let all = tenants::routes()
        .merge(objects::routes())
        .merge(events::routes())
        .merge(replays::routes())
        .merge(delivery::routes())
        .merge(status::routes())
        .merge(plugins::routes())
        .merge(platform::routes());
    OpenApiRouter::with_openapi(schema::base()).nest(PREFIX, all)
}

/// Returns the OpenAPI document.
pub fn openapi() -> serde_json::Value {
    schema::complete(&routes().into_openapi())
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
        let unknown =
            format!("there is no such route\nhint: {PREFIX}/openapi.json describes the API");
        let router = Router::from(routes())
            .route_layer(middleware::from_fn_with_state(
                Arc::clone(&state),
                guard::guard,
            ))
            .route(
                &format!("{PREFIX}/openapi.json"),
                get(async || reply::json(StatusCode::OK, &*schema::DOCUMENT)),
            )
            .fallback(async move || ApiError::new(StatusCode::NOT_FOUND, unknown))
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
    pub async fn respond<B>(&self, mut request: Request<B>, peer: IpAddr) -> Response<ApiBody>
    where
        B: HttpBody<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        request.extensions_mut().insert(Peer(peer));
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

    /// Encrypts a value that a browser keeps, under `api.encryption_keys`. The result is safe in a cookie.
    pub fn encrypt(&self, purpose: &str, plain: &str) -> Result<String, ControlError> {
        let keys = &self.state.control.host.settings().keys;
        keys.encrypt_text(&format!("//{purpose}"), plain)
    }

    /// Reverses [`Self::encrypt`]. Returns `None` if the text was changed, or its key has been removed.
    pub fn decrypt(&self, purpose: &str, text: &str) -> Option<String> {
        let keys = &self.state.control.host.settings().keys;
        keys.decrypt_text(&format!("//{purpose}"), text)
    }

    /// Records that the data of a deleted tenant has been removed. This method blocks.
    pub fn finish_deletion(&self, tenant: &str) -> Result<(), ControlError> {
        self.state.control.finish_deletion(tenant)
    }
}
