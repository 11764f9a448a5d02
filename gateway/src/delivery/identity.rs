//! Event keys, their effects, and their mapping to a broker's deduplication and group ids.
//!
//! The mapping is injective, so that two tenants, two sources or two events never meet in the broker, and it
//! keeps to SQS FIFO's rules itself, since stand-ins do not check them.

use data_encoding::BASE64URL_NOPAD;
use hookgate_message::{EventId, Fingerprint, Identity, MAX_BROKER_ID, Name};
use hookgate_plugin_host::crypto::{self, Sha256};
use serde::{Deserialize, Serialize};

/// Returns the event id that a provider gave, or the digest of one that SQS would not carry; `None` for empty text, which
/// is no id.
pub fn event_id(id: &str) -> Option<EventId> {
    if id.is_empty() {
        return None;
    }
    Some(EventId::new(id).unwrap_or_else(|| EventId::of_digest(crypto::sha256(id.as_bytes()))))
}

/// Returns the identity that an operator writes, as consumers see it or as the provider gave it.
pub fn identity_of(text: &str) -> Option<Identity> {
    Identity::parse(text).or_else(|| event_id(text).map(Identity::Id))
}

/// How a source's events are ordered in the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Ordering {
    /// Events with the same ordering key stay in order; an event without one is ordered with none.
    #[default]
    Key,
    /// All events of the source stay in order.
    Source,
    /// No order is promised.
    None,
}

/// What an event is known by: (tenant, source, identity).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct EventKey {
    tenant: Name,
    source: Name,
    identity: Identity,
    // Made once: a delivery needs each of them several times.
    text: String,
    claim_key: String,
}

impl EventKey {
    /// Makes the key of an event.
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

    /// Returns what tells it from the source's other events.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns the event's id as consumers see it (`ce-id`): the same whatever the attempt.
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

    /// Returns the text by which consumers make the event's effect once. `content` is `None` where the id alone stands
    /// for the event; `first_at` is the claim's where only the content does, since equal contents are new events once it
    /// is forgotten.
    pub fn effect(
        &self,
        content: Option<Fingerprint>,
        generation: u32,
        first_at: Option<u64>,
    ) -> String {
        let mut digest = Sha256::new();
        let id = match &self.identity {
            Identity::Id(id) | Identity::Distinct(id, _) => id.as_str(),
        };
        for part in [self.tenant.as_str(), self.source.as_str(), id] {
            length_prefixed(&mut digest, part.as_bytes());
        }
        length_prefixed(
            &mut digest,
            content.as_ref().map_or(&[], |content| &content.0),
        );
        digest.update(&generation.to_be_bytes());
        digest.update(&first_at.unwrap_or_default().to_be_bytes());
        BASE64URL_NOPAD.encode(&digest.finish())
    }

    /// Returns the group id that the source's ordering gives the event.
    pub fn group_id(&self, ordering: Ordering, ordering_key: Option<&str>) -> String {
        let (tenant, source) = (&self.tenant, &self.source);
        let value = match (ordering, ordering_key) {
            (Ordering::Source, _) => return format!("{tenant}.{source}"),
            (Ordering::Key, Some(key)) => key,
            (Ordering::Key | Ordering::None, _) => &self.text,
        };
        plain_id(tenant, source, value)
            .filter(|id| id.len() <= MAX_BROKER_ID)
            .unwrap_or_else(|| hashed_id(tenant, source, "group", value, 0))
    }
}

/// Returns `tenant.source.value`, where SQS takes its characters and it cannot be mistaken for another form.
fn plain_id(tenant: &Name, source: &Name, value: &str) -> Option<String> {
    value
        .bytes()
        .all(|b| b.is_ascii_graphic() && b != b'~')
        .then(|| [tenant.as_str(), ".", source.as_str(), ".", value].concat())
}

/// Returns `~` and the digest of the parts, each after its length.
fn hashed_id(tenant: &Name, source: &Name, kind: &str, value: &str, generation: u32) -> String {
    let mut digest = Sha256::new();
    for part in [
        tenant.as_str(),
        source.as_str(),
        kind,
        value,
        &generation.to_string(),
    ] {
        length_prefixed(&mut digest, part.as_bytes());
    }
    let mut id = String::from("~");
    BASE64URL_NOPAD.encode_append(&digest.finish(), &mut id);
    id
}

fn length_prefixed(digest: &mut Sha256, part: &[u8]) {
    // Bodies are bounded far below 4 GiB by configuration.
    digest.update(&u32::try_from(part.len()).unwrap_or(u32::MAX).to_be_bytes());
    digest.update(part);
}

#[cfg(test)]
mod tests;
