//! The claim store interface: the claim record, which holds the state of one event, and the five operations on it.
//!
//! A delivery *claims* an event to become its owner for a limited time, the *lease*. After it has enqueued the message,
//! it *settles* the claim, which marks the event as accepted.
//!
//! Every backend implements the same rules and passes the same test suite. Every condition checks expiry itself instead
//! of relying on the store to delete expired records, and a time `<= now` counts as expired.
//!
//! The lease is not what makes two concurrent owners harmless. They are harmless because both send the same
//! deduplication id and group id within the queue's deduplication window. An early takeover is therefore safe, whereas
//! a late send can create a duplicate.

pub mod claims;
pub mod memory;
pub mod search;

use std::fmt;
use std::future::Future;
use std::time::Duration;

use hookgate_message::Response;
use hookgate_process::clock::Deadline;
use serde::{Deserialize, Serialize};

use crate::identity::EventKey;

/// The version of the record format. Version 1, written by release 0.1.0, has the same fields, but its `body_sha256` is
/// the digest of the raw body.
pub const RECORD_VERSION: u32 = 2;

/// The longest plausible remaining lease: the maximum lease (30 s) plus twice the clock skew at which a gateway reports
/// itself as not ready (10 s). A lease that ends further in the future was written with a wrong clock and counts as
/// expired.
pub const MAX_PLAUSIBLE_LEASE: Duration = Duration::from_secs(30 + 2 * 10);

/// A random token that identifies the owner of a claim. Each delivery that claims an event generates a new token.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClaimToken(uuid::Uuid);

impl ClaimToken {
    /// Parses a token, or returns `None` if the text is not a UUID.
    pub fn parse(text: &str) -> Option<Self> {
        uuid::Uuid::try_parse(text).ok().map(Self)
    }

    /// Generates a new random token.
    #[allow(
        clippy::new_without_default,
        reason = "every new token is different, so there is no default value"
    )]
    pub fn new() -> Self {
        Self(uuid::Uuid::new_v4())
    }
}

impl fmt::Debug for ClaimToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.simple())
    }
}

/// The state of an event in the claim store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClaimState {
    /// An owner is processing the event, or failed while doing so.
    Processing,
    /// The event's message is in the queue.
    Accepted,
}

impl ClaimState {
    /// Returns the name of the state as it is stored in records.
    pub fn name(self) -> &'static str {
        match self {
            Self::Processing => "processing",
            Self::Accepted => "accepted",
        }
    }
}

/// The claim record, which holds the state of one event. Its key is the event's deduplication id for generation 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The version of the record format.
    pub version: u32,
    /// Whether the event is still being processed or has been accepted.
    pub state: ClaimState,
    /// The owner's token.
    pub token: ClaimToken,
    /// When the owner's lease expires, in milliseconds since the Unix epoch.
    pub lease_until: u64,
    /// When this generation was first claimed, in milliseconds since the Unix epoch.
    pub first_at: u64,
    /// When the event was accepted, in milliseconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub accepted_at: Option<u64>,
    /// Starts at 0 and increases each time the event is deliberately sent again.
    pub generation: u32,
    /// The message group id that every owner must use.
    pub group: String,
    /// The queue that the first owner sent to.
    pub queue: String,
    /// The digest of the event's content, in hexadecimal.
    pub body_sha256: String,
    /// The response to the first delivery, which is repeated for duplicates.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub response: Option<Response>,
    /// When the record expires and counts as absent, in seconds since the Unix epoch.
    pub expires_at: u64,
}

impl Claim {
    /// Returns whether the record has expired at `now_ms` (milliseconds since the Unix epoch).
    pub fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_at.saturating_mul(1000) <= now_ms
    }

    /// Returns the time left on the owner's lease at `now_ms` (milliseconds since the Unix epoch), or `None` if the
    /// lease has expired.
    pub fn lease_left(&self, now_ms: u64) -> Option<Duration> {
        let remaining_lease = Duration::from_millis(self.lease_until.saturating_sub(now_ms));
        (!remaining_lease.is_zero() && remaining_lease <= MAX_PLAUSIBLE_LEASE)
            .then_some(remaining_lease)
    }
}

/// The digest of an event's content, in the form that each record version stores.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContentDigests {
    /// The digest that current records store, in hexadecimal.
    pub digest: String,
    /// The value to compare with version 1 records, if it differs from `digest`. This is the digest of the raw body. It
    /// is empty if the content includes the method, path or query, which version 1 records do not cover.
    pub version_1: Option<String>,
}

impl ContentDigests {
    /// Returns whether a claim record belongs to an event with this content.
    pub fn matches_claim(&self, claim: &Claim) -> bool {
        claim.body_sha256 == self.digest_for_version(claim.version)
    }

    /// Returns the digest that a record of the given version stores for this content.
    pub fn digest_for_version(&self, version: u32) -> &str {
        match &self.version_1 {
            Some(older) if version < RECORD_VERSION => older,
            _ => &self.digest,
        }
    }
}

/// Converts a timestamp from milliseconds to seconds, rounding up.
pub fn ceil_to_seconds(ms: u64) -> u64 {
    ms.div_ceil(1000)
}

/// A delivery's request to become the owner of an event.
#[derive(Debug, Clone)]
pub struct ClaimRequest {
    /// The record's key.
    pub key: String,
    /// The delivery's token. A retried request uses the same token.
    pub token: ClaimToken,
    /// The requested lease duration.
    pub lease: Duration,
    /// The message group id to record if this is the event's first claim.
    pub group: String,
    /// The queue to record if this is the event's first claim.
    pub queue: String,
    /// The digests of the event's content.
    pub content: ContentDigests,
    /// If true, an existing record belongs to this event even if its content digest differs.
    pub any_content: bool,
    /// The time to live of the record.
    pub ttl: Duration,
    /// The token of an owner whose claim is to be taken over even if its lease has not expired.
    pub take_over: Option<ClaimToken>,
}

/// The result of a claim request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimResult {
    /// The delivery now owns the event.
    Owner(Grant),
    /// The event has already been accepted.
    Duplicate(Box<Claim>),
    /// The key belongs to another event with different content. The record is unchanged.
    OtherEvent,
    /// Another owner holds an unexpired lease on the event.
    InFlight {
        /// The time left on the other owner's lease.
        lease_left: Duration,
        /// The other owner's token, which is needed for a takeover.
        owner: ClaimToken,
    },
}

/// The parameters with which an owner must send the event's message. They come from the claim record, which preserves
/// them across any number of takeovers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// The generation to send.
    pub generation: u32,
    /// The message group id from the claim record.
    pub group: String,
    /// The queue from the claim record.
    pub queue: String,
    /// When this generation was first claimed, in milliseconds since the Unix epoch.
    pub first_at: u64,
    /// True if another owner may already have sent the message.
    pub taken_over: bool,
}

/// Time-limited permission to send an event's message. The time is measured from just before the claim request was
/// sent.
#[must_use = "a lease must be settled or released"]
pub struct Lease {
    /// The record's key.
    pub key: String,
    /// The owner's token.
    pub token: ClaimToken,
    /// The parameters with which the message must be sent.
    pub grant: Grant,
    /// The deadline after which the owner must not send.
    pub span: Deadline,
    /// True if the lease is backed by a claim record. Otherwise other gateways may be sending the same event.
    pub is_claimed: bool,
}

/// A request to record that an event's message is in the queue.
#[derive(Debug, Clone)]
pub struct Settlement {
    /// The record's key.
    pub key: String,
    /// The record to write, in the accepted state.
    pub claim: Claim,
}

/// A request to reopen an accepted event, so that its next delivery sends another message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReopenRequest {
    /// The generation that was accepted.
    pub generation: u32,
    /// The queue for the next generation, or `None` to keep the recorded queue.
    pub queue: Option<String>,
}

/// How to release a claim whose message was not confirmed by the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Release {
    /// Delete the record, because no owner has sent the message.
    Delete,
    /// End the lease but keep the record, because the message may have been sent.
    EndLease,
}

/// How well a settlement was replicated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replication {
    /// The store wrote the settlement with the configured durability.
    Durable,
    /// Fewer replicas than configured confirmed the settlement, so a failover may lose it.
    UnderReplicated,
}

/// An error from the claim store. It is always the store's fault and not the sender's, so a later retry can succeed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    /// The store rejected the operation. Nothing was changed.
    #[error("the claim store request failed: {0}")]
    Refused(String),
    /// The store is temporarily unable to serve the operation. Nothing was changed.
    #[error("the claim store is busy: {0}")]
    Busy(String),
    /// It is unknown whether the store applied the operation.
    #[error("the claim store did not confirm the request: {0}")]
    Ambiguous(String),
}

/// Stores one claim record per event, which gateways use to recognize duplicates and to decide which delivery sends the
/// event.
///
/// # Cancel safety
///
/// If a call is dropped, the operation may or may not have been applied, as with [`StoreError::Ambiguous`]. It is never
/// applied partially, because each operation is one conditional write. A claim that is retried with the same token
/// finds its own record and becomes the owner. The other operations are idempotent.
///
/// # Out of scope
///
/// The store does not wait for another owner, send messages or choose the HTTP response. It does not delete expired
/// records either: every condition treats an expired record as absent, whether or not the backend still stores it.
pub trait ClaimStore: Send + Sync + 'static {
    /// Claims an event in one conditional round trip. A retried request that finds its own earlier write becomes the
    /// owner.
    fn claim(
        &self,
        request: &ClaimRequest,
    ) -> impl Future<Output = Result<ClaimResult, StoreError>> + Send;

    /// Records that the event's message is in the queue. The settlement is written if the record is absent or expired,
    /// or is still being processed in the same generation, even by another owner. An accepted record or a record of a
    /// higher generation is left unchanged, which also counts as success.
    fn settle(
        &self,
        settlement: &Settlement,
    ) -> impl Future<Output = Result<Replication, StoreError>> + Send;

    /// Releases a claim if `token` still owns it.
    fn release(
        &self,
        key: &str,
        token: ClaimToken,
        mode: Release,
    ) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Reopens an event that was accepted in the given generation, so that its next delivery sends another message. The
    /// record advances to the next generation and has no owner. Returns false if the record is absent or has changed in
    /// the meantime.
    fn forget(
        &self,
        key: &str,
        request: &ReopenRequest,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Reads a record without claiming it. Returns `None` if the record is absent or expired.
    fn get_claim(
        &self,
        key: &str,
    ) -> impl Future<Output = Result<Option<Claim>, StoreError>> + Send;

    /// Returns the `ce-id`s of the claimed events that are identified by the id of `event` together with their content.
    /// Returns `None` if the store cannot be searched in one call. Remote stores implement [`search::ScanClaims`]
    /// instead.
    ///
    /// The keys of such events are digests, so the search reads every record. It blocks the calling thread.
    fn search(&self, _event: &EventKey) -> Result<Option<Vec<String>>, StoreError> {
        Ok(None)
    }
}

/// The rules of the claim store operations, as pure functions of the existing record.
///
/// In-process backends call these functions directly. Remote backends express the same rules as server-side conditions.
pub mod rules {
    use hookgate_process::clock::millis;

    use super::{
        Claim, ClaimRequest, ClaimResult, ClaimState, ClaimToken, Grant, RECORD_VERSION,
        ReopenRequest,
    };

    /// Returns the result of a claim request, and the record to write, if any.
    pub fn claim(
        found: Option<Claim>,
        request: &ClaimRequest,
        now: u64,
    ) -> (ClaimResult, Option<Claim>) {
        let lease_until = now + millis(request.lease);
        let expires_at = super::ceil_to_seconds(now + millis(request.ttl));
        let Some(mut found) = found.filter(|claim| !claim.is_expired(now)) else {
            let fresh_claim = new_claim(request, now, lease_until, expires_at);
            return (
                ClaimResult::Owner(grant(&fresh_claim, false)),
                Some(fresh_claim),
            );
        };
        if !request.any_content && !request.content.matches_claim(&found) {
            return (ClaimResult::OtherEvent, None);
        }
        let is_owner = found.token == request.token;
        if found.state == ClaimState::Accepted {
            return (ClaimResult::Duplicate(Box::new(found)), None);
        }
        match found.lease_left(now) {
            Some(lease_left) if !is_owner && request.take_over != Some(found.token) => (
                ClaimResult::InFlight {
                    lease_left,
                    owner: found.token,
                },
                None,
            ),
            // This is reported as a takeover even if the token is the request's own, because the earlier attempt of a
            // retried request may itself have been a takeover.
            _ => {
                found.token = request.token;
                found.lease_until = lease_until;
                found.expires_at = expires_at.max(found.expires_at);
                (ClaimResult::Owner(grant(&found, true)), Some(found))
            }
        }
    }

    fn new_claim(request: &ClaimRequest, now: u64, lease_until: u64, expires_at: u64) -> Claim {
        Claim {
            version: RECORD_VERSION,
            state: ClaimState::Processing,
            token: request.token,
            lease_until,
            first_at: now,
            accepted_at: None,
            generation: 0,
            group: request.group.clone(),
            queue: request.queue.clone(),
            body_sha256: request.content.digest.clone(),
            response: None,
            expires_at,
        }
    }

    fn grant(claim: &Claim, taken_over: bool) -> Grant {
        Grant {
            generation: claim.generation,
            group: claim.group.clone(),
            queue: claim.queue.clone(),
            first_at: claim.first_at,
            taken_over,
        }
    }

    /// Returns whether a settlement overwrites the existing record.
    pub fn can_settle(found: Option<&Claim>, settlement: &Claim, now: u64) -> bool {
        match found.filter(|claim| !claim.is_expired(now)) {
            None => true,
            Some(found) => {
                found.state == ClaimState::Processing && found.generation <= settlement.generation
            }
        }
    }

    /// Returns the record for the next generation if the existing record is accepted in the requested generation.
    pub fn forget(found: Option<&Claim>, request: &ReopenRequest, now: u64) -> Option<Claim> {
        let found = found.filter(|claim| !claim.is_expired(now))?;
        let generation = request.generation;
        let is_match = found.state == ClaimState::Accepted && found.generation == generation;
        is_match.then(|| Claim {
            state: ClaimState::Processing,
            token: ClaimToken::new(),
            lease_until: 0,
            first_at: now,
            accepted_at: None,
            generation: generation.saturating_add(1),
            queue: request.queue.clone().unwrap_or_else(|| found.queue.clone()),
            response: None,
            ..found.clone()
        })
    }

    /// Returns whether `token` may release the existing record.
    pub fn can_release(found: &Claim, token: ClaimToken) -> bool {
        found.state == ClaimState::Processing && found.token == token
    }
}
