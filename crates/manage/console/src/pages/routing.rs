//! Lists a tenant's routes, and describes their form.

use std::sync::Arc;

use axum::http::Method;
use hookgate_api::{Backlog, BacklogList, ProblemKind, TenantRouting};
use hookgate_config::schema::{Patterns, RouteSettings, Unmatched};
use maud::{Markup, html};
use serde_json::{Value, json};

use super::editor::{Draft, ObjectForm};
use super::overview::problems;
use super::plan::{self, Plan};
use super::schema_form::{add_other_settings, input, select};
use super::setup;
use crate::client::{ApiCall, Problem, Result};
use crate::form::{Input, InputKind, Section};
use crate::model::{List, TenantObject};
use crate::view::components::{empty_state, table};
use crate::view::form::render_finding;
use crate::view::format::api_name;
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, encode_path_segment, with_query};

/// The settings that are either a string or a list.
const PATTERN_SETTINGS: [&str; 2] = ["source", "type"];

/// The hidden field with the tenant's `unmatched`. An outdated form must not undo a change that somebody else has made.
const SEEN_UNMATCHED_FIELD: &str = "unmatched:seen";

/// The value of [`SEEN_UNMATCHED_FIELD`] for a tenant without a setting.
const DEFAULT_UNMATCHED: &str = "default";

fn patterns(setting: &Value) -> Vec<&str> {
    let values = setting
        .as_array()
        .map_or(std::slice::from_ref(setting), Vec::as_slice);
    values.iter().filter_map(Value::as_str).collect()
}

fn render_row(visit: &Visit, route: &TenantObject<RouteSettings>) -> Markup {
    let pattern = |setting: &Option<Patterns>| html! { @if let Some(all) = setting { @for pattern in all.as_slice() { code { bdi { (pattern) } } " " } } @else { span.muted { "Any" } } };
    html! {
        tr {
            td { @if route.editable { a href=(visit.link(&format!("/routes/{}/edit", encode_path_segment(&route.name)))) { (route.name) } } @else { (route.name) } }
            td data-label="Source" { (pattern(&route.settings.source)) }
            td data-label="Type" { (pattern(&route.settings.r#type)) }
            td.wide data-label="Filter" { @if let Some(when) = &route.settings.when { code { bdi { (when) } } } @else { span.muted { "None" } } }
            td.wide data-label="To" { @if route.settings.destinations().is_empty() { span.badge.warn { "Dropped" } } @else { bdi { (route.settings.destinations().join(", ")) } } }
        }
    }
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    let routes: List<TenantObject<RouteSettings>> = visit.get("/routes").await?;
    let can_edit = visit.can_edit().await;
    let steps = setup::render_setup_steps(&visit).await;
    let routing: TenantRouting = visit.get("/routing").await?;
    let unmatched = match routing.settings.unmatched.or(routing.defaults.unmatched) {
        Some(Unmatched::Skip) => {
            "If its source has routes only for other types, it is skipped. If its source has no route, its key is parked."
        }
        _ => "If none matches, its key is parked.",
    };
    let source_problems = problems::about(&visit, "sources").await;
    let has_only_global_routes = routes.items.is_empty()
        && (visit.get("/backlogs").await).is_ok_and(|list: BacklogList| list.has_global_routes);
    let body = html! {
        (steps.unwrap_or_default())
        (problems::render_notices(&visit, &source_problems, |problem| problem.kind == ProblemKind::SourceUnrouted))
        @for warning in &routing.warnings { (render_finding("warn", warning)) }
        div.card.flush {
            @if has_only_global_routes {
                (empty_state("The operator's routes apply to this tenant", "Add a route to also send its events to a destination of its own."))
            } @else if routes.items.is_empty() {
                (empty_state("There are no routes yet", "A route sends the events that match it to destinations. Add one before the first event arrives."))
            } @else {
                (table(&["Name", "Source", "Event type", "Filter", "Destinations"], html! { @for route in &routes.items { (render_row(&visit, route)) } }))
            }
        }
        p.muted { "An event goes to the destinations of all routes that match it, including the operator's routes for all tenants. " (unmatched) }
    };
    let actions = html! {
        @if can_edit { a.button href=(visit.link("/new-route?kind=notifications")) { "Subscribe to notifications" } }
        (setup::add_button(&visit, "route", can_edit))
    };
    Page::new("Routes", body).with_actions(actions).into()
}

pub(crate) struct RouteForm;

/// Returns the tenant's destinations, and for an admin also the global ones.
pub(super) async fn destination_names(visit: &Visit) -> Result<Vec<String>> {
    let tenant_destinations: List<TenantObject> = visit.get("/destinations").await?;
    let mut names: Vec<_> = tenant_destinations
        .items
        .into_iter()
        .map(|destination| destination.name)
        .collect();
    names.extend(global_destination_names(visit).await);
    Ok(names)
}

/// Returns the global destinations to which the visitor may send events.
pub(super) async fn global_destination_names(visit: &Visit) -> Vec<String> {
    if !visit.is_admin() {
        return Vec::new();
    }
    let all = visit.client.get::<List<Backlog>>("/backlogs").await;
    let global = all
        .into_iter()
        .flat_map(|all| all.items)
        .filter(|backlog| backlog.tenant.is_none());
    global.map(|backlog| backlog.name).collect()
}

/// Returns the tenant's routing settings, if the visitor has changed them.
fn changed_routing(visit: &Visit) -> Option<Value> {
    let choice = visit.fields.get("unmatched");
    let seen = visit.fields.get(SEEN_UNMATCHED_FIELD);
    (choice != seen.filter(|seen| *seen != DEFAULT_UNMATCHED))
        .then(|| json!({ "unmatched": choice }))
}

impl ObjectForm for RouteForm {
    const NOUN: &str = "route";
    const ON_DELETION: &str = "Delete this route?";
    const HAS_PAGE: bool = false;
    const HAS_TRIAL: bool = true;

    async fn describe(visit: &Visit, draft: &mut Draft) -> Result<()> {
        let mut names = destination_names(visit).await?;
        if draft.is_new() && visit.fields.get("kind") == Some("notifications") {
            draft.name = "notifications".into();
            draft.settings["type"] = "hookgate.*".into();
            draft.introduction = html! {
                div.introduction {
                    p { "This route gets a notification when a destination fails or recovers, a key is parked, or a source rejects deliveries." }
                    p { "Use " a href=(visit.link("/new-destination")) { "a separate destination" } " for it. Its template has presets for Slack and PagerDuty." }
                }
            };
        } else if draft.is_new() && names.len() == 1 {
            draft.settings["to"] = json!(names);
        }
        let selected_names = draft.settings["to"].as_array().into_iter().flatten();
        names.extend(selected_names.filter_map(Value::as_str).map(str::to_owned));
        names.sort_unstable();
        names.dedup();
        let help = if names.is_empty() {
            "There are none yet. Add a destination first."
        } else {
            ""
        };
        draft.settings["drop"] = (draft.settings["to"] == json!([])).into();
        for key in PATTERN_SETTINGS {
            if draft.settings[key].is_string() {
                draft.settings[key] = json!([draft.settings[key]]);
            }
        }
        let routing: TenantRouting = visit.get("/routing").await?;
        let unmatched_help = format!(
            "For the types that no route of a source selects: skip records them as filtered, and park blocks their keys until \
             you add a route. This applies to all routes of the tenant. The default is {}.",
            api_name(routing.defaults.unmatched)
        );
        draft.settings["unmatched"] = json!(routing.settings.unmatched);
        draft.seen = vec![(
            SEEN_UNMATCHED_FIELD,
            routing
                .settings
                .unmatched
                .map_or(DEFAULT_UNMATCHED.into(), api_name),
        )];
        draft.sections = vec![Section::open([
            input::<RouteSettings>("source", "Source").help("The name of a source, in which * matches any text, or OWNER/SOURCE for a shared source. Separate several with commas, or leave it empty for all sources."),
            input::<RouteSettings>("type", "Event type").example("stripe.invoice.*").help("It starts with the provider's name. Separate several with commas, or leave it empty for all types. Notifications need a type that starts with \"hookgate.\"."),
            select("unmatched", "Unmatched types", &["skip", "park"]).help(&unmatched_help),
            Input::new(&["when"], "Filter", InputKind::Multiline).example("body.ref == 'refs/heads/main'").help("An expression with the variables body, headers and event. The route takes only the events for which it is true."),
            Input::new(&["to"], "Destinations", InputKind::Choices(names)).help(help),
            Input::new(&["drop"], "Drop the events instead", InputKind::Switch).help("They are delivered only if another route matches them."),
        ])];
        add_other_settings::<RouteSettings>(&mut draft.sections, &[], visit.is_admin());
        Ok(())
    }

    fn trial_query(visit: &Visit) -> String {
        let unmatched = visit.fields.get("unmatched").unwrap_or(DEFAULT_UNMATCHED);
        with_query("", &[("unmatched", unmatched)])
    }

    async fn related_plan(visit: &Visit) -> Result<Plan> {
        let Some(settings) = changed_routing(visit) else {
            return Ok(Plan::default());
        };
        let call = ApiCall::new(Method::PUT, "/routing").with_json(&settings);
        let (TenantRouting { warnings, .. }, id) = plan::dry_run(visit, call).await?;
        Ok(Plan { id, warnings })
    }

    /// The setting precedes the route, so that no event is parked in between.
    async fn save_related(
        visit: &Visit,
        plan: &str,
        check: impl Future<Output = Result<()>> + Send,
    ) -> Result<()> {
        if let Some(settings) = changed_routing(visit) {
            check.await?;
            let call = plan::with_plan(Method::PUT, "/routing", plan).with_json(&settings);
            visit
                .send::<TenantRouting>(call)
                .await
                .map_err(plan::explain)?;
        }
        Ok(())
    }

    fn finish(settings: &mut Value) -> Result<()> {
        for key in PATTERN_SETTINGS {
            // The text may be a pasted JSON list, or a stored string with commas.
            let items = patterns(&settings[key])
                .into_iter()
                .flat_map(|text| text.split(','));
            let items = items.map(|item| item.trim_matches([' ', '[', ']', '"', '\'']));
            settings[key] = match &items.collect::<Vec<_>>()[..] {
                [] => continue,
                [single] => json!(single),
                list => json!(list),
            };
        }
        if let Some(fields) = settings.as_object_mut() {
            fields.remove("unmatched");
        }
        // An empty list drops events, so it must be chosen on purpose.
        let should_drop = settings
            .as_object_mut()
            .and_then(|fields| fields.remove("drop"))
            == Some(true.into());
        let is_empty = settings["to"] == json!([]);
        (should_drop == is_empty).then_some(()).ok_or_else(|| {
            Problem::invalid("to", "choose either destinations or to drop the events")
        })
    }
}
