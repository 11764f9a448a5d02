//! Leads through the steps that a new tenant needs before its first event.

use hookgate_config::schema::RouteSettings;
use maud::{Markup, html};
use serde::de::IgnoredAny;

use crate::model::{List, TenantObject};
use crate::visit::Visit;

/// A source is last, because an event that no route matches is parked.
const STEPS: [(&str, &str); 3] = [
    (
        "destination",
        "The URL of the application that receives the events",
    ),
    ("route", "Which events go to that destination"),
    ("source", "The URL that a provider sends its webhooks to"),
];

pub(super) fn add_button(visit: &Visit, noun: &str, can_edit: bool) -> Markup {
    html! { @if can_edit { a.button.primary href=(visit.link(&format!("/new-{noun}"))) { "Add a " (noun) } } }
}

async fn has_any_object(visit: &Visit, noun: &str) -> Option<bool> {
    let objects: List<IgnoredAny> = visit.get(&format!("/{noun}s")).await.ok()?;
    Some(!objects.items.is_empty())
}

/// Returns the list of steps, or else a notice if no route uses the destination that the visit is about.
pub(super) async fn after_destination(visit: &Visit) -> Option<Markup> {
    let tenant = visit.tenant.as_deref()?;
    if let Some(steps) = render_setup_steps(visit).await {
        return Some(steps);
    }
    let routes: List<TenantObject<RouteSettings>> = visit.get("/routes").await.ok()?;
    let names = [visit.object.clone(), format!("{tenant}/{}", visit.object)];
    let is_used = routes
        .items
        .iter()
        .flat_map(|route| route.settings.destinations())
        .any(|name| names.contains(name));
    (!is_used).then(|| html! {
        div.notice.warn { p { strong { "No route uses this destination." } " " a href=(visit.link("/routes")) { "Go to the routes" } } }
    })
}

/// Returns the list of steps, until the tenant has a source. An account takes the place of a source, but an admin may bind
/// it before the other steps.
pub(super) async fn render_setup_steps(visit: &Visit) -> Option<Markup> {
    if visit.tenant.is_none() || has_any_object(visit, "source").await? || !visit.can_edit().await {
        return None;
    }
    let completed_steps = [
        has_any_object(visit, "destination").await?,
        has_any_object(visit, "route").await?,
        has_any_object(visit, "account").await?,
    ];
    if completed_steps == [true; 3] {
        return None;
    }
    Some(html! {
        section.card.steps {
            h2 { "Get started" }
            ol {
                @for ((noun, meaning), is_done) in STEPS.iter().zip(completed_steps) {
                    li.done[is_done] {
                        @if is_done { strong { "A " (noun) " exists" } } @else { a href=(visit.link(&format!("/new-{noun}"))) { "Add a " (noun) } }
                        p.muted { (meaning) }
                    }
                }
            }
        }
    })
}
