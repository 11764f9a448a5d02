//! Delivers Hookgate events from the queue to HTTP endpoints, databases, warehouses or a Rust function.
//!
//! This crate contains the `hookgate-worker` program and the library that it is built on. To handle events in Rust,
//! start with [`Consumer`].
//!
//! Events with the same ordering key are delivered one at a time, in order, and different keys are processed
//! concurrently. Events that a destination cannot take soon move to its *backlog*, which drains by itself. If an event
//! fails permanently, its key is *parked* for that destination: that event and all later events of the key are stored
//! until an operator retries or drops them.
//!
//! ```text
//!  queue ── SQS ──> broker      receives messages, extends their visibility timeout and deletes them
//!                     │
//!                   engine      limits in-flight events; runs one task per key, which handles its events in order
//!                     │
//!                   work        routes the event, and attempts it or adds it to the backlog at each destination
//!                     │
//!                destination    an HTTP request, a PostgreSQL transaction, a warehouse batch or a Rust handler
//!                     │
//!                   parking     stores the backlogs and the parked keys
//! ```
//!
//! | Module | Responsibility |
//! |---|---|
//! | [`worker`] | Assembles and runs the components |
//! | [`broker`] | The queue interface and its SQS implementation |
//! | [`event`] | A received message and its metadata |
//! | [`engine`] | Ordering, in-flight limits, leases, acknowledgement, dead letters and retries of parked keys |
//! | [`work`] | Routing, attempts and parking for one event |
//! | [`destination`] | The destination interface, its implementations, and concurrency and rate limits |
//! | [`guard`] | Version checks and optimistic concurrency control for handlers |
//! | [`outcome`], [`backoff`], [`breaker`] | Failure classes, retry delays and the circuit breaker |
//! | `retries` | Decides after each failure whether to retry or park an event |
//! | [`parking`] | The store for parked events and delivery progress, in a file, DynamoDB or PostgreSQL |
//! | `reshape`, `item` | Run filters, refetches, transforms and templates, and identify their items |
//! | `notify` | Turns failing destinations, parked keys and rejecting sources into events |
//! | `preview`, `sample` | Show the requests for an event, and send a test event |
//! | `history` | Passes events, attempts and their results to the history |
//! | `replays` | Runs the jobs that send events from the history again |
//! | [`aws`] | AWS client configuration |
//! | [`postgres`], `prune` | Connection pools, migrations and the retention of `processed_events` |
//! | `relay` | Publishes a PostgreSQL outbox table to HTTP endpoints and SQS queues |
//! | [`config`], `bounds`, `queue_limits`, [`route`] | `worker.toml`, validation of settings, and routing rules |
//! | `routing`, `reload` | The current destinations and routes, and reloading them from `worker.toml` |
//! | [`admin`], [`telemetry`], [`cli`], `check`, `program` | The admin listener, metrics and the command line |
//! | `hosted` | The interface through which `hookgate serve` runs a worker in its own process |
//! | [`failpoint`] | The points at which crash tests kill the process |
//!
//! Code that is shared with the gateway is in other crates. `hookgate-net` has TLS, the HTTP client, the
//! private-address filter, request signing and the circuit breaker's state machine. `hookgate-process` has logging,
//! signals and access control for the admin listener.
//!
//! # Guarantees
//!
//! - A message is acknowledged only after its event has been delivered or durably stored for each of its destinations,
//!   or dropped by a route.
//! - A destination gets an event only after the previous event of its key has been delivered there or dropped.
//! - Memory use is bounded by the configuration.

pub mod admin;
pub mod aws;
pub mod backoff;
mod bounds;
pub mod breaker;
pub mod broker;
mod check;
pub mod cli;
mod clock;
pub mod config;
mod consumer;
pub mod destination;
pub mod engine;
mod error;
pub mod event;
pub mod failpoint;
pub mod guard;
mod history;
#[doc(hidden)]
pub mod hosted;
mod item;
mod limits;
mod local_stores;
mod notify;
pub mod outcome;
pub mod parking;
mod pending_reload;
pub mod postgres;
mod preview;
mod program;
mod prune;
mod queue_limits;
mod relay;
mod reload;
mod replays;
mod reshape;
mod retries;
pub mod route;
mod routing;
mod sample;
#[cfg(test)]
mod simulation;
pub mod telemetry;
pub mod work;
pub mod worker;

pub use consumer::Consumer;
pub use destination::handler::Webhook;
pub use destination::transaction::Handling;
pub use outcome::Failure;
pub use postgres::DatabaseSettings;
pub use tokio_postgres::{self, Transaction};
