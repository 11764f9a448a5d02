//! Lists a tenant's sources with their URLs and latest results.

use std::sync::Arc;

use hookgate_api::{Health, LatestResults, ListedProblem, ProblemKind};
use hookgate_config::schema::SourceSettings;
use maud::{Markup, html};

use super::overview::problems;
use super::{accounts, setup};
use crate::client::Result;
use crate::model::{List, TenantObject};
use crate::view::components::{badge, empty_state, table};
use crate::view::format::time_ago;
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, encode_path_segment, with_query};

fn render_row(
    visit: &Visit,
    source: &TenantObject<SourceSettings>,
    health: Option<&Health>,
    problems: &[ListedProblem],
) -> Markup {
    let url_for_source = |path| with_query(&visit.link(path), &[("source", &source.name)]);
    let latest_results = health.map(|health| {
        let source_results = health
            .sources
            .iter()
            .find(|latest_results| latest_results.name == source.name);
        source_results.cloned().unwrap_or_default()
    });
    let is_own = |problem: &&ListedProblem| problem.source.as_ref() == Some(&source.name);
    let problem = problems.iter().find(is_own).map(|problem| problem.kind);
    html! {
        tr {
            td { a href=(visit.link(&format!("/sources/{}", encode_path_segment(&source.name)))) { (source.name) } }
            td data-label="Health" { @match (problem, &latest_results) {
                (Some(ProblemKind::SourceRejecting), _) => a href=(url_for_source("/rejections")) { (badge("rejecting")) },
                (Some(kind), _) => (badge(problems::state(kind))),
                (None, Some(LatestResults { succeeded_at: Some(_), .. })) => (badge("healthy")),
                (None, Some(_)) => (badge("unused")),
                (None, None) => (badge("unknown")),
            } }
            td data-label="Provider" { bdi { (source.settings.plugin.as_deref().unwrap_or_default()) } }
            td.wide data-label="URL" { code.selectable { (source.url.as_deref().unwrap_or_default()) } }
            td data-label="Last accepted" { @if let Some(latest_results) = &latest_results { (time_ago(latest_results.succeeded_at, visit.now)) } }
        }
    }
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    let sources: List<TenantObject<SourceSettings>> = visit.get("/sources").await?;
    let health: Result<Health> = visit.get("/health").await;
    let list = problems::about(&visit, "sources").await?;
    let shared = accounts::shared_sources(&visit).await?;
    let live = html! {
        @if let Err(problem) = &health { (problem) }
        @for problem in list.items.iter().filter(|problem| problem.source.is_some()) { (problems::render_notice(&visit, problem)) }
        div.card.flush {
            @if sources.items.is_empty() && shared.is_some() {
                (empty_state("There are no sources of your own", "The shared sources below need no setup."))
            } @else if sources.items.is_empty() {
                (empty_state("There are no sources yet", "A source is the URL that a provider sends to. Add one for each provider account."))
            } @else {
                (table(&["Name", "Health", "Provider", "URL for the provider", "Last accepted"], html! {
                    @for source in &sources.items { (render_row(&visit, source, health.as_ref().ok(), &list.items)) }
                }))
            }
        }
    };
    let body = html! { div data-refresh="5" { (live) } @if let Some(shared) = shared { (shared) } };
    let add = setup::add_button(&visit, "source", visit.can_edit().await);
    Page::new("Sources", body).with_actions(add).into()
}
