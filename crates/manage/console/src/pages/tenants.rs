//! Lists the tenants, so that an operator can choose one.

use std::sync::Arc;

use hookgate_api::{ManagedBy, Tenant};
use maud::html;

use super::setup;
use crate::client::Result;
use crate::model::List;
use crate::view::components::{badge, empty_state, field, pager, table};
use crate::view::format::time_ago;
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, link, with_query};

/// Returns a text that sorts directly before the names that start with `prefix`.
fn cursor_before_prefix(prefix: &str) -> String {
    let mut text = prefix.to_owned();
    let last = text
        .pop()
        .and_then(|last| char::from_u32(u32::from(last).checked_sub(1)?));
    text.extend(last.into_iter().chain(['~']));
    text
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    let prefix = visit.fields.get("name").unwrap_or_default().to_lowercase();
    let start_cursor = if prefix.is_empty() {
        String::new()
    } else {
        cursor_before_prefix(&prefix)
    };
    let cursor = visit.fields.get("after").unwrap_or(&start_cursor);
    let mut tenants: List<Tenant> = visit
        .get(&with_query(
            "/tenants",
            &[("after", cursor), ("limit", "50")],
        ))
        .await?;
    tenants
        .items
        .retain(|tenant| tenant.name.starts_with(&prefix));
    let next = tenants
        .next
        .as_deref()
        .filter(|next| next.starts_with(&prefix));
    let rows = html! {
        @for tenant in &tenants.items {
            tr {
                td { a href=(link(Some(&tenant.name), "")) { (tenant.name) } }
                td.clip data-label="Display name" { @if let Some(name) = &tenant.display_name { bdi { (name) } } }
                td data-label="State" { (badge(tenant.state.name())) }
                td data-label="Defined in" { @if tenant.managed_by == ManagedBy::File { "The configuration file" } @else { "The API" } }
                td data-label="Last change" { @if tenant.updated_at.is_some() { (time_ago(tenant.updated_at, visit.now)) } }
            }
        }
    };
    let body = html! {
        form.filters role="search" { (field(&visit, "name", "Name starts with", "")) div.actions { button.button.primary { "Search" } } }
        div.card.flush {
            @if !tenants.items.is_empty() {
                (table(&["Name", "Display name", "State", "Defined in", "Last change"], rows))
            } @else if prefix.is_empty() {
                (empty_state("There are no tenants yet", "A tenant is a customer or a team, with its own sources, destinations and events. Add one to begin."))
            } @else {
                (empty_state("No tenant matches", "Enter the start of a name, or nothing to list all tenants."))
            }
        }
        (pager(&visit, "/tenants", &visit.fields.select(&["name"]), next))
    };
    Page::new("Tenants", body)
        .with_actions(setup::add_button(&visit, "tenant", visit.is_admin()))
        .into()
}
