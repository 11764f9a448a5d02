//! The [`Plugin`] trait, with its inputs and results.

use std::collections::BTreeMap;
use std::sync::Arc;

use hookgate_process::log::{LogPermit, LogRateLimit};

use super::fault::PluginFault;
use super::manifest::{ChallengeSpec, Manifest, SignedBody};
use crate::crypto::Keyring;
use crate::delivery::{Delivery, RejectKind, Rejection, Verdict, Verification};
use crate::keys::RemoteKeys;
use crate::mismatch::diagnose::Explanation;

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
    pub lines: Option<Box<dyn LogRateLimit>>,
}

impl SourceSetup {
    /// Returns whether a line may be logged now, and how many were left out before it.
    pub(crate) fn line(&self) -> Option<LogPermit> {
        match &self.lines {
            Some(place) => place.permit(),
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
    pub(crate) fn malformed(reason: String) -> Self {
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
