//! Lists parked keys with their causes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hookgate_api::{ParkedEvent, ParkedKey};
use maud::{Markup, html};

use super::parked_retry::REST;
use super::{page_target, parked};
use crate::client::Result;
use crate::model::List;
use crate::view::components::{
    action_button, confirmation, empty_state, field, notice, pager, table,
};
use crate::view::format::{count, number, time_ago};
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, link, with_query};

/// The fields that select keys, which have the names of the API's parameters.
const FILTER: [&str; 3] = ["source", "type", "destination"];

/// The number of keys from which the summary stops reading further ones.
const MAX_SUMMARIZED_KEYS: u64 = 1000;

/// The time from which it does so.
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum number of causes that are shown.
const MAX_CAUSES: usize = 10;

/// The length from which a cause is cut off. The page of a key has the whole error.
const MAX_CAUSE_BYTES: usize = 200;

/// The reason why keys are parked.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Cause {
    tenant: String,
    /// `None` if the keys are parked for all destinations.
    destination: Option<String>,
    /// The error without its ids, times and the like.
    pattern: String,
}

/// Removes the words that are too long for a status and have a digit, and the id of the event that has failed.
fn error_pattern(error: &str, id: &str) -> String {
    let provider_id = id.split('~').next().unwrap_or_default();
    let words = error.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c));
    let is_variable = |word: &&str| {
        *word == provider_id || (word.len() > 3 && word.contains(|c: char| c.is_ascii_digit()))
    };
    words
        .filter(|word| !is_variable(word))
        .collect::<Vec<_>>()
        .join(" ")
}

/// The first keys that match the filter, whichever page is shown.
#[derive(Default)]
struct Summary {
    keys: u64,
    retrying: u64,
    /// The number of keys with each cause, without those that are being retried, and the first one's error.
    causes: BTreeMap<Cause, (u64, String)>,
    is_complete: bool,
}

impl Summary {
    async fn read(visit: &Visit, filter: &[(&str, &str)]) -> Result<Self> {
        let started = Instant::now();
        let mut summary = Self::default();
        let mut after_key = None::<String>;
        loop {
            let cursor = Vec::from_iter(after_key.as_deref().map(|after| ("after", after)));
            let page_url = with_query("/parked", &[filter, &[("limit", "100")], &cursor].concat());
            let page: List<ParkedKey> = visit.get(&page_url).await?;
            for key in page.items {
                summary.add(key);
            }
            after_key = page.next;
            summary.is_complete = after_key.is_none();
            if summary.is_complete
                || summary.keys >= MAX_SUMMARIZED_KEYS
                || started.elapsed() >= SUMMARY_TIMEOUT
            {
                return Ok(summary);
            }
        }
    }

    fn add(&mut self, key: ParkedKey) {
        self.keys += 1;
        if key.retrying {
            self.retrying += 1;
            return;
        }
        let ParkedEvent {
            id,
            destination,
            error,
            ..
        } = key.events.into_iter().next().unwrap_or_default();
        let error = error.unwrap_or_default();
        let cause = Cause {
            tenant: key.tenant,
            destination,
            pattern: error_pattern(&error, &id),
        };
        self.causes.entry(cause).or_insert((0, error)).0 += 1;
    }

    fn describe_key_count(&self, keys: u64) -> String {
        format!(
            "{}{}",
            if self.is_complete { "" } else { "at least " },
            count(keys, "key")
        )
    }

    fn render_causes(&self) -> Markup {
        let mut causes: Vec<_> = self.causes.iter().collect();
        causes.sort_by_key(|(_, (keys, _))| Reverse(*keys));
        let rows = html! {
            @for (cause, (keys, error)) in causes.iter().take(MAX_CAUSES) {
                @let filter = Vec::from_iter(cause.destination.as_ref().map(|name| ("destination", name)));
                tr {
                    td.wide { bdi { (&error[..error.floor_char_boundary(MAX_CAUSE_BYTES)]) @if error.len() > MAX_CAUSE_BYTES { "…" } } }
                    td data-label="Destination" {
                        a href=(link(Some(&cause.tenant), &with_query("/parked", &filter))) {
                            bdi { @if let Some(name) = &cause.destination { (name) } @else { "All of " (cause.tenant) } }
                        }
                    }
                    td data-label="Keys" { (number(*keys)) }
                }
            }
        };
        html! {
            // With one key, its row says the same.
            @if self.keys > 1 && !causes.is_empty() {
                div.card.flush { (table(&["Cause", "Destination", "Keys"], rows)) }
                @if causes.len() > MAX_CAUSES { p.muted { "These are the most frequent of " (causes.len()) " causes." } }
                @if !self.is_complete { p.muted { "The causes are those of the first " (count(self.keys, "key")) "." } }
            }
        }
    }
}

fn key_row(visit: &Visit, key: &ParkedKey, can_retry: bool) -> Markup {
    html! {
        tr {
            td.clip.mono {
                @if can_retry { input.select type="checkbox" name="selected" value=(key.key) aria-label={ "Select " (key.key) }; }
                a href=(parked::url_at(&key.tenant, &key.key, visit.fields.get("destination"))) { bdi { (key.key) } }
                @if let Some(text) = parked::hidden_ordering_key(&key.key, key.subject.as_deref()) { p.muted { bdi { (text) } } }
            }
            td data-label="State" { (parked::render_state(key)) }
            td data-label="Source" { (visit.source_name(&key.tenant, &key.source)) }
            td data-label="Events" { (number(key.count)) }
            td.clip data-label="Error" { bdi { (key.events.first().and_then(|event| event.error.as_deref()).unwrap_or_default()) } }
            td data-label="Parked" { (time_ago(Some(key.since), visit.now)) }
        }
    }
}

fn render_keys(
    visit: &Visit,
    keys: &List<ParkedKey>,
    filter: &[(&str, &str)],
    can_retry: bool,
) -> Markup {
    let rows = html! { @for key in &keys.items { (key_row(visit, key, can_retry)) } };
    html! {
        form method="post" action=(visit.link("/parked")) {
            @for (name, value) in filter { input type="hidden" name=(name) value=(value); }
            div.card.flush {
                @if !keys.items.is_empty() {
                    (table(&["Key", "State", "Source", "Events", "Error", "Parked"], rows))
                } @else if keys.next.is_some() {
                    (empty_state("No key was found yet", "The search continues on the next page."))
                } @else if filter.is_empty() {
                    (empty_state("No key is parked", "If a destination rejects an event for good, that event and the later ones of its key wait here for you."))
                } @else {
                    (empty_state("No parked key matches", "The type is that of a key's first event, and * matches any text."))
                }
            }
            @if can_retry && !keys.items.is_empty() { div.actions { button.button name="action" value="selected" { "Retry the selected keys" } } }
        }
        (pager(visit, "/parked", filter, keys.next.as_deref()))
    }
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    let filter = visit.fields.select(&FILTER);
    let page: List<ParkedKey> = visit.get(&page_target(&visit, "/parked", &filter)).await?;
    let summary = Summary::read(&visit, &filter).await?;
    let url = visit.link("/parked");
    let can_retry = visit.can_act();
    let rest = visit.fields.get(REST);
    // The last retries may have ended between the two reads.
    let is_retrying = summary.retrying > 0 || page.items.iter().any(|key| key.retrying);
    let body = html! {
        form.filters role="search" {
            (field(&visit, "source", "Source", if visit.tenant.is_some() { "" } else { "tenant/source" }))
            (field(&visit, "type", "Type", "github.*"))
            (field(&visit, "destination", "Destination", ""))
            div.actions { button.button { "Filter" } a.button href=(url) { "Clear" } }
        }
        @if rest.is_some() { (notice("warn", "there are more keys than one request could retry", Some("choose Continue for the others"))) }
        div data-refresh=[is_retrying.then_some(2)] data-progress {
            @if summary.retrying > 0 { (notice("warn", &format!("{} left to retry", summary.describe_key_count(summary.retrying)), Some("a key leaves this list when its events have been delivered"))) }
            (summary.render_causes())
            (render_keys(&visit, &page, &filter, can_retry))
        }
    };
    let question = format!(
        "Retry {}? You are asked again if the current routes would drop or move any event.",
        summary.describe_key_count(summary.keys),
    );
    let actions = html! {
        @if let Some(rest) = rest.filter(|_| can_retry) {
            (action_button(&url, "all", "Continue", "primary", &[&filter[..], &[(REST, rest)]].concat()))
        } @else if can_retry && (summary.keys > 0 || !summary.is_complete) {
            (confirmation("Retry all", &question, action_button(&url, "all", "Retry all keys", "primary", &filter)))
        }
    };
    Page::new("Parked keys", body).with_actions(actions).into()
}
