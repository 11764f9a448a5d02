//! Authenticates each webhook delivery in a sandbox, claims its event, writes the event to a durable queue, and only then
//! chooses the response.
//!
//! [`pipeline`] lists these steps. It is generic over the traits of [`hookgate_interfaces`] and names no implementation of them.
//!
//! # Invariants
//!
//! A claim is an event's record in the claim store. The gateway that creates it owns it for a limited time, the lease.
//!
//! 1. An event gets a 2xx response only after it is durably in the queue or the spill. Handshakes carry no event.
//! 2. No matter when the process dies, the provider's next delivery is a true duplicate, takes the claim over, or gets
//!    a response that asks for a retry.
//! 3. Within the queue's deduplication window, there is one message per event and generation. The generation increases
//!    when an event is deliberately queued again.
//! 4. A claim's owner sends the message only while its lease is valid on both the wall clock and the monotonic clock.
//! 5. Settling a claim records that the message is in the queue. The first response that is recorded is kept.
//! 6. A claim outlives its message's retention and the provider's retries.
//! 7. Tenants are isolated: they never share a claim, a deduplication id or a sandbox.
//! 8. The bytes that are verified are the same bytes that were received and that are delivered.
//! 9. The configuration bounds memory use, and excess load is rejected early.
//! 10. The store's conditions compare expiry times. Correctness never depends on the store deleting expired claims.

pub mod envelope;
pub mod outcome;
pub mod pipeline;
pub mod pressure;
pub mod queues;
pub mod rejects;
pub mod sender;
pub mod signatures;
pub mod spill;
pub mod storage;
pub mod tenants;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
