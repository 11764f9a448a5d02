//! A claim store and a queue in PostgreSQL.
//!
//! Every call is a single statement, so no transaction stays open between round trips and a transaction pooler works.
//! Concurrent calls share statements, and therefore commits. The queue's logic is in the functions of migration 6 in
//! `hookgate-postgres`, and `docs/design/postgres-queue.md` explains it.

mod batch;
mod client;
mod inspect;
mod pair;
mod queue;
mod store;

pub use pair::PostgresPair;
pub use queue::broker::PostgresBroker;
pub use queue::position::StoredPositions;
pub use queue::{PostgresQueue, PostgresQueueState};
pub use store::PostgresStore;
