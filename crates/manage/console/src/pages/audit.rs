//! Lists and exports the audit log, newest first: all of it, or the changes to one tenant.

use std::sync::Arc;

use axum::http::StatusCode;
use hookgate_api::AuditRecord;
use maud::{Markup, html};

use super::page_target;
use crate::client::{Problem, Result};
use crate::model::List;
use crate::view::components::{empty_state, field, pager, table};
use crate::view::format::time;
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, link, with_query};

/// The fields that select records, which have the names of the API's parameters.
const FILTER: [&str; 3] = ["tenant", "since", "until"];

/// The maximum size of an export in bytes.
const MAX_EXPORT_BYTES: usize = 64 << 20;

fn render_row(record: &AuditRecord) -> Markup {
    html! {
        tr {
            td { (time(record.at)) }
            td.clip data-label="By" title=(record.token) { bdi { (record.token_name) } }
            td data-label="Action" { (record.action) }
            td data-label="Tenant" { @if let Some(tenant) = &record.tenant { a href=(link(Some(tenant), "/audit")) { (tenant) } } }
            td.wide data-label="Object" {
                div { code { bdi { (record.object) } } @if !record.detail.is_empty() { p { bdi { (record.detail) } } } @if !record.fields.is_empty() { p.muted { (record.fields.join(", ")) } } }
            }
        }
    }
}

fn chosen_tenant(visit: &Visit) -> Option<String> {
    visit
        .tenant
        .clone()
        .or(visit.fields.get("tenant").map(str::to_owned))
}

fn api_filter<'a>(visit: &'a Visit, tenant: Option<&'a str>) -> Vec<(&'static str, &'a str)> {
    let mut filter = visit.fields.select(&FILTER[1..]);
    filter.extend(tenant.map(|tenant| ("tenant", tenant)));
    filter
}

fn render_records(visit: &Visit, records: &List<AuditRecord>, typed: &[(&str, &str)]) -> Markup {
    html! {
        div.card.flush {
            @if !records.items.is_empty() {
                (table(&["Time (UTC)", "By", "Action", "Tenant", "Object and changes"], html! { @for record in &records.items { (render_row(record)) } }))
            } @else if typed.is_empty() {
                (empty_state("No change has been recorded", "Changes through the console, the API and the commands are listed here. Changes to the configuration file are not."))
            } @else {
                (empty_state("No change matches", "Check the period. A tenant needs its whole name, and not its display name."))
            }
        }
        (pager(visit, "/audit", typed, records.next.as_deref()))
    }
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    visit.require(visit.is_operator())?;
    let tenant = chosen_tenant(&visit);
    let target = page_target(&visit, "/audit", &api_filter(&visit, tenant.as_deref()));
    let records: Result<List<AuditRecord>> = visit.client.get(&target).await;
    let typed = visit.fields.select(&FILTER);
    let body = html! {
        form.filters role="search" {
            @if visit.tenant.is_none() { (field(&visit, "tenant", "Tenant", "acme")) }
            (field(&visit, "since", "From", "7d or 2026-01-31"))
            (field(&visit, "until", "Until", ""))
            div.actions { button.button.primary { "Filter" } }
        }
        @match &records { Ok(records) => (render_records(&visit, records, &typed)), Err(problem) => (problem) }
    };
    let export =
        html! { a.button href=(with_query(&visit.link("/audit/export"), &typed)) { "Export" } };
    Page::new("Audit log", body)
        .with_actions(export)
        .with_status_of(&records)
        .into()
}

/// Returns the selected records as JSON Lines.
pub(crate) async fn export(visit: Arc<Visit>) -> Result<Reply> {
    visit.require(visit.is_operator())?;
    let tenant = chosen_tenant(&visit);
    let filter = api_filter(&visit, tenant.as_deref());
    let mut lines = String::new();
    let mut cursor = None::<String>;
    loop {
        let after = Vec::from_iter(cursor.as_deref().map(|cursor| ("after", cursor)));
        let target = with_query(
            "/audit",
            &[&filter[..], &[("limit", "1000")], &after].concat(),
        );
        let page: List<serde_json::Value> = visit.client.get(&target).await?;
        lines.extend(page.items.iter().map(|record| record.to_string() + "\n"));
        if lines.len() > MAX_EXPORT_BYTES {
            return Err(
                Problem::new(StatusCode::CONFLICT, "the export would exceed 64 MiB")
                    .with_hint("choose a shorter period"),
            );
        }
        cursor = page.next;
        if cursor.is_none() {
            return Ok(Reply::Download("audit.jsonl".into(), lines.into_bytes()));
        }
    }
}
