//! Tests backlogs that release 0.3.0 has left in the middle of a move.

use super::*;
use crate::parking::backlog::Backlog;
use crate::parking::backlog::key::{AddReason, NewEntry};
use crate::parking::backlog::record::{BacklogEntry, BacklogId};
use crate::parking::backlog::route_check::RouteCheck;

/// Stores the event `e{n}` as that release does. Without `has_passed`, the entry stands for other destinations.
async fn store(fleet: &Fleet, destination: &str, n: u64, has_passed: bool) {
    let event = sample("e", &format!("e{n}"), n);
    let route = serde_json::json!({
        "tenant": "acme", "source": "orders", "kind": "hmac.paid", "others": ["archive"], "has_passed": has_passed,
    });
    let mut new = NewEntry {
        position: event.sequence.clone(),
        entry: BacklogEntry {
            event,
            added_at: wall_ms(),
            route: serde_json::from_value(route).unwrap(),
            moved_from: None,
            failed: None,
        },
        is_guarded: false,
        reason: AddReason::Waiting(Duration::ZERO, None),
        check: RouteCheck::default(),
    };
    let backlog = Backlog::new(fleet.rig.parking.backlog().unwrap().0);
    let mut key = backlog.key(BacklogId::new("e", destination), None);
    key.add(&mut new, None).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_move_drains_whole() {
    let cases = [
        ("b+archive", "", "e0 e1 e2 e3"),
        ("a+archive", "e0 e1 e2 e3", ""),
        ("a+b+archive", "e1 e2 e3", "e0 e2 e3"),
    ];
    for (routes, at_a, at_b) in cases {
        let mut fleet = Fleet::new(["a", "b", "archive"].map(|name| (name, ms(1))));
        store(&fleet, "b", 0, true).await;
        store(&fleet, "a", 1, true).await;
        store(&fleet, "a", 2, false).await;
        fleet.sequence.set(3);
        fleet.send("acme", "e", "e3");
        fleet.first_routes = Some(all_to(routes));
        fleet.during(async |_| sleep(seconds(30)).await).await;
        let seen = ["a", "b", "archive"].map(|name| fleet.seen(name).join(" "));
        assert_eq!(seen, [at_a, at_b, "e3"], "{routes}");
    }
}
