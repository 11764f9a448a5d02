//! Tests the behavior that a source's policy controls: backpressure, claim store outages, throttling and redelivery.

mod spill;

use std::sync::atomic::AtomicBool;

use hookgate_backend::queue::QueueDepth;
use hookgate_backend::store::StoreError;
use hookgate_plugin_host::Manifest;

use super::*;
use crate::outcome::OverloadLimit;
use crate::pressure::PressureLimits;
use crate::tenants::{RateLimit, TenantLimits};

/// An in-memory backend whose claim store can be made unreachable and whose queue can throttle.
struct Weak {
    pair: MemoryPair,
    is_down: AtomicBool,
    throttles: AtomicUsize,
    claims: AtomicUsize,
    /// Makes `look` fail while the other store operations succeed.
    reads_fail: AtomicBool,
    /// Makes `settle` fail while the other store operations succeed.
    settles_fail: AtomicBool,
    /// Makes `settle` succeed but report that too few replicas confirmed it.
    replicas_miss: AtomicBool,
    /// Makes the next `forget` take effect but lose its response.
    forgets_lost: AtomicBool,
    /// The queue of each send, by the name that claims record. `before_is_there` controls whether the previously
    /// configured queue still exists.
    sent_to: Mutex<Vec<String>>,
    before_is_there: AtomicBool,
}

impl Weak {
    fn reachable_store(&self) -> Result<&MemoryStore, StoreError> {
        if self.is_down.load(Ordering::SeqCst) {
            return Err(StoreError::Ambiguous("no answer".into()));
        }
        Ok(&self.pair.store)
    }
}

impl ClaimStore for Weak {
    async fn claim(&self, request: &ClaimRequest) -> Result<ClaimResult, StoreError> {
        self.claims.fetch_add(1, Ordering::SeqCst);
        self.reachable_store()?.claim(request).await
    }

    async fn settle(&self, settlement: &Settlement) -> Result<Replication, StoreError> {
        if self.settles_fail.load(Ordering::SeqCst) {
            return Err(StoreError::Ambiguous("no answer".into()));
        }
        let replication = self.reachable_store()?.settle(settlement).await?;
        Ok(if self.replicas_miss.load(Ordering::SeqCst) {
            Replication::UnderReplicated
        } else {
            replication
        })
    }

    async fn release(&self, key: &str, token: ClaimToken, mode: Release) -> Result<(), StoreError> {
        self.reachable_store()?.release(key, token, mode).await
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        let forget_result = self.reachable_store()?.forget(key, request).await;
        if self.forgets_lost.swap(false, Ordering::SeqCst) {
            return Err(StoreError::Ambiguous("the answer was lost".into()));
        }
        forget_result
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        if self.reads_fail.load(Ordering::SeqCst) {
            return Err(StoreError::Ambiguous("no answer".into()));
        }
        self.reachable_store()?.get_claim(key).await
    }
}

impl EventQueue for Weak {
    async fn send(&self, message: &Message, lease: &Deadline) -> Result<SendResult, QueueError> {
        let remaining_throttles = self.throttles.load(Ordering::SeqCst);
        if remaining_throttles > 0 {
            self.throttles
                .store(remaining_throttles - 1, Ordering::SeqCst);
            return Err(QueueError::Busy("RequestThrottled".into()));
        }
        self.pair.queue.send(message, lease).await
    }

    async fn send_recorded(
        &self,
        queue: &str,
        message: &Message,
        lease: &Deadline,
    ) -> Result<SendResult, QueueError> {
        self.sent_to.lock().unwrap().push(queue.to_owned());
        if queue != self.name() && !self.before_is_there.load(Ordering::SeqCst) {
            return Err(QueueError::Gone("QueueDoesNotExist".into()));
        }
        self.send(message, lease).await
    }

    fn name(&self) -> &str {
        self.pair.queue.name()
    }
}

impl Backend for Weak {
    type Store = Self;
    type Queue = Self;
    type Atomic = std::convert::Infallible;

    fn store(&self) -> &Self {
        self
    }

    fn queue(&self) -> &Self {
        self
    }

    fn browse(&self) -> Option<&dyn Browse> {
        self.pair.browse()
    }
}

fn unreliable_gateway() -> TestGateway<Weak> {
    let mut rig = TestGateway::new(|clock| Weak {
        pair: MemoryPair::new(clock, Duration::from_secs(300)),
        is_down: AtomicBool::new(false),
        throttles: AtomicUsize::new(0),
        claims: AtomicUsize::new(0),
        reads_fail: AtomicBool::new(false),
        settles_fail: AtomicBool::new(false),
        replicas_miss: AtomicBool::new(false),
        forgets_lost: AtomicBool::new(false),
        sent_to: Mutex::default(),
        before_is_there: AtomicBool::new(false),
    });
    rig.policy.answer_deadline = Duration::from_millis(200);
    rig
}

/// Returns a `Weak` gateway with water marks of 60 and 100 messages and the given queue depth.
fn gateway_under_pressure(depth: u64) -> TestGateway<Weak> {
    let mut rig = unreliable_gateway();
    let limits = PressureLimits {
        high_water: 100,
        low_water: 60,
        ..PressureLimits::default()
    };
    rig.reconfigure(|gateway| {
        gateway.pressure.set_limits(limits);
    });
    set_queue_depth(&rig, depth);
    rig
}

fn set_queue_depth(rig: &TestGateway<Weak>, visible: u64) {
    let depth = QueueDepth {
        visible,
        ..QueueDepth::default()
    };
    rig.gateway.pressure.poll(Some(Ok(depth)));
}

impl TestGateway<Weak> {
    fn set_store_down(&self, is_down: bool) {
        self.gateway
            .backend
            .is_down
            .store(is_down, Ordering::SeqCst);
    }

    async fn deliver_event(&self, id: &str) -> Outcome {
        self.set_result(Ok(Verdict::Accept(event(id))));
        self.deliver("{}").await
    }

    fn is_possible_duplicate(&self, index: usize) -> bool {
        let messages = self.messages();
        let context = messages[index].message.attribute("hookgate").unwrap();
        context.contains("possible-duplicate")
    }

    async fn settled_claim(&self, key: &str) -> Claim {
        for _ in 0..10_000 {
            if let Ok(Some(claim)) = self.gateway.backend.pair.store.get_claim(key).await
                && claim.state == ClaimState::Accepted
            {
                return claim;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        panic!("{key} is not settled");
    }
}

#[tokio::test]
async fn a_full_queue_rejects_new_events_and_acknowledges_duplicates() {
    let rig = gateway_under_pressure(0);
    assert!(matches!(
        rig.deliver_event("known").await,
        Outcome::Accepted(_)
    ));
    rig.settled_claim("t.s.known").await;
    set_queue_depth(&rig, 100);
    let claims = rig.gateway.backend.claims.load(Ordering::SeqCst);
    let rejected_outcome = rig.deliver_event("new").await;
    let Outcome::Overloaded { retry_after, .. } = rejected_outcome else {
        panic!("{rejected_outcome:?}")
    };
    assert!((5..=15).contains(&retry_after), "{retry_after}");
    assert_eq!(rig.rejects(), ["429 overloaded"]);
    assert!(matches!(
        rig.deliver_event("known").await,
        Outcome::Duplicate(_)
    ));
    let now = rig.gateway.backend.claims.load(Ordering::SeqCst);
    assert_eq!(now, claims, "under pressure the store is only read");
    assert_eq!(rig.messages().len(), 1);
    set_queue_depth(&rig, 79);
    set_queue_depth(&rig, 0);
    assert!(matches!(
        rig.deliver_event("new").await,
        Outcome::Accepted(_)
    ));
}

#[tokio::test]
async fn an_event_whose_claim_cannot_be_read_is_accepted_without_counting_against_the_rate() {
    let mut rig = unreliable_gateway();
    let rate = RateLimit {
        interval: Duration::from_hours(1),
        burst: NonZeroU32::MIN,
    };
    rig.quota = Arc::new(TenantQuota::new(TenantLimits {
        rate: Some(rate),
        ..TenantLimits::default()
    }));
    for (id, reads_fail, status) in [("e1", true, 202), ("e2", false, 202), ("e3", false, 429)] {
        rig.gateway
            .backend
            .reads_fail
            .store(reads_fail, Ordering::SeqCst);
        assert_eq!(
            rig.deliver_event(id).await.into_response(None).status,
            status,
            "{id}"
        );
    }
}

#[tokio::test]
async fn under_pressure_different_content_with_a_known_id_is_rejected_and_not_deduplicated() {
    let rig = gateway_under_pressure(0);
    assert!(matches!(
        rig.deliver_event("known").await,
        Outcome::Accepted(_)
    ));
    rig.settled_claim("t.s.known").await;
    let deliver_other_content = async || {
        rig.set_result(Ok(Verdict::Accept(event("known"))));
        rig.deliver("another content").await
    };
    set_queue_depth(&rig, 100);
    let rejected_outcome = deliver_other_content().await;
    assert!(
        matches!(rejected_outcome, Outcome::Overloaded { .. }),
        "{rejected_outcome:?}"
    );
    set_queue_depth(&rig, 0);
    assert!(matches!(
        deliver_other_content().await,
        Outcome::Accepted(_)
    ));
    assert_eq!(rig.messages().len(), 2);
}

#[tokio::test]
async fn an_expired_claim_within_the_window_continues_under_pressure_and_an_older_one_does_not() {
    let rig = gateway_under_pressure(0);
    let claim = |key: &str| ClaimRequest {
        key: key.into(),
        token: ClaimToken::new(),
        lease: Duration::from_secs(4),
        group: "e".into(),
        queue: "q".into(),
        content: content_of("{}"),
        any_content: false,
        ttl: Duration::from_secs(86_400),
        take_over: None,
    };
    let store = &rig.gateway.backend.pair.store;
    store.claim(&claim("t.s.old")).await.unwrap();
    rig.clock.advance(Duration::from_secs(295));
    store.claim(&claim("t.s.young")).await.unwrap();
    rig.clock.advance(Duration::from_secs(5));
    set_queue_depth(&rig, 100);
    assert!(matches!(
        rig.deliver_event("old").await,
        Outcome::Overloaded { .. }
    ));
    assert!(matches!(
        rig.deliver_event("young").await,
        Outcome::Accepted(_)
    ));
}

#[tokio::test]
async fn a_provider_that_does_not_retry_429_gets_503() {
    let manifest = r#"{"v":1,"name":"okta","version":"1","retries_on":["5xx"]}"#;
    let manifest = Manifest::parse(manifest).unwrap();
    let response = Outcome::Overloaded {
        retry_after: 7,
        limit: OverloadLimit::Pressure,
    }
    .into_response(Some(&manifest));
    assert_eq!(response.status, 503);
    let response = Outcome::Overloaded {
        retry_after: 7,
        limit: OverloadLimit::Pressure,
    }
    .into_response(None);
    assert_eq!(response.status, 429);
    assert!(
        response
            .headers
            .contains(&("retry-after".into(), "7".into()))
    );
}

#[tokio::test]
async fn while_the_store_is_unreachable_events_are_rejected_unless_the_source_forwards() {
    let mut rig = unreliable_gateway();
    rig.set_store_down(true);
    assert_eq!(rig.deliver_event("e1").await, Outcome::Unavailable);
    assert!(rig.messages().is_empty());
    rig.policy.claim_outage = ClaimOutage::Forward;
    let first_outcome = rig.deliver_event("e2").await;
    assert!(
        matches!(first_outcome, Outcome::Accepted(_)),
        "{first_outcome:?}"
    );
    assert!(
        rig.is_possible_duplicate(0),
        "nobody knows whether others sent it"
    );
    assert!(rig.has_metric("hookgate_unclaimed_total{tenant=\"t\",source=\"s\"} 1"));
    // This process still recognizes the event. Once the store recovers, every instance does.
    assert!(matches!(
        rig.deliver_event("e2").await,
        Outcome::Duplicate(_)
    ));
    rig.set_store_down(false);
    let claim = rig.settled_claim("t.s.e2").await;
    assert_eq!(claim.generation, 0);
    assert!(matches!(
        rig.deliver_event("e2").await,
        Outcome::Duplicate(_)
    ));
    assert_eq!(rig.messages().len(), 1);
    assert!(matches!(
        rig.deliver_event("e3").await,
        Outcome::Accepted(_)
    ));
    assert!(!rig.is_possible_duplicate(1));
}

#[tokio::test]
async fn while_the_store_is_unreachable_one_event_a_second_waits_for_it() {
    let mut rig = unreliable_gateway();
    rig.policy.claim_outage = ClaimOutage::Forward;
    rig.gateway
        .backend
        .settles_fail
        .store(true, Ordering::SeqCst);
    rig.set_store_down(true);
    let claims = |rig: &TestGateway<Weak>| rig.gateway.backend.claims.load(Ordering::SeqCst);
    for second in 0..3 {
        let mut claims_before = claims(&rig);
        for event in 0..5 {
            let outcome = rig.deliver_event(&format!("{second}.{event}")).await;
            assert!(matches!(outcome, Outcome::Accepted(_)), "{outcome:?}");
            let store_was_called = claims(&rig) > claims_before;
            assert_eq!(store_was_called, event == 0, "{second}.{event}");
            claims_before = claims(&rig);
        }
        rig.clock.advance(Duration::from_secs(1));
    }
    rig.set_store_down(false);
    for index in 15..17 {
        rig.deliver_event(&format!("back.{index}")).await;
        assert!(!rig.is_possible_duplicate(index), "it is claimed");
    }
}

#[tokio::test]
async fn a_source_that_bypasses_an_unreachable_claim_store_also_does_so_under_pressure() {
    let mut rig = gateway_under_pressure(100);
    rig.policy.claim_outage = ClaimOutage::Forward;
    rig.set_store_down(true);
    let outcome = rig.deliver_event("e1").await;
    assert!(matches!(outcome, Outcome::Accepted(_)), "{outcome:?}");
    assert!(rig.is_possible_duplicate(0));
}

#[tokio::test]
async fn an_event_that_waits_to_be_settled_holds_no_body() {
    let mut rig = unreliable_gateway();
    rig.policy.claim_outage = ClaimOutage::Forward;
    rig.set_store_down(true);
    let resource_tracker = Arc::new(());
    let delivery = Arc::new(Delivery {
        id: uuid::Uuid::new_v4(),
        received_at: rig.clock.wall_ms(),
        method: Method::POST,
        target: "/in/t/s".into(),
        rest: String::new(),
        headers: HeaderMap::new(),
        body: Bytes::from_static(b"{}"),
    });
    let weak_delivery = Arc::downgrade(&delivery);
    let resource = Arc::clone(&resource_tracker);
    let gateway = &rig.gateway;
    let outcome = gateway
        .deliver(&rig.source(), delivery, Instant::now(), resource)
        .await;
    assert!(matches!(outcome, Outcome::Accepted(_)), "{outcome:?}");
    rig.plugin.forget();
    let is_free = async {
        while weak_delivery.upgrade().is_some() || Arc::strong_count(&resource_tracker) > 1 {
            tokio::task::yield_now().await;
        }
    };
    timeout(Duration::from_secs(10), is_free).await.unwrap();
    assert!(
        rig.has_metric("hookgate_running_deliveries 0"),
        "what waits to be settled is no event at work"
    );
    assert!(
        rig.gateway
            .backend
            .pair
            .store
            .get_claim("t.s.e1")
            .await
            .unwrap()
            .is_none()
    );
    rig.set_store_down(false);
    rig.settled_claim("t.s.e1").await;
}

#[tokio::test]
async fn a_throttled_send_is_retried_until_the_deadline_and_then_releases_its_claim() {
    let rig = unreliable_gateway();
    rig.gateway.backend.throttles.store(2, Ordering::SeqCst);
    assert!(matches!(
        rig.deliver_event("soon").await,
        Outcome::Accepted(_)
    ));
    rig.gateway
        .backend
        .throttles
        .store(usize::MAX, Ordering::SeqCst);
    assert_eq!(rig.deliver_event("never").await, Outcome::Unavailable);
    let is_released = || async {
        rig.gateway
            .backend
            .pair
            .store
            .get_claim("t.s.never")
            .await
            .unwrap()
            .is_none()
    };
    for _ in 0..1000 {
        if is_released().await {
            break;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(
        is_released().await,
        "nothing was sent: the claim is deleted"
    );
}

#[tokio::test]
async fn a_late_delivery_of_an_accepted_event_is_one_more_message_if_configured() {
    let mut rig = unreliable_gateway();
    rig.policy.redelivery_after = Some(Duration::from_secs(600));
    let first = rig.deliver_event("e1").await;
    rig.settled_claim("t.s.e1").await;
    rig.clock.advance(Duration::from_secs(600));
    assert!(
        matches!(rig.deliver_event("e1").await, Outcome::Duplicate(_)),
        "not late yet"
    );
    rig.clock.advance(Duration::from_millis(1));
    let repeat_outcome = rig.deliver_event("e1").await;
    assert!(
        matches!(repeat_outcome, Outcome::Accepted(_)),
        "{repeat_outcome:?}"
    );
    let claim = rig.settled_claim("t.s.e1").await;
    assert_eq!(claim.generation, 1);
    let ids: Vec<_> = rig
        .messages()
        .iter()
        .map(|stored| stored.message.deduplication_id.clone())
        .collect();
    assert_eq!(ids, ["t.s.e1", "t.s.e1~1"]);
    let id_of = |index: usize| {
        rig.messages()[index]
            .message
            .attribute("ce-id")
            .map(str::to_owned)
    };
    assert_eq!(id_of(0), id_of(1), "one event");
    assert!(!rig.is_possible_duplicate(1), "somebody asked for it");
    assert!(matches!(
        rig.deliver_event("e1").await,
        Outcome::Duplicate(_)
    ));
    assert_ne!(
        body(&first),
        body(&repeat_outcome),
        "each has its own first answer"
    );
}

#[tokio::test]
async fn redelivery_also_works_with_the_atomic_backend() {
    let mut rig = embedded_gateway();
    rig.policy.redelivery_after = Some(Duration::from_secs(600));
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
    rig.clock.advance(Duration::from_secs(601));
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
    assert!(matches!(rig.deliver("{}").await, Outcome::Duplicate(_)));
    let ids: Vec<_> = rig
        .messages()
        .iter()
        .map(|stored| stored.message.deduplication_id.clone())
        .collect();
    assert_eq!(ids, ["t.s.e1", "t.s.e1~1"]);
}

#[tokio::test]
async fn a_body_repeated_under_new_ids_is_counted_as_an_unstable_id() {
    let rig = unreliable_gateway();
    for id in ["e1", "e2", "e1"] {
        rig.deliver_event(id).await;
    }
    assert!(rig.has_metric("hookgate_unstable_ids_total{tenant=\"t\",source=\"s\"} 1"));
    assert_eq!(rig.messages().len(), 2);
}

#[tokio::test]
async fn claims_outlive_the_queue_retention_where_the_policy_follows_it() {
    let mut rig = unreliable_gateway();
    rig.policy.claim_ttl_follows_queue = true;
    let days = |days: u64| days * 24 * 60 * 60;
    rig.gateway
        .messages
        .queue_limits
        .store(Arc::new(QueueLimits {
            claims_live: Duration::from_secs(days(20)),
            ..QueueLimits::default()
        }));
    rig.deliver_event("long").await;
    let claim = rig.settled_claim("t.s.long").await;
    assert_eq!(claim.expires_at, NOON / 1000 + days(20));
    rig.policy.claim_ttl_follows_queue = false;
    rig.deliver_event("fixed").await;
    let claim = rig.settled_claim("t.s.fixed").await;
    assert_eq!(claim.expires_at, NOON / 1000 + days(1));
}

#[tokio::test]
async fn a_second_clock_counts_towards_a_possible_duplicate() {
    for (skew, flagged) in [(0, false), (10, true)] {
        let mut rig = unreliable_gateway();
        rig.reconfigure(|gateway| {
            gateway.timing.skew = Duration::from_secs(skew);
        });
        let own_claim = ClaimRequest {
            key: "t.s.e1".into(),
            token: ClaimToken::new(),
            lease: Duration::from_secs(4),
            group: "e".into(),
            queue: "memory".into(),
            content: content_of("{}"),
            any_content: false,
            ttl: Duration::from_secs(86_400),
            take_over: None,
        };
        rig.gateway
            .backend
            .pair
            .store
            .claim(&own_claim)
            .await
            .unwrap();
        // 280 s plus the remaining lease (4 s) and the enqueue timeout (2 s) is 286 s. Twice the 10 s skew makes it 306
        // s.
        rig.clock.advance(Duration::from_secs(280));
        assert!(matches!(
            rig.deliver_event("e1").await,
            Outcome::Accepted(_)
        ));
        assert_eq!(rig.is_possible_duplicate(0), flagged, "{skew}");
    }
}

/// Claims the event `e1` with a 4 s lease, as an owner that was configured with a different queue would have.
async fn insert_earlier_claim(rig: &TestGateway<Weak>) {
    let earlier_claim = ClaimRequest {
        key: "t.s.e1".into(),
        token: ClaimToken::new(),
        lease: Duration::from_secs(4),
        group: "e".into(),
        queue: "before".into(),
        content: content_of("{}"),
        any_content: false,
        ttl: Duration::from_secs(86_400),
        take_over: None,
    };
    rig.gateway
        .backend
        .pair
        .store
        .claim(&earlier_claim)
        .await
        .unwrap();
}

impl TestGateway<Weak> {
    fn sent_to(&self) -> Vec<String> {
        self.gateway.backend.sent_to.lock().unwrap().clone()
    }
}

#[tokio::test]
async fn a_new_owner_uses_the_recorded_queue_only_within_the_deduplication_window() {
    for (later, exists, sent_to, flagged) in [
        (5, true, &["before"][..], false),
        (5, false, &["before", "memory"], true),
        (300, true, &["memory"], true),
    ] {
        let rig = unreliable_gateway();
        rig.gateway
            .backend
            .before_is_there
            .store(exists, Ordering::SeqCst);
        insert_earlier_claim(&rig).await;
        rig.clock.advance(Duration::from_secs(later));
        assert!(matches!(
            rig.deliver_event("e1").await,
            Outcome::Accepted(_)
        ));
        assert_eq!(rig.sent_to(), sent_to, "{later} s later, there: {exists}");
        assert_eq!(
            rig.is_possible_duplicate(0),
            flagged,
            "{later} s later, there: {exists}"
        );
        let claim = rig.settled_claim("t.s.e1").await;
        assert_eq!(
            claim.queue,
            *sent_to.last().unwrap(),
            "the record says where it is"
        );
    }
}

#[tokio::test]
async fn a_redelivery_goes_to_the_queue_that_is_configured_now() {
    let mut rig = unreliable_gateway();
    rig.policy.redelivery_after = Some(Duration::from_secs(600));
    rig.gateway
        .backend
        .before_is_there
        .store(true, Ordering::SeqCst);
    insert_earlier_claim(&rig).await;
    rig.clock.advance(Duration::from_secs(5));
    assert!(matches!(
        rig.deliver_event("e1").await,
        Outcome::Accepted(_)
    ));
    rig.settled_claim("t.s.e1").await;
    rig.clock.advance(Duration::from_secs(601));
    assert!(matches!(
        rig.deliver_event("e1").await,
        Outcome::Accepted(_)
    ));
    assert_eq!(
        rig.sent_to(),
        ["before", "memory"],
        "and not into the abandoned one"
    );
}

#[tokio::test]
async fn under_pressure_a_resend_is_rejected_like_a_new_event() {
    let mut rig = gateway_under_pressure(0);
    rig.policy.redelivery_after = Some(Duration::from_secs(600));
    assert!(matches!(
        rig.deliver_event("e1").await,
        Outcome::Accepted(_)
    ));
    rig.settled_claim("t.s.e1").await;
    set_queue_depth(&rig, 100);
    assert!(matches!(
        rig.deliver_event("e1").await,
        Outcome::Duplicate(_)
    ));
    rig.clock.advance(Duration::from_secs(601));
    set_queue_depth(&rig, 100);
    let late_outcome = rig.deliver_event("e1").await;
    assert!(
        matches!(late_outcome, Outcome::Overloaded { .. }),
        "200 would be a promise: {late_outcome:?}"
    );
    assert_eq!(rig.messages().len(), 1);
}

#[tokio::test]
async fn the_atomic_backend_also_applies_backpressure() {
    let mut rig = embedded_gateway();
    assert!(matches!(rig.deliver("{}").await, Outcome::Accepted(_)));
    let limits = PressureLimits {
        high_water: 100,
        low_water: 60,
        ..PressureLimits::default()
    };
    rig.reconfigure(|gateway| {
        gateway.pressure.set_limits(limits);
    });
    rig.gateway.pressure.poll(Some(Ok(QueueDepth {
        visible: 100,
        ..QueueDepth::default()
    })));
    assert!(matches!(rig.deliver("{}").await, Outcome::Duplicate(_)));
    rig.set_result(Ok(Verdict::Accept(event("new"))));
    assert!(matches!(
        rig.deliver("{}").await,
        Outcome::Overloaded { .. }
    ));
    assert_eq!(rig.messages().len(), 1);
}

#[tokio::test]
async fn a_redelivery_after_an_ambiguous_forget_is_sent_once_even_if_the_source_forwards() {
    let mut rig = unreliable_gateway();
    rig.policy.claim_outage = ClaimOutage::Forward;
    rig.policy.redelivery_after = Some(Duration::from_secs(600));
    assert!(matches!(
        rig.deliver_event("e1").await,
        Outcome::Accepted(_)
    ));
    rig.settled_claim("t.s.e1").await;
    rig.clock.advance(Duration::from_secs(601));
    rig.gateway
        .backend
        .forgets_lost
        .store(true, Ordering::SeqCst);
    assert!(matches!(
        rig.deliver_event("e1").await,
        Outcome::Accepted(_)
    ));
    let ids: Vec<_> = rig
        .messages()
        .iter()
        .map(|stored| stored.message.deduplication_id.clone())
        .collect();
    assert_eq!(ids, ["t.s.e1", "t.s.e1~1"]);
    assert_eq!(rig.settled_claim("t.s.e1").await.generation, 1);
}

#[tokio::test]
async fn while_the_store_is_unreachable_no_event_is_mistaken_for_another() {
    let mut rig = unreliable_gateway();
    rig.policy.claim_outage = ClaimOutage::Forward;
    rig.set_store_down(true);
    let deliveries = [("e1", "a"), ("e1", "b"), ("e1", "a"), ("e2", "a")];
    for (id, body) in deliveries {
        rig.set_result(Ok(Verdict::Accept(event(id))));
        let outcome = rig.deliver(body).await;
        assert!(
            matches!(outcome, Outcome::Accepted(_) | Outcome::Duplicate(_)),
            "{id} {body}: {outcome:?}"
        );
    }
    assert_eq!(
        rig.messages().len(),
        3,
        "two contents of one id, and another id"
    );
    rig.set_store_down(false);
    // After the store recovers, it knows each event either by its id or by its id and content.
    rig.settled_claim("t.s.e1").await;
    rig.settled_claim("t.s.e2").await;
    for (id, body) in deliveries {
        rig.set_result(Ok(Verdict::Accept(event(id))));
        let outcome = rig.deliver(body).await;
        assert!(
            matches!(outcome, Outcome::Duplicate(_)),
            "{id} {body}: {outcome:?}"
        );
    }
    assert_eq!(rig.messages().len(), 3);
}

#[tokio::test]
async fn a_failed_settlement_stays_pending_adds_no_load_and_serves_duplicates() {
    let rig = unreliable_gateway();
    rig.gateway
        .backend
        .settles_fail
        .store(true, Ordering::SeqCst);
    let first = rig.deliver_event("e1").await;
    assert!(matches!(first, Outcome::Accepted(_)), "{first:?}");
    let duplicate_outcome = rig.deliver_event("e1").await;
    assert!(
        matches!(duplicate_outcome, Outcome::Duplicate(_)),
        "{duplicate_outcome:?}"
    );
    assert_eq!(body(&first), body(&duplicate_outcome));
    assert!(rig.has_metric("hookgate_running_deliveries 0"));
    let other = rig.deliver("another content").await;
    assert!(
        matches!(other, Outcome::Accepted(_)),
        "known by its id, and another event: {other:?}"
    );
    rig.gateway
        .backend
        .settles_fail
        .store(false, Ordering::SeqCst);
    assert_eq!(rig.settled_claim("t.s.e1").await.generation, 0);
    assert!(rig.gateway.drain(Duration::from_secs(30)).await);
}

#[tokio::test]
async fn an_under_replicated_claim_is_settled_and_counted() {
    let rig = unreliable_gateway();
    rig.gateway
        .backend
        .replicas_miss
        .store(true, Ordering::SeqCst);
    let first = rig.deliver_event("e1").await;
    assert!(matches!(first, Outcome::Accepted(_)), "{first:?}");
    rig.settled_claim("t.s.e1").await;
    assert!(rig.gateway.drain(Duration::from_secs(10)).await);
    assert!(
        rig.has_metric("hookgate_unreplicated_total 1"),
        "asked once"
    );
    assert!(rig.has_metric("hookgate_unsettled_total 0"));
}

#[tokio::test]
async fn thin_pings_need_no_claim_store_and_are_rejected_under_pressure() {
    let mut rig = unreliable_gateway();
    rig.policy.repeat = RepeatPolicy::Deliver;
    rig.set_store_down(true);
    for _ in 0..2 {
        assert!(matches!(rig.deliver("ping").await, Outcome::Accepted(_)));
    }
    assert_eq!(rig.messages().len(), 2);
    let mut rig = gateway_under_pressure(100);
    rig.policy.repeat = RepeatPolicy::Deliver;
    let outcome = rig.deliver("ping").await;
    assert!(matches!(outcome, Outcome::Overloaded { .. }), "{outcome:?}");
}

#[tokio::test]
async fn a_stale_signature_is_not_rejected_permanently_while_this_clock_is_known_to_be_wrong() {
    let rig = unreliable_gateway();
    let stale_event = Event {
        signed_at: Some(NOON - 400_000),
        ..event("e1")
    };
    rig.set_result(Ok(Verdict::Accept(stale_event)));
    assert_eq!(
        rig.deliver("{}").await,
        Outcome::Rejected(RejectKind::Stale)
    );
    rig.gateway
        .authenticator
        .clock_is_wrong
        .store(true, Ordering::SeqCst);
    assert_eq!(rig.deliver("{}").await, Outcome::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn one_rejected_message_does_not_block_takeovers_of_other_events() {
    let mut rig = scripted_gateway(&[Send::Refused]);
    rig.policy.in_flight = InFlightPolicy::TakeOver;
    rig.set_result(Ok(Verdict::Accept(event("refused"))));
    assert_eq!(rig.deliver("{}").await, Outcome::Unavailable);
    let other_owner_claim = ClaimRequest {
        key: "t.s.e1".into(),
        token: ClaimToken::new(),
        lease: Duration::from_secs(30),
        group: "t.s.e1".into(),
        queue: "scripted".into(),
        content: content_of("{}"),
        any_content: false,
        ttl: Duration::from_secs(86_400),
        take_over: None,
    };
    rig.gateway
        .backend
        .pair
        .store
        .claim(&other_owner_claim)
        .await
        .unwrap();
    rig.set_result(Ok(Verdict::Accept(event("e1"))));
    let outcome = rig.deliver("{}").await;
    assert!(matches!(outcome, Outcome::Accepted(_)), "{outcome:?}");
}

#[test]
fn a_body_read_timeout_gets_503_if_the_provider_does_not_retry_408() {
    let manifest = r#"{"v":1,"name":"okta","version":"1","retries_on":["5xx"]}"#;
    let manifest = Manifest::parse(manifest).unwrap();
    assert_eq!(Outcome::TooSlow.into_response(Some(&manifest)).status, 503);
    assert_eq!(Outcome::TooSlow.into_response(None).status, 408);
}
