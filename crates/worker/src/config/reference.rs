//! Tests that the worker's keys are documented. The gateway generates `docs/reference/configuration.md` from them.

use hookgate_config::reference;

const REFERENCE_PAGE: &str = include_str!("../../../../docs/reference/configuration.md");

/// Returns the reference's example of a `worker.toml`.
fn worker_example() -> &'static str {
    let (_, part) = REFERENCE_PAGE
        .split_once("## Keys of `worker.toml` only")
        .unwrap();
    reference::first_example(part).unwrap()
}

#[test]
fn every_key_is_in_the_reference_with_its_default() {
    let example = worker_example();
    let worker_part = &REFERENCE_PAGE[REFERENCE_PAGE.find("## `[destinations.NAME]`").unwrap()..];
    for section in worker_part.split("## `").skip(1) {
        let (table, text) = section.split_once('`').unwrap();
        // Only `hookgate.toml` has this table.
        if table == "[worker]" {
            continue;
        }
        let mut documented_keys = Vec::new();
        for row in text.lines().filter_map(|line| line.strip_prefix("| `")) {
            assert!(
                row.contains("Default") || row.contains("Required"),
                "{table} {row}"
            );
            documented_keys.extend(row.split('`').next());
        }
        let heading = table.replace("destinations.NAME]", "destinations.billing]");
        let with_unknown_key = if example.contains(&heading) {
            example.replacen(&format!("{heading}\n"), &format!("{heading}\nx = 1\n"), 1)
        } else {
            format!("{example}\n{table}\nx = 1\n")
        };
        let error = toml::from_str::<super::File>(&with_unknown_key)
            .err()
            .unwrap()
            .to_string();
        assert_eq!(reference::expected_keys(&error), documented_keys, "{table}");
    }
}

#[test]
fn the_example_in_the_reference_is_a_valid_configuration() {
    super::tests::load_text(worker_example(), &[]).unwrap();
}
