//! Maps URLs to pages, and converts a page's result to a response.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{FromRequestParts as _, RawPathParams, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{MethodFilter, MethodRouter, get, on, post};
use axum::{Router, body::Body};

use crate::client::{ApiClient, Problem, Result};
use crate::pages::{
    destinations, event, events, overview, parked, rejections, replays, sign_in, sources, tenants,
};
use crate::session::Sessions;
use crate::view::layout::{self, Reply};
use crate::visit::{Fields, Visit, link, with_query};

type Routes = Router<Arc<Sessions>>;

pub(crate) fn all() -> Routes {
    let shared = Router::new()
        .route("/", show(overview::show))
        .route("/events", show(events::list))
        .route("/deliveries/{object}", show(event::show))
        .route("/deliveries/{object}/payload", show(event::download))
        .route("/rejections", show(rejections::list))
        .route("/destinations", show(destinations::list))
        .route("/parked", show(parked::list));
    let of_tenant = Router::new()
        .route("/sources", show(sources::list))
        .route(
            "/destinations/{object}",
            show(destinations::show).merge(act(destinations::change)),
        )
        .route("/parked/key", show(parked::show).merge(act(parked::change)))
        .route("/replays", show(replays::list).merge(act(replays::create)))
        .route("/replays/new", show(replays::preview))
        .route(
            "/replays/{object}",
            show(replays::show).merge(act(replays::cancel)),
        );
    let home = get(async || Redirect::to("/console"));
    Router::new()
        .nest("/console/tenants/{tenant}", shared.clone().merge(of_tenant))
        .nest("/console", shared)
        .route("/", home.clone())
        .route("/console/", home)
        .route("/console/tenants", show(tenants::list))
        .route("/console/sign-in", get(sign_in::show).post(sign_in::submit))
        .route("/console/sign-out", post(sign_in::sign_out))
        .route(
            "/console/assets/console.css",
            asset("text/css", include_str!("../assets/console.css")),
        )
        .route(
            "/console/assets/console.js",
            asset("text/javascript", include_str!("../assets/console.js")),
        )
        .route(
            "/console/assets/icon.svg",
            asset("image/svg+xml", include_str!("../assets/icon.svg")),
        )
        .fallback(async || layout::bare_problem(&Problem::not_found("page")))
}

/// Serves a file that browsers revalidate, so that they notice an upgrade.
fn asset(media_type: &'static str, text: &'static str) -> MethodRouter<Arc<Sessions>> {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    let tag = format!("\"{:x}\"", hasher.finish());
    get(async move |request: HeaderMap| {
        let is_known = request
            .get(header::IF_NONE_MATCH)
            .is_some_and(|known| *known == tag);
        let headers = [
            (header::CONTENT_TYPE, media_type),
            (header::CACHE_CONTROL, "no-cache"),
            (header::ETAG, &tag),
        ];
        match is_known {
            true => (StatusCode::NOT_MODIFIED, headers).into_response(),
            false => (headers, text).into_response(),
        }
    })
}

/// A function that builds a page, or handles a form.
trait PageHandler: Fn(Arc<Visit>) -> Self::Future + Copy + Send + Sync + 'static {
    type Future: Future<Output = Result<Reply>> + Send;
}

impl<H, F> PageHandler for H
where
    H: Fn(Arc<Visit>) -> F + Copy + Send + Sync + 'static,
    F: Future<Output = Result<Reply>> + Send,
{
    type Future = F;
}

fn show(handler: impl PageHandler) -> MethodRouter<Arc<Sessions>> {
    route(MethodFilter::GET, handler)
}

fn act(handler: impl PageHandler) -> MethodRouter<Arc<Sessions>> {
    route(MethodFilter::POST, handler)
}

fn route(method: MethodFilter, handler: impl PageHandler) -> MethodRouter<Arc<Sessions>> {
    on(
        method,
        move |State(sessions): State<Arc<Sessions>>, request: Request| async move {
            let (mut parts, body) = request.into_parts();
            let visit = match start_visit(&sessions, &mut parts, body).await {
                Ok(visit) => Arc::new(visit),
                Err(problem) if problem.status() == StatusCode::UNAUTHORIZED => {
                    return to_sign_in(&parts);
                }
                Err(problem) => return layout::bare_problem(&problem),
            };
            // A nested router sees only the rest of the path.
            let rest = parts.uri.path().trim_start_matches("/console");
            let section = rest.split('/').nth(1).unwrap_or_default();
            if let (None, Some(own), "") = (&visit.tenant, &visit.actor.tenant, section) {
                return Redirect::to(&link(Some(own), "")).into_response();
            }
            let reply = handler(Arc::clone(&visit)).await;
            layout::respond(&visit, section, reply)
        },
    )
}

async fn start_visit(sessions: &Sessions, request: &mut Parts, body: Body) -> Result<Visit> {
    let fields = Fields::read(request, body).await?;
    let session = sessions
        .token(&request.headers)
        .zip(request.extensions.get::<IpAddr>().copied());
    let (token, peer) =
        session.ok_or_else(|| Problem::new(StatusCode::UNAUTHORIZED, "there is no session"))?;
    let names = RawPathParams::from_request_parts(request, &())
        .await
        .map_err(|_| Problem::not_found("page"))?;
    let name = |wanted| {
        names
            .iter()
            .find_map(|(key, name)| (key == wanted).then(|| name.to_owned()))
    };
    let client = ApiClient {
        api: Arc::clone(&sessions.api),
        token,
        peer,
    };
    Ok(Visit {
        actor: client.get("/whoami").await?,
        client,
        tenant: name("tenant"),
        object: name("object").unwrap_or_default(),
        fields,
        now: sessions.clock.wall_ms(),
    })
}

/// The original URL, which nested routers shorten.
#[derive(Clone)]
pub(crate) struct FullTarget(pub String);

/// Removes the cookie too, because each use of a revoked token counts as a failed login.
fn to_sign_in(request: &Parts) -> Response {
    let target = request
        .extensions
        .get::<FullTarget>()
        .filter(|_| request.method.is_safe());
    let next = Vec::from_iter(target.map(|target| ("next", &target.0)));
    let mut response = Redirect::to(&with_query("/console/sign-in", &next)).into_response();
    if request.headers.contains_key(header::COOKIE) {
        response.headers_mut().extend(
            Sessions::end()
                .parse()
                .ok()
                .map(|value| (header::SET_COOKIE, value)),
        );
    }
    response
}
