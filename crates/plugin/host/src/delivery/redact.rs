//! Removes credentials and authentication tokens from a delivery's headers, query and body before it is queued.
//!
//! A token signs nothing, so masking it changes no verified data. A signed body is never modified, because a signed
//! delivery carries no token.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use data_encoding::BASE64;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH};
use http::{HeaderName, HeaderValue};
use memchr::memmem;
use percent_encoding::percent_decode;

use super::{CarriedSecret, Delivery, Verification, url};

/// Returns whether a header must not be forwarded, because it carries credentials or is hop-by-hop (RFC 9110, 7.6.1).
pub fn is_withheld(name: &HeaderName) -> bool {
    const HOP_BY_HOP: [&str; 9] = [
        "connection",
        "keep-alive",
        "proxy-connection",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
        "http2-settings",
        "expect",
    ];
    const SENSITIVE_WORDS: [&str; 9] = [
        "signature",
        "hmac",
        "authorization",
        "authenticate",
        "cookie",
        "token",
        "secret",
        "api-key",
        "api_key",
    ];
    let name = name.as_str();
    // Search for all substrings in one pass. A separate search for each would dominate the cost of building a queue
    // message.
    let bytes = name.as_bytes();
    let sensitive_word_at = |at: usize| {
        matches!(bytes[at], b'a' | b'c' | b'h' | b's' | b't')
            && SENSITIVE_WORDS
                .iter()
                .any(|part| bytes[at..].starts_with(part.as_bytes()))
    };
    HOP_BY_HOP.contains(&name) || (0..bytes.len()).any(sensitive_word_at)
}

/// Returns whether a header with this name might contain a signature, token or password. This heuristic is broader than
/// [`is_withheld`].
pub fn may_carry_credential(name: &HeaderName) -> bool {
    const CREDENTIAL_NAME_PARTS: [&str; 11] = [
        "sig",
        "hmac",
        "hash",
        "auth",
        "token",
        "secret",
        "key",
        "pass",
        "session",
        "credential",
        "jwt",
    ];
    CREDENTIAL_NAME_PARTS
        .iter()
        .any(|part| name.as_str().contains(part))
}

/// Returns whether a header value contains one of the tokens, either verbatim or in base64.
pub fn contains_token(value: &HeaderValue, tokens: &[CarriedSecret]) -> bool {
    let has_token = |token: &CarriedSecret| {
        let value = value.as_bytes();
        let token = token.0.as_slice();
        contains_bytes(value, token) || contains_bytes(value, BASE64.encode(token).as_bytes())
    };
    tokens.iter().any(has_token)
}

/// Returns the query without the parameters named in `hidden` and without parameters that contain one of the tokens.
pub fn query<'a>(query: &'a str, tokens: &[CarriedSecret], hidden: &[String]) -> Cow<'a, str> {
    let is_hidden = |pair: &str| {
        let (name, _) = url::decode_pair(pair.as_bytes());
        hidden.iter().any(|hidden| hidden.as_bytes() == &*name)
            || pair_contains_token(pair.as_bytes(), tokens)
    };
    let pairs = || query.split('&');
    if (tokens.is_empty() && hidden.is_empty()) || !pairs().any(is_hidden) {
        return query.into();
    }
    let visible_pairs: Vec<_> = pairs().filter(|pair| !is_hidden(pair)).collect();
    visible_pairs.join("&").into()
}

/// Replaces each token in the body with asterisks, keeping the body's length. If a token is JSON-escaped or
/// percent-encoded, the whole value that contains it is masked. The rest of the body is unchanged.
pub fn body(body: &Bytes, tokens: &[CarriedSecret]) -> Bytes {
    let min_token_length = tokens.iter().map(|token| token.0.len()).min();
    let Some(min_token_length) = min_token_length else {
        return body.clone();
    };
    // Escaping never shortens text, so a value that is shorter than every token cannot contain one.
    let is_long_enough = |at: &Range<usize>| at.len() >= min_token_length;
    // Mask escaped values first. Masking a verbatim match inside such a value could leave half of an escape sequence.
    let body = mask_ranges(body.clone(), |body| {
        let has_token = |at: &Range<usize>| text_contains_token(&body[at.clone()], tokens);
        escaped_json_string_ranges(body)
            .filter(is_long_enough)
            .filter(has_token)
            .collect()
    });
    let body = mask_ranges(body, |body| {
        let has_token = |at: &Range<usize>| pair_contains_token(&body[at.clone()], tokens);
        encoded_value_ranges(body)
            .filter(is_long_enough)
            .filter(has_token)
            .collect()
    });
    mask_ranges(body, |body| {
        let tokens = tokens.iter().map(|token| token.0.as_slice());
        let tokens = tokens.filter(|token| !token.is_empty());
        let ranges = tokens.flat_map(|token| {
            let offsets = memmem::find_iter(body, token);
            offsets.map(|at| at..at + token.len())
        });
        ranges.collect()
    })
}

/// Decompresses the delivery if its compressed body contains a token, because compressed data cannot be masked.
pub fn decompress_for_masking(
    mut delivery: Arc<Delivery>,
    verified: &Verification,
) -> Arc<Delivery> {
    if let Some(decoded) = &verified.decoded
        && !verified.tokens.is_empty()
        && body(decoded, &verified.tokens) != decoded
    {
        let decompressed_delivery = Arc::make_mut(&mut delivery);
        decompressed_delivery.body = decoded.clone();
        decompressed_delivery.headers.remove(CONTENT_ENCODING);
        decompressed_delivery.headers.remove(CONTENT_LENGTH);
    }
    delivery
}

fn mask_ranges(body: Bytes, ranges: impl Fn(&[u8]) -> Vec<Range<usize>>) -> Bytes {
    let ranges = ranges(&body);
    if ranges.is_empty() {
        return body;
    }
    let mut masked_body = BytesMut::from(&body[..]);
    for at in ranges {
        masked_body[at].fill(b'*');
    }
    masked_body.freeze()
}

/// Returns the byte ranges, excluding the quotes, of the JSON strings that contain escape sequences.
fn escaped_json_string_ranges(document: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let mut position = 0;
    std::iter::from_fn(move || {
        loop {
            let start = position + memchr::memchr(b'"', &document[position..])? + 1;
            let mut end = start;
            let mut has_escape = false;
            while *document.get(end)? != b'"' {
                let is_escape = document[end] == b'\\';
                has_escape |= is_escape;
                end += if is_escape { 2 } else { 1 };
            }
            position = end + 1;
            if has_escape {
                return Some(start..end);
            }
        }
    })
}

fn text_contains_token(escaped: &[u8], tokens: &[CarriedSecret]) -> bool {
    let json_string = [b"\"", escaped, b"\""].concat();
    let text: Option<String> = serde_json::from_slice(&json_string).ok();
    let has_token = |text: String| {
        tokens
            .iter()
            .any(|token| contains_bytes(text.as_bytes(), &token.0))
    };
    text.is_some_and(has_token)
}

/// Returns the byte ranges of the URL-encoded values in `text`, which is a form or a document that contains URLs.
/// Whitespace, `&`, quotes and brackets end a value.
fn encoded_value_ranges(text: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let is_delimiter = |byte: &u8| byte.is_ascii_whitespace() || b"&\"{}[]<>".contains(byte);
    let mut position = 0;
    let pairs = text.split(is_delimiter).map(move |pair| {
        let value = memchr::memchr(b'=', pair).map_or(0, |equals| equals + 1);
        let value_range = position + value..position + pair.len();
        position += pair.len() + 1;
        value_range
    });
    pairs.filter(|at| text[at.clone()].iter().any(|byte| b"%+".contains(byte)))
}

/// Returns whether a form or query value contains one of the tokens. A `+` is tried both as a space and literally,
/// because some senders do not escape it.
fn pair_contains_token(value: &[u8], tokens: &[CarriedSecret]) -> bool {
    let plus_as_space: Vec<u8> = value
        .iter()
        .map(|byte| if *byte == b'+' { b' ' } else { *byte })
        .collect();
    let decoded_values =
        [value, &plus_as_space].map(|value| percent_decode(value).collect::<Vec<u8>>());
    let contains_value = |token: &CarriedSecret| {
        decoded_values
            .iter()
            .any(|value| contains_bytes(value, &token.0))
    };
    tokens.iter().any(contains_value)
}

fn contains_bytes(text: &[u8], part: &[u8]) -> bool {
    !part.is_empty() && memmem::find(text, part).is_some()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn tokens(text: &str) -> Vec<CarriedSecret> {
        vec![CarriedSecret(text.as_bytes().to_vec().into())]
    }

    #[test]
    fn tokens_and_signatures_are_removed_from_a_query_in_any_escaping() {
        let redact_query = |text: &str, token: &str| query(text, &tokens(token), &[]).into_owned();
        assert_eq!(
            redact_query("a=1&secret=k%2Dey-of-16&b=2", "k-ey-of-16"),
            "a=1&b=2"
        );
        assert_eq!(redact_query("secret=a+b%20c", "a b c"), "");
        assert_eq!(redact_query("keyalone&x=1", "keyalone"), "x=1");
        assert_eq!(redact_query("a=1", "other"), "a=1");
        let hidden_parameters = ["signature".to_owned()];
        assert_eq!(
            query("signature=00ff&a=1&b", &[], &hidden_parameters),
            "a=1&b"
        );
        assert_eq!(query("a=1&secret=k", &[], &[]), "a=1&secret=k");
    }

    #[test]
    fn tokens_in_a_body_are_masked_and_nothing_else_of_it_changes() {
        let masked = |text: &str, token: &str| body(&Bytes::from(text.to_owned()), &tokens(token));
        assert_eq!(
            masked(r#"{"passcode":"k-1","a":"k"}"#, "k-1"),
            r#"{"passcode":"***","a":"k"}"#
        );
        assert_eq!(masked(r#"{"p":"a\"b"}"#, "a\"b"), r#"{"p":"****"}"#);
        assert_eq!(masked("a=1&s=k%2D1&b=2", "k-1"), "a=1&s=*****&b=2");
        assert_eq!(masked("{}", "k-1"), "{}");
        assert_eq!(
            masked(r#"{"a\/b":"c\/d","e":1}"#, "c/d"),
            r#"{"a\/b":"****","e":1}"#
        );
        assert_eq!(masked("s=a+b&c=d", "a b"), "s=***&c=d");
        assert_eq!(
            masked(r#"{"state":"k-1","to":"+49","of":"a%40b"}"#, "k-1"),
            r#"{"state":"***","to":"+49","of":"a%40b"}"#
        );
        assert_eq!(masked("s=a%2Fb+c%2Bd", "a/b c+d"), "s=***********");
        assert_eq!(masked("\"\\", "k"), "\"\\");
    }

    proptest! {
        /// A consumer decodes the queue message just as it would decode the delivery, so escaped tokens must be masked
        /// too.
        #[test]
        fn a_token_is_redacted_in_any_encoding_that_the_sender_uses(
            token in "[ -~é]{4,24}",
            escapes in prop::collection::vec(any::<bool>(), 24),
        ) {
            let mut texts = token.chars().zip(&escapes);
            let json: String = texts.by_ref().map(|(character, escapes)| match character {
                '"' | '\\' => format!("\\{character}"),
                '/' if *escapes => "\\/".into(),
                _ if *escapes => format!("\\u{:04x}", u32::from(character)),
                _ => character.into(),
            }).collect();
            let json = format!(r#"{{"n":"\n","key":"{json}"}}"#);
            // Skip tokens that also occur in the surrounding text.
            prop_assume!(!r#"{"n":"\n","key":""}"#.contains(&token) && !"a=1&key=&b=2".contains(&token));
            let form: String = token.bytes().zip(escapes.iter().cycle()).map(|(byte, escapes)| match byte {
                b' ' if *escapes => "+".into(),
                byte if !byte.is_ascii_alphanumeric() || *escapes => format!("%{byte:02x}"),
                byte => char::from(byte).to_string(),
            }).collect();
            let tokens = tokens(&token);
            let redacted = body(&Bytes::from(json.clone()), &tokens);
            let parsed: serde_json::Value = serde_json::from_slice(&redacted).unwrap();
            prop_assert!(!parsed["key"].as_str().unwrap().contains(&token), "{json}");
            prop_assert_eq!(redacted.len(), json.len());
            let redacted = body(&Bytes::from(format!("a=1&key={form}&b=2")), &tokens);
            prop_assert_eq!(redacted, format!("a=1&key={}&b=2", "*".repeat(form.len())));
            let redacted = query(&format!("a=1&key={form}&b=2"), &tokens, &[]).into_owned();
            prop_assert_eq!(redacted, "a=1&b=2");
        }
    }

    #[test]
    fn a_header_with_a_token_is_detected_by_its_value() {
        let value = |text: &str| HeaderValue::from_str(text).unwrap();
        let tokens = tokens("user:pass");
        assert!(contains_token(&value("Bearer user:pass"), &tokens));
        assert!(contains_token(&value("Basic dXNlcjpwYXNz"), &tokens));
        assert!(!contains_token(&value("user"), &tokens));
    }
}
