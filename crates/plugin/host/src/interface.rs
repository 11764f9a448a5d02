//! The [`Plugin`] trait, with its inputs and results.

use std::collections::BTreeMap;
use std::sync::Arc;

use hookgate_process::log::{LogPermit, LogRateLimit};

use super::fault::PluginFault;
use super::manifest::{ChallengeSpec, Manifest, SignedBody};
use crate::crypto::Keyring;
use crate::delivery::{Delivery, RejectKind, Rejection, Verdict, Verification};
use crate::keys::RemoteKeys;

/// The configuration of a source (a webhook endpoint) that plugin calls use.
#[derive(Debug, Default)]
pub struct SourceSetup {
    /// `/tenant/source`, for log lines.
    pub label: String,
    /// The source's keys. The host never passes them to the plugin.
    pub keys: Keyring,
    /// Warnings about suspicious secret values, which are logged when a delivery is rejected. They never contain any
    /// part of a secret.
    pub odd_secrets: Vec<String>,
    /// The source's plugin options. Strings are stored unchanged, and other values as JSON.
    pub options: BTreeMap<String, String>,
    /// The URL that is registered with the provider, exactly as configured.
    pub public_url: Option<String>,
    /// Access to keys that are fetched by URL, or `None` if the source fetches no keys.
    pub remote: Option<RemoteKeys>,
    /// Whether the signature of a compressed body covers the compressed or the decompressed bytes.
    pub signed_body: SignedBody,
    /// The maximum size of a decompressed body, if it differs from that of the sandbox.
    pub max_body: Option<usize>,
    /// The format of the challenges that the host may sign. If this is `None`, the response to a handshake must not
    /// contain a MAC.
    pub challenge: Option<ChallengeSpec>,
    /// Rate limit for log lines about this source's deliveries, which any sender can trigger. `None` disables the
    /// limit, for callers that supply all deliveries themselves.
    pub lines: Option<Box<dyn LogRateLimit>>,
}

impl SourceSetup {
    /// Returns a permit if a line may be logged now. The permit contains the number of lines that were suppressed
    /// before it.
    pub(crate) fn acquire_permit(&self) -> Option<LogPermit> {
        match &self.lines {
            Some(log_site) => log_site.permit(),
            None => Some(LogPermit { suppressed: None }),
        }
    }
}

/// The result of a plugin call that produced a verdict.
#[derive(Debug)]
pub struct CallResult {
    /// The plugin's decision about the delivery.
    pub verdict: Verdict,
    /// How the delivery was authenticated.
    pub verified: Verification,
    /// The name of the secret that matched most recently, and the index of the matching value among its active values.
    pub key: Option<(String, usize)>,
    /// The URL that the gateway must request before it responds to the handshake.
    pub confirm: Option<String>,
    /// The computation used, in units of fuel. Includes work that was not charged against the fuel limit.
    pub fuel: u64,
}

impl CallResult {
    /// Creates the result for a malformed delivery that is rejected without calling the plugin.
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

/// A provider's plugin. It can be called concurrently from any number of threads.
///
/// A plugin keeps no state between calls and never waits. A call that needs a key or certificate that is not cached
/// fails with [`PluginFault::KeyNeeded`], and the caller repeats the call after fetching the key.
///
/// # Cancel safety
///
/// A call is synchronous and cannot be cancelled. The fuel limit and the wall-clock timeout ensure that it ends.
pub trait Plugin: Send + Sync {
    /// Returns the manifest, in which the plugin describes itself and its provider.
    fn manifest(&self) -> &Manifest;

    /// Authenticates a delivery and returns the verdict. Blocks for at most a few milliseconds, because fuel limits the
    /// computation.
    fn handle(
        &self,
        delivery: &Arc<Delivery>,
        setup: &Arc<SourceSetup>,
    ) -> Result<CallResult, PluginFault>;

    /// Spends up to about a millisecond searching for the cause of a signature mismatch. The last argument is the fuel
    /// that the rejected call used. The result is for the operator's log and is never sent to the sender.
    fn explain(&self, _: &Arc<Delivery>, _: &Arc<SourceSetup>, _fuel: u64) -> Explanation {
        Explanation::default()
    }

    /// Checks a source's configuration by running the plugin on a sample delivery that the gateway generates.
    fn run_trial(&self, _: &Arc<SourceSetup>) -> TrialResult {
        TrialResult::Unknown
    }
}

/// The result of checking a source's configuration with a sample delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrialResult {
    /// The plugin accepted the sample, signed with the source's secrets.
    Passed,
    /// The check is inconclusive: only the provider can sign the sample, or the source's options require a different
    /// request.
    Unknown,
    /// No delivery can ever be accepted. The text names an option and describes the problem.
    Misconfigured(String),
    /// The plugin rejected the sample from its own manifest, for the given reason.
    Rejected(String),
    /// The plugin mistakes the sample for a handshake.
    Handshake {
        /// The name of the option that causes this.
        option: &'static str,
        /// Whether this happens with the signature, and not only without it.
        is_signed: bool,
    },
    /// The plugin failed on the sample, and the failure is not temporary.
    Failed(PluginFault),
}

/// The options of generic plugins that define which requests are handshakes.
pub const HANDSHAKE_OPTIONS: [&str; 3] = ["challenge_if", "challenge", "probe"];

/// The prefix with which a plugin marks a rejection that is caused by contradictory options and not by the delivery.
const CONFIGURATION_ERROR_PREFIX: &str = "configuration: ";

/// Returns the description of the configuration error if the plugin's rejection `reason` blames the source's options.
pub fn configuration_error(reason: &str) -> Option<&str> {
    reason.strip_prefix(CONFIGURATION_ERROR_PREFIX)
}

/// The diagnosis of a signature mismatch.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Explanation {
    /// The change that would make the signature match, if one was found.
    pub would_match: Option<String>,
    /// Whether the signature covers the request path, which a proxy may have rewritten.
    pub signs_path: bool,
    /// The reason why the body could not be decompressed, if that failed.
    pub encoding: Option<String>,
}
