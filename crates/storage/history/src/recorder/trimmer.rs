//! Trims the history on a temporary thread with its own connection, so that recording continues meanwhile.

use std::collections::HashMap;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::Shared;
use crate::settings::{Location, Retention};
use crate::store::HistoryStore;
use crate::store::trim::TrimLimits;

/// The longest interval between runs, in a process that records nothing.
const IDLE_INTERVAL: Duration = Duration::from_mins(1);

/// The minimum interval between the runs that also expire notifications, for which they read all old ones.
const NOTIFICATIONS_INTERVAL: Duration = Duration::from_mins(10);

/// Unless the history is full, runs start this many times their duration apart, up to [`IDLE_INTERVAL`].
const PAUSE_FACTOR: u32 = 4;

/// The bytes that may be written during a run even if the partitions are smaller, so that a short burst never waits.
const MIN_WRITE_ALLOWANCE: u64 = 8 << 20;

/// The number of consecutive failures from which trimming is not relied on to limit the size.
const MAX_FAILURES: u32 = 3;

/// The retention of each tenant that has its own.
#[derive(Default)]
pub(super) struct TenantRetentions {
    pub in_file: HashMap<String, Duration>,
    pub in_api: HashMap<String, Duration>,
}

pub(super) struct Trimmer {
    /// The current run, which returns its duration unless it fails.
    running: Option<JoinHandle<Option<Duration>>>,
    started: Instant,
    /// The start of the latest run that expired notifications.
    notifications_expired: Option<Instant>,
    rest: Duration,
    failures: u32,
    is_full: bool,
    /// The size of the records that have been written since the latest run started.
    written_bytes: u64,
}

impl Trimmer {
    pub fn new() -> Self {
        Self {
            running: None,
            started: Instant::now(),
            notifications_expired: None,
            rest: Duration::ZERO,
            failures: 0,
            is_full: false,
            written_bytes: 0,
        }
    }

    pub fn keeps_failing(&self) -> bool {
        self.failures >= MAX_FAILURES
    }

    fn join(&mut self) {
        match self.running.take().map(JoinHandle::join) {
            Some(Ok(Some(duration))) => (self.rest, self.failures) = (duration * PAUSE_FACTOR, 0),
            Some(_) => self.failures += 1,
            None => {}
        }
    }

    /// Counts records that are about to be written. Waits for the current run if they would outpace it in a full history.
    pub fn admit(&mut self, bytes: u64, partition_size: u64) {
        self.written_bytes += bytes;
        if self.is_full && self.written_bytes > partition_size.max(MIN_WRITE_ALLOWANCE) {
            self.join();
        }
    }

    /// Starts a run if one is due. `size` is the current size of the history. `retention` already includes `clock_lead`,
    /// which is added to the tenants' own retentions too.
    pub fn poll(
        &mut self,
        shared: &Arc<Shared>,
        location: &Location,
        retention: Retention,
        clock_lead: Duration,
        size: u64,
    ) {
        self.is_full = size > retention.max_size;
        if self.running.as_ref().is_some_and(|run| !run.is_finished()) {
            return;
        }
        self.join();
        let tenant_retentions = shared.retentions();
        let interval = if self.written_bytes == 0
            && tenant_retentions.in_api.is_empty()
            && tenant_retentions.in_file.is_empty()
        {
            Duration::from_millis(retention.partition_span())
        } else {
            self.rest
        };
        if !self.is_full && self.started.elapsed() < interval.min(IDLE_INTERVAL) {
            return;
        }
        let tenants = tenant_retentions
            .in_api
            .iter()
            .chain(&tenant_retentions.in_file);
        let limits = TrimLimits {
            retention,
            tenants: tenants
                .map(|(name, age)| (name.clone(), *age + clock_lead))
                .collect(),
            is_urgent: size > retention.max_size + retention.partition_size(),
        };
        let expires_notifications = limits.tenants.values().any(|age| *age < retention.max_age)
            && self
                .notifications_expired
                .is_none_or(|at| at.elapsed() >= NOTIFICATIONS_INTERVAL);
        if expires_notifications {
            self.notifications_expired = Some(Instant::now());
        }
        let shared = Arc::clone(shared);
        let location = location.clone();
        let thread = std::thread::Builder::new().name("history-trim".into());
        self.running = thread
            .spawn(move || run(&shared, &location, &limits, expires_notifications))
            .ok();
        self.failures += u32::from(self.running.is_none());
        (self.started, self.written_bytes) = (Instant::now(), 0);
    }
}

fn run(
    shared: &Shared,
    location: &Location,
    limits: &TrimLimits,
    expires_notifications: bool,
) -> Option<Duration> {
    let started = Instant::now();
    let trim_result = HistoryStore::open(location).and_then(|mut store| {
        let evictions = store.trim(limits, &*shared.clock)?;
        let max_age = hookgate_process::clock::millis(limits.retention.max_age);
        store.expire_accounts(shared.clock.wall_ms().saturating_sub(max_age))?;
        if expires_notifications {
            store.expire_notifications(&limits.tenants, shared.clock.wall_ms())?;
        }
        Ok(evictions)
    });
    match trim_result {
        Ok(evictions) => {
            report_early_removal(shared, evictions);
            Some(started.elapsed())
        }
        Err(error) => {
            tracing::warn!(%error, "the tenants' oldest events cannot be removed from the history yet");
            None
        }
    }
}

pub(super) fn report_early_removal(shared: &Shared, count: u64) {
    shared.metrics.removed_early.inc_by(count);
    if count > 0 {
        tracing::warn!(
            "the history has reached `max_size`, so its oldest events were removed before the end of `retention`"
        );
    }
}
