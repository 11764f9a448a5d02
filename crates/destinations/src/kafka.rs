//! A destination that writes each event to a Kafka topic, in the binary mode of the CloudEvents Kafka binding.

use bytes::Bytes;
use hookgate_delivery::clock::wall_ms;
use hookgate_delivery::destination::Deliver;
use hookgate_delivery::destination::pace::Pace;
use hookgate_delivery::outcome::{FailedAttempt, Failure};
use hookgate_kafka::{ProduceError, Producer, ProducerSettings, Record};
use hookgate_message::Received;

/// A destination that writes events to a Kafka topic.
pub struct Kafka {
    producer: Producer,
    pace: Pace,
}

impl Kafka {
    /// Creates a destination without connecting to a broker.
    pub fn new(settings: ProducerSettings, pace: Pace) -> Self {
        Self {
            producer: Producer::new(settings),
            pace,
        }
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
        match Box::pin(self.producer.send(record(event))).await {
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

fn record(event: &Received<'_>) -> Record {
    let context = &event.context;
    let source = format!("/{}/{}", event.tenant, event.source);
    let idempotency_key = event.idempotency_key();
    let flags = context.flags.join(",");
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
        ("content-type", event.content_type),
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
