//! Builds the source and the delivery that a test vector describes.

use std::collections::BTreeMap;
use std::sync::Arc;

use hookgate_listeners::route;
use hookgate_plugin_host::crypto::{Key, KeyError, KeyForm, Keyring, PublicKey};
use hookgate_plugin_host::delivery::Delivery;
use hookgate_plugin_host::keys::{HostPattern, RemoteKeys};
use hookgate_plugin_host::manifest::{SecretKind, SecretSpec};
use hookgate_plugin_host::{Manifest, SourceSetup};

use super::format::{OptionsFile, Vector, VectorKind, VectorOptions};

/// The arrival time for vectors without `timestamp_now`, as Unix time in milliseconds. The signature's age is not
/// checked for these vectors.
const DEFAULT_TIME_MS: u64 = 1_700_000_000_000;
/// The URL for vectors that do not specify one.
const DEFAULT_URL: &str = "https://example.test/";

/// Returns the setup of the configured source if the vector is a recording with one. Otherwise builds a setup from the
/// vector.
pub(super) fn setup_for_vector(
    manifest: &Manifest,
    vector: &Vector,
    presets: &OptionsFile,
    notes: &mut Vec<String>,
) -> Result<Arc<SourceSetup>, String> {
    match vector.configured_source() {
        Some(source) => Ok(Arc::clone(&source.setup)),
        None => setup(manifest, vector, presets.find(vector), notes).map(Arc::new),
    }
}

pub(super) fn setup(
    manifest: &Manifest,
    vector: &Vector,
    preset: Option<&VectorOptions>,
    notes: &mut Vec<String>,
) -> Result<SourceSetup, String> {
    let mut options = options(manifest, vector, preset);
    // The first entries of `secrets` supply required options that are still unset, such as the public half of a
    // credential.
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
        let key_form = manifest
            .secrets
            .first()
            .map(|spec| spec.form)
            .unwrap_or_default();
        let names: Vec<_> = secrets
            .iter()
            .filter_map(|value| key_form.name_of(value.as_bytes()))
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
        RemoteKeys::from_certificate(pem.as_bytes(), hosts)
            .map_err(|error| format!("the vector's certificate cannot be used: {error}"))
    });
    // Fail if a required option is missing. Otherwise an invalid vector would pass merely because the source is
    // misconfigured.
    let mut required = manifest.options.iter().filter(|spec| spec.required);
    if let Some(spec) = required.find(|spec| !options.contains_key(&spec.name)) {
        return Err(format!(
            "the vector's source has no option {:?}, which the manifest requires",
            spec.name
        ));
    }
    Ok(SourceSetup {
        max_body: None,
        label: format!("{}/{}", vector.scheme, vector.provider),
        keys,
        options,
        signed_body: manifest.signed_body,
        public_url: Some(split_url(vector).0.to_owned()),
        remote: remote.transpose()?,
        // Enable challenge signing only for handshakes, because it makes the host reject any delivery that could be a
        // challenge.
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
    let preset_key_form = |spec: &SecretSpec| preset?.key_forms.get(&spec.name).copied();
    let form = |spec: &SecretSpec| preset_key_form(spec).unwrap_or(spec.form);
    let undeclared_error =
        "the vector has a secret or public key that the manifest does not declare";
    let mut keys = manifest.keyring();
    for value in secrets {
        let spec = manifest.secrets.first().ok_or(undeclared_error)?;
        for one in form(spec).split(value.as_bytes()) {
            keys.add(&spec.name, decode_key(form(spec), one, notes)?);
        }
        if let (Some(other), None) = (spec.other_form, preset_key_form(spec))
            && let Ok(key) = Key::decode(other, value.as_bytes(), false)
        {
            keys.add(&spec.name, key);
        }
    }
    if let Some(value) = &vector.public_key {
        let spec = manifest
            .secrets
            .iter()
            .find(is_public)
            .ok_or(undeclared_error)?;
        let key = PublicKey::decode(form(spec), value.as_bytes(), spec.algorithm);
        let key = key.map_err(|error| format!("the vector's public key is invalid: {error}"))?;
        keys.add_public(&spec.name, key);
    }
    Ok(keys)
}

pub(super) fn decode_key(
    form: KeyForm,
    value: &[u8],
    notes: &mut Vec<String>,
) -> Result<Key, String> {
    let decode = |value: &[u8], weak| Key::decode(form, value, weak);
    let key = match decode(value, false) {
        Err(error @ KeyError::TooShort { length }) => {
            notes.push(format!("the key is weak ({length} bytes)"));
            decode(value, true).map_err(|_| error)
        }
        // A source cannot have an empty key. Substitute another key, under which the delivery must be rejected too.
        Err(KeyError::Empty) => {
            notes.push("the empty key was replaced with another key".into());
            Key::decode(KeyForm::Sha256, b"a key that nothing is signed with", true)
        }
        key => key,
    };
    key.map_err(|error| format!("the vector's secret is not a valid key: {error}"))
}

pub(super) fn options(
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

pub(super) fn delivery(vector: &Vector) -> Delivery {
    let (_, path, query) = split_url(vector);
    let query = query.map(|query| format!("?{query}")).unwrap_or_default();
    let recorded = vector.recorded.as_ref().map(|it| it.target.as_str());
    Delivery {
        id: uuid::Uuid::now_v7(),
        received_at: vector
            .timestamp_now
            .map_or(DEFAULT_TIME_MS, |s| s.saturating_mul(1000)),
        method: vector.method.clone(),
        target: recorded.map_or_else(|| format!("{path}{query}"), String::from),
        rest: recorded.and_then(route).map_or("", |(_, rest)| rest).into(),
        headers: vector.headers.clone(),
        body: vector.body.clone(),
    }
}

/// Returns the vector's URL without the query, the URL's path, and the query.
fn split_url(vector: &Vector) -> (&str, &str, Option<&str>) {
    let url = vector.url.as_deref().unwrap_or(DEFAULT_URL);
    let (base, query) = match url.split_once('?') {
        Some((base, query)) => (base, Some(query)),
        None => (url, None),
    };
    let host = base.find("://").map_or(0, |at| at + "://".len());
    let path = base[host..].find('/').map_or("/", |at| &base[host + at..]);
    (base, path, query)
}
