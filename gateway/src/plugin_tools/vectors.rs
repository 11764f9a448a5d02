//! Published signatures as tests of a plugin: reads vectors, and runs each against a source of its own.
//!
//! Knows the plugin seam alone, so it holds the real WebAssembly in the real host to them, and an
//! in-process plugin just as well. A vector passes only if what came out is what it expects: a fault is never
//! a refusal, and a vector whose secret is no key proves nothing.

mod explain;
mod files;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::BASE64;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use serde::de::{Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize};

use crate::config::secret::SecretValue;
use crate::crypto::{Key, KeyError, KeyForm, Keyring, PublicKey};
use crate::delivery::{Delivery, Event, RejectKind, Rejection, Response, Verdict};
use crate::http::route;
use crate::keys::{HostPattern, RemoteKeys};
use crate::plugin::manifest::{ChallengeSpec, SecretKind, SecretSpec};
use crate::plugin::{Manifest, Plugin, SourceSetup};

pub use explain::explain;
pub use files::{VectorsError, files, read, read_presets};

/// How old a signature may be and how far ahead, where no source says it.
const TOLERANCE: Duration = Duration::from_secs(300);
/// When a delivery arrives whose vector gives no time, in ms since 1970: no tolerance is held against it.
const SOME_TIME_MS: u64 = 1_700_000_000_000;
/// The URL of a source whose scheme does not sign it.
const SOME_URL: &str = "https://example.test/";

/// A delivery as a provider published it, and what must come of it.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "RawVector")]
pub struct Vector {
    /// The provider.
    pub provider: String,
    /// The signature scheme, as manifests name it.
    pub scheme: String,
    /// What it is.
    pub kind: VectorKind,
    /// The request's method.
    pub method: Method,
    /// The full URL that the provider called, where the scheme signs it.
    pub url: Option<String>,
    /// The headers as sent.
    pub headers: HeaderMap,
    /// The body's bytes.
    pub body: Bytes,
    /// The values of the options that the manifest requires and nothing else gives, in their order; then the
    /// active values of its first secret, any of which may match.
    pub secrets: Vec<String>,
    /// The value of the manifest's first public key.
    pub public_key: Option<String>,
    /// What is found at the URL of a certificate. Published ones have expired: neither that nor who vouches for
    /// them is held against it.
    pub cert_pem: Option<String>,
    /// The signature header's name, for a plugin that has it as its option `header`.
    pub sig_header: Option<String>,
    /// When to verify, in seconds since 1970; none: the tolerance is off.
    pub timestamp_now: Option<u64>,
    /// What must come of it.
    pub expect: Expectation,
    /// The id that must come out, where the delivery is valid.
    pub event_id: Option<String>,
    /// The body of the answer to a handshake.
    pub expected_response: Option<String>,
    /// Where it came to, if it was recorded.
    pub recorded: Option<RecordedTarget>,
}

/// Where a recorded delivery came to. `Debug` shows none of it, since a path may hold a token.
#[derive(Clone)]
pub struct RecordedTarget {
    /// Its path and query.
    pub target: String,
    /// The source of that path, once it is looked up.
    pub source: Option<Arc<ConfiguredSource>>,
}

impl fmt::Debug for RecordedTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Recorded(withheld)")
    }
}

/// A source as a configuration has it.
pub struct ConfiguredSource {
    /// What its plugin is told.
    pub setup: Arc<SourceSetup>,
    /// How old a signature may be.
    pub max_age: Duration,
    /// How far ahead a signature may be.
    pub max_future: Duration,
    /// The values of its first secret, for explanations.
    pub secrets: Vec<SecretValue>,
}

impl Vector {
    fn configured(&self) -> Option<&ConfiguredSource> {
        self.recorded.as_ref()?.source.as_deref()
    }
}

/// What a vector is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum VectorKind {
    /// An event's delivery.
    Webhook,
    /// A request that proves who listens at the URL, answered at once.
    Handshake,
}

/// What must come of a vector.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Expectation {
    /// It is authentic.
    Valid,
    /// It is refused.
    Invalid,
}

/// A vector as it is written.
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
                .map_err(|_| format!("`method` is {:?}", fields.method))?,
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
            recorded: fields.hookgate_target.map(recorded).transpose()?,
        })
    }
}

fn recorded(target: String) -> Result<RecordedTarget, &'static str> {
    let is_path = target.parse::<http::uri::PathAndQuery>().is_ok() && route(&target).is_some();
    let source = None;
    let recorded = is_path.then_some(RecordedTarget { target, source });
    recorded.ok_or("`hookgate_target` is no path like /in/TENANT/SOURCE")
}

fn body(fields: &RawVector) -> Result<Bytes, String> {
    match (&fields.body, &fields.body_base64, &fields.body_repeat) {
        (body, None, None) => Ok(body.clone().unwrap_or_default().into()),
        (None, Some(text), None) => BASE64
            .decode(text.as_bytes())
            .map(Bytes::from)
            .map_err(|error| format!("`body_base64`: {error}")),
        (None, None, Some(repeat)) => Ok(repeat.text.repeat(repeat.times).into()),
        _ => Err("it has more than one of `body`, `body_base64` and `body_repeat`".into()),
    }
}

/// An object's members in their order, a name any number of times.
#[derive(Default)]
struct OrderedMembers(Vec<(String, String)>);

impl OrderedMembers {
    fn to_map(&self) -> Result<HeaderMap, String> {
        let mut map = HeaderMap::new();
        for (name, value) in &self.0 {
            let header = HeaderName::from_bytes(name.as_bytes());
            let value = HeaderValue::from_bytes(value.as_bytes());
            let (Ok(header), Ok(value)) = (header, value) else {
                return Err(format!("the header {name:?} cannot be sent"));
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

/// How a generic plugin is set up: by `"<scheme>/<provider>"`, else by `"<scheme>"`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(transparent)]
pub struct OptionsFile(BTreeMap<String, VectorOptions>);

impl OptionsFile {
    fn find(&self, vector: &Vector) -> Option<&VectorOptions> {
        let of_provider = self
            .0
            .get(&format!("{}/{}", vector.scheme, vector.provider));
        of_provider.or_else(|| self.0.get(&vector.scheme))
    }
}

/// A source's setup, beside its secrets.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct VectorOptions {
    #[serde(default)]
    options: BTreeMap<String, serde_json::Value>,
    /// By the secret's name in the manifest.
    #[serde(default)]
    key_forms: BTreeMap<String, KeyForm>,
    /// What the provider's challenges are, where they are others than the plugin's.
    challenge: Option<ChallengeSpec>,
}

/// What came of vectors.
#[derive(Debug, Default)]
pub struct VectorReport {
    /// One for each vector that was run, in their order.
    pub lines: Vec<VectorResult>,
    /// How many vectors were not run, by scheme: the manifest does not name it.
    pub skipped: BTreeMap<String, usize>,
    /// How many were not run because they are another provider's than the preset's, or were recorded for another.
    pub of_others: usize,
}

impl VectorReport {
    /// Returns how many vectors came out as expected.
    pub fn passed(&self) -> usize {
        self.lines.iter().filter(|line| line.passed).count()
    }

    /// Returns how many did not.
    pub fn failed(&self) -> usize {
        self.lines.len() - self.passed()
    }

    /// Returns whether at least one vector was run, and all that were passed.
    pub fn is_success(&self) -> bool {
        !self.lines.is_empty() && self.failed() == 0
    }
}

/// What came of a vector.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VectorResult {
    /// Its place in the file, from 1.
    pub place: usize,
    /// Its scheme.
    pub scheme: String,
    /// Its provider.
    pub provider: String,
    /// Whether it came out as expected.
    pub passed: bool,
    /// What happened, and where it failed, what should have.
    pub what: String,
}

impl fmt::Display for VectorResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = if self.passed { "ok    " } else { "FAILED" };
        let Self {
            place,
            scheme,
            provider,
            what,
            ..
        } = self;
        write!(f, "{word} #{place} {scheme}/{provider}: {what}")
    }
}

/// Runs the vectors of the plugin's schemes, each against a source of its own.
pub fn run(plugin: &dyn Plugin, vectors: &[Vector], presets: &OptionsFile) -> VectorReport {
    run_of(None, plugin, vectors, presets)
}

/// Runs those of one provider, as a preset is for one; of all where none is named.
pub fn run_of(
    provider: Option<&str>,
    plugin: &dyn Plugin,
    vectors: &[Vector],
    presets: &OptionsFile,
) -> VectorReport {
    let mut report = VectorReport::default();
    for (index, vector) in vectors.iter().enumerate() {
        let own = vector.recorded.as_ref().map(|_| &*plugin.manifest().name);
        if own.or(provider).is_some_and(|it| it != vector.provider) {
            report.of_others += 1;
            continue;
        }
        if own.is_none() && !plugin.manifest().schemes.contains(&vector.scheme) {
            *report.skipped.entry(vector.scheme.clone()).or_default() += 1;
            continue;
        }
        let (passed, what) = match run_one(plugin, vector, presets) {
            Ok(what) => (true, what),
            Err(what) => (false, what),
        };
        report.lines.push(VectorResult {
            place: index + 1,
            scheme: vector.scheme.clone(),
            provider: vector.provider.clone(),
            passed,
            what,
        });
    }
    report
}

/// Returns the delivery of a vector, and the source that it is for; the error says why there is none.
pub fn source(
    plugin: &dyn Plugin,
    vector: &Vector,
    presets: &OptionsFile,
) -> Result<(Delivery, SourceSetup), String> {
    let preset = presets.find(vector);
    let setup = setup(plugin.manifest(), vector, preset, &mut Vec::new())?;
    Ok((delivery(vector), setup))
}

/// Returns what happened; as an error, where that is not what was expected.
fn run_one(plugin: &dyn Plugin, vector: &Vector, presets: &OptionsFile) -> Result<String, String> {
    let mut notes = Vec::new();
    let setup = any_setup(plugin.manifest(), vector, presets, &mut notes)?;
    let handled = plugin.handle(&Arc::new(delivery(vector)), &setup);
    let verdict = handled.map_err(|fault| fault.to_string())?.verdict;
    let verdict = hold_to_tolerance(vector, verdict);
    let what = [vec![describe(&verdict)], notes].concat().join("; ");
    match objection(vector, &verdict, plugin.manifest().batch) {
        None => Ok(what),
        Some(objection) => Err(format!("{what}; {objection}")),
    }
}

/// Returns the setup of the source that a vector was recorded for, or one that is made of the vector.
fn any_setup(
    manifest: &Manifest,
    vector: &Vector,
    presets: &OptionsFile,
    notes: &mut Vec<String>,
) -> Result<Arc<SourceSetup>, String> {
    match vector.configured() {
        Some(source) => Ok(Arc::clone(&source.setup)),
        None => setup(manifest, vector, presets.find(vector), notes).map(Arc::new),
    }
}

fn setup(
    manifest: &Manifest,
    vector: &Vector,
    preset: Option<&VectorOptions>,
    notes: &mut Vec<String>,
) -> Result<SourceSetup, String> {
    let mut options = options(manifest, vector, preset);
    // What a source must have beside its secrets, such as a public half of them, comes first among the vector's.
    let mut secrets = vector.secrets.iter();
    for spec in manifest.options.iter().filter(|spec| spec.required) {
        if !options.contains_key(&spec.name)
            && let Some(value) = secrets.next()
        {
            options.insert(spec.name.clone(), value.clone());
        }
    }
    let secrets = secrets.as_slice();
    for option in manifest
        .options
        .iter()
        .filter(|option| option.names_of.is_some())
    {
        let form = manifest
            .secrets
            .first()
            .map(|spec| spec.form)
            .unwrap_or_default();
        let names: Vec<_> = secrets
            .iter()
            .filter_map(|value| form.name_of(value.as_bytes()))
            .collect();
        if !names.is_empty() {
            options
                .entry(option.name.clone())
                .or_insert(names.join(" "));
        }
    }
    let keys = keyring(manifest, vector, secrets, preset, notes)?;
    let hosts = manifest.key_hosts.iter();
    let hosts = hosts.filter_map(|host| HostPattern::new(host)).collect();
    let remote = vector.cert_pem.as_ref().map(|pem| {
        RemoteKeys::of_certificate(pem.as_bytes(), hosts)
            .map_err(|error| format!("its certificate cannot be used: {error}"))
    });
    // Refused for its setup, an invalid delivery would pass without having been looked at.
    let mut required = manifest.options.iter().filter(|spec| spec.required);
    if let Some(spec) = required.find(|spec| !options.contains_key(&spec.name)) {
        return Err(format!(
            "its source has no option {:?}, which the manifest requires",
            spec.name
        ));
    }
    Ok(SourceSetup {
        label: format!("{}/{}", vector.scheme, vector.provider),
        keys,
        options,
        signed_body: manifest.signed_body,
        public_url: Some(address(vector).0.to_owned()),
        remote: remote.transpose()?,
        // Where challenges are signed, what could be one is no delivery.
        challenge: preset
            .and_then(|preset| preset.challenge.clone())
            .or_else(|| manifest.challenge.clone())
            .filter(|_| vector.kind == VectorKind::Handshake),
        lines: None,
        odd_secrets: Vec::new(),
    })
}

fn keyring(
    manifest: &Manifest,
    vector: &Vector,
    secrets: &[String],
    preset: Option<&VectorOptions>,
    notes: &mut Vec<String>,
) -> Result<Keyring, String> {
    let is_public = |spec: &&SecretSpec| spec.kind == SecretKind::PublicKey;
    let named = |spec: &SecretSpec| preset?.key_forms.get(&spec.name).copied();
    let form = |spec: &SecretSpec| named(spec).unwrap_or(spec.form);
    let missing = "the manifest has no secret for the vector's";
    let mut keys = manifest.keyring();
    for value in secrets {
        let spec = manifest.secrets.first().ok_or(missing)?;
        for one in form(spec).split(value.as_bytes()) {
            keys.add(&spec.name, key(form(spec), one, notes)?);
        }
        if let (Some(other), None) = (spec.other_form, named(spec))
            && let Ok(key) = Key::decode(other, value.as_bytes(), false)
        {
            keys.add(&spec.name, key);
        }
    }
    if let Some(value) = &vector.public_key {
        let spec = manifest.secrets.iter().find(is_public).ok_or(missing)?;
        let key = PublicKey::decode(form(spec), value.as_bytes(), spec.algorithm);
        let key = key.map_err(|error| format!("its public key is none: {error}"))?;
        keys.add_public(&spec.name, key);
    }
    Ok(keys)
}

fn key(form: KeyForm, value: &[u8], notes: &mut Vec<String>) -> Result<Key, String> {
    let decode = |value: &[u8], weak| Key::decode(form, value, weak);
    let key = match decode(value, false) {
        Err(error @ KeyError::TooShort { length }) => {
            notes.push(format!("its key of {length} bytes is weak"));
            decode(value, true).map_err(|_| error)
        }
        // No source can have it, but the delivery must be refused under any other as well.
        Err(KeyError::Empty) => {
            notes.push("another key stands in for its empty one".into());
            Key::decode(KeyForm::Sha256, b"a key that nothing is signed with", true)
        }
        key => key,
    };
    key.map_err(|error| format!("its secret is no key: {error}"))
}

fn options(
    manifest: &Manifest,
    vector: &Vector,
    preset: Option<&VectorOptions>,
) -> BTreeMap<String, String> {
    let text = |value: &serde_json::Value| match value {
        serde_json::Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let defaults = manifest.options.iter();
    let defaults =
        defaults.filter_map(|option| Some((option.name.clone(), option.default.clone()?)));
    let preset = preset.iter().flat_map(|preset| &preset.options);
    let preset = preset.map(|(name, value)| (name.clone(), text(value)));
    let mut options: BTreeMap<_, _> = defaults.chain(preset).collect();
    if let Some(header) = &vector.sig_header {
        options.insert("header".into(), header.clone());
    }
    options
}

fn delivery(vector: &Vector) -> Delivery {
    let (_, path, query) = address(vector);
    let query = query.map(|query| format!("?{query}")).unwrap_or_default();
    let recorded = vector.recorded.as_ref().map(|it| it.target.as_str());
    Delivery {
        id: uuid::Uuid::now_v7(),
        received_at: vector
            .timestamp_now
            .map_or(SOME_TIME_MS, |s| s.saturating_mul(1000)),
        method: vector.method.clone(),
        target: recorded.map_or_else(|| format!("{path}{query}"), String::from),
        rest: recorded.and_then(route).map_or("", |(_, rest)| rest).into(),
        headers: vector.headers.clone(),
        body: vector.body.clone(),
    }
}

/// Returns the URL without its query, its path, and the query.
fn address(vector: &Vector) -> (&str, &str, Option<&str>) {
    let url = vector.url.as_deref().unwrap_or(SOME_URL);
    let (base, query) = match url.split_once('?') {
        Some((base, query)) => (base, Some(query)),
        None => (url, None),
    };
    let host = base.find("://").map_or(0, |at| at + "://".len());
    let path = base[host..].find('/').map_or("/", |at| &base[host + at..]);
    (base, path, query)
}

/// Returns the verdict after the signed time was held against the vector's clock, as the pipeline does.
fn hold_to_tolerance(vector: &Vector, verdict: Verdict) -> Verdict {
    let (Verdict::Accept(event), Some(now)) = (&verdict, vector.timestamp_now) else {
        return verdict;
    };
    let now = now.saturating_mul(1000);
    let signed = event.signed_at.unwrap_or(now);
    let source = vector.configured();
    let (most, direction) = match signed > now {
        true => (source.map(|it| it.max_future), "ahead"),
        false => (source.map(|it| it.max_age), "ago"),
    };
    let away = Duration::from_millis(signed.abs_diff(now));
    if away <= most.unwrap_or(TOLERANCE) {
        return verdict;
    }
    let reason = format!("signed {} s {direction}", away.as_secs());
    Verdict::Reject(Rejection::new(RejectKind::Stale, reason))
}

fn describe(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Accept(Event { id: Some(id), .. }) => format!("accepted {id}"),
        Verdict::Accept(_) => "accepted, without an id".into(),
        Verdict::Respond(response) => format!("answered {} bytes", response.body.len()),
        Verdict::Reject(rejection) => {
            format!(
                "refused as {}: {}",
                rejection.kind.as_str(),
                rejection.reason
            )
        }
    }
}

/// Returns what is wrong with a verdict, if anything.
fn objection(vector: &Vector, verdict: &Verdict, is_batch: bool) -> Option<String> {
    match (vector.expect, verdict) {
        (Expectation::Invalid, Verdict::Reject(_)) => None,
        (Expectation::Invalid, _) => Some("it should have been refused".into()),
        (Expectation::Valid, Verdict::Reject(_)) => Some("it is valid".into()),
        (Expectation::Valid, Verdict::Accept(event)) => accept_objection(vector, event, is_batch),
        (Expectation::Valid, Verdict::Respond(response)) => respond_objection(vector, response),
    }
}

/// Returns whether ids fit: a batch's is made of all its items' ids, and a vector names one of them.
fn accept_objection(vector: &Vector, event: &Event, is_batch: bool) -> Option<String> {
    if vector.kind == VectorKind::Handshake {
        return Some("a handshake should have been answered".into());
    }
    let expected = vector.event_id.as_ref()?;
    let is_it =
        |id: &String| id == expected || (is_batch && id.split(',').any(|one| one == expected));
    (!event.id.as_ref().is_some_and(is_it)).then(|| format!("the id should have been {expected}"))
}

fn respond_objection(vector: &Vector, response: &Response) -> Option<String> {
    if let Some(id) = &vector.event_id {
        return Some(format!("the event {id} should have been accepted"));
    }
    let expected = vector.expected_response.as_ref()?;
    (response.body != expected.as_bytes())
        .then(|| format!("the answer should have been {expected}"))
}

#[cfg(test)]
mod tests;
