//! Records accepted events and duplicates in the history. Rejections are recorded by the reject log.

use hookgate_history::{DeliveryRecord, EventRecord};
use hookgate_plugin_host::json::{self, JsonValue};
use hookgate_process::log::LogContext;
use uuid::Uuid;

use super::{Gateway, PendingEvent};
use crate::backend::Backend;
use crate::delivery::{Delivery, Message, Verification, redact};
use crate::tenants::Source;

impl<B: Backend> Gateway<B> {
    /// Returns the values of the source's `search` pointers. Objects, arrays and null cannot be searched for.
    pub(super) fn search_fields(
        &self,
        source: &Source,
        delivery: &Delivery,
        verified: &Verification,
    ) -> Vec<(String, String)> {
        let pointers = &source.policy.history.fields;
        if pointers.is_empty() || !self.history.is_enabled() {
            return Vec::new();
        }
        let body = redact::body(
            verified.decoded.as_ref().unwrap_or(&delivery.body),
            &verified.tokens,
        );
        let values = pointers.iter().zip(json::lookup(&body, pointers));
        let fields = values.filter_map(|(pointer, value)| match value.ok()?? {
            JsonValue::Text(text) | JsonValue::Number(text) => Some((pointer.clone(), text)),
            JsonValue::Boolean(truth) => Some((pointer.clone(), truth.to_string())),
            JsonValue::Null | JsonValue::Raw(_) => None,
        });
        fields.collect()
    }

    /// Records an event whose message is in the queue.
    pub(super) fn record_queued(&self, work: &PendingEvent, message: Message) {
        if work.prepared.is_some() && message.object().is_some() {
            self.telemetry.payloads.large_events.inc();
        }
        if self.history.is_enabled() {
            self.history.event(EventRecord {
                message,
                queued_at: self.clock.wall_ms(),
                fields: work.search_fields.clone(),
            });
        }
    }

    /// Records a delivery of an event that was accepted earlier. `id` is the event's `ce-id`.
    pub(super) fn record_duplicate(&self, source: &Source, delivery: Uuid, id: &str) {
        if self.history.samples_duplicate(source.names(), id) {
            let source = format!("{}/{}", source.tenant, source.name);
            self.history.delivery(DeliveryRecord {
                delivery,
                source,
                id: id.to_owned(),
                rejection: serde_json::json!({ "sender": LogContext::current_sender() })
                    .to_string()
                    .into(),
                ..DeliveryRecord::default()
            });
        }
    }

    /// Returns the sender's address if the history will read it from the message.
    pub(super) fn recorded_sender(&self, source: &Source) -> Option<std::net::IpAddr> {
        (self.history.is_enabled() && !source.policy.history.is_metadata_only)
            .then(LogContext::current_sender)?
    }

    /// Returns an event's `ce-id` if the history will need it after the event has been moved or dropped.
    pub(super) fn recorded_id(&self, work: &PendingEvent) -> String {
        match self.history.is_enabled() {
            true => work.key.public_id().to_owned(),
            false => String::new(),
        }
    }
}
