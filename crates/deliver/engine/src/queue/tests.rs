mod backlog;
mod log;
mod outages;
mod parked;
mod queue_failures;
mod rate_limits;

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use async_trait::async_trait;
use hookgate_backlog::command::CommandKind;
use hookgate_backlog::testing::{amount, run_command};
use hookgate_backlog::{ParkedTotals, Parking};
use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::history::{HistorySink, NoHistory};
use hookgate_message::Received;
use hookgate_parking::file::FileParking;
use hookgate_policy::backoff::Backoff;
use hookgate_policy::breaker;
use hookgate_policy::breaker::Breaker;
use hookgate_policy::broker::BrokerError;
use hookgate_policy::destination::Destination;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::event::Event;
use hookgate_policy::testing::sample;
use tokio::sync::Notify;

use super::*;
use crate::processing::testing::destination;
use crate::routing::Routing;
use crate::routing::route::Route;
use crate::telemetry::Telemetry;

/// An in-memory FIFO queue. It returns no messages of a key that already has a message in flight.
#[derive(Default)]
struct FakeQueue {
    state: Mutex<QueueState>,
    changed: Notify,
}

#[derive(Default)]
struct QueueState {
    waiting: Vec<Event>,
    in_flight: BTreeMap<String, Event>,
    receipts: u32,
    hidden: Vec<Duration>,
    loses_receipts: bool,
    can_skip_tenants: bool,
    /// Whether `hide` and `delete` calls fail.
    is_down: bool,
    /// The latency of `hide` calls.
    latency: Duration,
    /// The errors to return from the next `hide` or `delete` calls, keyed by receipt handle.
    injected_errors: BTreeMap<&'static str, Vec<BrokerError>>,
    max_in_flight: usize,
}

impl QueueState {
    fn check_receipt(&mut self, receipt: &str) -> Result<(), BrokerError> {
        if self.loses_receipts {
            return Err(BrokerError::Lost("over".into()));
        }
        if self.is_down {
            return Err(BrokerError::Unavailable("down".into()));
        }
        let error = self.injected_errors.get_mut(receipt).and_then(Vec::pop);
        error.map_or(Ok(()), Err)
    }
}

#[derive(Clone, Default)]
struct FakeBroker(Arc<FakeQueue>);

impl FakeBroker {
    fn state(&self) -> MutexGuard<'_, QueueState> {
        self.0.state.lock().unwrap()
    }

    fn send(&self, event: Event) {
        self.state().waiting.push(event);
        self.0.changed.notify_waiters();
    }

    fn take(&self, max: usize, skipped: &[String]) -> Vec<Pulled> {
        let mut pulled_events = Vec::new();
        let mut state = self.state();
        let busy_groups: Vec<String> = state
            .in_flight
            .values()
            .map(|e| e.group().to_owned())
            .collect();
        let waiting_events = std::mem::take(&mut state.waiting);
        for event in waiting_events {
            if pulled_events.len() == max.min(10)
                || skipped
                    .iter()
                    .any(|tenant| tenant == event.tenant_and_source().0)
                || busy_groups.iter().any(|group| group == event.group())
            {
                state.waiting.push(event);
                continue;
            }
            state.receipts += 1;
            let receipt = state.receipts.to_string();
            state.in_flight.insert(receipt.clone(), event.clone());
            pulled_events.push(Pulled { event, receipt });
        }
        state.max_in_flight = state.max_in_flight.max(state.in_flight.len());
        pulled_events
    }

    fn is_empty(&self) -> bool {
        let state = self.state();
        state.waiting.is_empty() && state.in_flight.is_empty()
    }
}

#[async_trait]
impl Broker for FakeBroker {
    async fn pull(&self, max: usize) -> Result<Vec<Pulled>, BrokerError> {
        loop {
            let mut changed = std::pin::pin!(self.0.changed.notified());
            changed.as_mut().enable();
            let pulled = self.take(max, &[]);
            if !pulled.is_empty() {
                return Ok(pulled);
            }
            changed.await;
        }
    }

    fn can_skip_tenants(&self) -> bool {
        self.state().can_skip_tenants
    }

    async fn pull_except(
        &self,
        max: usize,
        tenants: &[String],
    ) -> Result<Vec<Pulled>, BrokerError> {
        Ok(self.take(max, tenants))
    }

    async fn hide(&self, receipt: &str, hidden: Duration) -> Result<(), BrokerError> {
        let latency = self.state().latency;
        sleep(latency).await;
        let mut state = self.state();
        state.hidden.push(hidden);
        state.check_receipt(receipt)?;
        if hidden.is_zero()
            && let Some(event) = state.in_flight.remove(receipt)
        {
            state.waiting.push(event);
            state.waiting.sort_by(|a, b| a.sequence.cmp(&b.sequence));
            drop(state);
            self.0.changed.notify_waiters();
        }
        Ok(())
    }

    async fn delete(&self, receipt: &str) -> Result<(), BrokerError> {
        let mut state = self.state();
        state.check_receipt(receipt)?;
        let deleted_event = state.in_flight.remove(receipt);
        drop(state);
        self.0.changed.notify_waiters();
        deleted_event
            .map(drop)
            .ok_or(BrokerError::Lost("gone".into()))
    }
}

/// A destination that records the delivered events and fails as configured by the test.
#[derive(Clone, Default)]
struct Effects {
    seen: Arc<Mutex<Vec<String>>>,
    in_flight: Arc<Mutex<(usize, usize)>>,
    /// The address and length of each attempt's body.
    buffers: Arc<Mutex<Vec<(usize, usize)>>>,
    /// For each event id, the failure to return and how many more times to return it.
    failures: Arc<Mutex<BTreeMap<String, (Failure, u32)>>>,
    slow: Duration,
    pace: Option<Arc<Pace>>,
    guards_sequence: bool,
}

impl Effects {
    fn delivered_ids(&self) -> Vec<String> {
        self.seen.lock().unwrap().clone()
    }

    fn fail(&self, id: &str, failure: Failure, times: u32) {
        let mut failures = self.failures.lock().unwrap();
        failures.insert(id.to_owned(), (failure, times));
    }

    fn clear_failures(&self) {
        self.failures.lock().unwrap().clear();
    }
}

impl Deliver for Effects {
    fn guards_sequence(&self) -> bool {
        self.guards_sequence
    }

    fn pace(&self) -> Option<&Pace> {
        self.pace.as_deref()
    }

    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        {
            let mut in_flight = self.in_flight.lock().unwrap();
            in_flight.0 += 1;
            in_flight.1 = in_flight.1.max(in_flight.0);
        }
        let body_address_and_length = (event.body.as_ptr().addr(), event.body.len());
        self.buffers.lock().unwrap().push(body_address_and_length);
        assert!(event.id != "panic", "a bug");
        sleep(self.slow).await;
        self.in_flight.lock().unwrap().0 -= 1;
        if let Some((failure, remaining)) = self.failures.lock().unwrap().get_mut(event.id)
            && *remaining > 0
        {
            *remaining -= 1;
            return Err(failure.clone());
        }
        self.seen.lock().unwrap().push(event.id.to_owned());
        Ok(())
    }
}

struct TestEngine {
    queue: FakeBroker,
    dead: FakeBroker,
    effects: Effects,
    file: FileParking,
    parking: Parking,
    history: Arc<dyn HistorySink>,
    stop: CancellationToken,
    limits: Limits,
    names: Vec<&'static str>,
    directory: tempfile::TempDir,
}

impl TestEngine {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let file = FileParking::open(directory.path()).unwrap();
        Self {
            queue: FakeBroker::default(),
            dead: FakeBroker::default(),
            effects: Effects {
                slow: Duration::from_millis(10),
                ..Effects::default()
            },
            parking: Arc::new(file.clone()),
            file,
            history: Arc::new(NoHistory),
            stop: CancellationToken::new(),
            limits: Limits {
                max_in_flight: 50,
                max_bytes: 64 << 20,
                visibility: Duration::from_secs(60),
                drain: Duration::from_secs(30),
            },
            names: vec!["orders"],
            directory,
        }
    }

    fn engine(&self) -> Arc<Engine<Effects>> {
        let telemetry = Telemetry::with_history(Arc::clone(&self.history));
        let routing = Routing::plain(
            self.names
                .iter()
                .map(|name| ((*name).to_owned(), destination(self.effects.clone())))
                .collect(),
            vec![Route {
                to: self.names.iter().map(|name| (*name).to_owned()).collect(),
                ..Route::all_to("")
            }],
            Backoff {
                attempts: 3,
                first: Duration::from_millis(10),
                most: Duration::from_millis(50),
            },
        );
        let work = Processor::new(
            routing,
            Arc::clone(&self.parking),
            Arc::new(telemetry),
            self.stop.clone(),
            &self.limits,
        );
        Engine::new(
            Arc::new(self.queue.clone()),
            Some(Arc::new(self.dead.clone())),
            Arc::new(work),
            self.limits.clone(),
        )
    }

    /// Runs the engine until `condition` returns true, then stops the engine.
    async fn run_until(&self, condition: impl AsyncFn() -> bool) {
        let engine = self.engine();
        let engine_task = tokio::spawn(async move { engine.run().await });
        let deadline = timeout(Duration::from_secs(20), async {
            while !condition().await {
                sleep(Duration::from_millis(5)).await;
            }
        });
        let is_met = deadline.await.is_ok();
        self.stop.cancel();
        engine_task.await.unwrap();
        assert!(is_met, "seen: {:?}", self.effects.delivered_ids());
    }

    async fn parked_totals(&self) -> ParkedTotals {
        amount(&self.parking).await
    }

    /// Returns the ids of the delivered events of one key.
    fn delivered_for(&self, key: &str) -> Vec<String> {
        let delivered_ids = self.effects.delivered_ids().into_iter();
        delivered_ids.filter(|id| id.starts_with(key)).collect()
    }
}

/// Returns a failure that asks for a retry after this many seconds.
fn retry_after(seconds: u64) -> Failure {
    Failure::Transient {
        reason: "later".into(),
        after: Some(Duration::from_secs(seconds)),
    }
}

#[track_caller]
fn assert_metric<D>(work: &Processor<D>, text: &str) {
    let metrics = work.telemetry.encode();
    assert!(metrics.contains(text), "{metrics}");
}

fn numbered_ids(key: &str, count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{key}{n}")).collect()
}

#[tokio::test]
async fn keys_are_processed_concurrently_and_each_in_order() {
    let harness = TestEngine::new();
    for n in 0..5 {
        for (k, key) in ["a", "b", "c"].into_iter().enumerate() {
            harness
                .queue
                .send(sample(key, &format!("{key}{n}"), 3 * n + k as u64));
        }
    }
    harness.run_until(async || harness.queue.is_empty()).await;
    for key in ["a", "b", "c"] {
        assert_eq!(harness.delivered_for(key), numbered_ids(key, 5));
    }
    assert_eq!(
        harness.effects.in_flight.lock().unwrap().1,
        3,
        "one of each key at once"
    );
}

#[tokio::test]
async fn a_poison_event_parks_its_key_and_a_retry_delivers_in_order() {
    let mut harness = TestEngine::new();
    harness
        .effects
        .fail("a1", Failure::Permanent("404".into()), u32::MAX);
    for n in 0..4 {
        harness.queue.send(sample("a", &format!("a{n}"), 2 * n));
        harness.queue.send(sample("b", &format!("b{n}"), 2 * n + 1));
    }
    harness.run_until(async || harness.queue.is_empty()).await;
    assert_eq!(
        (harness.delivered_for("a"), harness.delivered_for("b")),
        (numbered_ids("a", 1), numbered_ids("b", 4))
    );
    assert_eq!(harness.parked_totals().await.events, 3);

    harness.effects.clear_failures();
    run_command(&harness.parking, CommandKind::Retry, None).await;
    harness.stop = CancellationToken::new();
    // An event that arrives during the retry is delivered after the parked events.
    harness.queue.send(sample("a", "a4", 20));
    harness
        .run_until(async || harness.delivered_for("a").len() == 5 && harness.queue.is_empty())
        .await;
    assert_eq!(harness.delivered_for("a"), numbered_ids("a", 5));
    assert_eq!(harness.parked_totals().await.keys, 0);
}

#[tokio::test]
async fn transient_failures_are_retried_and_persistent_ones_are_parked_with_their_attempts() {
    let harness = TestEngine::new();
    harness.effects.fail("a0", Failure::transient("503"), 2);
    harness
        .effects
        .fail("b0", Failure::OutOfOrder("b-1".into()), u32::MAX);
    harness.queue.send(sample("a", "a0", 1));
    harness.queue.send(sample("b", "b0", 2));
    harness.run_until(async || harness.queue.is_empty()).await;
    assert_eq!(harness.effects.delivered_ids(), ["a0"]);
    let failure_record = hookgate_backlog::testing::first(&harness.parking, "b").await;
    let failure_record = failure_record.unwrap().unwrap().failed.unwrap();
    assert_eq!(
        (failure_record.attempts, failure_record.destination.as_str()),
        (3, "orders")
    );
    assert!(
        failure_record.error.contains("b-1"),
        "{}",
        failure_record.error
    );
}

#[tokio::test]
async fn in_flight_events_are_bounded_by_count_and_bytes() {
    let mut harness = TestEngine::new();
    harness.limits.max_in_flight = 7;
    for n in 0..100 {
        harness
            .queue
            .send(sample(&format!("k{n}"), &format!("k{n}"), n));
    }
    harness.run_until(async || harness.queue.is_empty()).await;
    assert_eq!(harness.effects.delivered_ids().len(), 100);
    assert!(harness.queue.state().max_in_flight <= 7);

    let mut harness = TestEngine::new();
    harness.limits.max_bytes = 1;
    for n in 0..30 {
        harness
            .queue
            .send(sample(&format!("k{n}"), &format!("k{n}"), n));
    }
    harness.run_until(async || harness.queue.is_empty()).await;
    assert_eq!(harness.queue.state().max_in_flight, 1);
}

#[tokio::test(start_paused = true)]
async fn visibility_is_extended_while_an_event_is_in_flight() {
    let mut harness = TestEngine::new();
    harness.limits.visibility = Duration::from_millis(90);
    harness.effects.slow = Duration::from_millis(300);
    harness.queue.send(sample("a", "a0", 1));
    harness.run_until(async || harness.queue.is_empty()).await;
    let hide_count = harness.queue.state().hidden.len();
    assert!(hide_count >= 2, "{hide_count} heartbeats in 300 ms");
}

#[tokio::test]
async fn an_event_whose_receipt_was_lost_is_not_delivered_twice() {
    let mut harness = TestEngine::new();
    harness.queue.state().loses_receipts = true;
    harness.queue.send(sample("a", "a0", 1));
    harness
        .run_until(async || harness.effects.delivered_ids().len() == 1)
        .await;
    assert!(!harness.queue.is_empty(), "it was not acknowledged");
    // Simulate redelivery after the visibility timeout expires.
    let redelivered_events: Vec<Event> = std::mem::take(&mut harness.queue.state().in_flight)
        .into_values()
        .collect();
    harness.queue.state().loses_receipts = false;
    for event in redelivered_events {
        harness.queue.send(event);
    }
    harness.stop = CancellationToken::new();
    harness.run_until(async || harness.queue.is_empty()).await;
    assert_eq!(harness.effects.delivered_ids(), ["a0"]);
}

#[tokio::test]
async fn an_event_is_acknowledged_when_all_of_its_destinations_are_done() {
    let mut harness = TestEngine::new();
    harness.names = vec!["first", "second"];
    harness.queue.send(sample("a", "a0", 1));
    harness.run_until(async || harness.queue.is_empty()).await;
    assert_eq!(
        harness.effects.delivered_ids(),
        ["a0", "a0"],
        "once at each"
    );
    assert!(
        harness
            .parking
            .read_progress("effect of a0")
            .await
            .unwrap()
            .is_empty()
    );
}

#[tokio::test]
async fn shutdown_releases_waiting_events_and_loses_none() {
    let mut harness = TestEngine::new();
    harness.effects.slow = Duration::from_millis(50);
    harness.limits.max_in_flight = 5;
    for n in 0..5 {
        harness.queue.send(sample("a", &format!("a{n}"), n));
    }
    harness
        .run_until(async || !harness.effects.delivered_ids().is_empty())
        .await;
    let delivered_count = harness.effects.delivered_ids().len();
    assert!(delivered_count < 5, "{delivered_count}");
    assert_eq!(harness.queue.state().waiting.len() + delivered_count, 5);
    harness.stop = CancellationToken::new();
    harness.run_until(async || harness.queue.is_empty()).await;
    assert_eq!(harness.effects.delivered_ids(), numbered_ids("a", 5));
}

/// The receipt handle expires before the parked event's message is deleted, so the queue redelivers the message after
/// an operator has retried the event.
#[tokio::test]
async fn a_parked_event_received_again_after_its_retry_is_not_delivered_twice() {
    let mut harness = TestEngine::new();
    harness.queue.state().loses_receipts = true;
    harness
        .effects
        .fail("a1", Failure::Permanent("422".into()), 1);
    harness.queue.send(sample("a", "a1", 1));
    harness
        .run_until(async || harness.parked_totals().await.events == 1)
        .await;

    harness.stop = CancellationToken::new();
    run_command(&harness.parking, CommandKind::Retry, None).await;
    harness
        .run_until(async || harness.parked_totals().await.events == 0)
        .await;
    assert_eq!(harness.effects.delivered_ids(), ["a1"]);

    harness.stop = CancellationToken::new();
    {
        let mut state = harness.queue.state();
        state.loses_receipts = false;
        let redelivered = std::mem::take(&mut state.in_flight);
        state.waiting.extend(redelivered.into_values());
    }
    harness.run_until(async || harness.queue.is_empty()).await;
    assert_eq!(
        harness.effects.delivered_ids(),
        ["a1"],
        "its message came again"
    );
    let idempotency_key = sample("a", "a1", 1).idempotency_key().to_owned();
    assert!(
        harness
            .parking
            .read_progress(&idempotency_key)
            .await
            .unwrap()
            .is_empty(),
        "it is remembered for ever"
    );
}
