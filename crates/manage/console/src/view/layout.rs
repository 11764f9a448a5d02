//! Puts a page into the frame that all pages share, and converts it to a response.

use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use hookgate_api::{Brand, Timestamp};
use maud::{DOCTYPE, Markup, Render, html};

use crate::client::{Problem, Result};
use crate::view::format::time;
use crate::view::message::Message;
use crate::visit::{Visit, link};

/// The pages on which the sidebar has a section.
#[derive(Clone, Copy)]
enum Shown {
    Always,
    ForOneTenant,
    ForAllTenants,
    /// For one tenant, and only to an admin.
    ToAdmin,
    /// To admins and viewers.
    ToOperators,
}

/// The path and the label of each section.
const SECTIONS: [(&str, &str, Shown); 16] = [
    ("", "Overview", Shown::Always),
    ("events", "Events", Shown::Always),
    ("rejections", "Rejections", Shown::Always),
    ("sources", "Sources", Shown::ForOneTenant),
    ("accounts", "Accounts", Shown::ToOperators),
    ("destinations", "Destinations", Shown::Always),
    ("routes", "Routes", Shown::ForOneTenant),
    ("parked", "Parked keys", Shown::Always),
    ("replays", "Replays", Shown::Always),
    ("limits", "Limits", Shown::ForOneTenant),
    ("portal-links", "Portal links", Shown::ToAdmin),
    ("settings", "Settings", Shown::ToAdmin),
    ("tenants", "Tenants", Shown::ForAllTenants),
    ("plugins", "Plugins", Shown::ForAllTenants),
    ("tokens", "Tokens", Shown::ToOperators),
    ("audit", "Audit log", Shown::ToOperators),
];

/// The URL of the image of `api.portal_logo`.
pub(crate) const LOGO_URL: &str = "/console/assets/logo";

/// The parts of the frame that differ between pages.
pub(crate) struct Frame<'a> {
    /// The first segment of the path after the tenant.
    pub section: &'a str,
    /// The display name of the tenant in the URL.
    pub display_name: Option<&'a str>,
    pub brand: &'a Brand,
    /// The result of the form that has led here.
    pub message: Option<&'a Message>,
}

pub(crate) struct Page {
    pub title: String,
    /// The links and buttons beside the title.
    pub actions: Markup,
    pub body: Markup,
    pub status: StatusCode,
}

/// The result of a page's handler.
pub(crate) enum Reply {
    Page(Page),
    Redirect(String),
    /// Leads to a page, which shows the result of a form.
    Result(String, Message),
    /// A file's name and its content.
    Download(String, Vec<u8>),
}

impl Page {
    pub fn new(title: impl Into<String>, body: Markup) -> Self {
        Self {
            title: title.into(),
            actions: Markup::default(),
            body,
            status: StatusCode::OK,
        }
    }

    pub fn with_actions(self, actions: Markup) -> Self {
        Self { actions, ..self }
    }

    /// Takes the status of the call on which the page's content depends.
    pub fn with_status_of<T>(self, result: &Result<T>) -> Self {
        self.with_problem(result.as_ref().err())
    }

    /// Takes the status of a problem that the page shows.
    pub fn with_problem(self, problem: Option<&Problem>) -> Self {
        Self {
            status: problem.map_or(self.status, Problem::status),
            ..self
        }
    }

    fn from_problem(problem: &Problem) -> Self {
        let title = match problem.status() {
            StatusCode::NOT_FOUND => "Not found",
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => "Not allowed",
            StatusCode::TOO_MANY_REQUESTS => "Too many requests",
            status if status.is_server_error() => "Not available now",
            _ => "This is not possible",
        };
        let body = html! { (problem) p { a href="/console" { "Go to the overview" } } };
        Self {
            status: problem.status(),
            ..Self::new(title, body)
        }
    }
}

impl From<Page> for Result<Reply> {
    fn from(page: Page) -> Self {
        Ok(Reply::Page(page))
    }
}

fn brand_name(brand: &Brand) -> &str {
    brand.name.as_deref().unwrap_or("Hookgate")
}

/// Hookgate's logo is not shown beside another name.
fn logo_url(brand: &Brand) -> Option<&'static str> {
    match (&brand.logo, &brand.name) {
        (Some(_), _) => Some(LOGO_URL),
        (None, Some(_)) => None,
        (None, None) => Some("/console/assets/icon.svg"),
    }
}

fn html_response(status: StatusCode, title: &str, brand: &Brand, body: impl Render) -> Response {
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · " (brand_name(brand)) }
                // Without this element, browsers would request `/favicon.ico`.
                link rel="icon" href=(logo_url(brand).unwrap_or("/console/assets/blank.svg"));
                link rel="stylesheet" href="/console/assets/console.css";
                script defer src="/console/assets/console.js" {}
            }
            (body)
        }
    };
    (
        status,
        [(header::CONTENT_TYPE, "text/html; charset=utf-8")],
        markup.into_string(),
    )
        .into_response()
}

fn home_link(brand: &Brand) -> Markup {
    html! { a.brand href="/console" { @if let Some(url) = logo_url(brand) { img src=(url) alt="" height="22"; } bdi { (brand_name(brand)) } } }
}

/// Responds with a page that needs no session.
pub(crate) fn sessionless_page(page: &Page, brand: &Brand) -> Response {
    let body =
        html! { body.bare { main.card { (home_link(brand)) h1 { (page.title) } (page.body) } } };
    html_response(page.status, &page.title, brand, body)
}

pub(crate) fn sessionless_problem_page(problem: &Problem, brand: &Brand) -> Response {
    sessionless_page(&Page::from_problem(problem), brand)
}

/// Like [`sessionless_problem_page`], for a browser that has a session which the problem keeps it from using.
pub(crate) fn unusable_session_page(problem: &Problem, brand: &Brand) -> Response {
    let page = Page::from_problem(problem);
    let body = html! { (problem) form method="post" action="/console/sign-out" { button.button { "Sign out" } } };
    sessionless_page(&Page { body, ..page }, brand)
}

fn sidebar(visit: &Visit, frame: &Frame<'_>) -> Markup {
    // A tenant's token always gets its own links, also on the error page for another tenant's URL.
    let tenant = visit.actor().tenant.as_deref().or(visit.tenant.as_deref());
    let section = match frame.section.strip_prefix("new-") {
        Some(noun) => format!("{noun}s"),
        None => frame.section.replace("deliveries", "events"),
    };
    let is_shown = |shown| match shown {
        Shown::Always => true,
        Shown::ForOneTenant => tenant.is_some(),
        Shown::ForAllTenants => tenant.is_none(),
        Shown::ToAdmin => tenant.is_some() && visit.is_admin(),
        Shown::ToOperators => visit.is_operator(),
    };
    html! {
        header.sidebar {
            (home_link(frame.brand))
            div.scope {
                strong title=[tenant] { bdi { (frame.display_name.or(tenant).unwrap_or("All tenants")) } }
                @if visit.is_operator() && tenant.is_some() { a href="/console/tenants" { "Switch" } }
            }
            nav aria-label="Sections" {
                @for (path, label, _) in SECTIONS.iter().filter(|(.., shown)| is_shown(*shown)) {
                    a href=(link(tenant, format!("/{path}").trim_end_matches('/'))) aria-current=[(*path == section).then_some("page")] { (label) }
                }
            }
            form.account method="post" action="/console/sign-out" {
                span { bdi { (visit.actor().name) } small { (visit.actor().role.name()) } }
                @if visit.has_session { button.button { "Sign out" } }
            }
        }
    }
}

/// `headers` are those of the request.
pub(crate) fn respond(
    visit: &Visit,
    headers: &HeaderMap,
    frame: &Frame<'_>,
    reply: Result<Reply>,
) -> Response {
    let page = match reply {
        Ok(Reply::Page(page)) => page,
        Ok(Reply::Redirect(url)) => return Redirect::to(&url).into_response(),
        Ok(Reply::Result(url, message)) => {
            let cookie = message.into_cookie(&url, &visit.client, headers);
            return (
                cookie.map(|cookie| [(header::SET_COOKIE, cookie)]),
                Redirect::to(&url),
            )
                .into_response();
        }
        Ok(Reply::Download(name, content)) => {
            let disposition = format!("attachment; filename=\"{name}\"");
            let headers = [
                (header::CONTENT_TYPE, "application/octet-stream"),
                (header::CONTENT_DISPOSITION, &disposition),
            ];
            return (headers, content).into_response();
        }
        Err(problem) => Page::from_problem(&problem),
    };
    let body = html! {
        body {
            a.skip href="#content" { "Skip to the content" }
            (sidebar(visit, frame))
            main #content {
                div.title { h1 { (page.title) } div.actions { (page.actions) } }
                div #stale .notice.warn role="status" hidden { "This page cannot be updated now. It keeps trying." }
                @if let Some(message) = frame.message { (message) }
                (page.body)
                p #shown-at .muted data-live { "As of " (time(Timestamp(visit.now))) " UTC" }
            }
        }
    };
    html_response(page.status, &page.title, frame.brand, body)
}
