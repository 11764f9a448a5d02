//! Hookgate's gateway. It authenticates each webhook delivery in a sandbox, claims its event, writes the event to a
//! durable queue, and only then responds.
//!
//! # The path of a delivery
//!
//! ```text
//!  provider ── HTTP ──> http::ingress   route the request and read the raw body, within limits
//!                          │
//!                       pipeline        authenticate    the source's plugin, in a fresh sandbox
//!                          │            identify        derive the event key from authenticated data
//!                          │            join            concurrent copies of an event share one outcome
//!                          │            claim, enqueue  two backends, or one embedded transaction
//!                          │            respond         `outcome` maps the result to a response
//!                          └─────────── settle          mark the claim as accepted, after the response
//! ```
//!
//! [`pipeline`] implements these steps. It is generic over the backend traits and names no implementation of them.
//!
//! # Modules
//!
//! | module | contents |
//! |---|---|
//! | [`delivery`] | event keys and queue messages: data without I/O |
//! | [`store`], [`queue`], [`backend`] | the traits for a claim store, a queue and a pair of them, with their implementations |
//! | [`embedded`] | store and queue in one local database file |
//! | `backup` | copies the embedded stores for `hookgate backup` |
//! | `recovery` | finds damage in the local stores, and restores or repairs them |
//! | [`inspect`] | the trait for checking a live store or queue |
//! | [`pressure`] | decides from queue depth and local load whether new events are accepted |
//! | [`spill`] | the index of the events that wait in the payload store |
//! | [`readiness`] | the state that `/readyz` reports |
//! | [`providers`] | loads the built-in providers and the plugin directory |
//! | [`tenants`] | the current snapshot of all sources and their tenants' quotas, read without a lock |
//! | [`pipeline`], [`outcome`] | processes a delivery and chooses the response |
//! | [`rejects`] | the most recent rejections of each source |
//! | [`http`] | the listeners |
//! | [`tls`] | the listeners' certificates, ACME and client certificates |
//! | [`sender`] | finds the sender's address behind proxies |
//! | [`config`] | parses and validates the configuration |
//! | [`telemetry`] | metrics and log rate limits |
//! | [`service`] | starts, monitors, reloads and drains the gateway, and the worker of `hookgate-consumer` beside it |
//! | [`plugin_tools`] | scaffolding, test vectors and recordings for plugin authors |
//! | [`failpoint`] | the points at which tests stop or kill the process |
//! | [`cli`] | the commands |
//!
//! Code that the worker needs too is in other crates: [`hookgate_plugin_host`] (the sandbox and signature
//! verification), [`hookgate_net`] (TLS, HTTP client, AWS), [`hookgate_process`] (logging, signals, clocks),
//! [`hookgate_config`] and [`hookgate_message`].
//!
//! A module imports only from the lines below its own. `tests/it/architecture.rs` enforces this:
//!
//! ```text
//! cli
//! service plugin_tools
//! recovery
//! config
//! http
//! pipeline backup
//! rejects
//! outcome tenants pressure spill
//! embedded providers tls
//! backend telemetry
//! store queue
//! delivery inspect readiness failpoint sender
//! ```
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

pub mod backend;
mod backup;
pub mod cli;
pub mod config;
pub mod delivery;
pub mod embedded;
pub mod failpoint;
pub mod http;
pub mod inspect;
pub mod outcome;
pub mod pipeline;
pub mod plugin_tools;
pub mod pressure;
pub mod providers;
pub mod queue;
pub mod readiness;
mod recovery;
pub mod rejects;
pub mod sender;
pub mod service;
pub mod spill;
pub mod store;
pub mod telemetry;
pub mod tenants;
#[cfg(test)]
mod testing;
pub mod tls;
