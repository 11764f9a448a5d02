//! Adds a tenant, sets its display name, and pauses, disables, resumes or deletes it.

use std::sync::Arc;

use axum::http::{Method, StatusCode};
use hookgate_api::{ManagedBy, Tenant, TenantState};
use maud::{Markup, html};
use serde::de::IgnoredAny;
use serde_json::json;

use super::plan::{self, Plan};
use super::{editor, tenant_queue};
use crate::client::{ApiCall, Problem, Result};
use crate::form::{Input, InputKind, Section};
use crate::view::components::{action_button, badge, notice};
use crate::view::form::Form;
use crate::view::format::time;
use crate::view::layout::{Page, Reply};
use crate::view::message::Message;
use crate::visit::{Visit, link};

fn display_name_input() -> Input {
    Input::new(&["display_name"], "Display name", InputKind::Text)
        .example("Acme Corp")
        .help("The console and the portal show it. It may be any text of at most 100 characters.")
}

fn new_page(visit: &Visit, problem: Option<&Problem>) -> Result<Reply> {
    visit.require(visit.is_admin())?;
    let mut inputs = vec![Input::object_name().example("acme"), display_name_input()];
    if problem.is_some_and(|problem| problem.status() == StatusCode::CONFLICT) {
        let inherit = Input::new(
            &["inherit"],
            "Inherit the former tenant's data",
            InputKind::Switch,
        );
        inputs.push(inherit.help("Only for the same customer: it gets the events, history and tokens that it had in the configuration file."));
    }
    let sections = [Section::open(inputs)];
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

/// Points to the display name if the name is not valid. The API and the editor each check a part of the rule.
fn explain_name_problem(problem: Problem) -> Problem {
    if problem.detail.ends_with("is not a valid name") || problem.detail.starts_with("use at most")
    {
        let message = "use at most 63 letters, digits and hyphens, and do not start with a hyphen";
        return Problem::new(StatusCode::UNPROCESSABLE_ENTITY, message)
            .with_hint("put any other text, such as the company's name, in `display_name`")
            .with_field("name");
    }
    problem
}

pub(crate) async fn create(visit: Arc<Visit>) -> Result<Reply> {
    let settings = json!({ "inherit": visit.fields.get("inherit").is_some(), "display_name": visit.fields.get("display_name") });
    match editor::create::<IgnoredAny>(&visit, "/tenants", "", &settings).await {
        Ok((name, _)) => Ok(Reply::Redirect(link(Some(&name), ""))),
        Err(problem) => new_page(&visit, Some(&explain_name_problem(problem))),
    }
}

fn name_form(visit: &Visit, tenant: &Tenant, etag: &str, problem: Option<&Problem>) -> Markup {
    let sections = [Section::open([display_name_input()])];
    let form = Form {
        settings: &json!({ "display_name": tenant.display_name }),
        // A form that is shown again keeps the tag of the tenant that the visitor first saw.
        hidden: vec![
            ("action", "rename"),
            ("etag", visit.fields.get("etag").unwrap_or(etag)),
        ],
        ..Form::new(
            &sections,
            "Save",
            problem.map(|problem| (&visit.fields, problem)),
        )
    };
    html! { (form) }
}

async fn rename(visit: &Visit) -> Result<Reply> {
    let display_name = visit.fields.get("display_name").unwrap_or_default();
    let call = ApiCall::new(Method::PUT, "").with_json(&json!({ "display_name": display_name }));
    let etag = visit.fields.get("etag").unwrap_or("*");
    match editor::change::<IgnoredAny>(visit, call, "tenant", etag).await {
        Ok(_) => editor::redirect_after_save(visit.link("/settings"), &[]),
        Err(problem) => settings_page(visit, Some(&problem)).await,
    }
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    settings_page(&visit, None).await
}

/// Stands for every page of a deleted tenant.
pub(crate) fn deleted_page(visit: &Visit, tenant: &Tenant) -> Page {
    let is_deleting = tenant.state == TenantState::Deleting;
    let body = html! {
        section.card data-refresh=[is_deleting.then_some(2)] data-progress {
            p { (badge(tenant.state.name())) " The tenant has been deleted." @if is_deleting { " Its events are being removed." } }
            @if let Some(end) = tenant.reserved_until { p { "Its name is free again at " (time(end)) " UTC." } }
            p { a href=(visit.link("/audit")) { "Its audit log" } " is kept." }
        }
    };
    Page::new("Deleted tenant", body)
}

async fn plan_of(visit: &Visit, call: ApiCall) -> Result<Plan> {
    let (tenant, id) = plan::dry_run::<Tenant>(visit, call).await?;
    Ok(Plan {
        id,
        warnings: tenant.warnings,
    })
}

async fn disabling_question(visit: &Visit) -> Markup {
    let call = ApiCall::new(Method::PUT, "").with_json(&json!({ "state": "disabled" }));
    let text = "Providers will get 404, after which many of them do not retry.";
    plan::question("Disable", text, &plan_of(visit, call).await, |id| {
        action_button(
            &visit.link("/settings"),
            "disabled",
            "Disable the tenant",
            "danger",
            &[(plan::FIELD, id)],
        )
    })
}

async fn deletion_question(visit: &Visit, name: &str) -> Markup {
    let text = "This removes the tenant's settings, secrets and history, and discards the events that have not been delivered.";
    let plan = plan_of(visit, ApiCall::new(Method::DELETE, "")).await;
    plan::question("Delete", text, &plan, |id| {
        html! {
            form.stack method="post" action=(visit.link("/settings")) {
                input type="hidden" name=(plan::FIELD) value=(id);
                label {
                    span { "Enter the tenant's name, " code { (name) } }
                    input type="text" name="name" required autocomplete="off" autocapitalize="none" spellcheck="false";
                }
                button.button.danger name="action" value="delete" { "Delete the tenant" }
            }
        }
    })
}

async fn settings_page(visit: &Visit, problem: Option<&Problem>) -> Result<Reply> {
    visit.require(visit.is_admin())?;
    let (tenant, etag): (Tenant, _) = visit.send(ApiCall::new(Method::GET, "")).await?;
    // Otherwise "Pause" on an outdated page would enable a tenant that has been disabled since.
    let etag_field = [("etag", etag.as_str())];
    let url = visit.link("/settings");
    let state = tenant.state.name();
    let state_description = match state {
        "active" => "Events are accepted and delivered.",
        "paused" => "Events are accepted, and wait until the tenant is resumed.",
        _ => {
            "Deliveries get 404, accepted events wait, and the tenant cannot use the portal or the API."
        }
    };
    let is_editable = tenant.managed_by == ManagedBy::Api && !tenant.state.is_deleted();
    // A tenant whose settings cannot be decrypted must still be deletable here.
    let queue = tenant_queue::card(visit, is_editable)
        .await
        .unwrap_or_else(|problem| html! { @if is_editable { (problem) } });
    let body = html! {
        @if tenant.managed_by == ManagedBy::File { (notice("warn", "the configuration file defines this tenant", Some("change it there"))) }
        section.card { h2 { "State" } (badge(state)) " " (state_description) }
        (queue)
        @if is_editable { (name_form(visit, &tenant, &etag, problem)) }
    };
    let actions = html! {
        @if is_editable {
            @if state == "active" { (action_button(&url, "paused", "Pause", "", &etag_field)) } @else { (action_button(&url, "active", "Resume", "primary", &etag_field)) }
            @if state != "disabled" { (disabling_question(visit).await) }
            (deletion_question(visit, &tenant.name).await)
        }
    };
    Page::new("Settings", body)
        .with_actions(actions)
        .with_problem(problem)
        .into()
}

pub(crate) async fn change(visit: Arc<Visit>) -> Result<Reply> {
    let call = match visit.fields.get("action") {
        Some("rename") => return rename(&visit).await,
        Some("queue") => return tenant_queue::change(&visit).await,
        Some("delete") if visit.fields.get("name").map(str::to_lowercase) == visit.tenant => {
            plan::confirmed(&visit, Method::DELETE, "")
        }
        Some("delete") => {
            return Err(Problem::invalid(
                "name",
                "the name does not match, so the tenant was not deleted",
            ));
        }
        Some(state @ ("active" | "paused" | "disabled")) => {
            plan::confirmed(&visit, Method::PUT, "").with_json(&json!({ "state": state }))
        }
        _ => return Err(Problem::not_found("action")),
    };
    let etag = visit.fields.get("etag").unwrap_or("*");
    let tenant: Tenant = editor::change(&visit, call, "tenant", etag).await?;
    let state = if tenant.state.is_deleted() {
        "deleted"
    } else {
        tenant.state.name()
    };
    let message = Message::done(&format!("the tenant is now {state}"));
    Ok(Reply::Result(
        visit.link("/settings"),
        message.with_warnings(&tenant.warnings),
    ))
}
