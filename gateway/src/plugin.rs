//! The plugin seam: what authenticates a delivery, and what it is told.
//!
//! A plugin is a pure function of the delivery, the source's setup and the keys that it names but never sees.
//! Its "no" is a verdict; a [`PluginFault`] is the plugin's or the host's own failure. Only the modules below name
//! wasmtime; the pipeline knows this file alone.

mod diagnose;
pub mod file;
pub mod grammar;
#[cfg(test)]
pub(crate) mod guests;
mod host;
pub mod json;
mod limits;
pub mod manifest;
mod preset;
pub mod registry;
pub mod sample;
mod sandbox;
pub mod shipped;
pub mod variants;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::crypto::Keyring;
use crate::delivery::{Delivery, RejectKind, Rejection, Verdict, Verification};
use crate::keys::{DocumentKey, RemoteKeys};
use crate::telemetry::{LogLimiter, LogPermit};

pub use diagnose::Explanation;
pub use host::{SignedSegment, VerifyRequest};
pub use limits::SandboxLimits;
pub use manifest::{ChallengeSpec, Manifest, SignedBody};
pub use sandbox::{Sandbox, SandboxError, WasmPlugin};

/// The most that is read of a coded body outside of a delivery, in bytes.
const MOST_DECODED: usize = 64 << 20;

/// Undoes a body's content coding; `None` where it has none, or none that can be undone.
pub fn without_coding(headers: &http::HeaderMap, body: &bytes::Bytes) -> Option<bytes::Bytes> {
    host::decoded(headers, body, MOST_DECODED)?.ok()
}

/// What a plugin is told of a source.
#[derive(Debug, Default)]
pub struct SourceSetup {
    /// `/tenant/source`, for log lines.
    pub label: String,
    /// The source's keys, which stay in the host.
    pub keys: Keyring,
    /// What is odd about values of its secrets, for the log of a refusal: never a part of a value.
    pub odd_secrets: Vec<String>,
    /// The source's options: text as it is, anything else as JSON.
    pub options: BTreeMap<String, String>,
    /// The URL that the provider is told to call, verbatim.
    pub public_url: Option<String>,
    /// The keys by URL; `None` where the source fetches none.
    pub remote: Option<RemoteKeys>,
    /// Of a body with a content coding: what is signed.
    pub signed_body: SignedBody,
    /// What may be signed as a challenge, where the answer to a handshake may hold a MAC.
    pub challenge: Option<ChallengeSpec>,
    /// The bound on lines about the source's deliveries, which may be any stranger's; `None` where nobody else delivers.
    pub lines: Option<LogLimiter>,
}

impl SourceSetup {
    /// Returns whether a line may be logged now, and how many were left out before it.
    fn line(&self) -> Option<LogPermit> {
        match &self.lines {
            Some(place) => place.line(),
            None => Some(LogPermit { left_out: None }),
        }
    }
}

/// What came of a call.
#[derive(Debug)]
pub struct CallResult {
    /// The verdict.
    pub verdict: Verdict,
    /// How the delivery was authenticated.
    pub verified: Verification,
    /// Which active value of which secret matched last, by its place.
    pub key: Option<(String, usize)>,
    /// The URL to ask before a handshake is answered.
    pub confirm: Option<String>,
    /// Computation used, in units of fuel, also what was not charged.
    pub fuel: u64,
}

impl CallResult {
    /// Returns a refusal before the plugin was asked.
    fn malformed(reason: String) -> Self {
        Self {
            verdict: Verdict::Reject(Rejection::new(RejectKind::Malformed, reason)),
            verified: Verification::default(),
            key: None,
            confirm: None,
            fuel: 0,
        }
    }
}

/// A provider's plugin, ready to be called from any thread, any number of times at once.
///
/// # Cancel safety
///
/// A call is synchronous and cannot be cancelled: its fuel or the wall-clock backstop ends it.
///
/// # What this does not do
///
/// It keeps nothing from one call to the next, and waits for nothing: a call that lacks a key or a certificate ends with
/// what it wants, and is made anew once that is there.
pub trait Plugin: Send + Sync {
    /// Returns what the plugin says of itself.
    fn manifest(&self) -> &Manifest;

    /// Decides about a delivery. Blocks for at most a few milliseconds: computation is bounded by fuel.
    fn handle(
        &self,
        delivery: &Arc<Delivery>,
        setup: &Arc<SourceSetup>,
    ) -> Result<CallResult, PluginFault>;

    /// Looks for the cause of a signature that does not match, whose refusal took so much fuel, for about a
    /// millisecond at most. For the operator's log: never told to a sender.
    fn explain(&self, _: &Arc<Delivery>, _: &Arc<SourceSetup>, _fuel: u64) -> Explanation {
        Explanation::default()
    }

    /// Tries a source's setup with a delivery that the gateway makes itself.
    fn try_out(&self, _: &Arc<SourceSetup>) -> TrialResult {
        TrialResult::Unknown
    }
}

/// What came of trying a source out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrialResult {
    /// The sample, signed with the source's secrets, is accepted.
    Fits,
    /// Nothing can be said: only the provider can sign it, or it would be another request for these options.
    Unknown,
    /// No delivery will ever be accepted: an option, and what is wrong with it.
    Misconfigured(String),
    /// The sample is refused, although the manifest's own: a reason.
    Refused(String),
    /// The sample, with its signature or without, is taken for a handshake: the option that says so.
    Handshake(&'static str),
    /// The plugin fails on the sample, and would do so again.
    Failed(PluginFault),
}

/// The options of generic plugins that say what is a handshake.
pub const HANDSHAKE_OPTIONS: [&str; 3] = ["challenge_if", "challenge", "probe"];

/// What a plugin's reason begins with that is no delivery's fault: its options do not fit one another.
const CONFIGURATION: &str = "configuration: ";

/// Returns what is wrong with a source's options where that is why a plugin refuses.
pub fn misconfigured(reason: &str) -> Option<&str> {
    reason.strip_prefix(CONFIGURATION)
}

/// Why there is no verdict. Whose fault it is decides the answer: see [`crate::outcome`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PluginFault {
    /// More computation than a delivery may take.
    #[error("the plugin used up its fuel of {limit} units")]
    OutOfFuel {
        /// The limit in units of fuel.
        limit: u64,
    },
    /// More memory or table elements than a delivery may take.
    #[error("the plugin asked for {asked} {what}, of which it may have {limit}")]
    OutOfMemory {
        /// Bytes of memory, or table elements.
        what: &'static str,
        /// How many it asked for.
        asked: usize,
        /// How many it may have.
        limit: usize,
    },
    /// An unreachable instruction, an overflown stack, a division by zero and the like.
    #[error("the plugin trapped: {reason}")]
    Trap {
        /// The runtime's word for it.
        reason: String,
    },
    /// An answer that the interface does not allow.
    #[error("the plugin's answer is refused: {what}")]
    Refused {
        /// What is wrong with it.
        what: String,
    },
    /// A key by URL is not at hand: once it is fetched, the same call gets further.
    #[error("the plugin needs the key at {0}, which is not at hand")]
    KeyNeeded(DocumentKey),
    /// A key by URL cannot be had. The same delivery may succeed later.
    #[error("a key by URL cannot be had: {reason}")]
    KeyUnavailable {
        /// Why.
        reason: String,
    },
    /// A body beyond a stated limit: its sender's fault.
    #[error("the delivery costs too much: {reason}")]
    TooCostly {
        /// What of it.
        reason: String,
    },
    /// A large body that used up the fuel or memory of its size. Anybody can send one, so it is no sign of a plugin
    /// that fails; it may be genuine too, and succeeds once the limits are raised.
    #[error("the delivery costs more than its size may: {reason}")]
    Exhausted {
        /// What of it.
        reason: String,
    },
    /// Longer than any honest call takes. The machine may be overloaded: the same delivery may succeed later.
    #[error("the plugin ran longer than {limit:?}")]
    WallClock {
        /// The limit.
        limit: Duration,
    },
    /// Every sandbox is in use.
    #[error("all {slots} sandboxes are in use")]
    NoSlot {
        /// How many there are.
        slots: u32,
    },
}

impl PluginFault {
    /// Returns the fault's name in metrics.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::OutOfFuel { .. } => "fuel",
            Self::OutOfMemory { .. } => "memory",
            Self::Trap { .. } => "trap",
            Self::Refused { .. } => "refused",
            Self::KeyNeeded(_) | Self::KeyUnavailable { .. } => "key",
            Self::TooCostly { .. } | Self::Exhausted { .. } => "too-costly",
            Self::WallClock { .. } => "wall-clock",
            Self::NoSlot { .. } => "no-slot",
        }
    }

    /// Returns whether the same delivery may well succeed later.
    pub fn is_temporary(&self) -> bool {
        matches!(
            self,
            Self::WallClock { .. }
                | Self::NoSlot { .. }
                | Self::KeyNeeded(_)
                | Self::KeyUnavailable { .. }
        )
    }
}
