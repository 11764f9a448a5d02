//! The content of notifications, and their conversion to events.

use std::time::{Duration, UNIX_EPOCH};

use hookgate_interfaces::history::Step;
use hookgate_interfaces::payloads::sha256_hex;
use hookgate_message::{Message, attribute};
use hookgate_policy::event::{Event, synthetic_context};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::routing::route::SYSTEM_NAME;

/// The occasion of a notification.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NotificationKind {
    /// A destination keeps failing.
    #[default]
    Failing,
    /// A destination works again.
    Recovered,
    /// A key was parked.
    Parked,
    /// A source keeps rejecting deliveries.
    Rejecting,
    /// A tenant has used most of a limit.
    Approaching,
    /// A source has accepted no event for its `expect_every`.
    Silent,
    /// A silent source has accepted an event.
    Resumed,
}

impl NotificationKind {
    /// The event types of all kinds, in order.
    pub const TYPES: [&str; 7] = [
        "hookgate.destination.failing",
        "hookgate.destination.recovered",
        "hookgate.key.parked",
        "hookgate.source.rejecting",
        "hookgate.limit.approaching",
        "hookgate.source.silent",
        "hookgate.source.recovered",
    ];

    pub(crate) fn name(self) -> &'static str {
        Self::TYPES[self as usize]
    }
}

/// How much of a limit a tenant has used.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ReportedUsage {
    /// The limit's name.
    pub limit: String,
    /// The number of events or bytes in use.
    pub used: u64,
    /// The number from which new events are rejected.
    pub max: u64,
}

/// Text that does not apply is empty. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Notification {
    pub kind: NotificationKind,
    /// The tenant that may subscribe to it, or [`SYSTEM_NAME`].
    pub owner: String,
    /// The start of the incident.
    pub since: u64,
    /// The time of the failure or the delivery that is reported.
    pub at: u64,
    pub tenant: String,
    pub destination: String,
    pub source: String,
    pub key: String,
    pub event_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage: Option<ReportedUsage>,
    pub error: String,
    /// Whether a silence has ended because its source is no longer watched.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_unwatched: bool,
}

fn rfc3339(time: u64) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(time)).to_string()
}

impl Notification {
    fn summary(&self) -> String {
        let Self {
            tenant,
            destination,
            source,
            key,
            ..
        } = self;
        match self.kind {
            NotificationKind::Failing => format!("The destination {destination} is failing."),
            NotificationKind::Recovered => format!("The destination {destination} has recovered."),
            NotificationKind::Parked if destination.is_empty() => {
                format!("The key {key} is parked for all destinations.")
            }
            NotificationKind::Parked => {
                format!("The key {key} is parked for the destination {destination}.")
            }
            NotificationKind::Approaching => {
                let ReportedUsage { limit, used, max } = self.usage.clone().unwrap_or_default();
                let percent = used.saturating_mul(100) / max.max(1);
                format!("The tenant {tenant} has used {percent}% of its limit {limit}.")
            }
            NotificationKind::Silent => {
                let since_text = rfc3339(self.since);
                format!("The source {tenant}/{source} has accepted no event since {since_text}.")
            }
            NotificationKind::Resumed if self.is_unwatched => {
                format!("The silent source {tenant}/{source} is no longer watched.")
            }
            NotificationKind::Resumed => {
                format!("The source {tenant}/{source} accepts events again.")
            }
            NotificationKind::Rejecting => {
                format!("The source {tenant}/{source} is rejecting deliveries.")
            }
        }
    }

    /// Returns the event, which is the same on every worker. `tenant_version` is that of a tenant of the management API.
    pub fn event(&self, tenant_version: Option<u64>) -> Event {
        let digest =
            |value: serde_json::Value| sha256_hex(value.to_string().as_bytes())[..32].to_owned();
        let kind = self.kind.name();
        let incident_id = digest(json!([
            self.since,
            self.tenant,
            self.destination,
            self.source,
            self.usage.as_ref().map_or(&self.key, |usage| &usage.limit)
        ]));
        let id = format!(
            "{incident_id}-{}",
            kind.rsplit('.').next().unwrap_or_default()
        );
        // A stored error may quote credentials.
        let error = String::from(Step::mask(&self.error));
        let fields = [
            ("type", kind),
            ("incident", &incident_id),
            ("summary", &self.summary()),
            ("since", &rfc3339(self.since)),
            ("tenant", &self.tenant),
            ("destination", &self.destination),
            ("source", &self.source),
            ("key", &self.key),
            ("event_id", &self.event_id),
            ("error", &error),
        ];
        let mut body: serde_json::Value = fields
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .collect();
        if let Some(usage) = &self.usage {
            body["limit"] = usage.limit.as_str().into();
            body["used"] = usage.used.into();
            body["max"] = usage.max.into();
        }
        let mut context = json!(synthetic_context("hookgate", &id, self.at));
        if let Some(version) = tenant_version {
            context["tenant_version"] = version.into();
        }
        // A recovery follows its failure, and neither waits behind the notifications of many parked keys.
        let subject = digest(json!([
            self.destination,
            self.source,
            self.kind == NotificationKind::Parked
        ]));
        let attributes = [
            (attribute::SPECVERSION, "1.0".to_owned()),
            (attribute::ID, id.clone()),
            (attribute::SOURCE, format!("/{}/{SYSTEM_NAME}", self.owner)),
            (attribute::TYPE, kind.to_owned()),
            (attribute::TIME, rfc3339(self.at)),
            (attribute::SUBJECT, subject.clone()),
            (attribute::CONTENT_TYPE, "application/json".to_owned()),
            (attribute::HOOKGATE, context.to_string()),
        ];
        let message = Message {
            deduplication_id: id,
            group_id: format!("{}.{SYSTEM_NAME}.{subject}", self.owner),
            attributes: attributes.map(|(name, value)| (name.into(), value)).into(),
            body: bytes::Bytes::new(),
        };
        Event::new(message, body.to_string(), &self.at.to_string(), 1)
    }
}
