//! Tests destinations that respond with 429 and `Retry-After`, or have a low rate, using a paused clock.

use hookgate_policy::breaker::state_name;
use hookgate_policy::breaker::throttle::KeyDigest;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::outcome::FailedAttempt;

use super::queue_failures::seconds;
use super::*;
use crate::routing::ActiveDestination;

/// An application that limits the events whose ids start with a prefix, until a time.
struct LimitedApplication {
    limit: Mutex<(&'static str, Instant)>,
    /// Whether each request was accepted.
    requests: Mutex<Vec<bool>>,
    pace: Pace,
}

impl Deliver for LimitedApplication {
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        self.try_deliver(event)
            .await
            .map_err(|failed| failed.failure)
    }

    async fn try_deliver(&self, event: &Received<'_>) -> Result<(), FailedAttempt> {
        let (prefix, until) = *self.limit.lock().unwrap();
        let remaining_limit_time = until.duration_since(Instant::now());
        let is_accepted = remaining_limit_time.is_zero() || !event.id.starts_with(prefix);
        self.requests.lock().unwrap().push(is_accepted);
        sleep(Duration::from_millis(10)).await;
        is_accepted
            .then_some(())
            .ok_or(FailedAttempt::rate_limited(remaining_limit_time))
    }

    fn max_age(&self) -> Option<Duration> {
        Some(seconds(60))
    }

    fn pace(&self) -> Option<&Pace> {
        Some(&self.pace)
    }
}

/// A worker that sends every event to `app` and `other`, and parks a key after one counted attempt.
struct LimitedWorker {
    work: Arc<Processor<LimitedApplication>>,
    _running: AbortOnDropHandle<()>,
    rig: TestEngine,
}

impl LimitedWorker {
    fn start(interval: Duration) -> Self {
        let harness = TestEngine::new();
        let destination = |(name, interval): (&str, Duration)| {
            let call = LimitedApplication {
                limit: ("", Instant::now()).into(),
                requests: Mutex::default(),
                pace: Pace::new(32, 0).with_interval(interval),
            };
            let breaker = Breaker::with_growing_cooldown(breaker::Limits::default());
            (name.to_owned(), Destination { call, breaker })
        };
        let routing = Routing::plain(
            [("app", interval), ("other", Duration::ZERO)]
                .map(destination)
                .into(),
            ["app", "other"].map(Route::all_to).into(),
            Backoff {
                attempts: 1,
                ..Backoff::default()
            },
        );
        let work = Processor::new(
            routing,
            Arc::clone(&harness.parking),
            Arc::default(),
            harness.stop.clone(),
            &harness.limits,
        );
        let work = Arc::new(work);
        let engine = Engine::new(
            Arc::new(harness.queue.clone()),
            None,
            Arc::clone(&work),
            harness.limits.clone(),
        );
        Self {
            work,
            _running: AbortOnDropHandle::new(tokio::spawn(async move { engine.run().await })),
            rig: harness,
        }
    }

    /// Starts a worker whose first event, `a0`, has met a limit of 20 seconds.
    async fn start_rate_limited(prefix: &'static str) -> Self {
        let worker = Self::start(Duration::ZERO);
        worker.set_rate_limit(prefix);
        worker.send("a", 0..1).await;
        worker
    }

    fn active_destination(&self, name: &str) -> Arc<ActiveDestination<LimitedApplication>> {
        Arc::clone(self.work.routing.load().get(name).unwrap())
    }

    fn set_rate_limit(&self, prefix: &'static str) {
        *self
            .active_destination("app")
            .destination
            .call
            .limit
            .lock()
            .unwrap() = (prefix, Instant::now() + seconds(20));
    }

    /// Sends events with a key each, and lets two seconds pass.
    async fn send(&self, tenant: &str, numbers: std::ops::Range<u64>) {
        for number in numbers {
            let id = format!("{tenant}{number}");
            let event = sample(&format!("{tenant}.orders.{id}"), &id, number);
            let event = event.with("/acme/", &format!("/{tenant}/"));
            self.rig.queue.send(event.received(wall_ms()));
        }
        sleep(seconds(2)).await;
    }

    /// Returns the numbers of accepted and of limited requests.
    fn request_counts(&self, name: &str) -> (usize, usize) {
        let requests = self
            .active_destination(name)
            .destination
            .call
            .requests
            .lock()
            .unwrap()
            .clone();
        let accepted_count = requests.iter().filter(|is_accepted| **is_accepted).count();
        (accepted_count, requests.len() - accepted_count)
    }

    fn assert_state(&self, state: &str, gauge: u8) {
        assert_eq!(
            state_name(&self.active_destination("app").destination.breaker),
            state
        );
        self.work
            .telemetry
            .circuit("app", &self.active_destination("app").destination.breaker);
        let metrics = self.work.telemetry.encode();
        let line = format!("destination_rate_limited{{destination=\"app\"}} {gauge}");
        assert!(metrics.contains(&line), "{metrics}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_rate_limited_destination_is_reported_and_gets_one_probe_and_then_every_event() {
    let worker = LimitedWorker::start_rate_limited("").await;
    worker.send("a", 1..20).await;
    sleep(seconds(15)).await;
    assert_eq!(worker.request_counts("app"), (0, 2));
    worker.assert_state("rate-limited", 1);
    sleep(seconds(3)).await;
    assert_eq!(worker.request_counts("app"), (20, 2));
    worker.assert_state("active", 0);
}

#[tokio::test(start_paused = true)]
async fn only_the_rate_limited_key_waits_after_a_successful_probe() {
    let worker = LimitedWorker::start_rate_limited("a0").await;
    worker.send("a", 1..20).await;
    assert_eq!(worker.request_counts("app"), (19, 1));
    sleep(seconds(18)).await;
    assert_eq!(worker.request_counts("app"), (20, 1));
}

#[tokio::test(start_paused = true)]
async fn a_rate_limited_tenant_with_many_keys_does_not_block_another_tenant() {
    let worker = LimitedWorker::start_rate_limited("a").await;
    worker.send("a", 1..35).await;
    worker.send("b", 35..40).await;
    assert_eq!(worker.request_counts("app"), (5, 2));
}

#[tokio::test(start_paused = true)]
async fn a_rate_limited_or_low_rate_destination_does_not_delay_another() {
    let held_worker = LimitedWorker::start_rate_limited("").await;
    held_worker.send("a", 1..70).await;
    assert_eq!(held_worker.request_counts("other"), (70, 0));

    let paced_worker = LimitedWorker::start(seconds(2));
    paced_worker.send("a", 0..70).await;
    assert_eq!(paced_worker.request_counts("other"), (70, 0));
    sleep(seconds(57)).await;
    assert_eq!(paced_worker.request_counts("app"), (30, 0));
}

#[tokio::test(start_paused = true)]
async fn rate_limited_attempts_count_for_a_retried_key_so_that_the_retry_ends() {
    let worker = LimitedWorker::start(Duration::ZERO);
    let store = &worker.rig.parking;
    hookgate_backlog::testing::fill(store, "a", 1).await;
    worker.set_rate_limit("");
    run_command(store, CommandKind::Retry, None).await;
    sleep(seconds(22)).await;
    assert_eq!(worker.request_counts("app"), (0, 1));
}

#[tokio::test(start_paused = true)]
async fn concurrent_rate_limited_requests_leave_the_circuit_closed() {
    let worker = LimitedWorker::start(Duration::ZERO);
    worker.set_rate_limit("a");
    worker.send("a", 0..35).await;
    let (_, limited) = worker.request_counts("app");
    assert!(limited >= 10, "{limited}");
    assert!(
        !worker
            .active_destination("app")
            .destination
            .breaker
            .is_open()
    );
    worker.send("b", 35..40).await;
    assert_eq!(worker.request_counts("app"), (5, limited));
}

#[tokio::test(start_paused = true)]
async fn a_tenant_drains_its_backlog_behind_several_pages_of_rate_limited_keys() {
    let worker = LimitedWorker::start_rate_limited("a").await;
    worker.send("a", 1..450).await;
    // While a third tenant has the probe, the events of `b` move to the backlog.
    let app = worker.active_destination("app");
    let breaker = &app.destination.breaker;
    let permit = breaker
        .throttle
        .admit(KeyDigest::new("c", "c"), false)
        .await;
    worker.send("b", 450..470).await;
    drop(permit);
    sleep(seconds(2)).await;
    assert_eq!(worker.request_counts("app"), (20, 2));
    sleep(seconds(15)).await;
    assert_eq!(worker.request_counts("app"), (470, 2));
}

#[tokio::test(start_paused = true)]
async fn resuming_ends_a_rate_limit_wait_but_closing_the_circuit_does_not() {
    let worker = LimitedWorker::start_rate_limited("").await;
    worker.send("a", 1..10).await;
    worker.set_rate_limit("nothing");
    let app = worker.active_destination("app");
    app.destination.breaker.close_circuit();
    worker.assert_state("rate-limited", 1);
    let runtime = &worker.work.backlog;
    let pause = (&app.stored_pause, &app.destination.breaker);
    runtime.set_paused("app", false, pause).await.unwrap();
    sleep(seconds(1)).await;
    worker.assert_state("active", 0);
    assert_eq!(worker.request_counts("app"), (8, 2));
}

#[tokio::test(start_paused = true)]
async fn an_event_expires_after_being_rate_limited_for_its_maximum_age() {
    let worker = LimitedWorker::start_rate_limited("").await;
    for _ in 0..10 {
        worker.set_rate_limit("");
        sleep(seconds(10)).await;
    }
    assert_metric(&worker.work, "expired_total{destination=\"app\"} 1");
}
