//! Shows a tenant's usage and its own limits, which an admin can change.

use std::sync::Arc;

use axum::http::Method;
use hookgate_control::{Finding, Usage};
use hookgate_schema::Limits;
use maud::{Markup, html};
use serde::Deserialize;
use serde_json::Value;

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
    warnings: Vec<Finding>,
}

fn input(key: &str, label: &str) -> Input {
    schema_form::input::<Limits>(key, label)
}

fn form_sections() -> Vec<Section> {
    let mut sections = vec![Section::open([
        input("rate", "Maximum rate")
            .example("600/m")
            .help("New events per second, or a rate with a unit. Further events get 429."),
        input("burst", "Burst")
            .help("The number of new events that are accepted at once after an idle period."),
        input("max_body", "Maximum body size")
            .example("256KiB")
            .help("Larger requests get 413."),
        input("max_backlog", "Maximum waiting and parked events")
            .help("New events get 429 once there are this many."),
        input("max_stored", "Maximum stored size")
            .example("1GiB")
            .help("New events get 429 once the waiting and parked ones take this much."),
        input("max_spill", "Maximum spilled size")
            .example("1GiB")
            .help("It bounds the events that are kept while the queue is unavailable."),
        input("history_retention", "History retention")
            .example("7days")
            .help("Older events are removed from the history for good."),
    ])];
    schema_form::add_other_settings::<Limits>(&mut sections, &[], true);
    sections
}

fn render_read_only(sections: &[Section], settings: &Value) -> Markup {
    let rows = html! {
        @for input in sections.iter().flat_map(|section| &section.inputs) {
            @let value = input.display_values(settings).concat();
            tr { td { (input.label) } td data-label="Value" { @if value.is_empty() { span.muted { "Default" } } @else { (value) } } }
        }
    };
    html! { section.card.flush { (table(&["Limit", "Value"], rows)) } }
}

async fn limits_page(visit: &Visit, problem: Option<&Problem>) -> Result<Reply> {
    let (limits, etag): (TenantLimits, _) =
        visit.send(ApiCall::new(Method::GET, "/limits")).await?;
    let current_usage = visit.get::<Usage>("/usage").await;
    let can_edit = visit.is_admin() && visit.can_edit().await;
    let sections = form_sections();
    let form = Form {
        settings: &limits.settings,
        // A form that is shown again keeps the tag of the limits that the visitor first saw.
        hidden: vec![("etag", visit.fields.get("etag").unwrap_or(&etag))],
        ..Form::new(
            &sections,
            "Save the limits",
            problem.map(|problem| (&visit.fields, problem)),
        )
    };
    let body = html! {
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
    limits_page(&visit, None).await
}

async fn put_limits(visit: &Visit) -> Result<TenantLimits> {
    let limits: TenantLimits = visit.get("/limits").await?;
    let settings = form::apply(&form_sections(), &limits.settings, &visit.fields)?;
    let call = ApiCall::new(Method::PUT, "/limits").with_json(&settings);
    editor::change(
        visit,
        call,
        "tenant",
        visit.fields.get("etag").unwrap_or("*"),
    )
    .await
}

pub(crate) async fn save(visit: Arc<Visit>) -> Result<Reply> {
    match put_limits(&visit).await {
        Ok(saved) => editor::redirect_after_save(
            visit.link("/limits"),
            &with_labels(&form_sections(), &saved.warnings),
        ),
        Err(problem) => limits_page(&visit, Some(&problem)).await,
    }
}
