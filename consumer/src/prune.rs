//! Deletes old rows from `processed_events` at startup and every hour.
//!
//! The configured `[horizon]` is only an assumption about how long events can be redelivered. Each round therefore
//! queries the queues' actual retention periods and the age of the oldest parked key, and keeps every row that may
//! still be needed. If those queries fail, the round deletes nothing.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::broker::BrokerError;
use crate::broker::sqs::Sqs;
use crate::clock::wall_ms;
use crate::parking::{self, Parking, ParkingError};
use crate::postgres::processed::{Horizon, Processed};

const EVERY: Duration = Duration::from_hours(1);

/// The delay after a failed round.
const REST: Duration = Duration::from_mins(1);

/// The tables to prune, and the queues and parking store that determine how long rows must be kept.
pub(crate) struct Pruner<P> {
    pub tables: Vec<Processed>,
    pub queue: Sqs,
    pub dead_letters: Option<Sqs>,
    pub parking: Arc<P>,
}

impl<P: Parking> Pruner<P> {
    pub async fn run(self) {
        again_and_again(|| self.round()).await;
    }

    /// Prunes every table. Returns whether the whole round succeeded.
    async fn round(&self) -> bool {
        let seen = match self.seen().await {
            Ok(seen) => seen,
            Err(error) => {
                tracing::warn!(error, "processed events are not pruned yet");
                return false;
            }
        };
        tables(&self.tables, &seen).await
    }

    async fn seen(&self) -> Result<Horizon, String> {
        let queues = retentions(&self.queue, self.dead_letters.as_ref()).await;
        Ok(Horizon {
            parking_age: self
                .parking_age()
                .await
                .map_err(|error| error.to_string())?,
            ..queues.map_err(|error| error.to_string())?
        })
    }

    async fn parking_age(&self) -> Result<Duration, ParkingError> {
        let amount = parking::survey(&*self.parking, |_, _| async {}).await?;
        let age = amount
            .oldest
            .map_or(0, |since| wall_ms().saturating_sub(since));
        Ok(Duration::from_secs(age / 1_000))
    }
}

/// Runs `round` immediately and then every hour. If a round returns `false`, the next one runs after a minute.
pub(crate) async fn again_and_again<F: Future<Output = bool>>(round: impl Fn() -> F) {
    loop {
        sleep(if round().await { EVERY } else { REST }).await;
    }
}

/// Prunes the given tables. Returns whether pruning succeeded for all of them.
pub(crate) async fn tables(tables: &[Processed], seen: &Horizon) -> bool {
    let mut is_well = true;
    for table in tables {
        let destination = &table.destination;
        if let Some(reason) = table.objection(seen) {
            tracing::warn!(
                destination,
                reason,
                "processed events are kept for longer than `processed_ttl`"
            );
        }
        match table.prune(seen).await {
            Ok(0) => {}
            Ok(rows) => tracing::info!(destination, rows, "processed events were pruned"),
            Err(error) => {
                is_well = false;
                tracing::warn!(destination, %error, "processed events are not pruned yet");
            }
        }
    }
    is_well
}

/// Queries the retention periods of the queue and the dead-letter queue.
pub(crate) async fn retentions(
    queue: &Sqs,
    dead_letters: Option<&Sqs>,
) -> Result<Horizon, BrokerError> {
    Ok(Horizon {
        queue_retention: queue.retention().await?,
        dead_letter_retention: match dead_letters {
            Some(queue) => queue.retention().await?,
            None => Duration::ZERO,
        },
        ..Horizon::ZERO
    })
}
