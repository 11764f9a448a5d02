//! The interface to the list of problems: whatever keeps events from arriving.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hookgate_config::schema::RouteSettings;
use hookgate_config::schema::api::Timestamp;
use hookgate_history::EndpointHealth;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::worker::BacklogStatus;
use crate::model::document::TenantConfig;

/// The program that knows why events do not arrive. The caller has authorized each operation.
#[async_trait]
pub trait ProblemHost {
    /// Lists the current problems. A store that cannot be read is one of them.
    async fn problems(&self, request: ProblemRequest) -> ProblemList;

    /// Returns whether any route sends a tenant's events to a global destination.
    fn has_global_routes(&self, tenant: &str) -> bool;
}

/// Selects problems, and has the readings of the stores to which the caller limits the access.
#[derive(Default)]
pub struct ProblemRequest {
    /// The tenant's name, or `None` for all tenants.
    pub tenant: Option<String>,
    /// For a tenant token: the only destinations that it sees.
    pub visible_destinations: Option<Vec<String>>,
    /// Selects only some kinds.
    pub about: Option<ProblemSubject>,
    /// The maximum number of problems of each kind.
    pub limit: usize,
    /// `None` if the parking store cannot be read, or is not needed.
    pub backlogs: Option<Arc<BTreeMap<String, BacklogStatus>>>,
    /// `None` if the history is off or cannot be read.
    pub failures: Option<CurrentFailures>,
}

impl ProblemRequest {
    /// The default of `limit`.
    pub const DEFAULT_LIMIT: usize = 100;

    /// How long one reading of a store may take before the store counts as unreadable.
    pub const STORE_TIMEOUT: Duration = Duration::from_secs(3);
}

/// The sources and destinations that are failing according to the history.
#[derive(Default)]
pub struct CurrentFailures {
    /// The sources whose latest delivery was rejected.
    pub sources: Vec<EndpointHealth>,
    /// The destinations whose latest attempt failed, and for which events still wait.
    pub destinations: Vec<EndpointHealth>,
    /// Whether more sources have failed than have been read.
    pub has_more_sources: bool,
    /// Whether more destinations have failed than have been read.
    pub has_more_destinations: bool,
}

/// Selects the problems of sources, or those of destinations without their parked keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ProblemSubject {
    /// The problems of sources.
    Sources,
    /// The problems of destinations.
    Destinations,
}

/// `unreadable`: a store cannot be read, or has too much to read, so the list is incomplete. `gateway`: the process has a
/// problem with a backend, a disk or the control store. `queue`: the queue is deep, is not being read, or has dead letters.
/// `backlog`: events wait for a destination that is not failing as a whole. `limit`: a tenant has used 80% of a limit or more.
/// Further kinds may be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(
    missing_docs,
    reason = "OpenAPI shows only the description of the type"
)]
pub enum ProblemKind {
    Unreadable,
    Gateway,
    Queue,
    DestinationUnavailable,
    DestinationFailing,
    DestinationRateLimited,
    DestinationPaused,
    Backlog,
    Parked,
    SourceUnavailable,
    SourceRejecting,
    SourceUnrouted,
    SourceSilent,
    Spill,
    Recovery,
    Limit,
    TenantPaused,
    TenantDisabled,
}

/// Something that keeps events from arriving.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ListedProblem {
    /// The kind of problem.
    pub kind: ProblemKind,
    /// Missing if the problem concerns the gateway or a global destination.
    pub tenant: Option<String>,
    /// The name of the source. Another tenant's shared source is `OWNER/SOURCE`.
    pub source: Option<String>,
    /// The destination's full name. A tenant token sees all global destinations as `TENANT/(global)`.
    pub destination: Option<String>,
    /// The parked key.
    pub key: Option<String>,
    /// The percent-encoded ordering key of the parked key's first event.
    pub subject: Option<String>,
    /// The description of the problem.
    pub message: String,
    /// The latest error. It may contain text from another system.
    pub error: Option<String>,
    /// Advice on how to fix it.
    pub hint: Option<String>,
    /// The number of affected events, if it is known. For rejections, it counts the deliveries to this gateway.
    pub events: Option<u64>,
    /// The start of the problem, if it is known.
    pub since: Option<Timestamp>,
}

impl ListedProblem {
    /// Creates a problem that concerns no object. A last line that starts with `hint: ` becomes the hint.
    pub fn new(kind: ProblemKind, text: &str) -> Self {
        let (message, hint) = text.rsplit_once("\nhint: ").unzip();
        Self {
            kind,
            tenant: None,
            source: None,
            destination: None,
            key: None,
            subject: None,
            message: message.unwrap_or(text).to_owned(),
            error: None,
            hint: hint.map(str::to_owned),
            events: None,
            since: None,
        }
    }

    /// Returns the full name of the key, the destination, the source or the tenant that has the problem.
    pub fn object_name(&self) -> Option<String> {
        let source = || match (self.tenant.as_ref()?, self.source.as_ref()?) {
            (tenant, shared) if shared.contains('/') => Some(format!("{tenant} at {shared}")),
            (tenant, source) => Some(format!("{tenant}/{source}")),
        };
        let name = self.key.clone().or_else(|| self.destination.clone());
        name.or_else(source).or_else(|| self.tenant.clone())
    }
}

/// The problems of one kind that exceed the limit of a list.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct OmittedProblems {
    /// Their kind.
    pub kind: ProblemKind,
    /// Their number.
    pub problems: u64,
    /// The number of events that they are known to affect.
    pub events: u64,
    /// False if there may be more than have been counted.
    pub is_exact: bool,
}

/// The current problems. There are none only if both `items` and `omitted` are empty.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ProblemList {
    /// The problems by kind. Within a kind, those with the most events are first. Parked keys are chosen from the first
    /// `limit` by name, or the first 100 if `limit` is lower.
    pub items: Vec<ListedProblem>,
    /// The problems that are not in `items`.
    pub omitted: Vec<OmittedProblems>,
}

impl TenantConfig {
    /// Returns the tenant's routes.
    pub fn routes(&self) -> Vec<RouteSettings> {
        // The section was made from these types.
        Vec::deserialize(&self.section["routes"]).unwrap_or_default()
    }
}
