//! Tests backlogs that release 0.3.0 has left in the middle of a move.

use hookgate_backlog::Backlog;
use hookgate_backlog::key::{AddReason, NewEntry};
use hookgate_backlog::record::BacklogId;
use hookgate_backlog::route_check::RouteCheck;
use hookgate_backlog::store::{BacklogWrite, KeyChange};

use super::*;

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
    let backlog = Backlog::new(Arc::clone(&fleet.rig.parking));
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

async fn erase_route_check(fleet: &Fleet, destination: &str) {
    let store = Arc::clone(&fleet.rig.parking);
    let id = BacklogId::new("e", destination);
    let old_record = store.record(&id).await.unwrap();
    let mut new_record = old_record.clone().unwrap();
    new_record.version ^= 1;
    new_record.check = RouteCheck::default();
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
        erase_route_check(&fleet, "a").await;
        fleet.rig.stop = CancellationToken::new();
        fleet.run_scenario(async |_| sleep(seconds(30)).await).await;
    }
    assert_eq!(fleet.delivered_ids("b"), numbered_ids("e", 3));
    assert_eq!(fleet.rig.parked_totals().await.events, 3);
}
