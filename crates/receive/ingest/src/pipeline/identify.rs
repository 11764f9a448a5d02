//! Derives the key of an authenticated event from its id or, if it has no id, from its content. A delivery that has
//! neither is always a new event.
//!
//! Losing an event is far worse than delivering it twice. Two deliveries with the same id and different content are
//! therefore treated as different events, unless the source is configured otherwise. This module logs and updates
//! metrics, but never calls the claim store or the queue.

mod scope;

use std::sync::Arc;
use std::time::Duration;

use data_encoding::HEXLOWER;
use hookgate_interfaces::identity::{EventKey, event_id};
use hookgate_interfaces::store::{Claim, ContentDigests};
use hookgate_message::{EventId, Fingerprint, Identity, Response, is_queue_text};
use hookgate_plugin_host::account::find_account;
use hookgate_plugin_host::crypto::{self, Sha256};
use hookgate_plugin_host::delivery::url::in_configured_order;
use hookgate_plugin_host::delivery::{
    Delivery, Event, EventPart, RejectKind, Verification, redact,
};
use hookgate_plugin_host::json;
use hookgate_process::clock::{SharedClock, millis};
use hookgate_telemetry::{SharedTelemetry, target};
use tokio::time::Instant;

use self::scope::ContentScope;
use super::event::{PendingEvent, Recipient};
use super::large::CopyBudget;
use super::offload::run_blocking;
use super::unstable_ids::RecentBodies;
use super::{DeliveryLog, DeliveryResource, MessageBuilder};
use crate::envelope::Flags;
use crate::outcome::Outcome;
use crate::tenants::{
    BindingSnapshot, IdentityRules, NoEventId, Ownership, ReadySource, RepeatPolicy, SameIdPolicy,
    Source,
};

/// How a delivery relates to a previously accepted event with the same key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Recurrence {
    /// A duplicate of the accepted event.
    Duplicate,
    /// A different event with the same id but different content.
    OtherEvent,
    /// The same event, arriving so long after its acceptance that it counts as a manually requested redelivery.
    Redelivery,
}

/// An authenticated delivery whose event key has not been derived yet.
pub(super) struct AuthenticatedDelivery {
    pub(super) delivery: Arc<Delivery>,
    pub(super) event: Event,
    pub(super) verified: Verification,
    pub(super) arrived: Instant,
    pub(super) resource: DeliveryResource,
    /// The current bindings, if the source is shared.
    pub(super) bindings: Option<BindingSnapshot>,
    /// Whether recovery has fetched the event.
    pub(super) is_fetched: bool,
}

impl AuthenticatedDelivery {
    /// Returns the event's account, the tenant to which it is bound, and whether that is undecided.
    fn find_recipient(
        &self,
        source: &Source,
        rules: &IdentityRules,
    ) -> (Option<String>, Option<Recipient>, bool) {
        let Some((rule, bindings)) = rules.account.as_ref().zip(self.bindings.as_ref()) else {
            return (None, None, false);
        };
        let account = find_account(&rule.locator, &self.delivery, &self.verified);
        match account
            .as_ref()
            .map(|account| bindings.decide(&rule.shared_name, account))
        {
            Some(Ownership::Bound(tenant)) => (
                account,
                Some(Recipient::new(tenant, source, &rule.shared_name)),
                false,
            ),
            Some(Ownership::Undecided) => (account, None, true),
            Some(Ownership::Unbound) | None => (account, None, false),
        }
    }

    /// Has the signatures that would also authenticate a forged body masked like tokens, unless the source keeps them.
    fn mask_reusable_signatures(&mut self, ready: &ReadySource) {
        if ready.kept_signatures.is_none() {
            let verified = &mut self.verified;
            verified.tokens.append(&mut verified.reusable_signatures);
        }
    }
}

/// Derives event keys, and tells duplicates from other events.
pub(super) struct Identifier {
    pub(super) clock: SharedClock,
    pub(super) telemetry: SharedTelemetry,
    pub(super) log: Arc<DeliveryLog>,
    pub(super) messages: Arc<MessageBuilder>,
    recent: RecentBodies,
    base64_copies: CopyBudget,
}

impl Identifier {
    pub(super) fn new(
        clock: &SharedClock,
        telemetry: &SharedTelemetry,
        log: &Arc<DeliveryLog>,
        messages: &Arc<MessageBuilder>,
    ) -> Self {
        Self {
            clock: Arc::clone(clock),
            telemetry: Arc::clone(telemetry),
            log: Arc::clone(log),
            messages: Arc::clone(messages),
            recent: RecentBodies::default(),
            base64_copies: CopyBudget::default(),
        }
    }

    /// Derives the event key and every other property that does not depend on the contents of the claim store.
    pub(super) fn identify(
        &self,
        source: &Arc<Source>,
        ready: &ReadySource,
        mut authenticated: AuthenticatedDelivery,
    ) -> Result<PendingEvent, Outcome> {
        let (account, recipient, is_undecided) =
            authenticated.find_recipient(source, &ready.identity);
        authenticated.mask_reusable_signatures(ready);
        let AuthenticatedDelivery {
            delivery,
            mut event,
            verified,
            arrived,
            resource,
            is_fetched,
            ..
        } = authenticated;
        let policy = &source.policy;
        let rules = &ready.identity;
        let delivers_repeats = policy.repeat == RepeatPolicy::Deliver;
        if event.id.is_none() && !delivers_repeats && policy.no_event_id == NoEventId::Reject {
            return Err(self
                .log
                .reject(source, &delivery, RejectKind::NoEventId, "no event id"));
        }
        // An empty id means that the delivery has an id that the plugin cannot read. The event is then identified by
        // its content.
        event.id = event.id.filter(|id| !id.is_empty());
        if let Some(locator) = &rules.ordering_key
            && let Some(chosen) = locator.find(&delivery, &verified)
        {
            // Like an id, a very long key is replaced by its digest.
            event.ordering_key = event_id(&chosen).map(String::from);
        }
        let provided_id = event.id.as_deref().filter(|_| !rules.id_per_attempt);
        let is_single = delivers_repeats
            || (provided_id.is_none()
                && !has_distinguishing_content(&delivery, &event, &verified, rules));
        let id = if is_single {
            event_id(&delivery.id.to_string())
        } else {
            provided_id.and_then(event_id)
        };
        let (fingerprint, content) = content_digests(&delivery, &event, &verified, rules);
        let delivery = redact::decompress_for_masking(delivery, &verified);
        let is_keyed_by_content = id.is_none();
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
        let plugin_response = event.response.clone();
        let status = ready.plugin.manifest().accepted_status;
        let mut pending = PendingEvent {
            source: Arc::clone(source),
            account,
            recipient,
            is_undecided,
            group: String::new(),
            response: plugin_response.unwrap_or_else(|| default_response(&key, &delivery, status)),
            fingerprint,
            content,
            by_content: is_keyed_by_content,
            is_single,
            flags: Flags {
                metadata_only: policy.history.is_metadata_only,
                ..Flags::default()
            },
            search_fields: self.log.search_fields(source, &delivery, &verified),
            is_body_signed: verified.covers_body(&rules.unsigned),
            tokens: verified.tokens,
            ttl,
            deadline: arrived + policy.answer_deadline,
            delivery,
            event,
            key,
            sender: self.log.recorded_sender(source),
            prepared: None,
            _resource: resource,
        };
        self.complete_event(&mut pending, rules, is_fetched);
        Ok(pending)
    }

    /// Derives the group and the flags, and builds the message of a large body.
    fn complete_event(&self, pending: &mut PendingEvent, rules: &IdentityRules, is_fetched: bool) {
        pending.derive_group();
        pending.flags.same_content =
            rules.unsigned.contains(&EventPart::Id) && self.is_under_other_id(pending);
        if is_fetched {
            pending.mark_as_fetched();
        }
        self.messages.prepare_if_large(pending);
    }

    /// Identifies the event of a large body on another thread. The response deadline starts once there is memory for its message.
    pub(super) async fn identify_large(
        self: &Arc<Self>,
        source: &Arc<Source>,
        mut authenticated: AuthenticatedDelivery,
    ) -> Result<PendingEvent, Outcome> {
        let body = authenticated.delivery.body.clone();
        let size = body.len();
        if !run_blocking(size, move || is_queue_text(&body)).await? {
            // The provider of a source that spills would not send the event again.
            let limit = if source.policy.spills {
                Duration::MAX
            } else {
                super::LARGE_PLUGIN_WAIT
            };
            let copy_permit = tokio::time::timeout(limit, self.base64_copies.reserve(size)).await;
            let copy_permit = copy_permit.map_err(|_| {
                self.log.reject_temporarily(
                    source,
                    &authenticated.delivery,
                    "no-memory",
                    "other large bodies are using the memory for base64",
                )
            })?;
            authenticated.resource = Arc::new((authenticated.resource, copy_permit));
        }
        authenticated.arrived = Instant::now();
        let identifier = Arc::clone(self);
        let source = Arc::clone(source);
        run_blocking(size, move || {
            let ready_source = source.state.as_ref().map_err(|_| Outcome::Unavailable)?;
            identifier.identify(&source, ready_source, authenticated)
        })
        .await?
    }

    /// Logs and counts a newly accepted event whose content recently arrived under another id. This is the only symptom
    /// of a provider that changes the id on every retry, which turns each retry into a new event.
    pub(super) fn detect_unstable_id(&self, pending: &PendingEvent, outcome: &Outcome) {
        let is_new = matches!(outcome, Outcome::Accepted(_))
            && !pending.by_content
            && !pending.flags.recovered;
        let source = pending.source.names();
        let now = self.clock.wall_ms();
        let content = &pending.fingerprint.0;
        let id = pending.key.claim_key();
        if is_new && self.recent.is_unstable(source, content, id, now) {
            self.telemetry.count_unstable_id(&pending.source.metrics);
            tracing::warn!(target: target::PIPELINE, "known body, other id");
        }
    }

    /// Returns whether the delivery's content arrived under another event id in the last few minutes.
    fn is_under_other_id(&self, pending: &PendingEvent) -> bool {
        let source = pending.source.names();
        let now = self.clock.wall_ms();
        let content = &pending.fingerprint.0;
        let id = pending.key.claim_key();
        !pending.by_content && self.recent.has_other_id(source, content, id, now)
    }

    /// Returns the claim TTL for an event that has an id.
    pub(super) fn claim_ttl(&self, source: &Source) -> Duration {
        let ttl = source.policy.claim_ttl;
        if !source.policy.claim_ttl_follows_queue {
            return ttl;
        }
        ttl.max(self.messages.queue_limits.load().claims_live)
    }

    /// Switches an event whose id belongs to another event to a key that is derived from both its id and its content.
    ///
    /// Fails if the event already has such a key, because the stored record then contradicts its own key and cannot
    /// belong to any event.
    pub(super) fn use_distinct_key(&self, pending: &mut PendingEvent) -> Result<(), Outcome> {
        if let Identity::Distinct(..) = pending.key.identity() {
            let key = pending.key.claim_key();
            tracing::error!(target: target::PIPELINE, key, "the claim for this key has different content");
            return Err(Outcome::Unavailable);
        }
        let id = pending.event.id.as_deref().unwrap_or("none");
        tracing::warn!(
            target: target::PIPELINE,
            id,
            hint = "the delivery is sent as a separate, flagged event; `same_id_other_body = \
                \"duplicate\"` treats such deliveries as duplicates",
            "known id, other body"
        );
        self.telemetry.count_reused_id(&pending.source.metrics);
        pending.flags.same_id = true;
        pending.make_distinct();
        Ok(())
    }

    /// Classifies a delivery by comparing it with the claim of a previously accepted event.
    pub(super) fn classify(&self, pending: &PendingEvent, claim: &Claim) -> Recurrence {
        if pending.differs_from_claim(claim) {
            return Recurrence::OtherEvent;
        }
        let delay_and_accepted_at = pending
            .source
            .policy
            .redelivery_after
            .zip(claim.accepted_at);
        let time = || pending.deduplication_time(self.clock.wall_ms());
        let is_redelivery = delay_and_accepted_at
            .is_some_and(|(after, at)| time() > at.saturating_add(millis(after)));
        // Equal content is a new event after the TTL. If either delivery was spilled, the claim may not have expired yet.
        let is_past_ttl = pending.by_content
            && self.messages.payloads.is_some()
            && claim
                .accepted_at
                .is_some_and(|at| time().abs_diff(at) / 1000 > pending.ttl.as_secs());
        if (is_redelivery && !pending.flags.recovered) || is_past_ttl {
            Recurrence::Redelivery
        } else {
            Recurrence::Duplicate
        }
    }

    /// Logs and counts that a previously accepted event is sent again because of the `redelivery` option.
    pub(super) fn record_redelivery(&self, pending: &PendingEvent) {
        let id = pending.event.id.as_deref().unwrap_or("none");
        self.telemetry.count_redelivered(&pending.source.metrics);
        tracing::info!(target: target::PIPELINE, id, hint = "sent again because of `redelivery`", "redelivered");
    }

    /// Returns the outcome for a duplicate. If its content differs from the accepted event's, it is being dropped only
    /// because of its id, so it is also counted and logged as a warning.
    pub(super) fn duplicate_outcome(&self, pending: &PendingEvent, claim: Claim) -> Outcome {
        let id = pending.event.id.as_deref().unwrap_or("none");
        if pending.flags.recovered || pending.content.matches_claim(&claim) {
            tracing::debug!(
                target: target::PIPELINE,
                id, event = pending.key.public_id(), "a duplicate, not sent"
            );
        } else {
            self.telemetry.count_reused_id(&pending.source.metrics);
            tracing::warn!(
                target: target::PIPELINE,
                id,
                hint = "the delivery is dropped as a duplicate because of the source's \
                    `same_id_other_body` setting",
                "known id, other body"
            );
        }
        // A spilled delivery may have been queued by its own first attempt, or by another gateway.
        if !pending.flags.spilled || claim.response.as_ref() != Some(&pending.response) {
            let event = self.log.label(pending);
            (self.log).record_duplicate(&pending.source, pending.delivery.id, &event);
        }
        Outcome::Duplicate(claim.response.unwrap_or_else(|| pending.response.clone()))
    }
}

impl PendingEvent {
    /// Replaces the event key with one that is derived from both the id and the content.
    pub(super) fn make_distinct(&mut self) {
        let Identity::Id(id) = self.key.identity() else {
            return;
        };
        let identity = Identity::Distinct(id.clone(), self.fingerprint);
        let tenant = self.source.tenant.clone();
        let name = self.source.name.clone();
        self.key = EventKey::new(tenant, name, identity);
        self.derive_group();
        if self.event.response.is_none() {
            let status = self.response.status;
            self.response = default_response(&self.key, &self.delivery, status);
        }
    }

    /// Returns whether a claim record belongs to a different event that has the same id.
    pub(super) fn differs_from_claim(&self, claim: &Claim) -> bool {
        self.source.policy.same_id != SameIdPolicy::Alone && !self.content.matches_claim(claim)
    }
}

/// Returns whether any part of the [`content_digests`] could distinguish the event from the source's other events.
fn has_distinguishing_content(
    delivery: &Delivery,
    event: &Event,
    verified: &Verification,
    rules: &IdentityRules,
) -> bool {
    let is_filled = |bytes: &[u8]| !bytes.trim_ascii().is_empty();
    let body: &[u8] = verified.decoded.as_ref().unwrap_or(&delivery.body);
    if is_filled(body) || verified.content.is_some() {
        return true;
    }
    let has_query = delivery.query().is_some_and(|query| {
        let configured_query = rules.public_url_query.as_deref();
        let query = in_configured_order(configured_query, query);
        let query = redact::query(query, &verified.tokens, &rules.hidden_parameters);
        let fixed_query = configured_query.unwrap_or_default();
        query.split('&').any(|parameter| {
            !parameter.is_empty() && !fixed_query.split('&').any(|known| known == parameter)
        })
    });
    let names = rules.content_headers.iter();
    let mut headers = names.flat_map(|name| delivery.headers.get_all(name));
    has_query
        || !delivery.rest.trim_matches('/').is_empty()
        || headers.any(|value| is_filled(value.as_bytes()))
        || event
            .extra
            .iter()
            .any(|(_, value)| is_filled(value.as_bytes()))
}

/// Returns the digest of the event's content, and the forms of that digest that claim records store.
///
/// For a plain POST, the digest is the SHA-256 of the body, as in release 0.1.0. If the request or the plugin's
/// manifest adds to the content or excludes some of it, the digest covers a list of parts. Each part is prefixed with
/// its name and length, so that different lists of parts never produce the same input.
fn content_digests(
    delivery: &Delivery,
    event: &Event,
    verified: &Verification,
    rules: &IdentityRules,
) -> (Fingerprint, ContentDigests) {
    let scope = ContentScope::of(delivery, event, verified, rules);
    let query = delivery.query().filter(|_| scope.has_url);
    let query =
        query.map(|received| in_configured_order(rules.public_url_query.as_deref(), received));
    let query = query.map(|query| redact::query(query, &verified.tokens, &rules.hidden_parameters));
    let query = query.filter(|query| !query.is_empty());
    let rest = Some(delivery.rest.as_str()).filter(|rest| scope.has_url && !rest.is_empty());
    let has_method = scope.has_method && delivery.method != http::Method::POST;
    let has_more = has_method || rest.is_some() || query.is_some() || !scope.types.is_empty();
    let (wire_body, decoded) = match &verified.decoded {
        Some(decoded) if !scope.has_encoding => (decoded, None),
        decoded => (&delivery.body, decoded.as_ref()),
    };
    let is_body_only = !has_more
        && verified.content.is_none()
        && decoded.is_none()
        && rules.varying.is_empty()
        && rules.content_headers.is_empty();
    let body = crypto::sha256(wire_body);
    if is_body_only {
        let (digest, version_1) = match event.extra.as_slice() {
            [] => (body, None),
            extra => (
                digest_with_extra(wire_body, extra),
                Some(HEXLOWER.encode(&body)),
            ),
        };
        let content = ContentDigests {
            digest: HEXLOWER.encode(&digest),
            version_1,
        };
        return (Fingerprint(digest), content);
    }
    let mut digest = Sha256::new();
    let mut hash_part = |kind: &str, pieces: &[&[u8]]| {
        hash_length_prefixed(&mut digest, &[kind.as_bytes()]);
        hash_length_prefixed(&mut digest, pieces);
    };
    if has_method {
        hash_part("method", &[delivery.method.as_str().as_bytes()]);
    }
    if let Some(rest) = rest {
        hash_part("path", &[rest.as_bytes()]);
    }
    if let Some(query) = &query {
        hash_part("query", &[query.as_bytes()]);
    }
    for name in &rules.content_headers {
        for value in delivery.headers.get_all(name) {
            hash_part(name.as_str(), &[value.as_bytes()]);
        }
    }
    for name in scope.types {
        hash_part("event type", &[name]);
    }
    for (name, value) in &event.extra {
        hash_part("extra", &[name.as_bytes()]);
        hash_part("value", &[value.as_bytes()]);
    }
    if let Some(content) = &verified.content {
        hash_part("content", &[content]);
    } else {
        // Use the decompressed body, because a retry may be compressed to different bytes.
        let body = decoded.unwrap_or(wire_body);
        hash_part("body", &json::without_values(body, &rules.varying));
    }
    let fingerprint = Fingerprint(digest.finish());
    // Version 1 records store only the digest of the raw body. If the method, path, query or type is also content, use
    // an empty digest, which matches no such record.
    let version_1 = if has_more {
        String::new()
    } else {
        HEXLOWER.encode(&body)
    };
    let content = ContentDigests {
        digest: fingerprint.hex(),
        version_1: Some(version_1),
    };
    (fingerprint, content)
}

/// Returns the digest of a body and the plugin's `extra` values, computed as in release 0.1.0.
fn digest_with_extra(body: &[u8], extra: &[(String, String)]) -> [u8; 32] {
    let mut digest = Sha256::new();
    let texts = extra.iter().flat_map(|(name, value)| [name, value]);
    for part in std::iter::once(body).chain(texts.map(String::as_bytes)) {
        // The configuration limits bodies to far less than 4 GiB.
        digest.update(&u32::try_from(part.len()).unwrap_or(u32::MAX).to_be_bytes());
        digest.update(part);
    }
    digest.finish()
}

/// Feeds the total length of `pieces` into the digest, followed by their concatenation.
fn hash_length_prefixed(digest: &mut Sha256, pieces: &[&[u8]]) {
    let length: usize = pieces.iter().map(|piece| piece.len()).sum();
    digest.update(&(length as u64).to_be_bytes());
    for piece in pieces {
        digest.update(piece);
    }
}

/// Returns the response to an accepted event for which the plugin did not supply one.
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
    // Serializing a UUID and a string cannot fail.
    let body = serde_json::to_vec(&ids).unwrap_or_default();
    Response {
        status,
        headers: vec![("content-type".into(), "application/json".into())],
        body: body.into(),
    }
}

#[cfg(test)]
mod tests;
