//! Model-based tests that compare the claim store and the queue with a small, readable model. Several owners on several
//! instances perform random sequences of claims, takeovers, sends, settles, releases and crashes, while time passes and
//! clocks drift. Some deliveries reuse a known id with different content, and must be treated as a different event
//! whatever the state of the record.
//!
//! After every step, the record must match the model, a stale owner must have changed nothing, and every acknowledged
//! event must be in the queue. A second copy may appear only after the deduplication window, and must be flagged.
//!
//! `MODEL_CASES` sets the number of sequences.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use hookgate_interfaces::queue::{EventQueue as _, QueueError, SendResult};
use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimState, ClaimStore as _, ClaimToken, Grant,
    MAX_PLAUSIBLE_LEASE, Release,
};
use hookgate_process::clock::{Deadline, ManualClock, SharedClock};
use proptest::prelude::*;

use crate::contract::{
    DEDUP_WINDOW, LEASE, QueueBench, StoreBench, accepted_claim, bench, message, processing_claim,
    request, response_body_of,
};

const ENQUEUE_TIMEOUT: Duration = Duration::from_millis(50);
const DAY: Duration = Duration::from_secs(86_400);
/// The claim keys of a new event and of an event that an operator reopened with `forget`.
const KEYS: [&str; 2] = ["t.s.new", "t.s.forgotten"];
/// The different contents that deliveries with the same key can have.
const CONTENT_VARIANTS: [&str; 2] = ["00", "11"];
const OWNER_COUNT: usize = 4;
const INSTANCE_COUNT: usize = 3;

#[derive(Debug, Clone, Copy)]
enum Course {
    Success,
    Rejected,
    LostBefore,
    LostAfter,
}

#[derive(Debug, Clone, Copy)]
enum Step {
    /// Claims a key, or retries the claim with the same token. With `forced`, takes the claim over from the last owner
    /// seen.
    Claim {
        owner: usize,
        key: usize,
        content: usize,
        forced: bool,
    },
    Send(usize, Course),
    Settle(usize, Course),
    Release(usize),
    Crash(usize),
    Pass(u64),
    /// Offsets an instance's wall clock by this many milliseconds.
    Skew(usize, i64),
}

fn any_outcome() -> impl Strategy<Value = Course> {
    use Course::{LostAfter, LostBefore, Rejected, Success};
    prop::sample::select(vec![Success, Success, Rejected, LostBefore, LostAfter])
}

fn step() -> impl Strategy<Value = Step> {
    let durations_ms = [1, 50, 100, 200, 201, 1000, 2700, 2950, 2999, 3000, 5000];
    prop_oneof![
        6 => (0..OWNER_COUNT, 0..KEYS.len(), prop::sample::select(vec![0, 0, 0, 1]), any::<bool>())
            .prop_map(|(owner, key, content, forced)| Step::Claim { owner, key, content, forced }),
        6 => (0..OWNER_COUNT, any_outcome()).prop_map(|(owner, course)| Step::Send(owner, course)),
        3 => (0..OWNER_COUNT, any_outcome()).prop_map(|(owner, course)| Step::Settle(owner, course)),
        2 => (0..OWNER_COUNT).prop_map(Step::Release),
        1 => (0..OWNER_COUNT).prop_map(Step::Crash),
        4 => prop::sample::select(durations_ms.to_vec()).prop_map(Step::Pass),
        // A clock lags by no more than the tolerance of the possible-duplicate flag, but may jump far ahead, as after a
        // machine has slept.
        1 => (0..INSTANCE_COUNT, -50..10_000i64).prop_map(|(instance, off)| Step::Skew(instance, off)),
    ]
}

/// The state of an event in the model.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Known {
    Processing {
        token: ClaimToken,
        lease_until: u64,
        first_at: u64,
        generation: u32,
    },
    Accepted {
        response_body: String,
        generation: u32,
    },
}

/// The owner of a claim, which follows the protocol.
struct Owner {
    request: ClaimRequest,
    grant: Grant,
    span: Deadline,
    /// The time of the claim on the backend's clock, which is unaffected by any instance's clock skew.
    claimed_at: u64,
    /// Whether all of this owner's send attempts are known to have had no effect.
    definite: bool,
    confirmed: bool,
}

struct Run<B> {
    bench: B,
    instances: Vec<Arc<ManualClock>>,
    owners: [Option<Owner>; OWNER_COUNT],
    seen: [Option<ClaimToken>; KEYS.len()],
    model: HashMap<usize, Known>,
    /// The digest of each record's content.
    contents: HashMap<usize, String>,
    acknowledged: Vec<String>,
    /// For each deduplication id, the arrival time of each copy and whether the copy was flagged.
    copies: HashMap<String, Vec<(u64, bool)>>,
}

impl<B: StoreBench + QueueBench> Run<B> {
    async fn new(bench: B) -> Self {
        let now = bench.now();
        let token = ClaimToken::new();
        bench
            .insert_record(
                KEYS[1],
                Claim {
                    lease_until: 0,
                    ..processing_claim(now, token, 1)
                },
            )
            .await;
        let reopened_state = Known::Processing {
            token,
            lease_until: 0,
            first_at: now,
            // An operator reopened the second event with `forget`, so its generation 1 is waiting for an owner.
            generation: 1,
        };
        Self {
            instances: (0..INSTANCE_COUNT).map(|_| ManualClock::at(now)).collect(),
            owners: Default::default(),
            seen: Default::default(),
            model: HashMap::from([(1, reopened_state)]),
            contents: HashMap::from([(1, CONTENT_VARIANTS[0].repeat(32))]),
            acknowledged: Vec::new(),
            copies: HashMap::new(),
            bench,
        }
    }

    async fn step(&mut self, step: Step) {
        match step {
            Step::Claim {
                owner,
                key,
                content,
                forced,
            } => {
                let mut request = ClaimRequest {
                    ttl: DAY,
                    ..request(KEYS[key])
                };
                request.content.digest = CONTENT_VARIANTS[content].repeat(32);
                self.claim(owner, request, forced).await;
            }
            Step::Send(owner, outcome) => self.send(owner, outcome).await,
            Step::Settle(owner, outcome) => self.settle(owner, outcome).await,
            Step::Release(owner) => self.release(owner).await,
            Step::Crash(owner) => self.owners[owner] = None,
            Step::Pass(ms) => {
                let duration = Duration::from_millis(ms);
                self.bench.advance_time(duration).await;
                self.instances
                    .iter()
                    .for_each(|clock| clock.advance(duration));
            }
            Step::Skew(instance, off) => {
                let wall_ms = self.bench.now().checked_add_signed(off).unwrap();
                self.instances[instance].set_wall(wall_ms);
            }
        }
        self.assert_invariants().await;
    }

    /// Returns the clock of the instance on which an owner runs.
    fn clock(&self, owner: usize) -> SharedClock {
        Arc::<ManualClock>::clone(&self.instances[owner % INSTANCE_COUNT])
    }

    #[allow(
        clippy::too_many_lines,
        reason = "one match on what the model says and what the store did"
    )]
    async fn claim(&mut self, index: usize, new: ClaimRequest, forced: bool) {
        let mut request = match &self.owners[index] {
            Some(owner) if owner.confirmed => return,
            Some(owner) => owner.request.clone(),
            None => new,
        };
        let key = KEYS.iter().position(|known| *known == request.key).unwrap();
        request.take_over = self.seen[key].filter(|_| forced);
        let span = Deadline::start(&self.clock(index), LEASE);
        let now = self.bench.now();
        let claim_result = self.bench.claim(&request).await;
        let definite = self.owners[index].take().is_none_or(|owner| owner.definite);
        let content = &request.content.digest;
        let is_other_content = self
            .contents
            .get(&key)
            .is_some_and(|stored| stored != content);
        match (self.model.get(&key), claim_result) {
            (Some(_), ClaimResult::OtherEvent) => assert!(is_other_content, "the same content"),
            (Some(known), claim_result) if is_other_content => {
                panic!("{known:?} is another event's: {claim_result:?}")
            }
            (Some(Known::Accepted { response_body, .. }), ClaimResult::Duplicate(claim)) => {
                assert_eq!(response_body.as_bytes(), response_body_of(&claim));
            }
            (
                Some(Known::Processing {
                    token, lease_until, ..
                }),
                ClaimResult::InFlight { owner, .. },
            ) => {
                assert!(*lease_until > now && *token == owner && *token != request.token);
                assert_ne!(request.take_over, Some(owner));
                self.seen[key] = Some(owner);
            }
            (known, ClaimResult::Owner(grant)) => {
                let (first_at, generation) = match known {
                    Some(Known::Processing {
                        token,
                        lease_until,
                        first_at,
                        generation,
                    }) => {
                        let lease_remaining =
                            Duration::from_millis(lease_until.saturating_sub(now));
                        let is_free =
                            lease_remaining.is_zero() || lease_remaining > MAX_PLAUSIBLE_LEASE;
                        let is_token_match =
                            *token == request.token || request.take_over == Some(*token);
                        assert!(
                            is_free || is_token_match,
                            "taken from {token:?} while its lease ran"
                        );
                        assert!(grant.taken_over);
                        (*first_at, *generation)
                    }
                    Some(accepted) => panic!("{accepted:?} has a new owner"),
                    None => (now, 0),
                };
                assert_eq!((grant.first_at, grant.generation), (first_at, generation));
                let lease_until = now + 200;
                let token = request.token;
                self.contents.insert(key, content.clone());
                self.model.insert(
                    key,
                    Known::Processing {
                        token,
                        lease_until,
                        first_at,
                        generation,
                    },
                );
                let claimed_at = now;
                let confirmed = false;
                let owner = Owner {
                    request,
                    grant,
                    span,
                    claimed_at,
                    definite,
                    confirmed,
                };
                self.owners[index] = Some(owner);
            }
            other => panic!("{other:?}"),
        }
    }

    async fn send(&mut self, index: usize, outcome: Course) {
        let clock = self.clock(index);
        let now = self.bench.now();
        let Some(owner) = self.owners[index].as_mut() else {
            return;
        };
        let reached_queue = match outcome {
            Course::Rejected => return,
            Course::LostBefore => false,
            Course::Success | Course::LostAfter => true,
        };
        if !reached_queue {
            owner.definite = false;
            return;
        }
        let age = Duration::from_millis(clock.wall_ms().saturating_sub(owner.grant.first_at));
        let is_flagged = age + ENQUEUE_TIMEOUT >= DEDUP_WINDOW;
        let key = &owner.request.key;
        let id = match owner.grant.generation {
            0 => key.clone(),
            later => format!("{key}~{later}"),
        };
        let message_copy = message(&id, &owner.grant.group, "body");
        match self.bench.queue().send(&message_copy, &owner.span).await {
            Err(QueueError::LeaseEnded) => return assert!(!owner.span.is_running()),
            Err(other) => panic!("{other}"),
            Ok(SendResult::Held) => panic!("it tells copies apart"),
            Ok(SendResult::Deduplicated) => {}
            Ok(SendResult::New) => self
                .copies
                .entry(id.clone())
                .or_default()
                .push((now, is_flagged)),
        }
        assert!(now - owner.claimed_at <= 200, "sent behind its lease");
        match outcome {
            Course::Success => {
                owner.confirmed = true;
                self.acknowledged.push(id);
            }
            _ => owner.definite = false,
        }
    }

    async fn settle(&mut self, index: usize, outcome: Course) {
        let Some(owner) = self.owners[index].as_ref().filter(|owner| owner.confirmed) else {
            return;
        };
        if matches!(outcome, Course::Rejected | Course::LostBefore) {
            return;
        }
        let key = KEYS
            .iter()
            .position(|key| *key == owner.request.key)
            .unwrap();
        let response_body = format!("{:?}", owner.request.token);
        let now = self.bench.now();
        let claim = Claim {
            first_at: owner.grant.first_at,
            expires_at: now / 1000 + DAY.as_secs(),
            body_sha256: owner.request.content.digest.clone(),
            ..accepted_claim(
                now,
                owner.request.token,
                owner.grant.generation,
                &response_body,
            )
        };
        self.bench.settle(KEYS[key], &claim).await;
        let generation = owner.grant.generation;
        let keeps_record = match self.model.get(&key) {
            Some(Known::Accepted { .. }) => true,
            // A record with a later generation belongs to a different event and must be kept.
            Some(Known::Processing {
                generation: found, ..
            }) => *found > generation,
            None => false,
        };
        if !keeps_record {
            self.model.insert(
                key,
                Known::Accepted {
                    response_body,
                    generation,
                },
            );
        }
        if matches!(outcome, Course::Success) {
            self.owners[index] = None;
        }
    }

    async fn release(&mut self, index: usize) {
        let Some(owner) = self.owners[index].take_if(|owner| !owner.confirmed) else {
            return;
        };
        let mode = if owner.definite && !owner.grant.taken_over {
            Release::Delete
        } else {
            Release::EndLease
        };
        let token = owner.request.token;
        self.bench
            .store()
            .release(&owner.request.key, token, mode)
            .await
            .unwrap();
        let key = KEYS
            .iter()
            .position(|key| *key == owner.request.key)
            .unwrap();
        match (self.model.get_mut(&key), mode) {
            (
                Some(Known::Processing {
                    token: owner_token, ..
                }),
                Release::Delete,
            ) if *owner_token == token => {
                self.model.remove(&key);
                self.contents.remove(&key);
            }
            (
                Some(Known::Processing {
                    token: owner_token,
                    lease_until,
                    ..
                }),
                _,
            ) if *owner_token == token => {
                *lease_until = 0;
            }
            _ => {}
        }
    }

    async fn assert_invariants(&self) {
        for (key, name) in KEYS.iter().enumerate() {
            let stored_claim = self.bench.lookup(name).await;
            assert_eq!(
                stored_claim.as_ref().map(model_state),
                self.model.get(&key).cloned(),
                "{name}"
            );
            let content = stored_claim.map(|claim| claim.body_sha256);
            assert_eq!(content.as_ref(), self.contents.get(&key), "{name}");
        }
        for id in &self.acknowledged {
            assert!(
                self.copies.contains_key(id),
                "{id} was acknowledged and is in no queue"
            );
        }
        for (id, copies) in &self.copies {
            for pair in copies.windows(2) {
                let (first, _) = pair[0];
                let (second, is_flagged) = pair[1];
                assert!(second - first >= 3000, "{id} is doubled inside the window");
                assert!(is_flagged, "{id} is doubled without a flag");
            }
        }
    }
}

fn model_state(claim: &Claim) -> Known {
    match claim.state {
        ClaimState::Accepted => Known::Accepted {
            response_body: String::from_utf8(response_body_of(claim).to_vec()).unwrap(),
            generation: claim.generation,
        },
        ClaimState::Processing => Known::Processing {
            token: claim.token,
            lease_until: claim.lease_until,
            first_at: claim.first_at,
            generation: claim.generation,
        },
    }
}

fn run<B: StoreBench + QueueBench>(bench: impl Future<Output = B>, steps: Vec<Step>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    runtime.block_on(async {
        let mut run = Run::new(bench.await).await;
        for step in steps {
            run.step(step).await;
        }
    });
}

fn config_with_cases(default_cases: u32) -> ProptestConfig {
    let env_value = std::env::var("MODEL_CASES").ok();
    ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::with_cases(env_value.map_or(default_cases, |text| text.parse().unwrap()))
    }
}

proptest! {
    #![proptest_config(config_with_cases(512))]
    #[test]
    fn the_memory_backend_matches_the_model(steps in prop::collection::vec(step(), 1..80)) {
        run(bench::memory(), steps);
    }
}

proptest! {
    #![proptest_config(config_with_cases(24))]
    #[test]
    fn the_embedded_backend_matches_the_model(steps in prop::collection::vec(step(), 1..60)) {
        run(bench::embedded(), steps);
    }
}
