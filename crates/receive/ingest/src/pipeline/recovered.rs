//! Accepts the events that recovery has fetched from a provider, and matches them with the provider's own deliveries.
//!
//! A fetched body differs from the webhook's. The content of a fetched event is therefore only the API version that its webhook has.
//! When a claim has other content, a fetched event takes that content as its own, and so does a webhook if the claim is that of a
//! fetched event with its API version. It then continues as one more delivery of the claimed event, with the same idempotency key.

use std::sync::Arc;
use std::time::Duration;

use data_encoding::HEXLOWER;
use hookgate_interfaces::Backend;
use hookgate_interfaces::identity::{EventKey, event_id};
use hookgate_interfaces::store::{Claim, ClaimState, ClaimStore, ContentDigests, StoreError};
use hookgate_message::{Fingerprint, Identity};
use hookgate_plugin_host::crypto;
use hookgate_plugin_host::delivery::{Delivery, Event, Verification};
use serde::Deserialize;
use tokio::time::{Instant, timeout};

use super::Gateway;
use super::acceptor::Acceptor;
use super::event::PendingEvent;
use super::identify::AuthenticatedDelivery;
use crate::outcome::Outcome;
use crate::tenants::{ClaimOutage, SameIdPolicy, Source};

/// Returns the content that an event with this body has if it is fetched, or `None` if the body has no API version.
fn fetched_content(body: &[u8]) -> Option<Fingerprint> {
    #[derive(Deserialize)]
    struct Versioned {
        api_version: String,
    }
    let Versioned { api_version } = serde_json::from_slice(body).ok()?;
    Some(version_content(&api_version))
}

fn version_content(api_version: &str) -> Fingerprint {
    // This digest is part of the claims' stored format.
    Fingerprint(crypto::sha256(
        format!("recovered\0{api_version}").as_bytes(),
    ))
}

impl PendingEvent {
    pub(super) fn mark_as_fetched(&mut self) {
        self.flags.recovered = true;
        if let Some(content) = fetched_content(&self.delivery.body) {
            self.set_content(content);
        }
    }

    fn set_content(&mut self, fingerprint: Fingerprint) {
        self.fingerprint = fingerprint;
        self.content = ContentDigests {
            digest: fingerprint.hex(),
            version_1: None,
        };
    }
}

impl<B: Backend> Acceptor<B> {
    pub(super) async fn find_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        if let Some(claim) = self.unsettled.find(key) {
            return Ok(Some(claim));
        }
        let lookup_result = timeout(
            self.timing.claim_timeout,
            self.backend.store().get_claim(key),
        )
        .await;
        lookup_result.unwrap_or_else(|_| {
            Err(StoreError::Ambiguous(
                "timed out waiting for a response".into(),
            ))
        })
    }

    /// Gives an event the content of the claim for its id, if one of the two was fetched. Returns whether it has.
    pub(super) async fn match_fetched(&self, pending: &mut PendingEvent) -> Result<bool, Outcome> {
        // A spilled event has only its message.
        let body = pending
            .prepared
            .as_ref()
            .map_or(&pending.delivery.body, |prepared| &prepared.message.body);
        let fetched_fingerprint = fetched_content(body);
        let is_fetched = pending.flags.recovered;
        if !is_fetched && fetched_fingerprint.is_none() {
            return Ok(false);
        }
        let claim = match self.find_claim(pending.key.claim_key()).await {
            Ok(Some(claim)) => claim,
            Err(_) if !is_fetched && pending.source.policy.claim_outage == ClaimOutage::Forward => {
                return Ok(false);
            }
            Ok(None) | Err(_) => return Err(Outcome::Unavailable),
        };
        let claimed_fingerprint = HEXLOWER.decode(claim.body_sha256.as_bytes()).ok();
        let claimed_fingerprint = claimed_fingerprint
            .and_then(|digest| digest.try_into().ok())
            .map(Fingerprint);
        // An event that already has the claim's content must not try again forever.
        match claimed_fingerprint
            .filter(|claimed_fingerprint| *claimed_fingerprint != pending.fingerprint)
        {
            Some(claimed_fingerprint)
                if is_fetched || Some(claimed_fingerprint) == fetched_fingerprint =>
            {
                pending.set_content(claimed_fingerprint);
                Ok(true)
            }
            _ if is_fetched => Err(Outcome::Unavailable),
            _ => Ok(false),
        }
    }
}

impl<B: Backend> Gateway<B> {
    /// Returns the time for which a source's events are remembered.
    pub fn claim_ttl(&self, source: &Source) -> Duration {
        self.identifier.claim_ttl(source)
    }

    /// Returns whether an event has been accepted. If the source identifies events by their content too, it is found only with
    /// the exact `body` of its webhook.
    pub async fn has_accepted(
        &self,
        source: &Source,
        id: &str,
        body: &[u8],
    ) -> Result<bool, StoreError> {
        let Some(id) = event_id(id) else {
            return Ok(false);
        };
        let identity = match source.policy.same_id {
            SameIdPolicy::Distinct => Identity::Distinct(id, Fingerprint(crypto::sha256(body))),
            SameIdPolicy::Compared | SameIdPolicy::Alone => Identity::Id(id),
        };
        let key = EventKey::new(source.tenant.clone(), source.name.clone(), identity);
        let claim = self.acceptor.find_claim(key.claim_key()).await?;
        Ok(claim.is_some_and(|claim| claim.state == ClaimState::Accepted))
    }

    /// Claims and queues an event that has been fetched from the source's provider. It is never spilled, because the provider
    /// still has it. `webhook_version` is the API version of its webhook, if that may differ from the body's.
    pub async fn accept_fetched(
        &self,
        source: &Arc<Source>,
        delivery: Arc<Delivery>,
        event: Event,
        webhook_version: Option<&str>,
    ) -> Outcome {
        let Ok(ready) = &source.state else {
            return Outcome::Unavailable;
        };
        let authenticated = AuthenticatedDelivery {
            delivery,
            event,
            verified: Verification {
                holds_body: true,
                ..Verification::default()
            },
            arrived: Instant::now(),
            resource: Arc::new(()),
            bindings: None,
            is_fetched: true,
        };
        let mut pending = match self.identifier.identify(source, ready, authenticated) {
            Ok(pending) => pending,
            Err(outcome) => return outcome,
        };
        if let Some(version) = webhook_version {
            pending.set_content(version_content(version));
        }
        // The event's webhook may be in the spill, where it has no claim.
        if self.spill.index.has_group(&pending.lane(), &pending.group) {
            return Outcome::InFlight;
        }
        let deadline = pending.deadline;
        self.acceptor.join(source, pending, deadline).await
    }
}
