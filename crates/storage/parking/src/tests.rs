//! Contract tests that run against every parking store: file, DynamoDB, PostgreSQL and that of the simulation.

use std::sync::Arc;
use std::time::Duration;

use hookgate_backlog::command::{Command, CommandKind, Report};
use hookgate_backlog::testing::{
    NOON, amount, command, fill, follow, ids, park_for_all, rejection, run_command, shared,
    try_hold,
};
use hookgate_backlog::{Key, KeyState, LEASE_DURATION, ParkedTotals, Parking, ParkingError};
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::testing::sample;
use hookgate_postgres_client::DatabaseSettings;

use super::dynamodb::DynamoParking;
use super::file::FileParking;
use super::postgres::PostgresParking;

/// Creates a file store in a temporary directory.
fn file_store() -> (tempfile::TempDir, FileParking) {
    let directory = tempfile::tempdir().unwrap();
    let parking = FileParking::open(directory.path()).unwrap();
    (directory, parking)
}

/// Creates a database whose default isolation level is serializable, to test that the store does not rely on the
/// default.
async fn database() -> DatabaseSettings {
    let (sql, settings) = hookgate_postgres_client::testing::migrated().await;
    let set_serializable = "SET default_transaction_isolation = 'serializable'";
    sql.query(&format!("ALTER DATABASE {} {set_serializable}", sql.name))
        .await;
    settings
}

/// Generates a test for each kind of store from each named function.
macro_rules! everywhere {
    ($($name:ident)*) => {
        mod in_a_file {
            $(#[tokio::test]
            async fn $name() {
                let (_directory, parking) = super::file_store();
                super::$name(&super::shared(&parking)).await;
            })*
        }
        mod in_memory {
            $(#[tokio::test]
            async fn $name() {
                super::$name(&super::shared(&hookgate_backlog::testing::memory::MemoryParking::default())).await;
            })*
        }
        mod in_a_table {
            $(#[tokio::test]
            async fn $name() {
                let table = super::table::Table::new().await;
                super::$name(&super::shared(&table.parking())).await;
            })*
        }
        mod in_a_database {
            $(#[tokio::test]
            async fn $name() {
                super::$name(&super::shared(&super::PostgresParking::new(super::database().await))).await;
            })*
        }
    };
}

mod backlog;
mod capacity;
mod commands;
mod identity;
mod on_disk;
mod table;
mod tenants;

everywhere! {
    another_event_with_the_same_sequence_is_kept_too
    later_events_of_a_parked_key_follow_it_once_and_in_order
    a_redelivered_dead_letter_does_not_stop_a_retry
    progress_is_stored_until_the_event_is_acknowledged
}

async fn key(parking: &Parking, group: &str) -> Option<Key> {
    parking.parked_keys().key(group).await.unwrap()
}

async fn later_events_of_a_parked_key_follow_it_once_and_in_order(parking: &Parking) {
    park_for_all(parking, sample("a", "a1", 2)).await;
    for _ in 0..2 {
        follow(parking, sample("a", "a3", 10)).await;
        follow(parking, sample("a", "a2", 9)).await;
    }
    assert_eq!(ids(parking, "a").await, ["a1", "a2", "a3"]);
    let totals = amount(parking).await;
    assert_eq!(
        (totals.keys, totals.events, totals.oldest),
        (1, 3, Some(NOON))
    );
}

/// Sequence numbers repeat after the queue has been recreated.
async fn another_event_with_the_same_sequence_is_kept_too(parking: &Parking) {
    fill(parking, "a", 1).await;
    let second = sample("a", "second", 0);
    let third = sample("a", "third", 0);
    for _ in 0..2 {
        follow(parking, second.clone()).await;
        park_for_all(parking, third.clone()).await;
    }
    assert_eq!(ids(parking, "a").await, ["a0", "second", "third"]);
    assert_eq!(amount(parking).await.events, 3);
}

async fn a_redelivered_dead_letter_does_not_stop_a_retry(parking: &Parking) {
    fill(parking, "a", 1).await;
    run_command(parking, CommandKind::Retry, Some("a")).await;
    fill(parking, "a", 1).await;
    let key = key(parking, "a").await.unwrap();
    assert_eq!((key.state, key.events), (KeyState::Retry, 1));
}

async fn progress_is_stored_until_the_event_is_acknowledged(parking: &Parking) {
    let done_destinations = ["first".to_owned()];
    parking
        .write_progress("e1", &done_destinations)
        .await
        .unwrap();
    assert_eq!(
        parking.read_progress("e1").await.unwrap(),
        done_destinations
    );
    parking.delete_progress("e1").await.unwrap();
    assert!(parking.read_progress("e1").await.unwrap().is_empty());
}

#[tokio::test]
async fn a_key_is_parked_only_once_a_synchronous_standby_has_it() {
    let standby_settings = "synchronous_commit = off\nsynchronous_standby_names = '*'";
    let server = hookgate_backends::postgres::Postgres::start(standby_settings, &[]).unwrap();
    let (sql, settings) = hookgate_postgres_client::testing::migrated_at(&server).await;
    let parking = shared(&PostgresParking::new(settings));
    let mut park_future = Box::pin(try_hold(
        &parking,
        sample("a", "a1", 1),
        Some(rejection()),
        NOON,
    ));
    let waits = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    tokio::select! {
        ended = &mut park_future => panic!("{ended:?}"),
        () = hookgate_postgres_client::testing::until(&sql, waits, "1") => {}
    }
    let _standby = server.standby().unwrap();
    park_future.await.unwrap();
}

#[test]
fn reserved_keys_keep_their_released_encoding() {
    for (key, stored) in [
        (ReservedKey::HeldProgress("07", "e"), "held:07:e"),
        (ReservedKey::SentItems(None, "app", "e"), "items:0:app:e"),
        (ReservedKey::SentItems(Some(7), "app", "e"), "items:7:app:e"),
        (ReservedKey::SkippedItems("app", "e"), "items:skipped:app:e"),
        (ReservedKey::HeldBacklog("acme"), "acme/(held)"),
        (ReservedKey::Incidents, "(incidents)"),
        (ReservedKey::DestinationIncident("app"), "(destination)app"),
        (ReservedKey::SourceIncident("acme", "gh"), "(source)acme/gh"),
    ] {
        assert_eq!(key.encode(), stored);
    }
}
