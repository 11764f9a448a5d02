//! Tests every shipped provider whose deliveries can be signed here against the real gateway. A retry must be a
//! duplicate, and the most similar other event for the same resource must be a new event.
//!
//! The tests do not depend on any signature scheme: each sample is signed by observing what its plugin verifies.
//! `gateway/tests/it/signed_fields.rs` tests what each signature covers.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use hookgate_plugin_host::crypto::Key;
use hookgate_plugin_host::delivery::EventPart;
use hookgate_plugin_host::manifest::{SecretKind, SignedTime};
use hookgate_plugin_host::sample::{self, SampleRequest, SampleValues};
use hookgate_plugin_host::{
    Manifest, Plugin as _, Sandbox, SandboxLimits, SourceSetup, WasmPlugin,
};
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_providers::registry::Registry;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::provider::{Connection, Response, Signed};
use serde_json::Value;

use crate::setup;

/// A secret that is valid as raw text, as hexadecimal and as base64.
const SECRET: &str = "00112233445566778899aabbccddeeff";

/// Returns the options that a provider needs in addition to its secret.
fn required_options(name: &str) -> &'static [(&'static str, &'static str)] {
    match name {
        "braintree" => &[("public_key", "a_public_key")],
        "pusher" => &[("key", "a_key")],
        _ => &[],
    }
}

/// A provider's plugin and the settings of a source that uses it.
struct Provider {
    plugin: Arc<WasmPlugin>,
    setup: Arc<SourceSetup>,
}

impl Provider {
    fn for_plugin(plugin: &Arc<WasmPlugin>) -> Self {
        let manifest = plugin.manifest();
        let mut keys = manifest.keyring();
        for spec in secrets(manifest) {
            let key = Key::decode(spec.form, SECRET.as_bytes(), false).unwrap();
            keys.add(&spec.name, key);
        }
        let defaults = manifest.options.iter();
        let defaults =
            defaults.filter_map(|option| Some((option.name.clone(), option.default.clone()?)));
        let configured_options = required_options(&manifest.name).iter();
        let configured_options =
            configured_options.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let setup = SourceSetup {
            keys,
            options: defaults
                .chain(configured_options)
                .collect::<BTreeMap<_, _>>(),
            public_url: Some(format!("https://hooks.example/in/acme/{}", manifest.name)),
            ..SourceSetup::default()
        };
        Self {
            plugin: Arc::clone(plugin),
            setup: Arc::new(setup),
        }
    }

    fn manifest(&self) -> &Manifest {
        self.plugin.manifest()
    }

    fn source(&self) -> String {
        let name = &self.manifest().name;
        let mut source = format!(
            "\n[tenants.acme.sources.{name}]\nplugin = \"{name}\"\n\
             public_url = \"https://hooks.example/in/acme/{name}\"\n"
        );
        for spec in secrets(self.manifest()) {
            writeln!(source, "secrets.{} = [\"env:ITS_SECRET\"]", spec.name).unwrap();
        }
        for (option, value) in required_options(name) {
            writeln!(source, "options.{option} = \"{value}\"").unwrap();
        }
        source
    }

    /// Signs the provider's sample event with this id and time, optionally with a different body. Returns `None` if
    /// only the provider can sign it.
    fn sign(&self, id: &str, now_ms: u64, body: Option<Bytes>) -> Option<SampleRequest> {
        let sample_values = SampleValues {
            path: format!("/in/acme/{}", self.manifest().name),
            id: id.to_owned(),
            now_ms,
            headers: Vec::new(),
            body,
        };
        sample::sign(&self.plugin, &self.setup, &sample_values).ok()
    }

    /// Returns whether the provider's ids distinguish two events that have the same content.
    fn has_distinct_event_ids(&self) -> bool {
        let manifest = self.manifest();
        if NONCE_ID_PROVIDERS.contains(&manifest.name.as_str()) {
            return false;
        }
        let sample = manifest.sample.as_ref().unwrap();
        let headers = sample.headers.iter().map(|(_, value)| value);
        let mut texts = headers.chain([&sample.target, &sample.body]);
        texts.any(|text| text.contains("{id}")) && !manifest.id_per_attempt
    }

    /// Builds the provider's retry of a delivery, by changing every value that varies between attempts and signing it
    /// as the provider would.
    fn retry(&self, first: &SampleRequest, id: &str, now_ms: u64) -> SampleRequest {
        if self.manifest().signed_time == Some(SignedTime::Event) {
            return first.clone();
        }
        let mut body = first.body.clone();
        if let Ok(json) = serde_json::from_slice::<Value>(&body) {
            let mut text = String::from_utf8_lossy(&body).into_owned();
            for at in &self.manifest().varying {
                // Replace the value in the text, so that the rest of the body stays byte for byte the same.
                if let (Some(value), Some((_, name))) = (json.pointer(at), at.rsplit_once('/')) {
                    let changed_member = format!("\"{name}\":{}", different_value(value));
                    text = text.replace(&format!("\"{name}\":{value}"), &changed_member);
                }
            }
            body = text.into();
        }
        // A delivery whose signature is inside the body is resent unchanged.
        self.sign(id, now_ms, Some(body))
            .unwrap_or_else(|| first.clone())
    }

    /// Returns deliveries of other events whose bodies differ from `first` in a single value, omitting any that cannot
    /// be signed.
    fn similar_deliveries(
        &self,
        first: &SampleRequest,
        id: &str,
        now_ms: u64,
    ) -> Vec<(String, SampleRequest)> {
        let Ok(json) = serde_json::from_slice::<Value>(&first.body) else {
            return Vec::new();
        };
        let mut leaves = Vec::new();
        collect_pointers(&json, "", &mut leaves);
        let varying = &self.manifest().varying;
        leaves.retain(|at| !varying.iter().any(|varying| pointer_covers(varying, at)));
        let sibling = |at: String| {
            let mut json = json.clone();
            let value = json.pointer_mut(&at)?;
            *value = different_value(value);
            let request = self.sign(id, now_ms, Some(json.to_string().into()))?;
            Some((at, request))
        };
        leaves.into_iter().filter_map(sibling).collect()
    }
}

fn secrets(
    manifest: &Manifest,
) -> impl Iterator<Item = &hookgate_plugin_host::manifest::SecretSpec> {
    let secret_specs = manifest.secrets.iter();
    secret_specs.filter(|spec| spec.kind != SecretKind::PublicKey)
}

/// Returns whether `pointer` refers to the value at `at` or to one of its ancestors. A `*` in the pointer matches any
/// element.
fn pointer_covers(pointer: &str, at: &str) -> bool {
    let mut parts = at.split('/');
    pointer.split('/').all(|expected| {
        parts
            .next()
            .is_some_and(|part| expected == "*" || expected == part)
    })
}

/// Returns a different value of the same JSON type.
fn different_value(value: &Value) -> Value {
    match value {
        Value::String(text) => format!("{text}1").into(),
        Value::Bool(value) => (!value).into(),
        Value::Number(number) => serde_json::from_str(&format!("1{number}")).unwrap(),
        other => other.clone(),
    }
}

/// Lists the pointers to all strings, numbers and booleans.
fn collect_pointers(json: &Value, at: &str, all: &mut Vec<String>) {
    match json {
        Value::Null => {}
        Value::Array(items) => {
            for (position, item) in items.iter().enumerate() {
                collect_pointers(item, &format!("{at}/{position}"), all);
            }
        }
        Value::Object(fields) => {
            for (name, value) in fields {
                let name = name.replace('~', "~0").replace('/', "~1");
                collect_pointers(value, &format!("{at}/{name}"), all);
            }
        }
        _ => all.push(at.to_owned()),
    }
}

fn to_signed(request: SampleRequest) -> Signed {
    let text = |value: &http::HeaderValue| value.to_str().unwrap().to_owned();
    let headers = request.headers.iter();
    Signed {
        method: request.method.to_string(),
        target: request.target,
        headers: headers
            .map(|(name, value)| (name.to_string(), text(value)))
            .collect(),
        body: request.body,
    }
}

fn all_providers() -> Vec<Provider> {
    let limits = SandboxLimits {
        cache: Some(setup::PLUGIN_CACHE.into()),
        ..SandboxLimits::default()
    };
    let sandbox = Sandbox::new(limits).unwrap();
    let registry = Registry::open(&sandbox, &gateway::plugins_directory()).unwrap();
    let plugins = registry.names().map(|name| registry.get(name).unwrap());
    let provider_plugins = plugins.filter(|plugin| !plugin.manifest().is_generic());
    provider_plugins.map(Provider::for_plugin).collect()
}

async fn gateway(providers: &[Provider]) -> (Gateway, tempfile::TempDir) {
    let directory = setup::directory();
    let sources: String = providers.iter().map(Provider::source).collect();
    std::fs::write(
        directory.path().join("hookgate.toml"),
        setup::base_config() + &sources,
    )
    .unwrap();
    let plugins = gateway::plugins_directory().canonicalize().unwrap();
    std::os::unix::fs::symlink(plugins, directory.path().join("plugins")).unwrap();
    let secret = [("ITS_SECRET", SECRET)];
    let gateway = Gateway::serve(directory.path(), &secret).await;
    (gateway, directory)
}

fn is_new(response: &Response) -> bool {
    response.is_success() && !response.duplicate
}

/// The providers that sign only some values of the body. Changing an unsigned value does not create a second event.
const PARTLY_SIGNING_PROVIDERS: [&str; 2] = ["adyen", "mailgun"];

/// The providers whose sample uses the id placeholder for a nonce, which differs for each attempt.
const NONCE_ID_PROVIDERS: [&str; 1] = ["sinch"];

#[tokio::test]
async fn every_providers_retry_is_a_duplicate_and_a_similar_event_is_not() {
    let mut providers = all_providers();
    providers.retain(|provider| provider.sign("evt_1", 1_700_000_000_000, None).is_some());
    let (gateway, _directory) = gateway(&providers).await;
    let mut connection = Connection::to(gateway.ingress);
    let mut failures = Vec::new();
    let mut retried_count = 0;
    let mut new_sibling_count = 0;
    for provider in &providers {
        let name = &provider.manifest().name;
        let now = SystemClock.wall_ms();
        let first_request = provider.sign("evt_1", now - 2000, None).unwrap();
        let response = connection.send(&to_signed(first_request.clone())).await;
        if !is_new(&response) {
            failures.push(format!("{name}: the first: {response:?}"));
            continue;
        }
        let retry = provider.retry(&first_request, "evt_1", now);
        let response = connection.send(&to_signed(retry)).await;
        if !response.is_success() || response.duplicate == provider.manifest().thin {
            failures.push(format!("{name}: the retry: {response:?}"));
        }
        retried_count += 1;
        let other_id_request = provider.sign("evt_2", now - 2000, None).unwrap();
        let other_id_request = provider
            .has_distinct_event_ids()
            .then_some(("id".to_owned(), other_id_request));
        let sibling_requests = provider.similar_deliveries(&first_request, "evt_2", now);
        for (at, sibling) in other_id_request.into_iter().chain(sibling_requests) {
            let response = connection.send(&to_signed(sibling)).await;
            // A rejection is acceptable here, because the changed value may have a meaning to the signature scheme or
            // the plugin.
            let is_deduplicated = response.is_success() && response.duplicate;
            if is_deduplicated && !PARTLY_SIGNING_PROVIDERS.contains(&name.as_str()) {
                failures.push(format!("{name}: {at}: {response:?}"));
            }
            new_sibling_count += usize::from(is_new(&response));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(
        retried_count >= 150 && new_sibling_count >= 400,
        "{retried_count} retries and {new_sibling_count} siblings"
    );
    gateway.terminate().await.unwrap();
}

/// Returns copies of a request with another query, path and method.
fn with_other_urls(request: &Signed) -> [Signed; 3] {
    let with = |method: &str, target: String| Signed {
        method: method.into(),
        target,
        ..request.clone()
    };
    let (path, query) = request
        .target
        .split_once('?')
        .unwrap_or((&request.target, ""));
    [
        with(&request.method, format!("{path}?{query}&n=1")),
        with(&request.method, format!("{path}/x?{query}")),
        with("PUT", request.target.clone()),
    ]
}

#[tokio::test]
async fn no_copy_of_a_request_with_a_signed_unique_id_and_body_is_a_new_event() {
    let mut providers = all_providers();
    providers.retain(|provider| {
        let (manifest, options) = (provider.manifest(), &provider.setup.options);
        let unsigned = manifest.unsigned_parts(options);
        let is_signed = !unsigned.contains(&EventPart::Id) && !unsigned.contains(&EventPart::Body);
        // GitLab's manifest describes its plain token, but its sample is signed.
        (is_signed || manifest.name == "gitlab")
            && manifest.has_unique_ids(options)
            && provider.has_distinct_event_ids()
            && provider.sign("evt_1", 1_700_000_000_000, None).is_some()
    });
    assert!(providers.len() >= 80, "{}", providers.len());
    let (gateway, _directory) = gateway(&providers).await;
    let mut failures = Vec::new();
    for provider in &providers {
        let request = to_signed(provider.sign("evt_1", SystemClock.wall_ms(), None).unwrap());
        assert!(is_new(&gateway.send(&request).await), "{request:?}");
        for copy in with_other_urls(&request) {
            if is_new(&gateway.send(&copy).await) {
                failures.push(format!("{} {}", copy.method, copy.target));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn another_type_in_a_header_is_another_event_unless_the_provider_has_unique_ids() {
    let type_header = |provider: &Provider| {
        let mut locators = provider.setup.options.get("type")?.split('|');
        locators.find_map(|locator| Some(locator.strip_prefix("header:")?.to_lowercase()))
    };
    let mut providers = all_providers();
    providers.retain(|provider| {
        type_header(provider).is_some()
            && !provider.manifest().thin
            && provider.sign("evt_1", 1_700_000_000_000, None).is_some()
    });
    assert!(providers.len() >= 15, "{}", providers.len());
    let (gateway, _directory) = gateway(&providers).await;
    for provider in &providers {
        let header = type_header(provider).unwrap();
        let mut request = to_signed(provider.sign("evt_1", SystemClock.wall_ms(), None).unwrap());
        let mut are_new = Vec::new();
        for event_type in ["opened", "closed", "closed"] {
            request.headers.retain(|(name, _)| *name != header);
            request.headers.push((header.clone(), event_type.into()));
            are_new.push(is_new(&gateway.send(&request).await));
        }
        let manifest = provider.manifest();
        assert_eq!(
            are_new,
            [true, !manifest.id_stable, false],
            "{}",
            manifest.name
        );
    }
    gateway.terminate().await.unwrap();
}

/// Builds a request from each queued message, as a reader of the queue or the history could, and changes its body.
#[tokio::test]
async fn no_providers_message_lets_its_reader_forge_an_event() {
    let mut providers = all_providers();
    providers.retain(|provider| provider.sign("evt_1", 1_700_000_000_000, None).is_some());
    let (gateway, _directory) = gateway(&providers).await;
    for provider in &providers {
        let request = provider.sign("evt_1", SystemClock.wall_ms(), None).unwrap();
        gateway.send(&to_signed(request)).await;
    }
    let events = gateway.queued_events().await;
    assert!(events.len() >= 200, "{}", events.len());
    for event in &events {
        let attribute = |name: &str| event["attributes"][name].as_str().unwrap();
        let context: Value = serde_json::from_str(attribute("hookgate")).unwrap();
        let text = |name: &str| context[name].as_str().unwrap_or_default();
        let request = Signed {
            method: context["method"].as_str().unwrap_or("POST").into(),
            target: format!("/in{}?{}", attribute("ce-source"), text("query")),
            headers: serde_json::from_value::<Vec<(String, String)>>(context["headers"].clone())
                .unwrap()
                .into_iter()
                .filter(|(name, _)| name != "content-length")
                .collect(),
            body: format!("{} ", event["body"].as_str().unwrap()).into(),
        };
        gateway.send(&request).await;
    }
    assert_eq!(
        sources_of(&gateway.queued_events().await),
        sources_of(&events)
    );
    gateway.terminate().await.unwrap();
}

fn sources_of(events: &[Value]) -> Vec<&str> {
    let sources = events.iter().map(|event| &event["attributes"]["ce-source"]);
    let mut sources: Vec<_> = sources.filter_map(Value::as_str).collect();
    sources.sort_unstable();
    sources
}
