//! Tests operator commands against the file, DynamoDB, PostgreSQL and in-memory stores.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use async_trait::async_trait;
use hookgate_backlog::command::RelatedStores;
use hookgate_backlog::progress::ProgressStore as _;
use hookgate_backlog::testing::memory::{MemoryParking, StoreChange, StoreLink};
use hookgate_interfaces::history::StepKind;
use hookgate_policy::history::WorkerHistory;
use hookgate_policy::testing::history::MemoryHistory;

use super::backlog::{park, worker_backlog};
use super::*;

everywhere! {
    each_change_leaves_a_record_and_a_dry_run_none
    a_second_skip_spares_the_event_that_has_not_failed
    pages_hold_each_key_once_and_a_change_reaches_all_of_them
    a_key_with_many_events_is_fully_searched_and_dropped_and_every_id_is_audited
    replay_filters_on_every_event_and_retry_on_the_first
}

fn key_names(report: &Report) -> Vec<&str> {
    report.keys.iter().map(|row| row.key.as_str()).collect()
}

async fn each_change_leaves_a_record_and_a_dry_run_none(parking: &Parking) {
    fill(parking, "a", 3).await;
    fill(parking, "aa", 1).await;
    let steps = [
        (CommandKind::Retry, Some((KeyState::Retry, 3)), &[][..]),
        (CommandKind::Stop, Some((KeyState::Parked, 3)), &[]),
        (CommandKind::Replay, Some((KeyState::Retry, 3)), &[]),
        (CommandKind::Skip, Some((KeyState::Retry, 2)), &["a0"]),
        (CommandKind::Drop, None, &["a1", "a2"]),
    ];
    for (n, (kind, expected, removed)) in steps.into_iter().enumerate() {
        let key_before = key(parking, "a").await;
        let now = NOON + n as u64;
        let mut command = Command {
            dry_run: true,
            rate: 5,
            ..command(kind, Some("a"))
        };
        let dry_run_report = command.run(parking, now).await.unwrap();
        assert_eq!(
            (dry_run_report.changed, key_names(&dry_run_report)),
            (false, vec!["a"])
        );
        assert_eq!(key(parking, "a").await, key_before);
        command.dry_run = false;
        assert!(command.run(parking, now).await.unwrap().changed);
        let key_after = key(parking, "a").await;
        assert_eq!(
            key_after.as_ref().map(|key| (key.state, key.events)),
            expected
        );
        assert!(
            key_after
                .is_none_or(|key| (key.rate, key.shares_rate) == (5, kind == CommandKind::Replay))
        );
        let audit = parking.audit_records(9).await.unwrap();
        assert_eq!(
            (audit.len(), audit[0].at, audit[0].what, &*audit[0].who),
            (n + 1, now, kind, "ann")
        );
        assert_eq!(audit[0].removed, removed);
    }
    assert_eq!(ids(parking, "aa").await, ["aa0"]);
}

async fn a_second_skip_spares_the_event_that_has_not_failed(parking: &Parking) {
    fill(parking, "a", 3).await;
    for (id, is_spared, remaining) in [
        (None, false, 2),
        (None, true, 2),
        (Some("a2"), true, 2),
        (Some("a1"), false, 1),
    ] {
        let skip_command = Command {
            id: id.map(Into::into),
            ..command(CommandKind::Skip, None)
        };
        let report = skip_command.run(parking, NOON).await.unwrap();
        assert_eq!(
            (report.spared.len(), amount(parking).await.events),
            (is_spared.into(), remaining)
        );
    }
    assert_eq!(ids(parking, "a").await, ["a2"]);
}

async fn pages_hold_each_key_once_and_a_change_reaches_all_of_them(parking: &Parking) {
    let all_ids: Vec<_> = (100..230).map(|n| n.to_string()).collect();
    for group in &all_ids {
        fill(parking, group, 1).await;
    }
    for (limit, first) in [(None, 100), (Some(65), 65)] {
        let mut list_command = Command {
            limit,
            ..Command::default()
        };
        let mut report = list_command.page(parking, NOON).await.unwrap();
        assert_eq!(report.keys.len(), first);
        list_command.after = report.next.clone();
        report.extend(list_command.page(parking, NOON).await.unwrap());
        assert_eq!(key_names(&report), all_ids);
        assert_eq!(report.next, None);
    }
    assert_eq!(
        key_names(&run_command(parking, CommandKind::Drop, None).await),
        all_ids
    );
    assert_eq!(amount(parking).await, ParkedTotals::default());
}

async fn a_key_with_many_events_is_fully_searched_and_dropped_and_every_id_is_audited(
    parking: &Parking,
) {
    fill(parking, "a", 120).await;
    for (id, expected) in [("a50", 1), ("a51", 1), ("a119", 1), ("a120", 0)] {
        let show_command = Command {
            id: Some(id.into()),
            ..command(CommandKind::Show, None)
        };
        let report = show_command.run(parking, NOON).await.unwrap();
        let shown_events = report.keys.iter().flat_map(|row| &row.all);
        assert_eq!(
            shown_events
                .map(|parked| parked.event.id())
                .collect::<Vec<_>>(),
            vec![id; expected]
        );
    }
    run_command(parking, CommandKind::Drop, None).await;
    assert_eq!(key(parking, "a").await, None);
    let audit = parking.audit_records(9).await.unwrap();
    let removed: std::collections::BTreeSet<_> =
        audit.iter().flat_map(|record| &record.removed).collect();
    assert_eq!((audit.len(), removed.len()), (3, 120));
}

async fn replay_filters_on_every_event_and_retry_on_the_first(parking: &Parking) {
    fill(parking, "a", 1).await;
    let refund = sample("a", "a1", 1).with("paid", "refunded").received(500);
    follow(parking, refund).await;
    let other_event = sample("b", "b0", 2).with("orders", "shop");
    try_hold(parking, other_event, Some(rejection()), NOON + 1)
        .await
        .unwrap();
    for (selection, expected_for_retry, expected_for_replay) in [
        (r#"{"source":"acme/shop"}"#, "b", "b"),
        (r#"{"source":"/acme/*"}"#, "ab", "ab"),
        (r#"{"kind":"*.refunded"}"#, "", "a"),
        (r#"{"since":500}"#, "ab", "a"),
        (r#"{"since":2,"until":500}"#, "", ""),
        (r#"{"since":500,"kind":"hmac.paid"}"#, "ab", ""),
        (r#"{"until":1700000000001}"#, "a", "ab"),
    ] {
        for (kind, expected) in [
            (CommandKind::Retry, expected_for_retry),
            (CommandKind::Replay, expected_for_replay),
        ] {
            let command = Command {
                which: serde_json::from_str(selection).unwrap(),
                ..command(kind, None)
            };
            let report = command.run(parking, NOON).await.unwrap();
            assert_eq!(
                key_names(&report).concat(),
                expected,
                "{kind:?} {selection}"
            );
        }
    }
}

/// Parks a copy of `a1` for the destination `two` after a command has read the events to remove and written its audit
/// record, but before the command changes the backlogs.
struct LateCopyLink {
    store: MemoryParking,
    is_copy_due: AtomicBool,
}

#[async_trait]
impl StoreLink for LateCopyLink {
    async fn delay(&self) {
        if self.is_copy_due.swap(false, Relaxed) {
            let backlog = worker_backlog(&shared(&self.store));
            park(&backlog, "two", "a", 1).await;
        }
    }

    fn changed(&self, change: StoreChange<'_>) {
        if matches!(change, StoreChange::Audited(_)) {
            self.is_copy_due.store(true, Relaxed);
        }
    }
}

/// Parks `a1` for the destination `one`, and drops the event while a worker parks it for `two` as well.
async fn drop_with_late_copy(store: &MemoryParking, related: &RelatedStores) {
    park(&worker_backlog(&shared(store)), "one", "a", 1).await;
    let link = LateCopyLink {
        store: store.clone(),
        is_copy_due: AtomicBool::new(false),
    };
    let operator_store = store.with_link(link, false);
    let report = command(CommandKind::Drop, Some("a"))
        .run_recorded(&shared(&operator_store), related, NOON)
        .await
        .unwrap();
    assert_eq!(report.events(), 1, "the command read only the first copy");
    assert_eq!(amount(&shared(store)).await, ParkedTotals::default());
}

#[tokio::test]
async fn a_copy_that_is_parked_during_a_drop_is_recorded_as_dropped() {
    let history = MemoryHistory::default();
    let related = RelatedStores {
        history: WorkerHistory(Arc::new(history.clone())),
        ..RelatedStores::default()
    };
    drop_with_late_copy(&MemoryParking::default(), &related).await;
    assert_eq!(
        history.steps("a1"),
        [
            (StepKind::Dropped, "one".to_owned()),
            (StepKind::Dropped, "two".to_owned()),
        ]
    );
}

#[tokio::test]
async fn the_item_progress_of_a_copy_that_is_parked_during_a_drop_is_deleted() {
    let store = MemoryParking::default();
    let progress_key = ReservedKey::SentItems(None, "two", "effect of a1").encode();
    let progress = ["digest".to_owned()];
    store
        .write_progress(&progress_key, &progress)
        .await
        .unwrap();
    drop_with_late_copy(&store, &RelatedStores::default()).await;
    let remaining_progress = store.read_progress(&progress_key).await.unwrap();
    assert!(remaining_progress.is_empty(), "{remaining_progress:?}");
}
