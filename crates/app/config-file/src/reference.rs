//! Generates `docs/reference/configuration.md`, and tests that the stored page is current.

use std::collections::BTreeMap;
use std::path::Path;

use hookgate_config::reference::{self, Key, Section};

const GATEWAY_SOURCE_CODE: &str = concat!(
    include_str!("file.rs"),
    include_str!("store.rs"),
    include_str!("queue.rs"),
    include_str!("queue/postgres.rs"),
    include_str!("aws.rs"),
    include_str!("../../../base/config/src/schema/limits.rs"),
    include_str!("../../../base/config/src/schema/source.rs"),
    include_str!("../../../base/config/src/schema/recover.rs"),
    include_str!("api.rs"),
    include_str!("sso.rs"),
    include_str!("tls_sections.rs")
);

const WORKER_SOURCE_CODE: &str = concat!(
    include_str!("worker/file.rs"),
    include_str!("../../../base/config/src/schema/credentials.rs"),
    include_str!("../../../base/config/src/schema/destination.rs"),
    include_str!("worker/file/history.rs"),
    include_str!("../../../base/config/src/schema/kafka.rs"),
    include_str!("../../../base/config/src/schema/merge.rs"),
    include_str!("../../../base/config/src/schema/reshape.rs"),
    include_str!("../../../base/config/src/schema/route.rs"),
    include_str!("worker/file/payloads.rs"),
    include_str!("worker/relay/file.rs")
);

/// The worker's tables in `hookgate.toml`, each with the name of its struct in [`WORKER_SOURCE_CODE`].
const WORKER_TABLES: [(&str, &str); 16] = [
    ("[destinations.NAME]", "Destination"),
    ("[destinations.NAME.basic_auth]", "BasicAuthTable"),
    ("[destinations.NAME.oauth2]", "OAuth2"),
    ("[destinations.NAME.merge]", "Merge"),
    ("[destinations.NAME.kafka]", "KafkaTable"),
    ("[destinations.NAME.refetch]", "RefetchTable"),
    ("[destinations.NAME.template]", "TemplateTable"),
    ("[[routes]]", "Route"),
    ("[tenants.TENANT]", "Tenant"),
    ("[worker]", "WorkerTable"),
    ("[retry]", "Retry"),
    ("[databases.NAME]", "Database"),
    ("[horizon]", "Horizon"),
    ("[parking]", "Parking"),
    ("[history]", "History"),
    ("[payloads]", "Payloads"),
];

/// The tables of a relay's file that `hookgate.toml` lacks, or has with other keys.
const RELAY_TABLES: [(&str, &str); 4] = [
    ("[outbox]", "Outbox"),
    ("[admin]", "Admin"),
    ("[aws]", "Aws"),
    ("[reload]", "Reload"),
];

const INTRO: &str = "\
# Configuration

<!-- Generated from the comments in the crates config, config-file and worker. After changing them, run:
     UPDATE=1 make test FILTER=reference:: -->

Hookgate is configured with one TOML file, `hookgate.toml`. Unknown keys are errors. Durations and sizes are strings with a unit, such as
`\"300s\"`, `\"5m\"`, `\"15days\"`, `\"512KiB\"` or `\"1MiB\"`. A bare number is an error. So is the unit `M`: write `m` for minutes,
or `months`. `check` warns of a retention under an hour. Relative paths are resolved against the
file's directory. `hookgate check` reports all problems in one run.

If a file is inconvenient, as in a container, `--config env:NAME` reads the same text from the environment variable `NAME`, and
`--config s3://BUCKET/KEY` reads it from S3. In both cases, relative paths are resolved against the working directory.

Secrets are never written inline. Use a secret reference: `\"env:NAME\"`, `\"file:PATH\"`, `\"secretsmanager:NAME\"` or `\"ssm:NAME\"`. See
[Configuration and secrets from AWS](../operations/aws.md#configuration-and-secrets-from-aws).

```toml
[tenants.acme.sources.github]
plugin = \"github\"
secrets.secret = [\"env:GITHUB_WEBHOOK_SECRET\"]
```
";

const RELAY_INTRO: &str = "
## Keys of `relay.toml`

[The outbox relay](../guides/postgres.md#the-outbox) reads `relay.toml`, or the file or `env:NAME` given with `--config`. That file has
the sections below, and `[destinations.NAME]`, `[retry]`, `[databases.NAME]` and `[horizon]` as above. This is a complete example:

```toml
[outbox]
database = \"shop\"

[databases.shop]
url = \"postgres://shop@localhost/shop\"

[destinations.billing]
url = \"https://billing.example.com/events\"
```
";

/// The types that are written as strings.
const STRING_ENUMS: [&str; 14] = [
    "LimitScope",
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
fn append_section(page: &mut String, all: &BTreeMap<String, Section>, path: &str, name: &str) {
    let this_section = &all[name];
    let subsection_of = |key: &Key| {
        let values = key.rust_type.strip_prefix("BTreeMap<String, ");
        let values = values.map(|values| values.trim_start_matches("Box<").trim_end_matches('>'));
        let placeholder = values.map_or(String::new(), |values| {
            format!(".{}", values.to_uppercase())
        });
        let name = values.unwrap_or(&key.rust_type);
        all.contains_key(name)
            .then(|| (format!("{}{placeholder}", key.name), name.to_owned()))
    };
    let keys: Vec<_> = this_section
        .keys
        .iter()
        // The worker's tables are written by `worker_sections`.
        .filter(|key| !key.rust_type.contains("tables::") && !key.rust_type.contains("schema::"))
        .filter(|key| subsection_of(key).is_none())
        .collect();
    if !keys.is_empty() {
        reference::write_section(
            page,
            &format!("[{path}]"),
            &this_section.documentation,
            keys,
            &STRING_ENUMS,
        );
    }
    for (key, name) in this_section.keys.iter().filter_map(subsection_of) {
        let dot = if path.is_empty() { "" } else { "." };
        append_section(page, all, &format!("{path}{dot}{key}"), &name);
    }
}

/// Returns the sections of the given tables of the worker.
fn worker_sections(headings: &[(&str, &str)]) -> String {
    // These tables are listed as keys and also have separate sections.
    let tables = [
        "Option<Merge>",
        "Option<Box<KafkaTable>>",
        "Option<Box<RefetchTable>>",
        "Option<Box<TemplateTable>>",
        "TransformTable",
        "Option<BasicAuthTable>",
        "Option<OAuth2>",
        "BTreeMap<String, Destination>",
    ];
    let source_without_lists = WORKER_SOURCE_CODE
        .replace("Vec<StatusEntry>", "Vec<toml::Value>")
        .replace("Vec<Route>", "Vec<toml::Value>");
    let source = tables.iter().fold(source_without_lists, |source, name| {
        source.replace(name, "toml::Table")
    });
    let all_sections = reference::sections(&source);
    let mut markdown = String::new();
    for &(heading, name) in headings {
        reference::write_section(
            &mut markdown,
            heading,
            &all_sections[name].documentation,
            &all_sections[name].keys,
            &["Unmatched", "RequestMode", "ClientAuthentication"],
        );
    }
    markdown
}

/// Returns links to the sections of `part`, without their subsections.
fn section_links(part: &str) -> String {
    let mut links = Vec::new();
    let mut parent: Option<String> = None;
    for heading in part.lines().filter_map(|line| line.strip_prefix("## ")) {
        let path = heading.trim_matches(['`', '[', ']']);
        if parent
            .as_ref()
            .is_none_or(|prefix| !path.starts_with(prefix))
        {
            let anchor = path.replace('.', "").to_lowercase();
            links.push(format!("[{heading}](#{anchor})"));
            parent = Some(format!("{path}."));
        }
    }
    links.join(", ")
}

#[test]
fn the_stored_reference_is_current() {
    let mut gateway_reference = String::new();
    append_section(
        &mut gateway_reference,
        &reference::sections(GATEWAY_SOURCE_CODE),
        "",
        "Config",
    );
    let worker_reference = worker_sections(&WORKER_TABLES);
    let relay_reference = worker_sections(&RELAY_TABLES).replace("\n## ", "\n### ");
    let page = format!(
        "{INTRO}\n\
         - Receiving and queueing: {}\n\
         - Delivering and storing: {}\n\
         - [Keys of `relay.toml`](#keys-of-relaytoml)\n\
         {gateway_reference}{worker_reference}{RELAY_INTRO}{relay_reference}",
        section_links(&gateway_reference),
        section_links(&worker_reference),
    );
    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/configuration.md");
    reference::assert_current(&path, &page);
}

#[test]
fn every_table_of_the_worker_is_in_the_reference() {
    let mut unlisted_sections = reference::sections(WORKER_SOURCE_CODE);
    for (_, name) in WORKER_TABLES.into_iter().chain(RELAY_TABLES) {
        unlisted_sections.remove(name);
    }
    let non_table_types = [
        "ApiUse",
        "DeclaredDestination<'a>",
        "ParsedSections",
        "RelayFile",
    ];
    assert_eq!(
        unlisted_sections.into_keys().collect::<Vec<_>>(),
        non_table_types
    );
}

#[test]
fn every_key_is_in_the_reference_and_documented() {
    let all_sections = reference::sections(GATEWAY_SOURCE_CODE);
    let keys = || all_sections.values().flat_map(|section| &section.keys);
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
