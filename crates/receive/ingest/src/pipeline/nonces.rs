//! Rejects a signature that has already been accepted with another body, for providers that sign a nonce instead of the
//! body.
//!
//! Each such signature gets an accepted claim of its own, without a message, whose content is the body. It is written only
//! once the event is safe. Otherwise a failed attempt could lock out a retry that encodes its body differently. Whoever has a
//! signature before that could also arrive first, so a lease would gain nothing.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use hookgate_interfaces::Backend;
use hookgate_interfaces::identity::EventKey;
use hookgate_interfaces::store::{Claim, ClaimToken, Settlement, ceil_to_seconds};
use hookgate_message::{EventId, Identity};
use hookgate_plugin_host::crypto::{self, Sha256};
use hookgate_plugin_host::delivery::{Delivery, RejectKind, Verification};
use hookgate_process::clock::millis;

use super::Gateway;
use super::event::PendingEvent;
use crate::outcome::Outcome;
use crate::tenants::Source;

/// The use of a signature for one body.
pub(super) struct SignatureUse {
    key: EventKey,
    /// The body's digest, in hexadecimal.
    body: String,
}

impl SignatureUse {
    /// Returns `None` unless the provider signs a nonce.
    pub(super) fn of(
        source: &Source,
        delivery: &Delivery,
        verified: &Verification,
    ) -> Option<Self> {
        let nonce = verified.nonce?;
        // This digest is part of the claims' stored format.
        let mut digest = Sha256::new();
        digest.update(b"nonce\0");
        digest.update(&nonce);
        let identity = Identity::Id(EventId::of_digest(digest.finish()));
        let body = verified.decoded.as_ref().unwrap_or(&delivery.body);
        Some(Self {
            key: EventKey::new(source.tenant.clone(), source.name.clone(), identity),
            body: HEXLOWER.encode(&crypto::sha256(body)),
        })
    }
}

impl<B: Backend> Gateway<B> {
    /// Like [`Self::queue_or_spill`], unless the signature is known with another body.
    pub(super) async fn queue_unless_reused(
        self: &Arc<Self>,
        source: &Source,
        pending: PendingEvent,
        signature: SignatureUse,
    ) -> Outcome {
        let key = signature.key.claim_key();
        // While the claim store is down, the source's settings for an outage decide what becomes of the event.
        match self.acceptor.find_claim(key).await.ok().flatten() {
            Some(claim) if claim.body_sha256 == signature.body => {
                return self.queue_or_spill(source, pending).await;
            }
            Some(_) => {
                let reason = "the signature has already been used with another body";
                return self.log.reject(
                    source,
                    &pending.delivery,
                    RejectKind::BadSignature,
                    reason,
                );
            }
            None => {}
        }
        let settlement = Settlement {
            key: key.to_owned(),
            claim: self.nonce_claim(&pending, signature.body),
        };
        let deadline = pending.deadline;
        let source_of_claim = Arc::clone(&pending.source);
        let outcome = self.queue_or_spill(source, pending).await;
        if matches!(outcome, Outcome::Accepted(_) | Outcome::Duplicate(_)) {
            let acceptor = Arc::clone(&self.acceptor);
            let settled = self.acceptor.run_detached(async move {
                let store = acceptor.backend.store();
                acceptor.settle(store, &source_of_claim, settlement).await;
            });
            // After the deadline, the write continues without delaying the response.
            let _ = tokio::time::timeout_at(deadline, settled).await;
        }
        outcome
    }

    /// Returns a claim that lasts until the signature is too old or, if it never is, as long as an event's claim.
    fn nonce_claim(&self, pending: &PendingEvent, body_sha256: String) -> Claim {
        let policy = &pending.source.policy;
        let ttl = match pending.event.signed_at {
            Some(_) => policy.max_age + policy.max_future,
            None => self.claim_ttl(&pending.source),
        };
        let now = self.clock.wall_ms();
        let grant = pending.first_grant("", now);
        Claim {
            body_sha256,
            response: None,
            expires_at: ceil_to_seconds(now + millis(ttl)),
            ..self
                .acceptor
                .accepted_claim(pending, &grant, ClaimToken::new())
        }
    }
}
