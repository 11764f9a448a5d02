//! Tests that the worker's keys are documented. The gateway generates `docs/reference/configuration.md` from them.

use hookgate_config::reference;

use super::file::{ParsedSections, Payloads};
use super::relay::file::RelayFile;

const REFERENCE_PAGE: &str = include_str!("../../../../../docs/reference/configuration.md");

const RELAY_HEADING: &str = "## Keys of `relay.toml`";

#[test]
fn every_key_is_in_the_reference_with_its_default() {
    let relay_part = REFERENCE_PAGE.split_once(RELAY_HEADING).unwrap().1;
    let worker_part = &REFERENCE_PAGE[REFERENCE_PAGE.find("## `[destinations.NAME]`").unwrap()..];
    for section in worker_part.split("## `").skip(1) {
        let (table, text) = section.split_once('`').unwrap();
        let mut documented_keys = Vec::new();
        for row in text.lines().filter_map(|line| line.strip_prefix("| `")) {
            assert!(
                row.contains("Default") || row.contains("Required"),
                "{table} {row}"
            );
            documented_keys.extend(row.split('`').next());
        }
        let with_unknown_key = format!("{table}\nx = 1\n");
        let error = if relay_part.contains(&format!("### `{table}`")) {
            toml::from_str::<RelayFile>(&with_unknown_key).err()
        } else if table == "[payloads]" {
            toml::from_str::<Payloads>("x = 1").err()
        } else {
            toml::from_str::<ParsedSections>(&with_unknown_key).err()
        };
        let error = error.unwrap().to_string();
        assert_eq!(reference::expected_keys(&error), documented_keys, "{table}");
    }
}

#[test]
fn the_example_in_the_reference_is_a_valid_configuration() {
    let relay_part = REFERENCE_PAGE.split_once(RELAY_HEADING).unwrap().1;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, reference::first_example(relay_part).unwrap()).unwrap();
    super::relay::load(file.path(), true).unwrap();
}
