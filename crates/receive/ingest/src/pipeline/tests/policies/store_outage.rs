//! Tests what the gateway does while the claim store is unreachable or fails to settle claims.

use super::*;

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
        "another gateway may have sent the event"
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
    let claims =
        |rig: &TestGateway<UnreliableBackend>| rig.gateway.backend.claims.load(Ordering::SeqCst);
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
        "a pending settlement does not count as a running delivery"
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
        "different content with a known id is a new event: {other:?}"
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
        .is_under_replicated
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
