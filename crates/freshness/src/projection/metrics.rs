//! Every metric of the projections, and the log of the failures that no read returns.
//!
//! A service's projections share the families, since a scrape may name each only once. A read adds to a counter that is
//! there already.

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

/// The least time between two lines about one call's failures.
const QUIET: Duration = Duration::from_mins(1);

/// The ways of a read, in the order of [`WAYS`].
#[derive(Clone, Copy)]
pub(super) enum ProjectionReadPath {
    Projection,
    AfterWait,
    Merged,
    Behind,
}

const WAYS: [&str; 4] = ["projection", "after-wait", "merged", "behind"];

type Labels<const N: usize> = [(&'static str, &'static str); N];

pub(super) type Seconds = Gauge<f64, AtomicU64>;

/// The metrics of all projections of a service.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    reads: Family<Labels<2>, Counter>,
    failures: Family<Labels<2>, Counter>,
    lag: Family<Labels<1>, Seconds>,
    late: Family<Labels<1>, Gauge>,
}

impl Metrics {
    /// Adds the metrics `hookgate_projection_*` to a registry.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("hookgate_projection");
        registry.register("reads", "Reads, by how they ended", self.reads.clone());
        let help = "Calls of the model that failed without failing a read";
        registry.register("failures", help, self.failures.clone());
        let help = "The age of the oldest write that the projection is not known to have";
        registry.register("lag_seconds", help, self.lag.clone());
        registry.register("late", "1 while the lag is past max_lag", self.late.clone());
    }

    /// Returns a projection's series, or `None` if its name is taken or cannot be a label.
    pub(super) fn of(&self, name: &'static str) -> Option<Series> {
        let label = ("projection", name);
        (is_label(name) && self.late.get(&[label]).is_none()).then(|| Series {
            name,
            reads: WAYS.map(|way| self.reads.get_or_create_owned(&[label, ("result", way)])),
            failed_looks: self.failures(name, "projected"),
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

/// The series of one projection. Its gauges go with it: nobody would keep them true.
pub(super) struct Series {
    pub name: &'static str,
    reads: [Counter; WAYS.len()],
    pub failed_looks: Failures,
    pub failed_merges: Failures,
    pub lag: Seconds,
    pub late: Gauge,
    all: Metrics,
}

impl Series {
    pub fn read(&self, way: ProjectionReadPath) {
        self.reads[way as usize].inc();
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

/// The failures of one function of a model. All are counted, and one a minute is logged.
pub(super) struct Failures {
    projection: &'static str,
    call: &'static str,
    count: Counter,
    logged: Mutex<Option<Instant>>,
}

impl Failures {
    pub fn note(&self, error: impl Into<DriverError>) {
        self.count.inc();
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.is_some_and(|at| at.elapsed() < QUIET) {
            return;
        }
        *logged = Some(Instant::now());
        drop(logged);
        let (projection, call, error) = (self.projection, self.call, error.into());
        let error = &*error as &dyn Error;
        tracing::warn!(projection, call, error, "a call of a model failed");
    }

    pub fn note_silence(&self, limit: Duration) {
        self.note(format!("silent for {limit:?}"));
    }
}
