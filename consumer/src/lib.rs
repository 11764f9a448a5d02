//! The consumer: takes events from the queue to their effect. In order per key, many keys at once, each acknowledged only
//! once its effect or its parking is durable. To handle events in Rust, begin with [`Consumer`].
//!
//! ```text
//!  queue ── SQS ──> broker      pull, bounded by count and bytes; heartbeats; acknowledge
//!                     │
//!                   engine      one task per key: the next event of a key waits for the one before it
//!                     │
//!                   work        the key is parked? store the event behind it. Else route, attempt, back off
//!                     │
//!                destination    a signed POST, a transaction in PostgreSQL, a batch for a warehouse, or a Rust handler
//!                     │
//!                   parking     what failed for good, and all that follows it by key; retried in order
//! ```
//!
//! | module | owns |
//! |---|---|
//! | [`worker`] | the parts put together |
//! | [`broker`] | the seam to the queue, and SQS behind it |
//! | [`event`] | a message that was pulled, and what is known of it |
//! | [`engine`], [`work`] | order, bounds, attempts, acknowledgement |
//! | [`destination`] | where effects happen, and at what pace |
//! | [`guard`] | adjacent versions, and optimistic concurrency |
//! | [`outcome`], [`backoff`], [`breaker`] | what a failure means, and how long to wait |
//! | [`parking`] | the seam to what failed and what is done, in a file, DynamoDB or PostgreSQL |
//! | [`aws`] | how SQS and DynamoDB are called |
//! | [`postgres`] | connections, migrations, and the time for which an effect is remembered |
//! | `relay` | the outbox, from PostgreSQL to HTTP and SQS |
//! | [`config`], [`route`] | `worker.toml` |
//! | [`admin`], [`telemetry`], [`cli`] | health, metrics, commands |
//!
//! Invariants: nothing is acknowledged without its effect or its parking record; an event of a key is started only when
//! the one before it has its effect, is parked or is dropped; memory is bounded by configuration.

pub mod admin;
pub mod aws;
pub mod backoff;
mod bounds;
pub mod breaker;
pub mod broker;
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
pub mod outcome;
pub mod parking;
pub mod postgres;
mod prune;
mod relay;
pub mod route;
pub mod telemetry;
pub mod work;
pub mod worker;

pub use consumer::Consumer;
pub use destination::handler::Webhook;
pub use destination::transaction::Handling;
pub use outcome::Failure;
pub use postgres::DatabaseSettings;
pub use tokio_postgres::{self, Transaction};
