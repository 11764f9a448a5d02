//! Tests how the entries of a backlog follow changes of the routes.

use super::*;
use crate::guard;

/// Returns routes that send every event to the destinations in `names`, which are separated by `+`.
fn all_to(names: &str) -> Vec<Route> {
    vec![Route {
        to: names.split('+').map(str::to_owned).collect(),
        ..Route::all_to("")
    }]
}

impl Fleet {
    /// Sends the event `e{n}` of the key `a` to the destinations `a` and `b`, with a sequence number from the provider.
    fn send_numbered(&self, kind: &str, n: usize) {
        let event = guard::tests::numbered(&format!("e{n}"), &n.to_string(), n as u64);
        let event = event
            .with("/acme/", "/a+b/")
            .with("hmac.paid", &format!("hmac.{kind}"));
        self.rig.queue.send(event.received(wall_ms()));
    }
}

/// Sends events while all destinations are down, and applies the routes `changes`, each after its delay. Asserts that the
/// destinations of the last routes then receive every event in order, and that no entry is left.
async fn change_routes_during_an_outage(changes: &[(Duration, &str)]) {
    let fleet = Fleet::new([("a", ms(1)), ("b", ms(1)), ("c", ms(1))]);
    let ids = numbered("e", 3);
    for id in &ids {
        fleet.send("a+b", "e", id);
        for name in fleet.destinations.keys() {
            fleet.fail(name, &[id]);
        }
    }
    fleet
        .during(async |work| {
            sleep(seconds(5)).await;
            for (delay, names) in changes {
                sleep(*delay).await;
                fleet.reload(work, all_to(names));
            }
            sleep(seconds(10)).await;
            fleet.destinations.values().for_each(Effects::heal);
            sleep(seconds(90)).await;
            let store = &work.backlog.as_ref().unwrap().backlog.store;
            assert_eq!(
                store.overview().await.unwrap().totals.values().sum::<u64>(),
                0,
                "{changes:?}"
            );
        })
        .await;
    for name in changes.last().unwrap().1.split('+') {
        let mut seen = fleet.seen(name);
        seen.dedup();
        assert_eq!(seen, ids, "{name} after {changes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_destination_that_is_routed_again_gets_the_events_that_have_left_its_backlog() {
    for routes in [
        "a b",
        "c a",
        "c b",
        "c a+b",
        "a+c b a",
        "a+c c a",
        "a+c a b",
        "a+c b+c a+b",
    ] {
        let changes: Vec<_> = routes
            .split(' ')
            .map(|names| (seconds(15), names))
            .collect();
        change_routes_during_an_outage(&changes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn no_sequence_of_route_changes_loses_or_reorders_a_waiting_event() {
    const ROUTES: [&str; 7] = ["a", "b", "c", "a+b", "a+c", "b+c", "a+b+c"];
    const DELAYS: [Duration; 4] = [ms(1), ms(150), ms(3000), ms(15_000)];
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..20 {
        let mut changes: Vec<_> = (0..random.usize(2..6))
            .map(|_| {
                (
                    random.choice(DELAYS).unwrap(),
                    random.choice(ROUTES).unwrap(),
                )
            })
            .collect();
        // A destination that is merely added beside another gets no waiting events, so the last routes have only one.
        changes.push((random.choice(DELAYS).unwrap(), ROUTES[random.usize(..3)]));
        change_routes_during_an_outage(&changes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_healthy_destination_gets_no_duplicates_when_another_is_replaced_twice() {
    let fleet = Fleet::new(["a", "b", "c", "d"].map(|name| (name, ms(1))));
    for name in ["a", "c"] {
        fleet.fail(name, &["e0"]);
    }
    for id in numbered("e", 4) {
        fleet.send("a+b", "e", &id);
    }
    fleet
        .during(async |work| {
            for names in ["c+b", "d+b"] {
                sleep(seconds(30)).await;
                fleet.reload(work, all_to(names));
            }
            sleep(seconds(30)).await;
        })
        .await;
    assert_eq!(
        [fleet.seen("b"), fleet.seen("d")],
        [numbered("e", 4), numbered("e", 4)]
    );
}

#[tokio::test(start_paused = true)]
async fn an_entry_is_kept_while_its_message_has_not_reached_the_remaining_destination() {
    let fleet = Fleet::new([("a", ms(1)), ("b", ms(800))]);
    let later = Failure::Transient {
        reason: "later".into(),
        after: Some(seconds(1)),
    };
    fleet.destinations["a"].fail("e0", later, u32::MAX);
    fleet.fail("b", &["e1"]);
    fleet
        .during(async |work| {
            // The key has a backlog at `a` alone, so the next event is added there while `b` is still attempting it.
            fleet.send("a+b", "e", "e0");
            sleep(ms(900)).await;
            fleet.send("a+b", "e", "e1");
            sleep(ms(50)).await;
            fleet.reload(work, all_to("b"));
            sleep(seconds(30)).await;
            fleet.destinations["a"].heal();
            fleet.reload(work, all_to("a"));
            sleep(seconds(60)).await;
        })
        .await;
    assert_eq!(fleet.seen("a").last().map(String::as_str), Some("e1"));
}

#[tokio::test(start_paused = true)]
async fn an_entry_moves_to_a_destination_that_its_interrupted_dispatch_never_reached() {
    // The worker restarts with the first routes, and reloads the others 5 s later.
    for [first, second] in [["a", "b"], ["b", "b"]] {
        let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(800))]);
        let later = Failure::Transient {
            reason: "later".into(),
            after: Some(seconds(2)),
        };
        fleet.destinations["a"].fail("e0", later, u32::MAX);
        fleet.fail("b", &["e1"]);
        fleet.send("a", "e", "e0");
        fleet.send("a+b", "e", "e1");
        fleet.during(async |_| sleep(ms(300)).await).await;
        assert!(!fleet.rig.queue.is_empty());

        (fleet.first_routes, fleet.rig.stop) = (Some(all_to(first)), CancellationToken::new());
        fleet.destinations["b"].heal();
        fleet
            .during(async |work| {
                sleep(seconds(5)).await;
                fleet.reload(work, all_to(second));
                sleep(seconds(30)).await;
            })
            .await;
        assert_eq!(fleet.seen("b"), ["e0", "e1"], "{first}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_entry_moves_to_a_destination_that_its_message_does_not_reach_in_time() {
    let fleet = Fleet::new([("a", ms(1)), ("b", ms(1))]);
    fleet.fail("a", &["e0"]);
    fleet.send("a+b", "e", "e0");
    fleet
        .during(async |work| {
            sleep(seconds(10)).await;
            // This looks the same as a message that is still in the queue.
            fleet
                .rig
                .parking
                .progress("effect of e0", &["a".into()])
                .await
                .unwrap();
            fleet.reload(work, all_to("b"));
            sleep(seconds(60)).await;
            assert_eq!(fleet.seen("b"), ["e0"]);
            sleep(seconds(90)).await;
        })
        .await;
    assert_eq!(fleet.seen("b"), ["e0", "e0"]);
}

#[tokio::test(start_paused = true)]
async fn two_backlogs_that_are_divided_by_type_deliver_each_event_once() {
    for (guards_sequence, first_healed) in [(false, "a"), (false, "b"), (true, "a"), (true, "b")] {
        let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(1))]);
        fleet.destinations.get_mut("a").unwrap().guards_sequence = guards_sequence;
        for name in ["a", "b"] {
            fleet.fail(name, &["e0", "e1"]);
        }
        for n in 0..6 {
            fleet.send_numbered(["x", "y"][n % 2], n);
        }
        let route = |kind: &str, to| Route {
            kind: format!("hmac.{kind}"),
            ..Route::all_to(to)
        };
        fleet
            .during(async |work| {
                sleep(seconds(10)).await;
                fleet.reload(work, vec![route("x", "a"), route("y", "b")]);
                for name in [first_healed, "a", "b"] {
                    fleet.destinations[name].heal();
                    sleep(seconds(30)).await;
                }
            })
            .await;
        assert_eq!(
            [fleet.seen("a"), fleet.seen("b")],
            [["e0", "e2", "e4"], ["e1", "e3", "e5"]]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn two_backlogs_that_move_to_one_destination_keep_the_order() {
    for guards_sequence in [false, true] {
        let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(1)), ("c", ms(1))]);
        fleet.destinations.get_mut("a").unwrap().guards_sequence = guards_sequence;
        fleet.fail("a", &["e3"]);
        fleet.fail("b", &["e0"]);
        for n in 0..6 {
            fleet.send_numbered("x", n);
        }
        fleet
            .during(async |work| {
                sleep(seconds(30)).await;
                fleet.reload(work, all_to("c"));
                sleep(seconds(120)).await;
            })
            .await;
        let mut seen = fleet.seen("c");
        seen.dedup();
        assert_eq!(seen, numbered("e", 6), "{guards_sequence}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_event_does_not_overtake_a_moving_one_that_is_not_the_last_in_its_backlog() {
    let fleet = Fleet::new([("a", ms(1)), ("b", ms(1))]);
    let route = |tenant: &str, to| Route {
        tenant: tenant.into(),
        ..Route::all_to(to)
    };
    fleet.fail("a", &["e0"]);
    fleet
        .during(async |work| {
            fleet.reload(work, all_to("a"));
            for (tenant, id) in [("staying", "e0"), ("moving", "e1"), ("staying", "e2")] {
                fleet.send(tenant, "e", id);
            }
            sleep(seconds(30)).await;
            fleet.reload(work, vec![route("moving", "b"), route("staying", "a")]);
            fleet.send("moving", "e", "e3");
            sleep(seconds(30)).await;
            fleet.destinations["a"].heal();
            sleep(seconds(120)).await;
        })
        .await;
    assert_eq!(
        [fleet.seen("a"), fleet.seen("b")],
        [["e0", "e2"], ["e1", "e3"]]
    );
}

#[tokio::test(start_paused = true)]
async fn an_entry_moves_to_a_destination_that_its_dead_letter_never_reached() {
    let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(800))]);
    let later = Failure::Transient {
        reason: "later".into(),
        after: Some(seconds(2)),
    };
    fleet.destinations["a"].fail("e0", later, u32::MAX);
    fleet.fail("b", &["e1"]);
    fleet.send("a", "e", "e0");
    fleet.send("a+b", "e", "e1");
    fleet.during(async |_| sleep(ms(300)).await).await;
    let letter = fleet.rig.queue.state().waiting.pop().unwrap();
    fleet.rig.dead.send(letter);

    (fleet.first_routes, fleet.rig.stop) = (Some(all_to("a")), CancellationToken::new());
    fleet.destinations["b"].heal();
    fleet
        .during(async |work| {
            sleep(seconds(5)).await;
            assert!(fleet.rig.dead.is_empty());
            fleet.reload(work, all_to("b"));
            sleep(seconds(30)).await;
        })
        .await;
    assert_eq!(fleet.seen("b"), ["e0", "e1"]);
}

#[tokio::test(start_paused = true)]
async fn an_entry_does_not_rely_on_a_copy_that_waits_in_another_destinations_backlog() {
    let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(1)), ("c", ms(1))]);
    fleet.first_routes = Some(all_to("a+c"));
    fleet.destinations["a"].fail("e0", Failure::Permanent("no".into()), u32::MAX);
    fleet.fail("c", &["e1"]);
    fleet.send("a", "e", "e0");
    fleet
        .during(async |work| {
            sleep(seconds(5)).await;
            // The copy for `b` waits behind the event that is parked at `a`.
            fleet.reload(work, all_to("b+c"));
            fleet.send("a", "e", "e1");
            sleep(seconds(30)).await;
            // That copy is dropped, because `c` has one.
            fleet.reload(work, all_to("c"));
            asked(&*fleet.rig.parking, CommandKind::Retry, None).await;
            sleep(seconds(30)).await;
            assert!(fleet.seen("b").is_empty() && fleet.rig.amount().await.events == 0);
            fleet.reload(work, all_to("b"));
            sleep(seconds(90)).await;
        })
        .await;
    assert_eq!(fleet.seen("b"), ["e1"]);
}
