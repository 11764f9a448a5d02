//! Tests what the gateway accepts while the queue is too deep or throttles.

use super::*;
use crate::tenants::{RateLimit, TenantLimits};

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
