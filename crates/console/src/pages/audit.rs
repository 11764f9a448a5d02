//! Lists the audit log, newest first: all of it, or the changes to one tenant.

use std::sync::Arc;

use hookgate_control::Timestamp;
use maud::{Markup, html};
use serde::Deserialize;

use super::page_target;
use crate::client::Result;
use crate::model::List;
use crate::view::components::{empty_state, field, pager, table};
use crate::view::format::time;
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, link};

#[derive(Deserialize)]
struct AuditRecord {
    at: Timestamp,
    token: String,
    token_name: String,
    action: String,
    tenant: Option<String>,
    object: String,
    fields: Vec<String>,
}

fn render_row(record: &AuditRecord) -> Markup {
    html! {
        tr {
            td { (time(record.at)) }
            td.clip data-label="By" title=(record.token) { bdi { (record.token_name) } }
            td data-label="Action" { (record.action) }
            td data-label="Tenant" { @if let Some(tenant) = &record.tenant { a href=(link(Some(tenant), "/audit")) { (tenant) } } }
            td.wide data-label="Object" {
                div { code { bdi { (record.object) } } @if !record.fields.is_empty() { p.muted { (record.fields.join(", ")) } } }
            }
        }
    }
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    visit.require(visit.is_operator())?;
    let tenant_filter = visit.fields.get("tenant").map(str::to_lowercase);
    let tenant = visit.tenant.as_deref().or(tenant_filter.as_deref());
    let filter = Vec::from_iter(tenant.map(|tenant| ("tenant", tenant)));
    let records: List<AuditRecord> = visit
        .client
        .get(&page_target(&visit, "/audit", &filter))
        .await?;
    let body = html! {
        @if visit.tenant.is_none() {
            form.filters role="search" { (field(&visit, "tenant", "Tenant", "acme")) div.actions { button.button.primary { "Filter" } } }
        }
        div.card.flush {
            @if !records.items.is_empty() {
                (table(&["Time (UTC)", "By", "Action", "Tenant", "Object and changed fields"], html! { @for record in &records.items { (render_row(record)) } }))
            } @else if tenant_filter.is_some() {
                (empty_state("No change matches", "Enter a tenant's whole name, and not its display name."))
            } @else {
                (empty_state("No change has been recorded", "Changes through the console and the API are listed here. Changes to the configuration file are not."))
            }
        }
        (pager(&visit, "/audit", &visit.fields.select(&["tenant"]), records.next.as_deref()))
    };
    Page::new("Audit log", body).into()
}
