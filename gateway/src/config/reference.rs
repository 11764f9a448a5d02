//! Generates `docs/reference/configuration.md`, and tests that the stored page is current.

use std::collections::BTreeMap;
use std::path::Path;

use hookgate_config::reference::{self, Key, Section};

const SOURCE: &str = concat!(
    include_str!("file.rs"),
    include_str!("store.rs"),
    include_str!("queue.rs"),
    include_str!("aws.rs"),
    include_str!("limits.rs"),
    include_str!("api.rs"),
    include_str!("sso.rs"),
    include_str!("tls_sections.rs")
);

const INTRO: &str = "\
# Configuration

<!-- Generated from the comments in gateway/src/config/*.rs. After changing them, run:
     UPDATE=1 make test FILTER=config::reference -->

This page describes the sections of `hookgate.toml` that receive and queue events. The sections that deliver them, such as
`[destinations]`, `[[routes]]` and `[worker]`, are in the [worker's reference](worker.md), and so are `[history]` and `[payloads]`.

Hookgate is configured with one TOML file. Unknown keys are errors. Durations and sizes are strings with a unit, such as
`\"300s\"`, `\"5m\"`, `\"15days\"`, `\"512KiB\"` or `\"1MiB\"`. A bare number is an error. Relative paths are resolved against the
file's directory. `hookgate check` reports all problems in one run.

If a file is inconvenient, as in a container, `--config env:NAME` reads the same text from the environment variable `NAME`, and
`--config s3://BUCKET/KEY` reads it from S3. In both cases, relative paths are resolved against the working directory. Wherever a
secret can be given as `\"file:PATH\"`, it can also be stored in Secrets Manager or Parameter Store. See
[Configuration and secrets from AWS](../operations/aws.md#configuration-and-secrets-from-aws).

```toml
[tenants.acme.sources.github]
plugin = \"github\"
secrets.secret = [\"env:GITHUB_WEBHOOK_SECRET\"]
```
";

/// The types that are written as strings.
const ENUMS: [&str; 13] = [
    "ForwardedHeader",
    "StoreKind",
    "QueueKind",
    "Ordering",
    "NoEventId",
    "SameIdPolicy",
    "RepeatPolicy",
    "InFlightPolicy",
    "ClaimOutage",
    "OverloadPolicy",
    "Redelivery",
    "SignedBody",
    "LimitsFrom",
];

/// Appends the section that the struct `name` represents, and then its subsections.
fn section(page: &mut String, all: &BTreeMap<String, Section>, path: &str, name: &str) {
    let this = &all[name];
    let subsection = |key: &Key| {
        let values = key.rust_type.strip_prefix("BTreeMap<String, ");
        let values = values.map(|values| values.trim_start_matches("Box<").trim_end_matches('>'));
        let placeholder = values.map_or(String::new(), |values| {
            format!(".{}", values.to_uppercase())
        });
        let name = values.unwrap_or(&key.rust_type);
        all.contains_key(name)
            .then(|| (format!("{}{placeholder}", key.name), name.to_owned()))
    };
    let keys: Vec<_> = this
        .keys
        .iter()
        // The worker's tables are on its own page.
        .filter(|key| subsection(key).is_none() && !key.rust_type.contains("tables::"))
        .collect();
    if !keys.is_empty() {
        reference::write_section(
            page,
            &format!("[{path}]"),
            &this.documentation,
            keys,
            &ENUMS,
        );
    }
    for (key, name) in this.keys.iter().filter_map(subsection) {
        let dot = if path.is_empty() { "" } else { "." };
        section(page, all, &format!("{path}{dot}{key}"), &name);
    }
}

#[test]
fn the_stored_reference_is_current() {
    let mut page = INTRO.to_owned();
    section(&mut page, &reference::sections(SOURCE), "", "Config");
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/configuration.md");
    reference::assert_current(&path, &page);
}

#[test]
fn every_key_is_in_the_reference_and_documented() {
    let all = reference::sections(SOURCE);
    let keys = || all.values().flat_map(|section| &section.keys);
    for key in keys() {
        assert!(
            key.documentation.ends_with('.'),
            "{} is not documented",
            key.name
        );
    }
    for text in [
        "x = 1",
        "[server]\nx = 1",
        "[plugins]\nx = 1",
        "[store]\nx = 1",
        "[store.redis]\nx = 1",
        "[queue]\nx = 1",
        "[queue.sqs]\nx = 1",
        "[queue.pressure]\nx = 1",
        "[aws]\nx = 1",
        "[limits]\nx = 1",
        "[api]\nx = 1",
        "[api.sso]\nx = 1",
        "[queue.sqs.separate.a]\nx = 1",
        "[tenants.a.sources.s]\nx = 1",
    ] {
        let error = toml::from_str::<super::Config>(text)
            .err()
            .unwrap()
            .to_string();
        let expected = reference::expected_keys(&error);
        assert!(!expected.is_empty(), "{error}");
        for name in expected {
            assert!(
                keys().any(|key| key.name == name),
                "{name} is missing from the reference"
            );
        }
    }
}

#[test]
fn the_introductions_example_is_a_configuration() {
    toml::from_str::<super::Config>(reference::first_example(INTRO).unwrap()).unwrap();
}
