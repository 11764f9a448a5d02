//! Sums up the verifications of a finished plugin call: whether they suffice, and which parts of the delivery they cover.

use memchr::memmem;

use super::{CallState, wit};
use crate::Manifest;
use crate::crypto::Sha256;
use crate::delivery::{RejectKind, Rejection, Verdict, Verification, redact};

impl CallState {
    /// Rejects an event that was authenticated with a secret which another secret of the source supersedes. A plugin cannot
    /// do that itself, because it does not know which secrets are configured.
    pub(crate) fn reject_weaker_proof(&self, manifest: &Manifest, verdict: Verdict) -> Verdict {
        let stronger = self
            .matched
            .as_ref()
            .and_then(|(name, _)| manifest.secret(name)?.superseded_by.as_ref());
        let Some(stronger) = stronger.filter(|_| matches!(verdict, Verdict::Accept(_))) else {
            return verdict;
        };
        let (name, keys) = (&stronger.secret, &self.setup.keys);
        let is_configured = keys.get(name).is_some_and(|keys| !keys.is_empty())
            || keys.public_keys(name).is_some_and(|keys| !keys.is_empty());
        let choice = stronger
            .unless
            .as_ref()
            .and_then(|option| self.setup.options.get(option));
        if !is_configured || choice.is_some_and(|value| value == "true") {
            return verdict;
        }
        let reason =
            format!("the source has the secret {name}, but the request is not signed with it");
        Verdict::Reject(Rejection::new(RejectKind::BadSignature, reason))
    }

    /// Returns how the delivery was authenticated.
    pub(crate) fn take_verified(&mut self, manifest: &Manifest, verdict: &Verdict) -> Verification {
        let holds_body = self.holds_body || (self.verified && self.body_digested);
        let id = match verdict {
            Verdict::Accept(event) => event.id.as_deref(),
            Verdict::Respond(_) | Verdict::Reject(_) => None,
        };
        let mut reusable_signatures = std::mem::take(&mut self.signatures);
        let is_bound = holds_body || self.content.is_some();
        reusable_signatures.retain(|signature| {
            !is_bound && redact::body(self.body(), std::slice::from_ref(signature)) != self.body()
        });
        Verification {
            reusable_signatures,
            nonce: manifest.signs_nonce.then(|| self.digest_of_literals()),
            content: self.content.take().map(Sha256::finish),
            holds_body,
            holds_id: holds_body && id.is_some_and(|id| self.is_in_verified_literal(id)),
            holds_url: self.has_verified_url(),
            tokens: std::mem::take(&mut self.tokens),
            decoded: self.decoded.take().and_then(Result::ok),
        }
    }

    /// Returns the parts of the verified messages that the plugin has supplied itself.
    fn verified_literals(&self) -> impl Iterator<Item = &[u8]> {
        let segments = self.verified_messages.iter().flatten();
        segments.filter_map(|segment| match segment {
            wit::Segment::Literal(bytes) => Some(bytes.as_slice()),
            _ => None,
        })
    }

    /// Ignores the boundaries between the literals, because the signature does too.
    fn digest_of_literals(&self) -> [u8; 32] {
        let mut digest = Sha256::new();
        for literal in self.verified_literals() {
            digest.update(literal);
        }
        digest.finish()
    }

    fn is_in_verified_literal(&self, text: &str) -> bool {
        self.verified_literals()
            .any(|literal| memmem::find(literal, text.as_bytes()).is_some())
    }

    fn has_verified_url(&self) -> bool {
        let is_url = |segment: &wit::Segment| {
            matches!(segment, wit::Segment::ExternalUrl | wit::Segment::Target)
        };
        // A plugin passes the URL as a literal if it has to try several spellings.
        let is_literal =
            |public_url| self.is_in_verified_literal(&self.delivery.external_url(public_url));
        self.verified_messages.iter().flatten().any(is_url)
            || self.setup.public_url.as_deref().is_some_and(is_literal)
    }
}
