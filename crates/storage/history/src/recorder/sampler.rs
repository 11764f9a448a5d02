//! Limits the duplicates and rejections that are recorded, so that a flood cannot displace the events.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::settings::Retention;

const MINUTE: Duration = Duration::from_mins(1);

/// The number of records of one class in a minute.
const MAX_PER_CLASS: u32 = 20;

/// The number of rejections of all classes in a minute.
pub(super) const REJECTIONS_IN_TOTAL: u32 = 300;

/// The maximum number of classes in a minute, which bounds the memory.
const MAX_CLASSES: usize = 100_000;

/// The records of a sampler take at most one of this many parts of the history's maximum size.
const SIZE_DIVISOR: u64 = 10;

/// The number of periods of the retention, each of which has an equal part of those bytes.
const RETENTION_PERIODS: u32 = 30;

/// Returns whether a tenant that has used `own` of a budget may use more. Beyond the budget, as much again is reserved for the
/// tenants that have used little.
fn is_within_budget(total: u64, own: Option<&u64>, budget: u64) -> bool {
    total < budget || (total < 2 * budget && own.is_none_or(|own| *own < budget / 15))
}

/// Admits the first records of each class in each minute, until the bytes of the current period are used up.
pub(super) struct Sampler {
    max_per_minute: u32,
    state: Mutex<SamplerState>,
}

#[derive(Default)]
struct SamplerState {
    minute_end: Duration,
    total: u32,
    /// The count for the hash of each class.
    counts: HashMap<u64, u32>,
    period: Duration,
    period_end: Duration,
    max_bytes: u64,
    bytes: u64,
    /// The parts of `total` and of `bytes`, by tenant.
    tenant_totals: HashMap<String, u64>,
    tenant_bytes: HashMap<String, u64>,
}

impl Sampler {
    pub fn new(max_per_minute: u32) -> Self {
        Self {
            max_per_minute,
            state: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, SamplerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_retention(&self, retention: Retention) {
        let mut state = self.state();
        (state.period, state.max_bytes) = (
            retention.max_age / RETENTION_PERIODS,
            retention.max_size / SIZE_DIVISOR / u64::from(RETENTION_PERIODS),
        );
    }

    /// `now` is a monotonic time.
    pub fn admits(&self, tenant: &str, class: impl Hash, now: Duration) -> bool {
        let mut state = self.state();
        if now >= state.minute_end {
            (state.minute_end, state.total, state.counts) = (now + MINUTE, 0, HashMap::new());
            state.tenant_totals.clear();
        }
        if now >= state.period_end {
            (state.period_end, state.bytes) = (now + state.period, 0);
            state.tenant_bytes.clear();
        }
        if !is_within_budget(
            state.total.into(),
            state.tenant_totals.get(tenant),
            self.max_per_minute.into(),
        ) || !is_within_budget(state.bytes, state.tenant_bytes.get(tenant), state.max_bytes)
            || state.counts.len() >= MAX_CLASSES
        {
            return false;
        }
        let class = state.counts.hasher().hash_one(class);
        let count = state.counts.entry(class).or_default();
        let is_admitted = *count < MAX_PER_CLASS;
        *count += u32::from(is_admitted);
        if is_admitted {
            state.total += 1;
            *state.tenant_totals.entry(tenant.to_owned()).or_default() += 1;
        }
        is_admitted
    }

    /// Counts the size of a record that was admitted.
    pub fn count_bytes(&self, tenant: &str, size: u64) {
        let mut state = self.state();
        state.bytes += size;
        *state.tenant_bytes.entry(tenant.to_owned()).or_default() += size;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_exhausts_only_its_own_sample_class_until_the_total_limit_is_reached() {
        let sampler = Sampler::new(50);
        sampler.set_retention(Retention {
            max_age: Duration::from_hours(30),
            max_size: 300 * 8000,
        });
        let count_admitted = |class: &str, now| {
            (0..1000)
                .filter(|_| sampler.admits("busy", class, now))
                .inspect(|_| sampler.count_bytes("busy", 100))
                .count()
        };
        assert_eq!(
            ["a", "a", "b", "c", "d"].map(|class| count_admitted(class, Duration::ZERO)),
            [20, 0, 20, 10, 0]
        );
        assert_eq!(
            [1, 2, 3, 60].map(|minutes| count_admitted("a", MINUTE * minutes)),
            [20, 10, 0, 20]
        );
        for minutes in [60, 61] {
            assert_eq!(
                ["b", "c", "d"].map(|class| count_admitted(class, MINUTE * minutes))[2],
                0
            );
            assert!(sampler.admits("quiet", "e", MINUTE * minutes));
        }
    }
}
