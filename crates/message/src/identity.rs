//! An event's identity, and its text as consumers see it (`ce-id`).
//!
//! Digests are made elsewhere: here they are only carried.

use std::fmt;
use std::sync::Arc;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};

use crate::text::is_queue_text;

/// The longest event id, in bytes. A longer one is replaced by its digest.
pub const MAX_EVENT_ID: usize = 512;

/// A tenant's or source's name: `[a-z0-9][a-z0-9-]{0,62}`, so that `.` separates and `~` cannot begin one.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Name(Arc<str>);

impl Name {
    /// Returns the name, or `None` if the text is not one.
    pub fn new(text: &str) -> Option<Self> {
        let bytes = text.as_bytes();
        let lower = |b: &u8| b.is_ascii_lowercase() || b.is_ascii_digit();
        let fits = (1..=63).contains(&bytes.len())
            && lower(&bytes[0])
            && bytes.iter().all(|b| lower(b) || *b == b'-');
        fits.then(|| Self(text.into()))
    }

    /// Returns the name's text.
    pub fn as_str(&self) -> &str {
        &self.0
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
    /// Returns the id, or `None` if a queue would not carry it.
    pub fn new(id: &str) -> Option<Self> {
        let fits = (1..=MAX_EVENT_ID).contains(&id.len())
            && is_queue_text(id.as_bytes())
            && !id.chars().any(char::is_control);
        fits.then(|| Self(id.to_owned()))
    }

    /// Returns the id that a digest makes: of a content, or of an id that a queue would not carry.
    pub fn of_digest(digest: [u8; 32]) -> Self {
        Self(format!("sha256:{}", HEXLOWER.encode(&digest)))
    }

    /// Returns the id's text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The digest of a delivery's authenticated content, without the parts that change from attempt to attempt.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Fingerprint(pub [u8; 32]);

impl Fingerprint {
    /// Returns it in hexadecimal, as records hold it.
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
    /// An id: the provider's, or one that its content makes.
    Id(EventId),
    /// An id that other events may have too, and the event's content.
    Distinct(EventId, Fingerprint),
}

/// The identity's text as consumers see it (`ce-id`).
impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => f.write_str(&id.0),
            Self::Distinct(id, content) => write!(f, "{}~{content}", id.0),
        }
    }
}

impl Identity {
    /// Returns the identity whose text this is, or `None` if it is no identity's. An id that ends as the text of a
    /// distinct one counts as that.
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
    fn ids_that_sqs_would_not_carry_are_none() {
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
    fn an_identity_comes_back_from_its_text() {
        let (id, fingerprint) = (EventId::new("a.b").unwrap(), Fingerprint([7; 32]));
        for identity in [
            Identity::Id(id.clone()),
            Identity::Distinct(id, fingerprint),
        ] {
            assert_eq!(Identity::parse(&identity.to_string()), Some(identity));
        }
        assert_eq!(Identity::parse(""), None);
    }
}
