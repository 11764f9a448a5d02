//! Classifies the failure of a call to a destination or a database: whether a retry can succeed, and when.

#[cfg(feature = "postgres")]
pub mod postgres;

use std::time::Duration;

/// The reason why an attempt to deliver an event failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// Retrying cannot succeed. The event's ordering key is parked immediately.
    #[error("{0}")]
    Permanent(String),
    /// A later attempt may succeed. The event is retried with backoff until it runs out of attempts.
    #[error("{reason}")]
    Transient {
        /// A description of the failure.
        reason: String,
        /// The delay that the destination requested before the next attempt, for example with `Retry-After`.
        after: Option<Duration>,
    },
    /// The event is not the next one expected for its key. It is retried like a transient failure and is never skipped.
    #[error("the event is out of order: {0}")]
    OutOfOrder(String),
    /// The attempt conflicted with another transaction. The event is retried several times with very short delays, and
    /// then like a transient failure. The circuit breaker counts the attempt as a success.
    #[error("{0}")]
    Conflict(String),
    /// The destination is not accepting any events at the moment. The event is retried like a transient failure, but
    /// the attempt does not count against its limit while the circuit breaker is open.
    #[error("{reason}")]
    Unavailable {
        /// A description of the failure.
        reason: String,
        /// The delay that the destination requested before the next attempt, for example with `Retry-After`.
        after: Option<Duration>,
    },
    /// The destination may want no more events (HTTP 410). The event's key is parked. If other keys or tenants get this
    /// failure too, the destination is paused instead, and its events wait until an operator resumes it.
    #[error("{0}")]
    Gone(String),
}

impl Failure {
    /// Creates a [`Failure::Transient`] without a requested delay.
    pub fn transient(reason: impl Into<String>) -> Self {
        Self::Transient {
            reason: reason.into(),
            after: None,
        }
    }

    /// Creates a [`Failure::Unavailable`] without a requested delay.
    pub fn unavailable(reason: impl Into<String>) -> Self {
        Self::Unavailable {
            reason: reason.into(),
            after: None,
        }
    }

    /// Returns whether a retry may succeed.
    pub fn may_pass(&self) -> bool {
        !matches!(self, Self::Permanent(_))
    }

    /// Returns the delay that the destination requested before the next attempt, if any.
    pub fn after(&self) -> Option<Duration> {
        match self {
            Self::Transient { after, .. } | Self::Unavailable { after, .. } => *after,
            Self::Permanent(_) | Self::OutOfOrder(_) | Self::Conflict(_) | Self::Gone(_) => None,
        }
    }
}
