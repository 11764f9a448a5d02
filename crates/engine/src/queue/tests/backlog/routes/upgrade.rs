//! Tests backlogs that release 0.3.0 has left in the middle of a move, or writes during one.

use hookgate_delivery::parking::backlog::Backlog;
use hookgate_delivery::parking::backlog::key::{AddReason, NewEntry};
use hookgate_delivery::parking::backlog::record::{
    BEHIND_HANDOVER_ERROR, BacklogId, BacklogState, KeyRecord,
};
use hookgate_delivery::parking::backlog::route_check::RouteCheck;
use hookgate_delivery::parking::backlog::store::{BacklogWrite, KeyChange};
use hookgate_message::Received;

use super::*;
use crate::processing::backlog::entry::RoutedEvent;
use crate::routing::filter::FilterResult;

/// Stores the event `e{n}` as that release does. Without `has_passed`, the entry stands for other destinations.
async fn store_legacy_entry(fleet: &Fleet, destination: &str, n: u64, has_passed: bool) {
    let event = sample("e", &format!("e{n}"), n);
    let route = serde_json::json!({
        "tenant": "acme", "source": "orders", "kind": "hmac.paid", "others": ["archive"], "has_passed": has_passed,
    });
    let mut new_entry = NewEntry::sample(
        event,
        wall_ms(),
        serde_json::from_value(route).unwrap(),
        AddReason::Waiting(Duration::ZERO, None),
    );
    let backlog = Backlog::new(fleet.rig.parking.backlog().unwrap().0);
    let mut key = backlog.key(BacklogId::new("e", destination), None);
    key.add(&mut new_entry, None).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_backlog_move_drains_completely() {
    let cases = [
        ("b+archive", "", "e0 e1 e2 e3"),
        ("a+archive", "e0 e1 e2 e3", ""),
        ("a+b+archive", "e1 e2 e3", "e0 e2 e3"),
    ];
    for (routes, at_a, at_b) in cases {
        let mut fleet = Fleet::new(["a", "b", "archive"].map(|name| (name, ms(1))));
        store_legacy_entry(&fleet, "b", 0, true).await;
        store_legacy_entry(&fleet, "a", 1, true).await;
        store_legacy_entry(&fleet, "a", 2, false).await;
        fleet.sequence.set(3);
        fleet.send("acme", "e", "e3");
        fleet.first_routes = Some(route_all_to(routes));
        fleet.run_scenario(async |_| sleep(seconds(30)).await).await;
        let delivered_ids = ["a", "b", "archive"].map(|name| fleet.delivered_ids(name).join(" "));
        assert_eq!(delivered_ids, [at_a, at_b, "e3"], "{routes}");
    }
}

/// Changes a record as that release does, which erases its route check.
async fn rewrite(fleet: &Fleet, destination: &str, edit: impl FnOnce(&mut KeyRecord)) {
    let store = fleet.rig.parking.backlog().unwrap().0;
    let id = BacklogId::new("e", destination);
    let old_record = store.record(&id).await.unwrap();
    let mut new_record = old_record.clone().unwrap();
    new_record.version ^= 1;
    new_record.check = RouteCheck::default();
    edit(&mut new_record);
    let change = KeyChange {
        id,
        before: old_record,
        after: Some(new_record),
        add: None,
        remove: Vec::new(),
    };
    let results = store
        .write(vec![BacklogWrite {
            change: Some(change),
            progress: None,
        }])
        .await;
    assert!(matches!(results[..], [Ok(true)]));
}

#[tokio::test(start_paused = true)]
async fn each_entry_is_copied_once_although_the_route_check_is_erased() {
    let mut fleet = Fleet::new(["a", "b", "archive"].map(|name| (name, ms(1))));
    fleet.first_routes = Some(route_all_to("b+archive"));
    for n in 0..3 {
        store_legacy_entry(&fleet, "a", n, true).await;
        rewrite(&fleet, "a", |_| {}).await;
        fleet.rig.stop = CancellationToken::new();
        fleet.run_scenario(async |_| sleep(seconds(30)).await).await;
    }
    assert_eq!(fleet.delivered_ids("b"), numbered_ids("e", 3));
    assert_eq!(fleet.rig.parked_totals().await.events, 3);
}

#[tokio::test(start_paused = true)]
async fn an_event_queued_behind_a_backlog_move_is_stored_as_failed_and_arrives_in_order() {
    let mut fleet = Fleet::new(["a", "b", "archive"].map(|name| (name, ms(1))));
    store_legacy_entry(&fleet, "a", 0, true).await;
    let backlog = Backlog::new(fleet.rig.parking.backlog().unwrap().0);
    let mut key = backlog.key(BacklogId::new("e", "b"), None);
    let records = key.refresh_all().await.unwrap();
    let event = sample("e", "e1", 1);
    let entry = |routes: &str, destination: &str| {
        RoutedEvent {
            routing: &fleet.routing(route_all_to(routes)),
            received: &Received::read_unresolved(&event.message).unwrap(),
            routed: &FilterResult {
                selected: routes.split('+').collect(),
                ..FilterResult::default()
            },
        }
        .entry_after(
            &records,
            &event,
            destination,
            AddReason::Waiting(Duration::ZERO, None),
        )
    };
    assert_eq!(entry("a+b+archive", "b").entry.failed, None);
    assert_eq!(entry("b+archive", "archive").entry.failed, None);
    let mut new_entry = entry("b+archive", "b");
    let failed = new_entry.entry.failed.clone().unwrap();
    assert_eq!(failed.error, BEHIND_HANDOVER_ERROR);
    key.add(&mut new_entry, None).await.unwrap();

    // That release parks the key when it reaches a failed entry.
    rewrite(&fleet, "b", |record| {
        record.state = BacklogState::Parked;
        record.failure = Some((new_entry.position, failed.into()));
    })
    .await;
    fleet.first_routes = Some(route_all_to("b+archive"));
    fleet.run_scenario(async |_| sleep(seconds(30)).await).await;
    assert_eq!(fleet.delivered_ids("b"), numbered_ids("e", 2));
}
