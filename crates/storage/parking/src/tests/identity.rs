//! Tests the identity of each built-in store, and the detection of a lost file.

use std::fs;

use futures_util::future::try_join_all;
use hookgate_backlog::key::AddReason;

use super::backlog::{DUE_NOW, add, entry, worker_backlog};
use super::table::Table;
use super::*;
use crate::any::{AnyParking, ParkingSettings};
use crate::file::database::FILE;
use crate::file::marker;
use crate::file::marker::MARKER;
use crate::identity::ParkingIdentity;

async fn meets_the_contract(store: AnyParking) {
    assert_eq!(store.identity().await.unwrap(), ParkingIdentity::default());
    let ids = try_join_all((0..4).map(|_| store.assign_id(None)))
        .await
        .unwrap();
    let queues = try_join_all(["a", "b"].map(|id| store.adopt_queue(id)))
        .await
        .unwrap();
    store.set_generation(3, 7).await.unwrap();
    let identity = store.identity().await.unwrap();
    assert_eq!(ids, vec![identity.id.unwrap(); 4]);
    assert_eq!(queues, vec![identity.queue.unwrap(); 2]);
    assert_eq!((identity.generation, identity.sequence), (3, 7));

    for (url, is_changed) in [
        ("one", false),
        ("one", false),
        ("two", true),
        ("two", false),
    ] {
        assert_eq!(store.record_urls(&[url.into()]).await.is_some(), is_changed);
    }

    let last_position = async || {
        Some(
            store
                .last_position()
                .await
                .unwrap()?
                .parse::<u64>()
                .unwrap(),
        )
    };
    assert_eq!(last_position().await, None);
    fill(&store.backlog_store(), "c", 3).await;
    assert_eq!(last_position().await, Some(2));
    let failed = AddReason::Failed(FailureRecord::default());
    for (key, sequence, reason) in [("b", 9, DUE_NOW), ("b", 10, DUE_NOW), ("a", 11, failed)] {
        add(
            &worker_backlog(&store.backlog_store()),
            "app",
            entry(key, sequence, reason),
        )
        .await;
        assert_eq!(last_position().await, Some(sequence));
    }
}

#[tokio::test]
async fn a_file_store_keeps_its_first_identity_and_finds_its_last_position() {
    let (_directory, store) = file_store();
    meets_the_contract(AnyParking::File(store)).await;
}

#[tokio::test]
async fn a_dynamodb_store_keeps_its_first_identity_and_finds_its_last_position() {
    let table = Table::new().await;
    meets_the_contract(AnyParking::Table(table.parking().into())).await;
}

#[tokio::test]
async fn a_missing_table_has_an_empty_identity() {
    let table = Table::without_table().await;
    let store = AnyParking::Table(table.parking().into());
    assert_eq!(store.identity().await.unwrap(), ParkingIdentity::default());
}

mod in_a_database {
    use super::*;

    #[tokio::test]
    async fn a_postgres_store_keeps_its_first_identity_and_finds_its_last_position() {
        let store = PostgresParking::new(database().await);
        meets_the_contract(AnyParking::Database(store.into())).await;
    }
}

#[tokio::test]
async fn a_lost_file_is_not_created_again_but_an_interrupted_creation_continues() {
    let directory = tempfile::tempdir().unwrap();
    let settings = ParkingSettings::File(directory.path().into());
    let file = directory.path().join(FILE);
    let is_rejected = async || {
        let error = AnyParking::open(&settings, None).await.err();
        let command = AnyParking::open_for_command(&settings, None, true).await;
        assert_eq!(command.is_err(), error.is_some());
        error.is_some_and(|error| error.to_string().contains("missing or empty"))
    };
    fs::write(&file, "").unwrap();
    assert!(
        is_rejected().await,
        "the emptied file of an earlier release"
    );
    fs::write(directory.path().join(MARKER), "").unwrap();
    assert!(!is_rejected().await, "an interrupted creation");
    fs::remove_file(&file).unwrap();
    assert!(is_rejected().await);
    marker::accept_loss(directory.path()).unwrap();
    assert!(!is_rejected().await);
    assert!(file.exists());
}
