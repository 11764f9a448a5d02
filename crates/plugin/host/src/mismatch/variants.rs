//! Lists the ways in which a mismatched MAC may really have been computed: with a different hash function, encoding or
//! URL, or over a body that was modified in transit.
//!
//! Each variant comes with a description for the user. The diagnosis of a rejected delivery tries the variants one at a
//! time, and `plugin test --explain` tries all combinations.

use std::borrow::Cow;

use data_encoding::BASE64;
use hookgate_net::body::display::{Whitespace, json_tokens};
use http::header::HOST;
use memchr::memmem;

use crate::crypto::{Hash, Mac, MessagePart};
use crate::delivery::Delivery;
use crate::delivery::url::Url;
use crate::encoding::Encoding;
use crate::{SignedSegment, VerifyRequest, host};

/// Maximum length in bytes of a name that prefixes a signature, such as `sha256` in `sha256=…`.
const MAX_PREFIX_NAME_BYTES: usize = 16;

/// A candidate value with a description of how it differs from the value that the plugin uses. The description is
/// `None` for the plugin's own value.
pub type Variant<T> = (Option<String>, T);

/// A MAC verification that a plugin requested.
#[derive(Debug, Clone, Copy)]
pub struct MacRequest<'a> {
    /// The secret's name.
    pub secret: &'a str,
    /// The MAC algorithm.
    pub mac: Mac,
    /// The message that the MAC covers.
    pub message: &'a [SignedSegment],
    /// The signature as it appears in the delivery.
    pub text: &'a [u8],
    /// The encoding that the plugin expects the signature to have.
    pub encoding: Encoding,
}

impl<'a> MacRequest<'a> {
    /// Converts a recorded request. Returns `None` if it is not a MAC verification.
    pub fn from_request(request: &'a VerifyRequest) -> Option<Self> {
        match request {
            VerifyRequest::Mac {
                secret,
                mac,
                message,
                text,
                encoding,
                ..
            } => Some(Self {
                secret,
                mac: *mac,
                message,
                text,
                encoding: *encoding,
            }),
            VerifyRequest::Token { .. } | VerifyRequest::PublicKey(..) | VerifyRequest::Jwt(_) => {
                None
            }
        }
    }

    /// Returns the candidate MAC algorithms, starting with the one that the plugin uses.
    pub fn mac_variants(&self) -> Vec<Variant<Mac>> {
        let hashes = [
            (Hash::Sha256, "hmac-sha256"),
            (Hash::Sha1, "hmac-sha1"),
            (Hash::Sha512, "hmac-sha512"),
            (Hash::Sha384, "hmac-sha384"),
        ];
        let other_macs = hashes
            .into_iter()
            .filter(|(hash, _)| Mac::Hmac(*hash) != self.mac);
        let other_macs =
            other_macs.map(|(hash, name)| (Some(format!("as {name}")), Mac::Hmac(hash)));
        // The message of a plain digest includes the secret, so it cannot be reused for an HMAC.
        let is_hmac = !matches!(self.mac, Mac::Plain(_));
        std::iter::once((None, self.mac))
            .chain(other_macs.filter(|_| is_hmac))
            .collect()
    }

    /// Returns the possible decodings of the signature text, starting with the one that the plugin uses.
    pub fn signature_variants(&self) -> Vec<Variant<Vec<u8>>> {
        let encodings = [
            (Encoding::Hex, "hexadecimal"),
            (Encoding::Base64, "base64"),
            (Encoding::Base64Url, "URL-safe base64"),
        ];
        let own_decoding = self.encoding.decode(self.text).map(|bytes| (None, bytes));
        let text = String::from_utf8_lossy(self.text);
        let parts = text.split([',', ';', ' ']).map(str::trim);
        let parts = parts.flat_map(|part| {
            let name_and_value = part
                .split_once('=')
                .filter(|(name, _)| name.len() <= MAX_PREFIX_NAME_BYTES);
            let value_after_name = name_and_value.map(|(name, rest)| (Some(name), rest));
            [Some((None, part)), value_after_name].into_iter().flatten()
        });
        let other_decodings = parts.flat_map(|(name, part)| {
            encodings.iter().filter_map(move |(encoding, called)| {
                let bytes = encoding
                    .decode(part.as_bytes())
                    .filter(|bytes| bytes.len() >= 16)?;
                let name_suffix = name.map_or(String::new(), |name| format!(" after \"{name}=\""));
                Some((
                    Some(format!("with the signature as {called}{name_suffix}")),
                    bytes,
                ))
            })
        });
        let own_bytes = own_decoding.as_ref().map(|(_, bytes)| bytes.clone());
        let other_decodings =
            other_decodings.filter(|(_, bytes)| Some(bytes) != own_bytes.as_ref());
        own_decoding.into_iter().chain(other_decodings).collect()
    }

    /// Returns the candidate layouts of the message (order of the parts, unit of the timestamp), starting with the one
    /// that the plugin uses.
    pub fn layout_variants(&self) -> Vec<Variant<Vec<SignedSegment>>> {
        let mut layouts = vec![(None, self.message.to_vec())];
        layouts.extend(timestamp_unit_variant(self.message));
        let rest: Vec<_> = self
            .message
            .iter()
            .filter(|segment| **segment != SignedSegment::Body)
            .cloned()
            .collect();
        if !rest.is_empty() {
            layouts.push((
                Some("over the body alone".into()),
                vec![SignedSegment::Body],
            ));
            let body_first = [vec![SignedSegment::Body], rest.clone()].concat();
            layouts.push((Some("with the body first".into()), body_first));
            let body_last = [rest.clone(), vec![SignedSegment::Body]].concat();
            layouts.push((Some("with the body last".into()), body_last));
            layouts.push((Some("without the body".into()), rest));
        }
        let mut distinct_layouts = Vec::<Variant<Vec<SignedSegment>>>::new();
        for shape in layouts {
            if !distinct_layouts.iter().any(|(_, known)| *known == shape.1) {
                distinct_layouts.push(shape);
            }
        }
        distinct_layouts
    }

    /// Returns a copy of the message for each other URL that the provider may have called. The result is empty if the
    /// message does not contain the URL.
    pub fn url_variants(
        &self,
        delivery: &Delivery,
        public_url: Option<&str>,
    ) -> Vec<Variant<Vec<SignedSegment>>> {
        let tried_url = public_url.map_or_else(
            || delivery.target.clone(),
            |configured| delivery.external_url(configured),
        );
        let Some((index, bytes, at)) = self.find(&tried_url) else {
            return Vec::new();
        };
        let message_with_url = |url: String| {
            let mut message = self.message.to_vec();
            let replaced_parts = [&bytes[..at], url.as_bytes(), &bytes[at + tried_url.len()..]];
            message[index] = SignedSegment::Bytes(replaced_parts.concat());
            (
                Some(format!("with the URL {}", Url::parse(&url).redacted())),
                message,
            )
        };
        other_urls(&tried_url, public_url, delivery)
            .into_iter()
            .map(message_with_url)
            .collect()
    }

    /// Finds the message segment that contains `text`. Returns the segment's index, its bytes, and the offset of `text`
    /// in them.
    pub fn find(&self, text: &str) -> Option<(usize, &'a [u8], usize)> {
        self.message
            .iter()
            .enumerate()
            .find_map(|(index, segment)| match segment {
                SignedSegment::Bytes(bytes) => {
                    Some((index, &**bytes, memmem::find(bytes, text.as_bytes())?))
                }
                SignedSegment::Body | SignedSegment::Secret => None,
            })
    }
}

/// Returns variations of the URL `tried` that a proxy or a typo in `public_url` commonly causes.
fn other_urls(tried: &str, configured: Option<&str>, delivery: &Delivery) -> Vec<String> {
    let url = Url::parse(tried);
    let path_with_slash = format!("{}/", url.path);
    let path = url.path.strip_suffix('/').unwrap_or(&path_with_slash);
    let mut candidates = vec![Url { path, ..url }, Url { query: None, ..url }];
    let (other_scheme, port) = match url.scheme {
        "https://" => ("http://", ":443"),
        _ => ("https://", ":80"),
    };
    let with_port = format!("{}{port}", url.host);
    let without_port = url
        .host
        .rsplit_once(':')
        .filter(|_| !url.host.ends_with(']'));
    if !url.scheme.is_empty() {
        let host = without_port.map_or(&*with_port, |(host, _)| host);
        candidates.insert(
            0,
            Url {
                scheme: other_scheme,
                ..url
            },
        );
        candidates.extend([Url { host, ..url }, Url { user: "", ..url }]);
        // Also try the host and target from the request itself.
        let headers = &delivery.headers;
        let host = headers
            .get("x-forwarded-host")
            .or_else(|| headers.get(HOST));
        let host = host.and_then(|host| host.to_str().ok()).unwrap_or(url.host);
        let received_url = Url {
            scheme: "https://",
            host,
            ..Url::parse(&delivery.target)
        };
        candidates.extend([Url { host, ..url }, received_url]);
    }
    candidates.extend(configured.map(Url::parse));
    let mut texts = Vec::new();
    for text in candidates.iter().map(Url::text) {
        if text != tried && !texts.contains(&text) {
            texts.push(text);
        }
    }
    texts
}

/// Returns the message with its timestamp converted from seconds to milliseconds, or vice versa.
fn timestamp_unit_variant(message: &[SignedSegment]) -> Option<Variant<Vec<SignedSegment>>> {
    let (index, text) = message.iter().enumerate().find_map(|(index, segment)| {
        let SignedSegment::Bytes(bytes) = segment else {
            return None;
        };
        let text = std::str::from_utf8(bytes).ok()?;
        let mut numbers = text.split(|c: char| !c.is_ascii_digit());
        let timestamp = numbers.find(|number| matches!(number.len(), 10 | 13))?;
        let (other, unit) = match timestamp.len() {
            13 => (timestamp[..10].to_owned(), "seconds"),
            _ => (format!("{timestamp}000"), "milliseconds"),
        };
        Some((index, (text.replacen(timestamp, &other, 1), unit)))
    })?;
    let (text, unit) = text;
    let mut changed = message.to_vec();
    changed[index] = SignedSegment::Bytes(text.into_bytes());
    Some((Some(format!("with the time in {unit}")), changed))
}

/// Converts `message` into MAC input, substituting `body` for the body segment.
pub fn to_message_parts<'a>(message: &'a [SignedSegment], body: &'a [u8]) -> Vec<MessagePart<'a>> {
    let to_message_part = |segment: &'a SignedSegment| match segment {
        SignedSegment::Bytes(bytes) => MessagePart::Bytes(bytes),
        SignedSegment::Body => MessagePart::Bytes(body),
        SignedSegment::Secret => MessagePart::ThisKey,
    };
    message.iter().map(to_message_part).collect()
}

/// Reconstructs the body as it may have been when it was signed. Returns `None` if the transformation does not apply to
/// this body.
pub type BodyTransform = fn(&[u8]) -> Option<Vec<u8>>;

/// Transformations that undo the changes that tools between a provider and the gateway make to a body. The most common
/// come first.
pub const BODY_TRANSFORMS: [(&str, BodyTransform); 15] = [
    ("without the body's last line break", |body| {
        let without_newline = body.strip_suffix(b"\r\n").or(body.strip_suffix(b"\n"));
        without_newline.map(<[u8]>::to_vec)
    }),
    ("with a line break after the body", |body| {
        Some([body, b"\n"].concat())
    }),
    ("with the body's JSON without spaces", |body| {
        reformat_whitespace(body, JsonSpacing::None)
    }),
    (
        "with a space after each , and : of the body's JSON",
        |body| reformat_whitespace(body, JsonSpacing::OneLine),
    ),
    ("with the body's JSON indented by two spaces", |body| {
        reformat_whitespace(body, JsonSpacing::Indented)
    }),
    (
        "with the body decompressed as gzip, although no Content-Encoding declares it",
        gunzip_body,
    ),
    ("with the body's base64 decoded", |body| {
        BASE64.decode(body.trim_ascii()).ok()
    }),
    (
        "with the body's non-ASCII characters as \\uXXXX",
        escape_non_ascii,
    ),
    ("with / as \\/ in the body", |body| {
        replace_text(body, "/", "\\/")
    }),
    ("with \\/ as / in the body", |body| {
        replace_text(body, "\\/", "/")
    }),
    ("with CR LF as LF in the body", |body| {
        replace_text(body, "\r\n", "\n")
    }),
    ("with LF as CR LF in the body", |body| {
        replace_text(body, "\n", "\r\n")
    }),
    ("without the white space around the body", |body| {
        Some(body.trim_ascii().to_vec())
    }),
    (
        "with the body's %XX decoded",
        |body| match percent_encoding::percent_decode(body).into() {
            Cow::Owned(decoded) => Some(decoded),
            Cow::Borrowed(_) => None,
        },
    ),
    ("with an empty body", |_| Some(Vec::new())),
];

/// Limit in bytes on how much a transformation may expand a body.
const MAX_EXPANSION_BYTES: usize = 256 << 10;

fn replace_text(body: &[u8], old: &str, new: &str) -> Option<Vec<u8>> {
    let text = std::str::from_utf8(body)
        .ok()
        .filter(|text| text.contains(old))?;
    Some(text.replace(old, new).into_bytes())
}

fn gunzip_body(body: &[u8]) -> Option<Vec<u8>> {
    body.starts_with(&[0x1f, 0x8b]).then_some(())?;
    host::decompress_gzip(body, MAX_EXPANSION_BYTES).map(Vec::from)
}

fn escape_non_ascii(body: &[u8]) -> Option<Vec<u8>> {
    let text = std::str::from_utf8(body)
        .ok()
        .filter(|text| !text.is_ascii())?;
    let mut escaped_body = Vec::with_capacity(body.len());
    for unit in text.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte) if byte.is_ascii() => escaped_body.push(byte),
            _ => {
                let hex_digit = |shift: u16| b"0123456789abcdef"[usize::from(unit >> shift & 15)];
                escaped_body.extend([
                    b'\\',
                    b'u',
                    hex_digit(12),
                    hex_digit(8),
                    hex_digit(4),
                    hex_digit(0),
                ]);
            }
        }
    }
    Some(escaped_body)
}

/// A whitespace style that JSON libraries use between tokens.
#[derive(Clone, Copy, PartialEq, Eq)]
enum JsonSpacing {
    None,
    /// The style of Python's `json.dumps`.
    OneLine,
    /// The style of `jq`.
    Indented,
}

/// Reformats the whitespace between JSON tokens. The tokens stay byte for byte the same, which parsing and serializing
/// would not guarantee.
fn reformat_whitespace(json: &[u8], spaces: JsonSpacing) -> Option<Vec<u8>> {
    matches!(json.trim_ascii_start().first(), Some(b'{' | b'[')).then_some(())?;
    let mut reformatted = Vec::with_capacity(json.len());
    let mut end = 0;
    for (whitespace, token) in json_tokens(json) {
        if let (JsonSpacing::Indented, Whitespace::Line(depth)) = (spaces, whitespace) {
            reformatted.push(b'\n');
            reformatted.resize(reformatted.len() + 2 * depth, b' ');
        } else if spaces != JsonSpacing::None && matches!(reformatted.last(), Some(b',' | b':')) {
            reformatted.push(b' ');
        }
        end = token.end;
        reformatted.extend_from_slice(&json[token]);
        // The total indentation grows quadratically with the nesting depth.
        if reformatted.len() > json.len() + MAX_EXPANSION_BYTES {
            return None;
        }
    }
    json[end..].trim_ascii().is_empty().then_some(reformatted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_changed_only_between_tokens() {
        let json = b"{ \"a b\" : [1.50, {}],\n \"c\\\",d e\": \"\\\\\" }\n";
        let reformat =
            |spaces| String::from_utf8(reformat_whitespace(json, spaces).unwrap()).unwrap();
        assert_eq!(
            reformat(JsonSpacing::None),
            r#"{"a b":[1.50,{}],"c\",d e":"\\"}"#
        );
        assert_eq!(
            reformat(JsonSpacing::OneLine),
            r#"{"a b": [1.50, {}], "c\",d e": "\\"}"#
        );
        let indented_json =
            "{\n  \"a b\": [\n    1.50,\n    {}\n  ],\n  \"c\\\",d e\": \"\\\\\"\n}";
        assert_eq!(reformat(JsonSpacing::Indented), indented_json);
    }

    #[test]
    fn invalid_or_excessively_growing_json_is_not_reformatted() {
        for body in [b"a=1".as_slice(), b"", b"{\"a", b"{\"a\\", &[b'['; 10_000]] {
            assert_eq!(reformat_whitespace(body, JsonSpacing::Indented), None);
        }
    }

    #[test]
    fn letters_beyond_ascii_are_escaped_as_json_does() {
        let escaped = escape_non_ascii("aé😀".as_bytes());
        assert_eq!(escaped.unwrap(), b"a\\u00e9\\ud83d\\ude00");
    }
}
