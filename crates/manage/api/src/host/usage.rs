//! How much of its limits a tenant uses.

use hookgate_config::schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A tenant's usage, as this gateway last measured it. An event counts once for each of its destinations.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Usage {
    /// The number of waiting and parked events, and `max_backlog`.
    pub backlog: LimitUsage,
    /// The bytes of the backlog, parked events and payloads, and `max_stored`.
    pub stored: LimitUsage,
    /// The bytes of the spill, and `max_spill`.
    pub spill: LimitUsage,
    /// The bytes on a local disk, and the tenant's current share of it. Missing while less than half of that is used.
    pub disk: Option<LimitUsage>,
    /// Missing if the history is off or unavailable.
    pub history: Option<HistoryUsage>,
    /// False if this gateway cannot read the parking store, so that waiting and parked events are not counted.
    pub is_complete: bool,
}

/// A limit that is near or has been reached.
pub struct LimitWarning {
    /// Whether the limit has been reached.
    pub is_reached: bool,
    /// The limit and its usage.
    pub message: String,
    /// What happens to new events at the limit.
    pub hint: String,
}

impl Usage {
    /// Describes each limit that is near or has been reached.
    pub fn warnings(&self) -> Vec<LimitWarning> {
        let limits = [
            (
                self.backlog,
                "waiting and parked events",
                "new events are spilled if their source spills, and otherwise get 429",
            ),
            (
                self.stored,
                "stored data",
                "new events get 429, except that a shared source spills them",
            ),
            (
                self.spill,
                "spilled events",
                "events that would be spilled get 429",
            ),
            (
                self.disk.unwrap_or_default(),
                "disk space",
                "new events get 429, unless they can be spilled to another disk",
            ),
        ];
        let warnings = limits.into_iter().filter_map(|(usage, name, effect)| {
            let percent = usage.percent();
            let is_reached = percent >= 100;
            (percent >= LimitUsage::WARNING_PERCENT).then(|| LimitWarning {
                is_reached,
                message: format!("{percent}% of the limit on {name} is used"),
                hint: if is_reached {
                    format!("until stored events are delivered or dropped, {effect}")
                } else {
                    format!("at the limit, {effect}")
                },
            })
        });
        warnings.collect()
    }
}

/// The usage of one limit.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, ToSchema)]
pub struct LimitUsage {
    /// The amount in use.
    pub used: u64,
    /// The amount from which new events get 429 or are spilled. Missing if there is no limit.
    pub limit: Option<u64>,
}

impl LimitUsage {
    /// The percentage from which a tenant is warned.
    pub const WARNING_PERCENT: u64 = 80;

    /// Returns the used percentage, rounded down, or 0 without a limit.
    pub fn percent(self) -> u64 {
        self.limit
            .map_or(0, |limit| self.used.saturating_mul(100) / limit.max(1))
    }
}

/// A tenant's part of the history.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct HistoryUsage {
    /// The estimated size in bytes.
    pub used: u64,
    /// The time before which events have been removed.
    pub kept_since: Option<Timestamp>,
}
