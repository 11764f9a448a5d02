//! Rate limits that the processes of a fleet share, without a remote call for each event.
//!
//! A limit is a token bucket of which each process holds a part. Once per [`REPORT_INTERVAL`], a process publishes a
//! [`Report`] of its demand for each limit and of the tokens that it has used, and reads the reports of the others. From
//! the same reports, all processes compute parts that add up to the whole limit. A limit that nobody reports is divided
//! equally.
//!
//! This crate does no I/O. The caller stores the reports.

mod bucket;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use bucket::Rate;
use bucket::{Bucket, Peers, Usage};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};

/// The time between two reports of a process.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of limits in a report, which keeps it at a few KiB.
const MAX_REPORTED_LIMITS: usize = 250;

/// How often a waiting request checks whether this process's part has grown.
const RECHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How late a timer may fire without lowering the rate.
const TIMER_SLACK: Duration = Duration::from_millis(5);

/// One process's use of the limits, by name.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Report(BTreeMap<String, Usage>);

impl Report {
    /// Returns whether the process uses no limit.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// This process's parts of the shared limits.
#[derive(Debug, Default)]
pub struct SharedRates {
    is_enabled: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The limits that this process has used recently.
    buckets: HashMap<String, Bucket>,
    /// The number of other live processes.
    peers: usize,
    /// The sums of their reports.
    reported: HashMap<String, Usage>,
}

impl SharedRates {
    /// Returns whether the limits are shared. Otherwise callers apply each limit in full.
    pub fn is_enabled(&self) -> bool {
        self.is_enabled.load(Relaxed)
    }

    /// Turns sharing on or off.
    pub fn set_enabled(&self, is_enabled: bool) {
        if self.is_enabled.swap(is_enabled, Relaxed) && !is_enabled {
            *self.state() = State::default();
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `action` with a limit's bucket, as it is at the time `at`. A changed limit starts with a full bucket.
    fn with_bucket<T>(
        &self,
        name: &str,
        rate: Rate,
        at: Instant,
        action: impl FnOnce(&mut Bucket, Peers) -> T,
    ) -> T {
        let state = &mut *self.state();
        let peers = Peers::new(state.peers, state.reported.get(name));
        let bucket = match state.buckets.get_mut(name) {
            Some(bucket) if bucket.rate == rate => bucket,
            _ => (state.buckets.entry(name.to_owned()))
                .insert_entry(Bucket::new(rate, at))
                .into_mut(),
        };
        bucket.refill(at, peers);
        action(bucket, peers)
    }

    /// Takes a token if this process has one. Otherwise returns the time in which the whole fleet regains what is missing.
    pub fn try_take(&self, name: &str, rate: Rate) -> Result<(), Duration> {
        self.with_bucket(name, rate, Instant::now(), |bucket, peers| {
            let Some(missing) = bucket.missing_tokens(peers) else {
                bucket.take();
                return Ok(());
            };
            bucket.count_rejection();
            Err(rate.time_for(missing))
        })
    }

    /// Waits until this process has a token, without taking it. For each limit, only one task at a time may wait.
    pub async fn ready(&self, name: &str, rate: Rate) {
        let mut accounted_at = now_minus_slack();
        while self.is_enabled()
            && let Some(due) = self.with_bucket(name, rate, accounted_at, Bucket::wait)
        {
            let now = Instant::now();
            accounted_at = due.min(now + RECHECK_INTERVAL);
            if accounted_at > now {
                sleep_until(accounted_at).await;
            }
        }
    }

    /// Takes the token for which [`Self::ready`] has waited.
    pub fn take(&self, name: &str, rate: Rate) {
        self.with_bucket(name, rate, now_minus_slack(), |bucket, _| bucket.take());
    }

    /// Measures the demand since the previous call, and returns what the other processes need to know.
    pub fn report(&self) -> Report {
        let state = &mut *self.state();
        let now = Instant::now();
        let mut used_limits = Vec::new();
        state.buckets.retain(|name, bucket| {
            let reported = state.reported.get(name);
            let usage = bucket.measure(now, Peers::new(state.peers, reported));
            // Without a report, this process would get almost nothing of a limit that others report.
            let priority = usage.weight() + if reported.is_some() { 1.0 } else { 0.0 };
            used_limits.extend((!usage.is_zero()).then(|| (priority, name.clone(), usage)));
            !bucket.is_idle()
        });
        used_limits.sort_unstable_by(|a, b| b.0.total_cmp(&a.0).then_with(|| a.1.cmp(&b.1)));
        let reported = used_limits.into_iter().take(MAX_REPORTED_LIMITS);
        Report(reported.map(|(_, name, usage)| (name, usage)).collect())
    }

    /// Divides the limits according to this process's published report and those of all other live processes.
    pub fn divide_limits(&self, own: &Report, others: Vec<Report>) {
        let peer_count = others.len();
        let mut reported_usage = HashMap::<String, Usage>::new();
        for (name, usage) in others.into_iter().flat_map(|report| report.0) {
            reported_usage.entry(name).or_default().add(usage);
        }
        let state = &mut *self.state();
        for (name, bucket) in &mut state.buckets {
            bucket.publish(own.0.get(name).copied().unwrap_or_default());
        }
        (state.peers, state.reported) = (peer_count, reported_usage);
    }

    /// Divides all limits equally between the processes that were last known, for use while no report can be read.
    pub fn divide_equally(&self) {
        let other_reports = vec![Report::default(); self.processes() - 1];
        self.divide_limits(&Report::default(), other_reports);
    }

    /// Returns the number of processes that share the limits, including this one.
    pub fn processes(&self) -> usize {
        self.state().peers + 1
    }
}

/// Returns the time at which a waiting request is accounted. A bucket cannot be more than full, so the tokens that it
/// would have regained while a timer was late would be lost if the current time were used.
fn now_minus_slack() -> Instant {
    let now = Instant::now();
    now.checked_sub(TIMER_SLACK).unwrap_or(now)
}
