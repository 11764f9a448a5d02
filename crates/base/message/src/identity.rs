//! The types that identify an event, and the text form that consumers see in `ce-id`.
//!
//! This module only stores digests. The caller computes them.

use std::fmt;
use std::sync::Arc;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};

use crate::text::is_queue_text;

/// The maximum length of an event id, in bytes. A longer id is replaced by its digest.
pub const MAX_EVENT_ID: usize = 512;

/// The name of a tenant or a source, matching `[a-z0-9][a-z0-9-]{0,62}`.
///
/// A name never contains `.` or `~`, so `.` can separate names and a `~` prefix can never be mistaken for a name.
///
/// A tenant receives the events of its accounts under a [shared source's name](Self::shared), which has an underscore.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Name(Arc<str>);

impl Name {
    /// Validates `text` as a name. Returns `None` if it does not match the pattern.
    pub fn new(text: &str) -> Option<Self> {
        let bytes = text.as_bytes();
        let is_lower_alphanumeric = |b: &u8| b.is_ascii_lowercase() || b.is_ascii_digit();
        let is_valid = (1..=63).contains(&bytes.len())
            && is_lower_alphanumeric(&bytes[0])
            && bytes.iter().all(|b| is_lower_alphanumeric(b) || *b == b'-');
        is_valid.then(|| Self(text.into()))
    }

    /// Returns the name under which other tenants receive events from the source `source` of the tenant `owner`:
    /// `OWNER_SOURCE`. No tenant can give that name to a source of its own.
    pub fn shared(owner: &Self, source: &Self) -> Self {
        Self(format!("{owner}_{source}").into())
    }

    /// Like [`Self::new`], but also accepts the name of a shared source.
    pub fn of_source(text: &str) -> Option<Self> {
        Self::new(text).or_else(|| Self::split_shared(text).map(|_| Self(text.into())))
    }

    /// Reverses [`Self::shared`]. Returns `None` for any other text.
    pub fn split_shared(text: &str) -> Option<(Self, Self)> {
        let (owner, source) = text.split_once('_')?;
        Self::new(owner).zip(Self::new(source))
    }

    /// Returns the name as a string slice.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<Name> for Arc<str> {
    fn from(name: Name) -> Self {
        name.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::borrow::Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.0
    }
}

/// An event's id: 1 to 512 bytes of text that SQS accepts, without control characters.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct EventId(String);

impl EventId {
    /// Validates `id`. Returns `None` if it is empty, is too long, or contains a character that is not allowed.
    pub fn new(id: &str) -> Option<Self> {
        let matches = (1..=MAX_EVENT_ID).contains(&id.len())
            && is_queue_text(id.as_bytes())
            && !id.chars().any(char::is_control);
        matches.then(|| Self(id.to_owned()))
    }

    /// Creates an id of the form `sha256:HEX`. The digest is either of the event's content or of a provider id that is
    /// not a valid `EventId`.
    pub fn of_digest(digest: [u8; 32]) -> Self {
        Self(format!("sha256:{}", HEXLOWER.encode(&digest)))
    }

    /// Returns the id as a string slice.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<EventId> for String {
    fn from(id: EventId) -> Self {
        id.0
    }
}

/// The digest of a webhook request's authenticated content, excluding the parts that change when the provider retries.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Fingerprint(pub [u8; 32]);

impl Fingerprint {
    /// Returns the fingerprint in lowercase hexadecimal, the form in which it is stored.
    pub fn hex(&self) -> String {
        HEXLOWER.encode(&self.0)
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.hex())
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The identity of an event within its source.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Identity {
    /// The event is identified by an id alone, either sent by the provider or derived from the content.
    Id(EventId),
    /// The event is identified by an id that other events may share, together with the fingerprint of its content.
    Distinct(EventId, Fingerprint),
}

/// Formats the identity as consumers see it in `ce-id`.
impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => f.write_str(&id.0),
            Self::Distinct(id, content) => write!(f, "{}~{content}", id.0),
        }
    }
}

impl Identity {
    /// Parses the text form of an identity. Returns `None` if the text is not valid.
    ///
    /// Text that ends in `~` and 64 hexadecimal digits is always parsed as [`Self::Distinct`], even if it was
    /// originally a plain id.
    pub fn parse(text: &str) -> Option<Self> {
        let content = |digest: &str| {
            let digest = HEXLOWER_PERMISSIVE.decode(digest.as_bytes()).ok()?;
            Some(Fingerprint(digest.try_into().ok()?))
        };
        if let Some((id, digest)) = text.rsplit_once('~')
            && let Some(content) = content(digest)
        {
            return Some(Self::Distinct(EventId::new(id)?, content));
        }
        EventId::new(text).map(Self::Id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_lower_case_digits_and_inner_hyphens() {
        for good in ["a", "0", "acme", "a-b", "9-", &"a".repeat(63)] {
            assert!(Name::new(good).is_some(), "{good}");
        }
        let too_long = "a".repeat(64);
        for bad in ["", "-a", "A", "a.b", "a_b", "~a", "a b", "é", &too_long] {
            assert!(Name::new(bad).is_none(), "{bad}");
        }
    }

    #[test]
    fn ids_that_sqs_does_not_allow_are_rejected() {
        for odd in [
            "",
            "tab\there",
            "nul\0",
            "\u{85}",
            "\u{fffe}",
            &"x".repeat(513),
        ] {
            assert_eq!(EventId::new(odd), None, "{odd:?}");
        }
        assert!(EventId::new(&"x".repeat(512)).is_some());
    }

    #[test]
    fn an_identity_round_trips_through_text() {
        let id = EventId::new("a.b").unwrap();
        let fingerprint = Fingerprint([7; 32]);
        for identity in [
            Identity::Id(id.clone()),
            Identity::Distinct(id, fingerprint),
        ] {
            assert_eq!(Identity::parse(&identity.to_string()), Some(identity));
        }
        assert_eq!(Identity::parse(""), None);
    }
}
