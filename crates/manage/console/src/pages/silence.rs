//! The parts of pages that are about silent sources.

use hookgate_api::{EventGaps, SilentSource};
use maud::{Markup, html};

use crate::model::List;
use crate::view::format::{duration, time};
use crate::visit::{Visit, encode_path_segment};

/// Returns the silent sources of the visit's tenant, or of all. The page reports any problem with reading the tenant.
pub(super) async fn silent_sources(visit: &Visit) -> Vec<SilentSource> {
    let list_result = visit.get::<List<SilentSource>>("/silent-sources").await;
    list_result.map(|list| list.items).unwrap_or_default()
}

/// Suggests a value for the `expect_every` of the visit's source, if the history has enough of its events.
pub(super) async fn suggestion(visit: &Visit) -> Option<String> {
    let path = format!("/sources/{}/event-gaps", encode_path_segment(&visit.object));
    let gaps: EventGaps = visit.get(&path).await.ok()?;
    let longest = match gaps.longest_gap_seconds? {
        0 => "under 30 minutes".to_owned(),
        seconds => duration(seconds * 1000),
    };
    let searched_period = duration(visit.now.saturating_sub(gaps.since?.0));
    let suggested = gaps.suggested_expect_every?;
    Some(format!(
        "Suggested: {suggested}. The longest gap between events in the last {searched_period} was {longest}."
    ))
}

/// Returns a warning if the visit's source is silent.
pub(super) async fn silence_warning(visit: &Visit) -> Markup {
    let silent = silent_sources(visit)
        .await
        .into_iter()
        .find(|source| source.name == visit.object);
    html! {
        @if let Some(source) = silent {
            div.notice.warn role="status" {
                strong { "This source is silent." } " It has accepted no event since " (time(source.since))
                " UTC. Check the URL, the secret and the failed deliveries at the provider."
            }
        }
    }
}
