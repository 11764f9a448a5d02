//! Makes claims through a proxy that delays, cuts and refuses connections. Whatever is lost, two owners must never hold
//! the same event at the same time, unless a lease expired or was taken over by force, and a settled record must stay
//! settled.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hookgate_backends::proxy::{Fault, FaultProxy, Plan, Protocol};
use hookgate_interfaces::store::{
    ClaimRequest, ClaimResult, ClaimState, ClaimStore as _, Release, Settlement,
};
use hookgate_redis::RedisStore;
use tokio::task::JoinSet;

use super::bench::shared;
use super::{short_timeout_settings, store};
use crate::contract::{LEASE, accepted_claim, request, unique_key};

const SEED_COUNT: u64 = 4;
const KEY_COUNT: usize = 3;
const OWNER_COUNT: u64 = 5;
const ITERATIONS: usize = 6;

/// The resolution of leases. Redis measures them in whole milliseconds, rounded down.
const LEASE_RESOLUTION: Duration = Duration::from_millis(1);

/// The pause before a failed call is retried.
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// A period during which an owner knew that it held a claim. It starts with the response to the claim. It ends when the
/// owner gives up the claim or when the lease expires, counted from just before the request was sent.
#[derive(Debug, Clone)]
struct Held {
    /// The owner's number, which is used only in failure messages.
    #[allow(dead_code, reason = "shown where a test fails")]
    owner: u64,
    key: usize,
    from: Instant,
    until: Instant,
}

fn faults() -> [(f64, Fault); 5] {
    [
        (0.1, Fault::CutBefore),
        (0.15, Fault::CutAfter),
        (0.1, Fault::Delay(LEASE / 10)),
        (0.05, Fault::redis("LOADING injected")),
        (0.05, Fault::Refuse),
    ]
}

/// A simulated owner that works on one event at a time.
struct Owner {
    number: u64,
    store: RedisStore,
    keys: Arc<Vec<String>>,
    random: fastrand::Rng,
    leases: Vec<Held>,
    settled: Vec<usize>,
}

impl Owner {
    async fn run(mut self) -> Self {
        for _ in 0..ITERATIONS {
            let key = self.random.usize(..KEY_COUNT);
            let claim = request(&self.keys[key]);
            let Some(sent) = self.acquire(&claim).await else {
                continue;
            };
            let lease_start = Instant::now();
            let lease_end = sent + LEASE.saturating_sub(LEASE_RESOLUTION);
            let work_time = LEASE / 4 * self.random.u32(..6);
            tokio::time::sleep(work_time).await;
            let lease = Held {
                owner: self.number,
                key,
                from: lease_start,
                until: lease_end.min(Instant::now()),
            };
            self.leases.push(lease);
            self.finish(key, &claim, lease_end).await;
        }
        self
    }

    /// Claims an event, retrying with the same token as the pipeline does. Returns the time at which the successful
    /// attempt was sent.
    async fn acquire(&self, claim: &ClaimRequest) -> Option<Instant> {
        for _ in 0..60 {
            let sent_at = Instant::now();
            match self.store.claim(claim).await {
                Ok(ClaimResult::Owner(_)) => return Some(sent_at),
                Ok(ClaimResult::Duplicate(_) | ClaimResult::OtherEvent) => return None,
                Ok(ClaimResult::InFlight { lease_left, .. }) => {
                    tokio::time::sleep(lease_left / 2).await;
                }
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
        None
    }

    async fn finish(&mut self, key: usize, claim: &ClaimRequest, until: Instant) {
        let should_settle = self.random.u32(..10) == 0 && Instant::now() < until;
        if should_settle {
            let mut record = accepted_claim(1_900_000_000_000, claim.token, 0, "done");
            record.group.clone_from(&claim.group);
            let settlement = Settlement {
                key: claim.key.clone(),
                claim: record,
            };
            while self.store.settle(&settlement).await.is_err() {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            self.settled.push(key);
        } else {
            let mode = [Release::Delete, Release::EndLease][self.random.usize(..2)];
            let _ = self.store.release(&claim.key, claim.token, mode).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_never_has_two_owners_despite_network_faults() {
    let mut runs: JoinSet<()> = (0..SEED_COUNT).map(run_seed).collect();
    while let Some(storm) = runs.join_next().await {
        storm.unwrap();
    }
}

async fn run_seed(seed: u64) {
    let plan = Plan::random(seed, faults());
    let proxy = FaultProxy::start(shared().address(), Protocol::Redis, plan);
    let proxy = proxy.await.unwrap();
    let keys: Arc<Vec<_>> = Arc::new((0..KEY_COUNT).map(|_| unique_key("chaos")).collect());
    // Each owner has its own store client, like a separate gateway instance.
    let owners = (0..OWNER_COUNT).map(|number| Owner {
        number,
        store: store(short_timeout_settings(format!(
            "redis://{}",
            proxy.address()
        ))),
        keys: Arc::clone(&keys),
        random: fastrand::Rng::with_seed(seed << 8 | number),
        leases: Vec::new(),
        settled: Vec::new(),
    });
    let owners = owners
        .map(Owner::run)
        .collect::<JoinSet<_>>()
        .join_all()
        .await;
    assert!(!proxy.injected_faults().is_empty());
    let leases: Vec<_> = owners
        .iter()
        .flat_map(|owner| owner.leases.clone())
        .collect();
    assert!(
        leases.len() as u64 > OWNER_COUNT,
        "seed {seed}: {} were held",
        leases.len()
    );
    assert_no_overlap(&leases, seed);
    let store = store(short_timeout_settings(shared().url()));
    for key in owners.iter().flat_map(|owner| &owner.settled) {
        let stored_claim = store.get_claim(&keys[*key]).await.unwrap();
        let state = stored_claim.map(|claim| claim.state);
        assert_eq!(state, Some(ClaimState::Accepted), "seed {seed}");
    }
}

fn assert_no_overlap(leases: &[Held], seed: u64) {
    for (index, one) in leases.iter().enumerate() {
        for other in leases[..index].iter().filter(|other| other.key == one.key) {
            let is_disjoint = one.until <= other.from || other.until <= one.from;
            assert!(is_disjoint, "seed {seed}: {one:?} and {other:?}");
        }
    }
}

/// Verifies that the overlap check used by the test above can detect an overlap.
#[tokio::test]
#[should_panic(expected = "seed 0")]
async fn owners_that_overlap_are_found() {
    let now = Instant::now();
    let lease = |from: u64, until: u64| Held {
        owner: from,
        key: 0,
        from: now + Duration::from_millis(from),
        until: now + Duration::from_millis(until),
    };
    assert_no_overlap(&[lease(0, 10), lease(9, 20)], 0);
}
