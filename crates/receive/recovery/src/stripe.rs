//! Fetches the events of a Stripe endpoint's types that have no claim, and queues them, oldest first.
//!
//! Stripe's list of undelivered events lacks those that occurred while the endpoint was disabled, and nothing shows when that was.
//! So a run lists all events, newest first, and keeps only the ids of the missing ones. It then reads their pages again.
//!
//! Before recovery was turned on, another program may have received the endpoint's events. An event from that time counts as
//! missed only if Stripe lists it as undelivered, or if an earlier one has been delivered to this source.

use std::collections::{BTreeSet, HashMap, HashSet};

use bytes::Bytes;
use hookgate_interfaces::Backend;
use hookgate_plugin_host::delivery::Event;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::provider_api::{ProviderApi, parse};
use crate::run::{RecoveryError, Run, Searched};
use crate::subscription::{Subscription, stripe_sends};

/// The number of types by which Stripe can filter a list.
const MAX_FILTER_TYPES: usize = 20;

#[derive(Deserialize)]
pub(super) struct Endpoint {
    status: Option<String>,
    /// The version of the webhooks. Without one, they have that of the listed events.
    api_version: Option<String>,
    enabled_events: Vec<String>,
    /// Set for the endpoint of a Connect platform's accounts.
    application: Option<String>,
    created: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Listing {
    All,
    /// The events that any of the account's endpoints has yet to accept.
    Undelivered,
}

#[derive(Deserialize)]
struct Page {
    data: Vec<Box<RawValue>>,
    has_more: bool,
}

#[derive(Deserialize)]
struct Listed {
    id: String,
    #[serde(rename = "type")]
    kind: String,
    created: u64,
    data: Value,
}

impl Endpoint {
    pub async fn read(
        api: &mut ProviderApi<'_>,
        id: &str,
        run: &Run<'_, impl Backend>,
    ) -> Result<Self, RecoveryError> {
        Ok(api.get(run, &format!("v1/webhook_endpoints/{id}")).await?.0)
    }

    pub fn subscription(&self) -> Subscription {
        let is_disabled = self.status.as_deref() == Some("disabled");
        Subscription::of_stripe(self.enabled_events.clone(), is_disabled)
    }

    fn has_all_types(&self) -> bool {
        self.enabled_events.iter().any(|kind| kind == "*")
    }

    fn subscribes_to(&self, event: &Listed) -> bool {
        stripe_sends(&self.enabled_events, &event.kind)
    }

    /// Returns the target of the page that follows the event `after`.
    fn page_target(
        &self,
        run: &Run<'_, impl Backend>,
        listing: Listing,
        after: Option<&str>,
    ) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query
            .extend_pairs(
                (listing == Listing::Undelivered).then_some(("delivery_success", "false")),
            )
            .append_pair("limit", "100")
            .append_pair(
                "created[gte]",
                &(run.since / 1000).max(self.created).to_string(),
            )
            .append_pair("created[lt]", &(run.until / 1000).to_string())
            .extend_pairs(after.map(|id| ("starting_after", id)));
        if !self.has_all_types() && self.enabled_events.len() <= MAX_FILTER_TYPES {
            query.extend_pairs(self.enabled_events.iter().map(|kind| ("types[]", kind)));
        }
        format!("v1/events?{}", query.finish())
    }

    /// Returns the endpoint's events on a page, and the target of the next page.
    async fn read_page(
        &self,
        api: &mut ProviderApi<'_>,
        run: &Run<'_, impl Backend>,
        (listing, target): (Listing, &str),
    ) -> Result<(Vec<(Listed, Bytes)>, Option<String>), RecoveryError> {
        let (page, _): (Page, _) = api.get(run, target).await?;
        let mut events = Vec::new();
        for json in &page.data {
            events.push(parse_event(json)?);
        }
        let last = events.last().filter(|_| page.has_more);
        let next = last.map(|(last, _)| self.page_target(run, listing, Some(&last.id)));
        events.retain(|(event, _)| self.subscribes_to(event));
        Ok((events, next))
    }

    async fn undelivered_ids(
        &self,
        api: &mut ProviderApi<'_>,
        run: &Run<'_, impl Backend>,
    ) -> Result<HashSet<String>, RecoveryError> {
        let mut ids = HashSet::new();
        let mut next = Some(self.page_target(run, Listing::Undelivered, None));
        while let Some(target) = next {
            let events;
            (events, next) = self
                .read_page(api, run, (Listing::Undelivered, &target))
                .await?;
            ids.extend(events.into_iter().map(|(event, _)| event.id));
        }
        Ok(ids)
    }

    /// Returns the target of each page, newest first, and the ids of the missed events with the numbers of their pages.
    async fn find_missed(
        &self,
        api: &mut ProviderApi<'_>,
        run: &Run<'_, impl Backend>,
    ) -> Result<(Vec<String>, HashMap<String, usize>), RecoveryError> {
        let undelivered_ids = if run.since < run.enabled_at {
            self.undelivered_ids(api, run).await?
        } else {
            HashSet::new()
        };
        let mut targets = Vec::new();
        let mut missed = HashMap::new();
        let mut uncertain = Vec::new();
        let mut next = Some(self.page_target(run, Listing::All, None));
        while let Some(target) = next {
            let events;
            (events, next) = self.read_page(api, run, (Listing::All, &target)).await?;
            for (event, _) in events {
                let is_undelivered = undelivered_ids.contains(&event.id);
                match (run.has_arrived(&event.id, &[]).await?, is_undelivered) {
                    (true, true) => run.update_counts(|counts| counts.known += 1),
                    (true, false) => missed.extend(uncertain.drain(..)),
                    (false, false) if event.created < run.enabled_at / 1000 => {
                        uncertain.push((event.id, targets.len()));
                    }
                    (false, _) => drop(missed.insert(event.id, targets.len())),
                }
            }
            targets.push(target);
            run.update_counts(|counts| {
                counts.undelivered = counts.known + missed.len() as u64;
                counts.uncertain = uncertain.len() as u64;
            });
        }
        Ok((targets, missed))
    }
}

fn parse_event(json: &RawValue) -> Result<(Listed, Bytes), RecoveryError> {
    let json = Bytes::copy_from_slice(json.get().as_bytes());
    Ok((parse(&json)?, json))
}

impl From<Listed> for Event {
    /// Describes the event as the plugin does.
    fn from(event: Listed) -> Self {
        Self {
            ordering_key: event.data["object"]["id"].as_str().map(str::to_owned),
            id: Some(event.id),
            event_type: Some(event.kind),
            occurred_at: Some(event.created.saturating_mul(1000)),
            ..Self::default()
        }
    }
}

pub(super) async fn recover(
    api: &mut ProviderApi<'_>,
    endpoint: &Endpoint,
    run: &Run<'_, impl Backend>,
) -> Result<Searched, RecoveryError> {
    if endpoint.application.is_some() {
        return Err("the endpoint receives the events of connected accounts, which Stripe lists only by account".into());
    }
    let version = endpoint.api_version.as_deref();
    let (targets, mut missed) = endpoint.find_missed(api, run).await?;
    if run.only_counts {
        run.update_counts(|counts| counts.recovered = missed.len() as u64);
        return Ok(Searched::default());
    }
    let pages: BTreeSet<_> = missed.values().copied().collect();
    for number in pages.into_iter().rev() {
        let (events, _) = endpoint
            .read_page(api, run, (Listing::All, &targets[number]))
            .await?;
        for (event, json) in events.into_iter().rev() {
            if missed.remove(&event.id).is_some() {
                run.accept(event.into(), json, version).await?;
            }
        }
    }
    // An event that was listed late has pushed these off their page.
    for id in missed.keys() {
        let (json, _): (Box<RawValue>, _) = api.get(run, &format!("v1/events/{id}")).await?;
        let (event, json) = parse_event(&json)?;
        run.accept(event.into(), json, version).await?;
    }
    Ok(Searched::default())
}
