//! The JSON format of test vectors and of the options file.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::BASE64;
use hookgate_config::secret::SecretValue;
use hookgate_listeners::route;
use hookgate_plugin_host::SourceSetup;
use hookgate_plugin_host::crypto::KeyForm;
use hookgate_plugin_host::manifest::ChallengeSpec;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use serde::de::{Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize};

/// A test vector: an example request, usually published by a provider, and its expected result.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "RawVector")]
pub struct Vector {
    /// The provider's name.
    pub provider: String,
    /// The signature scheme, as listed in a manifest's `schemes`.
    pub scheme: String,
    /// Whether the request is an event or a handshake.
    pub kind: VectorKind,
    /// The request's method.
    pub method: Method,
    /// The full URL that the provider called, if the scheme signs it.
    pub url: Option<String>,
    /// The headers as sent.
    pub headers: HeaderMap,
    /// The body's bytes.
    pub body: Bytes,
    /// First the values of the manifest's required options that nothing else supplies, in order. Then the active values
    /// of the manifest's first secret, any of which may match.
    pub secrets: Vec<String>,
    /// The value of the manifest's first public key.
    pub public_key: Option<String>,
    /// The PEM certificate that fetching a certificate URL returns. Its validity period and issuer are not checked,
    /// because published examples have expired.
    pub cert_pem: Option<String>,
    /// The name of the signature header, for plugins that take it as the option `header`.
    pub sig_header: Option<String>,
    /// The time of verification, as Unix time in seconds. If `None`, the age of the signature is not checked.
    pub timestamp_now: Option<u64>,
    /// The expected verdict.
    pub expect: Expectation,
    /// The expected event id, for a valid delivery.
    pub event_id: Option<String>,
    /// The expected body of the response to a handshake.
    pub expected_response: Option<String>,
    /// The request's target, if `hookgate record` created the vector.
    pub recorded: Option<RecordedTarget>,
}

/// The target of a recorded request. The `Debug` output omits it, because a path may contain a token.
#[derive(Clone)]
pub struct RecordedTarget {
    /// The request's path and query.
    pub target: String,
    /// The configured source that serves this path, once it has been looked up.
    pub source: Option<Arc<ConfiguredSource>>,
}

impl fmt::Debug for RecordedTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Recorded(withheld)")
    }
}

/// The settings of a source from the gateway's configuration file.
pub struct ConfiguredSource {
    /// The keys and options for plugin calls.
    pub setup: Arc<SourceSetup>,
    /// Maximum age of a signed timestamp.
    pub max_age: Duration,
    /// How far in the future a signed timestamp may be.
    pub max_future: Duration,
    /// The values of the source's first secret, for diagnosing a signature mismatch.
    pub secrets: Vec<SecretValue>,
}

impl Vector {
    pub(super) fn configured_source(&self) -> Option<&ConfiguredSource> {
        self.recorded.as_ref()?.source.as_deref()
    }
}

/// The kind of request in a test vector.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum VectorKind {
    /// The delivery of an event.
    Webhook,
    /// A request with which the provider verifies the endpoint. The gateway responds to it immediately.
    Handshake,
}

/// The expected verdict for a test vector.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Expectation {
    /// The request is authentic.
    Valid,
    /// The request must be rejected.
    Invalid,
}

/// The JSON representation of a test vector.
#[derive(Deserialize)]
struct RawVector {
    provider: String,
    scheme: String,
    #[serde(default = "webhook")]
    kind: VectorKind,
    #[serde(default = "post")]
    method: String,
    url: Option<String>,
    #[serde(default)]
    headers: OrderedMembers,
    body: Option<String>,
    body_base64: Option<String>,
    body_repeat: Option<RepeatedBody>,
    #[serde(default)]
    secrets: Vec<String>,
    public_key: Option<String>,
    cert_pem: Option<String>,
    sig_header: Option<String>,
    timestamp_now: Option<u64>,
    expect: Expectation,
    event_id: Option<String>,
    expected_response: Option<String>,
    hookgate_target: Option<String>,
}

fn webhook() -> VectorKind {
    VectorKind::Webhook
}

fn post() -> String {
    "POST".into()
}

#[derive(Deserialize)]
struct RepeatedBody {
    text: String,
    times: usize,
}

impl TryFrom<RawVector> for Vector {
    type Error = String;

    fn try_from(fields: RawVector) -> Result<Self, String> {
        Ok(Self {
            body: body(&fields)?,
            method: Method::from_bytes(fields.method.as_bytes())
                .map_err(|_| format!("`method` {:?} is not an HTTP method", fields.method))?,
            headers: fields.headers.to_map()?,
            provider: fields.provider,
            scheme: fields.scheme,
            kind: fields.kind,
            url: fields.url,
            secrets: fields.secrets,
            public_key: fields.public_key,
            cert_pem: fields.cert_pem,
            sig_header: fields.sig_header,
            timestamp_now: fields.timestamp_now,
            expect: fields.expect,
            event_id: fields.event_id,
            expected_response: fields.expected_response,
            recorded: fields
                .hookgate_target
                .map(parse_recorded_target)
                .transpose()?,
        })
    }
}

pub(super) fn parse_recorded_target(target: String) -> Result<RecordedTarget, &'static str> {
    let is_path = target.parse::<http::uri::PathAndQuery>().is_ok() && route(&target).is_some();
    let source = None;
    let recorded = is_path.then_some(RecordedTarget { target, source });
    recorded.ok_or("`hookgate_target` is not a path like /in/TENANT/SOURCE")
}

fn body(fields: &RawVector) -> Result<Bytes, String> {
    match (&fields.body, &fields.body_base64, &fields.body_repeat) {
        (body, None, None) => Ok(body.clone().unwrap_or_default().into()),
        (None, Some(text), None) => BASE64
            .decode(text.as_bytes())
            .map(Bytes::from)
            .map_err(|error| format!("`body_base64`: {error}")),
        (None, None, Some(repeat)) => Ok(repeat.text.repeat(repeat.times).into()),
        _ => Err("the vector has more than one of `body`, `body_base64` and `body_repeat`".into()),
    }
}

/// The members of a JSON object in their original order, including duplicate names.
#[derive(Default)]
struct OrderedMembers(Vec<(String, String)>);

impl OrderedMembers {
    fn to_map(&self) -> Result<HeaderMap, String> {
        let mut map = HeaderMap::new();
        for (name, value) in &self.0 {
            let header = HeaderName::from_bytes(name.as_bytes());
            let value = HeaderValue::from_bytes(value.as_bytes());
            let (Ok(header), Ok(value)) = (header, value) else {
                return Err(format!("the header {name:?} has an invalid name or value"));
            };
            map.append(header, value);
        }
        Ok(map)
    }
}

impl<'de> Deserialize<'de> for OrderedMembers {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Members;
        impl<'de> Visitor<'de> for Members {
            type Value = OrderedMembers;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("headers as an object of strings")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<OrderedMembers, A::Error> {
                let mut pairs = Vec::new();
                while let Some(pair) = map.next_entry()? {
                    pairs.push(pair);
                }
                Ok(OrderedMembers(pairs))
            }
        }
        from.deserialize_map(Members)
    }
}

/// The options file, which configures a generic plugin for test vectors. An entry is looked up by
/// `"<scheme>/<provider>"` first, and then by `"<scheme>"`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(transparent)]
pub struct OptionsFile(BTreeMap<String, VectorOptions>);

impl OptionsFile {
    pub(super) fn find(&self, vector: &Vector) -> Option<&VectorOptions> {
        let provider_options = self
            .0
            .get(&format!("{}/{}", vector.scheme, vector.provider));
        provider_options.or_else(|| self.0.get(&vector.scheme))
    }
}

/// The settings of a vector's source, other than its secrets.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct VectorOptions {
    #[serde(default)]
    pub(super) options: BTreeMap<String, serde_json::Value>,
    /// Key formats, indexed by the secret's name in the manifest.
    #[serde(default)]
    pub(super) key_forms: BTreeMap<String, KeyForm>,
    /// The format of the provider's challenges, if it differs from the one in the plugin's manifest.
    pub(super) challenge: Option<ChallengeSpec>,
}
