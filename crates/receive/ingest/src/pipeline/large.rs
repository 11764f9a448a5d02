//! Stores a body that is too large for the queue in the payload store.
//!
//! The object is written after admission, so that a rejected event stores nothing, and before the claim, so that the upload
//! does not use up the lease.

use std::sync::Arc;
use std::time::Duration;

use hookgate_interfaces::failpoint;
use hookgate_message::{MAX_LARGE_BODY, MAX_MESSAGE, Message, ObjectDigest};
use hookgate_payloads::sha256_hex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::MessageBuilder;
use super::event::{PendingEvent, PreparedMessage};
use crate::outcome::Outcome;

/// An upper bound on the size of a message's attributes, apart from the path and the query.
const MAX_ATTRIBUTE_BYTES: usize = 96 << 10;

/// The number of bytes by which the claim can lengthen a message, with another id, generation, flags and queue epoch.
const MAX_CLAIM_GROWTH: usize = 288;

/// The time that is added to the response deadline for each MiB of an object.
const UPLOAD_PER_MIB: Duration = Duration::from_millis(200);

/// Limits the large bodies that have a second copy in memory to the size of one maximum body.
pub(super) struct CopyBudget(Arc<Semaphore>);

impl Default for CopyBudget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MAX_LARGE_BODY)))
    }
}

impl CopyBudget {
    /// Waits for room to copy a body. A small body needs none.
    pub(super) async fn reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let permits = u32::try_from(bytes.min(MAX_LARGE_BODY))
            .ok()
            .filter(|_| bytes > MAX_MESSAGE)?;
        Arc::clone(&self.0).acquire_many_owned(permits).await.ok()
    }
}

impl PendingEvent {
    /// Returns the message that the first owner of the event would send, with its whole body.
    pub(super) fn first_message(&self) -> Message {
        self.prepared.as_ref().map_or_else(
            || self.envelope(&self.first_grant("", 0), false).message(),
            |prepared| prepared.message.clone(),
        )
    }
}

impl MessageBuilder {
    /// Builds an event's message ahead of the claim if it may need a pointer.
    pub(super) fn prepare_if_large(&self, pending: &mut PendingEvent) {
        let body = pending.delivery.body.len();
        let target = pending.delivery.target.len();
        if self.payloads.is_some()
            && body / 3 * 4 + 2 * target + MAX_ATTRIBUTE_BYTES
                > self.queue_limits.load().max_message
        {
            self.prepare(pending, pending.first_message(), body);
        }
    }

    /// Sets an event's message, and computes the digest of its body if it may need a pointer.
    pub(super) fn prepare(&self, pending: &mut PendingEvent, message: Message, body_size: usize) {
        let size = message.body.len();
        let object = (message.size() + MAX_CLAIM_GROWTH > self.queue_limits.load().max_message)
            .then(|| ObjectDigest {
                size,
                sha256: sha256_hex(&message.body),
                body_size,
            });
        pending.deadline += UPLOAD_PER_MIB * u32::try_from(size >> 20).unwrap_or(0);
        pending.prepared = Some(Arc::new(PreparedMessage { message, object }));
    }

    /// Writes an event's object, if it needs one. Writing it again restarts its lifetime.
    pub(super) async fn upload(&self, pending: &PendingEvent) -> Result<(), Outcome> {
        if let Some((store, prepared)) = self.payloads.as_ref().zip(pending.prepared.as_ref())
            && let Some(object) = &prepared.object
        {
            self.uploads.begin(prepared);
            Box::pin(store.put_large(&prepared.message, object))
                .await
                .map_err(|_| Outcome::Unavailable)?;
            failpoint::here(failpoint::AFTER_UPLOAD);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_large_copy_waits_for_capacity_and_a_small_one_does_not() {
        let budget = CopyBudget::default();
        let reserve = |bytes| budget.reserve(bytes).now_or_never();
        let reservation = reserve(MAX_LARGE_BODY).unwrap();
        assert!(reserve(MAX_MESSAGE + 1).is_none() && reserve(MAX_MESSAGE).is_some());
        drop(reservation);
        assert!(reserve(MAX_MESSAGE + 1).is_some());
    }
}
