//! Dispatches to the database that has both the claims and the queue.

use std::sync::Arc;

use hookgate_embedded::Embedded;
use hookgate_interfaces::store::{Claim, ReopenRequest, StoreError};
use hookgate_interfaces::{AcceptRequest, AcceptResult, AtomicAccept};
use hookgate_postgres::PostgresPair;

/// A database of any supported kind that accepts an event in one transaction.
pub enum AnyAtomic {
    /// The embedded database.
    Embedded(Arc<Embedded>),
    /// A PostgreSQL database.
    Postgres(PostgresPair),
}

/// The futures of PostgreSQL are boxed, because they would otherwise increase the size of every delivery's future.
impl AtomicAccept for AnyAtomic {
    async fn accept(&self, acceptance: AcceptRequest) -> Result<AcceptResult, StoreError> {
        match self {
            Self::Embedded(database) => database.accept(acceptance).await,
            Self::Postgres(database) => Box::pin(database.accept(acceptance)).await,
        }
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        match self {
            Self::Embedded(database) => database.forget(key, request).await,
            Self::Postgres(database) => Box::pin(database.forget(key, request)).await,
        }
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        match self {
            Self::Embedded(database) => database.get_claim(key).await,
            Self::Postgres(database) => Box::pin(database.get_claim(key)).await,
        }
    }

    fn queue_name(&self) -> &str {
        match self {
            Self::Embedded(database) => database.queue_name(),
            Self::Postgres(database) => database.queue_name(),
        }
    }
}
