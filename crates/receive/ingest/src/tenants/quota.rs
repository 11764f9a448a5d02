//! Enforces a tenant's limits on new events.

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use governor::clock::Clock as _;
use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use hookgate_rates::{Rate, SharedRates};

/// A limit on the rate of new events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RateLimit {
    /// The average time between events. It is greater than zero.
    pub interval: Duration,
    /// The number of events that are accepted at once after an idle period.
    pub burst: NonZeroU32,
}

/// The limits of one tenant. `None` means that the tenant has no such limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TenantLimits {
    /// The maximum rate of new events.
    pub rate: Option<RateLimit>,
    /// The maximum size of a request body in bytes.
    pub max_body: Option<usize>,
    /// The number of waiting and parked events from which new events are rejected.
    pub max_backlog: Option<u64>,
    /// The total size of the backlog, parked events and payloads in bytes from which new events are rejected.
    pub max_stored: Option<u64>,
    /// The maximum total size of the spilled events in bytes.
    pub max_spill: Option<u64>,
}

/// A tenant's limits and their state, which all of its sources share.
#[derive(Debug, Default)]
pub struct TenantQuota {
    /// The limits.
    pub limits: TenantLimits,
    /// Created on first use, or taken over at a reload.
    limiter: OnceLock<Option<Arc<DefaultDirectRateLimiter>>>,
    is_backlog_full: AtomicBool,
}

impl TenantQuota {
    /// Creates a quota of which nothing is used.
    pub fn new(limits: TenantLimits) -> Self {
        Self {
            limits,
            ..Self::default()
        }
    }

    /// Continues with the state of the quota that a reload replaces, for each limit that is unchanged.
    pub fn inherit_state(&self, before: &Self) {
        if self.limits.rate.is_some() && self.limits.rate == before.limits.rate {
            // `before` may be `self`, so calling it from within `get_or_init` would deadlock.
            let _ = self.limiter.set(before.limiter().cloned());
        }
        if self.limits.max_backlog == before.limits.max_backlog {
            self.is_backlog_full
                .store(before.is_backlog_full(), Relaxed);
        }
    }

    fn limiter(&self) -> Option<&Arc<DefaultDirectRateLimiter>> {
        let create_limiter = || {
            let rate = self.limits.rate?;
            Some(Arc::new(RateLimiter::direct(
                Quota::with_period(rate.interval)?.allow_burst(rate.burst),
            )))
        };
        self.limiter.get_or_init(create_limiter).as_ref()
    }

    /// Counts a new event against the rate limit. If the limit is reached, returns the time until there is room.
    pub fn try_acquire(&self) -> Result<(), Duration> {
        let Some(limiter) = self.limiter() else {
            return Ok(());
        };
        limiter
            .check()
            .map_err(|until| until.wait_time_from(limiter.clock().now()))
    }

    /// Like [`Self::try_acquire`], with this process's part of the limit while `shared` is enabled.
    pub fn try_acquire_in_fleet(&self, tenant: &str, shared: &SharedRates) -> Result<(), Duration> {
        match self.limits.rate.filter(|_| shared.is_enabled()) {
            Some(RateLimit { interval, burst }) => {
                let burst = burst.get();
                shared.try_take(tenant, Rate { interval, burst })
            }
            None => self.try_acquire(),
        }
    }

    /// Returns whether the tenant's backlog has reached `max_backlog`.
    pub fn is_backlog_full(&self) -> bool {
        self.is_backlog_full.load(Relaxed)
    }

    /// Records the number of events in the tenant's backlog. Returns whether it is full, if that has changed.
    pub fn observe_backlog(&self, events: u64) -> Option<bool> {
        let is_full = self.limits.max_backlog.is_some_and(|max| events >= max);
        (self.is_backlog_full.swap(is_full, Relaxed) != is_full).then_some(is_full)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unused_quota_can_inherit_its_own_state() {
        let rate = Some(RateLimit {
            interval: Duration::from_hours(1),
            burst: NonZeroU32::MIN,
        });
        let quota = TenantQuota::new(TenantLimits {
            rate,
            ..TenantLimits::default()
        });
        quota.inherit_state(&quota);
        assert!(quota.try_acquire().is_ok());
        quota.inherit_state(&quota);
        assert!(quota.try_acquire().is_err());
    }
}
