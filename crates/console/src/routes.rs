//! Maps URLs to pages, and converts a page's result to a response.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use axum::extract::{FromRequestParts as _, RawPathParams, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{MethodFilter, MethodRouter, get, on, post};
use axum::{Router, body::Body};
use hookgate_control::{Api, Brand, Role, Tenant};
use hookgate_process::clock::SharedClock;

use crate::client::{ApiClient, Problem, Result};
use crate::fields::Fields;
use crate::pages::destination_form::DestinationForm;
use crate::pages::editor::{self, ObjectForm};
use crate::pages::routing::RouteForm;
use crate::pages::source_form::{self, SourceForm};
use crate::pages::{
    accounts, audit, destinations, event, events, limits, overview, parked, parked_list, plugins,
    portal_links, preview, recovery, rejections, replays, routing, sign_in, source, sources,
    tenant, tenants, tokens,
};
use crate::session;
use crate::view::layout::{self, Frame, Reply};
use crate::visit::{Visit, link, with_query};

/// Keeps an SVG logo from running scripts or loading anything, also if it is opened as a page.
const LOGO_POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'; sandbox";

struct PageState {
    api: Arc<Api>,
    clock: SharedClock,
}

type Routes = Router<Arc<PageState>>;

fn editor_route<F: ObjectForm>() -> MethodRouter<Arc<PageState>> {
    get_route(editor::show::<F>).merge(post_route(editor::submit::<F>))
}

/// The pages that exist for all tenants, and for one.
fn shared_pages() -> Routes {
    Router::new()
        .route("/", get_route(overview::show))
        .route("/events", get_route(events::list))
        .route("/deliveries/{object}", get_route(event::show))
        .route("/deliveries/{object}/payload", get_route(event::download))
        .route("/rejections", get_route(rejections::list))
        .route("/rejections/{object}", get_route(rejections::show))
        .route("/destinations", get_route(destinations::list))
        .route(
            "/destinations/{object}",
            get_route(destinations::show).merge(post_route(destinations::change)),
        )
        .route(
            "/accounts",
            get_route(accounts::list).merge(post_route(accounts::change)),
        )
        .route(
            "/parked",
            get_route(parked_list::list).merge(post_route(parked_list::retry)),
        )
        .route(
            "/replays",
            get_route(replays::list).merge(post_route(replays::create)),
        )
        .route("/replays/new", get_route(replays::preview))
        .route(
            "/replays/{object}",
            get_route(replays::show).merge(post_route(replays::cancel)),
        )
        .route(
            "/tokens",
            get_route(tokens::list).merge(post_route(tokens::revoke)),
        )
        .route(
            "/new-token",
            get_route(tokens::show_new).merge(post_route(tokens::create)),
        )
        .route("/audit", get_route(audit::list))
}

/// An object may have the name `new`, so the forms that add one are beside their lists.
fn tenant_pages() -> Routes {
    shared_pages()
        .route("/deliveries/{object}/preview", get_route(preview::show))
        .route("/sources", get_route(sources::list))
        .route(
            "/new-source",
            get_route(source_form::choose_provider).merge(post_route(editor::submit::<SourceForm>)),
        )
        .route(
            "/sources/{object}",
            get_route(source::show).merge(post_route(source::send_test_event)),
        )
        .route("/sources/{object}/recovery", post_route(recovery::start))
        .route("/sources/{object}/edit", editor_route::<SourceForm>())
        .route(
            "/sources/{object}/rotate",
            get_route(source_form::show_rotation).merge(post_route(source_form::rotate)),
        )
        .route(
            "/accounts/replay",
            get_route(accounts::show_replay).merge(post_route(accounts::replay)),
        )
        .route("/new-destination", editor_route::<DestinationForm>())
        .route(
            "/destinations/{object}/edit",
            editor_route::<DestinationForm>(),
        )
        .route("/routes", get_route(routing::list))
        .route("/new-route", editor_route::<RouteForm>())
        .route("/routes/{object}/edit", editor_route::<RouteForm>())
        .route(
            "/parked/key",
            get_route(parked::show).merge(post_route(parked::change)),
        )
        .route(
            "/limits",
            get_route(limits::show).merge(post_route(limits::save)),
        )
        .route(
            "/portal-links",
            get_route(portal_links::show).merge(post_route(portal_links::change)),
        )
        .route(
            "/settings",
            get_route(tenant::show).merge(post_route(tenant::change)),
        )
}

pub(crate) fn build_router(api: &Arc<Api>, clock: SharedClock) -> Router {
    let redirect_to_console = get(async || Redirect::to("/console"));
    Router::new()
        .nest("/console/tenants/{tenant}", tenant_pages())
        .nest("/console", shared_pages())
        .route("/", redirect_to_console.clone())
        .route("/console/", redirect_to_console)
        .route("/console/tenants", get_route(tenants::list))
        .route(
            "/console/new-tenant",
            get_route(tenant::show_new).merge(post_route(tenant::create)),
        )
        .route(
            "/console/plugins",
            get_route(plugins::list).merge(post_route(plugins::upload)),
        )
        .route(
            "/console/plugins/{object}",
            get_route(plugins::show).merge(post_route(plugins::change)),
        )
        .with_state(Arc::new(PageState {
            api: Arc::clone(api),
            clock,
        }))
        .route("/console/sign-in", get(sign_in::show).post(sign_in::submit))
        .route("/console/sign-out", post(sign_in::sign_out))
        .route(
            "/console/tenants/{tenant}/portal",
            get(sign_in::show_link).post(sign_in::open_link),
        )
        .route(layout::LOGO_URL, get(logo))
        .fallback(unknown_page)
        .with_state(Arc::clone(api))
        .route(
            "/console/assets/console.css",
            asset_route("text/css", include_str!("../assets/console.css")),
        )
        .route(
            "/console/assets/console.js",
            asset_route("text/javascript", include_str!("../assets/console.js")),
        )
        .route(
            "/console/assets/icon.svg",
            asset_route("image/svg+xml", include_str!("../assets/icon.svg")),
        )
        .route(
            "/console/assets/blank.svg",
            asset_route("image/svg+xml", include_str!("../assets/blank.svg")),
        )
}

/// Responds with a file that browsers revalidate, so that they notice an upgrade or a reload.
fn file_response(request: &HeaderMap, media_type: &str, content: &[u8]) -> Response {
    let mut hasher = DefaultHasher::new();
    content.hash(&mut hasher);
    let tag = format!("\"{:x}\"", hasher.finish());
    let is_known = request
        .get(header::IF_NONE_MATCH)
        .is_some_and(|known| *known == tag);
    let headers = [
        (header::CONTENT_TYPE, media_type),
        (header::CACHE_CONTROL, "no-cache"),
        (header::ETAG, &tag),
    ];
    if is_known {
        (StatusCode::NOT_MODIFIED, headers).into_response()
    } else {
        (headers, content.to_vec()).into_response()
    }
}

fn asset_route(media_type: &'static str, text: &'static str) -> MethodRouter {
    get(async move |request: HeaderMap| file_response(&request, media_type, text.as_bytes()))
}

async fn logo(State(api): State<Arc<Api>>, request: HeaderMap) -> Response {
    let brand = api.brand();
    let Some(logo) = &brand.logo else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let headers = [
        (header::CONTENT_SECURITY_POLICY, LOGO_POLICY),
        (header::CONTENT_DISPOSITION, "attachment"),
    ];
    (
        headers,
        file_response(&request, logo.media_type, &logo.content),
    )
        .into_response()
}

async fn unknown_page(State(api): State<Arc<Api>>) -> Response {
    layout::sessionless_problem_page(&Problem::not_found("page"), &api.brand())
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

fn get_route(handler: impl PageHandler) -> MethodRouter<Arc<PageState>> {
    route(MethodFilter::GET, handler)
}

fn post_route(handler: impl PageHandler) -> MethodRouter<Arc<PageState>> {
    route(MethodFilter::POST, handler)
}

fn route(method: MethodFilter, handler: impl PageHandler) -> MethodRouter<Arc<PageState>> {
    on(
        method,
        move |State(state): State<Arc<PageState>>, request: Request| async move {
            let (mut parts, body) = request.into_parts();
            let visit = match start_visit(&state, &mut parts, body).await {
                Ok(visit) => Arc::new(visit),
                Err(problem) if problem.status() == StatusCode::UNAUTHORIZED => {
                    return redirect_to_sign_in(&parts);
                }
                Err(problem) => {
                    return layout::sessionless_problem_page(&problem, &state.api.brand());
                }
            };
            // A nested router sees only the rest of the path.
            let path_in_console = parts.uri.path().trim_start_matches("/console");
            let section = path_in_console.split('/').nth(1).unwrap_or_default();
            if let (None, Some(actor_tenant), "") = (&visit.tenant, &visit.actor().tenant, section)
            {
                return Redirect::to(&link(Some(actor_tenant), "")).into_response();
            }
            let (reply, display_name) =
                tokio::join!(handler(Arc::clone(&visit)), display_name(&visit));
            let brand = if visit.is_operator() {
                Arc::new(Brand::default())
            } else {
                state.api.brand()
            };
            let frame = Frame {
                section,
                display_name: display_name.as_deref(),
                brand: &brand,
            };
            layout::respond(&visit, &frame, reply)
        },
    )
}

/// Returns the display name of the tenant in the URL. The page itself reports any problem with reading the tenant.
async fn display_name(visit: &Visit) -> Option<String> {
    visit.tenant.as_ref()?;
    visit.get::<Tenant>("").await.ok()?.display_name
}

async fn start_visit(state: &PageState, request: &mut Parts, body: Body) -> Result<Visit> {
    let (actor, has_session) = session::identify(&state.api, request).await?;
    let fields = match actor.role {
        Role::Admin => Fields::read_with_file(request, body).await?,
        Role::Viewer | Role::Tenant => Fields::read(request, body).await?,
    };
    let names = RawPathParams::from_request_parts(request, &())
        .await
        .map_err(|_| Problem::not_found("page"))?;
    let name = |wanted| {
        names
            .iter()
            .find_map(|(key, name)| (key == wanted).then(|| name.to_owned()))
    };
    Ok(Visit {
        client: ApiClient {
            api: Arc::clone(&state.api),
            actor,
        },
        has_session,
        tenant: name("tenant"),
        object: name("object").unwrap_or_default(),
        fields,
        now: state.clock.wall_ms(),
    })
}

/// The original URL, which nested routers shorten.
#[derive(Clone)]
pub(crate) struct FullTarget(pub String);

/// Also removes the cookie of a session that has ended.
fn redirect_to_sign_in(request: &Parts) -> Response {
    let target = request
        .extensions
        .get::<FullTarget>()
        .filter(|_| request.method.is_safe());
    let next = Vec::from_iter(target.map(|target| ("next", &target.0)));
    let mut response = Redirect::to(&with_query("/console/sign-in", &next)).into_response();
    if request.headers.contains_key(header::COOKIE) {
        response.headers_mut().extend(
            session::expired_cookie()
                .parse()
                .ok()
                .map(|value| (header::SET_COOKIE, value)),
        );
    }
    response
}
