//! Turns the published example signatures in `plugins/*/vectors.json` into gateway sources and deliveries to those
//! sources.
//!
//! The examples' timestamps are years old, so the sources accept any age, except for examples that are invalid because
//! of their age. Many examples were published without the headers that carry event ids, so the sources identify events
//! by content.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::Path;

use bytes::Bytes;
use serde_json::Value;

use crate::provider::{Response, Signed};

/// A published example signature, with the source configuration and the delivery that test it.
#[allow(
    clippy::struct_excessive_bools,
    reason = "each flag is an independent property of a delivery"
)]
pub struct Published {
    /// The name of the plugin.
    pub plugin: String,
    /// The example's title, as `scheme/provider`.
    pub title: String,
    /// Whether the delivery must be accepted.
    pub valid: bool,
    /// Whether the source accepts signatures of any age.
    pub any_age: bool,
    /// Whether the delivery is an event rather than a handshake.
    pub is_event: bool,
    /// The request to send.
    pub delivery: Signed,
    /// The source's part of the configuration.
    pub config: String,
}

impl Published {
    /// Returns whether `response` is the expected response to this example.
    #[must_use]
    pub fn is_expected(&self, response: &Response) -> bool {
        match self.valid {
            true => response.is_success(),
            // This example's options describe a digest without a secret, which anyone could forge, so the source serves
            // no deliveries.
            false if self.title.ends_with("/example-plain-without-secret") => {
                response.status == 503
            }
            false => [400, 401, 405, 415].contains(&response.status),
        }
    }
}

/// The tenant that the sources belong to.
const TENANT: &str = "published";

/// The plugins whose vectors are tested only in the plugin host. Their tokens expired long ago and the real binary's
/// clock cannot be set, or their certificates would have to be fetched from the provider.
const HOST_ONLY_PLUGINS: [&str; 4] = ["aws-sns", "jwt", "messagebird", "paypal"];

/// Returns the names of the plugins that have test vectors, sorted.
pub fn plugins(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        if entry.path().join("vectors.json").exists()
            && !HOST_ONLY_PLUGINS.iter().any(|no| name == *no)
        {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    names.sort();
    Ok(names)
}

/// Loads all test vectors of a plugin and writes their secrets to the directory `secrets`, which must be next to the
/// configuration file.
pub fn load(plugins: &Path, plugin: &str, secrets: &Path) -> io::Result<Vec<Published>> {
    let read_json = |name: &str| -> io::Result<Value> {
        let text = fs::read(plugins.join(plugin).join(name))?;
        serde_json::from_slice(&text).map_err(io::Error::other)
    };
    let vectors = read_json("vectors.json")?;
    let manifest = read_json("manifest.json")?;
    let options = read_json("options.json").unwrap_or_default();
    let vectors = vectors.as_array().cloned().unwrap_or_default();
    let publish = |(n, vector): (usize, &Value)| -> io::Result<Published> {
        let source = format!("{plugin}-{n}");
        let secrets = write_secrets(&manifest, vector, &source, secrets)?;
        let is_old = is_expired(vector, &vectors);
        Ok(build_published_case(
            plugin, &source, vector, is_old, &options, &secrets,
        ))
    };
    vectors.iter().enumerate().map(publish).collect()
}

/// Returns whether a vector is invalid because of its age. Either its notes say so, or the same signature is valid at
/// another time.
fn is_expired(vector: &Value, all: &[Value]) -> bool {
    if text(vector, "expect") == "valid" {
        return false;
    }
    let message = ["old", "in the place of", "tolerance", "later", "5 min"];
    let is_same_request = |other: &Value| {
        let parts = ["headers", "body", "secrets", "url"];
        text(other, "expect") == "valid" && parts.iter().all(|part| other[part] == vector[part])
    };
    message
        .iter()
        .any(|word| text(vector, "notes").contains(word))
        || all.iter().any(is_same_request)
}

fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value[key].as_str().unwrap_or_default()
}

/// Writes a vector's secrets to files, and returns the configuration lines that refer to them.
fn write_secrets(
    manifest: &Value,
    vector: &Value,
    source: &str,
    directory: &Path,
) -> io::Result<String> {
    fs::create_dir_all(directory)?;
    let mut lines = String::new();
    let public = vector["public_key"].as_str().map(|key| vec![key]);
    let secrets = vector["secrets"].as_array().into_iter().flatten();
    let secrets = secrets.filter_map(Value::as_str).collect();
    for (name, values) in [
        (secret_name(manifest, false), secrets),
        (secret_name(manifest, true), public.unwrap_or_default()),
    ] {
        let mut files = Vec::new();
        for (n, value) in values.into_iter().enumerate() {
            let file = format!("{source}-{name}-{n}");
            // The gateway rejects empty keys. The vectors with an empty key also have a malformed header, so any key
            // gives the same result.
            let value = if value.is_empty() { "stand-in" } else { value };
            fs::write(directory.join(&file), value)?;
            files.push(format!("\"file:secrets/{file}\""));
        }
        if !files.is_empty() {
            let _ = writeln!(lines, "secrets.{name} = [{}]", files.join(", "));
        }
    }
    // Add the other secrets that the manifest requires, even though this delivery does not use them.
    let secret_names = [secret_name(manifest, false), secret_name(manifest, true)];
    for other in manifest["secrets"].as_array().into_iter().flatten() {
        let name = text(other, "name");
        if other["required"] != false
            && !secret_names.iter().any(|secret_names| secret_names == name)
        {
            fs::write(directory.join("other"), "a secret that is not needed")?;
            let _ = writeln!(lines, "secrets.{name} = [\"file:secrets/other\"]");
        }
    }
    Ok(lines)
}

/// Returns the name of the manifest's first public key if `is_public` is set, and otherwise the name of its first `mac`
/// or `token` secret.
fn secret_name(manifest: &Value, is_public: bool) -> String {
    let secret_specs = manifest["secrets"].as_array().into_iter().flatten();
    let mut matching_specs =
        secret_specs.filter(|secret| (text(secret, "kind") == "public-key") == is_public);
    let first_name = matching_specs
        .next()
        .map(|secret| text(secret, "name").to_owned());
    first_name.unwrap_or_else(|| if is_public { "public_key" } else { "secret" }.into())
}

fn build_published_case(
    plugin: &str,
    source: &str,
    vector: &Value,
    is_old: bool,
    options: &Value,
    secrets: &str,
) -> Published {
    let scheme = text(vector, "scheme");
    let provider = text(vector, "provider");
    let entry = [format!("{scheme}/{provider}"), scheme.to_owned()];
    let entry = entry
        .iter()
        .map(|key| &options[key.as_str()])
        .find(|entry| !entry.is_null());
    // A vector signed in the future is valid at its own timestamp, but is rejected by this machine's clock.
    let is_ahead = text(vector, "notes").contains("far in the future");
    let valid = text(vector, "expect") == "valid" && !is_ahead;
    let any_age = !is_old;
    // If the provider's challenges have different limits than the plugin's defaults, only the provider's preset
    // responds to them.
    let uses_preset = entry.is_some_and(|entry| !entry["challenge"].is_null());
    let plugin_name = if uses_preset { provider } else { plugin };
    let (url, query) = split_url(text(vector, "url"));
    let mut config = format!("[tenants.{TENANT}.sources.{source}]\nplugin = \"{plugin_name}\"\n");
    config.push_str(secrets);
    let _ = writeln!(config, "allow_weak_key = true\nno_event_id = \"hash\"");
    if matches!(plugin_name, "hmac" | "jwt" | "signature" | "token") {
        config.push_str("repeat = \"duplicate\"\n");
    }
    // Enable challenge signing only for handshake vectors, because it rejects any delivery that could be a challenge.
    if text(vector, "kind") == "handshake" {
        config.push_str("sign_challenges = true\n");
    }
    if any_age {
        let _ = writeln!(config, "max_age = \"100years\"");
    }
    let url = if url.is_empty() {
        "https://example.test/"
    } else {
        url
    };
    let _ = writeln!(config, "public_url = {url:?}");
    let header = vector["sig_header"]
        .as_str()
        .map(|header| ("header", header));
    let configured_options = entry
        .and_then(|entry| entry["options"].as_object())
        .into_iter()
        .flatten();
    let configured_options =
        configured_options.map(|(name, value)| (name.as_str(), value.as_str().unwrap_or_default()));
    let configured_options: Vec<_> = configured_options
        .filter(|_| !uses_preset)
        .filter(|(name, _)| header.is_none() || *name != "header")
        .collect();
    for (name, value) in configured_options
        .into_iter()
        .chain(header.filter(|_| entry.is_some()))
    {
        // The plugin's `max_age` option applies in addition to the source's limit, so raise it too.
        let value = if name == "max_age" && any_age {
            "3153600000"
        } else {
            value
        };
        let _ = writeln!(config, "options.{name} = {value:?}");
    }
    let forms = entry
        .and_then(|entry| entry["key_forms"].as_object())
        .into_iter()
        .flatten();
    for (name, form) in forms {
        let _ = writeln!(config, "key_forms.{name} = {form}");
    }
    let is_event = text(vector, "kind") != "handshake";
    Published {
        is_event,
        plugin: plugin.to_owned(),
        title: format!("{scheme}/{provider}"),
        valid,
        any_age,
        delivery: delivery(source, vector, query),
        config,
    }
}

fn split_url(url: &str) -> (&str, &str) {
    url.find('?').map_or((url, ""), |at| url.split_at(at))
}

fn delivery(source: &str, vector: &Value, query: &str) -> Signed {
    let headers = vector["headers"].as_object().into_iter().flatten();
    let to_owned = |(name, value): (&String, &Value)| {
        (name.clone(), value.as_str().unwrap_or_default().to_owned())
    };
    Signed {
        method: vector["method"].as_str().unwrap_or("POST").to_owned(),
        target: format!("/in/{TENANT}/{source}{query}"),
        headers: headers.map(to_owned).collect(),
        body: body(vector),
    }
}

fn body(vector: &Value) -> Bytes {
    if let Some(base64) = vector["body_base64"].as_str() {
        return data_encoding::BASE64
            .decode(base64.as_bytes())
            .unwrap_or_default()
            .into();
    }
    let repeat = &vector["body_repeat"];
    if let Some(times) = repeat["times"].as_u64() {
        let times = usize::try_from(times).unwrap_or_default();
        return text(repeat, "text").repeat(times).into();
    }
    text(vector, "body").to_owned().into()
}
