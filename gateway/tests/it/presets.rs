//! Tests every preset. Its sample delivery must be accepted with its id, and a modified sample must be rejected. If the
//! provider has published example signatures, they must verify with only the preset's options.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};

use hookgate_plugin_host::crypto::{Key, KeyForm, PublicKey};
use hookgate_plugin_host::delivery::{Delivery, Verdict};
use hookgate_plugin_host::grammar::Grammar;
use hookgate_plugin_host::manifest::{Evidence, OptionSpec, SecretKind};
use hookgate_plugin_host::sample::{self, SampleError, SampleRequest, SampleValues};
use hookgate_plugin_host::{Plugin, Sandbox, SandboxLimits, SourceSetup, TrialResult, WasmPlugin};
use hookgate_plugin_tools::vectors::{self, Expectation, OptionsFile, Vector};
use hookgate_providers::registry::Registry;
use http::{HeaderName, HeaderValue};

use crate::plugins::{built_plugins_directory, workspace};

const NOW_MS: u64 = 1_760_000_000_000;
/// A secret that is valid as raw text, as hexadecimal and as base64.
const SECRET: &[u8] = b"00112233445566778899aabbccddeeff";

/// The registry of shipped plugins and their presets.
pub(crate) static SHIPPED: LazyLock<Registry> = LazyLock::new(|| {
    let sandbox = Box::leak(Box::new(Sandbox::new(SandboxLimits::default()).unwrap()));
    let registry = Registry::open(sandbox, &built_plugins_directory()).unwrap();
    let load_errors: Vec<_> = registry.rejected.iter().map(ToString::to_string).collect();
    assert!(
        load_errors.is_empty(),
        "{load_errors:?}\nhint: run `make plugins`"
    );
    registry
});

/// Returns the directories of the plugins that have presets.
fn plugins_with_presets() -> Vec<PathBuf> {
    let directories = std::fs::read_dir(workspace().join("plugins")).unwrap();
    let directories = directories.map(|entry| entry.unwrap().path());
    directories
        .filter(|directory| directory.join("presets").is_dir())
        .collect()
}

/// Maps the name of each preset in the source tree to its plugin. Every one of these presets must be shipped.
fn presets() -> BTreeMap<String, String> {
    let files = plugins_with_presets()
        .into_iter()
        .flat_map(|at| std::fs::read_dir(at.join("presets")).unwrap());
    let preset = |file: std::io::Result<std::fs::DirEntry>| {
        let path = file.unwrap().path();
        let json: serde_json::Value =
            serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        assert_eq!(json["name"], *name, "the file is named like the provider");
        (name, json["of"].as_str().unwrap().to_owned())
    };
    files.map(preset).collect()
}

fn names() -> BTreeSet<String> {
    presets().into_keys().collect()
}

pub(crate) fn shipped_plugin(name: &str) -> &'static WasmPlugin {
    SHIPPED
        .get(name)
        .unwrap_or_else(|| panic!("{name} is not shipped: run `make plugins`"))
}

#[test]
fn the_binary_embeds_every_provider_and_reads_its_manifest_without_compiling() {
    let directories = std::fs::read_dir(workspace().join("plugins")).unwrap();
    let plugins = directories.map(Result::unwrap);
    let plugins = plugins.filter(|entry| entry.path().join("manifest.json").is_file());
    let mut names_in_tree = names();
    names_in_tree.extend(plugins.map(|entry| entry.file_name().into_string().unwrap()));
    let embedded_names =
        hookgate_providers::shipped::all().map(|shipped| shipped.name().to_owned());
    assert_eq!(embedded_names.collect::<BTreeSet<_>>(), names_in_tree);
    let manifests = Registry::default().manifests();
    assert!(
        manifests
            .iter()
            .map(|manifest| &manifest.name)
            .eq(&names_in_tree)
    );
    for manifest in &manifests {
        let compiled_manifest = shipped_plugin(&manifest.name).manifest();
        assert_eq!(format!("{manifest:?}"), format!("{compiled_manifest:?}"));
    }
}

/// Returns the settings of a source for this provider that configures only its secret.
pub(crate) fn setup(plugin: &WasmPlugin) -> Arc<SourceSetup> {
    let manifest = plugin.manifest();
    let mut keys = manifest.keyring();
    for spec in manifest
        .secrets
        .iter()
        .filter(|spec| spec.kind != SecretKind::PublicKey)
    {
        keys.add(&spec.name, Key::decode(spec.form, SECRET, false).unwrap());
    }
    let options = manifest.options.iter();
    let options = options.filter_map(|option| Some((option.name.clone(), option.default.clone()?)));
    Arc::new(SourceSetup {
        keys,
        options: options.collect::<BTreeMap<_, _>>(),
        public_url: Some("https://hooks.example/in/acme/orders".into()),
        signed_body: manifest.signed_body,
        ..SourceSetup::default()
    })
}

fn signed_sample(
    plugin: &WasmPlugin,
    setup: &Arc<SourceSetup>,
) -> Result<SampleRequest, SampleError> {
    sample::sign(plugin, setup, &sample_values())
}

pub(crate) fn sample_values() -> SampleValues {
    SampleValues {
        path: "/in/acme/orders".into(),
        id: "evt_of_the_tests".into(),
        now_ms: NOW_MS,
        headers: Vec::new(),
        body: None,
    }
}

pub(crate) fn verdict(
    plugin: &WasmPlugin,
    setup: &Arc<SourceSetup>,
    request: SampleRequest,
) -> Verdict {
    let call_result = plugin.handle(&Arc::new(delivery(request)), setup);
    call_result.unwrap().verdict
}

pub(crate) fn delivery(request: SampleRequest) -> Delivery {
    Delivery {
        id: uuid::Uuid::nil(),
        received_at: NOW_MS,
        method: request.method,
        target: request.target,
        rest: String::new(),
        headers: request.headers,
        body: request.body,
    }
}

/// Returns whether the scheme signs the body, so that a modified body is rejected. Token schemes sign nothing.
fn covers_body(base_plugin: &str, setup: &SourceSetup) -> bool {
    let signed = setup.options.get("signed").map_or("{body}", String::as_str);
    !["token", "jwt", "microsoft-graph"].contains(&base_plugin) && signed.contains("{body")
}

#[test]
fn every_presets_sample_is_accepted_with_its_id_and_a_changed_one_rejected() {
    let mut accepted_count = 0;
    let mut unsigned_plugins = BTreeSet::new();
    for (name, base_plugin) in presets() {
        let plugin = shipped_plugin(&name);
        let setup = setup(plugin);
        let request = match signed_sample(plugin, &setup) {
            Ok(request) => request,
            // Only the provider has these certificates. The plugin's vectors and the `jose` tests use test certificates
            // instead.
            Err(SampleError::PublicKey(key, _)) if key == "x5c" => continue,
            // Only the provider can sign this sample. It is tested below with published or self-made signatures.
            Err(SampleError::PublicKey(..) | SampleError::Token(_) | SampleError::NoSecret(_)) => {
                unsigned_plugins.insert(name);
                continue;
            }
            // The public keys are fetched, and only the provider has the signing keys.
            Err(_) if !plugin.manifest().key_hosts.is_empty() => continue,
            Err(error) => panic!("{name}: {error}"),
        };
        let mut changed_request = request.clone();
        let Verdict::Accept(event) = verdict(plugin, &setup, request) else {
            panic!("{name}: its own sample is refused")
        };
        let has_id = setup.options.contains_key("id") || plugin.manifest().every_delivery_has_id;
        assert!(!has_id || event.id.is_some(), "{name}: {event:?}");
        if covers_body(&base_plugin, &setup) {
            let mut body = changed_request.body.to_vec();
            body.insert(1, b' ');
            changed_request.body = body.into();
            let changed_verdict = verdict(plugin, &setup, changed_request);
            assert!(
                matches!(changed_verdict, Verdict::Reject(_)),
                "{name}: {changed_verdict:?}"
            );
        } else {
            // The body is not signed, so check that the request is rejected by a source without this secret instead.
            let mut other_key_setup = Arc::into_inner(self::setup(plugin)).unwrap();
            other_key_setup.keys = plugin.manifest().keyring();
            let changed_verdict = verdict(plugin, &Arc::new(other_key_setup), changed_request);
            assert!(
                matches!(changed_verdict, Verdict::Reject(_)),
                "{name}: {changed_verdict:?}"
            );
        }
        accepted_count += 1;
    }
    assert!(accepted_count >= 120, "{accepted_count}");
    let provider_vectors = vectors_by_name();
    for name in unsigned_plugins {
        let expected: BTreeSet<_> = provider_vectors
            .get(&name)
            .into_iter()
            .flatten()
            .map(|v| v.expect == Expectation::Valid)
            .collect();
        assert_eq!(
            expected.len(),
            2,
            "{name} needs a valid and an invalid signature in its plugin's vectors"
        );
    }
}

/// Returns variants of the request in which the signature header is damaged in ways that can happen in transit.
fn damaged_variants(
    request: &SampleRequest,
    header: &HeaderName,
) -> Vec<(&'static str, SampleRequest)> {
    let valid_signature = request.headers[header].clone();
    let request_with = |values: &[&[u8]]| {
        let mut request = request.clone();
        request.headers.remove(header);
        for value in values {
            request
                .headers
                .append(header.clone(), HeaderValue::from_bytes(value).unwrap());
        }
        request
    };
    let mut truncated_signature = valid_signature.as_bytes().to_vec();
    truncated_signature.pop();
    vec![
        ("missing", request_with(&[])),
        ("empty", request_with(&[b""])),
        ("junk", request_with(&[b"=,;v1= t=,,{}"])),
        ("not UTF-8", request_with(&[b"\xff\xfe\xfd"])),
        (
            "without its last character",
            request_with(&[&truncated_signature]),
        ),
        (
            "good, then another",
            request_with(&[valid_signature.as_bytes(), b"junk"]),
        ),
        (
            "another, then good",
            request_with(&[b"junk", valid_signature.as_bytes()]),
        ),
        (
            "ten thousand elements",
            request_with(&[&b"a=b,".repeat(5_000)]),
        ),
    ]
}

#[test]
fn every_provider_rejects_a_signature_that_is_missing_empty_doubled_or_malformed() {
    let mut tried_count = 0;
    for name in SHIPPED.names() {
        let plugin = shipped_plugin(name);
        let setup = setup(plugin);
        let Ok(request) = signed_sample(plugin, &setup) else {
            continue;
        };
        let header = plugin.manifest().signature_header(&setup.options);
        let header = header.and_then(|header| HeaderName::try_from(header).ok());
        // Some providers put the signature in the body instead of a header.
        let Some(header) = header.filter(|header| request.headers.contains_key(header)) else {
            continue;
        };
        for (description, request) in damaged_variants(&request, &header) {
            match verdict(plugin, &setup, request) {
                Verdict::Reject(rejected) => {
                    assert!(
                        !rejected.reason.is_empty(),
                        "{name}, {description}: no reason"
                    );
                }
                // A request without any signature may be a handshake, which is fine because it creates no event.
                Verdict::Respond(_)
                    if ["missing", "empty"].contains(&description)
                        && plugin.manifest().handshake.is_some() => {}
                // If the scheme allows several signature lists, one match is enough, whether the lists are in one
                // header line or two.
                Verdict::Accept(_)
                    if description.contains("good")
                        && setup.options.contains_key("list_separator") => {}
                other => panic!("{name} takes a signature that is {description}: {other:?}"),
            }
        }
        tried_count += 1;
    }
    assert!(tried_count >= 110, "{tried_count}");
}

/// Each body is signed correctly, so any rejection is due to its content. No plugin may trap.
#[test]
fn no_provider_fails_on_bodies_that_are_empty_deep_or_not_text() {
    let deeply_nested = [b"[".repeat(50_000), b"]".repeat(50_000)].concat();
    let bodies: [&[u8]; 5] = [b"", b"\xff\x00\xfe{", b"{", b"null", &deeply_nested];
    for name in SHIPPED.names() {
        let plugin = shipped_plugin(name);
        let setup = setup(plugin);
        for body in bodies {
            let mut values = sample_values();
            values.body = Some(body.to_vec().into());
            if let Err(SampleError::Fault(fault)) = sample::sign(plugin, &setup, &values) {
                panic!("{name}, {} bytes: {fault}", body.len());
            }
        }
    }
}

/// Returns the test vectors of the plugins that have presets, grouped by preset name.
pub(crate) fn vectors_by_name() -> BTreeMap<String, Vec<Vector>> {
    // The vectors use different names for some providers.
    let provider_name = |name: &str| match name {
        "bitbucket-server" | "atlassian-jira-bitbucket" => "bitbucket".to_owned(),
        "adyen" => "adyen-platform".to_owned(),
        "convoy-simple-sha256-hex" => "convoy".to_owned(),
        "convoy-adv-sha256-hex" => "convoy-advanced".to_owned(),
        "sinch-sms" => "sinch".to_owned(),
        "worldline-connect" => "worldline".to_owned(),
        name => name.to_owned(),
    };
    let mut vectors_by_provider = BTreeMap::<_, Vec<_>>::new();
    for directory in plugins_with_presets() {
        for vector in vectors::read(&directory.join("vectors.json")).unwrap() {
            vectors_by_provider
                .entry(provider_name(&vector.provider))
                .or_default()
                .push(vector);
        }
    }
    vectors_by_provider
}

#[test]
fn published_signatures_verify_by_the_presets_options_alone() {
    let mut verified_plugins = BTreeSet::new();
    let published = published_sources();
    // One Paddle vector is invalid only under the age limit of Paddle's libraries, which is stricter than the preset's.
    // TikTok Shop includes each source's own app key in the signed content.
    let strict_options = r#"{"paddle-billing":{"options":{"max_age":"5"}},
                     "hmac-sha256-hex/tiktok-shop":{"options":{"constant":"abcdef"}}}"#;
    let strict_options: OptionsFile = serde_json::from_str(strict_options).unwrap();
    let names = names();
    let vectors = vectors_by_name()
        .into_iter()
        .filter(|(name, _)| names.contains(name));
    for (name, vector) in
        vectors.flat_map(|(name, all)| all.into_iter().map(move |v| (name.clone(), v)))
    {
        let plugin = shipped_plugin(&name);
        let report = vectors::run(plugin, std::slice::from_ref(&vector), &strict_options);
        let lines: Vec<_> = report.lines.iter().map(ToString::to_string).collect();
        assert!(
            report.is_success() && report.passed() == 1,
            "{name}: {lines:?}"
        );
        if published.contains(&vector.provider) {
            verified_plugins.insert(name);
        }
    }
    for name in names {
        let declares_published =
            shipped_plugin(&name).manifest().evidence == Some(Evidence::PublishedSignatures);
        assert_eq!(
            declares_published,
            verified_plugins.contains(&name),
            "{name}: what its evidence is"
        );
    }
}

/// Returns the providers for which at least one signature was published by a third party.
fn published_sources() -> BTreeSet<String> {
    let read_vectors = |directory: PathBuf| -> Vec<serde_json::Value> {
        serde_json::from_slice(&std::fs::read(directory.join("vectors.json")).unwrap()).unwrap()
    };
    let vectors = plugins_with_presets().into_iter().flat_map(read_vectors);
    let published_vectors = vectors.filter(|vector| vector["provenance"] != "self-made");
    published_vectors
        .map(|vector| vector["provider"].as_str().unwrap().to_owned())
        .collect()
}

/// Checks the rows of `docs/reference/providers.md`. Set `UPDATE=1` to regenerate them.
#[test]
fn the_provider_list_is_generated_from_the_manifests() {
    let path = workspace().join("docs/reference/providers.md");
    let stored_page = std::fs::read_to_string(&path).unwrap();
    let mut page = stored_page[..stored_page.find("| [`").unwrap()].to_owned();
    for name in SHIPPED.names() {
        let manifest = shipped_plugin(name).manifest();
        let evidence = manifest.evidence.map_or("set by options", Evidence::name);
        let checked_date = manifest.checked.as_deref().unwrap_or_default();
        let secrets = manifest.secrets.iter().map(|spec| {
            if spec.required {
                format!("`{}`", spec.name)
            } else {
                format!("(`{}`)", spec.name)
            }
        });
        let settings = [
            (manifest.needs_public_url, "`public_url`"),
            (!manifest.key_hosts.is_empty(), "`key_hosts`"),
        ];
        let settings = settings
            .into_iter()
            .filter(|setting| setting.0)
            .map(|setting| setting.1.into());
        let options = manifest.options.iter().filter(|option| {
            let guards = option.guards.is_some() && option.guards_with.is_empty();
            option.default.is_none() && (option.required || guards)
        });
        let options = options.map(|option| format!("`options.{}`", option.name));
        let requirements = secrets
            .chain(options)
            .chain(settings)
            .collect::<Vec<_>>()
            .join(", ");
        let documentation = &manifest.documentation;
        // An unescaped `|` would end the table cell.
        let scheme = manifest.scheme().replace('|', "\\|");
        let schemes = scheme + if manifest.batch { " (batch)" } else { "" };
        let retries = manifest
            .describe_retries()
            .unwrap_or_else(|| "unknown".into());
        let handshake = manifest.handshake.as_deref().unwrap_or_default();
        let key = manifest
            .default_ordering_key()
            .unwrap_or_else(|| panic!("{name} does not declare its ordering key"));
        let key = if key.contains(':') || key.starts_with('/') {
            format!("`{}`", key.replace('|', "` or `"))
        } else {
            key.to_owned()
        };
        writeln!(
            page,
            "| [`{name}`]({documentation}) | {schemes} | {evidence} | {checked_date} | {requirements} | {} | {} | {retries} | {handshake} | {key} |",
            manifest.identity(),
            manifest.unsigned_part_names().join(", ")
        )
        .unwrap();
    }
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    let stored_page = std::fs::read_to_string(&path).unwrap();
    assert!(
        stored_page == page,
        "docs/reference/providers.md is out of date: run this test with UPDATE=1"
    );
}

/// A manifest that claims evidence must give the date on which it was checked. A claim that was never checked against a
/// source is not evidence.
#[test]
fn all_provider_evidence_has_the_date_it_was_checked() {
    for name in SHIPPED.names() {
        let manifest = shipped_plugin(name).manifest();
        let is_known = manifest
            .evidence
            .is_some_and(|known| ![Evidence::Reported, Evidence::Experimental].contains(&known));
        assert_eq!(is_known, manifest.checked.is_some(), "{name}");
    }
}

/// Without a grammar, a typo in an option would not be noticed until the first real delivery.
#[test]
fn every_shipped_option_has_a_grammar_and_every_default_matches_it() {
    let mut options = 0;
    for name in SHIPPED.names() {
        let plugin = SHIPPED.get(name).unwrap();
        let json = &plugin.manifest().options;
        for option in json {
            let grammar = &option.grammar;
            let option_label = format!("{name}: {}", option.name);
            assert!(
                !matches!(grammar, Grammar::Unknown(_)),
                "{option_label}: {grammar:?}"
            );
            let default = option.default.as_deref().unwrap_or_default();
            assert_eq!(
                grammar.check(default),
                Ok(()),
                "{option_label}: {default:?}"
            );
            options += 1;
        }
    }
    assert!(options > 1000, "{options} options were looked at");
    for directory in std::fs::read_dir(workspace().join("plugins")).unwrap() {
        let manifest = directory.unwrap().path().join("manifest.json");
        let Ok(text) = std::fs::read(manifest) else {
            continue;
        };
        let json: serde_json::Value = serde_json::from_slice(&text).unwrap();
        for option in json["options"].as_array().into_iter().flatten() {
            let option_label = format!("{}: {}", json["name"], option["name"]);
            assert!(
                !option["grammar"].is_null(),
                "{option_label} has no grammar"
            );
        }
    }
}

/// The plugin rejects each of these values as bad configuration. The host must detect them first, so that no delivery
/// fails because of them.
#[test]
fn options_that_a_generic_plugin_rejects_also_fail_its_grammar() {
    let invalid_options = [
        ("hmac", "algorithm", "hmac-sha265"),
        ("hmac", "encoding", "hexx"),
        ("hmac", "header", "query:"),
        ("hmac", "header", "signature:v1"),
        ("hmac", "separator", ",,"),
        ("hmac", "signed", "{timstamp}.{body}"),
        ("hmac", "signed", "{body"),
        ("hmac", "timestamp", "headr:foo"),
        ("hmac", "timestamp_unit", "sec"),
        ("hmac", "max_age", "5m"),
        ("hmac", "id", "jsn:/id"),
        ("hmac", "id", "json:/a+json:"),
        ("hmac", "challenge_signed", "yes"),
        ("hmac", "challenge_if", "jsn:/type=ping"),
        ("hmac", "challenge_if", "method"),
        ("hmac", "challenge_if", "!json"),
        ("hmac", "answer_encoding", "b64"),
        ("signature", "algorithm", "ed25518"),
        ("token", "encoding", "hex"),
        ("token", "token", "header"),
        ("jwt", "algorithms", "RS257"),
        ("jwt", "timestamp", "header:X-Time"),
    ];
    for (name, option, value) in invalid_options {
        let plugin = SHIPPED.get(name).unwrap();
        let manifest = plugin.manifest();
        let spec = manifest.options.iter().find(|o| o.name == option).unwrap();
        assert!(
            spec.grammar.check(value).is_err(),
            "{name}: {option} = {value:?}"
        );
        let setup = SourceSetup {
            label: "/acme/orders".into(),
            keys: manifest.keyring(),
            options: [
                ("header", "X-Signature"),
                ("token", "header:X-Token"),
                ("algorithms", "RS256"),
                (
                    "algorithm",
                    if name == "hmac" {
                        "hmac-sha256"
                    } else {
                        "ed25519"
                    },
                ),
                (option, value),
            ]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
            ..SourceSetup::default()
        };
        let trial_result = plugin.run_trial(&setup.into());
        match trial_result {
            TrialResult::Misconfigured(description) => {
                assert!(
                    description.starts_with(option),
                    "{name}: {option}: {description}"
                );
            }
            // The `token` plugin reads this option only when a request contains a token.
            TrialResult::Unknown if name == "token" && option == "encoding" => {}
            other => panic!("{name}: {option} = {value:?}: {other:?}"),
        }
    }
}

/// Returns Ed25519, ECDSA P-256 and RSA public keys.
fn public_keys() -> Vec<PublicKey> {
    let fixtures_json = include_str!("../../../crates/plugin/host/src/crypto/signatures.json");
    let fixtures: Vec<serde_json::Value> = serde_json::from_str(fixtures_json).unwrap();
    let texts = fixtures
        .iter()
        .map(|one| one["key"].as_str().unwrap().as_bytes());
    let keys = texts.map(|text| PublicKey::decode(KeyForm::Base64, text, None).unwrap());
    keys.collect()
}

/// A source that configures only its secrets must never be reported as misconfigured.
#[test]
fn the_trial_run_of_every_shipped_plugin_passes_or_is_inconclusive() {
    let mut passed_count = 0;
    let mut unknown_plugins = Vec::new();
    for name in SHIPPED.names() {
        let plugin = shipped_plugin(name);
        let mut setup = Arc::into_inner(setup(plugin)).unwrap();
        setup.label = "/acme/orders".into();
        let secrets = plugin.manifest().secrets.iter();
        for spec in secrets.filter(|spec| spec.kind == SecretKind::PublicKey) {
            for key in public_keys() {
                setup.keys.add_public(&spec.name, key);
            }
        }
        let is_missing_required = |o: &&OptionSpec| {
            (o.required || o.guards.is_some()) && !setup.options.contains_key(&o.name)
        };
        if plugin
            .manifest()
            .options
            .iter()
            .any(|option| is_missing_required(&option))
        {
            continue;
        }
        match plugin.run_trial(&Arc::new(setup)) {
            TrialResult::Passed => passed_count += 1,
            TrialResult::Unknown => unknown_plugins.push(name),
            wrong => panic!("{name}: {wrong:?}"),
        }
    }
    assert!(
        passed_count > 150,
        "{passed_count} fit, and of these nothing is known: {unknown_plugins:?}"
    );
}
