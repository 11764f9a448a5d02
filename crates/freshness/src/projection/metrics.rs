//! Defines the Prometheus metrics for projections, and logs the model errors that are not returned to a caller.
//!
//! All projections of a service share the same metric families, because a scrape may contain each family only once. The
//! counters are created in advance, so a read only increments them.

use std::error::Error;
use std::sync::atomic::AtomicU64;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::time::Instant;

use crate::metrics::is_label;
use crate::pool::DriverError;

/// The minimum interval between two log messages about failures of the same model method.
const LOG_INTERVAL: Duration = Duration::from_mins(1);

/// The outcome of a read. The variants must be in the same order as their labels in [`READ_PATHS`].
#[derive(Clone, Copy)]
pub(super) enum ProjectionReadPath {
    Projection,
    AfterWait,
    Merged,
    Behind,
}

const READ_PATHS: [&str; 4] = ["projection", "after-wait", "merged", "behind"];

type Labels<const N: usize> = [(&'static str, &'static str); N];

pub(super) type Seconds = Gauge<f64, AtomicU64>;

/// The Prometheus metrics that all projections of a service share.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    reads: Family<Labels<2>, Counter>,
    failures: Family<Labels<2>, Counter>,
    lag: Family<Labels<1>, Seconds>,
    late: Family<Labels<1>, Gauge>,
}

impl Metrics {
    /// Adds the `hookgate_projection_*` metrics to a registry.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("hookgate_projection");
        registry.register("reads", "Reads, by result", self.reads.clone());
        let help = "Failed calls to the model that did not cause a read to fail";
        registry.register("failures", help, self.failures.clone());
        let help = "The age of the oldest write that the projection is not known to have";
        registry.register("lag_seconds", help, self.lag.clone());
        registry.register("late", "1 while the lag exceeds max_lag", self.late.clone());
    }

    /// Creates the time series for a projection. Returns `None` if `name` is already in use or is not a valid label
    /// value.
    pub(super) fn series_for(&self, name: &'static str) -> Option<Series> {
        let label = ("projection", name);
        (is_label(name) && self.late.get(&[label]).is_none()).then(|| Series {
            name,
            reads: READ_PATHS.map(|read_path| {
                self.reads
                    .get_or_create_owned(&[label, ("result", read_path)])
            }),
            failed_checks: self.failures(name, "projected"),
            failed_merges: self.failures(name, "merged"),
            lag: self.lag.get_or_create_owned(&[label]),
            late: self.late.get_or_create_owned(&[label]),
            all: self.clone(),
        })
    }

    fn failures(&self, projection: &'static str, call: &'static str) -> Failures {
        let labels = [("projection", projection), ("call", call)];
        Failures {
            projection,
            call,
            count: self.failures.get_or_create_owned(&labels),
            logged: Mutex::default(),
        }
    }
}

/// The time series of one projection. Dropping this value removes its gauges, which would otherwise go stale.
pub(super) struct Series {
    pub name: &'static str,
    reads: [Counter; READ_PATHS.len()],
    pub failed_checks: Failures,
    pub failed_merges: Failures,
    pub lag: Seconds,
    pub late: Gauge,
    all: Metrics,
}

impl Series {
    pub fn read(&self, read_path: ProjectionReadPath) {
        self.reads[read_path as usize].inc();
    }

    pub fn failed_polls(&self) -> Failures {
        self.all.failures(self.name, "lag")
    }
}

impl Drop for Series {
    fn drop(&mut self) {
        let labels = [("projection", self.name)];
        self.all.lag.remove(&labels);
        self.all.late.remove(&labels);
    }
}

/// Records the failures of one model method. Every failure is counted, and at most one per minute is logged.
pub(super) struct Failures {
    projection: &'static str,
    call: &'static str,
    count: Counter,
    logged: Mutex<Option<Instant>>,
}

impl Failures {
    pub fn record(&self, error: impl Into<DriverError>) {
        self.count.inc();
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.is_some_and(|at| at.elapsed() < LOG_INTERVAL) {
            return;
        }
        *logged = Some(Instant::now());
        drop(logged);
        let projection = self.projection;
        let call = self.call;
        let error = error.into();
        let error = &*error as &dyn Error;
        tracing::warn!(projection, call, error, "a call of a model failed");
    }

    pub fn record_timeout(&self, limit: Duration) {
        self.record(format!("no response within {limit:?}"));
    }
}
