//! Where a store is.

use std::fmt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;

use tokio_postgres::Client;

/// A borrowed connection. Dropping it closes the connection.
pub trait PooledClient: Send + Sync {
    /// Returns the driver's client.
    fn client(&self) -> &Client;

    /// Returns the connection to its pool. It must have no running statement and no open transaction.
    fn release(self: Box<Self>);

    /// Closes the connection when it is released, although it works.
    fn retire(&self);
}

/// Borrows a connection from a pool.
pub type Connect = Arc<dyn Fn() -> Connecting + Send + Sync>;

/// The wait for a connection. Its error is a message for the operator.
pub type Connecting = Pin<Box<dyn Future<Output = Result<Box<dyn PooledClient>, String>> + Send>>;

/// The place of a store.
#[derive(Clone)]
pub enum Location {
    /// A directory of SQLite files.
    Directory(PathBuf),
    /// A schema in PostgreSQL.
    Postgres {
        /// The schema's name, which must contain only letters, digits and `_`.
        schema: String,
        /// Borrows a connection.
        connect: Connect,
    },
}

impl Location {
    /// Returns the directory, or `None` if the store is not on this machine.
    pub fn directory(&self) -> Option<&Path> {
        match self {
            Self::Directory(directory) => Some(directory),
            Self::Postgres { .. } => None,
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(directory) => write!(f, "the directory `{}`", directory.display()),
            Self::Postgres { schema, .. } => write!(f, "the schema `{schema}`"),
        }
    }
}

impl fmt::Debug for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
