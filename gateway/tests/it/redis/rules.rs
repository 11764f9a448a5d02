//! Checks the Lua scripts against the reference store: random sequences of calls must produce the same results and
//! records on both.
//!
//! Leases and record lifetimes are chosen so that timing does not matter. They are already expired, far in the future,
//! or impossible.

use std::sync::Arc;
use std::time::Duration;

use hookgate_interfaces::store::memory::MemoryStore;
use hookgate_interfaces::store::{
    Claim, ClaimResult, ClaimStore, ClaimToken, Release, ReopenRequest, Settlement,
};
use hookgate_process::clock::{Clock as _, SystemClock};

use super::bench::shared;
use super::{settings, store};
use crate::contract::{accepted_claim, processing_claim, request, unique_key};

const SEQUENCE_COUNT: u64 = 150;
const STEPS_PER_SEQUENCE: usize = 14;

/// The parts of a call's result that do not depend on timing.
#[derive(Debug, PartialEq)]
enum Seen {
    Owner(u32, String, String, bool),
    Duplicate(Box<Claim>),
    InFlight(ClaimToken),
    OtherEvent,
    Forgotten(bool),
    Done,
}

struct Run {
    random: fastrand::Rng,
    key: String,
    tokens: Vec<ClaimToken>,
    now: u64,
}

/// A randomly chosen call, which is made on both stores.
enum Call {
    Claim(Box<hookgate_interfaces::store::ClaimRequest>),
    Settle(Box<Settlement>),
    Release(ClaimToken, Release),
    Forget(ReopenRequest),
}

impl Run {
    fn random_token(&mut self) -> ClaimToken {
        self.tokens[self.random.usize(..self.tokens.len())]
    }

    /// Returns a content digest, which occasionally differs from the usual one.
    fn random_content(&mut self) -> String {
        ["00", "00", "00", "11"][self.random.usize(..4)].repeat(32)
    }

    fn random_call(&mut self) -> Call {
        let generation = self.random.u32(..3);
        match self.random.u32(..10) {
            0..=3 => Call::Claim(Box::new(self.random_claim())),
            4..=6 => Call::Settle(Box::new(self.random_settlement(generation))),
            7 => Call::Release(self.random_token(), Release::Delete),
            8 => Call::Release(self.random_token(), Release::EndLease),
            _ => Call::Forget(ReopenRequest {
                generation,
                queue: self.random.bool().then(|| "now".into()),
            }),
        }
    }

    fn random_claim(&mut self) -> hookgate_interfaces::store::ClaimRequest {
        let leases = [0, 20, 20, 3600].map(Duration::from_secs);
        let mut claim = request(&self.key);
        claim.token = self.random_token();
        claim.lease = leases[self.random.usize(..4)];
        claim.group = format!("g{}", self.random.u32(..3));
        claim.take_over = self.random.bool().then(|| self.random_token());
        claim.queue = format!("q{}", self.random.u32(..2));
        claim.content.digest = self.random_content();
        claim.content.version_1 = self.random.bool().then(|| self.random_content());
        claim.any_content = self.random.bool();
        claim
    }

    fn random_settlement(&mut self, generation: u32) -> Settlement {
        let token = self.random_token();
        let response_body = self.random.u32(..1000).to_string();
        let mut claim = match self.random.u32(..4) {
            0 => processing_claim(self.now, token, generation),
            _ => accepted_claim(self.now, token, generation, &response_body),
        };
        match self.random.u32(..4) {
            // This record is already expired when it is written.
            0 => claim.expires_at = self.now / 1000 - 1,
            _ => claim.lease_until = [0, self.now + 20_000][self.random.usize(..2)],
        }
        claim.version = self.random.u32(1..=2);
        claim.body_sha256 = self.random_content();
        Settlement {
            key: self.key.clone(),
            claim,
        }
    }
}

/// Makes a call on one store. Returns the result and the record afterwards.
async fn apply_call(call: &Call, key: &str, on: &impl ClaimStore) -> (Seen, Option<Claim>) {
    let observed = match call {
        Call::Claim(request) => match on.claim(request).await.unwrap() {
            ClaimResult::Owner(grant) => {
                let grant_fields = (grant.generation, grant.group, grant.queue);
                Seen::Owner(
                    grant_fields.0,
                    grant_fields.1,
                    grant_fields.2,
                    grant.taken_over,
                )
            }
            ClaimResult::Duplicate(claim) => Seen::Duplicate(claim),
            ClaimResult::InFlight { owner, .. } => Seen::InFlight(owner),
            ClaimResult::OtherEvent => Seen::OtherEvent,
        },
        Call::Settle(settlement) => {
            on.settle(settlement).await.unwrap();
            Seen::Done
        }
        Call::Release(token, mode) => {
            on.release(key, *token, *mode).await.unwrap();
            Seen::Done
        }
        Call::Forget(reopen) => Seen::Forgotten(on.forget(key, reopen).await.unwrap()),
    };
    (observed, on.get_claim(key).await.unwrap())
}

/// Returns `claim` with the fields that cannot be identical in two stores copied from `other`, provided that they are
/// close enough. These fields are the timestamps and the random tokens that `forget` generates.
fn align_with(claim: &Claim, other: &Claim, tokens: &[ClaimToken]) -> Claim {
    // Leases expire either immediately or in 20 s, so a threshold of 5 s separates the two cases.
    let check_time = SystemClock.wall_ms() + 5000;
    let mut aligned_claim = claim.clone();
    let adopt_if_close = |value: &mut u64, other: u64, tolerance: u64| {
        if value.abs_diff(other) <= tolerance {
            *value = other;
        }
    };
    adopt_if_close(&mut aligned_claim.first_at, other.first_at, 10_000);
    adopt_if_close(&mut aligned_claim.expires_at, other.expires_at, 10);
    if claim.lease_left(check_time).is_some() == other.lease_left(check_time).is_some() {
        adopt_if_close(&mut aligned_claim.lease_until, other.lease_until, 10_000);
    }
    if !tokens.contains(&claim.token) && !tokens.contains(&other.token) {
        aligned_claim.token = other.token;
    }
    aligned_claim
}

#[tokio::test]
async fn random_sequences_match_the_claim_rules() {
    let redis = store(settings(shared().url()));
    let memory = MemoryStore::new(Arc::new(SystemClock));
    for seed in 0..SEQUENCE_COUNT {
        let mut run = Run {
            random: fastrand::Rng::with_seed(seed),
            key: unique_key("rules"),
            tokens: (0..3).map(|_| ClaimToken::new()).collect(),
            now: SystemClock.wall_ms(),
        };
        for step in 0..STEPS_PER_SEQUENCE {
            let call = run.random_call();
            let (seen, found) = apply_call(&call, &run.key, &redis).await;
            let (expected, record) = apply_call(&call, &run.key, &memory).await;
            let seen = match (seen, &expected) {
                (Seen::Duplicate(seen), Seen::Duplicate(expected)) => {
                    Seen::Duplicate(Box::new(align_with(&seen, expected, &run.tokens)))
                }
                (seen, _) => seen,
            };
            assert_eq!(seen, expected, "seed {seed}, step {step}");
            let found = match (&found, &record) {
                (Some(found), Some(record)) => Some(align_with(found, record, &run.tokens)),
                _ => found,
            };
            assert_eq!(found, record, "seed {seed}, step {step}");
        }
    }
}
