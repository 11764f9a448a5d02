//! Fetches the body of a large event for each attempt. At all other times the worker holds only the pointer.

use std::borrow::Cow;
use std::sync::Arc;

use hookgate_delivery::event::Event;
use hookgate_delivery::parking::backlog::store::BacklogStore;
use hookgate_delivery::parking::kept::{KeepError, KeptBodies};
use hookgate_interfaces::payloads::{BodyStore, KEPT_ATTRIBUTE, PayloadError};
use hookgate_message::Message;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::routing::ActiveDestination;
use crate::telemetry::Telemetry;

/// A worker's access to the payload store. The default is for a worker that has none.
pub struct LargeBodies {
    store: Option<Arc<dyn BodyStore>>,
    /// The copies that belong to stored events.
    pub(super) kept_bodies: Option<Arc<KeptBodies>>,
    /// One permit for each byte. It is separate from the limit on received messages, so that small events do not wait.
    memory: Semaphore,
    max_bytes: u32,
}

/// A message with its real body, which counts against the worker's memory limit until it is dropped.
pub(super) struct FetchedMessage<'a> {
    pub message: Message,
    telemetry: &'a Telemetry,
    _memory: [Option<SemaphorePermit<'a>>; 2],
}

impl Drop for FetchedMessage<'_> {
    fn drop(&mut self) {
        self.telemetry.add_bytes(-1, self.message.body.len());
    }
}

impl Default for LargeBodies {
    fn default() -> Self {
        Self {
            store: None,
            kept_bodies: None,
            memory: Semaphore::new(0),
            max_bytes: 0,
        }
    }
}

impl LargeBodies {
    /// Limits the fetched bodies in memory to `max_bytes` in total.
    pub fn new(
        store: Arc<dyn BodyStore>,
        parking: Arc<dyn BacklogStore>,
        max_bytes: usize,
    ) -> Self {
        let max_bytes = u32::try_from(max_bytes).unwrap_or(u32::MAX);
        Self {
            kept_bodies: Some(KeptBodies::new(Arc::clone(&store), parking)),
            store: Some(store),
            memory: Semaphore::new(max_bytes as usize),
            max_bytes,
        }
    }

    /// Waits until a large body fits into half of the memory beside the destination's others, so that one slow destination
    /// cannot take all of it.
    pub(super) async fn memory_share<'a, D>(
        &self,
        active: &'a ActiveDestination<D>,
        message: &Message,
    ) -> Option<SemaphorePermit<'a>> {
        let half = self.store.is_some().then_some(self.max_bytes / 2)?;
        let bytes = u32::try_from(message.object()?.size)
            .unwrap_or(half)
            .min(half);
        let share = active
            .large_memory
            .get_or_init(|| Semaphore::new(half as usize));
        share.acquire_many(bytes).await.ok()
    }

    /// Waits for memory and fetches the body of a pointer message. Returns `None` for any other message.
    pub(super) async fn fetch<'a>(
        &'a self,
        message: &Message,
        share: Option<SemaphorePermit<'a>>,
        telemetry: &'a Telemetry,
    ) -> Result<Option<FetchedMessage<'a>>, PayloadError> {
        let Some(object) = message.object() else {
            return Ok(None);
        };
        let store = self.store.as_ref().ok_or(PayloadError::NotConfigured)?;
        let bytes = u32::try_from(object.size)
            .unwrap_or(u32::MAX)
            .min(self.max_bytes);
        let memory = self.memory.acquire_many(bytes).await.ok();
        let resolved = store.resolve(message).await?;
        store.mark_fetched(message).await;
        telemetry.add_bytes(1, resolved.body.len());
        Ok(Some(FetchedMessage {
            message: resolved,
            telemetry,
            _memory: [memory, share],
        }))
    }

    /// Returns whether an event has a kept body that this worker cannot copy. Records must not share one, because the first
    /// delivery deletes it.
    pub(super) fn cannot_copy(&self, event: &Event) -> bool {
        self.kept_bodies.is_none() && event.attribute(KEPT_ATTRIBUTE).is_some()
    }

    /// Returns an event as a new backlog entry or parked event must hold it.
    pub async fn keep<'a>(&self, event: &'a Event) -> Result<Cow<'a, Event>, KeepError> {
        match self.kept_bodies.as_ref().filter(|_| event.is_large()) {
            Some(kept_bodies) => Box::pin(kept_bodies.keep(event)).await.map(Cow::Owned),
            None if self.cannot_copy(event) => Err(PayloadError::NotConfigured.into()),
            None => Ok(Cow::Borrowed(event)),
        }
    }

    /// See [`KeptBodies::delete`].
    pub(super) async fn delete_kept(&self, event: &Event, location: Option<(&str, &str)>) {
        if let Some(kept_bodies) = &self.kept_bodies {
            kept_bodies.delete(event, location).await;
        }
    }
}
