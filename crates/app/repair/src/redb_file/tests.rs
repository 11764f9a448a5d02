//! Damages each page of files that earlier releases have written. These tests also notice a change of redb's format.

use std::fs;

use redb::ReadableTableMetadata as _;

use super::*;

fn fixture(path: &str) -> Vec<u8> {
    fs::read(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../../../tests/compatibility")
            .join(path),
    )
    .unwrap()
}

/// Returns the number of events in the repaired file, and the report.
fn repair_bytes(store: BackupStore, bytes: &[u8]) -> (u64, Vec<String>) {
    let directory = tempfile::tempdir().unwrap();
    let [from, to] = ["from", "to"].map(|name| directory.path().join(name));
    fs::write(&from, bytes).unwrap();
    find_damage(store, &from).unwrap();
    let mut report = Vec::new();
    assert!(salvage(store, &from, &to, &mut report).unwrap().is_some());
    assert!(
        fs::read(&from).unwrap().eq(bytes),
        "the original has changed"
    );
    assert_eq!(find_damage(store, &to).unwrap(), None);
    let database = database_builder().open_read_only(&to).unwrap();
    let rows = database.begin_read().unwrap();
    let tables = rows
        .list_tables()
        .unwrap()
        .filter(|table| table.name().ends_with("events") || table.name() == "messages");
    (
        tables
            .map(|table| rows.open_untyped_table(table).unwrap().len().unwrap())
            .sum(),
        report,
    )
}

/// Returns the offsets of the header and of all pages of B-trees.
fn used_pages(bytes: &[u8]) -> impl Iterator<Item = usize> {
    (0..bytes.len())
        .step_by(4096)
        .filter(|at| *at == 0 || matches!(bytes[*at], 1 | 2))
}

#[test]
fn repair_loses_no_event_after_a_bit_flip_in_the_file_structure() {
    for (store, path) in [
        (BackupStore::Parking, "75e5b73/file/parking/parking.redb"),
        (BackupStore::Parking, "af32e6d/file/parking/parking.redb"),
        (BackupStore::Data, "0.1.0/killed/data/hookgate.redb"),
    ] {
        let original_bytes = fixture(path);
        let (events, report) = repair_bytes(store, &original_bytes);
        assert!(events > 0 && report.is_empty(), "{path}: {report:?}");
        for offset in [0, 2, 9] {
            let mut bytes = original_bytes.clone();
            used_pages(&original_bytes).for_each(|page| bytes[page + offset] ^= 4);
            assert_eq!(
                repair_bytes(store, &bytes),
                (events, Vec::new()),
                "{path} {offset}"
            );
        }
    }
}

#[test]
fn repair_loses_only_the_events_of_an_erased_page_and_reports_them() {
    let original = fixture("75e5b73/file/parking/parking.redb");
    let (all, _) = repair_bytes(BackupStore::Parking, &original);
    for page in used_pages(&original) {
        let mut bytes = original.clone();
        let erased_page = &mut bytes[page..page + 4096];
        let erased_events = String::from_utf8_lossy(erased_page)
            .matches(r#"{"event":"#)
            .count() as u64;
        erased_page.fill(0);
        let (events, report) = repair_bytes(BackupStore::Parking, &bytes);
        assert!(events + erased_events >= all, "{page}: {report:?}");
        assert!(
            events >= all || report.iter().any(|line| line.contains("keeps")),
            "{page}: {report:?}"
        );
    }
}
