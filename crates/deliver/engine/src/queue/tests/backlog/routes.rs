//! Tests how the entries of a backlog follow changes of the routes.

mod owed;
mod upgrade;

use hookgate_backlog::record::BacklogState;
use hookgate_template::Input;
use hookgate_template::program::{Item, Program, ProgramError};

use super::*;

/// Returns routes that send every event to the destinations in `names`, which are separated by `+`. Without names, they
/// drop it.
fn route_all_to(names: &str) -> Vec<Route> {
    vec![Route {
        to: names.split_terminator('+').map(str::to_owned).collect(),
        ..Route::all_to("")
    }]
}

impl Fleet {
    /// Sends the event `e{n}` of the key `a` to the destinations `a` and `b`, with a sequence number from the provider.
    fn send_numbered(&self, kind: &str, n: usize) {
        let event = hookgate_policy::testing::numbered(&format!("e{n}"), &n.to_string(), n as u64);
        let event = event
            .with("/acme/", "/a+b/")
            .with("hmac.paid", &format!("hmac.{kind}"));
        self.rig.queue.send(event.received(wall_ms()));
    }
}

/// Sends events while all destinations are down, and applies the routes `changes`, each after its delay. Asserts that the
/// destinations of the last routes then receive every event in order, and that no entry is waiting.
async fn change_routes_during_an_outage(changes: &[(Duration, &str)]) {
    let fleet = Fleet::new(["a", "b", "c", "d"].map(|name| (name, ms(1))));
    let ids = numbered_ids("e", 3);
    for id in &ids {
        fleet.send("a+b", "e", id);
        for name in fleet.destinations.keys() {
            fleet.fail(name, &[id]);
        }
    }
    fleet
        .run_scenario(async |work| {
            sleep(seconds(5)).await;
            for (delay, names) in changes {
                sleep(*delay).await;
                fleet.reload(work, route_all_to(names));
            }
            sleep(seconds(10)).await;
            fleet
                .destinations
                .values()
                .for_each(Effects::clear_failures);
            sleep(seconds(90)).await;
            let store = &work.backlog.backlog.store;
            assert_eq!(
                store.overview().await.unwrap().totals.values().sum::<u64>(),
                0,
                "{changes:?}"
            );
        })
        .await;
    for name in changes.last().unwrap().1.split('+') {
        let mut delivered_ids = fleet.delivered_ids(name);
        delivered_ids.dedup();
        assert_eq!(delivered_ids, ids, "{name} after {changes:?}");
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
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..20 {
        let mut changes: Vec<_> = (0..rng.usize(2..6))
            .map(|_| (rng.choice(DELAYS).unwrap(), rng.choice(ROUTES).unwrap()))
            .collect();
        // The last change replaces every destination at which the events can be.
        changes.extend([(ms(15_000), "a+b+c"), (rng.choice(DELAYS).unwrap(), "d")]);
        change_routes_during_an_outage(&changes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_healthy_destination_gets_no_duplicates_when_another_is_replaced_twice() {
    let fleet = Fleet::new(["a", "b", "c", "d"].map(|name| (name, ms(1))));
    for name in ["a", "c"] {
        fleet.fail(name, &["e0"]);
    }
    for id in numbered_ids("e", 4) {
        fleet.send("a+b", "e", &id);
    }
    fleet
        .run_scenario(async |work| {
            for names in ["c+b", "d+b"] {
                sleep(seconds(30)).await;
                fleet.reload(work, route_all_to(names));
            }
            sleep(seconds(30)).await;
        })
        .await;
    assert_eq!(
        [fleet.delivered_ids("b"), fleet.delivered_ids("d")],
        [numbered_ids("e", 4), numbered_ids("e", 4)]
    );
}

#[tokio::test(start_paused = true)]
async fn an_entry_is_kept_while_its_message_has_not_reached_the_remaining_destination() {
    let fleet = Fleet::new([("a", ms(1)), ("b", ms(800))]);
    fleet.destinations["a"].fail("e0", retry_after(1), u32::MAX);
    fleet.fail("b", &["e1"]);
    fleet
        .run_scenario(async |work| {
            // The key has a backlog at `a` alone, so the next event is added there while `b` is still attempting it.
            fleet.send("a+b", "e", "e0");
            sleep(ms(900)).await;
            fleet.send("a+b", "e", "e1");
            sleep(ms(50)).await;
            fleet.reload(work, route_all_to("b"));
            sleep(seconds(30)).await;
            fleet.destinations["a"].clear_failures();
            fleet.reload(work, route_all_to("a"));
            sleep(seconds(60)).await;
        })
        .await;
    assert_eq!(
        fleet.delivered_ids("a").last().map(String::as_str),
        Some("e1")
    );
}

#[tokio::test(start_paused = true)]
async fn an_entry_moves_to_a_destination_that_its_interrupted_dispatch_never_reached() {
    // The worker restarts with the first routes, and reloads the others 5 s later.
    for [first, second] in [["a", "b"], ["b", "b"]] {
        let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(800))]);
        fleet.destinations["a"].fail("e0", retry_after(2), u32::MAX);
        fleet.fail("b", &["e1"]);
        fleet.send("a", "e", "e0");
        fleet.send("a+b", "e", "e1");
        fleet.run_scenario(async |_| sleep(ms(300)).await).await;
        assert!(!fleet.rig.queue.is_empty());

        (fleet.first_routes, fleet.rig.stop) =
            (Some(route_all_to(first)), CancellationToken::new());
        fleet.destinations["b"].clear_failures();
        fleet
            .run_scenario(async |work| {
                sleep(seconds(5)).await;
                fleet.reload(work, route_all_to(second));
                sleep(seconds(30)).await;
            })
            .await;
        assert_eq!(fleet.delivered_ids("b"), ["e0", "e1"], "{first}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_without_a_route_is_parked_until_the_route_returns() {
    let fleet = Fleet::new([("a", ms(1)), ("b", ms(1))]);
    fleet.fail("a", &["e0"]);
    for id in numbered_ids("e", 3) {
        fleet.send("a+b", "e", &id);
    }
    fleet
        .run_scenario(async |work| {
            sleep(seconds(10)).await;
            fleet.reload(work, route_all_to("b"));
            fleet.destinations["a"].clear_failures();
            sleep(seconds(60)).await;
            run_command(&fleet.rig.parking, CommandKind::Skip, None).await;
            run_command(&fleet.rig.parking, CommandKind::Retry, None).await;
            sleep(seconds(10)).await;
            assert_eq!(
                (
                    fleet.delivered_ids("a").len(),
                    fleet.rig.parked_totals().await.events
                ),
                (0, 3)
            );
            fleet.reload(work, route_all_to("a+b"));
            sleep(seconds(10)).await;
        })
        .await;
    assert_eq!(
        [fleet.delivered_ids("a"), fleet.delivered_ids("b")],
        [["e0", "e1", "e2"]; 2]
    );
}

#[tokio::test(start_paused = true)]
async fn a_route_change_that_no_worker_saw_copies_the_backlog_once_and_keeps_it() {
    let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(1))]);
    fleet.fail("a", &["e0"]);
    for (n, routes) in ["a", "b", "b"].into_iter().enumerate() {
        fleet.first_routes = Some(route_all_to(routes));
        fleet.rig.stop = CancellationToken::new();
        fleet.send("a", "e", &format!("e{n}"));
        fleet.run_scenario(async |_| sleep(seconds(30)).await).await;
    }
    assert_eq!(fleet.delivered_ids("b"), numbered_ids("e", 3));
    assert_eq!(fleet.rig.parked_totals().await.events, 1);

    run_command(&fleet.rig.parking, CommandKind::Retry, None).await;
    fleet.rig.stop = CancellationToken::new();
    fleet.run_scenario(async |_| sleep(seconds(30)).await).await;
    assert_eq!(fleet.delivered_ids("b"), numbered_ids("e", 3));
    assert_eq!(fleet.rig.parked_totals().await.events, 0);
}

/// A filter that passes only the events without a body.
struct HasNoBody;

impl Program for HasNoBody {
    fn run(&self, input: &Input) -> Result<Vec<Item>, ProgramError> {
        let passing_item = input.event().body.is_empty().then(|| Item {
            body: "true".into(),
            ..Item::default()
        });
        Ok(Vec::from_iter(passing_item))
    }

    fn run_briefly(&self, input: &Input) -> Option<Vec<Item>> {
        self.run(input).ok()
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_ends_if_the_new_routes_filter_excludes_the_event() {
    let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(1))]);
    fleet.destinations["a"].fail("e0", Failure::Permanent("no".into()), 1);
    fleet.send("a", "e", "e0");
    fleet.run_scenario(async |_| sleep(seconds(10)).await).await;

    fleet.first_routes = Some(route_all_to("b"));
    fleet.filter = Some(Script {
        program: Arc::new(HasNoBody),
        reads_body: true,
        ..Script::invalid_filter()
    });
    fleet.rig.stop = CancellationToken::new();
    fleet
        .run_scenario(async |work| {
            sleep(seconds(10)).await;
            run_command(&fleet.rig.parking, CommandKind::Retry, None).await;
            sleep(seconds(30)).await;
            let store = &work.backlog.backlog.store;
            let records = store.records("e").await.unwrap();
            let states: Vec<_> = records.iter().map(|record| record.state).collect();
            assert_eq!(states, [BacklogState::Parked]);
        })
        .await;
    assert!(fleet.delivered_ids("b").is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_route_that_is_deleted_during_a_retry_drops_nothing() {
    let fleet = Fleet::new([("a", seconds(3))]);
    fleet.destinations["a"].fail("e0", Failure::Permanent("no".into()), 1);
    for id in numbered_ids("e", 3) {
        fleet.send("a", "e", &id);
    }
    fleet
        .run_scenario(async |work| {
            sleep(seconds(10)).await;
            run_command(&fleet.rig.parking, CommandKind::Retry, None).await;
            sleep(seconds(2)).await;
            fleet.reload(work, route_all_to(""));
            sleep(seconds(10)).await;
            fleet.reload(work, route_all_to("a"));
            sleep(seconds(10)).await;
        })
        .await;
    assert_eq!(fleet.delivered_ids("a"), numbered_ids("e", 3));
}

#[tokio::test(start_paused = true)]
async fn a_missing_event_releases_its_parked_key_after_the_route_has_moved() {
    let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(1))]);
    for destination in fleet.destinations.values_mut() {
        destination.guards_sequence = true;
    }
    fleet.first_routes = Some(route_all_to("a"));
    fleet.destinations["a"].fail("e1", Failure::OutOfOrder("a gap".into()), 1);
    fleet.send_numbered("x", 1);
    fleet
        .run_scenario(async |work| {
            sleep(seconds(10)).await;
            fleet.reload(work, route_all_to("b"));
            fleet.send_numbered("x", 0);
            sleep(seconds(10)).await;
        })
        .await;
    assert_eq!(fleet.delivered_ids("b"), numbered_ids("e", 2));
}

#[tokio::test(start_paused = true)]
async fn destinations_whose_routes_are_narrowed_still_get_their_waiting_events() {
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
            .run_scenario(async |work| {
                sleep(seconds(10)).await;
                fleet.reload(work, vec![route("x", "a"), route("y", "b")]);
                for name in [first_healed, "a", "b"] {
                    fleet.destinations[name].clear_failures();
                    sleep(seconds(30)).await;
                }
            })
            .await;
        assert_eq!(
            [fleet.delivered_ids("a"), fleet.delivered_ids("b")],
            [numbered_ids("e", 6), numbered_ids("e", 6)]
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
            .run_scenario(async |work| {
                sleep(seconds(30)).await;
                fleet.reload(work, route_all_to("c"));
                sleep(seconds(120)).await;
            })
            .await;
        let mut delivered_ids = fleet.delivered_ids("c");
        delivered_ids.dedup();
        assert_eq!(delivered_ids, numbered_ids("e", 6), "{guards_sequence}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_event_does_not_overtake_a_rerouted_one_in_the_middle_of_its_backlog() {
    let fleet = Fleet::new([("a", ms(1)), ("b", ms(1))]);
    let route = |kind: &str, to| Route {
        kind: format!("hmac.{kind}"),
        ..Route::all_to(to)
    };
    fleet.fail("a", &["e0"]);
    fleet
        .run_scenario(async |work| {
            fleet.reload(work, route_all_to("a"));
            for (n, kind) in ["staying", "moving", "staying"].into_iter().enumerate() {
                fleet.send_numbered(kind, n);
            }
            sleep(seconds(30)).await;
            fleet.reload(work, vec![route("moving", "b"), route("staying", "a")]);
            fleet.send_numbered("moving", 3);
            sleep(seconds(30)).await;
            assert_eq!(
                fleet.delivered_ids("b"),
                ["e1", "e3"],
                "`a` is still failing"
            );
            fleet.destinations["a"].clear_failures();
            sleep(seconds(120)).await;
        })
        .await;
    assert_eq!(
        [fleet.delivered_ids("a"), fleet.delivered_ids("b")],
        [["e0", "e2"], ["e1", "e3"]]
    );
}

#[tokio::test(start_paused = true)]
async fn an_entry_moves_to_a_destination_that_its_dead_letter_never_reached() {
    let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(800))]);
    fleet.destinations["a"].fail("e0", retry_after(2), u32::MAX);
    fleet.fail("b", &["e1"]);
    fleet.send("a", "e", "e0");
    fleet.send("a+b", "e", "e1");
    fleet.run_scenario(async |_| sleep(ms(300)).await).await;
    let dead_letter = fleet.rig.queue.state().waiting.pop().unwrap();
    fleet.rig.dead.send(dead_letter);

    (fleet.first_routes, fleet.rig.stop) = (Some(route_all_to("a")), CancellationToken::new());
    fleet.destinations["b"].clear_failures();
    fleet
        .run_scenario(async |work| {
            sleep(seconds(5)).await;
            assert!(fleet.rig.dead.is_empty());
            fleet.reload(work, route_all_to("b"));
            sleep(seconds(30)).await;
        })
        .await;
    assert_eq!(fleet.delivered_ids("b"), ["e0", "e1"]);
}

#[tokio::test(start_paused = true)]
async fn a_new_destination_waits_for_the_parked_events_that_are_routed_to_it() {
    let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(1)), ("c", ms(1))]);
    fleet.first_routes = Some(route_all_to("a+c"));
    fleet.destinations["a"].fail("e0", Failure::Permanent("no".into()), u32::MAX);
    fleet.send("a", "e", "e0");
    fleet
        .run_scenario(async |work| {
            sleep(seconds(5)).await;
            fleet.reload(work, route_all_to("b+c"));
            fleet.send("a", "e", "e1");
            sleep(seconds(30)).await;
            assert!(fleet.delivered_ids("b").is_empty());
            assert_eq!(fleet.delivered_ids("c"), ["e0", "e1"]);
            run_command(&fleet.rig.parking, CommandKind::Retry, None).await;
            sleep(seconds(30)).await;
        })
        .await;
    assert_eq!(
        [fleet.delivered_ids("b"), fleet.delivered_ids("c")],
        [["e0", "e1"]; 2]
    );
}

#[tokio::test(start_paused = true)]
async fn the_entries_behind_an_erased_accounts_event_are_handed_over_without_it() {
    let fleet = Fleet::new(["a", "b", "c"].map(|name| (name, ms(1))));
    fleet.destinations["a"].fail("e0", retry_after(3600), u32::MAX);
    let account = r#""headers":[["ce-hookgateaccount","1"]],"generation""#;
    let erased_account_event = sample("e", "e0", fleet.sequence.replace(1))
        .with(r#""generation""#, account)
        .with("/acme/", "/a/");
    fleet
        .rig
        .queue
        .send(erased_account_event.received(wall_ms() - 1));
    fleet.send("a", "e", "e1");
    fleet
        .run_scenario(async |work| {
            let routing = &work.routing;
            routing
                .refresh
                .get_or_init(|| Box::new(|_| Box::pin(async { true })));
            sleep(seconds(5)).await;
            let accounts = [("a/orders".into(), ["1".into()].into())];
            routing.erased_accounts.add(&accounts.into(), wall_ms());
            fleet.reload(work, route_all_to("c"));
            sleep(seconds(20)).await;
        })
        .await;
    assert_eq!(fleet.delivered_ids("c"), ["e1"]);
}
