//! Lists, creates and revokes the tokens of the API: all of them, or those of one tenant.

use std::sync::Arc;

use axum::http::Method;
use hookgate_api::{Finding, Role, Timestamp};
use maud::{Markup, html};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use super::{page_target, setup};
use crate::client::{ApiCall, Problem, Result};
use crate::form::{self, Input, InputKind, Section};
use crate::model::List;
use crate::view::components::{action_button, badge, confirmation, empty_state, pager, table};
use crate::view::form::Form;
use crate::view::format::{time, time_part};
use crate::view::layout::{Page, Reply};
use crate::view::message::Message;
use crate::view::wording::with_labels;
use crate::visit::{Visit, encode_path_segment, link};

#[derive(Deserialize)]
struct Token {
    id: String,
    name: String,
    role: Role,
    tenant: Option<String>,
    created_at: Timestamp,
    expires_at: Option<Timestamp>,
}

#[derive(Deserialize)]
struct NewToken {
    secret: String,
    token: Token,
    #[serde(default)]
    warnings: Vec<Finding>,
}

fn render_row(visit: &Visit, token: &Token) -> Markup {
    let question = if token.id == visit.actor().id {
        "You have signed in with this token, so revoking it also ends your session."
    } else {
        "The token stops working at once, and so do its sessions and portal links."
    };
    let revoke_button = action_button(
        &visit.link("/tokens"),
        "revoke",
        "Revoke the token",
        "danger",
        &[("id", &token.id)],
    );
    html! {
        tr {
            td.clip { bdi { (token.name) } p.muted.mono { (token.id) } }
            td data-label="Role" { (token.role.name()) }
            td data-label="Tenant" { @if let Some(tenant) = &token.tenant { a href=(link(Some(tenant), "")) { (tenant) } } @else { span.muted { "All" } } }
            td data-label="Created" { (time(token.created_at)) }
            td data-label="Expires" {
                @if let Some(end) = token.expires_at { (time(end)) @if end.0 <= visit.now { " " (badge("expired")) } } @else { span.muted { "Never" } }
            }
            @if visit.is_admin() { td { (confirmation("Revoke", question, revoke_button)) } }
        }
    }
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    visit.require(visit.is_operator())?;
    let filter = Vec::from_iter(visit.tenant.as_deref().map(|tenant| ("tenant", tenant)));
    let tokens: List<Token> = visit
        .client
        .get(&page_target(&visit, "/tokens", &filter))
        .await?;
    let mut headings = vec!["Name", "Role", "Tenant", "Created (UTC)", "Expires (UTC)"];
    headings.extend(visit.is_admin().then_some("Action"));
    let body = html! {
        div.card.flush {
            @if tokens.items.is_empty() {
                (empty_state("There are no tokens yet", "A token lets a person or a program use the console and the API."))
            } @else {
                (table(&headings, html! { @for token in &tokens.items { (render_row(&visit, token)) } }))
            }
        }
        (pager(&visit, "/tokens", &[], tokens.next.as_deref()))
        @if visit.tenant.is_none() { p.muted { "The admin token of the configuration file is not listed, and is revoked by changing that file." } }
    };
    Page::new("Tokens", body)
        .with_actions(setup::add_button(&visit, "token", visit.is_admin()))
        .into()
}

pub(crate) async fn revoke(visit: Arc<Visit>) -> Result<Reply> {
    let id = visit
        .fields
        .get("id")
        .ok_or_else(|| Problem::not_found("token"))?;
    let call = ApiCall::new(
        Method::DELETE,
        &format!("/tokens/{}", encode_path_segment(id)),
    );
    visit.client.send::<IgnoredAny>(call).await?;
    Ok(Reply::Result(
        visit.link("/tokens"),
        Message::done("the token has been revoked"),
    ))
}

/// On a tenant's page, the role and the tenant are given.
fn form_sections(visit: &Visit) -> [Section; 1] {
    let name = Input::new(&["name"], "Name", InputKind::Text)
        .help("The audit log shows it beside each change.");
    let mut inputs = vec![name.required(true)];
    if visit.tenant.is_none() {
        inputs.extend([
            Input::new(&["role"], "Role", InputKind::Select(&["viewer", "tenant", "admin"]))
                .help("A viewer reads everything except secrets, a tenant token manages one tenant, and an admin may do anything.")
                .required(true),
            Input::new(&["tenant"], "Tenant", InputKind::Text).help("The tenant's name, only for the role `tenant`."),
        ]);
    }
    inputs.push(
        Input::new(&["expires_in"], "Expires in", InputKind::Text)
            .example("90days")
            .help("If this is empty, the token is valid until it is revoked."),
    );
    [Section::open(inputs)]
}

fn new_page(visit: &Visit, problem: Option<&Problem>) -> Result<Reply> {
    visit.require(visit.is_admin())?;
    let sections = form_sections(visit);
    let form = Form {
        back_url: Some(visit.link("/tokens")),
        ..Form::new(
            &sections,
            "Add the token",
            problem.map(|problem| (&visit.fields, problem)),
        )
    };
    let body = html! {
        @if visit.tenant.is_some() { div.introduction { p { "The token can manage only this tenant." } } }
        (form)
    };
    Page::new("Add a token", body).with_problem(problem).into()
}

pub(crate) async fn show_new(visit: Arc<Visit>) -> Result<Reply> {
    new_page(&visit, None)
}

pub(crate) async fn create(visit: Arc<Visit>) -> Result<Reply> {
    let sections = form_sections(&visit);
    let fixed_settings = json!({ "role": "tenant", "tenant": visit.tenant });
    let mut settings = form::apply(&sections, &fixed_settings, &visit.fields)?;
    if let Some(tenant) = settings["tenant"].as_str() {
        settings["tenant"] = tenant.into();
    }
    let call = ApiCall::new(Method::POST, "/tokens").with_json(&settings);
    let new = match visit.client.send::<NewToken>(call).await {
        Ok((new, _)) => new,
        Err(problem) => return new_page(&visit, Some(&problem)),
    };
    let expiry = new
        .token
        .expires_at
        .map_or("does not expire".into(), |end| {
            format!("expires at {} UTC", time_part(end, 0..19))
        });
    let description = format!("It has the role {}, and {expiry}.", new.token.role.name());
    let message = Message::secret(&new.token.name, new.secret, description);
    Ok(Reply::Result(
        visit.link("/tokens"),
        message.with_warnings(&with_labels(&sections, &new.warnings)),
    ))
}
