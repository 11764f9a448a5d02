//! Reading what was just written, from a read model that is built after the write: a table of totals, a search index.
//!
//! ```text
//!  write ─> the user's new version ─> link, header, session
//!                                        │
//!  read ─────────> min_version <─────────┘
//!                      ├─ the projection has it: Fresh
//!                      ├─ else merged with the write model for this user, within a share: Fresh
//!                      ├─ else the projection has it within `max_wait`: Fresh
//!                      └─ else Behind
//! ```
//!
//! Knows no store: a [`Model`] reads. `examples/totals` is a whole one, in PostgreSQL. The lag is polled apart from the
//! reads, so merges that succeed do not hide a projection that stands still.
//!
//! Invariant: a [`Reading`] is fresh exactly if its version is at least `min_version`.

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

/// The times at which a waiting read looks again, in hundredths of `max_wait`. Most waits are short, and none costs more
/// than these seven reads.
const LOOKS: [u32; 7] = [2, 6, 14, 30, 50, 70, 90];

/// A read model and the alarm on its lag. Share one in an [`Arc`]; its polls end when it is dropped.
pub struct Projection<M> {
    model: Arc<M>,
    settings: Settings,
    budget: Budget,
    series: Series,
    _polls: JoinSet<()>,
}

/// Reads a `min_version` as it comes in a query, header or cookie. No text is 0. What is no number may have been any
/// version, so it is the highest.
pub fn min_version(text: impl AsRef<[u8]>) -> i64 {
    match String::from_utf8_lossy(text.as_ref()).trim_matches([' ', '\t', '\r', '\n', '"']) {
        "" => 0,
        digits => digits.parse().unwrap_or(i64::MAX),
    }
}

impl<M: Model> Projection<M> {
    /// Starts to poll the model's lag. The name stands in logs and metrics.
    ///
    /// # Panics
    ///
    /// Outside a runtime of tokio.
    pub fn start(
        name: &'static str,
        model: M,
        settings: Settings,
        metrics: &Metrics,
    ) -> Result<Self, StartError> {
        settings.check()?;
        let series = metrics.of(name).ok_or(StartError::ProjectionName)?;
        let (model, mut polls) = (Arc::new(model), JoinSet::new());
        polls.spawn(Alarm::new(&series, &settings).follow(Arc::clone(&model)));
        Ok(Self {
            model,
            budget: Budget::new(settings.merge_share, settings.merge_rate, Instant::now()),
            settings,
            series,
            _polls: polls,
        })
    }

    /// Returns the model.
    pub fn model(&self) -> &M {
        &self.model
    }

    /// Reads a user's view. If it lacks `min_version`, waits up to `max_wait` for the projection.
    ///
    /// Fails only if the first read of the projection does, whose time is the model's to limit.
    ///
    /// # Cancel safety
    ///
    /// A read that is dropped leaves nothing behind.
    pub async fn read_or_wait(
        &self,
        user: &M::User,
        min_version: i64,
    ) -> Result<Reading<M::View>, M::Error> {
        let seen = self.model.projected(user).await?;
        if seen.version >= min_version {
            return Ok(self.count(ProjectionReadPath::Projection, seen, min_version));
        }
        Ok(self.wait(user, seen, min_version, Instant::now()).await)
    }

    /// Reads a user's view. If it lacks `min_version`, merges it with the write model. A read that gets no merge, since
    /// those have had their share or this one fails, waits as in [`Self::read_or_wait`] for what is left of `max_wait`.
    pub async fn read_or_merge(
        &self,
        user: &M::User,
        min_version: i64,
    ) -> Result<Reading<M::View>, M::Error>
    where
        M: Merge,
    {
        let seen = self.model.projected(user).await?;
        if seen.version >= min_version {
            return Ok(self.count(ProjectionReadPath::Projection, seen, min_version));
        }
        let (begun, limit) = (Instant::now(), self.settings.timeout);
        if self.budget.take(begun) {
            match timeout(limit, self.model.merged(user, &seen)).await {
                // No wait after it: the projection cannot get what the write model lacks.
                Ok(Ok(merged)) => {
                    return Ok(self.count(ProjectionReadPath::Merged, merged, min_version));
                }
                Ok(Err(error)) => self.series.failed_merges.note(error),
                Err(_) => self.series.failed_merges.note_silence(limit),
            }
        }
        Ok(self.wait(user, seen, min_version, begun).await)
    }

    /// Returns the lag while it is past `max_lag`, so that a page can say how old its data may be.
    pub fn late_by(&self) -> Option<Duration> {
        let lag = Duration::try_from_secs_f64(self.series.lag.get()).unwrap_or(Duration::MAX);
        (lag > self.settings.max_lag).then_some(lag)
    }

    async fn wait(
        &self,
        user: &M::User,
        mut seen: Versioned<M::View>,
        min_version: i64,
        begun: Instant,
    ) -> Reading<M::View> {
        let max_wait = self.settings.max_wait;
        let deadline = begun + max_wait;
        for due in LOOKS.map(|hundredths| begun + max_wait * hundredths / 100) {
            sleep_until(due).await;
            if Instant::now() >= deadline {
                break;
            }
            match timeout_at(deadline, self.model.projected(user)).await {
                // A projection on several servers may answer with an older version than before.
                Ok(Ok(again)) if again.version > seen.version => seen = again,
                Ok(Err(error)) => self.series.failed_looks.note(error),
                Ok(Ok(_)) | Err(_) => {}
            }
            if seen.version >= min_version {
                break;
            }
        }
        self.count(ProjectionReadPath::AfterWait, seen, min_version)
    }

    /// Counts a read, and says whether it is fresh.
    fn count(
        &self,
        way: ProjectionReadPath,
        seen: Versioned<M::View>,
        min_version: i64,
    ) -> Reading<M::View> {
        let (way, reading) = match seen.version >= min_version {
            true => (way, Reading::Fresh(seen)),
            false => (ProjectionReadPath::Behind, Reading::Behind(seen)),
        };
        self.budget.count();
        self.series.read(way);
        reading
    }
}

// A model's pools may show passwords.
impl<M> fmt::Debug for Projection<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Projection")
            .field("name", &self.series.name)
            .finish_non_exhaustive()
    }
}
