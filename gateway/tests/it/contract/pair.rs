//! Contract tests for the guarantees that a claim store and a queue give together, both through separate calls and,
//! where the backend supports it, through a single transaction.
//!
//! The single-transaction cases also make separate calls, because a database may have been used in either way before.

use hookgate_backend::queue::{EventQueue as _, SendResult};
use hookgate_backend::store::{
    Claim, ClaimResult, ClaimState, ClaimStore as _, ClaimToken, Release,
};
use hookgate_backend::{AcceptRequest, AcceptResult, AtomicAccept};

use super::{LEASE, QueueBench, StoreBench, accepted, answer_of, fresh, message, open, request};

async fn an_event_is_claimed_sent_settled_and_then_a_duplicate(
    bench: impl StoreBench + QueueBench,
) {
    let mine = request(&fresh("story"));
    let lease = bench.lease(LEASE);
    let grant = bench.own(&mine).await;
    let sent = message(&mine.key, &grant.group, "body");
    let confirmed = bench.queue().send(&sent, &lease).await.unwrap();
    assert_eq!(confirmed, bench.says(SendResult::New));
    bench
        .settle(&mine.key, &accepted(bench.now(), mine.token, 0, "first"))
        .await;
    let ClaimResult::Duplicate(claim) = bench.claim(&request(&mine.key)).await else {
        panic!("not a duplicate")
    };
    assert_eq!(answer_of(&claim), b"first");
    assert_eq!(bench.held(&[&grant.group]).await, [sent]);
}

async fn a_taker_that_sends_inside_the_window_adds_nothing(bench: impl StoreBench + QueueBench) {
    let dead = request(&fresh("taker"));
    let lease = bench.lease(LEASE);
    let grant = bench.own(&dead).await;
    let sent = message(&dead.key, &grant.group, "dead owner's");
    bench.queue().send(&sent, &lease).await.unwrap();
    bench.pass(LEASE).await;
    let mut taker = request(&dead.key);
    taker.group = "what the taker would have chosen".into();
    let lease = bench.lease(LEASE);
    let grant = bench.own(&taker).await;
    let copy = message(&dead.key, &grant.group, "taker's");
    assert_eq!(
        bench.queue().send(&copy, &lease).await.unwrap(),
        bench.says(SendResult::Deduplicated)
    );
    assert_eq!(bench.held(&[&grant.group, &taker.group]).await, [sent]);
}

/// A backend under test that can claim and enqueue an event in one transaction.
trait FusedBench: StoreBench + QueueBench {
    type Atomic: AtomicAccept;

    fn atomic(&self) -> &Self::Atomic;

    async fn accept(&self, acceptance: &AcceptRequest) -> AcceptResult {
        self.atomic().accept(acceptance.clone()).await.unwrap()
    }

    fn acceptance(&self, key: &str, answer: &str) -> AcceptRequest {
        AcceptRequest {
            key: key.to_owned(),
            claim: Claim {
                group: key.to_owned(),
                ..accepted(self.now(), ClaimToken::new(), 0, answer)
            },
            message: message(key, key, answer),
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

async fn an_acceptance_is_a_claim_and_a_message_at_once(bench: impl FusedBench) {
    let acceptance = bench.acceptance(&fresh("both"), "first");
    assert_eq!(bench.accept(&acceptance).await, AcceptResult::New);
    assert_eq!(
        bench.look(&acceptance.key).await,
        Some(acceptance.claim.clone())
    );
    assert_eq!(bench.held(&[&acceptance.key]).await, [acceptance.message]);
    let claimed = bench.claim(&request(&acceptance.key)).await;
    assert_eq!(claimed, ClaimResult::Duplicate(Box::new(acceptance.claim)));
}

async fn an_acceptance_looks_for_duplicates_inside_its_transaction(bench: impl FusedBench) {
    let key = fresh("duplicate");
    let first = bench.acceptance(&key, "first");
    let second = bench.acceptance(&key, "second");
    let both = tokio::join!(bench.accept(&first), bench.accept(&second));
    let (new, duplicate) = match both {
        (AcceptResult::New, AcceptResult::Duplicate(claim)) => (first, claim),
        (AcceptResult::Duplicate(claim), AcceptResult::New) => (second, claim),
        other => panic!("{other:?}"),
    };
    assert_eq!(*duplicate, new.claim);
    assert_eq!(bench.held(&[&key]).await, [new.message]);
}

async fn an_open_record_is_closed_by_its_token_with_its_generation(bench: impl FusedBench) {
    let key = fresh("open");
    let token = ClaimToken::new();
    let mut closing = bench.acceptance(&key, "again");
    let left = open(bench.now(), token, 1);
    bench.plant(&key, left.clone()).await;
    for closes in [None, Some(ClaimToken::new())] {
        closing.closes = closes;
        assert_eq!(
            bench.accept(&closing).await,
            AcceptResult::Open(Box::new(left.clone()))
        );
    }
    assert!(bench.held(&[&key]).await.is_empty());
    closing.closes = Some(token);
    closing.claim.generation = 1;
    closing.message.deduplication_id = format!("{key}~1");
    assert_eq!(bench.accept(&closing).await, AcceptResult::New);
    assert_eq!(bench.look(&key).await, Some(closing.claim));
    assert_eq!(bench.held(&[&key]).await, [closing.message]);
}

async fn a_claim_at_work_is_an_open_record_to_an_acceptance(bench: impl FusedBench) {
    let owner = request(&fresh("at-work"));
    let lease = bench.lease(LEASE);
    bench.own(&owner).await;
    let mut taking = bench.acceptance(&owner.key, "taker");
    let found = bench.accept(&taking).await;
    assert!(matches!(found, AcceptResult::Open(claim) if claim.token == owner.token));
    taking.closes = Some(owner.token);
    assert_eq!(bench.accept(&taking).await, AcceptResult::New);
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
        .settle(&owner.key, &accepted(bench.now(), owner.token, 0, "owner"))
        .await;
    assert_eq!(answer_of(&bench.look(&owner.key).await.unwrap()), b"taker");
    assert_eq!(bench.held(&[&owner.key]).await.len(), 1);
}

async fn an_acceptance_of_what_was_sent_before_adds_no_message(bench: impl FusedBench) {
    let dead = request(&fresh("sent"));
    let lease = bench.lease(LEASE);
    bench.own(&dead).await;
    let sent = message(&dead.key, &dead.key, "dead owner's");
    bench.queue().send(&sent, &lease).await.unwrap();
    let mut taking = bench.acceptance(&dead.key, "taker");
    taking.closes = Some(dead.token);
    assert_eq!(bench.accept(&taking).await, AcceptResult::New);
    assert_eq!(
        bench.look(&dead.key).await.unwrap().state,
        ClaimState::Accepted
    );
    assert_eq!(bench.held(&[&dead.key]).await, [sent]);
}

async fn what_an_acceptance_sent_is_remembered_for_the_window(bench: impl FusedBench) {
    for generation in [0, 1] {
        let key = fresh("remembered");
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
        bench.pass(bench.window().saturating_sub(LEASE)).await;
        assert_eq!(send().await, SendResult::Deduplicated);
        bench.pass(LEASE).await;
        assert_eq!(send().await, SendResult::New);
    }
}

macro_rules! pair {
    ($($name:ident),*) => {$(contract!($name:
        an_event_is_claimed_sent_settled_and_then_a_duplicate,
        a_taker_that_sends_inside_the_window_adds_nothing,
    );)*};
}

pair!(memory, embedded, aws);

mod atomic {
    use super::super::bench::embedded;

    macro_rules! atomic {
        ($($case:ident),* $(,)?) => {$(
            #[tokio::test]
            async fn $case() {
                super::$case(embedded().await).await;
            }
        )*};
    }

    atomic!(
        an_acceptance_is_a_claim_and_a_message_at_once,
        an_acceptance_looks_for_duplicates_inside_its_transaction,
        an_open_record_is_closed_by_its_token_with_its_generation,
        a_claim_at_work_is_an_open_record_to_an_acceptance,
        an_acceptance_of_what_was_sent_before_adds_no_message,
        what_an_acceptance_sent_is_remembered_for_the_window,
    );
}
