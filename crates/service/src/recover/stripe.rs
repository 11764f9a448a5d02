//! Fetches the events that Stripe has not delivered, and queues those of the endpoint's types, oldest first.
//!
//! Stripe lists an event if any of the account's endpoints lacks it, newest first. A first pass keeps only the pages' cursors.
//!
//! Stripe makes no attempt while the endpoint is disabled, so such events never count as undelivered. For that period, a scheduled
//! run lists all events, and the claims show which are missing.

use std::collections::HashSet;

use bytes::Bytes;
use hookgate_backend::delivery::Event;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::provider_api::{ProviderApi, parse};
use super::run::{RecoveryError, Run, Searched};
use super::subscription::{Subscription, stripe_sends};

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
        run: &Run<'_>,
    ) -> Result<Self, RecoveryError> {
        Ok(api.get(run, &format!("v1/webhook_endpoints/{id}")).await?.0)
    }

    pub fn subscription(&self) -> Subscription {
        Subscription::of_stripe(self.enabled_events.clone(), self.is_disabled())
    }

    fn is_disabled(&self) -> bool {
        self.status.as_deref() == Some("disabled")
    }

    fn has_all_types(&self) -> bool {
        self.enabled_events.iter().any(|kind| kind == "*")
    }

    fn subscribes_to(&self, event: &Listed) -> bool {
        stripe_sends(&self.enabled_events, &event.kind)
    }

    /// Returns the target of the page that follows the event `after`. Unless it `lists_all`, it has only undelivered events.
    fn page_target(&self, run: &Run<'_>, lists_all: bool, after: Option<&str>) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query
            .extend_pairs((!lists_all).then_some(("delivery_success", "false")))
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
}

impl Page {
    fn events(&self) -> Result<Vec<(Listed, &str)>, RecoveryError> {
        self.data
            .iter()
            .map(|json| Ok((parse(json.get().as_bytes())?, json.get())))
            .collect()
    }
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

/// `was_disabled` says whether an earlier run has seen the endpoint disabled within this run's period.
pub(super) async fn recover(
    api: &mut ProviderApi<'_>,
    endpoint: &Endpoint,
    run: &Run<'_>,
    was_disabled: bool,
) -> Result<Searched, RecoveryError> {
    if endpoint.application.is_some() {
        return Err("the endpoint receives the events of connected accounts, which Stripe lists only by account".into());
    }
    // A requested run may reach back to a time when another program received the endpoint's events.
    let lists_all = (endpoint.is_disabled() || was_disabled) && !run.is_requested;
    let version = endpoint.api_version.as_deref();
    let mut targets = vec![];
    let mut remaining_ids = HashSet::new();
    let mut target = endpoint.page_target(run, lists_all, None);
    let mut page = loop {
        let (page, _): (Page, _) = api.get(run, &target).await?;
        let events = page.events()?;
        let subscribed_events = events
            .iter()
            .filter(|(event, _)| endpoint.subscribes_to(event));
        remaining_ids.extend(subscribed_events.map(|(event, _)| event.id.clone()));
        run.update_counts(|counts| counts.undelivered = remaining_ids.len() as u64);
        let Some((last, _)) = events.last().filter(|_| page.has_more) else {
            break page;
        };
        targets.push(std::mem::replace(
            &mut target,
            endpoint.page_target(run, lists_all, Some(&last.id)),
        ));
    };
    loop {
        for (event, json) in page.events()?.into_iter().rev() {
            if remaining_ids.remove(&event.id) {
                run.accept(
                    event.into(),
                    Bytes::copy_from_slice(json.as_bytes()),
                    version,
                )
                .await?;
            }
        }
        let Some(target) = targets.pop() else {
            break;
        };
        (page, _) = api.get(run, &target).await?;
    }
    // These have been delivered since the first pass, or an event that was listed late has pushed them off their page.
    for id in remaining_ids {
        if run.has_arrived(&id, &[]).await? {
            run.update_counts(|counts| counts.known += 1);
        } else {
            let (json, _): (Box<RawValue>, _) = api.get(run, &format!("v1/events/{id}")).await?;
            let json = Bytes::copy_from_slice(json.get().as_bytes());
            run.accept(parse::<Listed>(&json)?.into(), json, version)
                .await?;
        }
    }
    Ok(Searched::default())
}
