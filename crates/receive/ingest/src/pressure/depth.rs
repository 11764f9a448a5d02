//! Turns the depth of one queue into a level of backpressure.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use hookgate_interfaces::queue::TenantId;

use super::{PressureLevel, PressureLimits};

/// The number of poll intervals after which a depth reading is stale.
const STALE_AFTER_POLLS: u32 = 6;

/// The conclusions from one depth reading.
#[derive(Debug, Default)]
struct DepthReading {
    level: PressureLevel,
    total: Option<u64>,
    /// The time of the reading, in milliseconds on the monotonic clock.
    at: u64,
    /// The depth at which the queue became full.
    full_from: u64,
    /// The tenants that have filled the queue. `None` if that is unknown, or if the level is to apply to all tenants.
    largest: Option<HashSet<TenantId>>,
}

/// The latest depth reading of one queue.
#[derive(Debug, Default)]
pub(super) struct DepthGate(ArcSwap<DepthReading>);

impl DepthGate {
    /// Records a reading. `by_tenant` is the depth of each tenant, if known. Returns the level if it has changed.
    pub fn observe(
        &self,
        total: u64,
        by_tenant: Option<Vec<(TenantId, u64)>>,
        limits: &PressureLimits,
        now: u64,
    ) -> Option<PressureLevel> {
        let low = limits.low_water;
        let high = limits.high_water;
        let previous_reading = self.0.load();
        let was_full = previous_reading.level == PressureLevel::Full;
        // Once full, stay full until the depth is below the midpoint between the marks. Otherwise a depth near the high
        // water mark would flip the level with every reading.
        let closes_at = if was_full {
            low + (high - low) / 2
        } else {
            high
        };
        let level = if total >= closes_at.max(1) {
            PressureLevel::Full
        } else if total >= low {
            PressureLevel::Shared
        } else {
            PressureLevel::Open
        };
        let depth_when_full = if was_full {
            previous_reading.full_from
        } else {
            total
        };
        // The other tenants may still add to a full queue, but not without bound.
        let has_capacity =
            level == PressureLevel::Shared || total <= depth_when_full.saturating_add(high / 2);
        let by_tenant = by_tenant.filter(|_| level != PressureLevel::Open && has_capacity);
        let largest = by_tenant.map(|depths| largest_tenants(depths, low / 2));
        self.0.store(Arc::new(DepthReading {
            level,
            total: Some(total),
            at: now,
            full_from: depth_when_full,
            largest,
        }));
        (level != previous_reading.level).then_some(level)
    }

    /// Records that the queue reports no depth, which is no reason for backpressure.
    pub fn record_missing_reading(&self, now: u64) {
        self.0.store(Arc::new(DepthReading {
            at: now,
            ..DepthReading::default()
        }));
    }

    pub fn total(&self) -> Option<u64> {
        self.0.load().total
    }

    pub fn is_stale(&self, limits: &PressureLimits, now: u64) -> bool {
        Duration::from_millis(now.saturating_sub(self.0.load().at))
            > limits.poll * STALE_AFTER_POLLS
    }

    /// Returns the level for a tenant, or for the queue as a whole.
    pub fn level(
        &self,
        tenant: Option<&str>,
        limits: &PressureLimits,
        now: impl FnOnce() -> u64,
    ) -> PressureLevel {
        let depth_reading = self.0.load();
        if depth_reading.level == PressureLevel::Open || self.is_stale(limits, now()) {
            return PressureLevel::Open;
        }
        match depth_reading.largest.as_ref().zip(tenant) {
            Some((largest, tenant)) if !largest.contains(&TenantId::from_name(tenant)) => {
                PressureLevel::Open
            }
            _ => depth_reading.level,
        }
    }
}

/// Returns the tenants with the most messages, without which at most `rest` messages would be queued. Tenants with the
/// same depth are treated alike.
fn largest_tenants(mut depths: Vec<(TenantId, u64)>, rest: u64) -> HashSet<TenantId> {
    depths.sort_unstable_by_key(|(_, depth)| *depth);
    let mut cumulative_depth = 0;
    let cutoff_entry = depths.iter().find(|(_, depth)| {
        cumulative_depth += depth;
        cumulative_depth > rest
    });
    let min_depth = cutoff_entry.map_or(u64::MAX, |(_, depth)| *depth);
    let largest_entries = depths.iter().filter(|(_, depth)| *depth >= min_depth);
    largest_entries.map(|(tenant, _)| *tenant).collect()
}
