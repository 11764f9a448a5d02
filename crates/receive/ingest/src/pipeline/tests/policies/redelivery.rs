//! Tests events that are delivered again: deliberate redeliveries, takeovers of claims and repeated bodies.

use super::*;

/// Returns a request to claim the event `e1` with a 4 s lease.
fn claim_request(queue: &str) -> ClaimRequest {
    ClaimRequest {
        key: "t.s.e1".into(),
        token: ClaimToken::new(),
        lease: Duration::from_secs(4),
        group: "e".into(),
        queue: queue.into(),
        content: content_of("{}"),
        any_content: false,
        ttl: Duration::from_secs(86_400),
        take_over: None,
    }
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
    assert!(
        !rig.is_possible_duplicate(1),
        "the redelivery was requested"
    );
    assert!(matches!(
        rig.deliver_event("e1").await,
        Outcome::Duplicate(_)
    ));
    assert_ne!(
        body(&first),
        body(&repeat_outcome),
        "each redelivery has its own response"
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
        let store = &rig.gateway.backend.pair.store;
        store.claim(&claim_request("memory")).await.unwrap();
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
async fn insert_earlier_claim(rig: &TestGateway<UnreliableBackend>) {
    let store = &rig.gateway.backend.pair.store;
    store.claim(&claim_request("before")).await.unwrap();
}

impl TestGateway<UnreliableBackend> {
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
            .previous_queue_exists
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
            "the claim records the queue that has the message"
        );
    }
}

#[tokio::test]
async fn a_redelivery_goes_to_the_queue_that_is_configured_now() {
    let mut rig = unreliable_gateway();
    rig.policy.redelivery_after = Some(Duration::from_secs(600));
    rig.gateway
        .backend
        .previous_queue_exists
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
        "the previous queue is not used"
    );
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
        .loses_forget_response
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

#[tokio::test(start_paused = true)]
async fn one_rejected_message_does_not_block_takeovers_of_other_events() {
    let mut rig = scripted_gateway(&[Send::Refused]);
    rig.policy.in_flight = InFlightPolicy::TakeOver;
    rig.set_result(Ok(Verdict::Accept(event("refused"))));
    assert_eq!(rig.deliver("{}").await, Outcome::Unavailable);
    let other_owner_claim = ClaimRequest {
        lease: Duration::from_secs(30),
        group: "t.s.e1".into(),
        ..claim_request("scripted")
    };
    let store = &rig.gateway.backend.pair.store;
    store.claim(&other_owner_claim).await.unwrap();
    rig.set_result(Ok(Verdict::Accept(event("e1"))));
    let outcome = rig.deliver("{}").await;
    assert!(matches!(outcome, Outcome::Accepted(_)), "{outcome:?}");
}
