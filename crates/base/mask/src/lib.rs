//! Masks credentials in text from outside: responses, errors, rejected requests and URLs.
//!
//! Encoders differ in which characters they escape, so the spellings of a secret cannot be listed. A [`Masker`] instead removes
//! the escapes of JSON, HTML and URLs from the text, searches the result, and masks the original bytes of each match. It is the
//! only way to create a [`MaskedText`].

mod search;
mod unescape;
mod url;

use std::ops::{Deref, Range};

use data_encoding::{BASE64_NOPAD, HEXLOWER};
use search::SecretSet;
use serde::Serialize;
use unescape::{Unescaped, unescape_levels};
pub use url::is_credential_name;
use zeroize::Zeroizing;

/// The text that replaces a credential.
pub const MASK: &str = "***";

/// The minimum length of text that is masked on suspicion. Shorter text would often match by chance.
const MIN_SUSPECT_LENGTH: usize = 8;

/// The length of an escape such as `\\u002B`.
const MAX_ESCAPE_LENGTH: usize = 7;

/// Text without the credentials that were known or recognizable where it entered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct MaskedText(String);

impl MaskedText {
    /// Masks the passwords and tokens in URLs, for a caller that knows no secrets.
    pub fn new(text: &str) -> Self {
        Masker::default().mask(text)
    }
}

impl Deref for MaskedText {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl From<MaskedText> for String {
    fn from(text: MaskedText) -> Self {
        text.0
    }
}

/// Masks a set of secrets, and the passwords and tokens in any URL.
#[derive(Debug, Clone, Default)]
pub struct Masker(SecretSet);

impl Masker {
    /// Adds a secret, also in base64 and hexadecimal. Of a value such as `Bearer TOKEN` or `key=TOKEN`, the token alone is
    /// added too, and so is base64 without its padding.
    pub fn add_secret(&mut self, secret: &[u8]) {
        let words = secret.split(|byte| *byte == b' ').skip(1);
        let words = words.filter(|word| word.len() >= MIN_SUSPECT_LENGTH);
        let fields = secret.split(|byte| b" \"',:;=".contains(byte));
        let fields = fields.filter(|field| field.len() >= 2 * MIN_SUSPECT_LENGTH);
        let mut secret_parts: Vec<_> = words
            .chain(fields)
            .chain([secret.trim_ascii(), secret])
            .collect();
        secret_parts.dedup();
        for part in secret_parts {
            self.add_text(part);
            if part.len() >= MIN_SUSPECT_LENGTH {
                self.add_encodings(part);
            }
        }
    }

    /// Adds a value that may be a secret, unless it is too short for one.
    pub fn add_possible_secret(&mut self, value: &[u8]) {
        if value.len() > MIN_SUSPECT_LENGTH {
            self.add_text(value);
        }
    }

    /// Adds the digests in a header value such as `t=TIME,v1=DIGEST`.
    pub fn add_signature(&mut self, value: &str) {
        for part in value.split([',', ';', ' ', '=', '"']) {
            let part = part.trim_end_matches("%3D");
            if part.len() >= 2 * MIN_SUSPECT_LENGTH {
                self.add_text(part.as_bytes());
            }
        }
    }

    /// Adds the segments of a URL's path that are long enough to be tokens.
    pub fn add_path(&mut self, path: &str) {
        for segment in path.split('/') {
            self.add_possible_secret(segment.as_bytes());
        }
    }

    /// Adds the values in a URL's query whose name or length suggests a token.
    pub fn add_query(&mut self, query: &str) {
        for pair in query.split('&') {
            let (name, value) = pair.split_once('=').unwrap_or(("", pair));
            if value.len() >= 2 * MIN_SUSPECT_LENGTH || is_credential_name(name) {
                self.add_possible_secret(value.as_bytes());
            }
        }
    }

    /// Adds a header value of the form `Basic BASE64`, and the password in it.
    pub fn add_basic_auth(&mut self, header: &[u8]) {
        let base64_credentials = header.strip_prefix(b"Basic ").unwrap_or_default();
        let user_and_password = Zeroizing::new(
            data_encoding::BASE64
                .decode(base64_credentials)
                .unwrap_or_default(),
        );
        self.add_secret(base64_credentials);
        self.add_secret(
            user_and_password
                .splitn(2, |byte| *byte == b':')
                .nth(1)
                .unwrap_or_default(),
        );
    }

    /// Adds the secrets of another masker, without encoding and hashing them again.
    pub fn add_all(&mut self, other: &Self) {
        self.0.insert_all(&other.0);
    }

    /// A secret may itself contain something that looks like an escape.
    fn add_text(&mut self, text: &[u8]) {
        for level in unescape_levels(text) {
            self.0.insert(&Zeroizing::new(level.bytes));
        }
    }

    fn add_encodings(&mut self, secret: &[u8]) {
        for encoding in [HEXLOWER, BASE64_NOPAD] {
            self.0
                .insert(Zeroizing::new(encoding.encode(secret)).as_bytes());
        }
        // Within longer data, a secret can start at any byte of a base64 group. Its outer digits depend on its neighbours.
        for offset in 0..3 {
            let shifted_secret = Zeroizing::new([&[0, 0][..offset], secret].concat());
            let base64_text = Zeroizing::new(BASE64_NOPAD.encode(&shifted_secret));
            self.0.insert(
                &base64_text.as_bytes()[(offset * 4).div_ceil(3)..shifted_secret.len() * 4 / 3],
            );
        }
    }

    /// Replaces each credential in `text` with asterisks.
    pub fn mask(&self, text: &str) -> MaskedText {
        self.mask_start(text, text.len())
    }

    /// Masks the first `limit` bytes of `text` and omits the rest. A credential that crosses the limit is masked too.
    pub fn mask_start(&self, text: &str, limit: usize) -> MaskedText {
        let limit = text.floor_char_boundary(limit);
        let margin_bytes = self.0.max_secret_len().max(64) * MAX_ESCAPE_LENGTH;
        let searched_bytes = &text.as_bytes()[..text.len().min(limit + margin_bytes)];
        let mut ranges: Vec<_> = unescape_levels(searched_bytes)
            .flat_map(|level| self.find(&level, limit))
            .collect();
        ranges.sort_unstable_by_key(|range| range.start);
        let mut masked_text = String::with_capacity(limit);
        let mut position = 0;
        for range in ranges.iter().take_while(|range| range.start < limit) {
            let start = text.floor_char_boundary(range.start);
            if start >= position {
                masked_text.extend([&text[position..start], MASK]);
            }
            position = position.max(text.ceil_char_boundary(range.end));
        }
        masked_text.push_str(&text[position.min(limit)..limit]);
        MaskedText(masked_text)
    }

    /// Returns the positions of the credentials in the original text. Those that start after `limit` may be missing.
    fn find(&self, level: &Unescaped, limit: usize) -> Vec<Range<usize>> {
        let secrets = self.0.find(&level.bytes, limit).into_iter();
        let secret_ranges = secrets.chain(url::find_credentials(&level.bytes));
        secret_ranges
            .map(|range| level.original_range(range))
            .collect()
    }
}

#[cfg(test)]
mod tests;
