//! Tenants as data: the control store, the management API that changes it, and the thread that applies its changes.
//!
//! ```text
//!  client ──> api ──> operations ──> store <── follower ──> Host::apply
//!                         │                       │
//!                   Host::validate            snapshot
//! ```
//!
//! A tenant is the unit of change. Its sources, destinations, routes, limits and secrets are one encrypted document with
//! one version, so the cost of a change does not depend on the number of tenants. This crate does not interpret the
//! settings. It converts them to a `[tenants.NAME]` section, which the [`Host`] validates and runs like that of a file.
//!
//! | Module | Responsibility |
//! |---|---|
//! | `api` | The HTTP routes, authentication and the OpenAPI document |
//! | `access`, `sso` | Roles, the rule for each route, and the users of a single sign-on proxy |
//! | `operations` | Reads and changes, with their preconditions and audit records, and a tenant's view of the history |
//! | `follower` | Keeps this process up to date with the store |
//! | `identity` | Recognizes a missing, emptied or foreign store |
//! | `store` | The tables, in SQLite or PostgreSQL |
//! | `model` | A tenant's stored document. `hookgate_config::schema` declares the settings in it |
//! | `host` | The interface to the program that runs the tenants, their plugins and their deliveries |
//! | `keys`, `time`, `metrics`, `error`, `problem` | Encryption, timestamps, metrics, and errors for operators and for clients |

mod access;
mod api;
mod error;
mod finding;
mod follower;
mod host;
mod identity;
mod keys;
mod model;
mod operations;
mod problem;
mod sso;
mod store;
#[cfg(test)]
mod tests;
mod time;

pub use access::{Actor, Role};
pub use api::status::{Backlog, BacklogList};
pub use api::trials::{Trial, TriedEvent};
pub use api::{
    Api, ApiBody, EMPTY_PLAN, MAX_VALIDATED_CHANGES, PLAN_HEADER, SignIn, WARNINGS_HEADER, openapi,
};
pub use error::{ControlError, ControlLoss};
pub use follower::{Deletion, Follower};
pub use hookgate_config::schema::api::Timestamp;
pub use hookgate_sql::Location;
pub use host::ingest::{
    EventClaim, IngestHost, SilentSource, TestDelivery, TestEvent, TestEventError,
};
pub use host::plugins::{PluginHost, StagedPlugin};
pub use host::preview::{
    DestinationPreview, EventPreview, PreviewInput, RequestPreview, RoutePreview,
};
pub use host::problems::{
    CurrentFailures, ListedProblem, OmittedProblems, ProblemHost, ProblemKind, ProblemList,
    ProblemRequest, ProblemSubject,
};
pub use host::recovery::{
    RecoveryCounts, RecoveryHost, RecoveryHostError, RecoveryProblem, RecoveryRun, RecoveryStatus,
    WebhookComparison,
};
pub use host::usage::{HistoryUsage, LimitUsage, LimitWarning, Usage};
pub use host::worker::{
    BacklogStatus, DestinationStatus, ParkedAction, ParkedEvent, ParkedKey, ParkedPage,
    ParkedRequest, ParkingRemains, QueueStatus, ReroutedEvents, Rerouting, RouteCoverage,
    SkippedItem, TenantLookup, TestResult, Wait, WaitReason, WaitingEvent, WorkerAccess,
    WorkerError,
};
pub use host::{
    ControlSettings, Host, Provider, ProviderOption, ProviderSecret, QueueChoices, SingleSignOn,
    TenantChange, Validation,
};
pub use identity::{ExpectedStore, ReplacementStore};
pub use keys::{EncryptionKey, Keyring, TokenDigest};
pub use model::brand::{Brand, Logo};
pub use model::document::{SkippedObjects, TenantConfig, TenantDocument};
pub use model::former_accounts::FormerAccounts;
pub use model::state::TenantState;
pub use operations::accounts::{Account, EarlierEvents, UnboundAccount};
pub use operations::activity::{Activity, ActivityCounts, Health, LatestResults};
pub use operations::call::ManagedBy;
pub use operations::event_filter::EventFilter;
pub use operations::events::{
    Event, EventMessage, EventState, StoredMessage, StoredRequest, Timeline, TimelineEntry,
    TimelineList,
};
pub use operations::gaps::{Gap, GapList};
pub use operations::plugins::Plugin;
pub use operations::queue::{QueueMove, QueueSettings, TenantQueue};
pub use operations::rejections::{RejectedDelivery, RejectedRequest};
pub use operations::replays::{Replay, ReplayFailure, ReplayPreview};
pub use operations::routing::{RoutingSettings, TenantRouting};
pub use operations::search::TextScan;
pub use operations::sessions::Session;
pub use operations::silence::EventGaps;
pub use operations::tenants::Tenant;
pub use problem::{Finding, ProblemDetails};
pub use store::accounts::account_key;
pub use store::audit::{AuditRecord, CommandRecord};
pub use store::parking_records::ParkingRecord;
pub use store::plugins::PluginVersion;
pub use store::{ControlStore, back_up};

/// The target of this crate's log lines, which the manual names.
const LOG_TARGET: &str = "hookgate_control";

/// The name of a gateway's snapshot in `api.path`.
pub const SNAPSHOT_FILE: &str = "snapshot.sqlite";

/// The name of a worker's snapshot. Both roles may run in one directory.
pub const WORKER_SNAPSHOT_FILE: &str = "worker-snapshot.sqlite";
