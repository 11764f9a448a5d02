//! The errors that can occur at startup, when creating a token and when routing a read.
//!
//! Each message tells the user what to do. No message repeats a secret or an address that the application passed in.

use std::time::Duration;

use crate::cluster::Trouble;
use crate::pool::DriverError;
use crate::token::Key;

/// The error returned when no server can serve a read right now.
///
/// No replica has the reader's write, and the primary is unreachable or has used up its share of the reads. Respond
/// with status 503 and a `Retry-After` header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("no server can serve this read now\nhint: retry in {retry_after:?}")]
#[non_exhaustive]
pub struct ComeAgain {
    /// How long the client should wait before retrying. Always a whole number of seconds.
    pub retry_after: Duration,
}

/// An error that prevented [`Replicas`](crate::Replicas) or a [`Projection`](crate::projection::Projection) from
/// starting.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// A setting is outside its allowed range.
    #[error("`{name}` is {value}\nhint: choose a value from {range}")]
    Setting {
        /// The name of the field in the settings.
        name: &'static str,
        /// The value that was given.
        value: String,
        /// The allowed range.
        range: String,
    },
    /// The secret is shorter than 16 bytes.
    #[error(
        "the secret has fewer than {} bytes\nhint: generate a secret with `openssl rand -hex 32`",
        Key::MIN_SECRET_BYTES
    )]
    Secret,
    /// A replica's name is already in use or is not a valid metric label value.
    ///
    /// Contains the replica's position in the list, starting at 1. The name is omitted because it might be a URL that
    /// contains a password.
    #[error(
        "the name of replica {0} is invalid or already in use\n\
         hint: use a unique name that consists of letters, digits and `-_.:`, other than `primary`"
    )]
    Name(usize),
    /// The server configured as the primary is unreachable or is a replica.
    #[error("cannot use the primary: {0}")]
    Primary(Trouble),
    /// The projection's name is already in use or is not a valid metric label value.
    #[error(
        "the projection's name is invalid or already in use\n\
         hint: use a unique name that consists of letters, digits and `-_.:`"
    )]
    ProjectionName,
}

/// An error that prevented a token from being created. It does not affect a write that was already committed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The connection is inside a transaction with uncommitted writes.
    #[error(
        "cannot create a token inside a transaction that has uncommitted writes\n\
         hint: create the token after COMMIT"
    )]
    Uncommitted,
    /// The connection is to a replica, not to the primary.
    #[error(
        "cannot create a token on a replica\nhint: create the token on the connection that made the write"
    )]
    Replica,
    /// The query for the primary's WAL position failed.
    #[error("cannot query the primary's WAL position")]
    Driver(#[source] DriverError),
}
