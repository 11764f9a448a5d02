//! The interface to the parking store and the destinations. A tenant's destination is named `TENANT/NAME`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use hookgate_config::problem::Problem;
use hookgate_config::schema::Limits;
use hookgate_config::schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::preview::{EventPreview, PreviewInput};
use crate::host::usage::Usage;
use crate::model::document::TenantConfig;

/// The reason why an operation on destinations or parked keys failed.
#[derive(Debug, Clone)]
pub enum WorkerError {
    /// This process can never do it. The message is for the client.
    Unsupported(&'static str),
    /// The parking store failed. The message is for the log.
    Store(String),
}

/// The program that delivers events. The caller has authorized each operation.
#[async_trait]
pub trait WorkerAccess {
    /// Returns a destination's pause and backlog.
    async fn destination_status(&self, name: &str) -> Result<DestinationStatus, WorkerError>;

    /// Returns why an event waits at each of its destinations, according to the parking store alone. A destination at which
    /// the event itself is parked is omitted.
    async fn wait_reasons(&self, event: &WaitingEvent) -> Result<Vec<Wait>, WorkerError>;

    /// Returns the destinations that are paused or have a backlog.
    async fn backlogs(&self) -> Result<BTreeMap<String, BacklogStatus>, WorkerError>;

    /// Returns the number of a tenant's waiting events by destination, without the parked ones.
    async fn tenant_backlogs(&self, tenant: &str) -> Result<BTreeMap<String, u64>, WorkerError>;

    /// Returns the destinations at which a change to a tenant's routes may park waiting events. This method blocks.
    fn destinations_losing_routes(
        &self,
        before: &TenantConfig,
        after: &TenantConfig,
    ) -> BTreeSet<String>;

    /// Compares a tenant's routes with its sources, without loading a plugin or a secret. This method blocks.
    fn route_coverage(&self, tenant: &TenantConfig) -> RouteCoverage;

    /// Returns the latest reading of the queue's depth.
    fn queue(&self) -> QueueStatus;

    /// Returns the latest measurement of a tenant's usage, without the history. `limits` has the tenant's own limits.
    fn usage(&self, tenant: &str, limits: serde_json::Value) -> Usage;

    /// Returns the limits that apply where a tenant has none.
    fn default_limits(&self) -> Limits {
        Limits::default()
    }

    /// Pauses or resumes a destination for all workers.
    async fn set_paused(&self, name: &str, is_paused: bool) -> Result<(), WorkerError>;

    /// Pauses a destination so that a tenant token cannot resume it.
    async fn pause_as_admin(&self, name: &str) -> Result<(), WorkerError>;

    /// Returns what the parking store has under the name of a tenant that does not exist.
    async fn parking_remains(&self, tenant: &str) -> Result<ParkingRemains, WorkerError>;

    /// Sends a sample event to a destination of `tenant`, or else of the configuration file.
    async fn test_destination(
        &self,
        name: &str,
        tenant: Option<TenantConfig>,
    ) -> Result<TestResult, WorkerError>;

    /// Routes an event and builds its requests, without sending any. The error is a message for the client.
    async fn preview(&self, input: PreviewInput) -> Result<EventPreview, String>;

    /// Lists or changes one page of a tenant's parked keys.
    async fn run_parked_request(&self, request: ParkedRequest) -> Result<ParkedPage, WorkerError>;

    /// Returns the newest changes to parked keys, as `hookgate parked audit --json` prints them.
    async fn parked_audit(&self, limit: usize) -> Result<Vec<serde_json::Value>, WorkerError>;
}

/// The result of [`WorkerAccess::parking_remains`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParkingRemains {
    /// There are no events and no pauses.
    Nothing,
    /// There are events or pauses, of either kind of tenant.
    OfAnyTenant,
    /// There is a waiting or parked event that arrived while the configuration file defined the tenant, or a backlog that
    /// cannot be read in time.
    OfFileTenant,
}

/// The depth of the queue, and the marks from which it limits new events.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct QueueStatus {
    /// The number of messages. Missing if it has not been read recently.
    pub depth: Option<u64>,
    /// The depth from which each tenant is limited to its fair share.
    pub low_water: u64,
    /// The depth from which new events get 429.
    pub high_water: u64,
    /// `open`, `shared` or `full`. This also reflects the gateway's own load.
    pub pressure: String,
    /// Set while this gateway rejects events because a disk is full.
    pub disk_problem: Option<String>,
    /// The number of events that wait in the spill. Missing without a payload store.
    pub spilled_events: Option<u64>,
    /// How long the oldest of them has waited.
    pub spilled_seconds: Option<u64>,
}

/// The state of a destination, which all workers share.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct DestinationStatus {
    /// Whether an operator or a 410 response has paused the destination.
    pub paused: bool,
    /// True if an admin has paused it, so that a tenant token cannot resume it. Otherwise missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused_by_admin: bool,
    /// The start of the pause.
    pub paused_since: Option<Timestamp>,
    /// The number of events that wait in its backlog, without the parked ones.
    pub backlog_events: u64,
    /// The time since which the oldest of them has waited.
    pub backlog_since: Option<Timestamp>,
    /// The earliest time of the next attempt from the backlog. Missing during a pause, and if an event is due already.
    pub next_attempt: Option<Timestamp>,
}

/// A destination's pause, and the events that wait for it.
#[derive(Debug, Clone, Default)]
pub struct BacklogStatus {
    /// The start of the pause.
    pub paused_since: Option<Timestamp>,
    /// The number of events of each tenant that has any, without the parked ones.
    pub events_by_tenant: BTreeMap<String, u64>,
}

impl BacklogStatus {
    /// Returns the number of events of one tenant, or of all.
    pub(crate) fn events(&self, tenant: Option<&str>) -> u64 {
        match tenant {
            Some(tenant) => self.events_by_tenant.get(tenant).copied().unwrap_or(0),
            None => self.events_by_tenant.values().sum(),
        }
    }
}

/// An event that has yet to be delivered.
#[derive(Debug, Clone)]
pub struct WaitingEvent {
    /// The tenant's name.
    pub tenant: String,
    /// The message group.
    pub group: String,
    /// The key that all copies of the event share.
    pub idempotency_key: String,
    /// The destinations for which it waits, or `None` if it has not been routed.
    pub destinations: Vec<Option<String>>,
}

/// The reason why an event waits for a destination.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Wait {
    /// Missing if the event has not been routed. The events of a paused tenant wait in `TENANT/(held)`.
    pub destination: Option<String>,
    /// The reason.
    pub reason: WaitReason,
    /// The earliest time of the next attempt for the event's key, if one is scheduled.
    pub until: Option<Timestamp>,
}

/// `queued`: the event has not left the queue. `tenant-paused` and `destination-paused`: it waits to be resumed.
/// `behind-parked` and `behind-earlier`: another event of its key is first. `in-flight`: a worker is attempting it. `retry`:
/// its last attempt failed. `circuit-open` and `rate-limited`: the destination's latest attempt left its circuit open, or got
/// 429. `backlog`: it waits for its turn within the destination's limits. `unknown`: the parking store cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(
    missing_docs,
    reason = "OpenAPI shows only the description of the type"
)]
pub enum WaitReason {
    Queued,
    TenantPaused,
    DestinationPaused,
    BehindParked,
    BehindEarlier,
    InFlight,
    Retry,
    CircuitOpen,
    RateLimited,
    Backlog,
    Unknown,
}

/// The result of sending a sample event.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct TestResult {
    /// Whether the destination accepted the event.
    pub delivered: bool,
    /// The HTTP status, if there was a response.
    pub status: Option<u16>,
    /// The duration of the attempt.
    pub latency_ms: u64,
    /// The step that failed, and its error.
    pub error: Option<String>,
    /// Advice on how to fix it.
    pub hint: Option<String>,
}

/// A change to parked keys. `retry` delivers a key's events in order, and `stop` ends a retry. `skip` removes the event that
/// failed and retries the others, and `drop` removes all of them. If one item of a split event has failed, `skip` removes
/// only that item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[expect(
    missing_docs,
    reason = "OpenAPI shows only the description of the type"
)]
pub enum ParkedAction {
    Retry,
    Stop,
    Skip,
    Drop,
}

/// Reads the settings of the named tenant, which are `None` unless the API defines it. It blocks.
pub type TenantLookup =
    Arc<dyn Fn(&str) -> Result<Option<TenantConfig>, WorkerError> + Send + Sync>;

/// Selects a tenant's parked keys, and may change them.
#[derive(Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct ParkedRequest {
    /// The tenant's name, or nothing for all tenants.
    pub tenant: String,
    /// Selects only the events that are parked for one of these destinations alone. The empty name adds the keys that
    /// are parked for all destinations because they lack a route.
    pub destinations: Option<Vec<String>>,
    /// Selects only this key.
    pub key: Option<String>,
    /// A selector of sources. Without a tenant, it must include the owner.
    pub source: Option<String>,
    /// A pattern for the type of a key's first event.
    pub kind: Option<String>,
    /// The earliest time at which a key was parked.
    pub since: Option<u64>,
    /// The time before which a key was parked.
    pub until: Option<u64>,
    /// Selects only the event with this `ce-id`.
    pub id: Option<String>,
    /// The `next` of the previous page.
    pub after: Option<String>,
    /// The maximum number of keys.
    pub limit: usize,
    /// The maximum number of events to return for each key.
    pub events: usize,
    /// Whether events have their stored records instead of their bodies.
    pub has_records: bool,
    /// Whether `skip` removes all unsent items of a split event.
    pub skips_whole_event: bool,
    /// Whether `rate` applies to all keys of a retry together.
    pub is_total_rate: bool,
    /// The change to make, if any.
    pub action: Option<ParkedAction>,
    /// Whether the change is only reported.
    pub is_dry_run: bool,
    /// The maximum number of events per second and key during a retry, or 0 for no limit.
    pub rate: u32,
    /// The author of the change, for the audit record.
    pub actor: String,
    /// The reason for the change, for the audit record.
    pub reason: String,
    /// Selects only the keys whose [`ParkedKey::target`] is still one of these.
    pub confirmed: Option<BTreeSet<String>>,
    /// If set, the dry run of a retry or a skip fills in [`ParkedKey::rerouting`].
    pub tenants: Option<TenantLookup>,
}

/// One page of parked keys. A page can be empty although more follow.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct ParkedPage {
    /// The keys, as they were before any change.
    pub items: Vec<ParkedKey>,
    /// The keys that `skip` has not changed, because their first event had not failed or had another id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spared: Vec<ParkedKey>,
    /// The value of `after` for the next page, if there is one.
    pub next: Option<String>,
}

/// An ordering key whose events wait for a person.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ParkedKey {
    /// The message group.
    pub key: String,
    /// Whether the key is being retried.
    pub retrying: bool,
    /// The time at which the key was parked.
    pub since: Timestamp,
    /// The number of its events. An event counts once for each destination.
    pub count: u64,
    /// The tenant's name.
    pub tenant: String,
    /// The name of the source.
    pub source: String,
    /// The position of its first event in the queue.
    #[serde(default)]
    pub sequence: String,
    /// The first event's `ce-subject`, which is the percent-encoded ordering key.
    pub subject: Option<String>,
    /// The destinations for which the key is parked alone.
    #[serde(default)]
    pub destinations: Vec<String>,
    /// Identifies the events on which the request's action acts.
    #[serde(skip)]
    pub target: String,
    /// Its first events, in order. Only a request for one key returns more than one, or their bodies.
    pub events: Vec<ParkedEvent>,
    /// The items that `skip` has removed from the first event. Their destinations still get its other items.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped_items: Vec<SkippedItem>,
    /// Beside `skipped_items`, the destinations at which the event had failed as a whole, and was removed as a whole.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped_whole_at: Vec<String>,
    /// In a retry or a skip that is a dry run or names a plan, the events that the current routes drop or move, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rerouting: Option<Rerouting>,
}

/// The effect of the current routes on the events of a key that is retried.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Rerouting {
    /// The events that are dropped or moved.
    pub events: Vec<ReroutedEvents>,
    /// The number of further events that may be: those after the first 1,000 at a destination, and large ones whose filter reads the body.
    pub unexamined: u64,
}

/// Events of one type that are dropped or moved together.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ReroutedEvents {
    /// The type of the events.
    #[serde(rename = "type")]
    pub kind: String,
    /// The destination that they leave. It is missing if they have never been routed.
    pub from: Option<String>,
    /// The destinations that get them instead. It is missing if they are dropped. A tenant token sees a global one as `TENANT/(global)`.
    pub to: Option<Vec<String>>,
    /// Their number.
    pub count: u64,
    /// The `ce-id` of the first one.
    pub first: String,
}

/// One item of an event that a transform has split.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct SkippedItem {
    /// The destination at which the item failed.
    pub destination: String,
    /// The item's number, starting at 1.
    pub number: usize,
    /// The number of items of the event.
    pub count: usize,
}

/// An event of a parked key.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct ParkedEvent {
    /// The `ce-id`.
    pub id: String,
    /// The event type.
    #[serde(rename = "type")]
    pub kind: String,
    /// The destination at which the event failed.
    pub destination: Option<String>,
    /// The error of the last attempt. An event without one only waits for an earlier event.
    pub error: Option<String>,
    /// The number of attempts.
    pub attempts: Option<u32>,
    /// The body, if it is UTF-8.
    pub body: Option<String>,
    /// Any other body.
    pub body_base64: Option<String>,
    /// The size in bytes of a body that is in the payload store, and therefore not included.
    pub large_body_bytes: Option<usize>,
    /// With `records=true`, instead of the body: the event as `hookgate parked show --json` prints it. A tenant token does not
    /// get the record of a large event, which names the payload store.
    #[schema(value_type = Option<Object>)]
    pub record: Option<serde_json::Value>,
}

/// The result of [`WorkerAccess::route_coverage`].
#[derive(Default)]
pub struct RouteCoverage {
    /// Whether `worker.unmatched` is `skip`.
    pub skips_by_default: bool,
    /// The names of the sources that have no route.
    pub unrouted: BTreeSet<String>,
    /// One for each source at which an event of an unrouted type would park its key.
    pub warnings: Vec<Problem>,
}
