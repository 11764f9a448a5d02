//! The pair of a claim store and a queue, chosen at start: two seams side by side, or one database that
//! holds both and accepts an event in one transaction.

use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;

use hookgate_process::clock::SharedClock;

use crate::delivery::Message;
use crate::queue::memory::MemoryQueue;
use crate::queue::{Browse, EventQueue};
use crate::store::memory::MemoryStore;
use crate::store::{Claim, ClaimStore, ClaimToken, ReopenRequest, StoreError};

/// A claim as accepted, and its message: one transaction, or nothing.
#[derive(Debug, Clone)]
pub struct AcceptRequest {
    /// The claim's key.
    pub key: String,
    /// The record as it is to stand.
    pub claim: Claim,
    /// The message.
    pub message: Message,
    /// The open record that this acceptance closes, by its token, where one was found before.
    pub closes: Option<ClaimToken>,
}

/// What an acceptance finds inside its transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AcceptResult {
    /// Nothing: claim and message are durable now.
    New,
    /// The event was accepted before. Nothing has changed.
    Duplicate(Box<Claim>),
    /// A record that is not accepted, whose generation and group the message must carry. Nothing has changed.
    Open(Box<Claim>),
}

/// Claim and message in one durable transaction: an optional capability of a pair.
///
/// # Cancel safety
///
/// A call that is dropped was perhaps done, but never by halves: once handed over, its transaction goes on. The next
/// acceptance of the event finds either claim and message, or neither.
pub trait AtomicAccept: Send + Sync + 'static {
    /// Accepts an event unless it is a duplicate. Durable once it returns [`AcceptResult::New`].
    fn accept(
        &self,
        acceptance: AcceptRequest,
    ) -> impl Future<Output = Result<AcceptResult, StoreError>> + Send;

    /// Works as [`ClaimStore::forget`].
    fn forget(
        &self,
        key: &str,
        asked: &ReopenRequest,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Works as [`ClaimStore::look`].
    fn look(&self, key: &str) -> impl Future<Output = Result<Option<Claim>, StoreError>> + Send;

    /// Returns the queue's name, as claims record it.
    fn queue_name(&self) -> &str;
}

impl AtomicAccept for Infallible {
    async fn accept(&self, _: AcceptRequest) -> Result<AcceptResult, StoreError> {
        match *self {}
    }

    async fn forget(&self, _: &str, _: &ReopenRequest) -> Result<bool, StoreError> {
        match *self {}
    }

    async fn look(&self, _: &str) -> Result<Option<Claim>, StoreError> {
        match *self {}
    }

    fn queue_name(&self) -> &str {
        match *self {}
    }
}

/// A store-and-queue pair.
///
/// # What this does not do
///
/// It does not say how the two are used: the pipeline asks [`Backend::fused`] first, and claims, sends and settles by
/// the other two where there is no such capability.
pub trait Backend: Send + Sync + 'static {
    /// Its claim store.
    type Store: ClaimStore;
    /// Its queue.
    type Queue: EventQueue;
    /// What it is where both are one.
    type Fused: AtomicAccept;

    /// Returns its claim store.
    fn store(&self) -> &Self::Store;

    /// Returns its queue.
    fn queue(&self) -> &Self::Queue;

    /// Returns both in one, where one transaction can hold claim and message.
    fn fused(&self) -> Option<&Self::Fused> {
        None
    }

    /// Returns its queue's messages, where they can be looked at.
    fn browse(&self) -> Option<&dyn Browse>;
}

/// The reference pair. Nothing in it is durable.
pub struct MemoryPair {
    /// The claims.
    pub store: MemoryStore,
    /// The messages.
    pub queue: MemoryQueue,
}

impl MemoryPair {
    /// Makes an empty pair with this deduplication window.
    pub fn new(clock: &SharedClock, window: std::time::Duration) -> Self {
        Self {
            store: MemoryStore::new(Arc::clone(clock)),
            queue: MemoryQueue::new(Arc::clone(clock), window),
        }
    }
}

impl Backend for MemoryPair {
    type Store = MemoryStore;
    type Queue = MemoryQueue;
    type Fused = Infallible;

    fn store(&self) -> &MemoryStore {
        &self.store
    }

    fn queue(&self) -> &MemoryQueue {
        &self.queue
    }

    fn browse(&self) -> Option<&dyn Browse> {
        Some(&self.queue)
    }
}
