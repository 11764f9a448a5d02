//! The web console: server-rendered pages on the listener of the management API.
//!
//! ```text
//!  browser ──> routes ──> pages ──> client ──> Api::respond
//!                │          │
//!             session      view
//! ```
//!
//! The console has no access of its own. A page calls the API within this process, on behalf of its visitor,
//! so the API alone decides what a visitor may see and do. Each page exists for all tenants under `/console`, and for one
//! under `/console/tenants/NAME`.
//!
//! | Module | Responsibility |
//! |---|---|
//! | `routes` | The URLs, the static files, and the conversion of a page's result to a response |
//! | `pages` | One module for each section |
//! | `view` | The layout, and the components that pages share. `maud` escapes every value |
//! | `form` | The inputs of a form, and how their values change an object's settings |
//! | `visit`, `fields` | One request: its visitor and tenant, and its query, form or upload |
//! | `session` | The session cookie, and the protection against cross-site requests |
//! | `client`, `model` | Calls to the API, and the envelopes of its responses |

mod client;
mod fields;
mod form;
mod model;
mod pages;
mod routes;
mod session;
mod view;
mod visit;

use std::net::IpAddr;
use std::sync::Arc;

use axum::body::{Bytes, HttpBody};
use axum::http::{HeaderValue, Request, Response, header};
use axum::{BoxError, Router};
use hookgate_api::{Api, ApiBody};
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::ControlMetrics;
use tower_service::Service as _;

/// Allows only this origin's scripts, styles and requests, and no inline ones.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    form-action 'self'; frame-ancestors 'none'; base-uri 'none'";

/// The console, together with the API that it uses.
pub struct Console {
    api: Arc<Api>,
    router: Router,
    metrics: ControlMetrics,
}

impl Console {
    /// Creates the console.
    pub fn new(api: Arc<Api>, clock: SharedClock, metrics: ControlMetrics) -> Self {
        Self {
            router: routes::build_router(&api, clock),
            api,
            metrics,
        }
    }

    /// Responds to a request from the address `peer`. Any path other than `/` and `/console` belongs to the API.
    pub async fn respond<B>(&self, mut request: Request<B>, peer: IpAddr) -> Response<ApiBody>
    where
        B: HttpBody<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        if !matches!(request.uri().path().split('/').nth(1), Some("" | "console")) {
            return self.api.respond(request, peer).await;
        }
        let path_and_query = request.uri().path_and_query().map(ToString::to_string);
        request
            .extensions_mut()
            .insert(routes::FullTarget(path_and_query.unwrap_or_default()));
        request.extensions_mut().insert(peer);
        request
            .extensions_mut()
            .insert(session::ConsoleUrl(self.api.console_url()));
        let Ok(mut response) = self.router.clone().call(request).await;
        for (name, value) in [
            (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
            (header::CACHE_CONTROL, "no-store"),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            // With `no-referrer`, a form would have the origin `null`.
            (header::REFERRER_POLICY, "same-origin"),
        ] {
            response
                .headers_mut()
                .entry(name)
                .or_insert(HeaderValue::from_static(value));
        }
        self.metrics.count_page(response.status().as_u16());
        response
    }
}
