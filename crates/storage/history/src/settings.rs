//! The settings of `[history]`.

use std::time::Duration;

pub use hookgate_sql::{Connect, Connecting, Location};

/// Where the history is stored, and how much of it is kept.
#[derive(Debug, Clone)]
pub struct HistorySettings {
    /// The store.
    pub location: Location,
    /// The limits on age and size.
    pub retention: Retention,
}

/// The limits beyond which the oldest partitions are removed.
#[derive(Debug, Clone, Copy)]
pub struct Retention {
    /// How long after its arrival an event is kept.
    pub max_age: Duration,
    /// The total size in bytes.
    pub max_size: u64,
}
