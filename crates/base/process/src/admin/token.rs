//! The bearer token of the admin listener.

use std::fmt;

use http::HeaderValue;
use ring::hmac;
use ring::rand::SystemRandom;
use zeroize::Zeroizing;

const MIN_TOKEN_LENGTH: usize = 16;

const BEARER_PREFIX: &[u8] = b"Bearer ";

/// The reason why a value cannot be a token. The messages never contain the value.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The value cannot be sent in a header.
    #[error(
        "the token contains a character that a header cannot carry\nhint: use only ASCII letters, digits and punctuation, without spaces"
    )]
    NotAscii,
    /// The value has this many characters, which is too few.
    #[error(
        "the token has {0} characters, and needs at least {MIN_TOKEN_LENGTH}\nhint: create one with `openssl rand -hex 32`"
    )]
    TooShort(usize),
    /// The operating system provided no random bytes.
    #[error("the system's random number generator failed")]
    NoRandomness,
}

/// The value of `admin.token`. `Debug` does not print it.
pub struct AdminToken {
    header: Zeroizing<Vec<u8>>,
    /// Tokens are compared as HMACs under a random key, so the time taken reveals neither content nor length.
    key: hmac::Key,
    tag: hmac::Tag,
}

impl AdminToken {
    /// Accepts at least 16 printable ASCII characters, without spaces.
    pub fn new(value: &[u8]) -> Result<Self, TokenError> {
        if !value.iter().all(u8::is_ascii_graphic) {
            return Err(TokenError::NotAscii);
        }
        if value.len() < MIN_TOKEN_LENGTH {
            return Err(TokenError::TooShort(value.len()));
        }
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        let key = key.or(Err(TokenError::NoRandomness))?;
        Ok(Self {
            header: [BEARER_PREFIX, value].concat().into(),
            tag: hmac::sign(&key, value),
            key,
        })
    }

    /// Returns the `Authorization` header that a client sends.
    #[allow(clippy::missing_panics_doc, reason = "`new` checks the characters")]
    pub fn authorization(&self) -> HeaderValue {
        let mut value =
            HeaderValue::from_bytes(&self.header).expect("the token is printable ASCII");
        value.set_sensitive(true);
        value
    }

    pub(super) fn matches(&self, authorization: &HeaderValue) -> bool {
        let scheme_and_token = authorization
            .as_bytes()
            .split_at_checked(BEARER_PREFIX.len());
        scheme_and_token.is_some_and(|(scheme, token)| {
            scheme.eq_ignore_ascii_case(BEARER_PREFIX)
                && hmac::verify(&self.key, token, self.tag.as_ref()).is_ok()
        })
    }
}

impl fmt::Debug for AdminToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AdminToken(redacted)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_token_with_the_bearer_scheme_matches() {
        let token = AdminToken::new(b"0123456789abcdef").unwrap();
        assert!(token.matches(&token.authorization()));
        for (header, matches) in [
            ("bEARER 0123456789abcdef", true),
            ("Bearer 0123456789abcde", false),
            ("Bearer 0123456789abcdef0", false),
            ("Digest 0123456789abcdef", false),
            ("", false),
        ] {
            assert_eq!(
                token.matches(&HeaderValue::from_static(header)),
                matches,
                "{header}"
            );
        }
        assert!(!format!("{token:?} {:?}", token.authorization()).contains("0123"));
    }

    #[test]
    fn a_short_or_unprintable_token_is_rejected() {
        let error = |value| AdminToken::new(value).unwrap_err();
        assert_eq!(error(b"0123456789abcde"), TokenError::TooShort(15));
        assert_eq!(error(b"0123456789 abcdef"), TokenError::NotAscii);
    }
}
