//! The claim store seam: the record that says what became of an event key, and the five ways to touch it.
//!
//! Every backend keeps the same rules and passes one suite. Expiry is part of each condition, never left to
//! the store's own deletion; `<= now` is expired. What makes two owners at once harmless is the broker's
//! window with the same deduplication id and group, not the lease: an early takeover is safe, a late send is
//! the danger.

pub mod claims;
pub mod dynamodb;
pub mod memory;
pub mod redis;

use std::fmt;
use std::future::Future;
use std::time::Duration;

use hookgate_process::clock::Deadline;
use serde::{Deserialize, Serialize};

use crate::delivery::Response;

/// The record's format. Version 1, of release 0.1.0, has the same fields; its `body_sha256` is the raw body's digest.
pub const RECORD_VERSION: u32 = 2;

/// A lease that ends later than now, plus this, is impossible: its writer's clock was wrong. It counts as
/// lapsed. The longest lease (30 s) and twice the skew at which a gateway is unready (10 s).
pub const IMPOSSIBLE_LEASE: Duration = Duration::from_secs(30 + 2 * 10);

/// Who holds a claim: random, made anew for every delivery that claims.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClaimToken(uuid::Uuid);

impl ClaimToken {
    /// Returns the token that this text names.
    pub fn parse(text: &str) -> Option<Self> {
        uuid::Uuid::try_parse(text).ok().map(Self)
    }

    /// Makes a token that nobody has.
    #[allow(clippy::new_without_default, reason = "two tokens are never equal")]
    pub fn new() -> Self {
        Self(uuid::Uuid::new_v4())
    }
}

impl fmt::Debug for ClaimToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.simple())
    }
}

/// What is known of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClaimState {
    /// Somebody works on it, or died doing so.
    Processing,
    /// Its message is in the queue.
    Accepted,
}

impl ClaimState {
    /// Returns its name in records.
    pub fn name(self) -> &'static str {
        match self {
            Self::Processing => "processing",
            Self::Accepted => "accepted",
        }
    }
}

/// The claim record. Its key is the deduplication id of generation 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The record's format.
    pub version: u32,
    /// What is known.
    pub state: ClaimState,
    /// The owner's token.
    pub token: ClaimToken,
    /// Until when others let the owner work, in ms since 1970.
    pub lease_until: u64,
    /// When the generation was first claimed, in ms since 1970.
    pub first_at: u64,
    /// When it was accepted, in ms since 1970.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub accepted_at: Option<u64>,
    /// 0, or higher after a second message was asked for.
    pub generation: u32,
    /// The group that every owner sends with.
    pub group: String,
    /// The queue that the first owner sent to.
    pub queue: String,
    /// The digest of the event's content, in hexadecimal.
    pub body_sha256: String,
    /// The first answer, for duplicates.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub response: Option<Response>,
    /// From when on the record counts as absent, in seconds since 1970.
    pub expires_at: u64,
}

impl Claim {
    /// Returns whether the record counts as absent at this moment, in ms since 1970.
    pub fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_at.saturating_mul(1000) <= now_ms
    }

    /// Returns how long the owner's lease still runs at this moment, in ms since 1970; `None` once it lapsed.
    pub fn lease_left(&self, now_ms: u64) -> Option<Duration> {
        let left = Duration::from_millis(self.lease_until.saturating_sub(now_ms));
        (!left.is_zero() && left <= IMPOSSIBLE_LEASE).then_some(left)
    }
}

/// What makes a delivery's event, as records hold it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContentDigests {
    /// Its digest, in hexadecimal.
    pub digest: String,
    /// What stands in its place in a record of version 1, where that is something else: the raw body's digest, or nothing
    /// where more than the body is content, which such a record says nothing of.
    pub of_version_1: Option<String>,
}

impl ContentDigests {
    /// Returns whether a record is that of an event with this content.
    pub fn is_of(&self, claim: &Claim) -> bool {
        claim.body_sha256 == self.in_version(claim.version)
    }

    /// Returns what stands in a record of this version.
    pub fn in_version(&self, version: u32) -> &str {
        match &self.of_version_1 {
            Some(older) if version < RECORD_VERSION => older,
            _ => &self.digest,
        }
    }
}

/// Returns a moment in ms, as the whole second that does not come before it.
pub fn whole_seconds_up(ms: u64) -> u64 {
    ms.div_ceil(1000)
}

/// What a delivery asks of the store.
#[derive(Debug, Clone)]
pub struct ClaimRequest {
    /// The record's key.
    pub key: String,
    /// The delivery's token. A request that is sent again carries the same one.
    pub token: ClaimToken,
    /// How long the delivery wants to work.
    pub lease: Duration,
    /// The group, where this is the first claim.
    pub group: String,
    /// The queue, where this is the first claim.
    pub queue: String,
    /// What makes the event.
    pub content: ContentDigests,
    /// Whether a record of another content is the event's all the same.
    pub any_content: bool,
    /// How long the record lives.
    pub ttl: Duration,
    /// Take the claim over from this owner although its lease runs.
    pub take_over: Option<ClaimToken>,
}

/// What one conditional round trip yields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimResult {
    /// The delivery is the owner.
    Owner(Grant),
    /// The event was accepted before.
    Duplicate(Box<Claim>),
    /// The key is that of another event, with another content. Nothing has changed.
    OtherEvent,
    /// Another owner is at work.
    InFlight {
        /// How long others let it work.
        lease_left: Duration,
        /// Its token, for a takeover.
        owner: ClaimToken,
    },
}

/// What an owner must send with: the record's facts, which survive any number of takeovers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// The generation to send.
    pub generation: u32,
    /// The recorded group.
    pub group: String,
    /// The recorded queue.
    pub queue: String,
    /// When the generation was first claimed, in ms since 1970.
    pub first_at: u64,
    /// Whether another owner may have sent before.
    pub taken_over: bool,
}

/// Leave to send, as long as it runs. Counted from the moment before the claim was sent.
#[must_use = "a lease is settled or released"]
pub struct Lease {
    /// The record's key.
    pub key: String,
    /// The owner's token.
    pub token: ClaimToken,
    /// What to send with.
    pub grant: Grant,
    /// When sending ends.
    pub span: Deadline,
    /// Whether it stands on a claim; else nobody knows what others do.
    pub is_claimed: bool,
}

/// A fact to record: the message is in the queue.
#[derive(Debug, Clone)]
pub struct Settlement {
    /// The record's key.
    pub key: String,
    /// The accepted record as it is to stand.
    pub claim: Claim,
}

/// One more message that is asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReopenRequest {
    /// The generation that was accepted.
    pub generation: u32,
    /// The queue that the next one goes to; the recorded one where nobody says.
    pub queue: Option<String>,
}

/// How a claim ends without a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Release {
    /// As if it had never been: nothing was sent, by anybody.
    Delete,
    /// The record stays, its lease over: something may have been sent.
    EndLease,
}

/// How a settlement is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replication {
    /// As the store was asked to.
    Safely,
    /// By fewer replicas than were to confirm it: a failover may forget it.
    ByTooFew,
}

/// Why a store did not answer as asked. Always the dependency's fault, and a retry helps.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// It refused, so nothing has changed.
    #[error("the claim store refused: {0}")]
    Refused(String),
    /// It asks to be asked later, and nothing has changed.
    #[error("the claim store is busy: {0}")]
    Busy(String),
    /// Nobody knows whether it did what was asked.
    #[error("the claim store did not answer: {0}")]
    Ambiguous(String),
}

/// The claim store.
///
/// # Cancel safety
///
/// A call that is dropped was perhaps done, as one that ends with [`StoreError::Ambiguous`]. Never by halves: each is one
/// conditional write. Asked again with the same token, a claim finds its own record and owns it, and the other calls are
/// done once however often they are asked for.
///
/// # What this does not do
///
/// It does not wait for another owner, send anything, or decide what a sender is told. It deletes nothing that has
/// expired: an expired record counts as absent in every condition, whether or not a store still holds it.
pub trait ClaimStore: Send + Sync + 'static {
    /// Claims an event with one conditional round trip. A request that meets its own write owns the claim.
    fn claim(
        &self,
        request: &ClaimRequest,
    ) -> impl Future<Output = Result<ClaimResult, StoreError>> + Send;

    /// Records that the message is in the queue. Holds over an absent record, over a lapsed one, and over
    /// another owner's of the same generation; an accepted record and one of a higher generation stay as
    /// they are, which is a success too.
    fn settle(
        &self,
        settlement: &Settlement,
    ) -> impl Future<Output = Result<Replication, StoreError>> + Send;

    /// Gives a claim up, if the token still holds it.
    fn release(
        &self,
        key: &str,
        token: ClaimToken,
        how: Release,
    ) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Asks for one more message of an event that was accepted in this generation: its record becomes one of
    /// the next generation that waits for an owner. False where the record is another by now, or absent.
    fn forget(
        &self,
        key: &str,
        asked: &ReopenRequest,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Reads without claiming; `None` where nothing is recorded or it has expired.
    fn look(&self, key: &str) -> impl Future<Output = Result<Option<Claim>, StoreError>> + Send;
}

/// The rules of the five calls as pure functions of the record found, for backends that can run code next to
/// their data. Remote ones say the same in their own conditions.
pub mod rules {
    use super::{
        Claim, ClaimRequest, ClaimResult, ClaimState, ClaimToken, Grant, RECORD_VERSION,
        ReopenRequest,
    };
    use hookgate_process::clock::millis;

    /// Returns what a claim finds, and the record to write, if any.
    pub fn claim(
        found: Option<Claim>,
        request: &ClaimRequest,
        now: u64,
    ) -> (ClaimResult, Option<Claim>) {
        let lease_until = now + millis(request.lease);
        let expires_at = super::whole_seconds_up(now + millis(request.ttl));
        let Some(mut found) = found.filter(|claim| !claim.is_expired(now)) else {
            let fresh = fresh(request, now, lease_until, expires_at);
            return (ClaimResult::Owner(grant(&fresh, false)), Some(fresh));
        };
        if !request.any_content && !request.content.is_of(&found) {
            return (ClaimResult::OtherEvent, None);
        }
        let mine = found.token == request.token;
        if found.state == ClaimState::Accepted {
            return (ClaimResult::Duplicate(Box::new(found)), None);
        }
        match found.lease_left(now) {
            Some(lease_left) if !mine && request.take_over != Some(found.token) => (
                ClaimResult::InFlight {
                    lease_left,
                    owner: found.token,
                },
                None,
            ),
            // A call that meets its own write may have met its own takeover too.
            _ => {
                found.token = request.token;
                found.lease_until = lease_until;
                found.expires_at = expires_at.max(found.expires_at);
                (ClaimResult::Owner(grant(&found, true)), Some(found))
            }
        }
    }

    fn fresh(request: &ClaimRequest, now: u64, lease_until: u64, expires_at: u64) -> Claim {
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

    /// Returns whether a settlement is written over what is found.
    pub fn settles(found: Option<&Claim>, settlement: &Claim, now: u64) -> bool {
        match found.filter(|claim| !claim.is_expired(now)) {
            None => true,
            Some(found) => {
                found.state == ClaimState::Processing && found.generation <= settlement.generation
            }
        }
    }

    /// Returns the record of the next generation, where this one was accepted.
    pub fn forget(found: Option<&Claim>, asked: &ReopenRequest, now: u64) -> Option<Claim> {
        let found = found.filter(|claim| !claim.is_expired(now))?;
        let generation = asked.generation;
        let is_it = found.state == ClaimState::Accepted && found.generation == generation;
        is_it.then(|| Claim {
            state: ClaimState::Processing,
            token: ClaimToken::new(),
            lease_until: 0,
            first_at: now,
            accepted_at: None,
            generation: generation.saturating_add(1),
            queue: asked.queue.clone().unwrap_or_else(|| found.queue.clone()),
            response: None,
            ..found.clone()
        })
    }

    /// Returns whether this token may release what is found.
    pub fn releases(found: &Claim, token: ClaimToken) -> bool {
        found.state == ClaimState::Processing && found.token == token
    }
}
