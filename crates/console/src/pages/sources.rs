//! Lists a tenant's sources with their URLs and latest results.

use std::sync::Arc;

use hookgate_control::{Health, LatestResults, SilentSource};
use hookgate_schema::SourceSettings;
use maud::{Markup, html};

use super::{accounts, setup, silence};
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
    silent: &[SilentSource],
) -> Markup {
    let url_for_source = |path| with_query(&visit.link(path), &[("source", &source.name)]);
    let latest_results = health.map(|health| {
        let source_results = health
            .sources
            .iter()
            .find(|latest_results| latest_results.name == source.name);
        source_results.cloned().unwrap_or_default()
    });
    html! {
        tr {
            td { a href=(visit.link(&format!("/sources/{}", encode_path_segment(&source.name)))) { (source.name) } }
            td data-label="Health" { @match &latest_results {
                Some(LatestResults { failing: true, .. }) => a href=(url_for_source("/rejections")) { (badge("rejecting")) },
                _ if silent.iter().any(|silent| silent.name == source.name) => (badge("silent")),
                Some(LatestResults { succeeded_at: Some(_), .. }) => (badge("healthy")),
                Some(_) => (badge("unused")),
                None => (badge("unknown")),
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
    let silent = silence::silent_sources(&visit).await;
    let shared = accounts::shared_sources(&visit).await?;
    let body = html! {
        @if let Err(problem) = &health { (problem) }
        div.card.flush {
            @if sources.items.is_empty() && shared.is_some() {
                (empty_state("There are no sources of your own", "The shared sources below need no setup."))
            } @else if sources.items.is_empty() {
                (empty_state("There are no sources yet", "A source is the URL that a provider sends to. Add one for each provider account."))
            } @else {
                (table(&["Name", "Health", "Provider", "URL for the provider", "Last accepted"], html! {
                    @for source in &sources.items { (render_row(&visit, source, health.as_ref().ok(), &silent)) }
                }))
            }
        }
        @if let Some(shared) = shared { (shared) }
    };
    let add = setup::add_button(&visit, "source", visit.can_edit().await);
    Page::new("Sources", body).with_actions(add).into()
}
