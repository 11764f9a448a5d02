//! Tests slow and unresponsive queues, expired receipt handles, outages and shutdown, using a paused clock.

use super::*;

pub(super) const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn throttling_errors(times: usize) -> Vec<BrokerError> {
    vec![BrokerError::Unavailable("throttled".into()); times]
}

impl FakeBroker {
    /// Expires the visibility timeout of all in-flight messages.
    pub(super) fn expire(&self) {
        let expired_events = std::mem::take(&mut self.state().in_flight);
        let mut expired_events: Vec<_> = expired_events.into_values().collect();
        expired_events.sort_by(|a, b| a.sequence.cmp(&b.sequence));
        for mut event in expired_events {
            event.receives += 1;
            self.send(event);
        }
    }
}

impl TestEngine {
    /// Creates an engine whose queue contains `keys` keys with `events_per_key` events per key.
    pub(super) fn with_events(keys: u64, events_per_key: u64) -> Self {
        let harness = Self::new();
        for n in 0..keys * events_per_key {
            let key = n / events_per_key;
            harness.queue.send(sample(
                &key.to_string(),
                &format!("{key}.{}", n % events_per_key),
                n,
            ));
        }
        harness
    }

    /// Runs the engine until `scenario` completes, then stops the engine. Returns how long the shutdown took.
    pub(super) async fn run_scenario(
        &self,
        scenario: impl AsyncFnOnce(&Processor<Effects>),
    ) -> Duration {
        let engine = self.engine();
        let ((), stopped) = tokio::join!(engine.run(), async {
            scenario(&engine.work).await;
            self.stop.cancel();
            Instant::now()
        });
        stopped.elapsed()
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_started_after_an_event_that_could_not_be_acknowledged() {
    let harness = TestEngine::with_events(1, 3);
    harness.queue.state().loses_receipts = true;
    harness
        .run_scenario(async |_| sleep(seconds(5)).await)
        .await;
    assert_eq!(harness.effects.delivered_ids(), ["0.0"]);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_event_is_abandoned_when_the_queue_is_unresponsive_for_the_visibility_timeout() {
    let mut harness = TestEngine::with_events(1, 2);
    harness.queue.state().latency = seconds(999);
    harness.effects.slow = seconds(70);
    harness
        .run_scenario(async |work| {
            sleep(seconds(90)).await;
            assert_metric(work, "receipts_lost_total 1");
        })
        .await;
    assert_eq!(
        harness.effects.delivered_ids(),
        ["0.0"],
        "another worker may have the second"
    );
}

#[tokio::test(start_paused = true)]
async fn an_event_received_again_while_in_flight_is_delivered_once() {
    let mut harness = TestEngine::with_events(1, 2);
    harness.effects.slow = seconds(10);
    harness
        .run_scenario(async |_| {
            sleep(seconds(1)).await;
            harness.queue.expire();
            sleep(seconds(40)).await;
        })
        .await;
    assert_eq!(harness.effects.delivered_ids(), ["0.0", "0.1"]);
    assert!(harness.queue.is_empty());
}

#[tokio::test(start_paused = true)]
async fn heartbeats_do_not_wait_for_each_other_at_a_slow_queue() {
    let mut harness = TestEngine::with_events(5, 10);
    (harness.queue.state().latency, harness.effects.slow) = (seconds(8), seconds(15));
    harness
        .run_scenario(async |_| sleep(seconds(151)).await)
        .await;
    assert!(harness.queue.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_lease_is_not_extended_beyond_12_hours_and_then_expires() {
    let queue = FakeBroker::default();
    let started_at = Instant::now();
    let visibility = Duration::from_hours(9);
    let lease = Lease::new(
        Arc::new(queue.clone()),
        vec!["r".into()],
        started_at,
        visibility,
        &CancellationToken::new(),
        Arc::default(),
    );
    Arc::clone(&lease).keep_renewing().await;
    assert_eq!(queue.state().hidden, [seconds(9 * 3600 - 10)]);
    assert_eq!(started_at.elapsed(), seconds(12 * 3600 - 10));
    assert!(!lease.is_held() && lease.cancellation().is_cancelled());
}

#[tokio::test]
async fn a_panic_parks_its_key_and_other_keys_continue() {
    let harness = TestEngine::with_events(1, 1);
    harness.queue.send(sample("p", "panic", 7));
    harness.run_until(async || harness.queue.is_empty()).await;
    let parked_event = hookgate_backlog::testing::first(&harness.parking, "p")
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        parked_event.failed.unwrap().error,
        "the handler panicked: a bug"
    );
    assert_eq!(harness.effects.delivered_ids(), ["0.0"]);
}

#[tokio::test(start_paused = true)]
async fn an_outage_uses_up_no_attempts_once_the_circuit_is_open() {
    let harness = TestEngine::with_events(1, 2);
    harness.effects.fail(
        "0.0",
        Failure::Unavailable {
            reason: "503".into(),
            after: None,
        },
        20,
    );
    harness
        .run_scenario(async |_| sleep(seconds(100)).await)
        .await;
    assert_eq!(harness.effects.delivered_ids(), ["0.0", "0.1"]);
}

#[tokio::test(start_paused = true)]
async fn queued_attempts_are_not_made_once_the_circuit_is_open() {
    let mut harness = TestEngine::with_events(30, 1);
    harness.effects.pace = Some(Arc::new(Pace::new(1, 0)));
    for key in 0..30 {
        harness
            .effects
            .fail(&format!("{key}.0"), Failure::transient("500"), 9);
    }
    harness
        .run_scenario(async |work| {
            sleep(seconds(4)).await;
            assert_metric(work, "result=\"transient\"} 3\n");
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn concurrency_and_rate_are_enforced_and_shutdown_does_not_wait_for_queued_attempts() {
    for (pace, concurrency, done) in [(Pace::new(3, 0), 3, 15), (Pace::new(32, 1), 1, 4)] {
        let mut harness = TestEngine::with_events(50, 1);
        (harness.effects.pace, harness.effects.slow) =
            (Some(Arc::new(pace)), Duration::from_millis(800));
        let shutdown_time = harness
            .run_scenario(async |_| sleep(Duration::from_millis(3_500)).await)
            .await;
        assert!(shutdown_time < seconds(1), "{shutdown_time:?}");
        assert_eq!(harness.effects.in_flight.lock().unwrap().1, concurrency);
        assert_eq!(
            (
                harness.effects.delivered_ids().len(),
                harness.queue.state().waiting.len()
            ),
            (done, 50 - done)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_ends_on_time_and_releases_aborted_events() {
    for (latency, released) in [(0, 3), (999, 0)] {
        let mut harness = TestEngine::with_events(1, 3);
        (harness.queue.state().latency, harness.effects.slow) = (seconds(latency), seconds(999));
        let shutdown_time = harness
            .run_scenario(async |_| sleep(seconds(1)).await)
            .await;
        assert!(
            (30..=32).contains(&shutdown_time.as_secs()),
            "{shutdown_time:?}"
        );
        assert_eq!(harness.queue.state().waiting.len(), released);
    }
}

#[tokio::test(start_paused = true)]
async fn an_event_whose_deletion_was_aborted_by_a_drain_is_not_delivered_again() {
    let mut harness = TestEngine::with_events(1, 2);
    harness
        .queue
        .state()
        .injected_errors
        .insert("1", throttling_errors(999));
    harness
        .run_scenario(async |_| sleep(seconds(1)).await)
        .await;
    harness.queue.expire();
    harness.stop = CancellationToken::new();
    harness
        .run_scenario(async |_| sleep(seconds(1)).await)
        .await;
    assert_eq!(harness.effects.delivered_ids(), ["0.0", "0.1"]);
    assert!(harness.queue.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_late_pull_abandons_only_the_keys_that_the_queue_does_not_confirm() {
    let harness = TestEngine::new();
    harness.queue.state().injected_errors = BTreeMap::from([
        ("2", vec![BrokerError::Lost("over".into())]),
        ("3", throttling_errors(2)),
        ("4", throttling_errors(999)),
    ]);
    harness
        .run_scenario(async |work| {
            sleep(seconds(70)).await;
            for (n, key) in (1..).zip(["fresh", "lost", "throttled", "unanswered"]) {
                harness.queue.send(sample(key, key, n));
            }
            sleep(seconds(70)).await;
            assert_eq!(harness.effects.delivered_ids(), ["fresh", "throttled"]);
            assert_metric(work, "receipts_lost_total 2");
        })
        .await;
}
