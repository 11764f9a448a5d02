//! Names an authenticated event: by its id where it has one, else by its content.
//!
//! Losing an event is a hundred times worse than doubling it. So an id never stands for two contents, unless the
//! source says that it does. Pure but for the log: no store and no queue is asked here.

use std::sync::Arc;
use std::time::Duration;

use data_encoding::HEXLOWER;
use hookgate_plugin_host::crypto::{self, Sha256};
use hookgate_plugin_host::json;
use hookgate_process::clock::millis;
use tokio::time::Instant;

use super::{DeliveryResource, Gateway, PendingEvent};
use crate::backend::Backend;
use crate::delivery::identity::event_id;
use crate::delivery::message::Flags;
use crate::delivery::url::in_told_order;
use crate::delivery::{
    Delivery, Event, EventId, EventKey, EventPart, Fingerprint, Identity, RejectKind, Response,
    Verification, redact,
};
use crate::outcome::Outcome;
use crate::store::{Claim, ContentDigests};
use crate::telemetry::target;
use crate::tenants::{IdentityRules, NoEventId, ReadySource, RepeatPolicy, SameIdPolicy, Source};

/// The relation of a delivery to an event that was accepted before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Recurrence {
    /// A copy.
    Copy,
    /// Another event, with the same id and another content.
    OtherEvent,
    /// The same event, which somebody asked the provider for.
    Redelivery,
}

/// An authenticated delivery, before it has a name.
pub(super) struct AuthenticatedDelivery {
    pub(super) delivery: Arc<Delivery>,
    pub(super) event: Event,
    pub(super) verified: Verification,
    pub(super) arrived: Instant,
    pub(super) hold: DeliveryResource,
}

impl<B: Backend> Gateway<B> {
    /// Names the event, and settles all that does not depend on what is known of it.
    pub(super) fn identify(
        &self,
        source: &Arc<Source>,
        ready: &ReadySource,
        authenticated: AuthenticatedDelivery,
    ) -> Result<PendingEvent, Outcome> {
        let AuthenticatedDelivery {
            delivery,
            mut event,
            verified,
            arrived,
            hold,
        } = authenticated;
        let (policy, rules) = (&source.policy, &ready.identity);
        let is_single = policy.repeat == RepeatPolicy::Deliver;
        if event.id.is_none() && !is_single && policy.no_event_id == NoEventId::Reject {
            return Err(self.reject(source, &delivery, RejectKind::NoEventId, "no event id"));
        }
        // An empty one is there, but cannot be read: the content stands for it.
        event.id = event.id.filter(|id| !id.is_empty());
        let id = if is_single {
            event_id(&delivery.id.to_string())
        } else {
            let given = event.id.as_deref().filter(|_| !rules.id_per_attempt);
            given.and_then(event_id)
        };
        let (fingerprint, content) = content(&delivery, &event, &verified, rules);
        let delivery = redact::maskable(delivery, &verified);
        let by_content = id.is_none();
        let (identity, ttl) = match id {
            Some(id) if policy.same_id == SameIdPolicy::Distinct && !is_single => {
                (Identity::Distinct(id, fingerprint), self.claim_ttl(source))
            }
            Some(id) => (Identity::Id(id), self.claim_ttl(source)),
            None => (
                Identity::Id(EventId::of_digest(fingerprint.0)),
                policy.content_ttl,
            ),
        };
        let key = EventKey::new(source.tenant.clone(), source.name.clone(), identity);
        let given = event.response.clone();
        let status = ready.plugin.manifest().accepted_status;
        let mut work = PendingEvent {
            source: Arc::clone(source),
            group: key.group_id(policy.ordering, event.ordering_key.as_deref()),
            response: given.unwrap_or_else(|| default_response(&key, &delivery, status)),
            fingerprint,
            content,
            by_content,
            is_single,
            flags: Flags::default(),
            is_body_signed: verified.covers_body(&rules.unsigned),
            tokens: verified.tokens,
            ttl,
            deadline: arrived + policy.answer_deadline,
            delivery,
            event,
            key,
            _hold: hold,
        };
        work.flags.same_content =
            rules.unsigned.contains(&EventPart::Id) && self.is_under_other_id(&work);
        Ok(work)
    }

    /// Returns how long the claim of an event with an id lives.
    fn claim_ttl(&self, source: &Source) -> Duration {
        let ttl = source.policy.claim_ttl;
        if !source.policy.claim_ttl_follows_queue {
            return ttl;
        }
        ttl.max(self.queue_limits.load().claims_live)
    }

    /// Gives an event whose id is another event's a key of its own, made of id and content. Fails where it has that: a
    /// record that contradicts its own key is nobody's.
    pub(super) fn rename(&self, work: &mut PendingEvent) -> Result<(), Outcome> {
        if let Identity::Distinct(..) = work.key.identity() {
            let key = work.key.claim_key();
            tracing::error!(target: target::PIPELINE, key, "the claim of this key is of another content");
            return Err(Outcome::Unavailable);
        }
        let id = work.event.id.as_deref().unwrap_or("none");
        tracing::warn!(
            target: target::PIPELINE,
            id,
            hint = "another event, sent and flagged; `same_id_other_body = \"duplicate\"` makes a copy of it",
            "known id, other body"
        );
        self.telemetry.same_id(&work.source.metrics);
        work.flags.same_id = true;
        work.make_distinct();
        Ok(())
    }

    /// Returns what a delivery is to an event that was accepted before.
    pub(super) fn known(&self, work: &PendingEvent, claim: &Claim) -> Recurrence {
        if work.is_other_than(claim) {
            return Recurrence::OtherEvent;
        }
        let after = work.source.policy.redelivery_after.zip(claim.accepted_at);
        let redelivers = after
            .is_some_and(|(after, at)| self.clock.wall_ms() > at.saturating_add(millis(after)));
        if redelivers {
            Recurrence::Redelivery
        } else {
            Recurrence::Copy
        }
    }

    /// Tells the operator that a known event is sent once more, and why.
    pub(super) fn tell_redelivered(&self, work: &PendingEvent) {
        let id = work.event.id.as_deref().unwrap_or("none");
        self.telemetry.redelivered(&work.source.metrics);
        tracing::info!(target: target::PIPELINE, id, hint = "because of `redelivery`", "redelivered");
    }

    /// Returns the outcome of a copy. One of another content is counted and told: it is dropped because of its id.
    pub(super) fn duplicate(&self, work: &PendingEvent, claim: Claim) -> Outcome {
        let id = work.event.id.as_deref().unwrap_or("none");
        if work.content.is_of(&claim) {
            tracing::debug!(
                target: target::PIPELINE,
                id, event = work.key.public_id(), "a duplicate, not sent"
            );
        } else {
            self.telemetry.same_id(&work.source.metrics);
            tracing::warn!(
                target: target::PIPELINE,
                id,
                hint = "a duplicate, not sent, because of `same_id_other_body`",
                "known id, other body"
            );
        }
        Outcome::Duplicate(claim.response.unwrap_or_else(|| work.response.clone()))
    }
}

impl PendingEvent {
    /// Makes id and content the key.
    pub(super) fn make_distinct(&mut self) {
        let Identity::Id(id) = self.key.identity() else {
            return;
        };
        let identity = Identity::Distinct(id.clone(), self.fingerprint);
        let (tenant, name) = (self.source.tenant.clone(), self.source.name.clone());
        self.key = EventKey::new(tenant, name, identity);
        let ordering_key = self.event.ordering_key.as_deref();
        self.group = self.key.group_id(self.source.policy.ordering, ordering_key);
        if self.event.response.is_none() {
            let status = self.response.status;
            self.response = default_response(&self.key, &self.delivery, status);
        }
    }

    /// Returns whether a record is that of another event, which has the same id.
    pub(super) fn is_other_than(&self, claim: &Claim) -> bool {
        self.source.policy.same_id != SameIdPolicy::Alone && !self.content.is_of(claim)
    }
}

/// Returns the digest of what makes the delivery's event, and how records hold it.
///
/// Of a plain POST that is the SHA-256 of its body, as release 0.1.0 has it. Where the request or the manifest has more,
/// or less, it is made of parts, each with its name and length, so that no two deliveries' parts run together.
fn content(
    delivery: &Delivery,
    event: &Event,
    verified: &Verification,
    rules: &IdentityRules,
) -> (Fingerprint, ContentDigests) {
    // Where fields are signed and not the request, nothing else of it counts: anybody can change that.
    let is_whole = verified.content.is_none();
    let query = delivery.query().filter(|_| is_whole);
    let query = query.map(|came| in_told_order(rules.told_query.as_deref(), came));
    let query = query.map(|query| redact::query(query, &verified.tokens, &rules.hidden_parameters));
    let query = query.filter(|query| !query.is_empty());
    let rest = Some(delivery.rest.as_str()).filter(|rest| is_whole && !rest.is_empty());
    let has_more = delivery.method != http::Method::POST || rest.is_some() || query.is_some();
    let is_plain = !has_more
        && is_whole
        && verified.decoded.is_none()
        && rules.varying.is_empty()
        && rules.content_headers.is_empty();
    let body = crypto::sha256(&delivery.body);
    if is_plain {
        let (digest, of_version_1) = match event.extra.as_slice() {
            [] => (body, None),
            extra => (
                with_extra(&delivery.body, extra),
                Some(HEXLOWER.encode(&body)),
            ),
        };
        let content = ContentDigests {
            digest: HEXLOWER.encode(&digest),
            of_version_1,
        };
        return (Fingerprint(digest), content);
    }
    let mut digest = Sha256::new();
    let mut part = |kind: &str, pieces: &[&[u8]]| {
        length_prefixed(&mut digest, &[kind.as_bytes()]);
        length_prefixed(&mut digest, pieces);
    };
    if delivery.method != http::Method::POST {
        part("method", &[delivery.method.as_str().as_bytes()]);
    }
    if let Some(rest) = rest {
        part("path", &[rest.as_bytes()]);
    }
    if let Some(query) = &query {
        part("query", &[query.as_bytes()]);
    }
    for name in &rules.content_headers {
        for value in delivery.headers.get_all(name) {
            part(name.as_str(), &[value.as_bytes()]);
        }
    }
    for (name, value) in &event.extra {
        part("extra", &[name.as_bytes()]);
        part("value", &[value.as_bytes()]);
    }
    if let Some(content) = &verified.content {
        part("content", &[content]);
    } else {
        // A retry may be compressed anew, to other bytes.
        let body = verified.decoded.as_ref().unwrap_or(&delivery.body);
        part("body", &json::without(body, &rules.varying));
    }
    let fingerprint = Fingerprint(digest.finish());
    // Records of version 1 hold the raw body's digest, which says nothing of what is beside it.
    let of_version_1 = if has_more {
        String::new()
    } else {
        HEXLOWER.encode(&body)
    };
    let content = ContentDigests {
        digest: fingerprint.hex(),
        of_version_1: Some(of_version_1),
    };
    (fingerprint, content)
}

/// Returns the digest of a body and what the plugin adds to it, as release 0.1.0 makes it.
fn with_extra(body: &[u8], extra: &[(String, String)]) -> [u8; 32] {
    let mut digest = Sha256::new();
    let texts = extra.iter().flat_map(|(name, value)| [name, value]);
    for part in std::iter::once(body).chain(texts.map(String::as_bytes)) {
        // Bodies are bounded far below 4 GiB by configuration.
        digest.update(&u32::try_from(part.len()).unwrap_or(u32::MAX).to_be_bytes());
        digest.update(part);
    }
    digest.finish()
}

/// Adds pieces as one text, after its length.
fn length_prefixed(digest: &mut Sha256, pieces: &[&[u8]]) {
    let length: usize = pieces.iter().map(|piece| piece.len()).sum();
    digest.update(&(length as u64).to_be_bytes());
    for piece in pieces {
        digest.update(piece);
    }
}

/// Returns the answer where neither the plugin nor the provider demands another.
fn default_response(key: &EventKey, delivery: &Delivery, status: Option<u16>) -> Response {
    #[derive(serde::Serialize)]
    struct Ids<'a> {
        delivery_id: uuid::Uuid,
        event_id: &'a str,
    }
    let ids = Ids {
        delivery_id: delivery.id,
        event_id: key.public_id(),
    };
    // Text always serialises.
    let body = serde_json::to_vec(&ids).unwrap_or_default();
    Response {
        status,
        headers: vec![("content-type".into(), "application/json".into())],
        body: body.into(),
    }
}

#[cfg(test)]
mod tests;
