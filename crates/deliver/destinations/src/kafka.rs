//! A destination that writes each event to a Kafka topic, in the binary mode of the CloudEvents Kafka binding.

use bytes::Bytes;
use hookgate_interfaces::failure::Failure;
use hookgate_kafka::{ProduceError, Producer, ProducerSettings, Record};
use hookgate_message::Received;
use hookgate_net::forward::plain_content_type;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::outcome::FailedAttempt;

/// A destination that writes events to a Kafka topic.
pub struct Kafka {
    producer: Producer,
    pace: Pace,
    wrap_cloudevents: bool,
}

impl Kafka {
    /// Creates a destination without connecting to a broker.
    pub fn new(settings: ProducerSettings, pace: Pace) -> Self {
        Self {
            producer: Producer::new(settings),
            pace,
            wrap_cloudevents: false,
        }
    }

    /// Sets whether a structured CloudEvent is sent as the data of Hookgate's event, by replacing its content type.
    #[must_use]
    pub fn with_wrap_cloudevents(mut self, wrap_cloudevents: bool) -> Self {
        self.wrap_cloudevents = wrap_cloudevents;
        self
    }

    /// Checks that the topic exists and that its leaders accept the credentials.
    pub async fn check(&self) -> Result<(), Failure> {
        Box::pin(self.producer.check())
            .await
            .map_err(|error| Failure::unavailable(error.to_string()))
    }
}

impl Deliver for Kafka {
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        self.try_deliver(event)
            .await
            .map_err(|failed| failed.failure)
    }

    async fn try_deliver(&self, event: &Received<'_>) -> Result<(), FailedAttempt> {
        match Box::pin(
            self.producer
                .send(to_kafka_record(event, self.wrap_cloudevents)),
        )
        .await
        {
            Ok(()) => Ok(()),
            Err(ProduceError::Rejected(reason)) => Err(Failure::Permanent(reason).into()),
            // One partition can be down while deliveries to the others keep the circuit closed.
            Err(ProduceError::Unavailable(reason)) => {
                Err(FailedAttempt::unreachable(Failure::unavailable(reason)))
            }
        }
    }

    fn pace(&self) -> Option<&Pace> {
        Some(&self.pace)
    }
}

fn to_kafka_record(event: &Received<'_>, wrap_cloudevents: bool) -> Record {
    let context = &event.context;
    let source = format!("/{}/{}", event.tenant, event.source);
    let idempotency_key = event.idempotency_key();
    let flags = context.flags.join(",");
    let plain_type = event
        .content_type
        .filter(|_| wrap_cloudevents)
        .and_then(plain_content_type);
    // Unlike the HTTP binding, the Kafka binding does not percent-encode values.
    let headers = [
        ("ce_specversion", Some("1.0")),
        ("ce_id", Some(event.id)),
        ("ce_source", Some(source.as_str())),
        ("ce_type", Some(event.kind)),
        ("ce_time", Some(event.time)),
        ("ce_subject", event.subject),
        ("ce_hookgateflags", Some(flags.as_str())),
        ("ce_hookgatemethod", context.method.as_deref()),
        ("ce_hookgatepath", Some(&*context.path)),
        ("ce_hookgatequery", context.query.as_deref()),
        ("ce_hookgatetenant", Some(event.tenant)),
        ("ce_hookgateaccount", event.account()),
        ("ce_hookgatecontenttype", plain_type.and(event.content_type)),
        ("content-type", plain_type.or(event.content_type)),
        ("content-encoding", context.header("content-encoding")),
        ("idempotency-key", Some(idempotency_key.as_str())),
        ("traceparent", event.traceparent),
    ];
    let headers = headers.into_iter().filter_map(|(name, value)| {
        let value = value.filter(|value| !value.is_empty())?;
        Some((name, Bytes::copy_from_slice(value.as_bytes())))
    });
    Record {
        key: Bytes::copy_from_slice(event.group.as_bytes()),
        value: Bytes::copy_from_slice(&event.body),
        headers: headers.collect(),
        // Kafka's retention counts from this time, so the event's own time could expire a replayed record at once.
        timestamp: wall_ms().cast_signed(),
    }
}

#[cfg(test)]
mod tests {
    use hookgate_policy::testing::sample;

    use super::*;

    #[test]
    fn an_event_with_an_account_has_its_tenant_and_account_in_headers() {
        let queued_event = sample("g", "e1", 1);
        let mut event = Received::read(&queued_event.message).unwrap();
        event
            .context
            .headers
            .push(("ce-hookgateaccount".into(), "a b".into()));
        let headers = to_kafka_record(&event, false).headers;
        for (name, value) in [
            ("ce_hookgatetenant", event.tenant),
            ("ce_hookgateaccount", "a b"),
        ] {
            assert!(
                headers
                    .iter()
                    .any(|header| header.0 == name && header.1 == value),
                "{name}"
            );
        }
    }

    #[test]
    fn only_a_wrapped_cloudevent_gets_a_plain_content_type() {
        const STRUCTURED_CONTENT_TYPE: &str = "application/cloudevents+json; charset=utf-8";
        let queued = sample("g", "e1", 1);
        let mut event = Received::read(&queued.message).unwrap();
        for (content_type, wraps, expected) in [
            (
                STRUCTURED_CONTENT_TYPE,
                true,
                [Some("application/json"), Some(STRUCTURED_CONTENT_TYPE)],
            ),
            (
                STRUCTURED_CONTENT_TYPE,
                false,
                [Some(STRUCTURED_CONTENT_TYPE), None],
            ),
            ("text/plain", true, [Some("text/plain"), None]),
        ] {
            event.content_type = Some(content_type);
            let headers = to_kafka_record(&event, wraps).headers;
            let header_values = ["content-type", "ce_hookgatecontenttype"].map(|wanted| {
                let header = headers.iter().find(|(name, _)| *name == wanted);
                header.map(|(_, value)| std::str::from_utf8(value).unwrap())
            });
            assert_eq!(header_values, expected);
        }
    }
}
