//! Generates `docs/reference/worker.md`, and tests that the stored page is current.

use std::path::Path;

use hookgate_config::reference;

const SOURCE: &str = concat!(
    include_str!("file.rs"),
    include_str!("file/credentials.rs"),
    include_str!("file/destination.rs"),
    include_str!("file/history.rs"),
    include_str!("file/kafka.rs"),
    include_str!("file/reshape.rs"),
    include_str!("file/payloads.rs")
);

/// The TOML tables of the file, each with the name of the struct that it is deserialized into.
const TABLES: [(&str, &str); 21] = [
    ("[queue]", "Queue"),
    ("[retry]", "Retry"),
    ("[destinations.NAME]", "Destination"),
    ("[destinations.NAME.basic_auth]", "BasicAuth"),
    ("[destinations.NAME.oauth2]", "OAuth2"),
    ("[destinations.NAME.merge]", "Merge"),
    ("[destinations.NAME.kafka]", "KafkaTable"),
    ("[destinations.NAME.refetch]", "RefetchTable"),
    ("[destinations.NAME.template]", "TemplateTable"),
    ("[[routes]]", "Route"),
    ("[tenants.TENANT]", "Tenant"),
    ("[databases.NAME]", "Database"),
    ("[horizon]", "Horizon"),
    ("[queue.separate.NAME]", "SeparateQueue"),
    ("[parking]", "Parking"),
    ("[history]", "History"),
    ("[payloads]", "Payloads"),
    ("[outbox]", "Outbox"),
    ("[admin]", "Admin"),
    ("[aws]", "Aws"),
    ("[reload]", "Reload"),
];

const INTRO: &str = "\
# Configuration of the worker

<!-- Generated from the doc comments in consumer/src/config/file.rs and file/. After changing them, run:
     UPDATE=1 make test FILTER=config::reference -->

These sections configure the worker that `hookgate serve` runs from [`hookgate.toml`](configuration.md), or a separate
`hookgate-worker`. That program reads `worker.toml`, the file given with `--config`, or an environment variable with
`--config env:NAME`. Run either program's `check` command to validate the configuration.

- `[worker]` exists only in `hookgate.toml`. `[queue]`, `[outbox]`, `[admin]`, `[aws]` and `[reload]`, as described here,
  exist only in `worker.toml`. All other sections are the same in both files.
- Unknown keys are errors.
- Durations and sizes are strings with a unit, such as `\"500ms\"`, `\"1m\"` or `\"64MiB\"`.
- Relative paths are resolved against the file's directory, or against the working directory with `--config env:NAME`.
- Secrets are never written inline. Use a secret reference: `\"env:NAME\"`, `\"file:PATH\"`, `\"secretsmanager:NAME\"` or
  `\"ssm:NAME\"`.

[Delivering events](../guides/destinations.md), [HTTP destinations](../guides/destinations.md) and
[PostgreSQL](../guides/postgres.md) explain how to use these settings. This is a complete `worker.toml`:

```toml
[queue]
url = \"https://sqs.eu-west-1.amazonaws.com/123456789012/hookgate.fifo\"

[destinations.billing]
url = \"https://billing.example.com/events\"

[[routes]]
source = \"stripe\"
to = [\"billing\"]
```
";

#[test]
fn the_stored_reference_is_current() {
    // These tables are listed as keys and also have separate sections.
    let tables = [
        "Option<Merge>",
        "Option<Box<KafkaTable>>",
        "Option<Box<RefetchTable>>",
        "Option<Box<TemplateTable>>",
        "TransformOptions",
        "Option<BasicAuth>",
        "Option<OAuth2>",
        "BTreeMap<String, Destination>",
        "BTreeMap<String, SeparateQueue>",
    ];
    let lists = SOURCE
        .replace("Vec<StatusEntry>", "Vec<toml::Value>")
        .replace("Vec<Route>", "Vec<toml::Value>");
    let source = tables
        .iter()
        .fold(lists, |source, name| source.replace(name, "toml::Table"));
    let (all, mut page) = (reference::sections(&source), INTRO.to_owned());
    for (heading, name) in TABLES.into_iter().chain([("[worker]", "WorkerTable")]) {
        let section = &all[name];
        reference::write_section(
            &mut page,
            heading,
            &section.documentation,
            &section.keys,
            &["RequestMode", "ClientAuthentication"],
        );
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/worker.md");
    reference::assert_current(&path, &page);
}

#[test]
fn every_key_is_in_the_reference_with_its_default() {
    let (all, example) = (
        reference::sections(SOURCE),
        reference::first_example(INTRO).unwrap(),
    );
    for (table, name) in TABLES {
        let keys = &all[name].keys;
        for key in keys {
            let has_default = ["Default", "Required"]
                .iter()
                .any(|word| key.documentation.contains(word));
            assert!(has_default, "{table} {key:?}");
        }
        let heading = table.replace("destinations.NAME]", "destinations.billing]");
        let with_unknown_key = match example.contains(&heading) {
            true => example.replacen(&format!("{heading}\n"), &format!("{heading}\nx = 1\n"), 1),
            false => format!("{example}\n{table}\nx = 1\n"),
        };
        let error = toml::from_str::<super::File>(&with_unknown_key)
            .err()
            .unwrap()
            .to_string();
        let documented: Vec<_> = keys.iter().map(|key| key.name.as_str()).collect();
        assert_eq!(reference::expected_keys(&error), documented, "{table}");
    }
}

#[test]
fn the_introductions_example_is_a_configuration() {
    super::tests::loaded(reference::first_example(INTRO).unwrap(), &[]).unwrap();
}
