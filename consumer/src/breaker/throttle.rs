//! Holds a destination's attempts for the time that a 429 response has requested with `Retry-After`.
//!
//! The response does not say whether the limit applies to the key, the tenant or the whole destination. An event of another
//! key is therefore sent as a probe, and its success ends the hold. The limited event then still waits for its own backoff.
//! A probe of a limited tenant says nothing about other tenants, so one probe of another tenant may follow it.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::backoff::MOST_ASKED;
use crate::outcome::{FailedAttempt, Failure};

/// How long an event of a limited tenant leaves the probe to other tenants, whose events may have to be read from a backlog.
const SAME_TENANT_DELAY: Duration = Duration::from_millis(100);

/// How long an event that has failed before leaves the probe to events that are more likely to succeed.
const FAILED_EVENT_DELAY: Duration = Duration::from_secs(1);

/// Identifies an ordering key and its tenant without an allocation. A collision affects only the choice of a probe.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct KeyDigest {
    tenant: u64,
    key: u64,
}

fn digest(text: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(text)
}

impl KeyDigest {
    pub fn new(tenant: &str, key: &str) -> Self {
        Self {
            tenant: digest(tenant),
            key: digest(key),
        }
    }
}

/// The relation of a probe to the limited events. A greater value tells more about the destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ProbeKind {
    SameTenant,
    OtherTenant,
}

#[derive(Debug)]
struct DestinationHold {
    until: Instant,
    limited_tenants: BTreeSet<u64>,
    limited_keys: BTreeSet<u64>,
    /// The random id and the kind of the probe in flight.
    probe: Option<(u64, ProbeKind)>,
    failed_probe: Option<ProbeKind>,
}

impl DestinationHold {
    /// Returns the kind of probe that the tenant can make now, if any.
    fn probe_for(&self, tenant: u64) -> Option<ProbeKind> {
        let kind = if self.limited_tenants.contains(&tenant) {
            ProbeKind::SameTenant
        } else {
            ProbeKind::OtherTenant
        };
        (self.probe.is_none() && self.failed_probe < Some(kind)).then_some(kind)
    }
}

/// The rate limit that one destination has reported to this worker.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    hold: Mutex<Option<DestinationHold>>,
    /// False if there is certainly no hold, so that ordinary attempts take no lock.
    may_be_held: AtomicBool,
    changed: Notify,
}

/// Permit for the requests of one attempt. If a probe's permit is dropped without a result, another event can probe.
#[derive(Debug)]
pub(crate) struct ThrottlePermit<'a> {
    throttle: &'a Throttle,
    key: KeyDigest,
    probe: Option<u64>,
    has_ended: AtomicBool,
}

impl Throttle {
    /// Locks the hold, after removing it if it has expired.
    fn current(&self) -> MutexGuard<'_, Option<DestinationHold>> {
        let mut hold = self.hold.lock().unwrap_or_else(PoisonError::into_inner);
        hold.take_if(|hold| hold.until <= Instant::now());
        self.may_be_held.store(hold.is_some(), Relaxed);
        hold
    }

    fn is_held_and(&self, condition: impl FnOnce(&DestinationHold) -> bool) -> bool {
        self.may_be_held.load(Relaxed) && self.current().as_ref().is_some_and(condition)
    }

    pub fn is_held(&self) -> bool {
        self.is_held_and(|_| true)
    }

    /// Returns whether a hold is waiting for a probe of another tenant, and `tenant` is one.
    pub fn awaits_probe_of(&self, tenant: &str) -> bool {
        self.is_held_and(|hold| hold.probe_for(digest(tenant)) == Some(ProbeKind::OtherTenant))
    }

    /// Waits until there is no hold, or the event may probe.
    pub async fn admit(&self, key: KeyDigest, has_failed: bool) -> ThrottlePermit<'_> {
        let probe = if self.is_held() {
            Box::pin(self.wait(key, has_failed)).await
        } else {
            None
        };
        ThrottlePermit {
            throttle: self,
            key,
            probe,
            has_ended: AtomicBool::new(false),
        }
    }

    /// Returns the id of the event's probe, or `None` when the hold has ended.
    async fn wait(&self, key: KeyDigest, has_failed: bool) -> Option<u64> {
        let arrived = Instant::now();
        let probe_time = |kind| match kind {
            ProbeKind::SameTenant if has_failed => arrived + FAILED_EVENT_DELAY + SAME_TENANT_DELAY,
            ProbeKind::OtherTenant if has_failed => arrived + FAILED_EVENT_DELAY,
            ProbeKind::SameTenant => arrived + SAME_TENANT_DELAY,
            ProbeKind::OtherTenant => arrived,
        };
        loop {
            let changed = self.changed.notified();
            let next_check = {
                let mut current = self.current();
                let hold = current.as_mut()?;
                let is_other_key = !hold.limited_keys.contains(&key.key);
                match hold.probe_for(key.tenant).filter(|_| is_other_key) {
                    Some(kind) if probe_time(kind) <= Instant::now() => {
                        let id = fastrand::u64(..);
                        hold.probe = Some((id, kind));
                        return Some(id);
                    }
                    Some(kind) => probe_time(kind).min(hold.until),
                    None => hold.until,
                }
            };
            let _ = timeout_at(next_check, changed).await;
        }
    }

    /// Starts or extends the hold.
    fn limit(&self, key: KeyDigest, delay: Duration) {
        let until = Instant::now() + delay.min(MOST_ASKED);
        let mut current = self.current();
        let hold = current.get_or_insert_with(|| DestinationHold {
            until,
            limited_tenants: BTreeSet::new(),
            limited_keys: BTreeSet::new(),
            probe: None,
            failed_probe: None,
        });
        hold.until = hold.until.max(until);
        hold.limited_tenants.insert(key.tenant);
        hold.limited_keys.insert(key.key);
        self.may_be_held.store(true, Relaxed);
    }
}

impl ThrottlePermit<'_> {
    pub fn is_probe(&self) -> bool {
        self.probe.is_some()
    }

    /// Returns whether the attempt may send a request. Once a later hold has prevented one, the result stays false.
    pub fn is_valid(&self) -> bool {
        let is_own = |(id, _)| Some(id) == self.probe;
        if (self.throttle).is_held_and(|hold| !hold.probe.is_some_and(is_own)) {
            self.has_ended.store(true, Relaxed);
        }
        !self.has_ended.load(Relaxed)
    }

    /// Records the result of a request. A failure ends the attempt, so recording it again has no effect.
    pub fn record<T>(&self, outcome: &Result<T, FailedAttempt>) {
        let Err(failed) = outcome else {
            return self.succeeded();
        };
        if !failed.is_from_destination || self.has_ended.swap(true, Relaxed) {
            return;
        }
        if let Some(delay) = failed.rate_limit_delay() {
            self.throttle.limit(self.key, delay);
        }
        match failed.failure {
            Failure::Permanent(_) => self.succeeded(),
            _ => self.end_probe(|hold, kind| hold.failed_probe = Some(kind)),
        }
    }

    /// Ends the hold if this is its probe. Any other request began before the hold, and says nothing about it.
    pub(super) fn succeeded(&self) {
        self.end_probe(|hold, _| hold.until = Instant::now());
    }

    fn end_probe(&self, update: impl FnOnce(&mut DestinationHold, ProbeKind)) {
        if let Some(own) = self.probe
            && let Some(hold) = self.throttle.current().as_mut()
            && let Some((_, kind)) = hold.probe.take_if(|(id, _)| *id == own)
        {
            update(hold, kind);
            self.throttle.changed.notify_waiters();
        }
    }
}

impl Drop for ThrottlePermit<'_> {
    fn drop(&mut self) {
        self.end_probe(|_, _| {});
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;
    use crate::outcome::ReshapeStep;

    const HOLD: Duration = Duration::from_mins(1);

    fn limited() -> Result<(), FailedAttempt> {
        Err(FailedAttempt::rate_limited(HOLD))
    }

    /// Returns `None` if the key, whose first letter is its tenant, has to wait.
    async fn admit<'a>(throttle: &'a Throttle, key: &str) -> Option<ThrottlePermit<'a>> {
        let admission = throttle.admit(KeyDigest::new(&key[..1], key), false);
        timeout(HOLD / 20, admission).await.ok()
    }

    async fn held() -> Throttle {
        let throttle = Throttle::default();
        admit(&throttle, "a1").await.unwrap().record(&limited());
        throttle
    }

    #[tokio::test(start_paused = true)]
    async fn another_tenant_probes_first_and_its_failure_is_final() {
        let throttle = held().await;
        let (same, other) = tokio::join!(biased; admit(&throttle, "a2"), admit(&throttle, "b1"));
        assert!(same.is_none());
        other.unwrap().record(&limited());
        for key in ["a2", "b2", "c1"] {
            assert!(admit(&throttle, key).await.is_none(), "{key}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_limited_key_never_probes_and_an_unsent_probe_is_replaced() {
        let throttle = held().await;
        assert!(admit(&throttle, "a1").await.is_none());
        drop(admit(&throttle, "a2").await.unwrap());
        let refetch = limited().map_err(|failed| failed.in_step(ReshapeStep::Refetch));
        admit(&throttle, "a3").await.unwrap().record(&refetch);
        admit(&throttle, "a4").await.unwrap().record(&Ok(()));
        assert!(!throttle.is_held());
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_from_before_the_hold_neither_ends_it_nor_continues() {
        let throttle = Throttle::default();
        let earlier = admit(&throttle, "b1").await.unwrap();
        admit(&throttle, "a1").await.unwrap().record(&limited());
        earlier.record(&Ok(()));
        assert!(throttle.is_held() && !earlier.is_valid());
    }
}
