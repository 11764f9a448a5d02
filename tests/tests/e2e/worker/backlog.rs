//! Tests the backlog with real workers and stores: kills at each of its fail points, and the upgrade and rollback of a
//! shared store. `make chaos` runs more seeds.

use hookgate_policy::failpoint as at;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::until;

use super::*;

const KEYS: usize = 6;

/// The highest number of times that a worker passes a fail point before it is killed there.
const MAX_FAIL_POINT_PASSES: usize = 2;

/// The number of events that each key gets before each kill.
const EVENTS_PER_ROUND: usize = 3;

/// A site whose events go to `healthy` and to the site's own destination.
struct FanOut {
    site: WorkerSite,
    healthy: Destination,
    sent: usize,
}

fn key(n: usize) -> String {
    format!("k{n}-")
}

impl FanOut {
    async fn new(site: WorkerSite) -> Self {
        let healthy = Destination::default();
        let address = healthy.listen().await.expect("a destination");
        site.edit("attempts = 3\n", "");
        site.edit(
            "to = [\"effects\"]",
            &format!("to = ['effects', 'healthy']\n[destinations.healthy]\nurl = 'http://{address}'\nallow_private = true"),
        );
        site.edit(
            "[destinations.effects]",
            "[destinations.effects]\nbreaker_rest = '100ms'",
        );
        Self {
            site,
            healthy,
            sent: 0,
        }
    }

    /// Adds the destination `next`, which is the same application as the site's own, and routes the events there instead.
    fn route_to_successor(&self) {
        let site = &self.site;
        let next = format!(
            "[destinations.next]\nurl = '{}'\nallow_private = true\nbreaker_rest = '100ms'\n",
            site.url
        );
        site.edit(
            "[destinations.effects]",
            &format!("{next}[destinations.effects]"),
        );
        site.edit("['effects',", "['next',");
        site.edit(
            "[[routes]]",
            "[[routes]]\nsource = 'unused'\nto = ['effects', 'next']\n[[routes]]",
        );
    }

    /// Sends a round of events. The site's own destination answers 503 to the first event of each key.
    async fn send_round(&mut self) {
        for number in self.sent..self.sent + EVENTS_PER_ROUND {
            for key in (0..KEYS).map(key) {
                let id = format!("{key}{number}");
                if number == self.sent {
                    self.site.destination.reject(&format!("{SOURCE}{id}"), 503);
                }
                assert_eq!(self.site.consumed.deliver(&id, &key).await, 202);
            }
        }
        self.sent += EVENTS_PER_ROUND;
    }

    /// Returns the number of events in a destination's backlog, as the first worker reports it.
    async fn backlog_size(&self, name: &str) -> usize {
        let listing = self.site.destinations().await;
        let line = listing.lines().find(|line| line.starts_with(name));
        line.map_or(0, backlog_size)
    }

    /// Asserts that both destinations have received every event in order. A kill may repeat a request back to back.
    async fn expect_everything_in_order(&self) {
        self.site.destination.recover();
        let total = KEYS * self.sent;
        self.site.until_processed(total).await;
        self.site.until_drained().await;
        for destination in [&self.site.destination, &self.healthy] {
            for key in (0..KEYS).map(|n| format!("{SOURCE}{}", key(n))) {
                let mut received_events = destination.accepted_events();
                received_events.retain(|event| event.starts_with(&key));
                received_events.dedup();
                assert_eq!(
                    received_events,
                    numbered_ids(&key, self.sent),
                    "{}",
                    self.site.log()
                );
            }
        }
        assert_eq!(
            self.site.json("parked list").await["keys"],
            Value::Array(vec![])
        );
        setup::report(&format!("effects {} 0 0 0", 2 * total));
    }
}

/// Kills a worker at each fail point. With a shared store, a second worker runs beside it until each kill is due.
async fn kill_at_every_fail_point(parking: Parking, seed: u64) {
    let site = WorkerSite::with_parking(parking, "[queue.embedded]\nmax_receives = 100\n").await;
    let mut fan_out = FanOut::new(site).await;
    let mut random = fastrand::Rng::with_seed(seed);
    for point in at::BACKLOG.iter().copied() {
        let is_draining = [at::AFTER_DRAIN, at::AFTER_REMOVE].contains(&point);
        if point == at::AFTER_REROUTE {
            // Events that were still in the queue would go straight to the new destination.
            let worker = fan_out.site.worker("").await;
            fan_out.site.until_dequeued().await;
            worker.terminate().await.expect("it ends");
            fan_out.route_to_successor();
        }
        fan_out.send_round().await;
        let failpoint = format!(
            "{point}={}*off->return",
            random.usize(..=MAX_FAIL_POINT_PASSES)
        );
        let victim = std::cell::RefCell::new(fan_out.site.worker(&failpoint).await);
        let second_worker = match parking {
            Parking::File => None,
            _ => Some(fan_out.site.second_worker(&failpoint).await),
        };
        let second_worker = std::cell::RefCell::new(second_worker);
        let has_exited = || {
            victim.borrow_mut().has_exited()
                || second_worker
                    .borrow_mut()
                    .as_mut()
                    .is_some_and(Worker::has_exited)
        };
        if is_draining {
            // With fewer entries, both workers could drain them without being killed.
            let is_ready = || async {
                has_exited() || fan_out.backlog_size("effects").await > 2 * MAX_FAIL_POINT_PASSES
            };
            until_within(PARKING_DEADLINE, "a backlog", is_ready).await;
            fan_out.site.destination.recover();
        }
        until_within(PARKING_DEADLINE, point, || async { has_exited() }).await;
        for survivor in second_worker
            .into_inner()
            .into_iter()
            .chain([victim.into_inner()])
        {
            survivor.terminate().await.expect("it ends");
        }
    }
    let _worker = fan_out.site.worker("").await;
    let _other = match parking {
        Parking::File => None,
        _ => Some(fan_out.site.second_worker("").await),
    };
    // No worker saw the route change, so the entries were copied to `next` and have also stayed.
    fan_out.site.destination.recover();
    fan_out.site.until_drained().await;
    fan_out
        .site
        .json("parked drop --all --destination effects")
        .await;
    fan_out.expect_everything_in_order().await;
}

#[allow(clippy::print_stdout, reason = "the seed of a run that fails")]
async fn kill_with_each_seed(parking: Parking) {
    let seeds = setup::env_number("CHAOS_BACKLOG_SEEDS", 1);
    for seed in 1..=seeds {
        println!("{parking:?}: seed {seed} of {seeds}");
        Box::pin(kill_at_every_fail_point(parking, seed)).await;
    }
}

#[tokio::test]
async fn no_kill_loses_or_reorders_an_event_with_a_file() {
    kill_with_each_seed(Parking::File).await;
}

#[tokio::test]
async fn no_kill_loses_or_reorders_an_event_with_a_table_and_two_workers() {
    kill_with_each_seed(Parking::Table).await;
}

#[tokio::test]
async fn no_kill_loses_or_reorders_an_event_with_a_database_and_two_workers() {
    kill_with_each_seed(Parking::Database).await;
}

#[tokio::test]
async fn a_worker_waits_until_its_table_is_migrated() {
    let site = WorkerSite::for_queue(QueueSite::start("").await, Parking::Table).await;
    create_table(&site.dynamodb, &site.account).await;
    site.expect(
        "check --role worker",
        78,
        "the parking store needs a migration",
    )
    .await;
    site.consumed.accept(&["a0"]).await;
    let worker = site.worker("").await;
    site.until_logged("the parking store needs a migration")
        .await;
    let readiness = worker.admin_page("/readyz").await;
    assert_contains(&readiness, "hookgate migrate");
    assert_contains(&readiness, "\"ready\":false");
    assert_eq!(site.destination.calls(), 0);

    assert_eq!(
        site.run("migrate", 0).await,
        "parking: the store was migrated from version 1 to 2\n"
    );
    site.until_drained().await;
    assert_eq!(site.effects_of("a"), ["a0"]);
    site.run("check --role worker", 0).await;
    assert_eq!(
        site.run("migrate", 0).await,
        "parking: the store is already at version 2\n"
    );
}

#[tokio::test]
async fn workers_with_different_routes_lose_no_event() {
    let mut fan_out = FanOut::new(WorkerSite::with_parking(Parking::Database, "").await).await;
    fan_out.route_to_successor();
    fan_out.site.edit("['next',", "['effects',");
    fan_out
        .site
        .edit("[admin]", "[plugins]\nwatch = '0s'\n[admin]");
    let old_worker = fan_out.site.worker("").await;
    fan_out.send_round().await;
    fan_out.site.until_dequeued().await;
    fan_out
        .site
        .edit("['effects', 'healthy']", "['next', 'healthy']");
    let _new = fan_out.site.second_worker("").await;
    until("entries move", || async {
        fan_out.backlog_size("next").await > 0
    })
    .await;
    fan_out.send_round().await;
    fan_out.site.until_dequeued().await;
    old_worker.stop().await;

    let _restarted = fan_out.site.worker("").await;
    fan_out.site.destination.recover();
    fan_out.site.until_drained().await;
    for destination in [&fan_out.site.destination, &fan_out.healthy] {
        assert_eq!(destination.effects().len(), KEYS * fan_out.sent);
    }
}

#[tokio::test]
async fn a_worker_closes_its_circuit_when_another_has_drained_the_backlog() {
    let mut fan_out = FanOut::new(WorkerSite::with_parking(Parking::Database, "").await).await;
    fan_out
        .site
        .edit("breaker_rest = '100ms'", "breaker_rest = '1h'");
    let first_worker = fan_out.site.worker("").await;
    fan_out.send_round().await;
    let until_circuit_gauge = async |value: u8| {
        let line = format!("circuit_open{{destination=\"effects\"}} {value}");
        first_worker.until_page("/metrics", &line).await;
    };
    until_circuit_gauge(1).await;
    fan_out.site.destination.recover();
    let _second = fan_out.site.second_worker("").await;
    fan_out.expect_everything_in_order().await;
    until_circuit_gauge(0).await;
}

#[tokio::test]
async fn a_key_is_parked_replayed_and_dropped_for_one_destination_alone() {
    let fan_out = FanOut::new(WorkerSite::new("").await).await;
    let site = &fan_out.site;
    let healthy = &fan_out.healthy;
    site.reject("a0", 422);
    healthy.reject(&format!("{SOURCE}a1"), 422);
    site.consumed.accept(&["a0", "a1", "a2"]).await;
    let _worker = site.worker("").await;
    site.until_drained().await;
    for (filter, first, events) in [
        ("", "a0", 5),
        (" --destination effects", "a0", 3),
        (" --destination healthy", "a1", 2),
    ] {
        let listing = site.json(&format!("parked list{filter}")).await;
        assert_eq!(listing["keys"].as_array().unwrap().len(), 1);
        assert_eq!(
            (&listing["keys"][0]["first"], &listing["keys"][0]["events"]),
            (&first.into(), &events.into())
        );
    }
    site.destination.recover();
    site.run("parked retry --wait --destination effects", 0)
        .await;
    assert_eq!(site.effects_of("a"), numbered_ids("a", 3));
    site.run("parked drop --destination healthy", 0).await;
    site.expect("parked audit", 0, "(only at healthy)").await;
    assert_eq!(
        (healthy.calls(), site.run("parked list", 0).await),
        (1, "0 keys\n".to_owned())
    );
}
