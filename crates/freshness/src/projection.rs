//! Read-your-writes consistency for a projection: a read model that is updated after the write, such as a table of
//! totals or a search index.
//!
//! Each write gives the user a new version number. A later read passes that number as `min_version`.
//!
//! ```text
//!  write ─> the user's new version ─> link, header, session
//!                                        │
//!  read ─────────> min_version <─────────┘
//!                      ├─ the projection has that version: Fresh
//!                      ├─ otherwise merge in the user's newer writes, for a limited share of reads: Fresh
//!                      ├─ otherwise the projection reaches that version within `max_wait`: Fresh
//!                      └─ otherwise: Behind
//! ```
//!
//! This module works with any data store, because all reads go through the [`Model`] trait. `examples/totals` is a
//! complete implementation for PostgreSQL. The lag is polled independently of the reads, so successful merges do not
//! hide a stalled projection.
//!
//! Invariant: a [`Reading`] is fresh if and only if its version is at least `min_version`.

mod alarm;
mod metrics;
mod model;
mod settings;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::budget::Budget;
use crate::error::StartError;
use alarm::Alarm;
pub use metrics::Metrics;
use metrics::{ProjectionReadPath, Series};
pub use model::{Merge, Model, Reading, Versioned};
pub use settings::Settings;

/// The times at which a waiting read queries the projection again, as percentages of `max_wait`. The early checks are
/// close together because most waits are short. No wait costs more than these seven queries.
const POLL_SCHEDULE: [u32; 7] = [2, 6, 14, 30, 50, 70, 90];

/// A read model, together with a background task that monitors its lag.
///
/// Share one instance through an [`Arc`]. Dropping it stops the background task.
pub struct Projection<M> {
    model: Arc<M>,
    settings: Settings,
    budget: Budget,
    series: Series,
    _polls: JoinSet<()>,
}

/// Parses a `min_version` from a query parameter, header or cookie.
///
/// Empty text yields 0. Text that is not a number could have been any version, so it yields `i64::MAX`.
pub fn min_version(text: impl AsRef<[u8]>) -> i64 {
    match String::from_utf8_lossy(text.as_ref()).trim_matches([' ', '\t', '\r', '\n', '"']) {
        "" => 0,
        digits => digits.parse().unwrap_or(i64::MAX),
    }
}

impl<M: Model> Projection<M> {
    /// Creates the projection and starts polling the model's lag. `name` identifies it in logs and metrics.
    ///
    /// # Panics
    ///
    /// Panics if called outside a tokio runtime.
    pub fn start(
        name: &'static str,
        model: M,
        settings: Settings,
        metrics: &Metrics,
    ) -> Result<Self, StartError> {
        settings.check()?;
        let series = metrics.series_for(name).ok_or(StartError::ProjectionName)?;
        let model = Arc::new(model);
        let mut polls = JoinSet::new();
        polls.spawn(Alarm::new(&series, &settings).monitor_lag(Arc::clone(&model)));
        Ok(Self {
            model,
            budget: Budget::new(settings.merge_share, settings.merge_rate, Instant::now()),
            settings,
            series,
            _polls: polls,
        })
    }

    /// Returns the model that was passed to [`Self::start`].
    pub fn model(&self) -> &M {
        &self.model
    }

    /// Reads a user's view. If the view is older than `min_version`, waits up to `max_wait` for the projection to catch
    /// up.
    ///
    /// Returns an error only if the first query of the projection fails. That query has no timeout here, so the model
    /// must apply its own.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping the future leaves no state behind.
    pub async fn read_or_wait(
        &self,
        user: &M::User,
        min_version: i64,
    ) -> Result<Reading<M::View>, M::Error> {
        let projected_view = self.model.projected(user).await?;
        if projected_view.version >= min_version {
            return Ok(self.classify_and_count(
                ProjectionReadPath::Projection,
                projected_view,
                min_version,
            ));
        }
        Ok(self
            .wait(user, projected_view, min_version, Instant::now())
            .await)
    }

    /// Reads a user's view. If the view is older than `min_version`, merges in the newer writes from the write model.
    ///
    /// If the budget for merges is exhausted or the merge fails, this waits for the remainder of `max_wait`, as
    /// [`Self::read_or_wait`] does.
    pub async fn read_or_merge(
        &self,
        user: &M::User,
        min_version: i64,
    ) -> Result<Reading<M::View>, M::Error>
    where
        M: Merge,
    {
        let projected_view = self.model.projected(user).await?;
        if projected_view.version >= min_version {
            return Ok(self.classify_and_count(
                ProjectionReadPath::Projection,
                projected_view,
                min_version,
            ));
        }
        let started = Instant::now();
        let limit = self.settings.timeout;
        if self.budget.take(started) {
            match timeout(limit, self.model.merged(user, &projected_view)).await {
                // Do not wait even if the merged view is still too old. The projection cannot receive a write that the
                // write model does not have.
                Ok(Ok(merged)) => {
                    return Ok(self.classify_and_count(
                        ProjectionReadPath::Merged,
                        merged,
                        min_version,
                    ));
                }
                Ok(Err(error)) => self.series.failed_merges.record(error),
                Err(_) => self.series.failed_merges.record_timeout(limit),
            }
        }
        Ok(self.wait(user, projected_view, min_version, started).await)
    }

    /// Returns the lag if it exceeds `max_lag`, so that a page can show how old its data may be.
    pub fn late_by(&self) -> Option<Duration> {
        let lag = Duration::try_from_secs_f64(self.series.lag.get()).unwrap_or(Duration::MAX);
        (lag > self.settings.max_lag).then_some(lag)
    }

    async fn wait(
        &self,
        user: &M::User,
        mut seen: Versioned<M::View>,
        min_version: i64,
        started: Instant,
    ) -> Reading<M::View> {
        let max_wait = self.settings.max_wait;
        let deadline = started + max_wait;
        for due in POLL_SCHEDULE.map(|hundredths| started + max_wait * hundredths / 100) {
            sleep_until(due).await;
            if Instant::now() >= deadline {
                break;
            }
            match timeout_at(deadline, self.model.projected(user)).await {
                // A projection that is spread over several servers may return an older version than it did before.
                Ok(Ok(reread)) if reread.version > seen.version => seen = reread,
                Ok(Err(error)) => self.series.failed_checks.record(error),
                Ok(Ok(_)) | Err(_) => {}
            }
            if seen.version >= min_version {
                break;
            }
        }
        self.classify_and_count(ProjectionReadPath::AfterWait, seen, min_version)
    }

    /// Classifies the view as fresh or behind, and counts the read in the metrics and the merge budget.
    fn classify_and_count(
        &self,
        read_path: ProjectionReadPath,
        seen: Versioned<M::View>,
        min_version: i64,
    ) -> Reading<M::View> {
        let (read_path, reading) = if seen.version >= min_version {
            (read_path, Reading::Fresh(seen))
        } else {
            (ProjectionReadPath::Behind, Reading::Behind(seen))
        };
        self.budget.count_read();
        self.series.read(read_path);
        reading
    }
}

// The model is omitted because the `Debug` output of its connection pools may contain passwords.
impl<M> fmt::Debug for Projection<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Projection")
            .field("name", &self.series.name)
            .finish_non_exhaustive()
    }
}
