//! Sends 1,000 events to two destinations, the second of which rejects one event in every other ordering key. The
//! worker is killed at each fail point while it parks events, and again while it retries them. `make chaos` runs more
//! seeds and totals the processed events.

use std::ops::Range;

use hookgate_policy::failpoint as at;
use hookgate_policy::failpoint::ALL;
use hookgate_tests::poll::DEADLINE;

use super::*;

const KEYS: usize = 20;
const EVENTS_PER_KEY: usize = 50;

/// The number of events that each key gets before each kill.
const EVENTS_PER_ROUND: usize = 5;

const PARKING_FAIL_POINTS: [&str; 8] = [
    at::BEFORE_PARK,
    at::AFTER_PARK,
    at::AFTER_RECEIVE,
    at::BEFORE_EFFECT,
    at::AFTER_EFFECT,
    at::AFTER_PROGRESS,
    at::BEFORE_ACKNOWLEDGE,
    at::AFTER_ACKNOWLEDGE,
];

const RETRY_FAIL_POINTS: [&str; 3] = [at::BEFORE_EFFECT, at::AFTER_RETRY, at::AFTER_FINISH];

fn key(n: usize) -> String {
    format!("k{n}-")
}

async fn deliver(site: &WorkerSite, numbers: Range<usize>) {
    for number in numbers {
        for key in (0..KEYS).map(key) {
            assert_eq!(
                site.consumed.deliver(&format!("{key}{number}"), &key).await,
                202
            );
        }
    }
}

/// Adds a destination that the route names before the site's own, and returns it.
async fn add_earlier_destination(site: &WorkerSite) -> Destination {
    let first_destination = Destination::default();
    let application_address = first_destination.listen().await.expect("a destination");
    site.edit(
        "to = [\"effects\"]",
        &format!("to = ['earlier', 'effects']\n[destinations.earlier]\nurl = 'http://{application_address}'\nallow_private = true\nsecrets = ['file:signing.key']"),
    );
    first_destination
}

async fn run_seed(parking: Parking, seed: u64) {
    let site = WorkerSite::with_parking(parking, "[queue.embedded]\nmax_receives = 100\n").await;
    site.edit("\"3s\"", "\"6s\"\nmax_in_flight = 20");
    let first_destination = add_earlier_destination(&site).await;
    let mut random = fastrand::Rng::with_seed(seed);
    let poison_events: Vec<_> = (0..KEYS)
        .step_by(2)
        .map(|n| (key(n), random.usize(..EVENTS_PER_ROUND)))
        .collect();
    for (key, number) in &poison_events {
        site.destination
            .reject(&format!("{SOURCE}{key}{number}"), 422);
    }
    let mut sent_count = 0;
    for point in PARKING_FAIL_POINTS {
        deliver(&site, sent_count..sent_count + EVENTS_PER_ROUND).await;
        sent_count += EVENTS_PER_ROUND;
        site.until_killed_at(point, random.usize(..10)).await;
    }
    let worker = site.worker("").await;
    let queue = site.consumed.consumer();
    until_zero("messages in the queue", || async {
        let (visible, in_flight) = queue.depth().await;
        visible + in_flight
    })
    .await;
    site.until_drained().await;
    worker.terminate().await.expect("it ends");
    for (key, number) in &poison_events {
        let row = &site
            .json(&format!("parked list --key acme.orders.{key}"))
            .await["keys"][0];
        assert_eq!(row["first"], format!("{key}{number}"));
        assert_eq!(row["events"], sent_count - number);
        assert_eq!(site.effects_of(key), numbered_ids(key, *number));
    }
    for key in (1..KEYS).step_by(2).map(key) {
        assert_eq!(
            site.effects_of(&key),
            numbered_ids(&key, sent_count),
            "other keys go on"
        );
    }

    // Retry a different key for each kill, because with a parking table, a killed worker's key is locked until its
    // lease expires.
    let mut retry_commands = poison_events
        .iter()
        .map(|(key, _)| format!("parked retry --key acme.orders.{key}"));
    site.json(&retry_commands.next().expect("a key")).await;
    site.until_killed_at(at::BEFORE_FAIL_AGAIN, 0).await;
    site.destination.recover();
    for (point, retry) in RETRY_FAIL_POINTS.into_iter().zip(retry_commands) {
        site.json(&retry).await;
        site.until_killed_at(point, random.usize(..20)).await;
    }
    let _worker = site.worker("").await;
    let replay_and_deliver = async {
        tokio::join!(
            site.json("parked retry --wait --all"),
            deliver(&site, sent_count..EVENTS_PER_KEY)
        )
    };
    let until_overdue = async {
        site.until_processed(KEYS * EVENTS_PER_KEY).await;
        tokio::time::sleep(DEADLINE).await;
    };
    tokio::select! {
        _ = replay_and_deliver => site.until_processed(KEYS * EVENTS_PER_KEY).await,
        () = until_overdue => panic!("the replay did not end after the last event"),
    }
    site.until_drained().await;
    assert_eq!(site.json("parked list").await["keys"], Value::Array(vec![]));
    count_effects([&first_destination, &site.destination]);
}

/// Asserts that each destination processed every event once and in order. A kill may repeat one request per key.
fn count_effects(destinations: [&Destination; 2]) {
    let [
        mut effects,
        mut missing,
        mut duplicated,
        mut disordered,
        mut max_repeats,
    ] = [0; 5];
    for key in (0..KEYS).map(|n| format!("{SOURCE}{}", key(n))) {
        let event_numbers = |events: Vec<String>| -> Vec<usize> {
            events
                .iter()
                .filter_map(|event| event.strip_prefix(&key)?.parse().ok())
                .collect()
        };
        let mut repeats = 0;
        for destination in destinations {
            let applied_numbers = event_numbers(destination.effects());
            let calls = event_numbers(destination.accepted_events());
            let distinct_count = (0..EVENTS_PER_KEY)
                .filter(|n| applied_numbers.contains(n))
                .count();
            effects += applied_numbers.len();
            missing += EVENTS_PER_KEY - distinct_count;
            duplicated += applied_numbers.len() - distinct_count;
            disordered += calls.windows(2).filter(|pair| pair[0] > pair[1]).count();
            repeats += calls.len() - applied_numbers.len();
        }
        max_repeats = max_repeats.max(repeats);
    }
    setup::report(&format!(
        "effects {effects} {missing} {duplicated} {disordered}"
    ));
    assert_eq!([missing, duplicated, disordered], [0; 3]);
    assert!(
        (1..=PARKING_FAIL_POINTS.len() + RETRY_FAIL_POINTS.len()).contains(&max_repeats),
        "{max_repeats}"
    );
}

#[allow(clippy::print_stdout, reason = "the seed of a run that fails")]
async fn run_all_seeds(parking: Parking) {
    let tested_points = [
        &PARKING_FAIL_POINTS[..],
        &RETRY_FAIL_POINTS,
        &[at::BEFORE_FAIL_AGAIN],
    ]
    .concat();
    assert!(ALL.iter().all(|point| tested_points.contains(point)));
    let seeds = setup::env_number("CHAOS_WORKER_SEEDS", 1);
    for seed in 1..=seeds {
        println!("{parking:?}: seed {seed} of {seeds}");
        Box::pin(run_seed(parking, seed)).await;
    }
}

#[tokio::test]
async fn every_event_is_delivered_in_order_wherever_the_worker_is_killed_with_a_file() {
    run_all_seeds(Parking::File).await;
}

#[tokio::test]
async fn every_event_is_delivered_in_order_wherever_the_worker_is_killed_with_a_table() {
    run_all_seeds(Parking::Table).await;
}

#[tokio::test]
async fn every_event_is_delivered_in_order_wherever_the_worker_is_killed_with_a_database() {
    run_all_seeds(Parking::Database).await;
}

#[tokio::test]
async fn a_destination_that_is_done_is_not_called_again_after_a_kill_or_by_a_replay() {
    for parking in [Parking::File, Parking::Table, Parking::Database] {
        let site = WorkerSite::with_parking(parking, "").await;
        let first_destination = add_earlier_destination(&site).await;
        site.consumed.accept(&["a0"]).await;
        site.destination.hang_after(Some(0));
        site.until_killed_at(at::AFTER_PROGRESS, 0).await;
        site.destination.hang_after(None);
        site.reject("a0", 422);
        let _worker = site.worker("").await;
        site.until_drained().await;
        let calls_before = site.destination.calls();
        site.destination.recover();
        site.json("parked retry --wait --all").await;
        assert_eq!(
            (first_destination.calls(), site.destination.calls()),
            (1, calls_before + 1)
        );
    }
}
