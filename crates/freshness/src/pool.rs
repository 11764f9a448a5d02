//! The seam to the service's own driver and pools.
//!
//! Polls connect as the service's reads do, so address, TLS and credentials are stated once. Nothing is prepared or kept in
//! a session: a transaction pooler may stand in between.

use std::error::Error;

/// An error of the driver.
pub type DriverError = Box<dyn Error + Send + Sync>;

/// The connections to one server. Implemented for `deadpool_postgres::Pool`; for another driver, wrap its pool in a type of
/// your own.
///
/// All connections must lead to the same server: what is known of one replica says nothing of another behind the same load
/// balancer.
pub trait Pool: Send + Sync + 'static {
    /// A connection, as [`Replicas::token`](crate::Replicas::token) gets it after a commit.
    type Connection: Send;

    /// Opens a connection for the polls. It should have no place in the pool, or a busy pool is taken for a silent server.
    fn connect(&self) -> impl Future<Output = Result<Self::Connection, DriverError>> + Send;

    /// Runs a statement without parameters. Returns the one `text` of its one row.
    fn ask(
        connection: &mut Self::Connection,
        statement: &'static str,
    ) -> impl Future<Output = Result<String, DriverError>> + Send;
}

#[cfg(feature = "deadpool")]
impl Pool for deadpool_postgres::Pool {
    type Connection = deadpool_postgres::ClientWrapper;

    async fn connect(&self) -> Result<Self::Connection, DriverError> {
        Ok(deadpool::managed::Manager::create(self.manager()).await?)
    }

    async fn ask(
        connection: &mut Self::Connection,
        statement: &'static str,
    ) -> Result<String, DriverError> {
        let row = connection.query_typed_one(statement, &[]).await?;
        Ok(row.try_get(0)?)
    }
}
