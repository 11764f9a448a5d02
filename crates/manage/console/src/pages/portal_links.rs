//! Creates a link to a tenant's portal, and ends the tenant's links and sessions.

use std::sync::Arc;

use axum::http::Method;
use hookgate_api::Timestamp;
use maud::html;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use crate::client::{ApiCall, Problem, Result};
use crate::form::{self, Input, InputKind, Section};
use crate::view::components::{action_button, confirmation};
use crate::view::form::Form;
use crate::view::format::time_part;
use crate::view::layout::{Page, Reply};
use crate::view::message::Message;
use crate::visit::Visit;

#[derive(Deserialize)]
struct PortalLink {
    url: String,
    expires_at: Timestamp,
}

fn form_sections() -> [Section; 1] {
    [Section::open([
        Input::new(&["user"], "User", InputKind::Text)
            .help("The person who will open the link, for the audit log."),
        Input::new(&["expires_in"], "Must be opened within", InputKind::Text)
            .example("5m")
            .help("The default is 5 minutes, and the maximum 24 hours."),
        Input::new(&["session_duration"], "Session lasts", InputKind::Text)
            .example("1h")
            .help("The default is 1 hour, and the maximum 24 hours."),
    ])]
}

fn links_page(visit: &Visit, problem: Option<&Problem>) -> Result<Reply> {
    let sections = form_sections();
    let form = Form::new(
        &sections,
        "Create a link",
        problem.map(|problem| (&visit.fields, problem)),
    );
    let body = html! {
        div.introduction { p { "A link opens this tenant's portal once, where its user manages the tenant's sources, destinations, routes and events." } }
        (form)
    };
    let end = confirmation(
        "End all sessions",
        "This signs out all of the tenant's users, and its unused links stop working. Its tokens stay valid.",
        action_button(
            &visit.link("/portal-links"),
            "end",
            "End the sessions",
            "danger",
            &[],
        ),
    );
    Page::new("Portal links", body)
        .with_actions(end)
        .with_problem(problem)
        .into()
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    visit.require(visit.is_admin())?;
    visit.get::<IgnoredAny>("").await?;
    links_page(&visit, None)
}

pub(crate) async fn change(visit: Arc<Visit>) -> Result<Reply> {
    visit.require(visit.is_admin())?;
    if visit.fields.get("action") == Some("end") {
        visit
            .send::<IgnoredAny>(ApiCall::new(Method::DELETE, "/sessions"))
            .await?;
        let message = Message::done("the tenant's links and sessions have ended");
        return Ok(Reply::Result(visit.link("/portal-links"), message));
    }
    let settings = form::apply(&form_sections(), &json!({}), &visit.fields)?;
    match visit.post::<PortalLink>("/portal-links", &settings).await {
        Ok(link) => {
            let description = format!(
                "It must be opened by {} UTC. Opening it in this browser would replace your own session.",
                time_part(link.expires_at, 0..19)
            );
            Ok(Reply::Result(
                visit.link("/portal-links"),
                Message::secret("New link", link.url, description),
            ))
        }
        Err(problem) => links_page(&visit, Some(&problem)),
    }
}
