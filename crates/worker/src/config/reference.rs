//! Tests that the worker's keys are documented. The gateway generates `docs/reference/configuration.md` from them.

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

/// Returns the reference's example of a `worker.toml`.
fn worker_example() -> &'static str {
    let page = include_str!("../../../../docs/reference/configuration.md");
    let (_, part) = page.split_once("## Keys of `worker.toml` only").unwrap();
    reference::first_example(part).unwrap()
}

#[test]
fn every_key_is_in_the_reference_with_its_default() {
    let all = reference::sections(SOURCE);
    let example = worker_example();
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
fn the_references_example_is_a_configuration() {
    super::tests::loaded(worker_example(), &[]).unwrap();
}
