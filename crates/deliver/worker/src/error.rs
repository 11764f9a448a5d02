//! The error type for starting a worker or a relay.

use std::io;
use std::net::SocketAddr;

use hookgate_backlog::ParkingError;

/// An error that prevented a worker from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A setting is invalid. Contains the setting's name and a description of the problem.
    #[error("{0}: {1}")]
    Setting(&'static str, &'static str),
    /// `processed_ttl` is too short: rows of `processed_events` would be deleted while their events can still be
    /// redelivered.
    #[error("processed_ttl: {0}")]
    Ttl(String),
    /// The parking store could not be opened.
    #[error(transparent)]
    Parking(#[from] ParkingError),
    /// The admin listener could not bind its address.
    #[error("cannot listen on {0}: {1}\nhint: choose another `admin.listen`")]
    Listen(SocketAddr, io::Error),
    /// The signal handlers could not be installed.
    #[error("cannot install signal handlers: {0}")]
    Signals(io::Error),
}
