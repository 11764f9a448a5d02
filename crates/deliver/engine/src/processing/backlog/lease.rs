//! Holds the lease on a key of a backlog while one of its entries is attempted.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hookgate_backlog::key::{KeyBacklog, LeaseResult};
use hookgate_backlog::lease_duration;
use hookgate_backlog::record::{BacklogState, PlacedEntry};
use hookgate_policy::{failpoint, log_target};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::processing::report::report_parked;
use crate::processing::{Processor, Waiting, WorkLease};
use crate::telemetry::Telemetry;

/// How long after a write an operator's retry may continue without checking that it has not been stopped.
const RETRY_RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How often a waiting entry checks whether the circuit has opened or a hold has begun.
const CIRCUIT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The lease for one entry. It is acquired at the latest when the destination is ready for the attempt.
pub(super) struct EntryLease<'a> {
    key: Mutex<(&'a mut KeyBacklog, Option<Instant>)>,
    entry: &'a PlacedEntry,
    /// The state in which the entry is to be attempted.
    state: BacklogState,
    is_held: AtomicBool,
    /// The age of the lease when the entry's turn began.
    initial_age: Duration,
    cancellation: CancellationToken,
    telemetry: &'a Telemetry,
    /// Returns whether the key has to give up its place instead of waiting in it.
    pub must_yield: &'a (dyn Fn() -> bool + Sync),
}

impl<'a> EntryLease<'a> {
    pub fn new<D>(
        key: &'a mut KeyBacklog,
        entry: &'a PlacedEntry,
        state: BacklogState,
        work: &'a Processor<D>,
    ) -> Self {
        let granted_at = key
            .lease_age()
            .and_then(|age| Instant::now().checked_sub(age));
        Self {
            is_held: AtomicBool::new(key.is_leased()),
            initial_age: key.lease_age().unwrap_or_default(),
            key: Mutex::new((key, granted_at)),
            entry,
            state,
            cancellation: work.stop.child_token(),
            telemetry: &work.telemetry,
            must_yield: &|| false,
        }
    }

    /// Acquires or renews the lease, unless it was written within `fresh`. Returns whether the entry may be attempted.
    async fn renew(&self, fresh: Duration) -> bool {
        let (key, granted) = &mut *self.key.lock().await;
        if granted.is_some_and(|at| at.elapsed() < fresh) {
            return !self.cancellation.is_cancelled();
        }
        let now = Instant::now();
        let result = key.lease(&self.entry.position, self.state).await;
        self.is_held.store(key.is_leased(), Relaxed);
        match result {
            Ok(LeaseResult::Granted) => {
                if granted.replace(now).is_none() {
                    failpoint::here(failpoint::AFTER_LEASE);
                }
                return !self.cancellation.is_cancelled();
            }
            Ok(LeaseResult::Denied) => self.cancellation.cancel(),
            Ok(LeaseResult::Parked(failed)) => {
                report_parked(self.telemetry, &self.entry.entry.event, &failed);
                self.telemetry.event("parked");
                self.cancellation.cancel();
            }
            Err(error) => {
                if let Some(line) = self.telemetry.parking_error_permit("lease") {
                    tracing::warn!(
                        target: log_target::EVENTS, %error, key = key.id().key, left_out = line.suppressed,
                        "the lease on a key of the backlog could not be written"
                    );
                }
            }
        }
        false
    }

    /// Returns whether the lease is held, after acquiring it if necessary.
    pub async fn is_acquired(&self) -> bool {
        self.is_held.load(Relaxed) || self.is_valid().await
    }

    /// Runs `work` and renews the lease meanwhile, so that no other worker takes over the key during a long attempt.
    pub async fn renew_during<T>(&self, work: impl Future<Output = T>) -> T {
        let renewals = async {
            let mut age = self.initial_age;
            loop {
                sleep((lease_duration() / 3).saturating_sub(std::mem::take(&mut age))).await;
                if self.is_held.load(Relaxed) {
                    Box::pin(self.renew(Duration::ZERO)).await;
                }
            }
        };
        tokio::select! {
            biased;
            result = work => result,
            never = renewals => never,
        }
    }
}

impl WorkLease for EntryLease<'_> {
    fn cancellation(&self) -> &CancellationToken {
        &self.cancellation
    }

    async fn is_valid(&self) -> bool {
        let is_retry = self.state == BacklogState::Retry;
        self.renew(if is_retry {
            RETRY_RECHECK_INTERVAL
        } else {
            lease_duration() / 2
        })
        .await
    }

    /// An operator's retry keeps its place until it ends. Any other entry releases the lease instead of waiting with it.
    async fn deferred(&self, waiting: Waiting<'_>) {
        if self.state == BacklogState::Retry {
            return std::future::pending().await;
        }
        let is_held = self.is_held.load(Relaxed);
        let tenant = &self.entry.entry.route.tenant;
        let must_release = || is_held && (waiting.has_failed || waiting.breaker.blocks(tenant));
        while !must_release() && !(self.must_yield)() {
            sleep(CIRCUIT_CHECK_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use hookgate_backlog::key::{AddReason, NewEntry};
    use hookgate_backlog::record::{BacklogId, EntryRoute};
    use hookgate_policy::testing::sample;

    use super::*;
    use crate::processing::testing::processor;
    use crate::routing::Declaration;

    #[tokio::test(start_paused = true)]
    async fn a_lease_that_is_old_when_the_attempt_begins_is_renewed_before_it_expires() {
        let (work, _directory) = processor(Declaration::default());
        let backlog = &work.backlog.backlog;
        let mut key = backlog.key(BacklogId::new("a", "app"), None);
        let event = sample("a", "a0", 0);
        let mut new_entry = NewEntry::sample(event, 0, EntryRoute::default(), AddReason::InAttempt);
        key.add(&mut new_entry, None).await.unwrap();
        let entry = key.first().await.unwrap().unwrap();
        sleep(lease_duration() / 10 * 9).await;

        let lease = EntryLease::new(&mut key, &entry, BacklogState::Waiting, &work);
        lease.renew_during(sleep(lease_duration() / 5)).await;
        assert!(key.lease_age().unwrap() < lease_duration() / 2);
    }
}
