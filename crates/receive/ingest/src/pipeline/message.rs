//! Builds an event's queue message, within the limits of the queue.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use hookgate_interfaces::inspect::Retention;
use hookgate_interfaces::store::Grant;
use hookgate_message::{MAX_MESSAGE, Message, MessageError};
use hookgate_payloads::PayloadStore;
use hookgate_telemetry::target;

use super::event::PendingEvent;
use super::uploads::RecentUploads;
use crate::outcome::Outcome;

/// The limits that a queue last reported.
#[derive(Debug, Clone)]
pub struct QueueLimits {
    /// The maximum message size that the queue accepts, in bytes.
    pub max_message: usize,
    /// The queue's retention; `None` until the queue has reported it.
    pub retention: Option<Retention>,
    /// The minimum lifetime of claims whose TTL is derived from the queue's retention.
    pub claims_live: Duration,
}

impl Default for QueueLimits {
    fn default() -> Self {
        Self {
            max_message: MAX_MESSAGE,
            retention: None,
            claims_live: Duration::ZERO,
        }
    }
}

/// Builds queue messages, and stores the bodies that are too large for them.
pub struct MessageBuilder {
    /// The limits that the queue last reported.
    pub queue_limits: ArcSwap<QueueLimits>,
    /// The store for large bodies and the spill, if there is one.
    pub payloads: Option<Arc<PayloadStore>>,
    /// The stored bodies whose messages may not be in the queue yet.
    pub uploads: RecentUploads,
}

impl MessageBuilder {
    pub(super) fn new(payloads: Option<Arc<PayloadStore>>) -> Self {
        Self {
            queue_limits: ArcSwap::default(),
            payloads,
            uploads: RecentUploads::default(),
        }
    }

    /// Builds and validates the message for one send attempt.
    pub(super) fn build(
        &self,
        pending: &PendingEvent,
        grant: &Grant,
        is_late: bool,
        queue_epoch: Option<u64>,
    ) -> Result<Message, Outcome> {
        let mut envelope = pending.envelope(grant, is_late);
        envelope.queue_epoch = queue_epoch;
        let limit = self.queue_limits.load().max_message;
        let message = match pending.prepared.as_deref().zip(self.payloads.as_ref()) {
            None => envelope.message(),
            Some((prepared, store)) => {
                match (envelope.update(prepared.message.clone()), &prepared.object) {
                    (message, Some(object)) if message.size() > limit => {
                        store.pointer(message, object)
                    }
                    (message, _) => message,
                }
            }
        };
        match message.check(limit) {
            Ok(()) => Ok(message),
            Err(error) => {
                tracing::warn!(target: target::PIPELINE, %error, "not sent");
                Err(match error {
                    MessageError::TooLarge { .. } => Outcome::TooLarge,
                    MessageError::Invalid { .. } => Outcome::PluginFault,
                })
            }
        }
    }
}
