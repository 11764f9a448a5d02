//! Fetches the body of a large event once for all concurrent attempts. At other times the worker holds only the pointer.

use std::borrow::Cow;
use std::sync::{Arc, Weak};

use hookgate_backlog::kept::{KeepError, KeptBodies};
use hookgate_backlog::store::BacklogStore;
use hookgate_interfaces::payloads::{BodyStore, KEPT_ATTRIBUTE, PayloadError};
use hookgate_message::{Message, ReadError, Received, attribute};
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

use super::fair_budget::{Demand, Excess, FairBudget, Grant};
use super::shared_message::{SharedMessage, WeakMap};
use crate::reshape::input::InputCache;
use crate::routing::ActiveDestination;
use crate::telemetry::Telemetry;

/// A worker's access to the payload store. The default is for a worker that has none.
pub struct LargeBodies {
    store: Option<Arc<dyn BodyStore>>,
    /// Whether the store must be told of every finished message, because it cannot find the bodies that were never fetched.
    pub marks_finished: bool,
    /// The copies that belong to stored events.
    pub(super) kept_bodies: Option<Arc<KeptBodies>>,
    /// It is separate from the limit on received messages, so that small events do not wait.
    memory: Arc<FairBudget>,
    max_bytes: u32,
    fetched: WeakMap<BodyCell>,
}

/// The first of an event's concurrent attempts fills this cell. Those that wait for memory do not keep the body alive.
type BodyCell = Mutex<Weak<FetchedBody>>;

/// A message with its real body.
struct FetchedBody {
    shared: SharedMessage,
    telemetry: Arc<Telemetry>,
}

/// A body that counts against the worker's memory limit until it is dropped.
pub(super) struct FetchedMessage<'a> {
    body: Arc<FetchedBody>,
    _memory: (Grant, Option<SemaphorePermit<'a>>),
    /// The grant names this address.
    _cell: Arc<BodyCell>,
}

impl FetchedMessage<'_> {
    pub fn read(&self) -> Result<(&Received<'_>, &InputCache), &ReadError> {
        let shared_message = &self.body.shared;
        Ok((shared_message.read()?, &shared_message.cache))
    }
}

impl Drop for FetchedBody {
    fn drop(&mut self) {
        self.telemetry
            .add_bytes(-1, self.shared.message().body.len());
    }
}

impl Default for LargeBodies {
    fn default() -> Self {
        Self {
            store: None,
            marks_finished: false,
            kept_bodies: None,
            memory: FairBudget::new(0, 0, Excess::Bounded),
            fetched: WeakMap::default(),
            max_bytes: 0,
        }
    }
}

impl LargeBodies {
    /// Shares `max_bytes` of memory for fetched bodies between the tenants.
    pub fn new(
        store: Arc<dyn BodyStore>,
        parking: Arc<dyn BacklogStore>,
        max_bytes: usize,
    ) -> Self {
        let max_bytes = u32::try_from(max_bytes).unwrap_or(u32::MAX);
        Self {
            kept_bodies: Some(KeptBodies::new(Arc::clone(&store), parking)),
            store: Some(store),
            marks_finished: false,
            memory: FairBudget::new(max_bytes as usize, usize::MAX, Excess::Bounded),
            fetched: WeakMap::default(),
            max_bytes,
        }
    }

    /// Waits until a large body fits into half of the memory beside the destination's others, so that one slow destination
    /// cannot take all of it. Returns `None` for any other message.
    pub(super) async fn acquire_memory_share<'a, D>(
        &self,
        active: &'a ActiveDestination<D>,
        message: &Message,
    ) -> Option<SemaphorePermit<'a>> {
        let half_budget = self.store.is_some().then_some(self.max_bytes / 2)?;
        let bytes = u32::try_from(message.object()?.size)
            .unwrap_or(half_budget)
            .min(half_budget);
        let memory_semaphore = active
            .large_memory
            .get_or_init(|| Semaphore::new(half_budget as usize));
        memory_semaphore.acquire_many(bytes).await.ok()
    }

    /// Waits for memory and fetches the body of a pointer message. Returns `None` for any other message.
    pub(super) async fn fetch<'a, D: Deliver>(
        &self,
        (tenant, message): (&str, &Message),
        (destination, active): (&str, &ActiveDestination<D>),
        share: Option<SemaphorePermit<'a>>,
        telemetry: &Arc<Telemetry>,
    ) -> Result<Option<FetchedMessage<'a>>, PayloadError> {
        let Some(object) = message.object() else {
            return Ok(None);
        };
        let store = self.store.as_ref().ok_or(PayloadError::NotConfigured)?;
        // The context has the delivery's id and the body's digest.
        let name = [attribute::SOURCE, attribute::ID, attribute::HOOKGATE]
            .map(|name| message.attribute(name).unwrap_or_default());
        let body_cell = self
            .fetched
            .get_or_insert(&name.join(" "), BodyCell::default);
        let limit = self.max_bytes as usize;
        let size = object.size.min(limit);
        let demand = Demand {
            own: active.unshared_bytes(size).min(limit),
            shared: Some((Arc::as_ptr(&body_cell).addr(), size)),
        };
        let grant = self.memory.acquire(tenant, destination, demand).await;
        let mut cached_body = body_cell.lock().await;
        let body = if let Some(body) = cached_body.upgrade() {
            body
        } else {
            let shared_message = SharedMessage::new(store.resolve(message).await?);
            telemetry.add_bytes(1, shared_message.message().body.len());
            Arc::new(FetchedBody {
                shared: shared_message,
                telemetry: Arc::clone(telemetry),
            })
        };
        *cached_body = Arc::downgrade(&body);
        drop(cached_body);
        store.mark_fetched(message).await;
        Ok(Some(FetchedMessage {
            body,
            _memory: (grant, share),
            _cell: body_cell,
        }))
    }

    /// Lets the store remove the body of a deleted message, also if no destination has fetched it.
    pub(super) async fn mark_finished(&self, event: &Event) {
        if let Some(store) = self.store.as_ref().filter(|_| self.marks_finished) {
            store.mark_fetched(&event.message).await;
        }
    }

    /// Returns whether an event has a kept body that this worker cannot copy. Records must not share one, because the first
    /// delivery deletes it.
    pub(super) fn cannot_copy(&self, event: &Event) -> bool {
        self.kept_bodies.is_none() && event.attribute(KEPT_ATTRIBUTE).is_some()
    }

    /// Returns an event as a new backlog entry must hold it.
    pub async fn keep<'a>(&self, event: &'a Event) -> Result<Cow<'a, Event>, KeepError> {
        match self.kept_bodies.as_ref().filter(|_| event.is_large()) {
            Some(kept_bodies) => Box::pin(kept_bodies.keep(event)).await.map(Cow::Owned),
            None if self.cannot_copy(event) => Err(PayloadError::NotConfigured.into()),
            None => Ok(Cow::Borrowed(event)),
        }
    }

    /// See [`KeptBodies::delete`].
    pub(super) async fn delete_kept(&self, event: &Event, location: (&str, &str)) {
        if let Some(kept_bodies) = &self.kept_bodies {
            kept_bodies.delete(event, location).await;
        }
    }
}
