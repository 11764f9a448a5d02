//! Contract tests that run against every parking store: file, DynamoDB, PostgreSQL and that of the simulation.

use std::time::Duration;

use hookgate_delivery::event::Event;
use hookgate_delivery::parking::command::{Command, CommandKind, Report};
use hookgate_delivery::parking::{
    FINISHED, FailureRecord, Key, KeyState, LEASE_DURATION, ParkedTotals, Parking, ParkingError,
    first,
};
use hookgate_delivery::testing::{NOON, amount, command, failed, fill, ids, run_command, sample};
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_postgres::DatabaseSettings;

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
    let (sql, settings) = hookgate_postgres::testing::migrated().await;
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
                super::$name(&parking).await;
            })*
        }
        mod in_memory {
            $(#[tokio::test]
            async fn $name() {
                super::$name(&hookgate_delivery::testing::memory::MemoryParking::default()).await;
            })*
        }
        mod in_a_table {
            $(#[tokio::test]
            async fn $name() {
                let table = super::table::Table::new().await;
                super::$name(&table.parking()).await;
            })*
        }
        mod in_a_database {
            $(#[tokio::test]
            async fn $name() {
                super::$name(&super::PostgresParking::new(super::database().await)).await;
            })*
        }
    };
}

mod backlog;
mod capacity;
mod commands;
mod damage;
mod identity;
mod on_disk;
mod shared;
mod table;
mod tenants;

everywhere! {
    guarded_events_sort_by_sequence_before_all_others
    another_event_with_the_same_sequence_is_kept_too
    a_key_is_drained_while_new_events_arrive
    later_events_of_a_parked_key_follow_it_once_and_in_order
    a_key_is_unparked_with_its_last_event_and_not_before
    a_removed_event_is_remembered_until_its_message_is_deleted
    an_event_dropped_during_its_retry_is_not_parked_again
    a_redelivered_dead_letter_does_not_stop_a_retry
    a_failed_retry_does_not_stop_that_of_an_earlier_event
    progress_is_stored_until_the_event_is_acknowledged
    a_key_can_be_leased_while_a_retry_is_requested
    the_largest_events_round_trip
    progress_made_before_a_key_was_parked_is_kept_with_its_event
}

async fn key(parking: &impl Parking, group: &str) -> Option<Key> {
    parking.key(group).await.unwrap()
}

async fn later_events_of_a_parked_key_follow_it_once_and_in_order(parking: &impl Parking) {
    assert!(!parking.follow(&sample("a", "a0", 1), NOON).await.unwrap());
    let first_event = failed(sample("a", "a1", 2));
    parking.park(&first_event, NOON).await.unwrap();
    for _ in 0..2 {
        assert!(parking.follow(&sample("a", "a3", 10), NOON).await.unwrap());
        assert!(parking.follow(&sample("a", "a2", 9), NOON).await.unwrap());
    }
    assert!(!parking.follow(&sample("b", "b1", 4), NOON).await.unwrap());
    assert_eq!(ids(parking, "a").await, ["a1", "a2", "a3"]);
    let totals = amount(parking).await;
    assert_eq!(
        (totals.keys, totals.events, totals.oldest),
        (1, 3, Some(NOON))
    );
}

async fn a_key_is_unparked_with_its_last_event_and_not_before(parking: &impl Parking) {
    let first_event = sample("a", "a1", 1);
    let second_event = sample("a", "a2", 2);
    parking
        .park(&failed(first_event.clone()), NOON)
        .await
        .unwrap();
    assert!(parking.follow(&second_event, NOON).await.unwrap());
    assert!(!parking.finish("a", &first_event.sequence).await.unwrap());
    assert_eq!(
        first(parking, "a").await.unwrap().unwrap().event,
        second_event
    );
    // Repeat the call, as a worker would after a lost response.
    assert!(!parking.finish("a", &first_event.sequence).await.unwrap());
    assert!(parking.finish("a", &second_event.sequence).await.unwrap());
    assert_eq!(key(parking, "a").await, None);
    assert_eq!(amount(parking).await, ParkedTotals::default());
}

/// Sequence numbers repeat after the queue has been recreated.
async fn another_event_with_the_same_sequence_is_kept_too(parking: &impl Parking) {
    fill(parking, "a", 1).await;
    let second = sample("a", "second", 0);
    let third = sample("a", "third", 0);
    for _ in 0..2 {
        assert!(parking.follow(&second, NOON).await.unwrap());
        parking.park(&failed(third.clone()), NOON).await.unwrap();
    }
    parking.acknowledged(&second).await.unwrap();
    assert_eq!(ids(parking, "a").await, ["a0", "second", "third"]);
    let rest = parking
        .events("a", Some(&second.sequence), 9)
        .await
        .unwrap();
    assert_eq!(
        rest.iter()
            .map(|parked| parked.acknowledged)
            .collect::<Vec<_>>(),
        [true, false]
    );
    assert_eq!(amount(parking).await.events, 3);
}

async fn a_key_is_drained_while_new_events_arrive(parking: &impl Parking) {
    fill(parking, "a", 11).await;
    let add_followers = futures_util::future::join_all((1..5).map(|n| async move {
        for n in 100 * n..100 * n + 15 {
            assert!(
                parking
                    .follow(&sample("a", &n.to_string(), n), NOON)
                    .await
                    .unwrap()
            );
        }
    }));
    tokio::join!(add_followers, async {
        for n in 0..10 {
            assert!(
                !parking
                    .finish("a", &sample("a", "", n).sequence)
                    .await
                    .unwrap()
            );
        }
    });
    assert_eq!(amount(parking).await.events, 61);
}

async fn a_removed_event_is_remembered_until_its_message_is_deleted(parking: &impl Parking) {
    let first = sample("a", "a1", 1);
    let second_event = sample("a", "a2", 2);
    parking.park(&failed(first.clone()), NOON).await.unwrap();
    assert!(parking.follow(&second_event, NOON).await.unwrap());
    parking.acknowledged(&second_event).await.unwrap();
    for event in [&first, &second_event] {
        parking.finish("a", &event.sequence).await.unwrap();
    }
    assert_eq!(
        parking.done(first.idempotency_key()).await.unwrap(),
        [FINISHED]
    );
    assert!(
        parking
            .done(second_event.idempotency_key())
            .await
            .unwrap()
            .is_empty()
    );
    parking.acknowledged(&first).await.unwrap();
    assert!(
        parking
            .done(first.idempotency_key())
            .await
            .unwrap()
            .is_empty()
    );
}

async fn an_event_dropped_during_its_retry_is_not_parked_again(parking: &impl Parking) {
    let first = failed(sample("a", "a1", 1));
    parking.park(&first, NOON).await.unwrap();
    run_command(parking, CommandKind::Drop, Some("a")).await;
    parking.fail_again(&first).await.unwrap();
    assert_eq!(amount(parking).await, ParkedTotals::default());
}

/// The worker may be killed right after `fail_again`, so nothing may be left for it to repair.
async fn a_failed_retry_does_not_stop_that_of_an_earlier_event(parking: &impl Parking) {
    let successor = failed(sample("a", "a3", 3));
    parking.park(&successor, NOON).await.unwrap();
    run_command(parking, CommandKind::Retry, Some("a")).await;
    assert!(parking.take("a", NOON).await.unwrap().is_some());
    assert!(parking.follow(&sample("a", "a2", 2), NOON).await.unwrap());
    parking.fail_again(&successor).await.unwrap();
    assert!(parking.take("a", NOON).await.unwrap().is_some());
    assert_eq!(ids(parking, "a").await, ["a2", "a3"]);
}

async fn a_redelivered_dead_letter_does_not_stop_a_retry(parking: &impl Parking) {
    let first = failed(sample("a", "a1", 1));
    parking.park(&first, NOON).await.unwrap();
    run_command(parking, CommandKind::Retry, Some("a")).await;
    parking.park(&first, NOON).await.unwrap();
    let key = key(parking, "a").await.unwrap();
    assert_eq!((key.state, key.events), (KeyState::Retry, 1));
}

async fn progress_is_stored_until_the_event_is_acknowledged(parking: &impl Parking) {
    let done_destinations = ["first".to_owned()];
    parking.progress("e1", &done_destinations).await.unwrap();
    assert_eq!(parking.done("e1").await.unwrap(), done_destinations);
    parking.forget("e1").await.unwrap();
    assert!(parking.done("e1").await.unwrap().is_empty());
}

async fn a_key_can_be_leased_while_a_retry_is_requested(parking: &impl Parking) {
    assert!(parking.take("a", NOON).await.unwrap().is_none());
    let first = failed(sample("a", "a1", 1));
    parking.park(&first, NOON).await.unwrap();
    assert!(parking.take("a", NOON).await.unwrap().is_none());
    run_command(parking, CommandKind::Retry, Some("a")).await;
    assert!(parking.take("a", NOON).await.unwrap().is_some());
    assert!(
        parking.take("a", NOON + 1).await.unwrap().is_some(),
        "it goes on"
    );
    parking.fail_again(&first).await.unwrap();
    assert!(parking.take("a", NOON + 2).await.unwrap().is_none());
}

async fn the_largest_events_round_trip(parking: &impl Parking) {
    let mut large_event = sample("a", "a1", 1);
    // The body contains newlines, quotes and multi-byte characters, and spans several DynamoDB items.
    large_event.body = "\n\"ü\u{10348}".repeat((1 << 20) / 8) + "\0";
    parking
        .park(&failed(large_event.clone()), NOON)
        .await
        .unwrap();
    let mut empty_event = sample("a", "a2", 2);
    empty_event.body = String::new();
    assert!(parking.follow(&empty_event, NOON).await.unwrap());
    let events = parking.events("a", None, 10).await.unwrap();
    assert_eq!(events.len(), 2);
    assert!(events[0].event == large_event, "another event came back");
    assert_eq!(events[1].event, empty_event);
    assert!(!parking.finish("a", &large_event.sequence).await.unwrap());
    assert!(parking.finish("a", &empty_event.sequence).await.unwrap());
}

async fn progress_made_before_a_key_was_parked_is_kept_with_its_event(parking: &impl Parking) {
    let poison_event = sample("a", "a1", 1);
    let other_event = sample("a", "a2", 2);
    parking.park(&failed(poison_event), NOON).await.unwrap();
    let done = ["first".to_owned()];
    parking
        .progress(other_event.idempotency_key(), &done)
        .await
        .unwrap();
    assert!(parking.follow(&other_event, NOON).await.unwrap());
    assert_eq!(parking.events("a", None, 2).await.unwrap()[1].done, done);
    parking.acknowledged(&other_event).await.unwrap();
    parking.finish("a", &other_event.sequence).await.unwrap();
    assert!(
        parking
            .done(other_event.idempotency_key())
            .await
            .unwrap()
            .is_empty()
    );
}

async fn guarded_events_sort_by_sequence_before_all_others(parking: &impl Parking) {
    let guarded_event = |n: i64| Event {
        sequence: hookgate_delivery::guard::sequence_position(n),
        ..sample("a", &format!("g{n}"), 0)
    };
    parking
        .park(&failed(guarded_event(10)), NOON)
        .await
        .unwrap();
    for event in [
        sample("a", "plain", 1),
        guarded_event(11),
        guarded_event(9),
        guarded_event(0),
        guarded_event(9),
    ] {
        assert!(parking.follow(&event, NOON).await.unwrap());
    }
    let events = parking.events("a", None, 9).await.unwrap();
    let ids: Vec<_> = events.iter().map(|parked| parked.event.id()).collect();
    assert_eq!(ids, ["g0", "g9", "g10", "g11", "plain"]);
}

#[tokio::test]
async fn a_key_is_parked_only_once_a_synchronous_standby_has_it() {
    let standby_settings = "synchronous_commit = off\nsynchronous_standby_names = '*'";
    let server = hookgate_backends::postgres::Postgres::start(standby_settings, &[]).unwrap();
    let (sql, settings) = hookgate_postgres::testing::migrated_at(&server).await;
    let parking = PostgresParking::new(settings);
    let event = failed(sample("a", "a1", 1));
    let mut park_future = Box::pin(parking.park(&event, NOON));
    let waits = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    tokio::select! {
        ended = &mut park_future => panic!("{ended:?}"),
        () = hookgate_postgres::testing::until(&sql, waits, "1") => {}
    }
    let _standby = server.standby().unwrap();
    park_future.await.unwrap();
}

#[test]
fn reserved_keys_keep_their_released_encoding() {
    for (key, stored) in [
        (ReservedKey::FailureAge("e"), "failing:e"),
        (ReservedKey::OwedDestinations("e"), "owed:e"),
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
