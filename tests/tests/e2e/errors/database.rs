//! Tests the errors for unusable databases. The gateway must never continue with a partial or empty database, and must
//! not modify a database that it rejects.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use hookgate_tests::gateway::Gateway;
use hookgate_tests::provider::Connection;
use insta::assert_snapshot;
use tempfile::TempDir;

use super::{SECRET, start_gateway, transcript};
use crate::compatibility::RELEASE_DIRECTORY;
use crate::setup;

fn config() -> String {
    setup::base_config() + &setup::orders_source("acme", "orders", "SECRET")
}

/// Returns a gateway that has accepted 20 orders.
async fn gateway_with_orders() -> (TempDir, Gateway) {
    let directory = setup::configured_directory(&config());
    let gateway = start_gateway(directory.path()).await;
    let mut connection = Connection::to(gateway.ingress);
    for number in 0..20 {
        let order = setup::order("acme/orders", SECRET, &format!("o-{number}"), "c-1", "note");
        connection.assert_status(&order, 202).await;
    }
    (directory, gateway)
}

const SEGMENT_FILE: &str = "data/segments/0000000000.segment";
const CHECKPOINT_FILE: &str = "data/segments/CHECKPOINT";

/// Applies `change` to a file of the database while no gateway has it open, and returns the resulting startup error.
async fn failure_transcript(file: &str, change: impl FnOnce(&Path)) -> String {
    let (directory, gateway) = gateway_with_orders().await;
    gateway.terminate().await.expect("the gateway ends");
    change(&directory.path().join(file));
    let files_before = contents(directory.path());
    let rejection = transcript(directory.path(), &["serve"]).await;
    let files_after = contents(directory.path());
    assert!(
        files_before.eq(&files_after),
        "the refusal changed the files"
    );
    let second_output = transcript(directory.path(), &["serve"]).await;
    assert!(
        second_output.starts_with("$ hookgate serve\nexit code 1\n"),
        "the second time: {second_output}"
    );
    without_reason(&rejection)
}

/// Returns the contents of all files in the data directory.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    ["data", "data/segments"]
        .into_iter()
        .flat_map(|name| fs::read_dir(directory.join(name)).expect("a directory"))
        .map(|entry| entry.expect("an entry").path())
        .filter(|path| path.is_file())
        .map(|path| (path.clone(), fs::read(path).expect("a file")))
        .collect()
}

/// Replaces the description of the damage with a placeholder, because its offset depends on the sizes of the entries.
fn without_reason(rejection: &str) -> String {
    match rejection.split_once(" is damaged: ") {
        Some((before, after)) => {
            let (_, hint) = after.split_once('\n').unwrap_or_default();
            format!("{before} is damaged: REASON\n{hint}")
        }
        None => rejection.to_owned(),
    }
}

/// Returns a segment's contents, and an offset inside the message of the order `id`.
fn find(segment: &Path, id: &str) -> (Vec<u8>, usize) {
    let bytes = fs::read(segment).expect("the segment is readable");
    let body = format!(r#"{{"id":"{id}","customer""#).into_bytes();
    let offset = bytes.windows(body.len()).position(|found| found == body);
    (bytes, offset.expect("the order is in the segment"))
}

fn flip_bit(segment: &Path, id: &str) {
    let (mut bytes, offset) = find(segment, id);
    bytes[offset + 7] ^= 1;
    fs::write(segment, bytes).expect("the segment is writable");
}

#[tokio::test]
async fn a_store_path_that_is_a_file_is_rejected() {
    let directory = setup::configured_directory(&(config() + "\n[store]\npath = \"file\"\n"));
    fs::write(directory.path().join("file"), "not a directory").unwrap();
    assert_snapshot!(transcript(directory.path(), &["serve"]).await);
}

#[tokio::test]
async fn a_store_path_below_a_file_is_rejected() {
    let directory = setup::configured_directory(&(config() + "\n[store]\npath = \"file/data\"\n"));
    fs::write(directory.path().join("file"), "not a directory").unwrap();
    assert_snapshot!(transcript(directory.path(), &["serve"]).await);
}

#[tokio::test]
async fn a_flipped_bit_in_a_message_is_found_at_the_start() {
    assert_snapshot!(failure_transcript(SEGMENT_FILE, |file| flip_bit(file, "o-7")).await);
}

#[tokio::test]
async fn a_flipped_bit_in_the_last_message_is_found_after_a_clean_stop() {
    assert_snapshot!(failure_transcript(SEGMENT_FILE, |file| flip_bit(file, "o-19")).await);
}

#[tokio::test]
async fn a_flipped_bit_in_the_last_message_is_found_after_a_kill() {
    let (directory, gateway) = gateway_with_orders().await;
    gateway.kill().await.unwrap();
    flip_bit(&directory.path().join(SEGMENT_FILE), "o-19");
    assert_snapshot!(transcript(directory.path(), &["serve"]).await);
}

#[tokio::test]
async fn a_truncated_database_is_rejected() {
    let rejection = failure_transcript(SEGMENT_FILE, |file| {
        let (bytes, offset) = find(file, "o-10");
        fs::write(file, &bytes[..offset]).unwrap();
    });
    assert_snapshot!(rejection.await);
}

#[tokio::test]
async fn a_file_that_is_not_a_database_is_rejected() {
    let rejection = failure_transcript(CHECKPOINT_FILE, |file| {
        fs::write(file, "not a database\n").unwrap();
    });
    assert_snapshot!(rejection.await);
}

#[tokio::test]
async fn an_emptied_database_is_rejected() {
    assert_snapshot!(
        failure_transcript(CHECKPOINT_FILE, |file| fs::write(file, "").unwrap()).await
    );
}

#[tokio::test]
async fn an_emptied_segment_is_rejected() {
    assert_snapshot!(failure_transcript(SEGMENT_FILE, |file| fs::write(file, "").unwrap()).await);
}

#[tokio::test]
async fn a_database_that_is_gone_is_rejected() {
    let rejection = failure_transcript(CHECKPOINT_FILE, |file| {
        fs::remove_file(file).unwrap();
        fs::remove_file(file.with_file_name("0000000000.segment")).unwrap();
    });
    assert_snapshot!(rejection.await);
}

#[tokio::test]
async fn a_segment_that_is_gone_is_rejected() {
    assert_snapshot!(failure_transcript(SEGMENT_FILE, |file| fs::remove_file(file).unwrap()).await);
}

#[tokio::test]
async fn databases_of_both_formats_are_rejected() {
    let old_database = Path::new(RELEASE_DIRECTORY).join("drained/data/hookgate.redb");
    let rejection = failure_transcript("data/hookgate.redb", |file| {
        fs::copy(old_database, file).unwrap();
    });
    assert_snapshot!(rejection.await);
}

#[tokio::test]
async fn another_format_is_rejected() {
    let rejection = failure_transcript("data/FORMAT", |marker| {
        fs::write(marker, "Hookgate embedded store and queue, format 3\n").unwrap();
    });
    assert_snapshot!(rejection.await);
}

#[tokio::test]
async fn a_second_process_is_rejected_and_the_first_keeps_serving() {
    let (directory, gateway) = gateway_with_orders().await;
    let rejection = transcript(directory.path(), &["serve"]).await;
    let order = setup::order("acme/orders", SECRET, "after", "c-1", "");
    let response = gateway.send(&order).await;
    assert_eq!(response.status, 202);
    assert_eq!(gateway.queued_events().await.len(), 21);
    assert_snapshot!(rejection);
}
