//! Divides the new events of one queue equally among the tenants that send to it.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use dashmap::DashMap;
use hookgate_message::Name;

/// The tenants' shares of one queue.
pub(super) struct FairShares {
    /// The number of new events admitted in this interval, by tenant.
    taken: DashMap<Name, u64>,
    /// The number of events that each tenant may submit per interval under backpressure: the previous interval's total,
    /// divided by the number of active tenants.
    fair: AtomicU64,
}

impl Default for FairShares {
    fn default() -> Self {
        Self {
            taken: DashMap::new(),
            fair: AtomicU64::new(u64::MAX),
        }
    }
}

impl FairShares {
    /// Counts an event and returns `true`, unless the tenant `is_limited` and has used up its share.
    pub fn try_acquire(&self, tenant: &Name, is_limited: bool) -> bool {
        let fair_share = if is_limited {
            self.fair.load(Relaxed)
        } else {
            u64::MAX
        };
        let take = |taken: &mut u64| {
            let is_admitted = *taken < fair_share;
            *taken += u64::from(is_admitted);
            is_admitted
        };
        if let Some(mut taken) = self.taken.get_mut(tenant) {
            return take(&mut taken);
        }
        take(&mut self.taken.entry(tenant.clone()).or_insert(0))
    }

    /// Reverses one call of [`Self::try_acquire`].
    pub fn release(&self, tenant: &Name) {
        if let Some(mut taken) = self.taken.get_mut(tenant) {
            *taken = taken.saturating_sub(1);
        }
    }

    /// Ends an interval, and calculates the share for the next one.
    pub fn end_interval(&self) {
        let mut total = 0;
        let mut tenants = 0;
        self.taken.retain(|_, taken| {
            total += *taken;
            tenants += u64::from(*taken > 0);
            std::mem::take(taken) > 0
        });
        let fair_share = total
            .checked_div(tenants)
            .map_or(u64::MAX, |fair| fair.max(1));
        self.fair.store(fair_share, Relaxed);
    }
}
