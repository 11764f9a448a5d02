//! Contract tests for the guarantees that a claim store and a queue give together, both through separate calls and,
//! where the backend supports it, through a single transaction.
//!
//! The single-transaction cases also make separate calls, because a database may have been used in either way before.

use hookgate_interfaces::queue::{EventQueue as _, SendResult};
use hookgate_interfaces::store::{
    Claim, ClaimResult, ClaimState, ClaimStore as _, ClaimToken, Release,
};
use hookgate_interfaces::{AcceptRequest, AcceptResult, AtomicAccept};

use super::{
    LEASE, QueueBench, StoreBench, TTL, accepted_claim, message, processing_claim, request,
    response_body_of, unique_key,
};

async fn an_event_is_claimed_sent_settled_and_then_a_duplicate(
    bench: impl StoreBench + QueueBench,
) {
    let own_request = request(&unique_key("story"));
    let lease = bench.lease(TTL);
    let grant = bench.expect_grant(&own_request).await;
    let sent_message = message(&own_request.key, &grant.group, "body");
    let send_result = bench.queue().send(&sent_message, &lease).await.unwrap();
    assert_eq!(send_result, bench.expected_result(SendResult::New));
    bench
        .settle(
            &own_request.key,
            &accepted_claim(bench.now(), own_request.token, 0, "first"),
        )
        .await;
    let ClaimResult::Duplicate(claim) = bench.claim(&request(&own_request.key)).await else {
        panic!("not a duplicate")
    };
    assert_eq!(response_body_of(&claim), b"first");
    assert_eq!(bench.queued_messages(&[&grant.group]).await, [sent_message]);
}

async fn a_send_after_a_takeover_is_deduplicated_inside_the_window(
    bench: impl StoreBench + QueueBench,
) {
    let crashed_request = request(&unique_key("taker"));
    let lease = bench.lease(TTL);
    let grant = bench.expect_grant(&crashed_request).await;
    let sent = message(&crashed_request.key, &grant.group, "dead owner's");
    bench.queue().send(&sent, &lease).await.unwrap();
    bench.advance_time(LEASE).await;
    let mut takeover_request = request(&crashed_request.key);
    takeover_request.group = "what the taker would have chosen".into();
    let lease = bench.lease(TTL);
    let grant = bench.expect_grant(&takeover_request).await;
    let message_copy = message(&crashed_request.key, &grant.group, "taker's");
    assert_eq!(
        bench.queue().send(&message_copy, &lease).await.unwrap(),
        bench.expected_result(SendResult::Deduplicated)
    );
    assert_eq!(
        bench
            .queued_messages(&[&grant.group, &takeover_request.group])
            .await,
        [sent]
    );
}

/// A backend under test that can claim and enqueue an event in one transaction.
trait FusedBench: StoreBench + QueueBench {
    type Atomic: AtomicAccept;

    fn atomic(&self) -> &Self::Atomic;

    async fn accept(&self, acceptance: &AcceptRequest) -> AcceptResult {
        self.atomic().accept(acceptance.clone()).await.unwrap()
    }

    fn acceptance(&self, key: &str, response_body: &str) -> AcceptRequest {
        AcceptRequest {
            key: key.to_owned(),
            claim: Claim {
                group: key.to_owned(),
                ..accepted_claim(self.now(), ClaimToken::new(), 0, response_body)
            },
            message: message(key, key, response_body),
            closes: None,
        }
    }
}

impl FusedBench for super::bench::Bench<hookgate_embedded::Embedded> {
    type Atomic = hookgate_embedded::Embedded;

    fn atomic(&self) -> &Self::Atomic {
        &self.backend
    }
}

impl FusedBench for crate::postgres::queue::bench::QueueFixture {
    type Atomic = hookgate_postgres::PostgresPair;

    fn atomic(&self) -> &Self::Atomic {
        &self.pair
    }
}

async fn an_acceptance_writes_a_claim_and_a_message_atomically(bench: impl FusedBench) {
    let acceptance = bench.acceptance(&unique_key("both"), "first");
    assert_eq!(bench.accept(&acceptance).await, AcceptResult::New);
    assert_eq!(
        bench.lookup(&acceptance.key).await,
        Some(acceptance.claim.clone())
    );
    assert_eq!(
        bench.queued_messages(&[&acceptance.key]).await,
        [acceptance.message]
    );
    let claim_result = bench.claim(&request(&acceptance.key)).await;
    assert_eq!(
        claim_result,
        ClaimResult::Duplicate(Box::new(acceptance.claim))
    );
}

async fn an_acceptance_looks_for_duplicates_inside_its_transaction(bench: impl FusedBench) {
    let key = unique_key("duplicate");
    let first = bench.acceptance(&key, "first");
    let second = bench.acceptance(&key, "second");
    let results = tokio::join!(bench.accept(&first), bench.accept(&second));
    let (new, duplicate) = match results {
        (AcceptResult::New, AcceptResult::Duplicate(claim)) => (first, claim),
        (AcceptResult::Duplicate(claim), AcceptResult::New) => (second, claim),
        other => panic!("{other:?}"),
    };
    assert_eq!(*duplicate, new.claim);
    assert_eq!(bench.queued_messages(&[&key]).await, [new.message]);
}

async fn an_open_record_is_closed_by_its_token_with_its_generation(bench: impl FusedBench) {
    let key = unique_key("open");
    let token = ClaimToken::new();
    let mut closing_request = bench.acceptance(&key, "again");
    let open_claim = processing_claim(bench.now(), token, 1);
    bench.insert_record(&key, open_claim.clone()).await;
    for closes in [None, Some(ClaimToken::new())] {
        closing_request.closes = closes;
        assert_eq!(
            bench.accept(&closing_request).await,
            AcceptResult::Open(Box::new(open_claim.clone()))
        );
    }
    assert!(bench.queued_messages(&[&key]).await.is_empty());
    closing_request.closes = Some(token);
    closing_request.claim.generation = 1;
    closing_request.message.deduplication_id = format!("{key}~1");
    assert_eq!(bench.accept(&closing_request).await, AcceptResult::New);
    assert_eq!(bench.lookup(&key).await, Some(closing_request.claim));
    assert_eq!(
        bench.queued_messages(&[&key]).await,
        [closing_request.message]
    );
}

async fn an_acceptance_sees_an_in_flight_claim_as_an_open_record(bench: impl FusedBench) {
    let owner = request(&unique_key("at-work"));
    let lease = bench.lease(LEASE);
    bench.expect_grant(&owner).await;
    let mut takeover_request = bench.acceptance(&owner.key, "taker");
    let accept_result = bench.accept(&takeover_request).await;
    assert!(matches!(accept_result, AcceptResult::Open(claim) if claim.token == owner.token));
    takeover_request.closes = Some(owner.token);
    assert_eq!(bench.accept(&takeover_request).await, AcceptResult::New);
    // The previous owner continues, but its send is deduplicated.
    let copy = message(&owner.key, &owner.key, "owner's");
    assert_eq!(
        bench.queue().send(&copy, &lease).await.unwrap(),
        SendResult::Deduplicated
    );
    bench
        .store()
        .release(&owner.key, owner.token, Release::Delete)
        .await
        .unwrap();
    bench
        .settle(
            &owner.key,
            &accepted_claim(bench.now(), owner.token, 0, "owner"),
        )
        .await;
    assert_eq!(
        response_body_of(&bench.lookup(&owner.key).await.unwrap()),
        b"taker"
    );
    assert_eq!(bench.queued_messages(&[&owner.key]).await.len(), 1);
}

async fn accepting_an_already_sent_event_adds_no_message(bench: impl FusedBench) {
    let crashed_request = request(&unique_key("sent"));
    let lease = bench.lease(LEASE);
    bench.expect_grant(&crashed_request).await;
    let sent = message(&crashed_request.key, &crashed_request.key, "dead owner's");
    bench.queue().send(&sent, &lease).await.unwrap();
    let mut takeover_request = bench.acceptance(&crashed_request.key, "taker");
    takeover_request.closes = Some(crashed_request.token);
    assert_eq!(bench.accept(&takeover_request).await, AcceptResult::New);
    assert_eq!(
        bench.lookup(&crashed_request.key).await.unwrap().state,
        ClaimState::Accepted
    );
    assert_eq!(bench.queued_messages(&[&crashed_request.key]).await, [sent]);
}

async fn a_message_sent_by_an_acceptance_is_deduplicated_for_the_window(bench: impl FusedBench) {
    for generation in [0, 1] {
        let key = unique_key("remembered");
        let mut acceptance = bench.acceptance(&key, "first");
        acceptance.claim.generation = generation;
        if generation > 0 {
            acceptance.message.deduplication_id = format!("{key}~{generation}");
        }
        bench.accept(&acceptance).await;
        let send = || async {
            let lease = bench.lease(LEASE);
            bench
                .queue()
                .send(&acceptance.message, &lease)
                .await
                .unwrap()
        };
        bench
            .advance_time(bench.window().saturating_sub(LEASE))
            .await;
        assert_eq!(send().await, SendResult::Deduplicated);
        bench.advance_time(LEASE).await;
        assert_eq!(send().await, SendResult::New);
    }
}

macro_rules! pair {
    ($($name:ident),*) => {$(contract!($name:
        an_event_is_claimed_sent_settled_and_then_a_duplicate,
        a_send_after_a_takeover_is_deduplicated_inside_the_window,
    );)*};
}

pair!(memory, embedded, aws, postgres_queue, pgbouncer_queue);

mod atomic {
    use super::*;

    macro_rules! atomic {
        ($($name:ident),*) => {$(contract!($name:
            an_acceptance_writes_a_claim_and_a_message_atomically,
            an_acceptance_looks_for_duplicates_inside_its_transaction,
            an_open_record_is_closed_by_its_token_with_its_generation,
            an_acceptance_sees_an_in_flight_claim_as_an_open_record,
            accepting_an_already_sent_event_adds_no_message,
            a_message_sent_by_an_acceptance_is_deduplicated_for_the_window,
        );)*};
    }

    atomic!(embedded, postgres_queue, pgbouncer_queue);
}
