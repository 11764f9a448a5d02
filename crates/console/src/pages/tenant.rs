//! Adds a tenant, and pauses, disables, resumes or deletes one.

use std::sync::Arc;

use axum::http::Method;
use hookgate_control::{ManagedBy, Tenant};
use maud::html;
use serde::de::IgnoredAny;
use serde_json::json;

use super::editor;
use crate::client::{ApiCall, Problem, Result};
use crate::form::{Input, Section};
use crate::view::components::{action_button, badge, confirmation, notice};
use crate::view::form::Form;
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, link};

fn new_page(visit: &Visit, problem: Option<&Problem>) -> Result<Reply> {
    visit.require(visit.is_admin())?;
    let sections = [Section::open([Input::object_name().example("acme")])];
    let form = Form {
        back_url: Some(link(None, "/tenants")),
        ..Form::new(
            &sections,
            "Add the tenant",
            problem.map(|problem| (&visit.fields, problem)),
        )
    };
    let body = html! { div.introduction { p { "A tenant is a customer or a team. Its name is part of the URLs that its providers send to." } } (form) };
    Page::new("Add a tenant", body).with_problem(problem).into()
}

pub(crate) async fn show_new(visit: Arc<Visit>) -> Result<Reply> {
    new_page(&visit, None)
}

pub(crate) async fn create(visit: Arc<Visit>) -> Result<Reply> {
    match editor::create::<IgnoredAny>(&visit, "/tenants", "", &json!({})).await {
        Ok((name, _)) => Ok(Reply::Redirect(link(Some(&name), ""))),
        Err(problem) => new_page(&visit, Some(&problem)),
    }
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    visit.require(visit.is_admin())?;
    let (tenant, etag): (Tenant, _) = visit.send(ApiCall::new(Method::GET, "")).await?;
    // Otherwise "Pause" on an outdated page would enable a tenant that has been disabled since.
    let seen = [("etag", etag.as_str())];
    let url = visit.link("/settings");
    let state = tenant.state.name();
    let meaning = match state {
        "active" => "Events are accepted and delivered.",
        "paused" => "Events are accepted, and wait until the tenant is resumed.",
        "disabled" => {
            "Deliveries get 404, accepted events wait, and the tenant cannot use the portal or the API."
        }
        _ => "The tenant has been deleted. Its name stays reserved for some time.",
    };
    let body = html! {
        @if tenant.managed_by == ManagedBy::File { (notice("warn", "the configuration file defines this tenant", Some("change it there"))) }
        section.card { h2 { "State" } (badge(state)) " " (meaning) }
    };
    let delete = html! {
        form.stack method="post" action=(url) {
            label { span { "Enter the tenant's name" } input type="text" name="name" required autocomplete="off" autocapitalize="none" spellcheck="false"; }
            button.button.danger name="action" value="delete" { "Delete the tenant" }
        }
    };
    let actions = html! {
        @if tenant.managed_by == ManagedBy::Api && !state.starts_with("delet") {
            @if state == "active" { (action_button(&url, "paused", "Pause", "", &seen)) } @else { (action_button(&url, "active", "Resume", "primary", &seen)) }
            @if state != "disabled" {
                (confirmation("Disable", "Providers will get 404, after which many of them do not retry.", action_button(&url, "disabled", "Disable the tenant", "danger", &[])))
            }
            (confirmation("Delete", "This removes the tenant's settings, secrets and history, and discards the events that have not been delivered.", delete))
        }
    };
    Page::new("Settings", body).with_actions(actions).into()
}

pub(crate) async fn change(visit: Arc<Visit>) -> Result<Reply> {
    let call = match visit.fields.get("action") {
        Some("delete") if visit.fields.get("name") == visit.tenant.as_deref() => {
            ApiCall::new(Method::DELETE, "")
        }
        Some("delete") => {
            return Err(Problem::invalid(
                "name",
                "the name does not match, so the tenant was not deleted",
            ));
        }
        Some(state @ ("active" | "paused" | "disabled")) => {
            ApiCall::new(Method::PUT, "").with_json(&json!({ "state": state }))
        }
        _ => return Err(Problem::not_found("action")),
    };
    let etag = visit.fields.get("etag").unwrap_or("*");
    editor::change::<IgnoredAny>(&visit, call, "tenant", etag).await?;
    Ok(Reply::Redirect(visit.link("/settings")))
}
