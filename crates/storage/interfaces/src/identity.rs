//! Event keys, and the deduplication ids, group ids and idempotency keys (`effect`) that are derived from them.
//!
//! The mapping is injective, so the ids of different tenants, sources or events never collide in the queue. This module
//! enforces the SQS FIFO rules for ids itself, because emulators do not check them.

use data_encoding::BASE64URL_NOPAD;
use hookgate_config::schema::Ordering;
use hookgate_message::{EventId, Fingerprint, Identity, MAX_BROKER_ID, Name};
use ring::digest::{Context, SHA256};

use crate::payloads::sha256;

/// Converts a provider's id into an event id. An id that SQS cannot carry is replaced by its digest. Returns `None` for
/// an empty string.
pub fn event_id(id: &str) -> Option<EventId> {
    if id.is_empty() {
        return None;
    }
    Some(EventId::new(id).unwrap_or_else(|| EventId::of_digest(sha256(id.as_bytes()))))
}

/// Parses an event identity that an operator entered, either in the form that consumers see (`ce-id`) or as the
/// provider sent it.
pub fn parse_identity(text: &str) -> Option<Identity> {
    Identity::parse(text).or_else(|| event_id(text).map(Identity::Id))
}

/// The unique key of an event: its tenant, its source, and its identity within that source.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct EventKey {
    tenant: Name,
    source: Name,
    identity: Identity,
    // These two strings are cached, because a delivery needs each of them several times.
    text: String,
    claim_key: String,
}

impl EventKey {
    /// Creates the key of an event.
    pub fn new(tenant: Name, source: Name, identity: Identity) -> Self {
        let mut key = Self {
            tenant,
            source,
            text: identity.to_string(),
            identity,
            claim_key: String::new(),
        };
        key.claim_key = key.broker_id(0);
        key
    }

    /// Returns the tenant's name.
    pub fn tenant(&self) -> &Name {
        &self.tenant
    }

    /// Returns the source's name.
    pub fn source(&self) -> &Name {
        &self.source
    }

    /// Returns the identity that distinguishes the event from the source's other events.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns the event's id as consumers see it (`ce-id`). It is the same for every delivery attempt.
    pub fn public_id(&self) -> &str {
        &self.text
    }

    /// Returns the key of the claim record: the deduplication id of generation 0.
    pub fn claim_key(&self) -> &str {
        &self.claim_key
    }

    /// Returns the deduplication id of a generation.
    pub fn deduplication_id(&self, generation: u32) -> String {
        match generation {
            0 => self.claim_key.clone(),
            _ => self.broker_id(generation),
        }
    }

    fn broker_id(&self, generation: u32) -> String {
        if let Identity::Id(id) = &self.identity
            && let Some(mut id) = plain_id(&self.tenant, &self.source, id.as_str())
        {
            if generation > 0 {
                id = format!("{id}~{generation}");
            }
            if id.len() <= MAX_BROKER_ID {
                return id;
            }
        }
        let kind = match &self.identity {
            Identity::Id(_) => "id",
            Identity::Distinct(..) => "distinct",
        };
        hashed_id(&self.tenant, &self.source, kind, &self.text, generation)
    }

    /// Returns the `effect` value, which is the idempotency key that consumers use to process the event only once.
    ///
    /// `content` is `None` if the id alone identifies the event. `first_at` is the time of the first claim, and is set
    /// if only the content identifies the event, because identical content counts as a new event after the claim has
    /// expired.
    pub fn idempotency_key(
        &self,
        content: Option<Fingerprint>,
        generation: u32,
        first_at: Option<u64>,
    ) -> String {
        let mut digest = Context::new(&SHA256);
        let id = match &self.identity {
            Identity::Id(id) | Identity::Distinct(id, _) => id.as_str(),
        };
        for part in [self.tenant.as_str(), self.source.as_str(), id] {
            hash_length_prefixed(&mut digest, part.as_bytes());
        }
        hash_length_prefixed(
            &mut digest,
            content.as_ref().map_or(&[], |content| &content.0),
        );
        digest.update(&generation.to_be_bytes());
        digest.update(&first_at.unwrap_or_default().to_be_bytes());
        BASE64URL_NOPAD.encode(digest.finish().as_ref())
    }

    /// Returns the event's message group id for the source's ordering mode.
    pub fn group_id(&self, ordering: Ordering, ordering_key: Option<&str>) -> String {
        self.group_id_for_recipient((&self.tenant, &self.source), ordering, ordering_key)
    }

    /// Like [`Self::group_id`], at the tenant and the source that receive the event.
    pub fn group_id_for_recipient(
        &self,
        (tenant, source): (&Name, &Name),
        ordering: Ordering,
        ordering_key: Option<&str>,
    ) -> String {
        let value = match (ordering, ordering_key) {
            (Ordering::Source, _) => {
                // Only the name of a shared source can be too long.
                return Some(format!("{tenant}.{source}"))
                    .filter(|id| id.len() <= MAX_BROKER_ID)
                    .unwrap_or_else(|| hashed_id(tenant, source, "source", "", 0));
            }
            (Ordering::Key, Some(key)) => key,
            (Ordering::Key | Ordering::None, _) => &self.text,
        };
        plain_id(tenant, source, value)
            .filter(|id| id.len() <= MAX_BROKER_ID)
            .unwrap_or_else(|| hashed_id(tenant, source, "group", value, 0))
    }
}

/// Returns `tenant.source.value`, or `None` if `value` contains a character that SQS does not allow in ids, or a `~`,
/// which is reserved for generations and hashed ids.
fn plain_id(tenant: &Name, source: &Name, value: &str) -> Option<String> {
    value
        .bytes()
        .all(|b| b.is_ascii_graphic() && b != b'~')
        .then(|| [tenant.as_str(), ".", source.as_str(), ".", value].concat())
}

/// Returns `~` followed by the base64url SHA-256 of the length-prefixed parts.
fn hashed_id(tenant: &Name, source: &Name, kind: &str, value: &str, generation: u32) -> String {
    let mut digest = Context::new(&SHA256);
    for part in [
        tenant.as_str(),
        source.as_str(),
        kind,
        value,
        &generation.to_string(),
    ] {
        hash_length_prefixed(&mut digest, part.as_bytes());
    }
    let mut id = String::from("~");
    BASE64URL_NOPAD.encode_append(digest.finish().as_ref(), &mut id);
    id
}

fn hash_length_prefixed(digest: &mut Context, part: &[u8]) {
    // The parts are names, ids and digests, which are all far smaller than 4 GiB.
    digest.update(&u32::try_from(part.len()).unwrap_or(u32::MAX).to_be_bytes());
    digest.update(part);
}

#[cfg(test)]
mod tests;
