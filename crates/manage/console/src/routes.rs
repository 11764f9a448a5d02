//! Maps URLs to pages, and converts a page's result to a response.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{FromRequestParts as _, RawPathParams, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{MethodFilter, MethodRouter, get, on, post};
use hookgate_api::{Actor, Api, Brand, Role, Tenant};
use hookgate_process::clock::SharedClock;

use crate::client::{ApiClient, Problem, Result};
use crate::fields::Fields;
use crate::pages::destination_form::DestinationForm;
use crate::pages::editor::{self, ObjectForm};
use crate::pages::routing::RouteForm;
use crate::pages::source_form::{self, SourceForm};
use crate::pages::{
    accounts, audit, destinations, event, events, limits, overview, parked, parked_list,
    parked_retry, plugins, portal_links, preview, recovery, rejections, replays, routing, sign_in,
    source, sources, tenant, tenants, tokens,
};
use crate::session;
use crate::view::layout::{self, Frame, Reply};
use crate::view::message::Message;
use crate::visit::{Visit, is_console_path, link};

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
            get_route(parked_list::list).merge(post_route(parked_retry::submit)),
        )
        .route("/parked/retry", get_route(parked_retry::ask))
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
        .route("/audit/export", get_route(audit::export))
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
        move |State(state): State<Arc<PageState>>, request: Request| serve(state, handler, request),
    )
}

async fn serve(state: Arc<PageState>, handler: impl PageHandler, request: Request) -> Response {
    let (mut parts, body) = request.into_parts();
    let target = parts
        .extensions
        .get::<FullTarget>()
        .map(|target| target.0.clone())
        .unwrap_or_default();
    let identity = match session::identify(&state.api, &parts).await {
        Ok(identity) => identity,
        Err(problem) if problem.status() == StatusCode::UNAUTHORIZED => {
            return sign_in::require(&state.api, &target, &parts, body).await;
        }
        Err(problem) if session::session_cookie_value(&parts.headers).is_some() => {
            return layout::unusable_session_page(&problem, &state.api.brand());
        }
        Err(problem) => return layout::sessionless_problem_page(&problem, &state.api.brand()),
    };
    let visit = match start_visit(&state, identity, &mut parts, body).await {
        Ok(visit) => Arc::new(visit),
        Err(problem) => return layout::sessionless_problem_page(&problem, &state.api.brand()),
    };
    // A nested router sees only the rest of the path.
    let path_in_console = parts.uri.path().trim_start_matches("/console");
    let section = path_in_console.split('/').nth(1).unwrap_or_default();
    if let (None, Some(actor_tenant), "") = (&visit.tenant, &visit.actor().tenant, section) {
        return Redirect::to(&link(Some(actor_tenant), "")).into_response();
    }
    let (reply, tenant) = tokio::join!(handler(Arc::clone(&visit)), current_tenant(&visit));
    let is_form = !parts.method.is_safe();
    let reply = match (reply, &tenant) {
        (Err(problem), _) if is_form => return_to_form(problem, &parts.headers),
        (_, Some(tenant)) if tenant.state.is_deleted() && !is_form && section != "audit" => {
            tenant::deleted_page(&visit, tenant).into()
        }
        (reply, _) => reply,
    };
    let brand = if visit.is_operator() {
        Arc::new(Brand::default())
    } else {
        state.api.brand()
    };
    let message = (!is_form).then(|| Message::take(&target, &visit.client, &parts.headers));
    let (message, removal) = message.flatten().unzip();
    let frame = Frame {
        section,
        display_name: tenant
            .as_ref()
            .and_then(|tenant| tenant.display_name.as_deref()),
        brand: &brand,
        message: message.as_ref(),
    };
    let response = layout::respond(&visit, &parts.headers, &frame, reply);
    (
        removal.map(|cookie| [(header::SET_COOKIE, cookie)]),
        response,
    )
        .into_response()
}

/// Shows an ordinary rejection on the page whose form has caused it.
fn return_to_form(problem: Problem, headers: &HeaderMap) -> Result<Reply> {
    let is_ordinary = matches!(
        problem.status(),
        StatusCode::CONFLICT | StatusCode::PRECONDITION_FAILED | StatusCode::UNPROCESSABLE_ENTITY
    );
    let referrer = headers
        .get(header::REFERER)
        .and_then(|url| Uri::try_from(url.as_bytes()).ok());
    let page = referrer.and_then(|url| Some(url.path_and_query()?.to_string()));
    match page.filter(|page| is_ordinary && is_console_path(page)) {
        Some(page) => Ok(Reply::Result(page, Message::failed(&problem))),
        None => Err(problem),
    }
}

/// Returns the tenant in the URL. The page itself reports any problem with reading it.
async fn current_tenant(visit: &Visit) -> Option<Tenant> {
    visit.tenant.as_ref()?;
    visit.get("").await.ok()
}

async fn start_visit(
    state: &PageState,
    (actor, has_session): (Actor, bool),
    request: &mut Parts,
    body: Body,
) -> Result<Visit> {
    let fields = match actor.role {
        Role::Admin => Fields::read_with_file(request, body).await?,
        Role::Viewer | Role::Tenant => Fields::read(request, body).await?,
    };
    let fields = if request.method.is_safe() {
        fields
    } else {
        fields.or_kept_form()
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
