//! Repairs a history whose files are damaged or missing.

use std::fs;
use std::path::Path;

use super::*;
use crate::repair::{find_damage, salvage};

const EVENT_COUNT: usize = 400;
const PAGE_BYTES: usize = 8192;

/// Calls `damage` with a history's partition and repairs it. Returns the number of events left, and whether it has a gap.
fn damage_and_repair(damage: impl FnOnce(&Path)) -> (usize, bool) {
    let site = Site::sqlite();
    let records: Vec<_> = (0..EVENT_COUNT as u64)
        .map(|n| Sample::new(&format!("order-{n:03}"), n).record())
        .collect();
    site.store().write(&records).unwrap();
    let directory = site.location.directory().unwrap();
    assert_eq!(find_damage(directory, None).unwrap(), None);
    damage(&directory.join(format!("{}.sqlite", START_MS + 1)));
    assert!(find_damage(directory, None).unwrap().is_some());

    let staging_directory = tempfile::tempdir().unwrap();
    salvage(directory, staging_directory.path(), &mut Vec::new()).unwrap();
    for file in fs::read_dir(staging_directory.path()).unwrap().flatten() {
        fs::copy(file.path(), directory.join(file.file_name())).unwrap();
    }
    assert_eq!(find_damage(directory, None).unwrap(), None);
    let mut store = site.store();
    store.write(&[Sample::new("new", 1000).record()]).unwrap();
    assert_eq!(timelines(&mut store, "new").len(), 1);
    (
        ids(&mut store, &Filter::default()).len() - 1,
        !store.gaps(START_MS, START_MS + DAY).unwrap().is_empty(),
    )
}

#[test]
fn the_events_before_between_and_after_erased_pages_are_kept() {
    let mut erased_events = 0;
    let result = damage_and_repair(|partition| {
        let mut bytes = fs::read(partition).unwrap();
        let is_leaf_of_events =
            |page: &&mut [u8]| page[0] == 10 && String::from_utf8_lossy(page).contains("order-");
        for page in bytes
            .chunks_mut(PAGE_BYTES)
            .filter(is_leaf_of_events)
            .skip(1)
            .step_by(3)
            .take(2)
        {
            erased_events += usize::from(u16::from_be_bytes([page[3], page[4]]));
            page.fill(0);
        }
        fs::write(partition, bytes).unwrap();
    });
    assert_eq!(result, (EVENT_COUNT - erased_events, true));
}

#[test]
fn repair_keeps_the_events_after_a_corrupted_payload_or_a_truncated_file() {
    let changes: [fn(&mut Vec<u8>); 2] = [
        |bytes| bytes.truncate(bytes.len() - 2 * PAGE_BYTES),
        |bytes| {
            let frame = bytes
                .windows(4)
                .rposition(|start| start == [0x28, 0xb5, 0x2f, 0xfd])
                .unwrap();
            bytes[frame + 60] ^= 1;
        },
    ];
    for change in changes {
        let (events, _) = damage_and_repair(|partition| {
            let mut bytes = fs::read(partition).unwrap();
            change(&mut bytes);
            fs::write(partition, bytes).unwrap();
        });
        assert_eq!(events, EVENT_COUNT);
    }
}

#[test]
fn a_missing_or_empty_partition_becomes_a_gap() {
    assert_eq!(
        damage_and_repair(|partition| fs::remove_file(partition).unwrap()),
        (0, true)
    );
    assert_eq!(
        damage_and_repair(|partition| fs::write(partition, "").unwrap()),
        (0, true)
    );
}

#[test]
fn the_catalog_is_rebuilt_from_the_partitions() {
    let overwrite_catalog = |partition: &Path| {
        fs::write(partition.with_file_name(CATALOG_FILE), [7; PAGE_BYTES]).unwrap();
    };
    assert_eq!(damage_and_repair(overwrite_catalog), (EVENT_COUNT, false));
    let remove = |partition: &Path| {
        fs::remove_file(partition.with_file_name(CATALOG_FILE)).unwrap();
        let location = Location::Directory(partition.with_file_name(""));
        assert!(HistoryStore::create(&location).is_err());
    };
    assert_eq!(damage_and_repair(remove), (EVENT_COUNT, false));
}
