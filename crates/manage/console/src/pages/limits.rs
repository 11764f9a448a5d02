//! Shows a tenant's usage and its own limits, which an admin can change.

use std::sync::Arc;

use axum::http::Method;
use hookgate_api::{Finding, Usage};
use hookgate_config::schema::Limits;
use maud::{Markup, html};
use serde::Deserialize;
use serde_json::Value;

use super::plan::{self, Plan};
use super::{editor, schema_form, usage};
use crate::client::{ApiCall, Problem, Result};
use crate::form::{self, Input, Section};
use crate::view::components::table;
use crate::view::form::Form;
use crate::view::layout::{Page, Reply};
use crate::view::wording::with_labels;
use crate::visit::Visit;

#[derive(Deserialize)]
struct TenantLimits {
    settings: Value,
    defaults: Value,
    warnings: Vec<Finding>,
}

fn input(key: &str, label: &str) -> Input {
    schema_form::input::<Limits>(key, label)
}

fn form_sections() -> Vec<Section> {
    let mut sections = vec![Section::open([
        input("rate", "Maximum rate")
            .help("New events per second, or a rate such as 600/m. Further events wait in the spill if their source has one, and otherwise get 429."),
        input("burst", "Burst")
            .help("The number of new events that are accepted at once after an idle period."),
        input("max_body", "Maximum body size").help("A size such as 256KiB. Larger requests get 413."),
        input("max_backlog", "Maximum waiting and parked events")
            .help("Once there are this many, new events are spilled or get 429."),
        input("max_stored", "Maximum stored size")
            .help("A size such as 1GiB. Once the waiting and parked events take this much, new ones get 429."),
        input("max_spill", "Maximum spilled size")
            .help("A size such as 1GiB. It bounds the events that wait in the spill."),
        input("history_retention", "History retention")
            .help("A duration such as 7days. Older events are removed from the history for good."),
    ])];
    schema_form::add_other_settings::<Limits>(&mut sections, &[], true);
    sections
}

/// Gives each input the gateway's default as its placeholder.
fn with_defaults(mut sections: Vec<Section>, defaults: &Value) -> Vec<Section> {
    for input in sections.iter_mut().flat_map(|section| &mut section.inputs) {
        let value = input.display_values(defaults).concat();
        input.example = if value.is_empty() {
            "No limit of its own".into()
        } else {
            format!("Default: {value}")
        };
    }
    sections
}

fn render_read_only(sections: &[Section], settings: &Value) -> Markup {
    let rows = html! {
        @for input in sections.iter().flat_map(|section| &section.inputs) {
            @let value = input.display_values(settings).concat();
            tr { td { (input.label) } td data-label="Value" { @if value.is_empty() { span.muted { (input.example) } } @else { (value) } } }
        }
    };
    html! { section.card.flush { (table(&["Limit", "Value"], rows)) } }
}

/// `plan` has the effects of the submitted limits, if the visitor has yet to confirm them.
async fn limits_page(
    visit: &Visit,
    problem: Option<&Problem>,
    plan: Option<&Plan>,
) -> Result<Reply> {
    let (limits, etag): (TenantLimits, _) =
        visit.send(ApiCall::new(Method::GET, "/limits")).await?;
    let current_usage = visit.get::<Usage>("/usage").await;
    let can_edit = visit.is_admin() && visit.can_edit().await;
    let sections = with_defaults(form_sections(), &limits.defaults);
    // A form that is shown again keeps the tag of the limits that the visitor first saw.
    let mut hidden = vec![("etag", visit.fields.get("etag").unwrap_or(&etag))];
    hidden.extend(plan.map(|plan| (plan::FIELD, plan.id.as_str())));
    let form = Form {
        settings: &limits.settings,
        hidden,
        tried: plan.map(|_| &visit.fields),
        ..Form::new(
            &sections,
            "Save the limits",
            problem.map(|problem| (&visit.fields, problem)),
        )
    };
    let body = html! {
        @if let Some(plan) = plan { (plan) }
        div.introduction { p { "A limit that is not set here has the gateway's default." } }
        @if let Ok(current_usage) = &current_usage { (usage::render_limit_warnings(current_usage)) }
        div.columns {
            @if can_edit { (form) } @else { div { @if let Some(problem) = problem { (problem) } (render_read_only(&sections, &limits.settings)) } }
            @match &current_usage {
                Ok(current_usage) => (usage::card(current_usage)),
                Err(problem) => (problem),
            }
        }
    };
    Page::new("Limits", body).with_problem(problem).into()
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    limits_page(&visit, None, None).await
}

async fn put_limits(visit: &Visit) -> Result<Reply> {
    let limits: TenantLimits = visit.get("/limits").await?;
    let sections = form_sections();
    let settings = form::apply(&sections, &limits.settings, &visit.fields)?;
    let call = ApiCall::new(Method::PUT, "/limits").with_json(&settings);
    let (tried, id) = plan::dry_run::<TenantLimits>(visit, call).await?;
    let plan = Plan {
        id,
        warnings: with_labels(&sections, &tried.warnings),
    };
    if plan.needs_confirmation(visit) {
        return limits_page(visit, None, Some(&plan)).await;
    }
    let call = plan::with_plan(Method::PUT, "/limits", &plan.id).with_json(&settings);
    let etag = visit.fields.get("etag").unwrap_or("*");
    let saved: TenantLimits = editor::change(visit, call, "tenant", etag).await?;
    editor::redirect_after_save(
        visit.link("/limits"),
        &with_labels(&sections, &saved.warnings),
    )
}

pub(crate) async fn save(visit: Arc<Visit>) -> Result<Reply> {
    match put_limits(&visit).await {
        Err(problem) => limits_page(&visit, Some(&problem), None).await,
        reply => reply,
    }
}
