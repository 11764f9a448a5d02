//! What a start, a token and a read can fail with.
//!
//! Each message says what to do, and none repeats a secret or an address that the service has passed in.

use std::time::Duration;

use crate::cluster::Trouble;
use crate::pool::DriverError;
use crate::token::Key;

/// The refusal of a read: no replica has the reader's write, and the primary has had its share or does not answer. Answer
/// with 503 and `Retry-After`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("no server can take this read now\nhint: come again in {retry_after:?}")]
#[non_exhaustive]
pub struct ComeAgain {
    /// The time after which another attempt is worthwhile, in whole seconds.
    pub retry_after: Duration,
}

/// The reason why [`Replicas`](crate::Replicas) or a [`Projection`](crate::projection::Projection) did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// A setting is out of its range.
    #[error("`{name}` is {value}\nhint: choose from {range}")]
    Setting {
        /// The field of the settings.
        name: &'static str,
        /// Its value.
        value: String,
        /// The values that it may have.
        range: String,
    },
    /// The secret is too short.
    #[error(
        "the secret has fewer than {} bytes\nhint: make one with `openssl rand -hex 32`",
        Key::MIN_SECRET
    )]
    Secret,
    /// The replica with this number, from 1, has a name that is taken or cannot be a metric's label. The name is withheld,
    /// since it may be a URL with a password.
    #[error(
        "the name of replica {0} is of no use\nhint: give each its own, of letters, digits and `-_.:`, other than `primary`"
    )]
    Name(usize),
    /// The primary is out of reach, or is none.
    #[error("cannot use the primary: {0}")]
    Primary(Trouble),
    /// A projection has a name that is taken or cannot be a metric's label.
    #[error(
        "the projection's name is of no use\nhint: give each its own, of letters, digits and `-_.:`"
    )]
    ProjectionName,
}

/// The reason why there is no token. A write that was committed stays committed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The connection's transaction has written and is still open.
    #[error(
        "a token from inside a transaction precedes its commit\nhint: take the token after COMMIT"
    )]
    Uncommitted,
    /// The connection leads to a replica.
    #[error("a replica gives no token\nhint: take the token on the connection that wrote")]
    Replica,
    /// The statement failed.
    #[error("cannot ask the primary for its position")]
    Driver(#[source] DriverError),
}
