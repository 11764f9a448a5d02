//! The SQS queue to which an admin has assigned a tenant of the management API.

use serde::{Deserialize, Serialize};

/// A period in which a tenant's events are sent to one queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QueuePeriod {
    /// The name of a separate queue, or `None` for the shared queue.
    pub queue: Option<String>,
    /// The start of the period, in milliseconds since the Unix epoch, or 0 for the time before the first assignment. Each
    /// message carries this as its `queue_epoch`.
    pub since: u64,
}

/// A tenant's queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QueueAssignment {
    /// The latest period, which may start in the future.
    pub current: QueuePeriod,
    /// The period before that, until all of its events have left its queue.
    pub previous: Option<QueuePeriod>,
}

impl QueueAssignment {
    /// The time between an assignment and its switch, in milliseconds. Every gateway has to read the assignment within it.
    pub const SWITCH_DELAY: u64 = 5000;

    /// A switch that is further ahead than this has already happened, and the clock has been set back since.
    pub const MAX_LEAD_MS: u64 = 3 * Self::SWITCH_DELAY;
}
