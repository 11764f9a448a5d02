//! The contract tests that every backend must pass: one suite for claim stores, one for queues, and one for the two
//! together. Each backend provides a test fixture, called a bench, and runs all cases of a suite.
//!
//! The cases use only the backend traits. They wait through the bench, which either advances a manual clock or really
//! sleeps. Leases last 200 ms and records expire within seconds. Every case uses new keys, so cases can share a server.

/// Generates one test per case for the named bench.
macro_rules! contract {
    ($name:ident: $($case:ident),* $(,)?) => {
        mod $name {
            $(#[tokio::test]
            async fn $case() {
                super::$case(crate::contract::bench::$name().await).await;
            })*
        }
    };
}

pub mod bench;
mod pair;
mod queue;
mod store;

use std::time::Duration;

use hookgate_interfaces::identity::EventKey;
use hookgate_interfaces::queue::{EventQueue, SendResult};
use hookgate_interfaces::store::claims::parse_event;
use hookgate_interfaces::store::search::{ScanClaims, scan_for};
use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimState, ClaimStore, ClaimToken, ContentDigests, Grant,
    RECORD_VERSION, ReopenRequest, Settlement,
};
use hookgate_message::{Message, Response};
use hookgate_process::clock::{Deadline, SharedClock};

pub const LEASE: Duration = Duration::from_millis(200);
pub const TTL: Duration = Duration::from_secs(60);
pub const DEDUP_WINDOW: Duration = Duration::from_secs(3);

/// The clock that a backend and the owners of its claims use.
pub trait Time {
    fn clock(&self) -> SharedClock;

    /// Lets `time` pass, by advancing the clock or by sleeping.
    async fn advance_time(&self, time: Duration);

    fn now(&self) -> u64 {
        self.clock().wall_ms()
    }
}

/// A claim store under test.
pub trait StoreBench: Time {
    type Store: ClaimStore;

    fn store(&self) -> &Self::Store;

    /// Writes a new record directly, as an operator or another gateway version might.
    async fn insert_record(&self, key: &str, claim: Claim) {
        let key = key.to_owned();
        self.store()
            .settle(&Settlement { key, claim })
            .await
            .unwrap();
    }

    async fn claim(&self, request: &ClaimRequest) -> ClaimResult {
        self.store().claim(request).await.unwrap()
    }

    /// Claims a key and panics unless the claim is granted.
    async fn expect_grant(&self, request: &ClaimRequest) -> Grant {
        match self.claim(request).await {
            ClaimResult::Owner(grant) => grant,
            other => panic!("{other:?}"),
        }
    }

    async fn lookup(&self, key: &str) -> Option<Claim> {
        self.store().get_claim(key).await.unwrap()
    }

    /// Returns the `ce-id`s of the claims that have a provider's id. The bench of a remote store uses [`scanned_ids`].
    async fn search(&self, event: &EventKey) -> Vec<String> {
        let ids = self.store().search(event).unwrap();
        ids.expect("the store can be searched")
    }

    async fn settle(&self, key: &str, claim: &Claim) {
        let key = key.to_owned();
        let claim = claim.clone();
        self.store()
            .settle(&Settlement { key, claim })
            .await
            .unwrap();
    }
}

/// A queue under test. Its deduplication window is [`DEDUP_WINDOW`] if the backend allows the window to be configured.
pub trait QueueBench: Time {
    type Queue: EventQueue;

    fn queue(&self) -> &Self::Queue;

    fn window(&self) -> Duration {
        DEDUP_WINDOW
    }

    /// Maps an expected send result to the result that this queue reports. Not every queue reveals whether a message
    /// was deduplicated.
    fn expected_result(&self, sent: SendResult) -> SendResult {
        sent
    }

    /// Returns all messages of these groups that are in the queue, in order.
    async fn queued_messages(&self, groups: &[&str]) -> Vec<Message>;

    fn lease(&self, length: Duration) -> Deadline {
        Deadline::start(&self.clock(), length)
    }
}

/// Returns a key that has never been used.
pub fn unique_key(name: &str) -> String {
    format!("t.s.{name}-{}", uuid::Uuid::new_v4().simple())
}

/// Parses `TENANT/SOURCE/ID`.
pub fn event(name: &str) -> EventKey {
    parse_event(name).unwrap()
}

/// Scans a remote store for the `ce-id`s of the claims that have a provider's id.
pub async fn scanned_ids(store: &impl ScanClaims, event: &EventKey) -> Vec<String> {
    let scan_result = Box::pin(scan_for(store, std::slice::from_ref(event), |_| {})).await;
    scan_result.unwrap().into_values().flatten().collect()
}

pub fn request(key: &str) -> ClaimRequest {
    ClaimRequest {
        key: key.to_owned(),
        token: ClaimToken::new(),
        lease: LEASE,
        group: format!("{key}-group"),
        queue: "q".into(),
        content: ContentDigests {
            digest: "00".repeat(32),
            version_1: None,
        },
        any_content: false,
        ttl: TTL,
        take_over: None,
    }
}

/// Returns a claim request whose lease outlasts the test, even on a busy machine.
pub fn long_lease_request(key: &str) -> ClaimRequest {
    ClaimRequest {
        lease: LEASE * 100,
        ..request(key)
    }
}

/// Builds an operator's request to send another message for an event.
pub fn reopen_request(generation: u32) -> ReopenRequest {
    ReopenRequest {
        generation,
        queue: None,
    }
}

/// Returns the record that an owner writes when it settles its claim on this generation as accepted.
pub fn accepted_claim(now: u64, token: ClaimToken, generation: u32, response_body: &str) -> Claim {
    Claim {
        version: RECORD_VERSION,
        state: ClaimState::Accepted,
        token,
        lease_until: 0,
        first_at: now,
        accepted_at: Some(now),
        generation,
        group: "g".into(),
        queue: "q".into(),
        body_sha256: "00".repeat(32),
        response: Some(Response {
            status: None,
            headers: vec![("x-first".into(), "yes".into())],
            body: response_body.to_owned().into(),
        }),
        expires_at: now / 1000 + TTL.as_secs(),
    }
}

/// Returns a record that is still being processed, as left by an owner that crashed.
pub fn processing_claim(now: u64, token: ClaimToken, generation: u32) -> Claim {
    Claim {
        state: ClaimState::Processing,
        accepted_at: None,
        response: None,
        ..accepted_claim(now, token, generation, "")
    }
}

pub fn response_body_of(claim: &Claim) -> &[u8] {
    claim
        .response
        .as_ref()
        .map_or(b"", |response| &response.body)
}

pub fn message(id: &str, group: &str, body: &str) -> Message {
    Message {
        deduplication_id: id.to_owned(),
        group_id: group.to_owned(),
        attributes: vec![("ce-id".into(), id.to_owned())],
        body: body.to_owned().into(),
    }
}
