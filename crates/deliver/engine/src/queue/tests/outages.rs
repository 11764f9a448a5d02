//! Tests the retry policy of HTTP destinations with the default settings, using a paused clock.

use std::ops::Range;

use hookgate_destinations::http::status::StatusRules;
use hookgate_destinations::http::{Http, HttpOptions, HttpSettings};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::outcome::FailedAttempt;

use super::queue_failures::seconds;
use super::*;

/// The status that stands for a refused connection.
const CONNECTION_REFUSED: u16 = 0;

/// Returns the status of the response to an event.
type Script = fn(&str) -> u16;

/// An application that responds according to a script. A refused connection is a real attempt at a closed port.
struct Application {
    unreachable: Http,
    script: Mutex<Script>,
    /// The id and the status of each attempt.
    attempts: Mutex<Vec<(String, u16)>>,
}

impl Deliver for Application {
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        self.try_deliver(event)
            .await
            .map_err(|failed| failed.failure)
    }

    async fn try_deliver(&self, event: &Received<'_>) -> Result<(), FailedAttempt> {
        let status = self.script.lock().unwrap()(event.id);
        self.attempts
            .lock()
            .unwrap()
            .push((event.id.into(), status));
        match status {
            200 => Ok(()),
            CONNECTION_REFUSED => self.unreachable.try_deliver(event).await,
            _ => Err(StatusRules::default().classify(
                status.try_into().unwrap(),
                status.to_string(),
                (status == 429).then_some(Duration::MAX),
            )),
        }
    }

    fn max_age(&self) -> Option<Duration> {
        self.unreachable.max_age()
    }

    fn pace(&self) -> Option<&Pace> {
        self.unreachable.pace()
    }
}

struct Scenario {
    engine: Arc<Engine<Application>>,
    application: Arc<crate::routing::ActiveDestination<Application>>,
    queue: FakeBroker,
    _running: [AbortOnDropHandle<()>; 2],
    _closed_port: tokio::net::TcpSocket,
    _directory: tempfile::TempDir,
}

impl Scenario {
    /// Starts an engine that receives messages. It does not poll for keys to retry, which would be slow over days.
    fn start(script: Script) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let closed_port = tokio::net::TcpSocket::new_v4().unwrap();
        closed_port.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = closed_port.local_addr().unwrap();
        let settings = HttpSettings {
            url: format!("http://{address}/hooks").parse().unwrap(),
            timeout: seconds(30),
            connect_timeout: seconds(5),
            max_concurrent: 32,
            max_per_second: 0,
            allow_private: true,
        };
        let call = Http::with_options(settings, Vec::new(), HttpOptions::default()).unwrap();
        let breaker = Breaker::with_growing_cooldown(breaker::Limits::default());
        let call = Application {
            unreachable: call,
            script: script.into(),
            attempts: Mutex::default(),
        };
        let routing = Routing::plain(
            [("app".to_owned(), Destination { call, breaker })].into(),
            vec![Route::all_to("app")],
            Backoff::default(),
        );
        let queue = FakeBroker::default();
        let work = Processor::new(
            routing,
            Arc::new(FileParking::open(directory.path()).unwrap()),
            Arc::default(),
            CancellationToken::new(),
            &Limits::default(),
        );
        let engine = Engine::new(
            Arc::new(queue.clone()),
            None,
            Arc::new(work),
            Limits::default(),
        );
        let task_engine = Arc::clone(&engine);
        let engine_task =
            tokio::spawn(async move { task_engine.pull_loop(&mut KeyTasks::start()).await });
        let backlog = engine.work.backlog_worker();
        let monitor = tokio::spawn(async move {
            loop {
                backlog.poll(true).await.unwrap();
                backlog.runtime.refresh.notified().await;
            }
        });
        let application = Arc::clone(engine.work.routing.load().get("app").unwrap());
        Self {
            engine,
            application,
            queue,
            _running: [engine_task, monitor].map(AbortOnDropHandle::new),
            _closed_port: closed_port,
            _directory: directory,
        }
    }

    fn destination(&self) -> &Destination<Application> {
        &self.application.destination
    }

    fn respond(&self, script: Script) {
        *self.destination().call.script.lock().unwrap() = script;
    }

    /// Sends an event such as `a1`, whose first letter is its key and whose number is its position.
    fn send(&self, id: &str) {
        self.queue
            .send(sample(&id[..1], id, id[1..].parse().unwrap()).received(wall_ms()));
    }

    /// Lets time pass. After each 12 hours the messages are received again, as in SQS.
    async fn pass_half_days(&self, count: u32) {
        for _ in 0..count {
            sleep(Duration::from_hours(12)).await;
            self.queue.expire();
        }
        sleep(seconds(1)).await;
    }

    fn attempts(&self, status: u16) -> Vec<String> {
        let attempts = self.destination().call.attempts.lock().unwrap();
        attempts
            .iter()
            .filter(|(_, actual)| *actual == status)
            .map(|(id, _)| id.clone())
            .collect()
    }

    async fn first_parked_event(&self, key: &str) -> Option<hookgate_backlog::ParkedEvent> {
        hookgate_backlog::testing::first(&self.engine.work.parking, key)
            .await
            .unwrap()
    }
}

/// Runs each kind of outage for as long as `outage` takes, and expects `probes` attempts during it.
async fn expect_order_and_no_parking(outage: impl AsyncFn(&Scenario), probes: Range<usize>) {
    for script in [|_: &str| CONNECTION_REFUSED, |_: &str| 404, |_: &str| 500] {
        let scenario = Scenario::start(script);
        for id in ["a1", "b2", "a3", "b4", "a5"] {
            scenario.send(id);
        }
        outage(&scenario).await;
        let probe_count = scenario.attempts(script("")).len();
        assert!(
            probes.contains(&probe_count),
            "one each 30 s: {probe_count}"
        );
        scenario.respond(|_| 200);
        sleep(seconds(61)).await;
        let mut delivered_ids = scenario.attempts(200);
        delivered_ids.sort_by_key(|id| id.starts_with('b'));
        assert_eq!(delivered_ids, ["a1", "a3", "a5", "b2", "b4"]);
        assert_eq!(amount(&scenario.engine.work.parking).await.events, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_an_hour_parks_nothing_and_keeps_the_order() {
    expect_order_and_no_parking(async |_| sleep(Duration::from_hours(1)).await, 100..200).await;
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_24_hours_parks_nothing_and_keeps_the_order() {
    let outage = async |scenario: &Scenario| scenario.pass_half_days(2).await;
    expect_order_and_no_parking(outage, 2_000..3_000).await;
}

#[tokio::test(start_paused = true)]
async fn delivery_resumes_within_seconds_of_a_short_outage() {
    for (outage, time_limit) in [(3, 2), (10, 3), (60, 9)] {
        for count in [1, 4] {
            let ids = &["a1", "b2", "c3", "d4"][..count];
            let scenario = Scenario::start(|_| 503);
            for id in ids {
                scenario.send(id);
            }
            sleep(seconds(outage)).await;
            scenario.respond(|_| 200);
            sleep(seconds(time_limit)).await;
            assert_eq!(scenario.attempts(200).len(), ids.len(), "after {outage} s");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_poison_event_is_parked_while_other_keys_continue() {
    let scenario = Scenario::start(|id| if id == "p0" { 500 } else { 200 });
    scenario.send("p0");
    sleep(Duration::from_hours(1)).await;
    assert!(
        scenario.destination().breaker.is_open()
            && scenario.first_parked_event("p").await.is_none()
    );
    // Delays are random, so allow the longest: each counted attempt follows the next delivery by at most `retry.most`.
    let Backoff {
        attempts,
        most: max_delay,
        ..
    } = scenario.engine.work.routing.load().backoff;
    let max_time_to_park = (seconds(1) + max_delay) * attempts;
    for n in 1..=usize::try_from(max_time_to_park.as_secs()).unwrap() {
        scenario.send(&format!("a{n}"));
        sleep(seconds(1)).await;
        assert_eq!(
            scenario.attempts(200).len(),
            n,
            "no event waits for a probe"
        );
    }
    assert_eq!(
        scenario
            .first_parked_event("p")
            .await
            .unwrap()
            .failed
            .unwrap()
            .error,
        "500"
    );
    let log = scenario.destination().call.attempts.lock().unwrap();
    let failures_after_a_delivery = log
        .windows(2)
        .filter(|pair| (pair[0].1, pair[1].1) == (200, 500));
    assert_eq!(failures_after_a_delivery.count(), 8);
}

#[tokio::test(start_paused = true)]
async fn probes_rotate_so_that_poison_events_cannot_keep_the_circuit_open() {
    let scenario = Scenario::start(|_| 500);
    for id in ["p0", "q0", "a0", "r0"] {
        scenario.send(id);
    }
    sleep(Duration::from_hours(1)).await;
    let attempts = scenario.attempts(500);
    let mut latest_attempts = attempts[attempts.len() - 4..].to_vec();
    latest_attempts.sort();
    assert_eq!(latest_attempts, ["a0", "p0", "q0", "r0"]);
    scenario.respond(|id| if id.starts_with(['a', 'n']) { 200 } else { 500 });
    sleep(seconds(4 * 30)).await;
    assert_eq!(scenario.attempts(200), ["a0"]);
    // More failing keys than `max_concurrent`.
    for n in 0..40 {
        scenario.queue.send(
            sample(&format!("x{n}"), "x", n)
                .with("effect of x", &n.to_string())
                .received(wall_ms()),
        );
    }
    sleep(Duration::from_hours(1)).await;
    scenario.send("n0");
    sleep(seconds(30)).await;
    assert_eq!(
        scenario.attempts(200),
        ["a0", "n0"],
        "a new event probes first"
    );
}

#[tokio::test(start_paused = true)]
async fn an_event_that_was_failing_in_the_queue_keeps_its_age() {
    let scenario = Scenario::start(|_| 429);
    let parking = &scenario.engine.work.parking;
    let age = format!(
        r#"{{"destination":"app","first_at":1,"age_ms":{},"at":null}}"#,
        71 * 3_600_000
    );
    parking
        .write_progress("owed:effect of a1", &["app".into()])
        .await
        .unwrap();
    parking
        .write_progress("failing:effect of a1", &[age])
        .await
        .unwrap();
    let mut event = sample("a", "a1", 1).received(wall_ms());
    event.receives = 2;
    scenario.queue.send(event);
    sleep(Duration::from_mins(55)).await;
    assert!(scenario.first_parked_event("a").await.is_none());
    sleep(Duration::from_mins(20)).await;
    let failed = scenario
        .first_parked_event("a")
        .await
        .unwrap()
        .failed
        .unwrap();
    assert_eq!(
        failed.error,
        "still failing after 3days (`retry.max_age`): 429"
    );
    assert_metric(
        &scenario.engine.work,
        "events_expired_total{destination=\"app\"} 1",
    );
    assert!(
        parking
            .read_progress("failing:effect of a1")
            .await
            .unwrap()
            .is_empty()
    );
}

#[tokio::test(start_paused = true)]
async fn a_replay_during_an_outage_ends_after_the_configured_attempts() {
    let scenario = Scenario::start(|_| 400);
    scenario.send("a1");
    sleep(seconds(1)).await;
    scenario.respond(|id| if id == "a1" { 503 } else { 502 });
    for id in ["b2", "c3", "d4"] {
        scenario.send(id);
    }
    sleep(Duration::from_hours(1)).await;
    let parking = &scenario.engine.work.parking;
    run_command(parking, CommandKind::Retry, None).await;
    // The replay takes every probe, 30 s apart. Only its last delay, which is random up to 32 s, can make it miss one.
    timeout(seconds(9 * 30 + 2), scenario.engine.retry_parked_keys())
        .await
        .unwrap_err();
    assert_eq!(scenario.attempts(503).len(), 8);
    assert_eq!(
        parking.parked_keys().key("a").await.unwrap().unwrap().state,
        hookgate_backlog::KeyState::Parked
    );
}

#[tokio::test(start_paused = true)]
async fn max_age_excludes_a_pause() {
    let scenario = Scenario::start(|_| 503);
    scenario.send("a1");
    sleep(Duration::from_mins(1)).await;
    let runtime = &scenario.engine.work.backlog;
    let pause = (
        &scenario.application.stored_pause,
        &scenario.destination().breaker,
    );
    runtime.set_paused("app", true, pause).await.unwrap();
    sleep(Duration::from_hours(100)).await;
    assert!(pause.0.is_paused() && scenario.queue.is_empty());
    // This `Retry-After` is huge. Its cap of 10 minutes keeps the number of attempts, and so of writes, low.
    scenario.respond(|_| 429);
    runtime.set_paused("app", false, pause).await.unwrap();
    sleep(Duration::from_hours(71)).await;
    assert!(scenario.first_parked_event("a").await.is_none());
    sleep(Duration::from_mins(75)).await;
    let failed = scenario
        .first_parked_event("a")
        .await
        .unwrap()
        .failed
        .unwrap();
    assert_eq!(
        failed.error,
        "still failing after 3days (`retry.max_age`): 429"
    );
}

/// Starts a scenario in which these events have been failing for `retry.max_age`.
async fn with_expired(ids: &[&str]) -> Scenario {
    let scenario = Scenario::start(|_| 429);
    for id in ids {
        scenario.send(id);
    }
    scenario.pass_half_days(7).await;
    scenario
}

impl Scenario {
    async fn retry_keys_for(&self, minutes: u64) {
        let retries = self.engine.retry_parked_keys();
        timeout(Duration::from_mins(minutes), retries)
            .await
            .unwrap_err();
    }
}

#[tokio::test(start_paused = true)]
async fn a_delivery_resumes_expired_keys_in_order_but_not_rejected_ones() {
    let scenario = with_expired(&["a1", "a2"]).await;
    assert!(scenario.first_parked_event("a").await.is_some());
    scenario.respond(|id| if id == "r3" { 400 } else { 200 });
    for id in ["r3", "b4"] {
        scenario.send(id);
    }
    sleep(Duration::from_mins(15)).await;
    scenario.retry_keys_for(1).await;
    assert_eq!(scenario.attempts(200), ["b4", "a1", "a2"]);
    assert_eq!(scenario.attempts(400), ["r3"]);
}

#[tokio::test(start_paused = true)]
async fn an_expired_key_continues_after_a_retry_during_the_outage_and_beside_a_poison_event() {
    let scenario = with_expired(&["a1", "a2", "p3"]).await;
    scenario.respond(|_| 503);
    run_command(&scenario.engine.work.parking, CommandKind::Retry, None).await;
    scenario.retry_keys_for(30).await;
    let parked_key = scenario
        .engine
        .work
        .parking
        .parked_keys()
        .key("a")
        .await
        .unwrap();
    assert_eq!(
        parked_key.unwrap().state,
        hookgate_backlog::KeyState::Parked
    );
    scenario.respond(|id| if id == "p3" { 500 } else { 200 });
    // Each probe chooses one of the two keys at random.
    scenario.retry_keys_for(60).await;
    assert_eq!(scenario.attempts(200), ["a1", "a2"]);
}
