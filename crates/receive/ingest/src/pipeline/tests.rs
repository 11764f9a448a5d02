//! Tests the steps of the delivery protocol, with a fake plugin and in-process backends.

use std::num::NonZeroU32;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use hookgate_embedded::Embedded;
use hookgate_interfaces::MemoryPair;
use hookgate_interfaces::queue::{Browse, EventQueue, QueueError, SendResult, StoredMessage};
use hookgate_interfaces::store::memory::MemoryStore;
use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimState, ClaimStore, ClaimToken, ContentDigests, Release,
    ReopenRequest, Replication, Settlement,
};
use hookgate_message::{Fingerprint, Message, Response};
use hookgate_plugin_host::PluginFault;
use hookgate_plugin_host::delivery::{Event, EventPart, RejectKind, Rejection, Verdict};
use hookgate_process::clock::{Clock as _, Deadline, ManualClock};
use hookgate_telemetry::Telemetry;
use http::{HeaderMap, Method};

use super::*;
use crate::rejects::RejectedDelivery;
use crate::tenants::{
    ClaimOutage, IdentityRules, InFlightPolicy, NoEventId, RepeatPolicy, SameIdPolicy,
    SourcePolicy, TenantQuota,
};
use crate::testing::{FakePlugin, NOON, event, policy, source};

const MANIFEST: &str = r#"{"v":1,"name":"acme","version":"1"}"#;

/// Returns the content digests that a claim record stores for a plain POST with this body.
fn content_of(body: &str) -> ContentDigests {
    let digest = hookgate_plugin_host::crypto::sha256(body.as_bytes());
    ContentDigests {
        digest: Fingerprint(digest).hex(),
        version_1: None,
    }
}

/// A gateway with one source, together with the clock, plugin and settings that tests control.
struct TestGateway<B> {
    gateway: Arc<Gateway<B>>,
    clock: Arc<ManualClock>,
    plugin: Arc<FakePlugin>,
    policy: SourcePolicy,
    identity: IdentityRules,
    quota: Arc<TenantQuota>,
}

impl<B: Backend> TestGateway<B> {
    fn new(backend: impl FnOnce(&SharedClock) -> B) -> Self {
        let clock = ManualClock::at(NOON);
        let shared: SharedClock = Arc::<ManualClock>::clone(&clock);
        let backend = backend(&shared);
        let timing = Timing {
            backoff: Duration::from_millis(1),
            ..Timing::default()
        };
        let gateway = Gateway::new(backend, shared, Arc::new(Telemetry::default()), timing);
        let plugin = FakePlugin::with_manifest(MANIFEST, Ok(Verdict::Accept(event("e1"))));
        Self {
            gateway: Arc::new(gateway),
            clock,
            plugin: Arc::new(plugin),
            policy: SourcePolicy {
                no_event_id: NoEventId::Reject,
                answer_deadline: Duration::from_secs(2),
                ..policy()
            },
            identity: IdentityRules::default(),
            quota: Arc::default(),
        }
    }

    /// Replaces the gateway with one that has the same backend and the settings that `change` makes.
    fn reconfigure(&mut self, change: impl FnOnce(&mut GatewayBuilder<B>)) {
        let old_gateway = &self.gateway;
        let mut builder = GatewayBuilder::new(
            Arc::clone(&old_gateway.backend),
            Arc::clone(&old_gateway.clock),
            Arc::clone(&old_gateway.telemetry),
            old_gateway.timing.clone(),
        );
        change(&mut builder);
        self.gateway = Arc::new(builder.build());
    }

    fn set_result(&self, verdict: Result<Verdict, PluginFault>) {
        self.plugin.set_result(verdict);
    }

    fn source(&self) -> Arc<Source> {
        let telemetry = &self.gateway.telemetry;
        let policy = self.policy.clone();
        let rules = (policy, self.identity.clone());
        Arc::new(Source {
            quota: Arc::clone(&self.quota),
            ..source("t", &self.plugin, telemetry, rules)
        })
    }

    async fn deliver(&self, body: &'static str) -> Outcome {
        let delivery = Arc::new(Delivery {
            id: uuid::Builder::from_unix_timestamp_millis(
                self.clock.wall_ms(),
                &std::array::from_fn(|_| fastrand::u8(..)),
            )
            .into_uuid(),
            received_at: self.clock.wall_ms(),
            method: Method::POST,
            target: "/in/t/s".into(),
            rest: String::new(),
            headers: HeaderMap::new(),
            body: Bytes::from_static(body.as_bytes()),
        });
        self.gateway
            .deliver(&self.source(), delivery, Instant::now(), Arc::new(()))
            .await
    }

    fn messages(&self) -> Vec<StoredMessage> {
        self.gateway
            .backend
            .browse()
            .unwrap()
            .list(0, usize::MAX)
            .unwrap()
    }

    /// Returns the distinct status and kind of the recorded rejections. They are sorted alphabetically, because the
    /// test clock does not advance between them.
    fn rejects(&self) -> Vec<String> {
        let rejections = self.gateway.log.rejects.newest_first().into_iter();
        let kind =
            |it: &RejectedDelivery| serde_json::json!(it)["kind"].as_str().unwrap().to_owned();
        let mut summaries: Vec<_> = rejections
            .map(|it| format!("{} {}", it.status, kind(&it)))
            .collect();
        summaries.sort();
        summaries.dedup();
        summaries
    }

    fn has_metric(&self, line: &str) -> bool {
        self.gateway
            .telemetry
            .encode()
            .lines()
            .any(|found| found == line)
    }
}

fn memory_gateway() -> TestGateway<MemoryPair> {
    TestGateway::new(|clock| MemoryPair::new(clock, Duration::from_secs(300)))
}

/// A backend that uses the embedded database as both claim store and queue, with atomic acceptance.
struct EmbeddedBackend {
    embedded: Embedded,
    _directory: tempfile::TempDir,
}

impl Backend for EmbeddedBackend {
    type Store = Embedded;
    type Queue = Embedded;
    type Atomic = Embedded;

    fn store(&self) -> &Embedded {
        &self.embedded
    }

    fn queue(&self) -> &Embedded {
        &self.embedded
    }

    fn atomic(&self) -> Option<&Embedded> {
        Some(&self.embedded)
    }

    fn browse(&self) -> Option<&dyn Browse> {
        Some(&self.embedded)
    }
}

fn embedded_gateway() -> TestGateway<EmbeddedBackend> {
    TestGateway::new(|clock| {
        let directory = tempfile::tempdir().unwrap();
        let deduplication_window = Duration::from_secs(300);
        let embedded =
            Embedded::open(directory.path(), Arc::clone(clock), deduplication_window).unwrap();
        EmbeddedBackend {
            embedded,
            _directory: directory,
        }
    })
}

fn body(outcome: &Outcome) -> &Bytes {
    match outcome {
        Outcome::Accepted(response) | Outcome::Duplicate(response) => &response.body,
        other => panic!("{other:?}"),
    }
}

async fn a_duplicate_gets_the_first_response<B: Backend>(rig: TestGateway<B>) {
    let first = rig.deliver("{}").await;
    assert!(matches!(first, Outcome::Accepted(_)), "{first:?}");
    let second = rig.deliver("{}").await;
    assert!(matches!(second, Outcome::Duplicate(_)), "{second:?}");
    assert_eq!(body(&first), body(&second));
    assert_eq!(rig.messages().len(), 1);
}

#[tokio::test]
async fn a_duplicate_gets_the_first_response_in_memory() {
    a_duplicate_gets_the_first_response(memory_gateway()).await;
}

#[tokio::test]
async fn a_duplicate_gets_the_first_response_embedded() {
    a_duplicate_gets_the_first_response(embedded_gateway()).await;
}

async fn concurrent_copies_make_one_message<B: Backend>(rig: TestGateway<B>) {
    let rig = Arc::new(rig);
    let delivery_tasks: Vec<_> = (0..32)
        .map(|_| {
            let rig = Arc::clone(&rig);
            tokio::spawn(async move { rig.deliver("{}").await })
        })
        .collect();
    let mut accepted_count = 0;
    for copy in delivery_tasks {
        match copy.await.unwrap() {
            Outcome::Accepted(_) => accepted_count += 1,
            Outcome::Duplicate(_) => {}
            other => panic!("{other:?}"),
        }
    }
    assert_eq!((accepted_count, rig.messages().len()), (1, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_copies_make_one_message_in_memory() {
    concurrent_copies_make_one_message(memory_gateway()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_copies_make_one_message_embedded() {
    concurrent_copies_make_one_message(embedded_gateway()).await;
}

#[tokio::test]
async fn a_signature_timestamp_is_accepted_up_to_and_including_its_limits() {
    let rig = memory_gateway();
    for (signed_at, timely) in [
        (NOON - 300_000, true),
        (NOON - 300_001, false),
        (NOON + 300_000, true),
        (NOON + 300_001, false),
        (0, false),
        (u64::MAX, false),
    ] {
        let id = signed_at.to_string();
        rig.set_result(Ok(Verdict::Accept(Event {
            signed_at: Some(signed_at),
            ..event(&id)
        })));
        let outcome = rig.deliver("{}").await;
        if timely {
            assert!(
                matches!(outcome, Outcome::Accepted(_)),
                "{signed_at}: {outcome:?}"
            );
        } else {
            assert_eq!(outcome, Outcome::Rejected(RejectKind::Stale), "{signed_at}");
        }
    }
}

#[tokio::test]
async fn an_event_without_an_id_is_rejected_or_identified_by_its_content() {
    let mut rig = memory_gateway();
    let accept_without_id = |extra: &str| {
        let extra = vec![("at".to_owned(), extra.to_owned())];
        Ok(Verdict::Accept(Event {
            extra,
            ..Event::default()
        }))
    };
    rig.set_result(Ok(Verdict::Accept(Event::default())));
    assert_eq!(
        rig.deliver("{}").await,
        Outcome::Rejected(RejectKind::NoEventId)
    );
    // A plugin returns an empty id to signal that the id is present but unreadable.
    rig.set_result(Ok(Verdict::Accept(Event {
        id: Some(String::new()),
        ..Event::default()
    })));
    assert!(matches!(rig.deliver("[]").await, Outcome::Accepted(_)));
    assert!(matches!(rig.deliver("[]").await, Outcome::Duplicate(_)));
    rig.policy.no_event_id = NoEventId::Hash;
    rig.set_result(accept_without_id("1"));
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
    assert!(matches!(rig.deliver("{}").await, Outcome::Duplicate(_)));
    assert!(matches!(rig.deliver("{ }").await, Outcome::Accepted(_)));
    rig.set_result(accept_without_id("2"));
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
    assert_eq!(rig.messages().len(), 4);
}

#[tokio::test]
async fn a_known_id_on_another_content_is_a_counted_duplicate_if_configured() {
    let mut rig = memory_gateway();
    rig.policy.same_id = SameIdPolicy::Alone;
    assert!(matches!(rig.deliver("a").await, Outcome::Accepted(_)));
    assert!(matches!(rig.deliver("b").await, Outcome::Duplicate(_)));
    assert!(rig.has_metric(r#"hookgate_same_id_other_body_total{tenant="t",source="s"} 1"#));
    assert_eq!(rig.messages().len(), 1);
}

#[tokio::test]
async fn rejections_and_handshakes_create_no_claim_or_message() {
    let rig = memory_gateway();
    let response = Response {
        status: Some(200),
        headers: vec![],
        body: "challenge".into(),
    };
    rig.set_result(Ok(Verdict::Respond(response.clone())));
    assert_eq!(rig.deliver("{}").await, Outcome::Handshake(response));
    rig.set_result(Ok(Verdict::Reject(Rejection::new(
        RejectKind::BadSignature,
        "no",
    ))));
    assert_eq!(
        rig.deliver("{}").await,
        Outcome::Rejected(RejectKind::BadSignature)
    );
    rig.set_result(Err(PluginFault::OutOfFuel { limit: 1 }));
    assert_eq!(rig.deliver("{}").await, Outcome::PluginFault);
    rig.set_result(Err(PluginFault::WallClock {
        limit: Duration::ZERO,
    }));
    assert_eq!(rig.deliver("{}").await, Outcome::PluginSlow);
    // Anyone can send a request that exhausts the plugin's limits, so it is not counted as a plugin fault. The request
    // may be genuine, so the sender is asked to retry.
    let reason = String::new;
    rig.set_result(Err(PluginFault::Exhausted { reason: reason() }));
    assert_eq!(rig.deliver("{}").await, Outcome::PluginFault);
    rig.set_result(Err(PluginFault::TooCostly { reason: reason() }));
    assert_eq!(rig.deliver("{}").await, Outcome::TooLarge);
    assert!(rig.messages().is_empty());
    let expected_rejections = [
        "401 bad-signature",
        "413 too-costly",
        "500 plugin-fault",
        "500 too-costly",
        "503 plugin-fault",
    ];
    assert_eq!(rig.rejects(), expected_rejections);
    assert!(rig.has_metric(r#"hookgate_plugin_faults_total{plugin="acme",kind="fuel"} 1"#));
    let metrics = rig.gateway.telemetry.encode();
    assert!(metrics.contains("reason=\"too-costly\"} 2"), "{metrics}");
    assert!(!metrics.contains("kind=\"too-costly\""), "{metrics}");
}

#[tokio::test]
async fn conflicting_options_do_not_cause_a_permanent_rejection() {
    let rig = memory_gateway();
    rig.set_result(Ok(Verdict::Reject(Rejection::new(
        RejectKind::Malformed,
        "configuration: signed contains {id}, but the option id is not set",
    ))));
    assert_eq!(rig.deliver("{}").await, Outcome::Unavailable);
    let metrics = rig.gateway.telemetry.encode();
    assert!(metrics.contains("reason=\"configuration\"} 1"), "{metrics}");
    assert_eq!(rig.rejects(), ["503 configuration"]);
    assert!(rig.messages().is_empty());
}

#[tokio::test]
async fn of_a_flood_of_bad_signatures_only_some_requests_are_kept() {
    let rig = memory_gateway();
    let rejection = Rejection::new(RejectKind::BadSignature, "no");
    rig.set_result(Ok(Verdict::Reject(rejection)));
    let has_no_request = |reject: &Arc<RejectedDelivery>| reject.request.is_none();
    let mut sent_count = 0;
    while !rig
        .gateway
        .log
        .rejects
        .newest_first()
        .iter()
        .any(has_no_request)
    {
        for _ in 0..100 {
            rig.deliver("{}").await;
        }
        sent_count += 100;
        assert!(sent_count < 100_000, "each request is kept");
    }
    assert!(sent_count > 5000, "{sent_count}");
    assert!(
        !rig.gateway
            .log
            .rejects
            .newest_first()
            .iter()
            .all(has_no_request)
    );
}

#[tokio::test]
async fn a_handshake_flood_is_throttled_without_affecting_events() {
    let rig = memory_gateway();
    let response = Response {
        status: Some(200),
        headers: vec![],
        body: "challenge".into(),
    };
    rig.set_result(Ok(Verdict::Respond(response)));
    let mut retry_responses = 0;
    for _ in 0..200 {
        retry_responses += usize::from(matches!(
            rig.deliver("{}").await,
            Outcome::Overloaded { .. }
        ));
    }
    assert!(retry_responses > 100, "{retry_responses} of 200");
    assert_eq!(rig.rejects(), ["429 handshake-rate"]);
    rig.set_result(Ok(Verdict::Accept(event("e1"))));
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
}

#[tokio::test]
async fn a_message_above_the_queues_limit_is_rejected_and_can_be_delivered_once_it_fits() {
    let rig = memory_gateway();
    let set_max_message = |max_message| {
        let limits = QueueLimits {
            max_message,
            ..QueueLimits::default()
        };
        rig.gateway.messages.queue_limits.store(Arc::new(limits));
    };
    set_max_message(100);
    assert_eq!(rig.deliver("{}").await, Outcome::TooLarge);
    set_max_message(MAX_MESSAGE);
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
}

#[tokio::test]
async fn a_custom_plugin_response_is_stored_and_replayed_for_duplicates() {
    let rig = memory_gateway();
    let plugin_response = Response {
        status: Some(204),
        headers: vec![],
        body: Bytes::new(),
    };
    rig.set_result(Ok(Verdict::Accept(Event {
        response: Some(plugin_response.clone()),
        ..event("e1")
    })));
    assert_eq!(
        rig.deliver("{}").await,
        Outcome::Accepted(plugin_response.clone())
    );
    assert_eq!(rig.deliver("{}").await, Outcome::Duplicate(plugin_response));
}

#[tokio::test]
async fn a_dropped_connection_does_not_cancel_the_event() {
    // One poll authenticates the delivery, registers it as in flight and starts the work. Then the provider
    // disconnects. On a busy machine, the database's thread may commit within that poll.
    let is_interrupted =
        |rig: &TestGateway<_>| poll_once(Box::pin(rig.deliver("{}")).as_mut()).is_pending();
    let rig = std::iter::repeat_with(embedded_gateway)
        .take(10)
        .find(is_interrupted)
        .unwrap();
    assert!(rig.gateway.drain(Duration::from_secs(30)).await);
    assert_eq!(rig.messages().len(), 1);
    assert!(matches!(rig.deliver("{}").await, Outcome::Duplicate(_)));
}

fn poll_once<F: Future>(future: std::pin::Pin<&mut F>) -> std::task::Poll<F::Output> {
    future.poll(&mut std::task::Context::from_waker(std::task::Waker::noop()))
}

/// A queue that first returns the scripted results and then behaves like the in-memory queue.
struct Scripted {
    pair: MemoryPair,
    sends: Mutex<Vec<Send>>,
    tried: AtomicUsize,
}

#[derive(Clone, Copy)]
enum Send {
    Refused,
    LostBefore,
    LostAfter,
    Panics,
}

impl EventQueue for Scripted {
    async fn send(&self, message: &Message, lease: &Deadline) -> Result<SendResult, QueueError> {
        self.tried.fetch_add(1, Ordering::SeqCst);
        let scripted_send = {
            let mut sends = self.sends.lock().unwrap();
            if sends.is_empty() {
                None
            } else {
                Some(sends.remove(0))
            }
        };
        match scripted_send {
            Some(Send::Refused) => Err(QueueError::Refused("AccessDenied".into())),
            Some(Send::LostBefore) => Err(QueueError::Ambiguous("reset".into())),
            Some(Send::LostAfter) => {
                self.pair.queue.send(message, lease).await?;
                Err(QueueError::Ambiguous("reset".into()))
            }
            Some(Send::Panics) => {
                // Let other deliveries join as followers before the panic.
                tokio::task::yield_now().await;
                panic!("a bug in an adapter")
            }
            None => self.pair.queue.send(message, lease).await,
        }
    }

    fn name(&self) -> &'static str {
        "scripted"
    }
}

impl Backend for Scripted {
    type Store = MemoryStore;
    type Queue = Self;
    type Atomic = std::convert::Infallible;

    fn store(&self) -> &MemoryStore {
        &self.pair.store
    }

    fn queue(&self) -> &Self {
        self
    }

    fn browse(&self) -> Option<&dyn Browse> {
        self.pair.browse()
    }
}

fn scripted_gateway(sends: &[Send]) -> TestGateway<Scripted> {
    TestGateway::new(|clock| Scripted {
        pair: MemoryPair::new(clock, Duration::from_secs(300)),
        sends: Mutex::new(sends.to_vec()),
        tried: AtomicUsize::new(0),
    })
}

impl TestGateway<Scripted> {
    async fn claim(&self) -> Option<Claim> {
        self.gateway
            .backend
            .pair
            .store
            .get_claim("t.s.e1")
            .await
            .unwrap()
    }

    fn send_attempts(&self) -> usize {
        self.gateway.backend.tried.load(Ordering::SeqCst)
    }
}

#[tokio::test]
async fn a_definite_rejection_deletes_the_claim() {
    let rig = scripted_gateway(&[Send::Refused]);
    assert_eq!(rig.deliver("{}").await, Outcome::Unavailable);
    assert_eq!(rig.claim().await, None);
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
}

#[tokio::test]
async fn a_rejection_after_an_ambiguous_send_is_not_definite_and_keeps_the_record() {
    let rig = scripted_gateway(&[Send::LostAfter, Send::Refused]);
    assert_eq!(rig.deliver("{}").await, Outcome::Unavailable);
    let claim = rig.claim().await.unwrap();
    assert_eq!(
        (claim.state, claim.lease_left(NOON)),
        (ClaimState::Processing, None)
    );
    // The retry takes over the claim, and the queue deduplicates its message against the first one.
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
    assert_eq!(rig.messages().len(), 1);
}

#[tokio::test]
async fn a_rejection_after_a_takeover_is_not_definite_and_keeps_the_record() {
    let rig = scripted_gateway(&[Send::LostAfter, Send::Refused, Send::Refused]);
    assert_eq!(rig.deliver("{}").await, Outcome::Unavailable);
    // This delivery took over the claim and saw only a rejection, but the previous owner's message is in the queue.
    assert_eq!(rig.deliver("{}").await, Outcome::Unavailable);
    assert_eq!(rig.claim().await.unwrap().first_at, NOON);
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
    assert_eq!(rig.messages().len(), 1);
}

#[tokio::test]
async fn an_ambiguous_send_is_sent_again_with_the_same_ids() {
    let rig = scripted_gateway(&[Send::LostBefore, Send::LostAfter, Send::LostAfter]);
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
    assert_eq!((rig.send_attempts(), rig.messages().len()), (4, 1));
}

#[tokio::test]
async fn a_takeover_long_after_the_first_claim_flags_a_possible_duplicate() {
    for (later, flagged) in [(200, false), (310, true)] {
        let rig = scripted_gateway(&[Send::LostAfter, Send::Refused]);
        assert_eq!(rig.deliver("{}").await, Outcome::Unavailable);
        rig.clock.advance(Duration::from_secs(later));
        assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
        let messages = rig.messages();
        let context = messages
            .last()
            .unwrap()
            .message
            .attribute("hookgate")
            .unwrap();
        assert_eq!(
            context.contains("possible-duplicate"),
            flagged && messages.len() == 2
        );
        assert_eq!(messages.len(), if flagged { 2 } else { 1 });
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_owner_that_may_send_after_the_window_flags_its_message_from_the_start() {
    let lost = [Send::LostBefore; 100];
    let rig = scripted_gateway(&[&[Send::LostAfter, Send::Refused], &lost[..]].concat());
    assert_eq!(rig.deliver("{}").await, Outcome::Unavailable);
    // The takeover starts inside the deduplication window, but its 4 s lease ends after the window.
    rig.clock.advance(Duration::from_millis(297_900));
    let advance_time = async {
        while rig.send_attempts() < 4 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        rig.clock.advance(Duration::from_secs(3));
        rig.gateway.backend.sends.lock().unwrap().clear();
    };
    let (outcome, ()) = tokio::join!(rig.deliver("{}"), advance_time);
    assert!(matches!(outcome, Outcome::Accepted(_)), "{outcome:?}");
    let duplicate_flags = rig.messages().into_iter().map(|stored| {
        let context = stored.message.attribute("hookgate").map(str::to_owned);
        context.is_some_and(|context| context.contains("possible-duplicate"))
    });
    assert_eq!(duplicate_flags.collect::<Vec<_>>(), [false, true]);
}

#[tokio::test(start_paused = true)]
async fn a_claim_owner_gives_up_at_lease_expiry_if_the_queue_never_confirms() {
    let rig = scripted_gateway(&[Send::LostBefore; 1000]);
    let advance_time = async {
        while rig.send_attempts() < 2 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        rig.clock.advance(Duration::from_secs(5));
    };
    let (outcome, ()) = tokio::join!(rig.deliver("{}"), advance_time);
    assert_eq!(outcome, Outcome::Unavailable);
    assert!(rig.gateway.drain(Duration::from_secs(30)).await);
    assert_eq!(rig.claim().await.unwrap().lease_until, 0);
}

#[tokio::test]
async fn followers_of_a_leader_that_panics_are_asked_to_retry() {
    let rig = Arc::new(scripted_gateway(&[Send::Panics]));
    let copies: Vec<_> = (0..8)
        .map(|_| {
            let rig = Arc::clone(&rig);
            tokio::spawn(async move { rig.deliver("{}").await })
        })
        .collect();
    for copy in copies {
        assert_eq!(copy.await.unwrap(), Outcome::Unavailable);
    }
    // The failed owner holds the claim until its lease expires. After that, nothing in this process blocks the event.
    rig.clock.advance(Duration::from_secs(5));
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
    assert!(rig.has_metric("hookgate_running_deliveries 0"));
}

impl TestGateway<MemoryPair> {
    /// Claims the event on behalf of another gateway instance, with an unexpired lease.
    async fn claim_as_other_gateway(&self) -> ClaimToken {
        let request = ClaimRequest {
            key: "t.s.e1".into(),
            token: ClaimToken::new(),
            lease: Duration::from_secs(30),
            group: "t.s.e1".into(),
            queue: "memory".into(),
            content: content_of("{}"),
            any_content: false,
            ttl: Duration::from_secs(86_400),
            take_over: None,
        };
        let claim_result = self.gateway.backend.store.claim(&request).await.unwrap();
        assert!(matches!(claim_result, ClaimResult::Owner(_)));
        request.token
    }
}

#[tokio::test(start_paused = true)]
async fn a_delivery_of_an_event_in_flight_elsewhere_is_asked_to_retry_at_its_deadline() {
    let rig = memory_gateway();
    rig.claim_as_other_gateway().await;
    let started = Instant::now();
    let (leader, follower) = tokio::join!(rig.deliver("{}"), rig.deliver("{}"));
    assert_eq!((leader, follower), (Outcome::InFlight, Outcome::InFlight));
    assert_eq!(started.elapsed(), rig.policy.answer_deadline);
    assert!(rig.messages().is_empty());
    // The follower dropped its request before waiting, so only one rejection includes the request.
    let rejections = rig.gateway.log.rejects.newest_first();
    let summaries = rejections
        .iter()
        .map(|it| (it.status, it.request.is_some()));
    let mut summaries: Vec<_> = summaries.collect();
    summaries.sort_unstable();
    assert_eq!(summaries, [(409, false), (409, true)]);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_delivery_gets_the_response_of_the_other_claim_owner() {
    let rig = memory_gateway();
    let token = rig.claim_as_other_gateway().await;
    let settle_later = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let store = &rig.gateway.backend.store;
        let mut claim = store.get_claim("t.s.e1").await.unwrap().unwrap();
        assert_eq!(claim.token, token);
        claim.state = ClaimState::Accepted;
        claim.response = Some(Response {
            status: None,
            headers: vec![],
            body: "first".into(),
        });
        let key = "t.s.e1".to_owned();
        store.settle(&Settlement { key, claim }).await.unwrap();
    };
    let (outcome, ()) = tokio::join!(rig.deliver("{}"), settle_later);
    assert!(matches!(&outcome, Outcome::Duplicate(_)), "{outcome:?}");
    assert_eq!(body(&outcome), "first");
}

#[tokio::test(start_paused = true)]
async fn a_provider_that_never_retries_takes_the_claim_over_within_its_deadline() {
    let mut rig = memory_gateway();
    rig.policy.in_flight = InFlightPolicy::TakeOver;
    let stale_token = rig.claim_as_other_gateway().await;
    let outcome = rig.deliver("{}").await;
    assert!(matches!(outcome, Outcome::Accepted(_)), "{outcome:?}");
    assert_eq!(rig.messages().len(), 1);
    // The previous owner can no longer release the claim.
    let store = &rig.gateway.backend.store;
    store
        .release("t.s.e1", stale_token, Release::Delete)
        .await
        .unwrap();
    assert_eq!(
        store.get_claim("t.s.e1").await.unwrap().unwrap().state,
        ClaimState::Accepted
    );
}

mod identity;
mod policies;
