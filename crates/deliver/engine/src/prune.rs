//! Deletes old rows from `processed_events` at startup and every hour.
//!
//! The configured `[horizon]` is only an assumption about how long events can be redelivered. Each round therefore
//! queries the queues' actual retention periods and the age of the oldest stored event, and keeps every row that may
//! still be needed. If those queries fail, the round deletes nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_backlog::parked::ParkedScope;
use hookgate_backlog::view::ParkedView;
use hookgate_interfaces::processed::{Horizon, Processed};
use hookgate_policy::broker::{Broker, BrokerError};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::log_target;
use tokio::time::sleep;

use crate::processing::Processor;

const PRUNE_INTERVAL: Duration = Duration::from_hours(1);

/// The delay after a failed round.
const RETRY_DELAY: Duration = Duration::from_mins(1);

/// The destinations whose tables are pruned, and the queues and parking store that determine how long rows must be kept.
pub(crate) struct Pruner<'a, D> {
    pub work: &'a Processor<D>,
    /// Each queue with its dead-letter queue.
    pub queues: Vec<(&'a dyn Broker, Option<&'a dyn Broker>)>,
}

impl<D: Deliver> Pruner<'_, D> {
    pub async fn run(self) {
        run_periodically(|| self.run_once()).await;
    }

    /// Prunes every table. Returns whether the whole round succeeded.
    async fn run_once(&self) -> bool {
        let processed = self.processed_tables();
        if processed.is_empty() {
            return true;
        }
        let horizon = match self.observed_horizon().await {
            Ok(seen) => seen,
            Err(error) => {
                tracing::warn!(target: log_target::WORKER, error, "processed events are not pruned yet");
                return false;
            }
        };
        tables(&processed, &horizon).await
    }

    fn processed_tables(&self) -> Vec<Processed> {
        let routing = self.work.routing.load();
        routing
            .iter()
            .filter_map(|(_, to)| to.destination.call.processed().cloned())
            .collect()
    }

    async fn observed_horizon(&self) -> Result<Horizon, String> {
        let queues = retentions(&self.queues).await;
        Ok(Horizon {
            parking_age: self
                .parking_age()
                .await
                .map_err(|error| error.to_string())?,
            ..queues.map_err(|error| error.to_string())?
        })
    }

    async fn parking_age(&self) -> Result<Duration, ParkingError> {
        let parked = ParkedView::new(&self.work.parking, ParkedScope::Everything);
        let mut oldest = parked.survey(|_| async {}).await?.oldest;
        let store = &self.work.backlog.backlog.store;
        let destinations_with_backlog: BTreeSet<_> = store
            .overview()
            .await?
            .totals
            .into_keys()
            .map(|(name, _)| name)
            .collect();
        for table in self
            .processed_tables()
            .iter()
            .filter(|table| destinations_with_backlog.contains(&table.destination))
        {
            oldest = oldest
                .into_iter()
                .chain(store.oldest(&table.destination).await?)
                .min();
        }
        let age = oldest.map_or(0, |since| wall_ms().saturating_sub(since));
        Ok(Duration::from_secs(age / 1_000))
    }
}

/// Runs `round` immediately and then every hour. If a round returns `false`, the next one runs after a minute.
pub async fn run_periodically<F: Future<Output = bool>>(round: impl Fn() -> F) {
    loop {
        sleep(if round().await {
            PRUNE_INTERVAL
        } else {
            RETRY_DELAY
        })
        .await;
    }
}

/// Prunes the given tables. Returns whether pruning succeeded for all of them.
pub async fn tables(tables: &[Processed], seen: &Horizon) -> bool {
    let mut all_succeeded = true;
    for Processed { table, destination } in tables {
        if let Some(reason) = table.ttl_error(seen) {
            tracing::warn!(
                target: log_target::WORKER,
                destination,
                reason,
                "processed events are kept for longer than `processed_ttl`"
            );
        }
        match table.prune(destination, seen).await {
            Ok(0) => {}
            Ok(rows) => {
                tracing::info!(target: log_target::WORKER, destination, rows, "processed events were pruned");
            }
            Err(error) => {
                all_succeeded = false;
                tracing::warn!(target: log_target::WORKER, destination, %error, "processed events are not pruned yet");
            }
        }
    }
    all_succeeded
}

/// Returns the longest retention periods among the queues, and among their dead-letter queues.
pub async fn retentions(
    queues: &[(&dyn Broker, Option<&dyn Broker>)],
) -> Result<Horizon, BrokerError> {
    let mut longest_retentions = Horizon::ZERO;
    for (queue, dead_letters) in queues {
        longest_retentions.queue_retention = longest_retentions
            .queue_retention
            .max(queue.query_retention().await?);
        if let Some(queue) = dead_letters {
            longest_retentions.dead_letter_retention = longest_retentions
                .dead_letter_retention
                .max(queue.query_retention().await?);
        }
    }
    Ok(longest_retentions)
}
