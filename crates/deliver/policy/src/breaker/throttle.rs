//! Holds a destination's attempts for the time that a 429 response has requested with `Retry-After`.
//!
//! The response does not say whether the limit applies to the key, the tenant or the whole destination. An event of another
//! key is therefore sent as a probe. Its success releases its own tenant, and all tenants that have had no 429. The limited
//! event then still waits for its own backoff. A probe of a limited tenant says nothing about other tenants, so one probe of
//! another tenant may follow its 429.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::backoff::MOST_ASKED;
use crate::outcome::FailedAttempt;

/// How long an event of a limited tenant leaves the probe to other tenants, whose events may have to be read from a backlog.
const SAME_TENANT_DELAY: Duration = Duration::from_millis(100);

/// How long an event that has failed before leaves the probe to events that are more likely to succeed.
const FAILED_EVENT_DELAY: Duration = Duration::from_secs(1);

/// The time between a probe that has failed without a 429 and the next one.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// A tenant that has been held for less time than this keeps its places in a backlog's drain.
const MIN_POSTPONEMENT: Duration = Duration::from_secs(1);

/// The longest time for which a postponed key can miss the early end of a hold.
const MAX_POSTPONEMENT: Duration = Duration::from_secs(30);

/// Identifies an ordering key and its tenant without an allocation. A collision can only delay an event.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeyDigest {
    pub(super) tenant: u64,
    pub(super) key: u64,
}

fn digest(text: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(text)
}

impl KeyDigest {
    /// Hashes a tenant's name and an ordering key.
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

#[derive(Debug, Clone, Copy)]
struct HoldProbe {
    id: u64,
    key: u64,
    kind: ProbeKind,
}

/// The hold of a tenant that has had a 429.
#[derive(Debug)]
struct TenantHold {
    since: Instant,
    until: Instant,
    /// Whether the tenant's probe has had a 429 too.
    is_confirmed: bool,
}

#[derive(Debug)]
struct DestinationHold {
    /// The end of the hold of all tenants, unless it has ended.
    until: Option<Instant>,
    /// The greatest kind of probe that has had a 429 during the hold of all tenants.
    limited_probe: Option<ProbeKind>,
    tenants: BTreeMap<u64, TenantHold>,
    /// The keys that may not probe, each until a time.
    excluded_keys: BTreeMap<u64, Instant>,
    /// The probe in flight.
    probe: Option<HoldProbe>,
    next_probe: Instant,
}

impl DestinationHold {
    /// Removes the parts that have expired. Returns whether nothing is left.
    fn expire(&mut self, now: Instant) -> bool {
        self.until.take_if(|until| *until <= now);
        self.limited_probe.take_if(|_| self.until.is_none());
        self.tenants.retain(|_, tenant| tenant.until > now);
        self.until.is_none() && self.tenants.is_empty()
    }

    /// Returns the ends of the holds that apply to a tenant.
    fn end_times(&self, tenant: u64) -> impl Iterator<Item = Instant> {
        let tenant_hold = self
            .tenants
            .get(&tenant)
            .map(|tenant_hold| tenant_hold.until);
        self.until.into_iter().chain(tenant_hold)
    }

    fn applies_to(&self, tenant: u64) -> bool {
        self.end_times(tenant).next().is_some()
    }

    /// Returns the kind of probe that the tenant can make next, if any.
    fn probe_for(&self, tenant: u64) -> Option<ProbeKind> {
        let kind = match self.tenants.get(&tenant) {
            Some(tenant_hold) if tenant_hold.is_confirmed => return None,
            Some(_) => ProbeKind::SameTenant,
            None => self.until.and(Some(ProbeKind::OtherTenant))?,
        };
        (self.probe.is_none() && self.limited_probe < Some(kind)).then_some(kind)
    }

    fn earliest_probe(&self, key: KeyDigest) -> Instant {
        let excluded = self.excluded_keys.get(&key.key);
        excluded.map_or(self.next_probe, |until| self.next_probe.max(*until))
    }

    /// Keeps a key from probing for the rest of its hold.
    fn exclude(&mut self, key: KeyDigest) {
        let now = Instant::now();
        self.excluded_keys.retain(|_, until| *until > now);
        let hold_end = self.end_times(key.tenant).max().unwrap_or(now);
        self.excluded_keys.insert(key.key, hold_end);
    }
}

/// The rate limit that one destination has reported to this worker.
#[derive(Debug, Default)]
pub struct Throttle {
    hold: Mutex<Option<DestinationHold>>,
    /// False if there is certainly no hold, so that ordinary attempts take no lock.
    may_be_held: AtomicBool,
    changed: Notify,
}

/// Permit for the requests of one attempt. If a probe's permit is dropped without a result, another event can probe.
#[derive(Debug)]
pub struct ThrottlePermit<'a> {
    throttle: &'a Throttle,
    pub(super) key: KeyDigest,
    probe: Option<u64>,
    has_ended: AtomicBool,
}

impl Throttle {
    /// Locks the hold, after removing it if it has expired.
    fn lock_hold(&self) -> MutexGuard<'_, Option<DestinationHold>> {
        let mut hold = self.hold.lock().unwrap_or_else(PoisonError::into_inner);
        hold.take_if(|hold| hold.expire(Instant::now()));
        self.may_be_held.store(hold.is_some(), Relaxed);
        hold
    }

    fn is_held_and(&self, condition: impl FnOnce(&DestinationHold) -> bool) -> bool {
        self.may_be_held.load(Relaxed) && self.lock_hold().as_ref().is_some_and(condition)
    }

    /// Returns whether any tenant is held.
    pub fn is_held(&self) -> bool {
        self.is_held_and(|_| true)
    }

    pub(crate) fn is_tenant_held(&self, tenant: &str) -> bool {
        self.is_held_and(|hold| hold.applies_to(digest(tenant)))
    }

    /// Returns whether the tenant is held for a 429 of its own.
    pub fn has_limited(&self, tenant: &str) -> bool {
        self.is_held_and(|hold| hold.tenants.contains_key(&digest(tenant)))
    }

    /// Ends the hold for all tenants.
    pub(super) fn end_hold(&self) {
        *self.lock_hold() = None;
        self.changed.notify_waiters();
    }

    /// Returns how long a key of a limited tenant should make way for other tenants, if they could send and it cannot. The
    /// time grows with the age of the hold, because each postponement costs a write.
    pub fn postponement(&self, tenant: &str, key: &str) -> Option<Duration> {
        let hold_guard = self.may_be_held.load(Relaxed).then(|| self.lock_hold())?;
        let hold = hold_guard.as_ref()?;
        let key = KeyDigest::new(tenant, key);
        let tenant_hold = hold.tenants.get(&key.tenant)?;
        let now = Instant::now();
        let age = now - tenant_hold.since;
        let keeps_position = age < MIN_POSTPONEMENT
            || hold.limited_probe == Some(ProbeKind::OtherTenant)
            || hold.probe.is_some_and(|probe| probe.key == key.key)
            || (hold.probe_for(key.tenant).is_some() && hold.earliest_probe(key) <= now);
        (!keeps_position).then(|| age.min(tenant_hold.until - now).min(MAX_POSTPONEMENT))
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
        let ready_at = Instant::now() + FAILED_EVENT_DELAY * u32::from(has_failed);
        loop {
            let changed = self.changed.notified();
            let next_check = {
                let mut current = self.lock_hold();
                let hold = current.as_mut()?;
                let end = hold.end_times(key.tenant).min()?;
                let earliest = ready_at.max(hold.earliest_probe(key));
                let probe_time = |kind| match kind {
                    ProbeKind::SameTenant => earliest + SAME_TENANT_DELAY,
                    ProbeKind::OtherTenant => earliest,
                };
                match hold.probe_for(key.tenant) {
                    Some(kind) if probe_time(kind) <= Instant::now() => {
                        let id = fastrand::u64(..);
                        hold.probe = Some(HoldProbe {
                            id,
                            key: key.key,
                            kind,
                        });
                        return Some(id);
                    }
                    Some(kind) => probe_time(kind).min(end),
                    None => end,
                }
            };
            let _ = timeout_at(next_check, changed).await;
        }
    }

    /// Starts or extends the hold.
    fn start_or_extend_hold(&self, key: KeyDigest, delay: Duration) {
        let now = Instant::now();
        let hold_end = now + delay.min(MOST_ASKED);
        let mut current = self.lock_hold();
        let hold = current.get_or_insert_with(|| DestinationHold {
            until: None,
            limited_probe: None,
            tenants: BTreeMap::new(),
            excluded_keys: BTreeMap::new(),
            probe: None,
            next_probe: now,
        });
        // Once the other tenants have been released, a further 429 of a held tenant says nothing about them.
        if hold.until.is_some() || !hold.tenants.contains_key(&key.tenant) {
            hold.until = hold.until.max(Some(hold_end));
        }
        let tenant_hold = hold.tenants.entry(key.tenant).or_insert(TenantHold {
            since: now,
            until: hold_end,
            is_confirmed: false,
        });
        tenant_hold.until = tenant_hold.until.max(hold_end);
        hold.exclude(key);
        self.may_be_held.store(true, Relaxed);
    }
}

impl ThrottlePermit<'_> {
    /// Returns whether the attempt tests if the rate limit has ended.
    pub fn is_probe(&self) -> bool {
        self.probe.is_some()
    }

    /// Returns whether the attempt may send a request. Once a later hold has prevented one, the result stays false.
    pub fn is_valid(&self) -> bool {
        let is_own_probe = |probe: HoldProbe| Some(probe.id) == self.probe;
        if (self.throttle).is_held_and(|hold| {
            hold.applies_to(self.key.tenant) && !hold.probe.is_some_and(is_own_probe)
        }) {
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
            self.throttle.start_or_extend_hold(self.key, delay);
        }
        match failed.failure {
            Failure::Permanent(_) => self.succeeded(),
            _ if failed.is_rate_limited => self.end_probe(|hold, kind| {
                hold.limited_probe = Some(kind);
                if let Some(tenant_hold) = hold.tenants.get_mut(&self.key.tenant) {
                    tenant_hold.is_confirmed = true;
                }
            }),
            _ => self.end_probe(|hold, _| {
                hold.exclude(self.key);
                hold.next_probe = Instant::now() + PROBE_INTERVAL;
            }),
        }
    }

    /// Ends the holds that apply to the tenant, if this is a probe. Any other request says nothing about them.
    pub fn succeeded(&self) {
        self.end_probe(|hold, _| {
            hold.until = None;
            hold.tenants.remove(&self.key.tenant);
        });
    }

    fn end_probe(&self, update: impl FnOnce(&mut DestinationHold, ProbeKind)) {
        if let Some(tenant_hold) = self.probe
            && let Some(hold) = self.throttle.lock_hold().as_mut()
            && let Some(probe) = hold.probe.take_if(|probe| probe.id == tenant_hold)
        {
            update(hold, probe.kind);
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

    const HOLD_DURATION: Duration = Duration::from_mins(1);

    fn rate_limited_result() -> Result<(), FailedAttempt> {
        Err(FailedAttempt::rate_limited(HOLD_DURATION))
    }

    /// Returns `None` if the key, whose first letter is its tenant, has to wait.
    async fn admit<'a>(throttle: &'a Throttle, key: &str) -> Option<ThrottlePermit<'a>> {
        let admission = throttle.admit(KeyDigest::new(&key[..1], key), false);
        timeout(HOLD_DURATION / 20, admission).await.ok()
    }

    async fn held_throttle() -> Throttle {
        let throttle = Throttle::default();
        admit(&throttle, "a1")
            .await
            .unwrap()
            .record(&rate_limited_result());
        throttle
    }

    #[tokio::test(start_paused = true)]
    async fn another_tenant_probes_a_rate_limit_first_and_its_429_ends_the_probing() {
        let throttle = held_throttle().await;
        let (same, other) = tokio::join!(biased; admit(&throttle, "a2"), admit(&throttle, "b1"));
        assert!(same.is_none());
        other.unwrap().record(&rate_limited_result());
        for key in ["a2", "b2", "c1"] {
            assert!(admit(&throttle, key).await.is_none(), "{key}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_limited_key_never_probes_and_an_unsent_probe_is_replaced() {
        let throttle = held_throttle().await;
        assert!(admit(&throttle, "a1").await.is_none());
        drop(admit(&throttle, "a2").await.unwrap());
        let refetch = rate_limited_result().map_err(|failed| failed.in_step(ReshapeStep::Refetch));
        admit(&throttle, "a3").await.unwrap().record(&refetch);
        admit(&throttle, "a4").await.unwrap().record(&Ok(()));
        assert!(!throttle.is_held());
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_admitted_before_a_rate_limit_is_invalid_and_does_not_end_it() {
        let throttle = Throttle::default();
        let earlier_permit = admit(&throttle, "b1").await.unwrap();
        admit(&throttle, "a1")
            .await
            .unwrap()
            .record(&rate_limited_result());
        earlier_permit.record(&Ok(()));
        assert!(throttle.is_held() && !earlier_permit.is_valid());
    }

    #[tokio::test(start_paused = true)]
    async fn a_probe_that_fails_without_a_429_is_followed_by_one_of_another_key() {
        let throttle = held_throttle().await;
        let started_at = Instant::now();
        for key in ["b1", "b2"] {
            let failed_outcome = Err(Failure::transient("500").into());
            admit(&throttle, key)
                .await
                .unwrap()
                .record::<()>(&failed_outcome);
        }
        assert_eq!(started_at.elapsed(), PROBE_INTERVAL);
        assert!(admit(&throttle, "b1").await.is_none());
        assert!(admit(&throttle, "a2").await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn after_another_tenants_success_the_limited_tenant_depends_on_its_own_probe() {
        for outcome in [Ok(()), rate_limited_result()] {
            let throttle = held_throttle().await;
            admit(&throttle, "b1").await.unwrap().record(&Ok(()));
            let probe = admit(&throttle, "a2").await.unwrap();
            assert!(admit(&throttle, "a3").await.is_none());
            probe.record(&outcome);
            assert_eq!(admit(&throttle, "a3").await.is_some(), outcome.is_ok());
            assert_eq!(throttle.is_tenant_held("a"), outcome.is_err());
            assert!(!throttle.is_tenant_held("b"));
        }
    }
}
