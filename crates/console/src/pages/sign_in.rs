//! Starts and ends sessions.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use maud::html;

use crate::client::{ApiClient, Problem, Result};
use crate::model::Actor;
use crate::session::Sessions;
use crate::view::layout::{self, Page};
use crate::visit::Fields;

/// Returns the page to show after signing in, which must be one of the console's.
fn next_page(fields: &Result<Fields>) -> &str {
    let next = fields.as_ref().ok().and_then(|fields| fields.get("next"));
    let is_own = |url: &&str| {
        url.starts_with("/console")
            && !url.contains("/.")
            && url.bytes().all(|byte| byte.is_ascii_graphic())
    };
    next.filter(is_own).unwrap_or("/console")
}

fn form(next: &str, result: &Result<()>) -> Response {
    let body = html! {
        @if let Err(problem) = result { (problem) }
        form.stack method="post" action="/console/sign-in" {
            input type="hidden" name="next" value=(next);
            label { span { "Token" } input #token type="password" name="token" required autofocus autocomplete="current-password"; }
            button.button.primary { "Sign in" }
        }
        p.muted { "Use a token of the management API. " code { "hookgate init" } " writes the first one to " code { "admin.key" } "." }
    };
    layout::bare(&Page::new("Sign in", body).with_status_of(result))
}

pub(crate) async fn show(request: Request) -> Response {
    let (parts, body) = request.into_parts();
    form(next_page(&Fields::read(&parts, body).await), &Ok(()))
}

pub(crate) async fn submit(
    State(sessions): State<Arc<Sessions>>,
    Extension(peer): Extension<IpAddr>,
    request: Request,
) -> Response {
    let (parts, body) = request.into_parts();
    let fields = Fields::read(&parts, body).await;
    let cookie = async {
        // A token that was copied from a file may start with a byte order mark.
        let token = fields
            .as_ref()
            .map_err(Clone::clone)?
            .get("token")
            .unwrap_or_default()
            .trim_start_matches('\u{feff}');
        let client = ApiClient {
            api: Arc::clone(&sessions.api),
            token: token.to_owned(),
            peer,
        };
        match client.get::<Actor>("/whoami").await {
            Ok(_) => sessions.start(token, &parts.headers),
            Err(problem) if problem.status == 401 => Err(Problem::new(
                StatusCode::FORBIDDEN,
                "the token is unknown, revoked or expired",
            )),
            Err(problem) => Err(problem),
        }
    };
    match cookie.await {
        Ok(cookie) => (
            [(header::SET_COOKIE, cookie)],
            Redirect::to(next_page(&fields)),
        )
            .into_response(),
        Err(problem) => form(next_page(&fields), &Err(problem)),
    }
}

pub(crate) async fn sign_out(request: Request) -> Response {
    let (parts, body) = request.into_parts();
    match Fields::read(&parts, body).await {
        Ok(_) => (
            [(header::SET_COOKIE, Sessions::end())],
            Redirect::to("/console/sign-in"),
        )
            .into_response(),
        Err(problem) => layout::bare_problem(&problem),
    }
}
