//! Encodes a write's WAL position as text for a cookie or a header: `1.CLUSTER.TIMELINE.LSN.TAG`, in fixed-width
//! hexadecimal.
//!
//! The tag is an HMAC-SHA256 of the three numbers. Parsing never fails: any input from a client becomes a token, and an
//! invalid token is reported as a [`Doubt`] when it is used.

use std::fmt;
use std::time::Duration;

use data_encoding::HEXLOWER_PERMISSIVE as HEX;
use ring::hmac;

use crate::position::Position;

/// A domain separator for key derivation. It keeps a token's tag from being valid for anything else that the
/// application signs with the same secret.
const KEY_DERIVATION_LABEL: &[u8] = b"hookgate-freshness 1";

/// A signed record of a write's position. A later read presents the token to make sure that it sees the write.
///
/// The `Display` output is the text to send in a header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Token(Result<SignedPosition, Doubt>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct SignedPosition {
    position: Position,
    tag: [u8; 32],
}

/// The reason why a token cannot be trusted to identify the replicas that have its write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Doubt {
    /// The text is truncated or is not a token.
    Unreadable,
    /// The token was modified or was signed with a different secret.
    Forged,
    /// The token belongs to a different cluster.
    OtherCluster,
    /// The token's position is ahead of the primary, which means that the write was lost in a failover or a restore.
    Future,
    /// The freshness token of the user's last write could not be read from Redis.
    Unrecalled,
}

impl Token {
    /// The name of the cookie. It is also suitable as a header name.
    pub const NAME: &str = "hookgate-freshness";

    /// How long a token is kept in a cookie or in Redis.
    pub const LIFETIME: Duration = Duration::from_mins(5);

    /// A placeholder for a write whose position is unavailable. It counts as [unreadable](Doubt::Unreadable), so reads
    /// that present it go to the primary.
    pub const UNKNOWN: Self = Self(Err(Doubt::Unreadable));

    /// Parses a token, ignoring surrounding whitespace, surrounding quotes and letter case.
    pub fn parse(text: impl AsRef<[u8]>) -> Self {
        let text = text.as_ref().trim_ascii();
        let unquoted_text = text.strip_prefix(b"\"").and_then(|t| t.strip_suffix(b"\""));
        Self(SignedPosition::parse(unquoted_text.unwrap_or(text)).ok_or(Doubt::Unreadable))
    }

    /// Returns the tokens in the value of a `Cookie` header.
    pub fn in_cookies(header: &[u8]) -> impl Iterator<Item = Self> + use<'_> {
        header.split(|byte| *byte == b';').filter_map(|cookie| {
            let after_name = cookie.trim_ascii().strip_prefix(Self::NAME.as_bytes())?;
            after_name.trim_ascii().strip_prefix(b"=").map(Self::parse)
        })
    }

    /// Returns the value for a `Set-Cookie` header, with the `Secure` attribute. Browsers accept such a cookie over
    /// HTTPS, and most also accept it from localhost.
    pub fn cookie(&self) -> String {
        self.insecure_cookie() + "; Secure"
    }

    /// Returns the value of a `Set-Cookie` header for a site without HTTPS.
    pub fn insecure_cookie(&self) -> String {
        let name = Self::NAME;
        let seconds = Self::LIFETIME.as_secs();
        format!("{name}={self}; Max-Age={seconds}; Path=/; HttpOnly; SameSite=Lax")
    }

    #[cfg(feature = "redis")]
    pub(crate) fn lookup_failed() -> Self {
        Self(Err(Doubt::Unrecalled))
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Ok(SignedPosition { position, tag }) = &self.0 else {
            return f.write_str("unknown");
        };
        let cluster = position.cluster;
        let timeline = position.timeline;
        let lsn = position.lsn;
        let tag = HEX.encode(tag);
        write!(f, "1.{cluster:016x}.{timeline:08x}.{lsn:016x}.{tag}")
    }
}

impl SignedPosition {
    fn parse(text: &[u8]) -> Option<Self> {
        let mut parts = text.strip_prefix(b"1.")?.splitn(4, |byte| *byte == b'.');
        let position = Position {
            cluster: u64::from_be_bytes(unhex(parts.next()?)?),
            timeline: u32::from_be_bytes(unhex(parts.next()?)?),
            lsn: u64::from_be_bytes(unhex(parts.next()?)?),
        };
        let tag = unhex(parts.next()?)?;
        Some(Self { position, tag })
    }
}

fn unhex<const N: usize>(digits: &[u8]) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    (digits.len() == 2 * N && HEX.decode_mut(digits, &mut bytes).is_ok()).then_some(bytes)
}

/// The key that signs and verifies tokens.
pub(crate) struct Key(hmac::Key);

impl Key {
    /// The minimum length of the secret, in bytes.
    pub const MIN_SECRET_BYTES: usize = 16;

    /// Derives the key from a secret. Returns `None` if the secret is too short after removing surrounding whitespace
    /// and a byte order mark, which a secret read from a file may have.
    pub fn new(secret: &str) -> Option<Self> {
        let secret = secret.trim_start_matches('\u{feff}').trim().as_bytes();
        let derived_key = hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, secret),
            KEY_DERIVATION_LABEL,
        );
        let key = hmac::Key::new(hmac::HMAC_SHA256, derived_key.as_ref());
        (secret.len() >= Self::MIN_SECRET_BYTES).then_some(Self(key))
    }

    pub fn sign(&self, position: Position) -> Token {
        let mut tag = [0; 32];
        tag.copy_from_slice(hmac::sign(&self.0, &signed_bytes(position)).as_ref());
        Token(Ok(SignedPosition { position, tag }))
    }

    pub fn verify(&self, token: Token) -> Result<Position, Doubt> {
        let SignedPosition { position, tag } = token.0?;
        hmac::verify(&self.0, &signed_bytes(position), &tag).map_err(|_| Doubt::Forged)?;
        Ok(position)
    }
}

fn signed_bytes(position: Position) -> [u8; 20] {
    let mut bytes = [0; 20];
    bytes[..8].copy_from_slice(&position.cluster.to_be_bytes());
    bytes[8..12].copy_from_slice(&position.timeline.to_be_bytes());
    bytes[12..].copy_from_slice(&position.lsn.to_be_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECRET: &str = "a secret of the tests";
    const POSITION: Position = Position {
        cluster: 0x6a00_0000_0000_0007,
        timeline: 2,
        lsn: 0x1_016b_3748,
    };
    /// The tag was computed independently with Python's `hmac`. Tokens outlive a deployment, so this text must stay
    /// valid in future versions.
    const TOKEN_TEXT: &str = "1.6a00000000000007.00000002.00000001016b3748.31d63118eb1657c70477f9de86180f6977b983b5def5b7b469efe88d7ace404e";

    fn verify_token(token: Token) -> Result<Position, Doubt> {
        Key::new(SECRET).unwrap().verify(token)
    }

    #[test]
    fn the_token_text_is_the_same_however_the_secret_was_saved() {
        for secret in [SECRET, &format!("\u{feff}{SECRET}\r\n")] {
            assert_eq!(
                Key::new(secret).unwrap().sign(POSITION).to_string(),
                TOKEN_TEXT
            );
        }
        assert!(Key::new(" fifteen bytes..\n").is_none());
    }

    #[test]
    fn token_parsing_ignores_whitespace_quotes_and_case() {
        for text in [
            format!(" {TOKEN_TEXT}\r\n"),
            format!("\"{TOKEN_TEXT}\""),
            TOKEN_TEXT.to_uppercase(),
        ] {
            assert_eq!(verify_token(Token::parse(&text)), Ok(POSITION), "{text}");
        }
    }

    #[test]
    fn a_truncated_or_altered_token_is_rejected() {
        for (at, digit) in TOKEN_TEXT.char_indices() {
            assert_eq!(
                verify_token(Token::parse(&TOKEN_TEXT[..at])),
                Err(Doubt::Unreadable)
            );
            let other_digit = if digit == '0' { '1' } else { '0' };
            let altered_text = format!(
                "{}{other_digit}{}",
                &TOKEN_TEXT[..at],
                &TOKEN_TEXT[at + 1..]
            );
            let doubt = if at == 0 || digit == '.' {
                Doubt::Unreadable
            } else {
                Doubt::Forged
            };
            assert_eq!(
                verify_token(Token::parse(&altered_text)),
                Err(doubt),
                "{altered_text}"
            );
        }
    }

    #[test]
    fn the_token_cookie_is_found_among_cookies_with_arbitrary_bytes() {
        let token = Token::parse(TOKEN_TEXT);
        let attributes = "Max-Age=300; Path=/; HttpOnly; SameSite=Lax; Secure";
        assert_eq!(
            token.cookie(),
            format!("hookgate-freshness={TOKEN_TEXT}; {attributes}")
        );
        let cookie_header = format!(
            "hookgate-freshness-2=x;hookgate-freshness = {TOKEN_TEXT} ; x-hookgate-freshness=y"
        );
        let header = [b"name=Zo\xeb; ", cookie_header.as_bytes()].concat();
        assert_eq!(Token::in_cookies(&header).collect::<Vec<_>>(), [token]);
    }

    proptest! {
        #[test]
        fn every_position_round_trips_through_a_token(cluster: u64, timeline: u32, lsn: u64) {
            let position = Position { cluster, timeline, lsn };
            let text = Key::new(SECRET).unwrap().sign(position).to_string();
            prop_assert_eq!(verify_token(Token::parse(text)), Ok(position));
        }

        #[test]
        fn an_invalid_token_is_never_echoed(at in 0..TOKEN_TEXT.len(), rest: Vec<u8>) {
            let text = [&TOKEN_TEXT.as_bytes()[..at], b"\r\n<", &rest].concat();
            prop_assert_eq!(Token::parse(text).to_string(), "unknown");
        }
    }
}
