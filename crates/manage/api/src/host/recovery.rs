//! The interface to the recovery of missed webhooks.

use async_trait::async_trait;
use hookgate_config::schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Reads and starts a source's recovery.
#[async_trait]
pub trait RecoveryHost {
    /// Returns the state of a source's recovery. With `request`, first asks for a run that reaches back to that time, and is a
    /// dry run or not.
    async fn recovery(
        &self,
        source: (&str, &str),
        request: Option<(u64, bool)>,
    ) -> Result<RecoveryStatus, RecoveryHostError>;

    /// Returns the problems that recovery has found with the sources of one tenant or of all, by name.
    fn recovery_problems(&self, tenant: Option<&str>) -> Vec<RecoveryProblem>;
}

/// The error of a source's latest scheduled run, or the event types that its webhook lacks.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct RecoveryProblem {
    /// The tenant's name.
    pub tenant: String,
    /// The source's name.
    pub name: String,
    /// The problem. A second line starts with `hint:`.
    pub message: String,
}

/// The reason why a recovery cannot be read or started.
#[derive(Debug)]
pub enum RecoveryHostError {
    /// The source, or the run that is in progress, does not allow it.
    Conflict(&'static str),
    /// The parking store has failed.
    Unavailable,
}

/// The state of a source's recovery. Its JSON is also a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RecoveryStatus {
    /// The time at which recovery was turned on. Scheduled runs reach back no further.
    pub enabled_at: Option<Timestamp>,
    /// The time up to which scheduled runs have looked for missed events.
    pub checked_until: Option<Timestamp>,
    /// The current or latest scheduled run.
    pub scheduled: Option<RecoveryRun>,
    /// The current or latest requested run.
    pub requested: Option<RecoveryRun>,
    /// The latest run's comparison of the provider's webhook with the routes.
    pub comparison: Option<WebhookComparison>,
}

/// The result of comparing a provider's webhook with the routes. A disabled webhook is an error of the run instead.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WebhookComparison {
    /// Up to 20 patterns of the routes that match no event type which the webhook sends.
    pub missing_types: Vec<String>,
    /// The reason why the webhook could not be read. The missing types are then those of an earlier run.
    pub error: Option<String>,
}

impl WebhookComparison {
    /// Describes the missing types, if there are any.
    pub fn missing_types_warning(&self) -> Option<String> {
        (!self.missing_types.is_empty()).then(|| {
            format!(
                "the webhook does not send these event types, which routes name: {}\n\
                 hint: select them in the webhook's settings at the provider, or remove them from the routes",
                self.missing_types.join(", ")
            )
        })
    }

    /// Describes the missing types and the error.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let error = self
            .error
            .as_ref()
            .map(|error| format!("the webhook cannot be compared with the routes: {error}"));
        self.missing_types_warning().into_iter().chain(error)
    }
}

/// One search for missed events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RecoveryRun {
    /// The time at which the run was requested or scheduled.
    pub created_at: Timestamp,
    /// The start of the period that it searches. Once the run has ended, it is within the provider's window and the claims' lifetime.
    pub since: Timestamp,
    /// Whether it only counts the missed events.
    pub dry_run: bool,
    /// The time at which it ended.
    pub finished_at: Option<Timestamp>,
    /// The reason why it has not searched its whole period, or not recovered everything that it found. A disabled webhook is an error too.
    pub error: Option<String>,
    /// Its progress.
    pub counts: RecoveryCounts,
}

/// The progress of a run. If another gateway continues the run, the numbers start again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RecoveryCounts {
    /// The events that the provider has not delivered.
    pub undelivered: u64,
    /// Those of them that had arrived nevertheless.
    pub known: u64,
    /// Those that have been fetched and queued, or whose redelivery has been requested. A dry run only counts them.
    pub recovered: u64,
    /// Those that cannot be recovered: too old, too large, or requested too often.
    pub abandoned: u64,
    /// Further events of Stripe's that have no claim, from before the first one that it has delivered to this source. They are left
    /// out, because another program may have received them.
    #[serde(default)]
    pub uncertain: u64,
    /// The time until which the run waits for the provider's rate limit or the tenant's limits.
    pub waiting_until: Option<Timestamp>,
}

impl RecoveryCounts {
    /// Describes the uncertain events, if there are any.
    pub fn uncertainty_warning(&self) -> Option<String> {
        (self.uncertain > 0).then(|| {
            format!(
                "events that either went to another program or occurred while the endpoint was disabled are left out: {}\n\
                 hint: to recover them, search back to an earlier event that Stripe has delivered to this source",
                self.uncertain
            )
        })
    }
}
