//! The error of starting a worker or a relay.

use std::io;
use std::net::SocketAddr;

use crate::parking::ParkingError;

/// The reason why a worker cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A setting is out of its bounds.
    #[error("{0}: {1}")]
    Setting(&'static str, &'static str),
    /// The rows of `processed_events` would be pruned too soon.
    #[error("processed_ttl: {0}")]
    Ttl(String),
    /// The parking cannot be opened.
    #[error(transparent)]
    Parking(#[from] ParkingError),
    /// The admin listener cannot be opened.
    #[error("cannot listen on {0}: {1}\nhint: choose another `admin.listen`")]
    Listen(SocketAddr, io::Error),
    /// Signals cannot be received.
    #[error("cannot wait for signals: {0}")]
    Signals(io::Error),
}
