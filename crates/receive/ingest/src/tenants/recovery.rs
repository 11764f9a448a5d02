//! The settings with which a source asks its provider for missed events, and the problems that this has found.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hookgate_config::secret::SecretValue;
use hookgate_message::Name;

use super::Source;

/// A webhook at a provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProviderWebhook {
    /// The webhook of a GitHub repository or organization, by its path in the API.
    GitHub(String),
    /// The webhook of a GitHub App, by the app's id.
    GitHubApp(String),
    /// A Stripe endpoint, by its id.
    Stripe(String),
}

impl ProviderWebhook {
    /// Returns its id, which stays the same when a repository or an organization is renamed.
    pub fn id(&self) -> &str {
        let (Self::GitHub(id) | Self::GitHubApp(id) | Self::Stripe(id)) = self;
        id.rsplit('/').next().unwrap_or(id)
    }
}

/// The validated keys of `recover`, without the credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoverySettings {
    /// The webhook whose events are recovered.
    pub webhook: ProviderWebhook,
    /// The URL of the provider's API, without a final slash.
    pub api_url: String,
    /// Whether that URL may have a private address.
    pub allow_private: bool,
    /// The time between two runs.
    pub every: Duration,
    /// The minimum time between two requests.
    pub request_interval: Duration,
}

impl RecoverySettings {
    /// Returns the number of days for which the provider lists events.
    pub fn window_days(&self) -> u64 {
        match self.webhook {
            ProviderWebhook::Stripe(_) => 30,
            // This path identifies GitHub Enterprise Server.
            _ if self.api_url.ends_with("/api/v3") => 7,
            ProviderWebhook::GitHub(_) | ProviderWebhook::GitHubApp(_) => 3,
        }
    }
}

/// A source's recovery.
#[derive(Debug, Clone)]
pub struct Recovery {
    /// Its settings.
    pub settings: RecoverySettings,
    /// The credential, or the reason why it cannot be read.
    pub credential: Result<Arc<SecretValue>, String>,
}

impl PartialEq for Recovery {
    fn eq(&self, other: &Self) -> bool {
        let [own, others] =
            [self, other].map(|one| one.credential.as_deref().map(SecretValue::expose));
        self.settings == other.settings && own == others
    }
}

impl Eq for Recovery {}

/// A tenant, a source, and the id of a task. A source's old task may end after its new one has started.
type Reporter = (Name, Name, u64);

/// A problem with a source's recovery.
#[derive(Debug, Clone)]
pub struct RecoveryFinding {
    /// The description. A second line starts with `hint:`.
    pub message: String,
    /// The number of missed events that have not been recovered, if it is known.
    pub events: Option<u64>,
    /// The time from which missed events may not have been found, in milliseconds since the Unix epoch.
    pub since: Option<u64>,
}

impl From<String> for RecoveryFinding {
    fn from(message: String) -> Self {
        Self {
            message,
            events: None,
            since: None,
        }
    }
}

/// The current problems of the sources that have `recover`.
#[derive(Default)]
pub struct RecoveryProblems(Mutex<BTreeMap<Reporter, Vec<RecoveryFinding>>>);

impl RecoveryProblems {
    /// Replaces the problems that a source's task reports.
    pub fn set(&self, source: &Source, task: u64, problems: Vec<RecoveryFinding>) {
        let reporter = (source.tenant.clone(), source.name.clone(), task);
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if problems.is_empty() {
            all.remove(&reporter);
        } else {
            all.insert(reporter, problems);
        }
    }

    /// Returns each problem of one tenant or of all, after its tenant and its source, by name.
    pub fn list(&self, only: Option<&str>) -> Vec<(Name, Name, RecoveryFinding)> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter()
            .filter(|((tenant, ..), _)| only.is_none_or(|only| tenant.as_str() == only))
            .flat_map(|((tenant, source, _), problems)| {
                problems
                    .iter()
                    .map(|problem| (tenant.clone(), source.clone(), problem.clone()))
            })
            .collect()
    }
}
