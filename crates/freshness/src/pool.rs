//! The interface to the application's own database driver and connection pools.
//!
//! Polls connect in the same way as the application's reads, so the address, TLS settings and credentials are
//! configured only once. No prepared statements or session state are used, so connections may go through a transaction
//! pooler.

use std::error::Error;

/// A boxed error from the database driver.
pub type DriverError = Box<dyn Error + Send + Sync>;

/// A pool of connections to one server.
///
/// This trait is implemented for `deadpool_postgres::Pool`. To use another driver, wrap its pool in your own type and
/// implement the trait for that type.
///
/// All connections must reach the same server. Do not use a load balancer in front of several replicas, because the
/// position of one replica says nothing about the others.
pub trait Pool: Send + Sync + 'static {
    /// The connection type, which is also passed to [`Replicas::token`](crate::Replicas::token) after a commit.
    type Connection: Send;

    /// Opens a connection for polling. The connection should not count against the pool's size; otherwise an exhausted
    /// pool is mistaken for an unresponsive server.
    fn connect(&self) -> impl Future<Output = Result<Self::Connection, DriverError>> + Send;

    /// Runs a statement that has no parameters and yields one row with one `text` column. Returns that value.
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
