//! Tests how a batch is interrupted and resumed, and when its progress is deleted.

mod skip;

use std::sync::Arc;

use hookgate_backlog::command::{Command, CommandKind};
use hookgate_policy::breaker::throttle::KeyDigest;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::testing::sample;
use hookgate_template::Input;
use hookgate_template::program::{Item, Program, ProgramError};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::processing::WorkOutcome;
use crate::processing::attempts::{Origin, Selection};
use crate::processing::pipeline::record_acknowledgement;
use crate::processing::testing::{TestProcessor, paced_routing, processor, routing};
use crate::reshape::Reshaper;
use crate::reshape::script::Script;
use crate::routing::Declaration;

/// A transform whose items have these bodies.
struct Bodies(Vec<&'static str>);

impl Program for Bodies {
    fn run(&self, _: &Input) -> Result<Vec<Item>, ProgramError> {
        let items = self.0.iter().map(|body| Item {
            body: body.as_bytes().to_vec(),
            ..Item::default()
        });
        Ok(items.collect())
    }

    fn run_briefly(&self, input: &Input) -> Option<Vec<Item>> {
        self.run(input).ok()
    }
}

fn splitting_declaration() -> Declaration {
    batch_declaration(&[""; 3])
}

fn batch_declaration(bodies: &[&'static str]) -> Declaration {
    let transform = Some(Script {
        program: Arc::new(Bodies(bodies.to_vec())),
        ..Script::invalid_filter()
    });
    Declaration {
        reshaper: Some(Box::new(Reshaper {
            transform,
            ..Reshaper::default()
        })),
        ..Declaration::default()
    }
}

/// A lease that lasts while a function returns true.
struct CheckedLease<F>(CancellationToken, F);

impl<F: Fn() -> bool + Sync> WorkLease for CheckedLease<F> {
    fn cancellation(&self) -> &CancellationToken {
        &self.0
    }

    async fn is_valid(&self) -> bool {
        (self.1)()
    }
}

fn event() -> Event {
    sample("a", "e", 1)
}

/// Makes one attempt, and returns the ids that it has sent. `is_valid` is called as each item starts, with the number sent so far.
async fn attempt(work: &TestProcessor, is_valid: impl Fn(usize) -> bool + Sync) -> Vec<String> {
    let (sent, result) = send(work, is_valid).await;
    assert_eq!(result.is_some(), sent.iter().any(|id| id == "e_2"));
    sent
}

/// Like [`attempt`], and also returns the result.
async fn send(
    work: &TestProcessor,
    is_valid: impl Fn(usize) -> bool + Sync,
) -> (Vec<String>, Option<Result<(), FailedAttempt>>) {
    let message = event().whole();
    let current_routing = work.routing.load_full();
    let received = Received::read(&message).unwrap();
    let active_destination = current_routing.get("app").unwrap();
    let reshaper = active_destination.declaration.reshaper.as_ref().unwrap();
    let items = reshaper.transformed(&received, None).await.unwrap();
    let cache = InputCache::default();
    let mut response = ResponseCapture::default();
    let throttle = &active_destination.destination.breaker.throttle;
    let permit = throttle.admit(KeyDigest::new("acme", "a"), false).await;
    let batch = ItemBatch {
        name: "app",
        active: active_destination.as_ref(),
        items: &items,
        cache: &cache,
        permit: &permit,
        replay: None,
    };
    let recorded_ids = &active_destination.destination.call.0;
    let lease = CheckedLease(CancellationToken::new(), || {
        is_valid(recorded_ids.lock().unwrap().len())
    });
    let result = Box::pin(work.items().send(batch, &received, &lease, &mut response)).await;
    let sent_ids = std::mem::take(&mut *recorded_ids.lock().unwrap());
    (sent_ids, result)
}

async fn has_progress(work: &TestProcessor) -> bool {
    let key = ReservedKey::SentItems(None, "app", event().idempotency_key()).encode();
    !work.parking.read_progress(&key).await.unwrap().is_empty()
}

#[tokio::test]
async fn a_pause_a_reload_or_a_lost_lease_interrupts_a_batch_after_the_current_item() {
    for cause in ["pause", "reload", "lease"] {
        let (work, _directory) = processor(splitting_declaration());
        let old_routing = work.routing.load_full();
        let breaker = &old_routing.get("app").unwrap().destination.breaker;
        let interrupt = |sent: usize| {
            match cause {
                "pause" => breaker.pause(),
                "reload" => work.routing.current.store(routing(splitting_declaration())),
                _ => return sent == 0,
            }
            true
        };
        assert_eq!(attempt(&work, interrupt).await, ["e_0"], "{cause}");
        breaker.resume();
        assert_eq!(attempt(&work, |_| true).await, ["e_1", "e_2"], "{cause}");
    }
}

#[tokio::test]
async fn the_progress_of_a_batch_lasts_until_its_message_is_deleted() {
    let (work, _directory) = processor(splitting_declaration());
    assert_eq!(attempt(&work, |_| true).await, ["e_0", "e_1", "e_2"]);
    assert_eq!(attempt(&work, |_| true).await, ["e_2"]);
    let outcome = WorkOutcome {
        at: vec!["app".into()],
        is_noted: false,
    };
    record_acknowledgement(&work, &event(), outcome, true).await;
    assert!(!has_progress(&work).await);
}

#[tokio::test]
async fn removing_a_half_sent_batch_deletes_its_progress() {
    for kind in [CommandKind::Skip, CommandKind::Drop] {
        let (work, _directory) = processor(splitting_declaration());
        attempt(&work, |sent| sent == 0).await;
        skip::park_for_all(&work, "rejected").await;
        assert!(has_progress(&work).await);
        let command = Command {
            what: kind,
            ..Command::default()
        };
        Box::pin(command.run(&work.parking, 1)).await.unwrap();
        assert!(!has_progress(&work).await, "{kind:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_rate_limit_interrupts_a_batch_and_ends_with_the_first_item_of_a_probe() {
    let (work, _directory) = processor(splitting_declaration());
    let routing = work.routing.load_full();
    let throttle = &routing.get("app").unwrap().destination.breaker.throttle;
    let other_permit = throttle.admit(KeyDigest::new("acme", "b"), false).await;
    let limit = |sent: usize| {
        if sent == 1 {
            other_permit.record::<()>(&Err(FailedAttempt::rate_limited(std::time::Duration::MAX)));
        }
        true
    };
    assert_eq!(attempt(&work, limit).await, ["e_0"]);
    let sent_ids = attempt(&work, |sent| throttle.is_held() == (sent == 0)).await;
    assert_eq!(sent_ids, ["e_1", "e_2"]);
}

fn one_per_second_routing(
    items: usize,
) -> Arc<crate::routing::Routing<crate::processing::testing::Recorder>> {
    paced_routing(batch_declaration(&vec![""; items]), Some(Pace::new(32, 1)))
}

#[tokio::test(start_paused = true)]
async fn events_that_become_ready_at_once_still_respect_the_rate_limit() {
    let (work, _directory) = processor(Declaration::default());
    work.routing.current.store(one_per_second_routing(1));
    let started_at = Instant::now();
    for second in 0..3 {
        assert_eq!(send(&work, |_| true).await.0, ["e"]);
        assert_eq!(started_at.elapsed().as_secs(), second);
    }
}

#[tokio::test(start_paused = true)]
async fn only_events_with_items_use_up_the_rate() {
    for (items, seconds) in [(0, 0), (1, 4)] {
        let (work, _directory) = processor(Declaration::default());
        work.routing.current.store(one_per_second_routing(items));
        let message = event().whole();
        let received = Received::read(&message).unwrap();
        let lease = CheckedLease(CancellationToken::new(), || true);
        let started_at = Instant::now();
        for _ in 0..5 {
            let selection = Selection {
                name: "app",
                message: &message,
                cache: &InputCache::default(),
                has_passed: true,
                version: work.routing.load().version,
                history: None,
            };
            let attempts = selection.deliver(&work, &received, Origin::Backlog, &lease);
            assert!(Box::pin(attempts).await.is_ok());
        }
        assert_eq!(started_at.elapsed().as_secs(), seconds);
    }
}
