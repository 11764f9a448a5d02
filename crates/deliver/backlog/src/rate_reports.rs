//! Exchanges the reports of [`hookgate_rates`] through the parking store, which all processes of a fleet share.
//!
//! Each process has one record, which also shows that it is alive. No event waits for an exchange.

use std::sync::Arc;
use std::time::Duration;

use hookgate_policy::clock::{milliseconds, wall_ms};
use hookgate_rates::{REPORT_INTERVAL, Report, SharedRates};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use crate::ParkingError;
use crate::store::BacklogStore;

/// The age at which an unchanged report is written again.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

/// The age from which a report no longer counts. It allows for a missed heartbeat and for clocks that differ by 5 seconds.
const REPORT_TTL: Duration = Duration::from_secs(10);

/// The age from which the record of a process that has ended is deleted.
const RETENTION: Duration = Duration::from_mins(1);

const TIMEOUT: Duration = Duration::from_secs(3);

/// The processes that share a set of limits.
#[derive(Debug, Clone, Copy)]
pub enum ProcessGroup {
    /// The gateways share the tenants' `rate` and `burst`.
    Gateways,
    /// The workers share the destinations' `max_per_second`.
    Workers,
}

impl ProcessGroup {
    /// Returns the name in the store.
    fn name(self) -> &'static str {
        match self {
            Self::Gateways => "gateways",
            Self::Workers => "workers",
        }
    }
}

/// The result of an exchange, for the metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SharingStatus {
    /// The number of processes that share the limits, or 0 if sharing is off.
    pub processes: usize,
    /// Whether the exchange has failed.
    pub is_failing: bool,
}

#[derive(Serialize, Deserialize)]
struct StoredReport {
    /// The time of writing, in milliseconds since the Unix epoch.
    at: u64,
    limits: Report,
}

/// One process's side of the exchange.
pub struct ReportExchange {
    rates: Arc<SharedRates>,
    group: ProcessGroup,
    process: String,
    /// When this process has written an empty report, if that is its latest.
    idle_since: Option<Instant>,
    failing_since: Option<Instant>,
}

impl ReportExchange {
    /// Gives this process a random id within its group.
    pub fn new(rates: Arc<SharedRates>, group: ProcessGroup) -> Self {
        Self {
            rates,
            group,
            process: format!("{:016x}", fastrand::u64(..)),
            idle_since: None,
            failing_since: None,
        }
    }

    /// Exchanges reports until the future is dropped.
    pub async fn run(&mut self, store: &dyn BacklogStore, record: impl Fn(SharingStatus)) {
        loop {
            record(self.exchange(store).await);
            sleep(REPORT_INTERVAL).await;
        }
    }

    /// Publishes this process's report and applies those of the others, unless sharing is off.
    pub async fn exchange(&mut self, store: &dyn BacklogStore) -> SharingStatus {
        if !self.rates.is_enabled() {
            return SharingStatus::default();
        }
        let error = match timeout(TIMEOUT, self.try_exchange(store)).await {
            Ok(result) => result.err().map(|error| error.to_string()),
            Err(_) => Some("the parking store did not respond".to_owned()),
        };
        let group = self.group.name();
        match (error, self.failing_since) {
            (None, None) => {}
            (None, Some(_)) => {
                self.failing_since = None;
                tracing::info!("rates follow the load of the other {group} again");
            }
            (Some(error), None) => {
                self.failing_since = Some(Instant::now());
                tracing::warn!(
                    error,
                    processes = self.rates.processes(),
                    "the other {group} cannot be reached through the parking store, so rates are divided equally"
                );
            }
            (Some(_), Some(_)) => self.rates.divide_equally(),
        }
        SharingStatus {
            processes: self.rates.processes(),
            is_failing: self.failing_since.is_some(),
        }
    }

    /// Removes this process's report at a shutdown, so that the others need not wait for it to expire.
    pub async fn leave(&self, store: &dyn BacklogStore) {
        if self.rates.is_enabled() && self.failing_since.is_none() {
            let removal = store.set_rate_report(self.group.name(), &self.process, None);
            let _ = timeout(REPORT_INTERVAL, removal).await;
        }
    }

    async fn try_exchange(&mut self, store: &dyn BacklogStore) -> Result<(), ParkingError> {
        let group = self.group.name();
        let now = wall_ms();
        let own_report = StoredReport {
            at: now,
            limits: self.rates.report(),
        };
        let is_idle = own_report.limits.is_empty();
        if !is_idle
            || self
                .idle_since
                .is_none_or(|at| at.elapsed() >= HEARTBEAT_INTERVAL)
        {
            self.idle_since = None;
            let text = serde_json::to_string(&own_report)?;
            store
                .set_rate_report(group, &self.process, Some(&text))
                .await?;
            self.idle_since = is_idle.then(Instant::now);
        }
        let mut other_reports = Vec::new();
        let mut ended_process = None;
        for (process, text) in store.rate_reports(group).await? {
            // A record that cannot be parsed may be that of a later release, so it is not deleted.
            let Ok(StoredReport { at, limits }) = serde_json::from_str(&text) else {
                continue;
            };
            if now.abs_diff(at) >= milliseconds(RETENTION) {
                ended_process = Some(process);
            } else if now.abs_diff(at) < milliseconds(REPORT_TTL) && process != self.process {
                other_reports.push(limits);
            }
        }
        // After an outage of the store, the others need a moment to write again.
        if self.failing_since.is_none() || other_reports.len() + 1 >= self.rates.processes() {
            self.rates.divide_limits(&own_report.limits, other_reports);
        }
        match ended_process {
            Some(process) => store.set_rate_report(group, &process, None).await,
            None => Ok(()),
        }
    }
}
