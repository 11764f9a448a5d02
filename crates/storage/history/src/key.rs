//! The keys by which records are ordered and found. They are part of the stored format.
//!
//! A record's key is its delivery's id, a version 7 UUID, whose first 48 bits are the time of arrival. The key therefore
//! selects the partition, and a range of keys is a range of time.
//!
//! Ids, ordering keys and JSON fields are indexed by *terms*: 64-bit digests, which keep the indexes small.

use hookgate_message::{Context, Identity};
use ring::digest::{Context as Digest, SHA256};
use uuid::Uuid;

/// The entry of [`Filter::fields`](crate::Filter::fields) that selects a tenant's copies of an account's earlier events.
pub const COPY_FIELD: (&str, &str) = ("copied", "true");

const TIME_SHIFT: u32 = 80;
const MAX_TIME_MS: u64 = (1 << 48) - 1;

/// Returns the key of an event. If no gateway has assigned its delivery id, the time of arrival replaces the id's start.
pub(crate) fn from_context(context: &Context<'_>) -> Uuid {
    if context.delivery.get_version_num() == 7 {
        return context.delivery;
    }
    let non_time_bits = context.delivery.as_u128() & ((1 << TIME_SHIFT) - 1);
    Uuid::from_u128(first_key_at(context.received_at).as_u128() | non_time_bits)
}

/// Returns a key's time in milliseconds since the Unix epoch.
pub(crate) fn time(key: Uuid) -> u64 {
    key.as_u64_pair().0 >> 16
}

/// Returns the lowest key of a millisecond.
pub(crate) fn first_key_at(time: u64) -> Uuid {
    Uuid::from_u128(u128::from(time.min(MAX_TIME_MS)) << TIME_SHIFT)
}

/// Returns the highest key before a millisecond.
pub(crate) fn last_key_before(time: u64) -> Uuid {
    Uuid::from_u128(first_key_at(time).as_u128().saturating_sub(1))
}

fn search_term(parts: &[&str]) -> i64 {
    let mut digest = Digest::new(&SHA256);
    for part in parts {
        digest.update(&(part.len() as u64).to_be_bytes());
        digest.update(part.as_bytes());
    }
    i64::from_be_bytes(
        digest
            .finish()
            .as_ref()
            .first_chunk()
            .copied()
            .unwrap_or_default(),
    )
}

/// Removes the digest of the content from a `ce-id`. The rest is usually the provider's id.
pub(crate) fn base_id(id: &str) -> &str {
    match (
        id.rsplit_once('~'),
        id.contains('~').then(|| Identity::parse(id)).flatten(),
    ) {
        (Some((base, _)), Some(Identity::Distinct(..))) => base,
        _ => id,
    }
}

/// Returns the term that a `ce-id` shares with its [`base_id`].
pub(crate) fn id_term(id: &str) -> i64 {
    search_term(&["id", base_id(id)])
}

/// Returns the term of a provider's id that is not the [`base_id`] of its event.
pub(crate) fn provider_id_term(id: &str) -> i64 {
    search_term(&["provider id", id])
}

/// Returns the term of an ordering key or a message group.
pub(crate) fn key_term(key: &str) -> i64 {
    search_term(&["key", key])
}

pub(crate) fn field_term(pointer: &str, value: &str) -> i64 {
    search_term(&["field", pointer, value])
}

/// Returns the ordering key or the id in a message group of the form `TENANT.SOURCE.VALUE`.
pub(crate) fn group_value(group: &str) -> Option<&str> {
    group.splitn(3, '.').nth(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_terms_match_format_version_1() {
        let terms = [
            id_term("a"),
            provider_id_term("a"),
            key_term("a"),
            field_term("/a", "b"),
        ];
        assert_eq!(
            terms,
            [
                474_122_559_502_369_764,
                -5_523_023_685_232_074_374,
                123_537_307_480_293_763,
                -5_066_230_152_267_956_994
            ]
        );
    }
}
