//! Tests that the stream carries every file and table, and that an incomplete stream is never accepted.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hookgate_embedded::Embedded;
use hookgate_embedded::snapshot::{CLAIMS, COUNTERS};
use hookgate_process::clock::SystemClock;
use redb::{Database, ReadableDatabase as _, TableDefinition};

use super::BackupError;
use super::receive::receive;
use super::snapshot::{StoreSnapshots, send_tables};
use super::stopped::{StoreLock, lock};
use super::store::BackupStore;
use super::stream;

fn open(directory: &Path) -> Embedded {
    Embedded::open(directory, Arc::new(SystemClock), Duration::from_secs(300)).unwrap()
}

fn stream_of_a_new_database() -> Vec<u8> {
    let directory = tempfile::tempdir().unwrap();
    let embedded = open(directory.path());
    let snapshots = StoreSnapshots::take(Some(&embedded), None).unwrap();
    let mut stream = Vec::new();
    snapshots.send(&mut stream).unwrap();
    stream
}

#[test]
fn the_stream_of_a_new_database_becomes_an_empty_copy() {
    let stream = stream_of_a_new_database();
    let root = tempfile::tempdir().unwrap();
    receive(&mut stream.as_slice(), &[BackupStore::Data], root.path()).unwrap();
    let check_result = BackupStore::Data.check_copy(&root.path().join("data"));
    assert_eq!(
        check_result.unwrap(),
        "0 queued events, 0 dead letters, 0 claims"
    );
}

#[test]
fn a_truncated_stream_is_an_error() {
    let stream = stream_of_a_new_database();
    // The last record, which marks the end, has 9 bytes.
    for length in [0, stream.len() / 2, stream.len() - 9, stream.len() - 1] {
        let root = tempfile::tempdir().unwrap();
        let receive_result = receive(&mut &stream[..length], &[BackupStore::Data], root.path());
        assert!(
            matches!(receive_result, Err(BackupError::Interrupted(_))),
            "{length}: {receive_result:?}"
        );
    }
}

#[test]
fn an_unknown_table_fails_the_backup() {
    let directory = tempfile::tempdir().unwrap();
    let database = Database::create(directory.path().join("file")).unwrap();
    let transaction = database.begin_write().unwrap();
    let table = TableDefinition::<u64, u64>::new("later");
    drop(transaction.open_table(table).unwrap());
    transaction.commit().unwrap();
    let snapshot = database.begin_read().unwrap();
    let send_result = send_tables(BackupStore::Data, &snapshot, &mut Vec::<u8>::new());
    assert!(matches!(send_result, Err(BackupError::Unknown { name, .. }) if name == "later"));
}

#[test]
fn a_snapshot_does_not_keep_a_closed_database_locked() {
    let directory = tempfile::tempdir().unwrap();
    let embedded = open(directory.path());
    let _snapshots = StoreSnapshots::take(Some(&embedded), None).unwrap();
    let store_lock = lock(BackupStore::Data, directory.path()).unwrap();
    assert!(matches!(store_lock, StoreLock::InUse));
    drop(embedded);
    drop(open(directory.path()));
}

#[test]
fn a_backup_stream_from_an_earlier_release_is_stored_in_that_releases_format() {
    let directory = tempfile::tempdir().unwrap();
    let root = tempfile::tempdir().unwrap();
    let database = Database::create(directory.path().join("file")).unwrap();
    let transaction = database.begin_write().unwrap();
    transaction
        .open_table(CLAIMS)
        .unwrap()
        .insert("k", &b"{}"[..])
        .unwrap();
    transaction
        .open_table(COUNTERS)
        .unwrap()
        .insert("next-sequence", 7)
        .unwrap();
    transaction.commit().unwrap();
    let mut sent = Vec::new();
    send_tables(
        BackupStore::Data,
        &database.begin_read().unwrap(),
        &mut sent,
    )
    .unwrap();
    stream::write_record(&mut sent, stream::END_TAG, &[], &[]).unwrap();

    receive(&mut sent.as_slice(), &[BackupStore::Data], root.path()).unwrap();
    let copy_directory = root.path().join("data");
    assert_eq!(
        BackupStore::Data.check_copy(&copy_directory).unwrap(),
        "0 queued events, 0 dead letters, 1 claim"
    );
    let marker = std::fs::read_to_string(copy_directory.join("FORMAT")).unwrap();
    assert!(marker.ends_with("format 1\n"), "{marker}");
}

#[test]
fn a_stream_cannot_name_a_file_outside_the_log() {
    for name in [
        "../FORMAT",
        "../0000000001.segment",
        "0000000001.segment/..",
        "",
    ] {
        let mut sent = Vec::new();
        let root = tempfile::tempdir().unwrap();
        stream::write_record(&mut sent, stream::STORE_TAG, b"data", &[]).unwrap();
        stream::write_record(&mut sent, stream::FILE_TAG, name.as_bytes(), &[]).unwrap();
        let received = receive(&mut sent.as_slice(), &[BackupStore::Data], root.path());
        assert!(
            matches!(received, Err(BackupError::Unknown { kind: "file", .. })),
            "{name}"
        );
    }
}
