//! Tests that apply only to the file store.

use hookgate_backlog::progress::ProgressStore as _;

use super::*;
use crate::file::layout::AUDIT;

#[test]
fn only_its_owner_can_enter_a_new_directory() {
    use std::os::unix::fs::PermissionsExt as _;
    let parent = tempfile::tempdir().unwrap();
    let directory = parent.path().join("parking");
    FileParking::open(&directory).unwrap();
    assert_eq!(
        directory.metadata().unwrap().permissions().mode() & 0o777,
        0o700
    );
}

#[test]
fn a_second_process_cannot_open_the_parking_file() {
    let (directory, _parking) = file_store();
    let second_open_error = FileParking::open(directory.path()).err().unwrap();
    assert!(
        second_open_error.to_string().contains("in another process"),
        "{second_open_error}"
    );
}

#[tokio::test]
async fn an_audit_record_without_optional_fields_is_read() {
    let (_directory, parking) = file_store();
    let write = parking.transact(|transaction| {
        let record = br#"{"at":9,"keys":["a"],"what":"retry","who":"bob"}"#;
        transaction.open_table(AUDIT)?.insert(1, &record[..])?;
        Ok(())
    });
    write.await.unwrap();
    assert_eq!(parking.audit_records(9).await.unwrap()[0].who, "bob");
}

#[tokio::test]
async fn nothing_is_parked_in_a_file_that_is_no_longer_at_its_path() {
    let (directory, parking) = file_store();
    fill(&shared(&parking), "a", 1).await;
    let [original_path, moved_path] =
        ["parking.redb", "away"].map(|name| directory.path().join(name));
    std::fs::rename(&original_path, &moved_path).unwrap();
    let next_event = sample("a", "a1", 1);
    let error = try_hold(&shared(&parking), next_event.clone(), None, NOON)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("is no longer the file") && error.contains("put the original file back"),
        "{error}"
    );
    std::fs::rename(moved_path, original_path).unwrap();
    follow(&shared(&parking), next_event).await;
}

#[tokio::test(start_paused = true)]
async fn the_file_shrinks_after_a_drain_and_a_backup_and_keeps_the_other_events() {
    use std::time::Duration;

    let (directory, parking) = file_store();
    for number in 0..30 {
        let mut event = sample("a", &format!("a{number}"), number);
        event.body = "x".repeat(200_000);
        park_for_all(&shared(&parking), event).await;
    }
    let backup = parking.snapshot().unwrap();
    for number in 0..29 {
        let skip = Command {
            id: Some(format!("a{number}")),
            ..command(CommandKind::Skip, None)
        };
        skip.run(&shared(&parking), NOON).await.unwrap();
    }
    let store = shared(&parking);
    tokio::spawn(async move { store.reclaim_space().await });
    let size = || {
        directory
            .path()
            .join("parking.redb")
            .metadata()
            .unwrap()
            .len()
    };
    tokio::time::sleep(Duration::from_secs(9)).await;
    assert!(size() > 6_000_000);
    drop(backup);
    tokio::time::sleep(Duration::from_secs(9)).await;
    assert!(size() < 2_000_000, "{}", size());
    assert_eq!(ids(&shared(&parking), "a").await, ["a29"]);
}

#[tokio::test]
async fn damage_to_the_last_commit_before_a_kill_is_reported() {
    let (directory, parking) = file_store();
    park_for_all(&shared(&parking), sample("a", "latest", 1)).await;
    // A copy of an open file is what a kill leaves behind.
    let mut bytes = std::fs::read(directory.path().join("parking.redb")).unwrap();
    let offset = bytes.windows(6).position(|text| text == b"latest").unwrap();
    bytes[offset] ^= 1;
    let crashed_directory = tempfile::tempdir().unwrap();
    std::fs::write(crashed_directory.path().join("parking.redb"), bytes).unwrap();
    let error = FileParking::open(crashed_directory.path()).err().unwrap();
    assert!(matches!(error, ParkingError::Damaged(_)), "{error}");
}

#[tokio::test]
async fn damage_to_the_header_after_a_kill_does_not_roll_back_an_event() {
    let (directory, parking) = file_store();
    park_for_all(&shared(&parking), sample("a", "latest", 1)).await;
    // The flag that selects a commit slot, and the root of each slot.
    for offset in [9, 64 + 8, 192 + 8] {
        let mut bytes = std::fs::read(directory.path().join("parking.redb")).unwrap();
        bytes[offset] ^= 1;
        let killed = tempfile::tempdir().unwrap();
        std::fs::write(killed.path().join("parking.redb"), bytes).unwrap();
        let reopened = FileParking::open(killed.path()).unwrap();
        assert_eq!(ids(&shared(&reopened), "a").await, ["latest"], "{offset}");
    }
}
