//! Starts sessions with a token or a link to the portal, and ends them.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use hookgate_api::{Api, Session};
use maud::html;

use crate::client::{Problem, Result};
use crate::fields::{Fields, KEPT_FORM_FIELD};
use crate::session;
use crate::view::layout::{self, Page};
use crate::visit::{is_console_path, link, with_query};

/// Returns the page to show after signing in, which must be one of the console's.
fn next_page(fields: &Result<Fields>) -> &str {
    let next = fields.as_ref().ok().and_then(|fields| fields.get("next"));
    next.filter(|url| is_console_path(url))
        .unwrap_or("/console")
}

/// The parameter with which the sign-in page says why it is shown.
const ENDED_FIELD: &str = "ended";

const SESSION_ENDED: &str = "your session has ended";

/// `kept_form` is submitted to `next` after signing in.
fn sign_in_form(api: &Api, next: &str, kept_form: Option<&str>, result: &Result<()>) -> Response {
    let brand = api.brand();
    let body = html! {
        @if let Err(problem) = result { (problem) }
        form.stack method="post" action="/console/sign-in" {
            input type="hidden" name="next" value=(next);
            @if let Some(form) = kept_form { input type="hidden" name=(KEPT_FORM_FIELD) value=(form); }
            label { span { "Token" } input #token type="password" name="token" required autofocus autocomplete="current-password"; }
            button.button.primary { "Sign in" }
        }
        @if let Some(form) = kept_form {
            form.stack method="post" action=(next) {
                input type="hidden" name=(KEPT_FORM_FIELD) value=(form);
                p.muted { "Without a token, open the portal again in another tab first." }
                button.button { "Submit the form again" }
            }
        }
        @if brand.name.is_none() && !next.starts_with("/console/tenants/") { p.muted { "Use a token of the management API. " code { "hookgate init" } " writes the first one to " code { "admin.key" } "." } }
        p.muted { "If a link from another site has brought you here before, open the portal there again." }
    };
    layout::sessionless_page(&Page::new("Sign in", body).with_status_of(result), &brand)
}

pub(crate) async fn show(State(api): State<Arc<Api>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let fields = Fields::read(&parts, body).await;
    let has_ended = fields
        .as_ref()
        .is_ok_and(|it| it.get(ENDED_FIELD).is_some());
    let result = if has_ended {
        Err(Problem::new(StatusCode::OK, SESSION_ENDED))
    } else {
        Ok(())
    };
    sign_in_form(&api, next_page(&fields), None, &result)
}

/// Responds to a request for `target` that has no session. The sign-in page keeps a submitted form, unless that has a file.
pub(crate) async fn require(api: &Api, target: &str, request: &Parts, body: Body) -> Response {
    let media_type = request.headers.get(header::CONTENT_TYPE);
    let is_form = !request.method.is_safe()
        && media_type.is_some_and(|value| value == "application/x-www-form-urlencoded");
    let form = if is_form {
        Fields::read(request, body).await.ok()
    } else {
        None
    };
    let removal = session::session_cookie_value(&request.headers)
        .map(|_| [(header::SET_COOKIE, session::expired_cookie())]);
    let response = if let Some(form) = form {
        let problem = Problem::new(StatusCode::FORBIDDEN, SESSION_ENDED)
            .with_hint("sign in to submit the form as you have filled it in");
        sign_in_form(
            api,
            target,
            Some(&form.or_kept_form().encode()),
            &Err(problem),
        )
    } else {
        let mut query = Vec::from_iter(request.method.is_safe().then_some(("next", target)));
        query.extend(removal.is_some().then_some((ENDED_FIELD, "true")));
        Redirect::to(&with_query("/console/sign-in", &query)).into_response()
    };
    (removal, response).into_response()
}

fn redirect_with_session(session: &Session, headers: &HeaderMap, redirect: Redirect) -> Response {
    (
        [(header::SET_COOKIE, session::cookie(session, headers))],
        redirect,
    )
        .into_response()
}

pub(crate) async fn submit(
    State(api): State<Arc<Api>>,
    Extension(peer): Extension<IpAddr>,
    request: Request,
) -> Response {
    let (parts, body) = request.into_parts();
    let fields = Fields::read(&parts, body).await;
    let session = async {
        let token = fields.as_ref().map_err(Clone::clone)?.get("token");
        match api
            .sign_in()
            .with_token(token.unwrap_or_default(), peer)
            .await
        {
            Err(problem) if problem.status == StatusCode::UNAUTHORIZED => Err(Problem::new(
                StatusCode::FORBIDDEN,
                "the token is unknown, revoked or expired",
            )),
            result => Ok(result?),
        }
    };
    let next = next_page(&fields);
    let kept_form = fields
        .as_ref()
        .ok()
        .and_then(|fields| fields.get(KEPT_FORM_FIELD));
    // After a temporary redirect, the browser sends the same fields again.
    let redirect = if kept_form.is_some() {
        Redirect::temporary(next)
    } else {
        Redirect::to(next)
    };
    match session.await {
        Ok(session) => redirect_with_session(&session, &parts.headers, redirect),
        Err(problem) => sign_in_form(&api, next, kept_form, &Err(problem)),
    }
}

/// Asks for a click, so that a program that previews or scans the link does not use it up.
fn link_form(api: &Api, tenant: &str, code: Option<&str>, result: &Result<()>) -> Response {
    let body = html! {
        @if let Err(problem) = result { (problem) }
        // The script shows the form again if another link is pasted into the address bar.
        div #link hidden[result.is_err() && code.is_none()] {
            form.stack method="post" action=(link(Some(tenant), "/portal")) {
                p { "See and manage the webhooks of " strong { bdi { (tenant) } } "." }
                noscript { "This link needs JavaScript." }
                input #code type="hidden" name="code" value=[code];
                button.button.primary autofocus { "Open the portal" }
            }
        }
    };
    layout::sessionless_page(
        &Page::new("Webhook portal", body).with_status_of(result),
        &api.brand(),
    )
}

pub(crate) async fn show_link(State(api): State<Arc<Api>>, Path(tenant): Path<String>) -> Response {
    link_form(&api, &tenant, None, &Ok(()))
}

pub(crate) async fn open_link(
    State(api): State<Arc<Api>>,
    Path(tenant): Path<String>,
    request: Request,
) -> Response {
    let (parts, body) = request.into_parts();
    let fields = match Fields::read(&parts, body).await {
        Ok(fields) => fields,
        Err(problem) => return layout::sessionless_problem_page(&problem, &api.brand()),
    };
    let code = fields.get("code");
    match api
        .sign_in()
        .with_link(&tenant, code.unwrap_or_default())
        .await
        .map_err(Problem::from)
    {
        Ok(session) => redirect_with_session(
            &session,
            &parts.headers,
            Redirect::to(&link(Some(&tenant), "")),
        ),
        Err(problem) if problem.status() == StatusCode::UNAUTHORIZED => link_form(
            &api,
            &tenant,
            None,
            &Err(Problem {
                status: StatusCode::FORBIDDEN.as_u16(),
                ..problem
            }),
        ),
        // The link is still unused, so the visitor can try again.
        Err(problem) => link_form(&api, &tenant, code, &Err(problem)),
    }
}

pub(crate) async fn sign_out(State(api): State<Arc<Api>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    if let Err(problem) = Fields::read(&parts, body).await {
        return layout::sessionless_problem_page(&problem, &api.brand());
    }
    let session = session::session_cookie_value(&parts.headers).unwrap_or_default();
    let response = match api.sign_in().end(session).await {
        Ok(()) => Redirect::to("/console/sign-in").into_response(),
        Err(problem) => {
            let hint = "this browser is signed out, but a copy of its cookie would work until the session expires";
            layout::sessionless_problem_page(&Problem::from(problem).with_hint(hint), &api.brand())
        }
    };
    ([(header::SET_COOKIE, session::expired_cookie())], response).into_response()
}
