//! Derives a preset (options for a generic plugin) from one captured request and its secret, by trying common signature
//! schemes until one matches.
//!
//! The preset's signature settings are never guessed: they are confirmed by computing the signature. The locations of
//! the event id and type are only suggestions. The preset makes no claim about what retries keep, because one request
//! cannot show that.

mod captured;
mod curl;
mod preset;

use hookgate_plugin_host::crypto::{self, Hash, Key, Mac, MessagePart};
use hookgate_plugin_host::encoding::Encoding;

use super::SECRET_FORMS;

pub use captured::{CapturedError, CapturedRequest};
pub use curl::CurlError;
pub use preset::render_preset;

/// Separators that providers put between the parts of a signed message.
const SEPARATORS: [&str; 10] = [".", "", ":", "\n", "|", "-", "_", "+", ",", "&"];

const ENCODINGS: [(Encoding, &str); 3] = [
    (Encoding::Hex, "hex"),
    (Encoding::Base64, "base64"),
    (Encoding::Base64Url, "base64-url"),
];

/// How a request is authenticated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proof {
    /// A MAC in a header or query parameter.
    Signature(MacScheme),
    /// The secret itself, sent as a token.
    Token {
        /// The token's location, in the syntax of the `token` plugin.
        locator: String,
        /// The text before the token, such as `Bearer `.
        prefix: String,
    },
}

/// How a MAC is computed and where it is sent, expressed as options of the `hmac` plugin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MacScheme {
    /// The header that holds the signature, or `query:NAME`.
    pub header: String,
    /// The signature's format in that header or parameter.
    pub written: SignatureCandidate,
    /// The name of the MAC algorithm.
    pub algorithm: &'static str,
    /// The name of the key format.
    pub form: &'static str,
    /// The template of the signed message, such as `{timestamp}.{body}`.
    pub signed: String,
    /// The timestamp, if the signed message includes one.
    pub time: Option<TimestampCandidate>,
}

/// A string in a header or query parameter that may be a signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignatureCandidate {
    /// The encoded signature.
    pub text: String,
    /// The name of the signature's encoding.
    pub encoding: &'static str,
    /// The text before the signature, such as `sha256=`.
    pub prefix: String,
    /// The separator between elements, if the header is a list.
    pub separator: Option<char>,
}

/// A string that may be the signed timestamp.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimestampCandidate {
    /// The timestamp as it appears in the request.
    pub text: String,
    /// The timestamp's location, such as `header:X-Time`.
    pub locator: String,
    /// The timestamp's format: `s`, `ms`, `rfc3339` or `http-date`.
    pub unit: &'static str,
}

/// One part of a signed message: its notation in the `signed` option, and its bytes.
#[derive(Clone)]
struct SignedPart<'a> {
    written: String,
    piece: MessagePart<'a>,
}

impl<'a> SignedPart<'a> {
    fn new(written: impl Into<String>, bytes: &'a [u8]) -> Self {
        Self {
            written: written.into(),
            piece: MessagePart::Bytes(bytes),
        }
    }
}

/// Determines how `secret` authenticates the request. Returns `None` if none of the tried schemes matches.
pub fn discover_proof(request: &CapturedRequest, secret: &[u8]) -> Option<Proof> {
    let parameters = request.parameters();
    let signature = request
        .headers
        .iter()
        .chain(&parameters)
        .find_map(|(name, value)| {
            let texts = signature_candidates(value);
            texts
                .into_iter()
                .find_map(|(text, bytes)| find_mac_scheme(request, secret, name, &text, &bytes))
        });
    signature
        .map(Proof::Signature)
        .or_else(|| find_token(request, secret))
}

/// Returns all substrings of a header value that may be a signature, each with its decoded bytes.
fn signature_candidates(value: &str) -> Vec<(SignatureCandidate, Vec<u8>)> {
    let separators = [',', ';', ' '].into_iter().filter(|c| value.contains(*c));
    let list_items = separators.flat_map(|c| value.split(c).map(move |one| (Some(c), one.trim())));
    let elements = std::iter::once((None, value)).chain(list_items);
    let mut candidates = Vec::new();
    for (separator, element) in elements {
        let prefix_ends = ['=', ',', ' ', ':']
            .into_iter()
            .filter_map(|c| element.find(c));
        for cut in std::iter::once(0).chain(prefix_ends.map(|at| at + 1)) {
            let (prefix, text) = element.split_at(cut);
            for (encoding, name) in ENCODINGS {
                let bytes = encoding.decode(text.as_bytes());
                if let Some(bytes) =
                    bytes.filter(|bytes| algorithms_for_length(bytes.len()).is_some())
                {
                    let candidate = SignatureCandidate {
                        text: text.to_owned(),
                        encoding: name,
                        prefix: prefix.to_owned(),
                        separator,
                    };
                    candidates.push((candidate, bytes));
                }
            }
        }
    }
    candidates
}

/// A MAC algorithm and its name in the `hmac` plugin.
type NamedAlgorithm = (Mac, &'static str);

/// Returns the HMAC, and the plain digest if one is supported, whose output has `length` bytes.
fn algorithms_for_length(length: usize) -> Option<(NamedAlgorithm, Option<NamedAlgorithm>)> {
    let (hash, hmac, plain) = match length {
        16 => return Some(((Mac::HmacMd5, "hmac-md5"), None)),
        20 => (Hash::Sha1, "hmac-sha1", Some("sha1")),
        32 => (Hash::Sha256, "hmac-sha256", Some("sha256")),
        48 => (Hash::Sha384, "hmac-sha384", None),
        64 => (Hash::Sha512, "hmac-sha512", Some("sha512")),
        _ => return None,
    };
    let plain_digest = plain.map(|name| (Mac::Plain(hash), name));
    Some(((Mac::Hmac(hash), hmac), plain_digest))
}

fn find_mac_scheme(
    request: &CapturedRequest,
    secret: &[u8],
    header: &str,
    written: &SignatureCandidate,
    signature: &[u8],
) -> Option<MacScheme> {
    let ((hmac, hmac_name), plain) = algorithms_for_length(signature.len())?;
    let keys = SECRET_FORMS.into_iter().filter_map(|(form, name)| {
        let key = Key::decode(form, secret, true).ok()?;
        Some((key, name))
    });
    let keys: Vec<_> = keys.collect();
    let times = timestamp_candidates(request, header, written);
    let make_proof = |algorithm,
                      form: &'static str,
                      parts: &[SignedPart<'_>],
                      time: Option<&TimestampCandidate>| MacScheme {
        header: header.to_owned(),
        written: written.clone(),
        algorithm,
        form,
        signed: parts.iter().map(|part| part.written.as_str()).collect(),
        time: time.cloned(),
    };
    let signature_matches = |mac, key: &Key, parts: &[SignedPart<'_>]| {
        let pieces: Vec<_> = parts.iter().map(|part| part.piece).collect();
        crypto::sign(mac, key, &pieces) == signature
    };
    let digest = data_encoding::HEXLOWER.encode(&crypto::sha256(&request.body));
    let bodies = [
        SignedPart::new("{body}", &request.body),
        SignedPart::new("{body-sha256}", digest.as_bytes()),
    ];
    // Try timestamps first, so that a signed timestamp is reported as `{timestamp}` and not as an ordinary header.
    for time in times.iter().map(Some).chain([None]) {
        for body in &bodies {
            for parts in candidate_messages(request, header, body, time) {
                for (key, form) in &keys {
                    if signature_matches(hmac, key, &parts) {
                        return Some(make_proof(hmac_name, form, &parts, time));
                    }
                }
            }
            let Some((plain, plain_name)) = plain else {
                continue;
            };
            for parts in messages_with_secret(body, time) {
                for (key, form) in &keys {
                    if signature_matches(plain, key, &parts) {
                        return Some(make_proof(plain_name, form, &parts, time));
                    }
                }
            }
        }
    }
    None
}

/// Returns the candidate messages for an HMAC: the body, preceded or followed by the timestamp, a header, or the method
/// and target.
fn candidate_messages<'a>(
    request: &'a CapturedRequest,
    header: &str,
    body: &SignedPart<'a>,
    time: Option<&'a TimestampCandidate>,
) -> Vec<Vec<SignedPart<'a>>> {
    let time = time.map(|time| SignedPart::new("{timestamp}", time.text.as_bytes()));
    let header_parts = request.headers.iter().filter(|(name, value)| {
        !is_common_header(name) && !name.eq_ignore_ascii_case(header) && value.len() <= 256
    });
    let header_parts = header_parts.map(|(name, value)| {
        vec![SignedPart::new(
            format!("{{header:{name}}}"),
            value.as_bytes(),
        )]
    });
    let method = SignedPart::new("{method}", request.method.as_bytes());
    let target = SignedPart::new("{target}", request.target.as_bytes());
    let request_line_parts = [vec![method, target.clone()], vec![target]];
    let versions = ["v0", "v1"].map(|version| vec![SignedPart::new(version, version.as_bytes())]);
    let extra_parts: Vec<_> = std::iter::once(Vec::new())
        .chain(header_parts)
        .chain(request_line_parts)
        .chain(versions)
        .collect();
    let mut messages = Vec::new();
    for beside in &extra_parts {
        let mut part_orders = vec![[beside.clone(), vec![body.clone()]].concat()];
        match &time {
            None => part_orders.push([vec![body.clone()], beside.clone()].concat()),
            Some(time) => {
                let time = vec![time.clone()];
                let body = vec![body.clone()];
                part_orders = vec![
                    [beside.clone(), time.clone(), body.clone()].concat(),
                    [time.clone(), beside.clone(), body.clone()].concat(),
                    [body.clone(), time.clone(), beside.clone()].concat(),
                    [body, beside.clone(), time].concat(),
                ];
            }
        }
        for order in part_orders {
            messages.extend(SEPARATORS.iter().map(|between| join_parts(&order, between)));
        }
    }
    messages
}

fn join_parts<'a>(order: &[SignedPart<'a>], between: &'static str) -> Vec<SignedPart<'a>> {
    let mut parts = Vec::new();
    for (n, part) in order.iter().enumerate() {
        if n > 0 && !between.is_empty() {
            parts.push(SignedPart::new(between, between.as_bytes()));
        }
        parts.push(part.clone());
    }
    parts
}

/// Returns the candidate messages for a plain digest, which include the secret.
fn messages_with_secret<'a>(
    body: &SignedPart<'a>,
    time: Option<&'a TimestampCandidate>,
) -> Vec<Vec<SignedPart<'a>>> {
    let secret = SignedPart {
        written: "{secret}".into(),
        piece: MessagePart::ThisKey,
    };
    let time = time.map(|time| SignedPart::new("{timestamp}", time.text.as_bytes()));
    let time: Vec<_> = time.into_iter().collect();
    let secret = vec![secret];
    let body = vec![body.clone()];
    let orders = [
        [secret.clone(), time.clone(), body.clone()].concat(),
        [body.clone(), time.clone(), secret.clone()].concat(),
        [time.clone(), body.clone(), secret.clone()].concat(),
        [time, secret, body].concat(),
    ];
    let all = orders.iter();
    all.flat_map(|order| SEPARATORS.iter().map(|between| join_parts(order, between)))
        .collect()
}

/// Returns the timestamp candidates from the elements of the signature header, the other headers and the query
/// parameters.
fn timestamp_candidates(
    request: &CapturedRequest,
    header: &str,
    written: &SignatureCandidate,
) -> Vec<TimestampCandidate> {
    let mut timestamps = Vec::new();
    for (name, value) in &request.headers {
        if !name.eq_ignore_ascii_case(header) {
            timestamps.extend(parse_timestamp(value, format!("header:{name}")));
            continue;
        }
        let Some(separator) = written.separator else {
            continue;
        };
        for element in value.split(separator).map(str::trim) {
            if let Some((name, value)) = element.split_once('=') {
                timestamps.extend(parse_timestamp(value, format!("signature:{name}")));
            }
        }
    }
    let parameters = request.parameters().into_iter();
    timestamps.extend(parameters.filter_map(|(location, value)| parse_timestamp(&value, location)));
    timestamps
}

fn parse_timestamp(text: &str, locator: String) -> Option<TimestampCandidate> {
    let is_number = text.bytes().all(|b| b.is_ascii_digit());
    let unit = match text.len() {
        10 if is_number => "s",
        13 if is_number => "ms",
        _ if text.contains('T') && humantime::parse_rfc3339(text).is_ok() => "rfc3339",
        _ if httpdate::parse_http_date(text).is_ok() => "http-date",
        _ => return None,
    };
    Some(TimestampCandidate {
        text: text.to_owned(),
        locator,
        unit,
    })
}

/// Searches the headers and the query for the secret itself.
fn find_token(request: &CapturedRequest, secret: &[u8]) -> Option<Proof> {
    let secret = std::str::from_utf8(secret).ok()?;
    let make_proof = |locator: String, value: &str| {
        let prefix = value.strip_suffix(secret)?;
        Some(Proof::Token {
            locator,
            prefix: prefix.to_owned(),
        })
    };
    let headers = request.headers.iter();
    let header = headers
        .filter(|(_, value)| value.len() <= secret.len() + 16)
        .find_map(|(name, value)| make_proof(format!("header:{name}"), value));
    header.or_else(|| {
        let (_, query) = request.target.split_once('?')?;
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        pairs
            .filter(|(_, value)| *value == secret)
            .find_map(|(name, value)| make_proof(format!("query:{name}"), value))
    })
}

/// Returns whether `name` is a standard client or proxy header, which providers do not include in signatures.
fn is_common_header(name: &str) -> bool {
    const COMMON_HEADERS: [&str; 12] = [
        "host",
        "connection",
        "content-length",
        "content-type",
        "content-encoding",
        "user-agent",
        "accept",
        "accept-encoding",
        "accept-language",
        "transfer-encoding",
        "via",
        "forwarded",
    ];
    let name = name.to_ascii_lowercase();
    COMMON_HEADERS.contains(&name.as_str())
        || name.starts_with("x-forwarded-")
        || name.starts_with("cf-")
}

#[cfg(test)]
mod tests;
