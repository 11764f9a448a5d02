//! Tests how spilled events are claimed, with a clock that the tests control.

mod undecided;

use hookgate_message::Received;
use hookgate_payloads::{PayloadLocation, PayloadStore};
use hookgate_plugin_host::ordering::KeyLocator;
use tempfile::TempDir;
use tokio_util::task::AbortOnDropHandle;

use super::*;

/// Returns a gateway that spills, and whose claim store is down.
fn gateway_with_spill() -> (TestGateway<UnreliableBackend>, TempDir) {
    let mut rig = unreliable_gateway();
    let directory = tempfile::tempdir().unwrap();
    let location = PayloadLocation::Directory(directory.path().into());
    rig.reconfigure(|gateway| {
        gateway.payloads = Some(PayloadStore::new(
            location,
            gateway.telemetry.payloads.errors.clone(),
        ));
    });
    rig.policy.spills = true;
    rig.set_store_down(true);
    (rig, directory)
}

async fn wait_until(is_done: impl Fn() -> bool) {
    let poll_until_done = async {
        while !is_done() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(Duration::from_secs(30), poll_until_done)
        .await
        .unwrap();
}

impl TestGateway<UnreliableBackend> {
    async fn spill_after(&self, seconds: u64, body: &'static str) {
        self.clock.advance(Duration::from_secs(seconds));
        assert!(matches!(self.deliver(body).await, Outcome::Accepted(_)));
        wait_until(|| self.gateway.acceptor.tasks.is_empty()).await;
    }

    async fn start_draining(&self) -> AbortOnDropHandle<()> {
        self.set_store_down(false);
        AbortOnDropHandle::new(tokio::spawn(
            Arc::clone(&self.gateway).open_spill().await.unwrap(),
        ))
    }

    /// Waits until the spill is empty. Returns the body, generation and flags of each message.
    async fn drain_spill(&self) -> Vec<String> {
        wait_until(|| self.gateway.spill_status().unwrap().events == 0).await;
        let describe_message = |stored: &StoredMessage| {
            let Received { body, context, .. } = Received::read(&stored.message).unwrap();
            format!(
                "{} {} {}",
                body.escape_ascii(),
                context.generation,
                context.flags.join(" ")
            )
        };
        self.messages().iter().map(describe_message).collect()
    }
}

#[tokio::test]
async fn equal_content_is_a_new_event_if_it_was_received_after_the_ttl() {
    let (mut rig, _directory) = gateway_with_spill();
    (rig.policy.no_event_id, rig.policy.content_ttl) = (NoEventId::Hash, Duration::from_secs(400));
    rig.set_result(Ok(Verdict::Accept(Event::default())));
    for seconds in [0, 399, 2] {
        rig.spill_after(seconds, "a").await;
    }
    rig.clock.advance(Duration::from_secs(3600));
    let _drain = rig.start_draining().await;
    assert_eq!(
        rig.drain_spill().await,
        [
            "a 0 possible-duplicate spilled",
            "a 1 possible-duplicate spilled"
        ]
    );
    assert!(matches!(rig.deliver("a").await, Outcome::Accepted(_)));
}

#[tokio::test]
async fn time_in_the_spill_does_not_turn_a_duplicate_into_a_redelivery() {
    let (mut rig, _directory) = gateway_with_spill();
    rig.policy.redelivery_after = Some(Duration::from_secs(600));
    rig.set_store_down(false);
    rig.spill_after(0, "a").await;
    rig.set_store_down(true);
    for seconds in [600, 1, 1] {
        rig.spill_after(seconds, "a").await;
    }
    rig.clock.advance(Duration::from_secs(3600));
    let _drain = rig.start_draining().await;
    assert_eq!(rig.drain_spill().await, ["a 0 ", "a 1 spilled"]);
    assert_eq!(
        rig.settled_claim("t.s.e1").await.accepted_at,
        Some(NOON + 601_000)
    );
}

#[tokio::test]
async fn the_next_event_waits_until_the_claim_is_accepted_and_keeps_its_own_identity() {
    let (rig, _directory) = gateway_with_spill();
    for body in ["a", "b", "b"] {
        rig.spill_after(1, body).await;
    }
    rig.gateway
        .backend
        .settles_fail
        .store(true, Ordering::SeqCst);
    let _drain = rig.start_draining().await;
    wait_until(|| !rig.messages().is_empty()).await;
    assert!(
        timeout(Duration::from_millis(100), rig.drain_spill())
            .await
            .is_err()
    );
    assert_eq!(
        (
            rig.messages().len(),
            rig.gateway.spill_status().unwrap().events
        ),
        (1, 3)
    );
    rig.gateway
        .backend
        .settles_fail
        .store(false, Ordering::SeqCst);
    assert_eq!(
        rig.drain_spill().await,
        ["a 0 spilled", "b 0 same-id spilled"]
    );
    assert!(matches!(rig.deliver("b").await, Outcome::Duplicate(_)));
}

#[tokio::test]
async fn an_event_that_cannot_be_spilled_is_queued_unless_it_would_overtake_its_key() {
    let (rig, directory) = gateway_with_spill();
    rig.spill_after(0, "a").await;
    std::fs::rename(
        directory.path().join("spill"),
        directory.path().join("moved"),
    )
    .unwrap();
    std::fs::write(directory.path().join("spill"), "not a directory").unwrap();
    rig.set_store_down(false);
    assert!(matches!(rig.deliver("a").await, Outcome::Unavailable));
    rig.set_result(Ok(Verdict::Accept(Event {
        id: Some("other".into()),
        ordering_key: Some("other".into()),
        ..Event::default()
    })));
    assert!(matches!(rig.deliver("b").await, Outcome::Accepted(_)));
    assert_eq!(rig.messages().len(), 1);
}

#[tokio::test]
async fn an_event_that_may_have_been_sent_without_a_claim_is_a_possible_duplicate() {
    let (mut rig, _directory) = gateway_with_spill();
    rig.policy.claim_outage = ClaimOutage::Forward;
    let throttles = &rig.gateway.backend.throttles;
    throttles.store(usize::MAX, Ordering::SeqCst);
    rig.spill_after(0, "a").await;
    throttles.store(0, Ordering::SeqCst);
    let _drain = rig.start_draining().await;
    assert_eq!(rig.drain_spill().await, ["a 0 possible-duplicate spilled"]);
}

#[tokio::test]
async fn a_spilled_event_keeps_its_chosen_ordering_key() {
    let (mut rig, _directory) = gateway_with_spill();
    rig.identity.ordering_key = KeyLocator::parse("json:/customer").unwrap();
    rig.spill_after(0, r#"{"customer":"ann"}"#).await;
    let _drain = rig.start_draining().await;
    rig.drain_spill().await;
    let message = &rig.messages()[0].message;
    assert_eq!(message.attribute("ce-subject"), Some("ann"));
    assert!(message.group_id.ends_with("ann"));
}

#[tokio::test]
async fn a_large_event_keeps_its_chosen_ordering_key_whether_or_not_it_is_spilled() {
    let padding = "x".repeat(MAX_MESSAGE);
    let body: &str = format!(r#"{{"text":"{padding}","customer":"ann"}}"#).leak();
    for is_spilled in [false, true] {
        let (mut rig, _directory) = gateway_with_spill();
        rig.identity.ordering_key = KeyLocator::parse("json:/customer").unwrap();
        if !is_spilled {
            // A large body has a low priority, so a busy machine delays it.
            rig.policy.answer_deadline = Duration::from_secs(60);
        }
        rig.policy.spills = is_spilled;
        rig.set_store_down(is_spilled);
        rig.spill_after(0, body).await;
        assert_eq!(rig.messages().is_empty(), is_spilled);
        let _drain = rig.start_draining().await;
        wait_until(|| !rig.messages().is_empty()).await;
        let message = &rig.messages()[0].message;
        assert_eq!(message.object().unwrap().body_size, body.len());
        assert_eq!(message.attribute("ce-subject"), Some("ann"));
        assert!(message.group_id.ends_with("ann"));
    }
}
