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
//! | [`inspect`] | the trait for checking a live store or queue |
//! | [`pressure`] | decides from queue depth and local load whether new events are accepted |
//! | [`readiness`] | the state that `/readyz` reports |
//! | [`providers`] | loads the shipped providers and the plugin directory |
//! | [`tenants`] | the current snapshot of all sources, read without a lock |
//! | [`pipeline`], [`outcome`] | processes a delivery and chooses the response |
//! | [`rejects`] | the most recent rejections of each source |
//! | [`http`] | the listeners |
//! | [`config`] | parses and validates the configuration |
//! | [`telemetry`] | metrics and log rate limits |
//! | [`service`] | starts, monitors, reloads and drains the gateway |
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
//! config
//! http
//! pipeline
//! rejects
//! outcome tenants pressure
//! embedded providers
//! backend telemetry
//! store queue
//! delivery inspect readiness failpoint
//! ```
//!
//! # Invariants
//!
//! 1. No 2xx for an event before it is durably in the queue. Handshakes carry no event.
//! 2. Whatever moment the process dies at, the provider's next delivery is a true duplicate, takes the event
//!    over, or is told to come again.
//! 3. One message per event and generation inside the broker's window.
//! 4. An owner sends only while its own lease runs, on both clocks.
//! 5. Settling states a fact: the message is in the queue. The first response wins.
//! 6. A claim outlives its message's retention and the provider's retries.
//! 7. Tenants never meet: not in a claim, not in a deduplication id, not in a sandbox.
//! 8. The bytes verified are the bytes received and the bytes delivered.
//! 9. Memory is bounded by configuration; excess is refused early.
//! 10. Expiry is computed in conditions, never left to a store's deletion.

pub mod backend;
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
pub mod rejects;
pub mod service;
pub mod store;
pub mod telemetry;
pub mod tenants;
#[cfg(test)]
mod testing;
