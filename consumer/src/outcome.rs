//! The ways in which an attempt fails. Each decides what follows: try again, park, or wait for the destination.

use std::time::Duration;

/// Why an event has no effect yet.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// It never will, however often it is tried.
    #[error("{0}")]
    Permanent(String),
    /// It may, later.
    #[error("{reason}")]
    Transient {
        /// What happened.
        reason: String,
        /// How long the destination asks to be left alone.
        after: Option<Duration>,
    },
    /// It is not the next of its key. Tried again as a transient failure is, never skipped.
    #[error("it is out of order: {0}")]
    OutOfOrder(String),
    /// Another transaction was in the way. Tried again at once for some times, then as a transient failure is. The
    /// destination counts as well.
    #[error("{0}")]
    Conflict(String),
    /// The destination takes no events now, so this one is not to blame. Transient, but it uses up no attempt while the
    /// circuit is open.
    #[error("{reason}")]
    Unavailable {
        /// The cause.
        reason: String,
        /// The time for which the destination asks to be left alone.
        after: Option<Duration>,
    },
    /// The destination wants no more events. It is paused, and they wait until it is resumed.
    #[error("{0}")]
    Gone(String),
}

impl Failure {
    /// Returns a transient failure.
    pub fn transient(reason: impl Into<String>) -> Self {
        Self::Transient {
            reason: reason.into(),
            after: None,
        }
    }

    /// Returns the failure of a destination that takes no events now.
    pub fn unavailable(reason: impl Into<String>) -> Self {
        Self::Unavailable {
            reason: reason.into(),
            after: None,
        }
    }

    /// Returns whether another attempt may help.
    pub fn may_pass(&self) -> bool {
        !matches!(self, Self::Permanent(_))
    }

    /// Returns how long the destination asks to be left alone.
    pub fn after(&self) -> Option<Duration> {
        match self {
            Self::Transient { after, .. } | Self::Unavailable { after, .. } => *after,
            Self::Permanent(_) | Self::OutOfOrder(_) | Self::Conflict(_) | Self::Gone(_) => None,
        }
    }
}

/// Writes an error with what it came of.
pub fn chain(error: &dyn std::error::Error) -> String {
    hookgate_net::error_chain(error)
}
