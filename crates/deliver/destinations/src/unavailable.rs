//! Takes the place of a destination whose secrets cannot be used. Its events wait, as they do during an outage, until a
//! reload replaces it.

use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_message::Received;
use hookgate_policy::destination::Deliver;
use hookgate_policy::outcome::{Counting, FailedAttempt};

/// The error that a tenant sees.
pub const UNUSABLE_ERROR: &str = "the destination's settings or secrets cannot be used";

/// A destination that fails every attempt without using up the event's attempts.
pub struct Unavailable {
    /// Why the destination cannot be used.
    pub reason: String,
    /// Whether a tenant owns the destination. Its attempts then omit the reason, which may name the operator's files.
    pub is_owned: bool,
    /// How long an event may wait before it is parked.
    pub max_age: Duration,
    /// Whether the real destination enforces the provider's sequence, which determines the order of parked events.
    pub guards_sequence: bool,
}

impl Deliver for Unavailable {
    async fn deliver(&self, _: &Received<'_>) -> Result<(), Failure> {
        Err(Failure::unavailable(if self.is_owned {
            UNUSABLE_ERROR
        } else {
            &self.reason
        }))
    }

    async fn try_deliver(&self, event: &Received<'_>) -> Result<(), FailedAttempt> {
        self.deliver(event).await.map_err(|failure| FailedAttempt {
            counting: Counting::Never,
            ..failure.into()
        })
    }

    fn max_age(&self) -> Option<Duration> {
        Some(self.max_age)
    }

    fn guards_sequence(&self) -> bool {
        self.guards_sequence
    }
}
