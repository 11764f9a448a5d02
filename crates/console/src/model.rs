//! The parts of the API's responses that pages use. The OpenAPI document describes the fields.

use std::collections::BTreeMap;

use hookgate_control::{Finding, Timestamp};
use serde::Deserialize;
use serde::de::IgnoredAny;

#[derive(Deserialize)]
pub(crate) struct List<T> {
    pub items: Vec<T>,
    pub next: Option<String>,
    #[serde(default)]
    pub gaps: Vec<Gap>,
    #[serde(default)]
    pub warnings: Vec<Finding>,
}

#[derive(Deserialize)]
pub(crate) struct Gap {
    pub start: Timestamp,
    pub end: Timestamp,
}

#[derive(Deserialize)]
pub(crate) struct Tenant {
    pub name: String,
    pub state: String,
    pub managed_by: String,
    pub updated_at: Option<Timestamp>,
}

/// A source, a destination or a route.
#[derive(Deserialize)]
pub(crate) struct TenantObject<S = ObjectSettings> {
    pub name: String,
    pub url: Option<String>,
    pub managed_by: String,
    pub settings: S,
    pub warnings: Vec<Finding>,
}

#[derive(Deserialize)]
pub(crate) struct ObjectSettings {
    pub plugin: Option<String>,
    pub url: Option<String>,
    /// A string or a list, like `kind`.
    #[serde(default)]
    pub source: serde_json::Value,
    #[serde(default, rename = "type")]
    pub kind: serde_json::Value,
    #[serde(default)]
    pub to: Vec<String>,
    pub when: Option<String>,
    pub queue: Option<String>,
    pub kafka: Option<KafkaSettings>,
    pub transform: Option<String>,
    pub template: Option<IgnoredAny>,
    pub refetch: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct KafkaSettings {
    pub brokers: Vec<String>,
    pub topic: String,
}

#[derive(Deserialize)]
pub(crate) struct SourceSettings {
    #[serde(default)]
    pub plugin: String,
    #[serde(default)]
    pub secrets: BTreeMap<String, Vec<SecretValue>>,
}

#[derive(Deserialize)]
pub(crate) struct SecretValue {
    pub reference: Option<String>,
    pub expires_at: Option<Timestamp>,
}

#[derive(Deserialize)]
pub(crate) struct Provider {
    pub name: String,
    pub documentation: String,
    pub notes: Vec<String>,
    pub secrets: Vec<ProviderField>,
    pub options: Vec<ProviderField>,
    pub key_hosts: Vec<String>,
    pub needs_public_url: bool,
    pub has_signed_handshake: bool,
}

/// A secret or an option of a provider.
#[derive(Deserialize)]
pub(crate) struct ProviderField {
    pub name: String,
    pub kind: Option<String>,
    pub required: bool,
    pub default: Option<String>,
    pub description: String,
}

#[derive(Deserialize)]
pub(crate) struct Plugin {
    pub name: String,
    pub versions: Vec<PluginVersion>,
    pub warnings: Vec<Finding>,
}

#[derive(Deserialize)]
pub(crate) struct PluginVersion {
    pub digest: String,
    pub version: String,
    pub base: Option<String>,
    pub size: u64,
    pub uploaded_at: Timestamp,
}

#[derive(Deserialize)]
pub(crate) struct DestinationStatus {
    pub backlog_events: u64,
    pub paused_since: Option<Timestamp>,
}

#[derive(Deserialize)]
pub(crate) struct Activity {
    pub total: Counts,
    pub steps: Vec<Counts>,
    pub gaps: Vec<Gap>,
}

#[derive(Deserialize)]
pub(crate) struct Counts {
    pub start: Timestamp,
    pub accepted: u64,
    pub duplicate: u64,
    pub rejected: u64,
    pub delivered: u64,
    pub failed: u64,
    pub latency_p50_ms: Option<u64>,
    pub latency_p95_ms: Option<u64>,
}

#[derive(Deserialize)]
pub(crate) struct Queue {
    pub depth: Option<u64>,
    pub low_water: u64,
    pub high_water: u64,
    pub pressure: String,
    pub disk_problem: Option<String>,
    pub spilled_events: Option<u64>,
    pub spilled_seconds: Option<u64>,
}

#[derive(Deserialize)]
pub(crate) struct Health {
    pub sources: Vec<LatestResults>,
    pub destinations: Vec<LatestResults>,
}

#[derive(Clone, Default, Deserialize)]
pub(crate) struct LatestResults {
    pub tenant: Option<String>,
    pub name: String,
    pub failing: bool,
    pub circuit_open: bool,
    pub succeeded_at: Option<Timestamp>,
    pub failed_at: Option<Timestamp>,
    pub cause: Option<String>,
    pub status: Option<u16>,
    pub delivery: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct Backlog {
    pub tenant: Option<String>,
    pub name: String,
    pub events: u64,
    pub paused_since: Option<Timestamp>,
}

#[derive(Deserialize)]
pub(crate) struct Event {
    pub delivery: String,
    pub received_at: Timestamp,
    pub tenant: String,
    pub source: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub id: String,
    pub provider_id: String,
    pub key: Option<String>,
    pub group: String,
    pub idempotency_key: String,
    pub body_bytes: u64,
    pub state: Option<String>,
    pub destinations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
pub(crate) struct Timeline {
    pub tenant: String,
    pub source: String,
    pub event: Option<Event>,
    pub request: Option<StoredRequest>,
    pub entries: Vec<TimelineEntry>,
    pub gaps: Vec<Gap>,
}

#[derive(Deserialize)]
pub(crate) struct StoredRequest {
    pub line: String,
    pub headers: Vec<String>,
    pub flags: Vec<String>,
    body: Option<String>,
    body_base64: Option<String>,
}

impl StoredRequest {
    pub fn take_body(&mut self) -> Vec<u8> {
        let decode = || {
            data_encoding::BASE64
                .decode(self.body_base64.take()?.as_bytes())
                .ok()
        };
        self.body
            .take()
            .map(String::into_bytes)
            .or_else(decode)
            .unwrap_or_default()
    }
}

#[derive(Deserialize)]
pub(crate) struct TimelineEntry {
    pub at: Timestamp,
    pub kind: String,
    pub destination: Option<String>,
    pub replay: Option<u64>,
    pub status: Option<u16>,
    pub latency_ms: Option<f64>,
    pub sender: Option<String>,
    pub detail: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct Rejection {
    pub delivery: String,
    pub received_at: Timestamp,
    pub tenant: String,
    pub source: String,
    pub status: u16,
    pub kind: String,
    pub reason: Option<String>,
    pub hint: Option<String>,
    pub sender: Option<String>,
    pub diagnosis: BTreeMap<String, String>,
}

#[derive(Deserialize)]
pub(crate) struct ParkedKey {
    pub key: String,
    pub tenant: String,
    pub source: String,
    pub retrying: bool,
    pub since: Timestamp,
    pub count: u64,
    pub events: Vec<ParkedEvent>,
    #[serde(default)]
    pub skipped_items: Vec<IgnoredAny>,
}

#[derive(Deserialize)]
pub(crate) struct ParkedEvent {
    pub id: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub destination: Option<String>,
    pub error: Option<String>,
    pub attempts: Option<u32>,
}

#[derive(Deserialize)]
pub(crate) struct TestResult {
    pub delivered: bool,
    pub latency_ms: u64,
    pub error: Option<String>,
    pub hint: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct ReplayPreview {
    pub events: u64,
    pub without_body: u64,
    pub is_complete: bool,
    pub gaps: Vec<Gap>,
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
    #[serde(default)]
    pub warnings: Vec<Finding>,
}

#[derive(Deserialize)]
pub(crate) struct Replay {
    pub id: u64,
    pub state: String,
    pub created_at: Timestamp,
    pub created_by: String,
    pub reason: String,
    pub filter: BTreeMap<String, Option<String>>,
    pub to: Option<String>,
    pub new_key: bool,
    pub total: u64,
    pub counts: BTreeMap<String, u64>,
    pub waiting_for: Vec<String>,
    pub failures: Option<Vec<ReplayFailure>>,
}

#[derive(Deserialize)]
pub(crate) struct ReplayFailure {
    pub destination: String,
    pub event: Event,
    pub attempt: Option<TimelineEntry>,
}
