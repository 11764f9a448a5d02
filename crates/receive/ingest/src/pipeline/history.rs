//! Records accepted events and duplicates in the history. Rejections are recorded by the reject log.

use bytes::Bytes;
use hookgate_history::{DeliveryRecord, EventRecord};
use hookgate_message::Message;
use hookgate_net::body::multipart;
use hookgate_plugin_host::delivery::{Delivery, Verification, redact};
use hookgate_plugin_host::json::{self, JsonValue};
use hookgate_process::log::LogContext;
use hookgate_template::{FORM, charset, form_to_json};
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use uuid::Uuid;

use super::DeliveryLog;
use super::event::{EventLabel, PendingEvent};
use crate::tenants::Source;

/// Converts a form, or a body in another charset, to the JSON that a filter would see as `body`.
fn body_as_json(headers: &HeaderMap, body: Bytes) -> Bytes {
    let content_type = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    let (content_type, converted) = match multipart::typed_fields(headers, &body) {
        Some(fields) => (
            FORM,
            Some(charset::multipart_to_form(content_type, &fields)),
        ),
        None => (content_type, charset::to_utf8(content_type, &body)),
    };
    let body = converted.map_or(body, Bytes::from);
    form_to_json(content_type, &body).map_or(body, Bytes::from)
}

impl DeliveryLog {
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
        // Decoding the charset can reveal a token.
        let body = redact::body(&body_as_json(&delivery.headers, body), &verified.tokens);
        let values = pointers.iter().zip(json::lookup(&body, pointers));
        let fields = values.filter_map(|(pointer, value)| match value.ok()?? {
            JsonValue::Text(text) | JsonValue::Number(text) => Some((pointer.clone(), text)),
            JsonValue::Boolean(truth) => Some((pointer.clone(), truth.to_string())),
            JsonValue::Null | JsonValue::Raw(_) => None,
        });
        fields.collect()
    }

    /// Records an event whose message is in the queue.
    pub(super) fn record_queued(&self, pending: &PendingEvent, message: Message) {
        if pending.prepared.is_some() && message.object().is_some() {
            self.telemetry.payloads.large_events.inc();
        }
        if self.history.is_enabled() {
            self.history.record_event(EventRecord {
                message,
                queued_at: self.clock.wall_ms(),
                fields: pending.search_fields.clone(),
            });
        }
    }

    /// Records that a source has accepted a delivery without queuing its event.
    pub(super) fn record_success(&self, source: &Source, event: &EventLabel) {
        if let Some(at) = event.requested_at {
            let (tenant, source) = event.names(source);
            (self.history).record_source_success((tenant.as_str(), source.as_str()), at);
        }
    }

    /// Records a delivery of an event that was accepted earlier.
    pub(super) fn record_duplicate(&self, source: &Source, delivery: Uuid, event: &EventLabel) {
        self.record_success(source, event);
        let (tenant, source) = event.names(source);
        let id = &event.id;
        if (self.history).should_sample_duplicate((tenant.as_str(), source.as_str()), id) {
            let source = format!("{tenant}/{source}");
            self.history.record_delivery(DeliveryRecord {
                delivery,
                source,
                id: id.clone(),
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

    /// Returns the parts of an event that are recorded after it has been moved or dropped.
    pub(super) fn label(&self, pending: &PendingEvent) -> EventLabel {
        let is_providers =
            !pending.flags.recovered && !EventRecord::is_test(&pending.search_fields);
        EventLabel {
            id: if self.history.is_enabled() {
                pending.key.public_id().to_owned()
            } else {
                String::new()
            },
            recipient: pending.recipient.clone(),
            requested_at: is_providers.then_some(pending.delivery.received_at),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_reads_forms_and_charsets_as_filters_do() {
        for (content_type, body) in [
            (FORM, &b"city=M%C3%A1laga"[..]),
            (FORM, b"charset=windows-1252&city=M%E1laga"),
            (FORM, b"payload=%7B%22city%22:%22M%C3%A1laga%22%7D"),
            (FORM, b"{\"city\":\"M\xc3\xa1laga\"}"),
            (
                "application/json; charset=latin1",
                b"{\"city\":\"M\xe1laga\"}",
            ),
            (
                "multipart/form-data; boundary=b",
                b"--b\r\nContent-Disposition: form-data; name=city\r\n\r\nM\xc3\xa1laga\r\n--b--",
            ),
        ] {
            let headers = HeaderMap::from_iter([(CONTENT_TYPE, content_type.parse().unwrap())]);
            let lookup_results = json::lookup(&body_as_json(&headers, body.into()), &["/city"]);
            assert!(
                matches!(&lookup_results[0], Ok(Some(JsonValue::Text(city))) if city == "Málaga"),
                "{}",
                body.escape_ascii()
            );
        }
    }
}
