//! Shows the API's list of problems: whole on the overview, and in part on the pages of sources, routes and destinations.

use hookgate_api::{ListedProblem, OmittedProblems, ProblemKind, ProblemList};
use maud::{Markup, html};

use crate::client::Result;
use crate::pages::parked;
use crate::view::components::{badge, notice};
use crate::view::format::{count, number, time_ago, to_sentence};
use crate::visit::{Visit, encode_path_segment, link, with_query};

/// The most problems of each kind that the API returns.
pub(crate) const MAX_PROBLEMS: usize = 1000;

/// Reads the problems of `sources` or of `destinations`.
pub(crate) async fn about(visit: &Visit, subject: &str) -> Result<ProblemList> {
    let target = format!("/problems?about={subject}&limit={MAX_PROBLEMS}");
    visit.get(&target).await
}

/// Returns the state of an object that has a problem of this kind.
pub(crate) fn state(kind: ProblemKind) -> &'static str {
    match kind {
        ProblemKind::Unreadable | ProblemKind::Recovery => "incomplete",
        ProblemKind::Gateway | ProblemKind::DestinationFailing => "failing",
        ProblemKind::Queue | ProblemKind::Backlog => "delayed",
        ProblemKind::DestinationUnavailable | ProblemKind::SourceUnavailable => "unavailable",
        ProblemKind::DestinationRateLimited => "rate-limited",
        ProblemKind::DestinationPaused | ProblemKind::TenantPaused => "paused",
        ProblemKind::Parked => "parked",
        ProblemKind::SourceRejecting => "rejecting",
        ProblemKind::SourceUnrouted => "no route",
        ProblemKind::SourceSilent => "silent",
        ProblemKind::Spill => "spilling",
        ProblemKind::Limit => "limited",
        ProblemKind::TenantDisabled => "disabled",
    }
}

/// Returns the URL of the page about a destination, by its full name.
pub(crate) fn destination_url(tenant: Option<&str>, name: &str) -> String {
    match name.split_once('/').filter(|_| tenant.is_some()) {
        Some((tenant, "(held)")) => link(Some(tenant), "/events?state=waiting"),
        Some((tenant, "(global)")) => link(Some(tenant), "/destinations"),
        Some((tenant, name)) => link(
            Some(tenant),
            &format!("/destinations/{}", encode_path_segment(name)),
        ),
        None => link(
            None,
            &format!("/destinations/{}", encode_path_segment(name)),
        ),
    }
}

/// Returns the URL of the page on which a problem is solved, and the label of the link.
fn remedy(problem: &ListedProblem) -> (String, &'static str) {
    let tenant = problem.tenant.as_deref();
    let source = problem.source.as_deref().unwrap_or_default();
    if let Some((tenant, key)) = tenant.zip(problem.key.as_deref()) {
        return (parked::url(tenant, key), "Retry or skip");
    }
    if let Some(name) = &problem.destination {
        return (destination_url(tenant, name), "Open the destination");
    }
    let (path, label) = match problem.kind {
        ProblemKind::SourceRejecting => (
            with_query("/rejections", &[("source", source)]),
            "See the cause",
        ),
        ProblemKind::SourceUnrouted => ("/routes".into(), "Open the routes"),
        ProblemKind::Spill | ProblemKind::Limit => ("/limits".into(), "See the limits"),
        _ if source.is_empty() => (String::new(), "Open the tenant"),
        // Only the owner of a shared source has a page for it.
        _ if source.contains('/') => ("/sources".into(), "Open the sources"),
        _ => (
            format!("/sources/{}", encode_path_segment(source)),
            "Open the source",
        ),
    };
    (link(tenant, &path), label)
}

/// Returns the name of the object that has a problem. A tenant's own pages leave the tenant out of a source's name.
fn object_name(visit: &Visit, problem: &ListedProblem) -> Option<String> {
    let own_source = problem.source.clone().filter(|_| visit.tenant.is_some());
    own_source.or_else(|| problem.object_name())
}

/// Describes a problem, with its size and its age first, because a long line is cut off.
fn describe(visit: &Visit, problem: &ListedProblem) -> Markup {
    let since = problem.since.map(|at| time_ago(Some(at), visit.now));
    let events = problem.events.map(|events| match problem.kind {
        ProblemKind::SourceRejecting => format!("{} rejected", count(events, "request")),
        ProblemKind::Recovery => format!("{} missing", count(events, "event")),
        ProblemKind::Parked => count(events, "event"),
        _ => format!("{} waiting", count(events, "event")),
    });
    let message = to_sentence(&problem.message);
    html! {
        @match (&events, &since) {
            (_, Some(since)) if problem.kind == ProblemKind::SourceSilent => { (message.trim_end_matches('.')) " since " (since) "." },
            (Some(events), Some(since)) => { (events) ", since " (since) ". " bdi { (message) } },
            (Some(events), None) => { (events) ". " bdi { (message) } },
            (None, Some(since)) => { "Since " (since) ". " bdi { (message) } },
            (None, None) => bdi { (message) },
        }
        @if let Some(error) = &problem.error { " " bdi { (error) } }
    }
}

/// Shows a problem as a notice, with its hint.
pub(crate) fn render_notice(visit: &Visit, problem: &ListedProblem) -> Markup {
    let name = object_name(visit, problem);
    if name.is_none() && problem.events.is_none() {
        return notice("bad", &problem.message, problem.hint.as_deref());
    }
    html! {
        div.notice.warn role="status" {
            @if let Some(name) = name { strong { bdi { (name) } } ": " }
            (describe(visit, problem))
            @if let Some(hint) = &problem.hint { " " (to_sentence(hint)) }
        }
    }
}

/// Shows the problems that `is_selected` as notices, or else why they are not known.
pub(crate) fn render_notices(
    visit: &Visit,
    list: &Result<ProblemList>,
    is_selected: impl Fn(&ListedProblem) -> bool,
) -> Markup {
    html! {
        @match list {
            Ok(list) => @for problem in list.items.iter().filter(|it| is_selected(it)) { (render_notice(visit, problem)) },
            Err(error) => (error),
        }
    }
}

fn render_item(visit: &Visit, problem: &ListedProblem, name: &str) -> Markup {
    let (url, action) = remedy(problem);
    let ordering_key = parked::hidden_ordering_key(name, problem.subject.as_deref());
    // The name of such a key is a digest, which does not start with its tenant.
    let tenant = problem.tenant.as_ref().filter(|_| visit.tenant.is_none());
    let prefix = tenant
        .map(|tenant| format!("{tenant}: "))
        .unwrap_or_default();
    let name = ordering_key.map_or_else(
        || name.to_owned(),
        |text| format!("{prefix}{text} ({name})"),
    );
    html! {
        li { (badge(state(problem.kind))) div { a href=(url) { bdi { (name) } span.action { (action) } } p { (describe(visit, problem)) } } }
    }
}

fn describe_omitted(omitted: &OmittedProblems) -> String {
    if omitted.problems == 0 {
        return "The search for parked keys has not finished.".into();
    }
    let qualifier = if omitted.is_exact { "" } else { "at least " };
    let events = (omitted.events > 0).then(|| format!(", with {}", count(omitted.events, "event")));
    format!(
        "Not shown: {qualifier}{} more marked “{}”{}.",
        number(omitted.problems),
        state(omitted.kind),
        events.unwrap_or_default()
    )
}

/// Shows all problems. Those without an object precede the list. With `can_expand`, a link leads to the omitted ones.
pub(super) fn render_list(visit: &Visit, list: &Result<ProblemList>, can_expand: bool) -> Markup {
    let all = list.iter().flat_map(|list| &list.items);
    let named: Vec<_> = (all.clone())
        .filter_map(|problem| Some((problem, object_name(visit, problem)?)))
        .collect();
    let omitted: Vec<_> = list.iter().flat_map(|list| &list.omitted).collect();
    let is_incomplete = list.is_err() || all.clone().any(|it| it.kind == ProblemKind::Unreadable);
    html! {
        (render_notices(visit, list, |problem| problem.object_name().is_none()))
        section.card.attention {
            h2 { "Needs attention" }
            @if !named.is_empty() { ul { @for (problem, name) in &named { (render_item(visit, problem, name)) } } }
            @for rest in &omitted { p.muted { (describe_omitted(rest)) } }
            @if is_incomplete {
                p.muted { "This list is incomplete, for the reason above." }
            } @else if named.is_empty() && omitted.is_empty() {
                p.muted { @if all.count() == 0 { "Nothing. No known problem keeps events from arriving." } @else { "See the problem above." } }
            }
            @if can_expand && omitted.iter().any(|rest| rest.problems > 0) { a.more href=(visit.link("?problems=all")) { "Show more problems" } }
            @if omitted.iter().any(|rest| rest.kind == ProblemKind::Parked) { a.more href=(visit.link("/parked")) { "More parked keys" } }
        }
    }
}
