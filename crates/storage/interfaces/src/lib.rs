//! The interfaces of the stores: claims, the queue, the history and payloads. This crate needs no library for databases or AWS.
//!
//! A [`Backend`] combines the claim store and the queue that were chosen at startup. They are either two separate services, or
//! one database that holds both and accepts an event in a single transaction.

pub mod failpoint;
pub mod failure;
pub mod history;
pub mod identity;
pub mod inspect;
pub mod payloads;
pub mod processed;
pub mod queue;
pub mod reserved;
pub mod store;

use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;

use hookgate_message::Message;
use hookgate_process::clock::SharedClock;

use crate::queue::memory::MemoryQueue;
use crate::queue::{Browse, EventQueue};
use crate::store::memory::MemoryStore;
use crate::store::{Claim, ClaimStore, ClaimToken, ReopenRequest, StoreError};

/// An accepted claim and its message, which are written together in one transaction.
#[derive(Debug, Clone)]
pub struct AcceptRequest {
    /// The claim's key.
    pub key: String,
    /// The claim record to write, in the accepted state.
    pub claim: Claim,
    /// The message to enqueue.
    pub message: Message,
    /// The token of the record that this request replaces, if an earlier call returned [`AcceptResult::Open`].
    pub closes: Option<ClaimToken>,
}

/// The result of an atomic accept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AcceptResult {
    /// The event is new. Its claim and message are now durable.
    New,
    /// The event has already been accepted. Nothing was changed.
    Duplicate(Box<Claim>),
    /// The event has a record that is not accepted yet. The caller must retry with that record's generation and group.
    /// Nothing was changed.
    Open(Box<Claim>),
}

/// An optional backend capability: writing a claim and its message in one durable transaction.
///
/// # Cancel safety
///
/// If a call is dropped, it may or may not have been applied, but it is never applied partially: once submitted, the
/// transaction runs to completion. The next attempt to accept the event finds either both the claim and the message, or
/// neither.
pub trait AtomicAccept: Send + Sync + 'static {
    /// Accepts an event unless it is a duplicate. The event is durable when this returns [`AcceptResult::New`].
    fn accept(
        &self,
        acceptance: AcceptRequest,
    ) -> impl Future<Output = Result<AcceptResult, StoreError>> + Send;

    /// Reopens an accepted event, like [`ClaimStore::forget`].
    fn forget(
        &self,
        key: &str,
        request: &ReopenRequest,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Reads a claim record, like [`ClaimStore::get_claim`].
    fn get_claim(
        &self,
        key: &str,
    ) -> impl Future<Output = Result<Option<Claim>, StoreError>> + Send;

    /// Returns the name that identifies the queue in claim records.
    fn queue_name(&self) -> &str;
}

impl AtomicAccept for Infallible {
    async fn accept(&self, _: AcceptRequest) -> Result<AcceptResult, StoreError> {
        match *self {}
    }

    async fn forget(&self, _: &str, _: &ReopenRequest) -> Result<bool, StoreError> {
        match *self {}
    }

    async fn get_claim(&self, _: &str) -> Result<Option<Claim>, StoreError> {
        match *self {}
    }

    fn queue_name(&self) -> &str {
        match *self {}
    }
}

/// A claim store and a queue that are used together.
///
/// The pipeline decides how to use them. It accepts events atomically if [`Backend::atomic`] returns that capability.
/// Otherwise it claims, sends and settles through the separate store and queue.
pub trait Backend: Send + Sync + 'static {
    /// The type of the claim store.
    type Store: ClaimStore;
    /// The type of the queue.
    type Queue: EventQueue;
    /// The type that accepts events atomically, or [`Infallible`] if the backend cannot do that.
    type Atomic: AtomicAccept;

    /// Returns the claim store.
    fn store(&self) -> &Self::Store;

    /// Returns the queue.
    fn queue(&self) -> &Self::Queue;

    /// Returns the atomic interface if the backend can write a claim and its message in one transaction.
    fn atomic(&self) -> Option<&Self::Atomic> {
        None
    }

    /// Returns read-only access to the queue's messages, if the queue supports browsing.
    fn browse(&self) -> Option<&dyn Browse>;
}

/// The in-memory reference backend, which is not durable.
pub struct MemoryPair {
    /// The in-memory claim store.
    pub store: MemoryStore,
    /// The in-memory queue.
    pub queue: MemoryQueue,
}

impl MemoryPair {
    /// Creates an empty backend with the given deduplication window.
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
    type Atomic = Infallible;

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
