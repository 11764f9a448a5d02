//! Defines how much a worker holds in memory, and for how long.

use std::time::Duration;

/// Limits on the number, size and duration of in-flight messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of messages held in memory.
    pub max_in_flight: usize,
    /// The maximum total size of the messages held in memory, in bytes. It may be exceeded by one message.
    pub max_bytes: usize,
    /// The visibility timeout of received messages. A heartbeat renews it each time a third of it has passed.
    pub visibility: Duration,
    /// The grace period for in-flight events during shutdown.
    pub drain: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_in_flight: 100,
            max_bytes: 64 << 20,
            visibility: Duration::from_mins(1),
            drain: Duration::from_secs(25),
        }
    }
}
