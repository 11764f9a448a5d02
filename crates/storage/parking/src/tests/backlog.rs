//! The contract of the backlog, which every store meets.

use std::collections::{BTreeMap, VecDeque};

use hookgate_backlog::Backlog;
use hookgate_backlog::command::{Audit, RelatedStores};
use hookgate_backlog::key::{
    AddReason, KeyBacklog, LeaseResult, MAX_INTERRUPTIONS, NewEntry, Release, RemovalReason,
};
use hookgate_backlog::record::{BacklogState, EntryRoute, PlacedEntry};
use hookgate_backlog::settings::BacklogSettings;
use hookgate_policy::clock::{set_wall_ms, wall_ms};

use super::*;

everywhere! {
    entries_keep_their_order_and_the_record_ends_with_the_last
    a_stale_record_neither_loses_nor_repeats_an_entry
    an_entry_that_is_handed_back_is_not_removed
    an_entry_that_was_replaced_after_it_was_read_is_removed_with_its_stored_size
    one_task_at_a_time_has_the_lease
    keys_are_found_by_due_time_and_counted_by_tenant
    a_parked_key_is_one_entry_for_all_of_its_destinations
    an_operator_changes_a_key_during_an_attempt
    an_earlier_entry_takes_the_place_of_a_failing_one
    the_largest_entries_round_trip
    pauses_are_stored_with_their_length
    rate_reports_are_replaced_and_listed_by_group
    the_latest_change_is_the_newest_audit_record_after_a_time
    concurrent_writers_agree_with_a_model
    concurrent_lookups_get_their_own_results
}

pub(super) const DUE_NOW: AddReason = AddReason::Waiting(Duration::ZERO, None);

/// Returns the access of a new worker.
pub(super) fn worker_backlog(parking: &Parking) -> Backlog {
    Backlog::new(Arc::clone(parking))
}

pub(super) fn entry(key: &str, n: u64, reason: AddReason) -> NewEntry {
    let event = sample(key, &format!("{key}{n}"), n);
    let route = EntryRoute {
        tenant: key[..1].to_owned(),
        ..EntryRoute::default()
    };
    NewEntry::sample(event, NOON + n, route, reason)
}

fn rejection_failure(destination: &str) -> FailureRecord {
    FailureRecord {
        error: "422".into(),
        destination: destination.into(),
        ..FailureRecord::default()
    }
}

async fn open(backlog: &Backlog, key: &str, destination: &str) -> KeyBacklog {
    backlog.open(key, destination).await.unwrap()
}

pub(super) async fn add(backlog: &Backlog, destination: &str, mut new: NewEntry) {
    let mut key = open(backlog, new.entry.event.group(), destination).await;
    key.add(&mut new, None).await.unwrap();
}

pub(super) async fn park(backlog: &Backlog, destination: &str, key: &str, n: u64) {
    let reason = AddReason::Failed(rejection_failure(destination));
    add(backlog, destination, entry(key, n, reason)).await;
}

async fn lease(key: &mut KeyBacklog, position: &str) -> LeaseResult {
    key.lease(position, BacklogState::Waiting).await.unwrap()
}

async fn remove(key: &mut KeyBacklog, entry: &PlacedEntry) {
    key.remove(entry, RemovalReason::Delivered, None)
        .await
        .unwrap();
}

/// Delivers the first entry, and returns its id.
async fn deliver_first(key: &mut KeyBacklog) -> Option<String> {
    let first = key.first().await.unwrap()?;
    assert_eq!(lease(key, &first.position).await, LeaseResult::Granted);
    remove(key, &first).await;
    Some(first.entry.event.id().to_owned())
}

async fn totals(backlog: &Backlog) -> Vec<String> {
    let totals = backlog.store.overview().await.unwrap().totals.into_iter();
    totals
        .map(|((destination, tenant), events)| format!("{destination} {tenant} {events}"))
        .collect()
}

async fn entries_keep_their_order_and_the_record_ends_with_the_last(parking: &Parking) {
    let backlog = worker_backlog(parking);
    let done_destinations = ["app".to_owned()];
    let mut key = open(&backlog, "a", "app").await;
    for n in [2, 10, 9, 2] {
        key.add(&mut entry("a", n, DUE_NOW), Some(&done_destinations))
            .await
            .unwrap();
    }
    let same_position = NewEntry {
        position: entry("a", 9, DUE_NOW).position,
        ..entry("a", 99, DUE_NOW)
    };
    add(&backlog, "app", same_position).await;
    add(&backlog, "app2", entry("a", 1, DUE_NOW)).await;
    let lookup = backlog.store.lookup("a", "effect of a9").await.unwrap();
    assert_eq!(
        (lookup.records.len(), &lookup.done[..]),
        (2, &done_destinations[..])
    );

    // Replayed events with the provider's sequence go behind those in the order of the queue.
    for n in [3_u8, 4] {
        let position = hookgate_policy::guard::sequence_position(n.into());
        add(
            &backlog,
            "app",
            NewEntry {
                position,
                ..entry("a", n.into(), DUE_NOW)
            },
        )
        .await;
    }

    key.refresh().await.unwrap();
    for expected in ["a2", "a9", "a99", "a10", "a3", "a4"] {
        assert_eq!(deliver_first(&mut key).await.unwrap(), expected);
    }
    assert_eq!(
        (key.record(), totals(&backlog).await),
        (None, vec!["app2 a 1".to_owned()])
    );
    assert_eq!(backlog.store.due("app", 9).await.unwrap(), []);
    assert_eq!(
        parking.read_progress("effect of a9").await.unwrap(),
        done_destinations,
        "its message may be redelivered"
    );
    backlog.progress("effect of a9", &[]).await.unwrap();
    assert!(
        parking
            .read_progress("effect of a9")
            .await
            .unwrap()
            .is_empty()
    );
}

async fn a_stale_record_neither_loses_nor_repeats_an_entry(parking: &Parking) {
    let first_worker = worker_backlog(parking);
    let other_worker = worker_backlog(parking);
    add(&first_worker, "app", entry("a", 1, DUE_NOW)).await;
    let mut adding_key = open(&first_worker, "a", "app").await;
    let mut draining_key = open(&other_worker, "a", "app").await;
    // The removal of the last entry comes first.
    assert_eq!(deliver_first(&mut draining_key).await.unwrap(), "a1");
    adding_key
        .add(&mut entry("a", 2, DUE_NOW), None)
        .await
        .unwrap();
    // The addition comes first.
    draining_key.refresh().await.unwrap();
    let first = draining_key.first().await.unwrap().unwrap();
    adding_key
        .add(&mut entry("a", 3, DUE_NOW), None)
        .await
        .unwrap();
    for _ in 0..2 {
        remove(&mut draining_key, &first).await;
    }
    assert_eq!(totals(&first_worker).await, ["app a 1"]);
    assert_eq!(deliver_first(&mut draining_key).await.unwrap(), "a3");
    assert_eq!(deliver_first(&mut draining_key).await, None);
}

async fn an_entry_that_is_handed_back_is_not_removed(parking: &Parking) {
    let backlog = worker_backlog(parking);
    add(&backlog, "app", entry("a", 0, DUE_NOW)).await;
    let mut removing_key = open(&backlog, "a", "app").await;
    let mut returning_key = open(&backlog, "a", "app").await;
    let first = removing_key.first().await.unwrap().unwrap();
    assert!(removing_key.lease_for_handover().await.unwrap());
    let mut entry_copy = entry("a", 0, DUE_NOW);
    assert!(
        !returning_key
            .accept_handover(&mut entry_copy)
            .await
            .unwrap()
    );

    set_wall_ms(wall_ms() + 60_000);
    assert!(
        returning_key
            .accept_handover(&mut entry_copy)
            .await
            .unwrap()
    );
    removing_key
        .remove(&first, RemovalReason::HandedOver, None)
        .await
        .unwrap();
    assert!(!removing_key.keep_lease().await.unwrap());
    assert_eq!(totals(&backlog).await, ["app a 1"]);
}

async fn an_entry_that_was_replaced_after_it_was_read_is_removed_with_its_stored_size(
    parking: &Parking,
) {
    let backlog = worker_backlog(parking);
    for n in [1, 2] {
        add(&backlog, "app", entry("a", n, DUE_NOW)).await;
    }
    let mut key = open(&backlog, "a", "app").await;
    let stale_entry = key.first().await.unwrap().unwrap();
    let mut other_worker = open(&backlog, "a", "app").await;
    remove(&mut other_worker, &stale_entry).await;
    let usage_of_second = other_worker.record().unwrap().usage;
    let mut replacement = entry("a", 1, DUE_NOW);
    replacement.entry.added_at -= 1000;
    replacement.entry.route.others = vec!["archive".into()];
    add(&backlog, "app", replacement).await;

    remove(&mut key, &stale_entry).await;
    let fresh_key = open(&backlog, "a", "app").await;
    assert_eq!(fresh_key.record().unwrap().usage, usage_of_second);
}

async fn one_task_at_a_time_has_the_lease(parking: &Parking) {
    let backlog = worker_backlog(parking);
    let mut new_entry = entry("a", 1, AddReason::InAttempt);
    let mut lease_holder = open(&backlog, "a", "app").await;
    lease_holder.add(&mut new_entry, None).await.unwrap();
    let mut other_task = open(&backlog, "a", "app").await;
    let lease = async |key: &mut KeyBacklog| lease(key, &new_entry.position).await;
    assert_eq!(
        (lease(&mut other_task).await, lease(&mut lease_holder).await),
        (LeaseResult::Denied, LeaseResult::Granted)
    );
    // A second process can exist only with a shared store.
    let mut other_worker_key = open(&worker_backlog(parking), "a", "app").await;
    assert_eq!(
        other_worker_key.is_leased_elsewhere(wall_ms()),
        backlog.store.is_shared()
    );
    assert!(!other_worker_key.is_leased_elsewhere(wall_ms() + 1_000 * LEASE_DURATION.as_secs()));
    other_worker_key
        .release(
            &new_entry.position,
            &Release::Parked(rejection_failure("app")),
        )
        .await
        .unwrap();

    lease_holder
        .release(&new_entry.position, &Release::Unchanged)
        .await
        .unwrap();
    other_task.refresh().await.unwrap();
    assert_eq!(
        (
            lease(&mut other_task).await,
            other_task.record().unwrap().interrupted
        ),
        (LeaseResult::Granted, 0)
    );
}

#[tokio::test]
async fn abandoned_leases_park_the_key_and_released_ones_do_not() {
    let (_directory, parking) = file_store();
    let position = entry("a", 1, DUE_NOW).position;
    add(
        &worker_backlog(&shared(&parking)),
        "app",
        entry("a", 1, DUE_NOW),
    )
    .await;
    for is_released in [[true; 9].as_slice(), &[false; MAX_INTERRUPTIONS as usize]].concat() {
        let mut key = open(&worker_backlog(&shared(&parking)), "a", "app").await;
        assert_eq!(lease(&mut key, &position).await, LeaseResult::Granted);
        if is_released {
            key.release(&position, &Release::Unchanged).await.unwrap();
        }
    }
    let last_lease = open(&worker_backlog(&shared(&parking)), "a", "app")
        .await
        .lease(&position, BacklogState::Waiting)
        .await;
    assert!(
        matches!(last_lease, Ok(LeaseResult::Parked(_))),
        "{last_lease:?}"
    );
    assert_eq!(amount(&shared(&parking)).await.events, 1);
}

async fn keys_are_found_by_due_time_and_counted_by_tenant(parking: &Parking) {
    let backlog = worker_backlog(parking);
    for (key, n, minutes) in [("a1", 7, 3), ("a2", 5, 1), ("b1", 6, 2), ("a2", 8, 9)] {
        add(
            &backlog,
            "app",
            entry(
                key,
                n,
                AddReason::Waiting(Duration::from_mins(minutes), None),
            ),
        )
        .await;
    }
    park(&backlog, "app", "c1", 1).await;
    add(&backlog, "ap", entry("a1", 1, DUE_NOW)).await;
    let due_keys = backlog.store.due("app", 2).await.unwrap();
    assert_eq!(
        due_keys.iter().map(|(_, key)| key).collect::<Vec<_>>(),
        ["a2", "b1"]
    );
    assert_eq!(backlog.store.oldest("app").await.unwrap(), Some(NOON + 5));
    assert_eq!(totals(&backlog).await, ["ap a 1", "app a 3", "app b 1"]);

    let mut key = open(&backlog, "a2", "app").await;
    let first = key.first().await.unwrap().unwrap();
    assert_eq!(
        lease(&mut key, &first.position).await,
        LeaseResult::Denied,
        "not due"
    );
    remove(&mut key, &first).await;
    assert_eq!(backlog.store.oldest("app").await.unwrap(), Some(NOON + 6));
}

async fn a_parked_key_is_one_entry_for_all_of_its_destinations(parking: &Parking) {
    let backlog = worker_backlog(parking);
    fill(parking, "a", 1).await;
    for (key, destination) in [("a", "one"), ("a", "two"), ("a!", "one"), ("b", "two")] {
        park(&backlog, destination, key, 1).await;
        add(&backlog, destination, entry(key, 2, DUE_NOW)).await;
    }
    add(&backlog, "three", entry("a", 1, DUE_NOW)).await;
    assert_eq!(ids(parking, "a").await, ["a0", "a1", "a1", "a2", "a2"]);
    let mut cursor = None;
    let mut listed_keys = Vec::new();
    while let Some((group, key)) = parking
        .parked_keys()
        .keys(cursor.as_deref(), 1)
        .await
        .unwrap()
        .pop()
    {
        listed_keys.push(format!("{group} {}", key.events));
        cursor = Some(group);
    }
    assert_eq!(listed_keys, ["a 5", "a! 2", "b 2"]);

    let drop_report = command(CommandKind::Drop, None)
        .page_at(parking, Some("two"), &RelatedStores::default(), NOON)
        .await
        .unwrap();
    assert_eq!(
        (drop_report.events(), ids(parking, "a").await.len()),
        (4, 3)
    );
    run_command(parking, CommandKind::Drop, None).await;
    assert_eq!(
        (amount(parking).await.keys, totals(&backlog).await),
        (0, vec!["three a 1".to_owned()])
    );
}

async fn an_operator_changes_a_key_during_an_attempt(parking: &Parking) {
    let backlog = worker_backlog(parking);
    park(&backlog, "app", "a", 0).await;
    for n in 1..60 {
        add(&backlog, "app", entry("a", n, DUE_NOW)).await;
    }
    run_command(parking, CommandKind::Retry, None).await;
    let mut key = open(&backlog, "a", "app").await;
    let first = key.first().await.unwrap().unwrap();
    assert_eq!(
        key.lease(&first.position, BacklogState::Retry)
            .await
            .unwrap(),
        LeaseResult::Granted
    );

    run_command(parking, CommandKind::Skip, None).await;
    assert!(
        open(&backlog, "a", "app")
            .await
            .is_leased_elsewhere(wall_ms()),
        "the attempt is still in progress"
    );
    let next = key
        .remove(&first, RemovalReason::Delivered, Some(BacklogState::Retry))
        .await
        .unwrap();
    assert_eq!(
        (next, key.is_leased(), amount(parking).await.events),
        (None, false, 59)
    );
    run_command(parking, CommandKind::Drop, None).await;
    assert_eq!(backlog.store.entries(key.id(), "", 9).await.unwrap(), []);
    assert_eq!(amount(parking).await.keys, 0);
}

async fn an_earlier_entry_takes_the_place_of_a_failing_one(parking: &Parking) {
    let backlog = worker_backlog(parking);
    let guarded_entry = |n, reason| NewEntry {
        is_guarded: true,
        ..entry("a", n, reason)
    };
    let mut key = open(&backlog, "a", "app").await;
    let mut third_entry = guarded_entry(3, AddReason::InAttempt);
    key.add(&mut third_entry, None).await.unwrap();
    add(&backlog, "app", guarded_entry(2, DUE_NOW)).await;
    key.release(
        &third_entry.position,
        &Release::Parked(rejection_failure("app")),
    )
    .await
    .unwrap();
    assert_eq!(key.state(), Some(BacklogState::Waiting));

    let second_entry = key.first().await.unwrap().unwrap();
    lease(&mut key, &second_entry.position).await;
    key.release(
        &second_entry.position,
        &Release::Parked(rejection_failure("app")),
    )
    .await
    .unwrap();
    for (n, state) in [(4, BacklogState::Parked), (1, BacklogState::Retry)] {
        key.add(&mut guarded_entry(n, DUE_NOW), None).await.unwrap();
        assert_eq!(key.state(), Some(state));
    }
}

async fn the_largest_entries_round_trip(parking: &Parking) {
    let backlog = worker_backlog(parking);
    let entries = (0..5).map(|n| {
        let mut new_entry = entry(&format!("k{n}"), n, DUE_NOW);
        new_entry.entry.event.body = format!("\n\"{n}€\u{0}").repeat((1 << 20) / 7);
        new_entry
    });
    futures_util::future::join_all(entries.clone().map(|new| add(&backlog, "app", new))).await;
    for new in entries {
        let mut key = open(&backlog, new.entry.event.group(), "app").await;
        assert!(key.first().await.unwrap().unwrap().entry == new.entry);
        deliver_first(&mut key).await;
    }
    assert!(totals(&backlog).await.is_empty());
}

async fn rate_reports_are_replaced_and_listed_by_group(parking: &Parking) {
    let store = &*worker_backlog(parking).store;
    for (group, process, report) in [
        ("workers", "a", Some("old")),
        ("workers", "a", Some("new")),
        ("workers", "b", Some("removed")),
        ("workers", "b", None),
        ("gateways", "c", Some("other")),
    ] {
        store.set_rate_report(group, process, report).await.unwrap();
    }
    let reports = store.rate_reports("workers").await.unwrap();
    assert_eq!(reports, [("a".into(), "new".into())]);
}

async fn pauses_are_stored_with_their_length(parking: &Parking) {
    let store = &*worker_backlog(parking).store;
    for (is_paused, at) in [(true, 10), (true, 12), (false, 15), (false, 17), (true, 20)] {
        let mut settings = BacklogSettings::read(store).await.unwrap();
        settings
            .set_paused(store, "acme/app", is_paused, at)
            .await
            .unwrap();
    }
    let settings = BacklogSettings::read(store).await.unwrap();
    let pause = settings.pause("acme/app");
    assert_eq!(
        (pause.since, pause.total(22), settings.pause("app").since),
        (Some(20), 7, None)
    );
    settings.clone().forget(store, "acme/app").await.unwrap();
    assert_eq!(
        BacklogSettings::read(store)
            .await
            .unwrap()
            .recorded_names()
            .count(),
        0
    );
}

async fn the_latest_change_is_the_newest_audit_record_after_a_time(parking: &Parking) {
    let store = &*worker_backlog(parking).store;
    assert_eq!(store.latest_change(0).await.unwrap(), None);
    let newest_time = NOON + 10;
    for at in [NOON, newest_time] {
        let audit = Audit::retry_for(&sample("a", "a0", 0), at);
        store.write_audit(&audit).await.unwrap();
    }
    for (after, expected) in [
        (0, Some(newest_time)),
        (newest_time - 1, Some(newest_time)),
        (newest_time, None),
        (newest_time + 1, None),
    ] {
        assert_eq!(
            store.latest_change(after).await.unwrap(),
            expected,
            "{after}"
        );
    }
}

/// One worker adds the events of several keys while two others deliver them.
async fn concurrent_writers_agree_with_a_model(parking: &Parking) {
    const EVENT_COUNT: u64 = 60;
    let adding_worker = worker_backlog(parking);
    let mut random = fastrand::Rng::with_seed(71);
    let events: Vec<_> = (0..EVENT_COUNT)
        .map(|n| (["a", "b", "c"][random.usize(..3)], n))
        .collect();
    let mut expected = BTreeMap::<_, VecDeque<_>>::new();
    for (key, n) in &events {
        expected
            .entry((*key).to_owned())
            .or_default()
            .push_back(format!("{key}{n}"));
    }
    let expected = std::cell::RefCell::new(expected);
    let add_events = async {
        for (key, n) in &events {
            add(&adding_worker, "app", entry(key, *n, DUE_NOW)).await;
        }
    };
    let other_worker = worker_backlog(parking);
    let drain_backlog = async |backlog: &Backlog| {
        while expected
            .borrow()
            .values()
            .any(|remaining| !remaining.is_empty())
        {
            for (_, name) in backlog.store.due("app", 9).await.unwrap() {
                let mut key = open(backlog, &name, "app").await;
                let Some(first) = key.first().await.unwrap() else {
                    continue;
                };
                if lease(&mut key, &first.position).await == LeaseResult::Granted {
                    let next = expected.borrow_mut().get_mut(&name).unwrap().pop_front();
                    assert_eq!(next.as_deref(), Some(first.entry.event.id()));
                    remove(&mut key, &first).await;
                }
            }
        }
    };
    tokio::join!(
        add_events,
        drain_backlog(&adding_worker),
        drain_backlog(if adding_worker.store.is_shared() {
            &other_worker
        } else {
            &adding_worker
        })
    );
    assert!(totals(&adding_worker).await.is_empty());
}

#[tokio::test]
async fn a_database_is_usable_after_its_migration_and_workers_keep_their_rights() {
    let sql = hookgate_backends::postgres::Postgres::shared()
        .database()
        .await
        .unwrap();
    let role = &sql.name;
    hookgate_postgres_client::testing::create_schema(&sql, 1).await;
    sql.query(&format!(
        "CREATE ROLE {role} LOGIN; GRANT USAGE ON SCHEMA hookgate TO {role};
         GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA hookgate TO {role}"
    ))
    .await;
    let as_role =
        DatabaseSettings::from_url(&sql.url.replace("postgres@", &format!("{role}@"))).unwrap();
    let running_worker = PostgresParking::new(as_role.clone());
    let other_worker = PostgresParking::new(as_role);
    let store = &*worker_backlog(&shared(&running_worker)).store;
    let error = store.overview().await.unwrap_err();
    assert!(
        error.to_string().contains("hint: run `hookgate migrate`") && !error.is_missing_store()
    );

    DatabaseSettings::from_url(&sql.url)
        .unwrap()
        .migrate()
        .await
        .unwrap();
    add(
        &worker_backlog(&shared(&other_worker)),
        "app",
        entry("a", 1, DUE_NOW),
    )
    .await;
    assert_eq!(store.lookup("a", "").await.unwrap().records.len(), 1);
}

async fn concurrent_lookups_get_their_own_results(parking: &Parking) {
    let backlog = worker_backlog(parking);
    fill(parking, "a", 1).await;
    add(&backlog, "app", entry("b", 1, DUE_NOW)).await;
    parking
        .write_progress("c", &["app".to_owned()])
        .await
        .unwrap();
    let summary = async |name: &str| {
        let lookup = backlog.store.lookup(name, name).await.ok()?;
        Some((lookup.records.len(), lookup.done.len()))
    };
    // PostgreSQL rejects the last name.
    for last in ["e", "\0"] {
        let summaries =
            futures_util::future::join_all(["a", "b", "c", "d", last].map(&summary)).await;
        let expected = [(1, 0), (1, 0), (0, 1), (0, 0)];
        assert_eq!(summaries[..4], expected.map(Some));
    }
}

#[tokio::test]
async fn concurrent_lookups_in_a_database_share_one_statement() {
    let (sql, settings) = hookgate_postgres_client::testing::migrated().await;
    // This view returns the session and the start time of the statement that reads it.
    sql.query(
        "DROP TABLE hookgate.parking_progress;
         CREATE VIEW hookgate.parking_progress (effect, done) AS
         SELECT 'effect', ARRAY[pg_backend_pid()::text, statement_timestamp()::text]",
    )
    .await;
    let backlog = worker_backlog(&shared(&PostgresParking::new(settings)));
    let statement = async |key: &str| backlog.store.lookup(key, "effect").await.unwrap().done;
    assert_ne!(statement("a").await, statement("b").await);
    let (first, second) = tokio::join!(statement("a"), statement("b"));
    assert_eq!(first, second);
}
