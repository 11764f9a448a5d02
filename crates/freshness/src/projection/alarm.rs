//! The background task that polls a projection's lag and raises an alarm when the lag exceeds `max_lag`.
//!
//! While the lag is unavailable, the projection is assumed to be stalled. A lag query that keeps failing therefore
//! raises the alarm too.

use std::sync::Arc;
use std::time::Duration;

use prometheus_client::metrics::gauge::Gauge;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::metrics::{Failures, Seconds, Series};
use super::{Model, Settings};

pub(super) struct Alarm {
    name: &'static str,
    settings: Settings,
    lag: Seconds,
    late: Gauge,
    failures: Failures,
    /// The last lag that the model reported, and the time of that report.
    last_measurement: (Duration, Instant),
}

impl Alarm {
    pub fn new(series: &Series, settings: &Settings) -> Self {
        Self {
            name: series.name,
            settings: settings.clone(),
            lag: series.lag.clone(),
            late: series.late.clone(),
            failures: series.failed_polls(),
            last_measurement: (Duration::ZERO, Instant::now()),
        }
    }

    pub async fn monitor_lag<M: Model>(mut self, model: Arc<M>) {
        loop {
            let result = self.query_lag(Arc::clone(&model)).await;
            let now = Instant::now();
            self.last_measurement = result.map_or(self.last_measurement, |lag| (lag, now));
            self.publish(
                self.last_measurement
                    .0
                    .saturating_add(now - self.last_measurement.1),
            );
            sleep(self.settings.poll_interval).await;
        }
    }

    /// Queries the lag in a separate task, so that a panic in the model does not stop the polling.
    async fn query_lag<M: Model>(&self, model: Arc<M>) -> Option<Duration> {
        let mut query_task = JoinSet::new();
        let limit = self.settings.timeout;
        query_task.spawn(async move { timeout(limit, model.lag()).await });
        match query_task.join_next().await? {
            Ok(Ok(Ok(lag))) => return Some(lag),
            Ok(Ok(Err(error))) => self.failures.record(error),
            Ok(Err(_)) => self.failures.record_timeout(limit),
            Err(panic) => self.failures.record(panic),
        }
        None
    }

    fn publish(&self, lag: Duration) {
        let projection = self.name;
        let max_lag = self.settings.max_lag;
        self.lag.set(lag.as_secs_f64());
        let is_late = lag > max_lag;
        match (self.late.set(is_late.into()) == 1, is_late) {
            (false, true) => tracing::error!(
                projection,
                ?lag,
                ?max_lag,
                hint = "check that the projector is running and that no key is parked",
                "a projection is late"
            ),
            (true, false) => tracing::info!(projection, "a projection has caught up"),
            _ => {}
        }
    }
}
