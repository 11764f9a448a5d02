//! A destination's rows of `processed_events`, and the time for which they are kept.
//!
//! A row that is pruned while its event can still come again lets that event have a second effect.

use std::time::Duration;

use hookgate_config::units::shown;
use tokio_postgres::types::Type;

use super::{Database, STATEMENT, within};
use crate::outcome::Failure;

/// The rows that one transaction prunes.
const BATCH: i64 = 5_000;

const PRUNE: &str = "
    DELETE FROM {schema}.processed_events WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM {schema}.processed_events
        WHERE destination = $1 AND processed_at < now() - make_interval(secs => $2)
        ORDER BY processed_at LIMIT $3 FOR UPDATE SKIP LOCKED
    ))";

/// The time for which an event may come again after its effect: the sum of the places where a copy may wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Horizon {
    /// The queue's retention. Default 14 days, the longest of SQS.
    pub queue_retention: Duration,
    /// The dead-letter queue's retention. Default 14 days.
    pub dead_letter_retention: Duration,
    /// The longest time that a key stays parked. Default 30 days.
    pub parking_age: Duration,
    /// The longest time for which a provider retries. Default 23 days, that of Amazon SNS.
    pub retry_window: Duration,
}

impl Default for Horizon {
    fn default() -> Self {
        let days = |days: u64| Duration::from_hours(days * 24);
        Self {
            queue_retention: days(14),
            dead_letter_retention: days(14),
            parking_age: days(30),
            retry_window: days(23),
        }
    }
}

impl Horizon {
    /// The horizon of which nothing is known.
    pub(crate) const ZERO: Self = Self {
        queue_retention: Duration::ZERO,
        dead_letter_retention: Duration::ZERO,
        parking_age: Duration::ZERO,
        retry_window: Duration::ZERO,
    };

    fn parts(&self) -> [Duration; 4] {
        [
            self.queue_retention,
            self.dead_letter_retention,
            self.parking_age,
            self.retry_window,
        ]
    }

    fn sum(&self) -> Duration {
        let parts = self.parts().into_iter();
        parts.fold(Duration::ZERO, Duration::saturating_add)
    }

    /// Returns the longer of each part.
    pub(crate) fn max(&self, other: &Self) -> Self {
        Self {
            queue_retention: self.queue_retention.max(other.queue_retention),
            dead_letter_retention: self.dead_letter_retention.max(other.dead_letter_retention),
            parking_age: self.parking_age.max(other.parking_age),
            retry_window: self.retry_window.max(other.retry_window),
        }
    }

    /// Returns the reason, with the numbers, why rows cannot be pruned at this age.
    pub(crate) fn objection(&self, ttl: Duration) -> Option<String> {
        let [queue, dead, parking, provider] = self.parts().map(in_days);
        (ttl <= self.sum()).then(|| {
            format!(
                "{} is not longer than the {} for which an event may come again: {queue} in the queue + {dead} in its \
                 dead letters + {parking} parked + {provider} of a provider's retries\n\
                 hint: raise `processed_ttl`, or lower in `horizon` what is shorter with you",
                in_days(ttl),
                in_days(self.sum()),
            )
        })
    }
}

/// Writes a duration with days as its largest unit, so that the reader can add up.
fn in_days(time: Duration) -> String {
    let (days, rest) = (
        time.as_secs() / 86_400,
        Duration::from_secs(time.as_secs() % 86_400),
    );
    let days = format!("{days}day{}", if days == 1 { "" } else { "s" });
    match (time == rest, rest.is_zero()) {
        (true, _) => shown(rest),
        (false, true) => days,
        (false, false) => days + &shown(rest),
    }
}

/// One destination's rows of `processed_events`.
#[derive(Clone)]
pub struct Processed {
    pub(crate) database: Database,
    pub(crate) destination: String,
}

impl Processed {
    /// Returns the reason why the TTL is too short, given what is `seen` of queues and parking.
    pub(crate) fn objection(&self, seen: &Horizon) -> Option<String> {
        let settings = self.database.settings();
        settings.horizon.max(seen).objection(settings.processed_ttl)
    }

    /// Deletes the rows that are older than the TTL and than the horizon. Returns their number.
    pub(crate) async fn prune(&self, seen: &Horizon) -> Result<u64, Failure> {
        let settings = self.database.settings();
        let age = settings.processed_ttl.max(settings.horizon.max(seen).sum());
        let (statement, seconds, mut pruned) = (self.database.sql(PRUNE), age.as_secs_f64(), 0);
        loop {
            let connection = self.database.connection().await?;
            let parameters = [
                (&self.destination as _, Type::TEXT),
                (&seconds as _, Type::FLOAT8),
                (&BATCH as _, Type::INT8),
            ];
            let deleted =
                within(STATEMENT, connection.execute_typed(&statement, &parameters)).await;
            let deleted = connection.end(deleted)?;
            pruned += deleted;
            if deleted < BATCH.unsigned_abs() {
                return Ok(pruned);
            }
        }
    }
}
