//! Tests when events move to the backlog and how it drains, using a paused clock.

mod damage;
mod idle;
mod notifications;
mod routes;
mod shares;
mod unmatched;

use hookgate_policy::clock::wall_ms;

use super::queue_failures::seconds;
use super::*;
use crate::reshape::script::Script;
use crate::routing::route::RouteIndex;
use crate::routing::route::unmatched::Unmatched;
use crate::routing::tenant::{TenantMode, TenantRouting};
use crate::routing::{ActiveDestinations, Routing};

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn empty_tenant(version: u64, mode: TenantMode) -> TenantRouting<Effects> {
    let destinations = ActiveDestinations::default();
    TenantRouting::new(version, mode, destinations, RouteIndex::default())
}

/// Destinations with their own behavior. An event goes to those that its tenant's name lists, separated by `+`.
struct Fleet {
    rig: TestEngine,
    destinations: BTreeMap<String, Effects>,
    sequence: std::cell::Cell<u64>,
    /// The routes with which the worker starts, instead of those by tenant.
    first_routes: Option<Vec<Route>>,
    unmatched: Unmatched,
    /// The filter of every route.
    filter: Option<Script>,
}

impl Fleet {
    /// Each destination is given with its latency, and allows 32 concurrent attempts.
    fn new(destinations: impl IntoIterator<Item = (impl Into<String>, Duration)>) -> Self {
        let effects = |slow| Effects {
            slow,
            pace: Some(Arc::new(Pace::new(32, 0))),
            ..Effects::default()
        };
        let mut harness = TestEngine::new();
        harness.limits = Limits::default();
        Self {
            rig: harness,
            destinations: destinations
                .into_iter()
                .map(|(name, slow)| (name.into(), effects(slow)))
                .collect(),
            sequence: 0.into(),
            first_routes: None,
            unmatched: Unmatched::Park,
            filter: None,
        }
    }

    fn send(&self, tenant: &str, key: &str, id: &str) {
        let event = sample(key, id, self.sequence.replace(self.sequence.get() + 1));
        self.rig.queue.send(
            event
                .with("/acme/", &format!("/{tenant}/"))
                .received(wall_ms()),
        );
    }

    fn delivered_ids(&self, name: &str) -> Vec<String> {
        self.destinations[name].delivered_ids()
    }

    async fn run_scenario(&self, scenario: impl AsyncFnOnce(&Processor<Effects>)) {
        let engine = self.rig.engine();
        let route = |tenant: &str| Route {
            tenant: tenant.into(),
            to: tenant.split('+').map(str::to_owned).collect(),
            ..Route::all_to("")
        };
        let tenants = self.destinations.keys().map(String::as_str).chain(["a+b"]);
        let routes = self.first_routes.clone();
        let routing = self.routing(routes.unwrap_or_else(|| tenants.map(route).collect()));
        engine.work.routing.current.store(Arc::new(routing));
        tokio::join!(engine.run(), async {
            scenario(&engine.work).await;
            self.rig.stop.cancel();
        });
    }

    fn reload(&self, work: &Processor<Effects>, routes: Vec<Route>) {
        work.reload(self.routing(routes));
    }

    fn routing(&self, routes: Vec<Route>) -> Routing<Effects> {
        let named_destination =
            |(name, call): (&String, &Effects)| (name.clone(), destination(call.clone()));
        let destinations = self.destinations.iter().map(named_destination).collect();
        let filtered_routes = routes.into_iter().map(|route| (route, self.filter.clone()));
        let mut index = RouteIndex::with_filters(filtered_routes);
        index.unmatched.default = self.unmatched;
        Routing::new(destinations, BTreeMap::new(), index, Backoff::default())
    }

    /// Makes a destination fail for these events until it is healed.
    fn fail(&self, name: &str, ids: &[&str]) {
        for id in ids {
            self.destinations[name].fail(id, Failure::unavailable("down"), u32::MAX);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_destination_that_is_slow_or_down_delays_another_by_less_than_a_second() {
    for (latency, is_down) in [(seconds(10), false), (ms(150), false), (ms(1), true)] {
        let fleet = Fleet::new([("a", latency), ("b", ms(1))]);
        for n in 0..400 {
            fleet.send("a", &format!("a{}", n % 200), &format!("a{n}"));
            if is_down {
                fleet.fail("a", &[&format!("a{n}")]);
            }
        }
        fleet.send("b", "b", "b0");
        fleet
            .run_scenario(async |work| {
                sleep(seconds(1)).await;
                assert_eq!(fleet.delivered_ids("b"), ["b0"], "{latency:?}");
                assert!(
                    fleet.rig.queue.is_empty() && work.telemetry.encode().contains("in_flight 0\n")
                );
                fleet.destinations["a"].clear_failures();
                sleep(seconds(140)).await;
            })
            .await;
        let delivered_ids = fleet.delivered_ids("a");
        let position = |n: usize| {
            delivered_ids
                .iter()
                .position(|id| *id == format!("a{n}"))
                .unwrap()
        };
        assert!(
            delivered_ids.len() == 400 && (0..200).all(|n| position(n) < position(n + 200)),
            "{latency:?}"
        );
        assert_eq!(fleet.destinations["a"].in_flight.lock().unwrap().1, 32);
    }
}

#[tokio::test(start_paused = true)]
async fn a_burst_for_an_unresponsive_destination_frees_capacity_early_for_a_busy_one() {
    let fleet = Fleet::new([("a", Duration::from_hours(1)), ("b", ms(1))]);
    fleet.send("b", "b0", "b0");
    for id in numbered_ids("a", 300) {
        fleet.send("a", &id, &id);
    }
    fleet.send("b", "b1", "b1");
    fleet
        .run_scenario(async |_| {
            sleep(ms(50)).await;
            assert_eq!(fleet.delivered_ids("b"), numbered_ids("b", 2));
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn many_destinations_with_few_events_each_free_capacity_when_the_worker_is_full() {
    for is_down in [false, true] {
        let names = numbered_ids("a", 100);
        let latency = if is_down { ms(1) } else { seconds(20) };
        let failing_destinations = names.iter().map(|name| (name.as_str(), latency));
        let fleet = Fleet::new(failing_destinations.chain([("b", ms(1))]));
        for (round, name) in (0..2).flat_map(|round| names.iter().map(move |name| (round, name))) {
            let id = format!("{name}-{round}");
            if is_down {
                fleet.fail(name, &[&id]);
            }
            fleet.send(name, &id, &id);
        }
        fleet.send("b", "b", "b0");
        fleet
            .run_scenario(async |_| {
                sleep(ms(700)).await;
                assert_eq!(fleet.delivered_ids("b"), ["b0"], "{is_down}");
            })
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_destinations_of_one_event_do_not_wait_for_each_other() {
    let fleet = Fleet::new([("a", seconds(20)), ("b", ms(1))]);
    for id in numbered_ids("e", 5) {
        fleet.send("a+b", "e", &id);
    }
    fleet
        .run_scenario(async |_| {
            sleep(seconds(2)).await;
            assert_eq!(
                (fleet.delivered_ids("a").len(), fleet.delivered_ids("b")),
                (0, numbered_ids("e", 5))
            );
            sleep(seconds(100)).await;
        })
        .await;
    // The attempt that outlasted its message, and its first lease, was neither repeated nor overlapped.
    assert_eq!(
        (
            fleet.delivered_ids("a"),
            fleet.destinations["a"].in_flight.lock().unwrap().1
        ),
        (numbered_ids("e", 5), 1)
    );
    assert!(
        fleet
            .rig
            .parking
            .read_progress("effect of e0")
            .await
            .unwrap()
            .is_empty()
    );
}

#[tokio::test(start_paused = true)]
async fn no_backlog_is_used_for_healthy_destinations_or_a_single_slow_one() {
    for destinations in [vec![("a", ms(20)), ("b", ms(20))], vec![("a", seconds(2))]] {
        let fleet = Fleet::new(destinations);
        for n in 0..300 {
            fleet.send("a", &format!("a{n}"), &format!("a{n}"));
        }
        fleet
            .run_scenario(async |work| {
                sleep(seconds(30)).await;
                let metrics = work.telemetry.encode();
                assert!(
                    metrics.contains("outcome=\"done\"} 300\n") && !metrics.contains("backlogged"),
                    "{metrics}"
                );
            })
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn unresponsive_destinations_leave_capacity_for_a_draining_backlog() {
    let silent_destinations = (0..20).map(|n| (format!("s{n}"), Duration::from_hours(1)));
    let fleet = Fleet::new(silent_destinations.chain([("a".to_owned(), ms(1))]));
    for n in 0..800 {
        fleet.send(&format!("s{}", n % 20), &format!("s{n}"), &format!("s{n}"));
    }
    fleet.destinations["a"].fail("a0", retry_after(3), 1);
    for id in numbered_ids("a", 30) {
        fleet.send("a", "a", &id);
    }
    fleet.run_scenario(async |_| sleep(seconds(8)).await).await;
    assert_eq!(fleet.delivered_ids("a"), numbered_ids("a", 30));
}

#[tokio::test(start_paused = true)]
async fn an_unusable_store_leaves_events_in_the_queue() {
    let fleet = Fleet::new([("a", ms(1)), ("b", ms(1))]);
    let [file, moved_path] =
        ["parking.redb", "away"].map(|name| fleet.rig.directory.path().join(name));
    std::fs::rename(&file, &moved_path).unwrap();
    fleet.fail("a", &["a0"]);
    for id in numbered_ids("a", 3) {
        fleet.send("a", "a", &id);
    }
    fleet
        .run_scenario(async |_| {
            sleep(seconds(45)).await;
            assert_eq!(fleet.rig.queue.state().in_flight.len(), 3);
            std::fs::rename(&moved_path, &file).unwrap();
            fleet.destinations["a"].clear_failures();
            sleep(seconds(20)).await;
        })
        .await;
    assert!(fleet.rig.queue.is_empty());
    assert_eq!(fleet.delivered_ids("a"), numbered_ids("a", 3));
}

#[tokio::test(start_paused = true)]
async fn a_redelivered_message_does_not_repeat_an_entry_that_has_drained() {
    let mut fleet = Fleet::new([("a", ms(1)), ("b", ms(1))]);
    fleet.destinations["a"].fail("a0", retry_after(2), 1);
    fleet.send("a", "a", "a0");
    fleet.rig.queue.state().loses_receipts = true;
    fleet.run_scenario(async |_| sleep(seconds(5)).await).await;
    assert_eq!(fleet.delivered_ids("a"), ["a0"]);
    (fleet.rig.queue.state().loses_receipts, fleet.rig.stop) = (false, CancellationToken::new());
    fleet.rig.queue.expire();
    fleet.run_scenario(async |_| sleep(seconds(5)).await).await;
    assert!(fleet.rig.queue.is_empty() && fleet.delivered_ids("a") == ["a0"]);
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_is_inserted_in_order_in_a_backlog_and_parks_the_key_when_reached() {
    let fleet = Fleet::new([("a", ms(1)), ("b", ms(1))]);
    fleet.fail("a", &["a0"]);
    let event = |n, sequence| {
        sample("a", &format!("a{n}"), sequence)
            .with("/acme/", "/a/")
            .received(n)
    };
    for n in [0, 2] {
        fleet.rig.queue.send(event(n, 100 + n));
    }
    fleet
        .run_scenario(async |_| {
            sleep(seconds(2)).await;
            fleet.rig.dead.send(event(1, 7));
            sleep(seconds(2)).await;
            fleet.destinations["a"].clear_failures();
            sleep(seconds(20)).await;
            assert_eq!(
                (
                    fleet.delivered_ids("a"),
                    fleet.rig.parked_totals().await.events
                ),
                (numbered_ids("a", 1), 2)
            );
            run_command(&fleet.rig.parking, CommandKind::Retry, None).await;
            sleep(seconds(2)).await;
        })
        .await;
    assert_eq!(fleet.delivered_ids("a"), numbered_ids("a", 3));
}

#[tokio::test(start_paused = true)]
async fn an_engine_whose_future_is_dropped_stops_draining_and_can_run_again() {
    let harness = TestEngine::with_events(1, 2);
    harness.effects.fail("0.0", retry_after(5), 1);
    let engine = harness.engine();
    timeout(seconds(2), engine.run()).await.unwrap_err();
    sleep(seconds(20)).await;
    assert!(harness.queue.is_empty() && harness.effects.delivered_ids().is_empty());
    timeout(seconds(10), engine.run()).await.unwrap_err();
    assert_eq!(harness.effects.delivered_ids(), ["0.0", "0.1"]);
}

#[tokio::test(start_paused = true)]
async fn moving_to_the_backlog_does_not_renew_the_quick_retries_of_a_conflict() {
    let fleet = Fleet::new([("a", ms(100))]);
    fleet.destinations["a"].fail("e0", Failure::Conflict("changed".into()), 1000);
    fleet.send("a", "e", "e0");
    fleet
        .run_scenario(async |work| {
            sleep(seconds(600)).await;
            assert_metric(work, "outcome=\"backlogged\"} 1");
        })
        .await;
    let attempts = 1000 - fleet.destinations["a"].failures.lock().unwrap()["e0"].1;
    assert_eq!(
        attempts,
        hookgate_policy::backoff::CONFLICT_BACKOFF.attempts + Backoff::default().attempts
    );
}
