//! The records that gateways and workers produce.

pub use hookgate_interfaces::history::{State, Step, StepKind, held_backlog};
use hookgate_message::Message;
use uuid::Uuid;

/// Something that the history stores.
#[derive(Debug, Clone)]
pub enum Record {
    /// An event. Recording it again changes nothing, so both the gateway and the worker do.
    Event(EventRecord),
    /// A delivery that did not queue an event.
    Delivery(DeliveryRecord),
    /// Something that happened to an event in a worker.
    Step {
        /// The event's key.
        event: Uuid,
        /// The event's tenant.
        tenant: String,
        /// The time in milliseconds since the Unix epoch.
        at: u64,
        /// Orders the steps of one millisecond, and makes a repeated write harmless.
        serial: u32,
        /// The attempt or change of state.
        step: Step,
    },
}

/// An event that is in the queue.
#[derive(Debug, Clone)]
pub struct EventRecord {
    /// The event's message, with its body.
    pub message: Message,
    /// When the queue confirmed the message, in milliseconds since the Unix epoch, or 0 if that is unknown.
    pub queued_at: u64,
    /// The JSON pointers and values by which the event can be found.
    pub fields: Vec<(String, String)>,
}

/// A duplicate or a rejected delivery.
#[derive(Debug, Clone, Default)]
pub struct DeliveryRecord {
    /// The delivery's id.
    pub delivery: Uuid,
    /// The source as `TENANT/SOURCE`, or nothing if the path matched no source.
    pub source: String,
    /// The event's `ce-id`, or nothing if the delivery was not authenticated.
    pub id: String,
    /// The status of a rejection, or 0 for a duplicate.
    pub status: u16,
    /// A rejection as a JSON object, with its `kind`, `reason` and `sender`. The object of a duplicate has only `sender`.
    pub rejection: Vec<u8>,
}

/// Returns the tenant in `TENANT/SOURCE` or `/TENANT/SOURCE`.
pub(crate) fn tenant_of(source: &str) -> &str {
    source
        .trim_start_matches('/')
        .split('/')
        .next()
        .unwrap_or_default()
}

impl Record {
    /// Returns the approximate memory usage in bytes.
    pub(crate) fn size(&self) -> usize {
        const OVERHEAD_BYTES: usize = 256;
        OVERHEAD_BYTES
            + match self {
                Self::Event(EventRecord {
                    message, fields, ..
                }) => {
                    message.size()
                        + fields
                            .iter()
                            .map(|(pointer, value)| pointer.len() + value.len())
                            .sum::<usize>()
                }
                Self::Delivery(delivery) => delivery.id.len() + delivery.rejection.len(),
                Self::Step { step, .. } => step.detail.len(),
            }
    }

    /// Returns the tenant's name, or nothing if the record has no tenant.
    pub(crate) fn tenant(&self) -> &str {
        tenant_of(match self {
            Self::Event(event) => event
                .message
                .attribute(hookgate_message::attribute::SOURCE)
                .unwrap_or_default(),
            Self::Delivery(delivery) => &delivery.source,
            Self::Step { tenant, .. } => tenant,
        })
    }

    /// Returns when the record's delivery arrived, or `None` for a message that is not in the gateway's format.
    pub(crate) fn time(&self) -> Option<u64> {
        Some(crate::key::time(match self {
            Self::Event(event) => {
                let context = event
                    .message
                    .attribute(hookgate_message::attribute::HOOKGATE)?;
                crate::key::from_context(&serde_json::from_str(context).ok()?)
            }
            Self::Delivery(delivery) => delivery.delivery,
            Self::Step { event, .. } => *event,
        }))
    }
}
