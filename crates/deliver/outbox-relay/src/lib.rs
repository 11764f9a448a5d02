//! The outbox relay, which publishes the rows of the `outbox` table at least once and in order within each key.
//!
//! The relay leases the first row of a key, sends it and deletes it. No transaction stays open while a row is sent. Any
//! number of relays can run, because the lease of a crashed relay expires according to the database's clock. A row that
//! fails permanently stays in the table and blocks the later rows of its key.

mod failing;
mod outbox;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use failing::FailingRows;
use futures_util::future::join_all;
use hookgate_destinations::ConfiguredDestination;
use hookgate_engine::limits::Limits;
use hookgate_engine::prune;
use hookgate_engine::telemetry::Telemetry;
use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::processed::Horizon;
use hookgate_policy::backoff::Backoff;
use hookgate_policy::destination::{Destination, Destinations};
use hookgate_policy::outcome::{FailedAttempt, ResponseCapture};
use hookgate_policy::retries::{NextStep, Retries, expiry_message};
use hookgate_policy::{failpoint, log_target};
use hookgate_process::admin::{AdminAccess, TokenDirectories};
use outbox::LeasedRow;
pub use outbox::Outbox;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

/// Extra lease time, which is added twice: once to wait for the destination's limits, and once to commit the lease and
/// delete the row.
const LEASE_SLACK: Duration = Duration::from_secs(3);

/// The delay after a database failure, and the minimum interval between counts of the outbox.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The settings and state of an outbox relay.
pub struct Relay {
    /// The table from which rows are sent.
    pub outbox: Outbox,
    /// The delay before polling again when there are no rows to send.
    pub poll: Duration,
    /// The retry policy.
    pub backoff: Backoff,
    /// The admin listener's address.
    pub admin: SocketAddr,
    /// The admin listener's token and host names.
    pub access: AdminAccess,
    /// Where a generated admin token is kept.
    pub token_directories: TokenDirectories,
    /// The destinations to which rows are sent.
    pub destinations: Destinations<ConfiguredDestination>,
    /// The limits of each destination.
    pub lanes: Vec<DestinationLimits>,
    /// The rows that are waiting for a retry.
    pub failing: FailingRows,
    /// The metrics.
    pub telemetry: Arc<Telemetry>,
    /// Cancelled at shutdown, or when a reload replaces this relay. It interrupts waiting, but not attempts in progress.
    pub stop: CancellationToken,
}

/// The concurrency limit and timeout for sending rows to one destination.
pub struct DestinationLimits {
    /// The destination's name.
    pub name: Arc<str>,
    /// The maximum number of rows in flight.
    pub max_concurrent: usize,
    /// The timeout for one attempt.
    pub timeout: Duration,
}

impl Relay {
    /// Publishes rows until `stop` is cancelled, then drains.
    pub async fn run(self: Arc<Self>) {
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&self).monitor_backlogs());
        tasks.spawn(Arc::clone(&self).prune());
        let too_late = async {
            self.stop.cancelled().await;
            sleep(Limits::default().drain).await;
        };
        tokio::select! {
            _ = join_all(self.lanes.iter().map(|lane| self.publish(lane))) => {}
            () = too_late => tracing::warn!(target: log_target::WORKER, "the shutdown grace period expired: unfinished rows will be sent again"),
        }
    }

    /// Publishes one destination's rows, visiting the keys round-robin in name order.
    async fn publish(self: &Arc<Self>, lane: &DestinationLimits) {
        let mut tasks = JoinSet::new();
        let mut cursor = String::new();
        while !self.stop.is_cancelled() {
            while tasks.try_join_next().is_some() {}
            let capacity = lane.max_concurrent - tasks.len();
            if capacity > 0 {
                let lease_result = self
                    .outbox
                    .take(
                        &lane.name,
                        &cursor,
                        capacity,
                        lane.timeout + 2 * LEASE_SLACK,
                        self.backoff.most,
                    )
                    .await;
                self.telemetry.pulled(lease_result.is_ok());
                let Ok(rows) = lease_result.inspect_err(
                    |error| tracing::warn!(target: log_target::WORKER, %error, "the outbox cannot be read"),
                ) else {
                    self.stop.run_until_cancelled(sleep(RETRY_DELAY)).await;
                    continue;
                };
                let last_key = rows
                    .iter()
                    .map(|row| &row.key)
                    .max()
                    .filter(|_| rows.len() == capacity);
                let wraps_around = last_key.is_none() && !cursor.is_empty();
                cursor = last_key.cloned().unwrap_or_default();
                let start_by = Instant::now() + LEASE_SLACK;
                for row in rows {
                    tasks.spawn(Arc::clone(self).send(Arc::clone(&lane.name), row, start_by));
                }
                if wraps_around {
                    continue;
                }
            }
            tokio::select! {
                Some(_) = tasks.join_next() => {}
                () = sleep(self.poll) => {}
                () = self.stop.cancelled() => {}
            }
        }
        while tasks.join_next().await.is_some() {}
    }

    /// Makes one attempt to send a leased row and records the result. If the attempt cannot start by `start_by`, releases
    /// the row instead.
    async fn send(self: Arc<Self>, name: Arc<str>, row: LeasedRow, start_by: Instant) {
        let destination = &self.destinations[&*name];
        let retries = self.failing.take(row.position);
        let mut retries = retries.unwrap_or_else(|| Retries::new(&destination.breaker, false));
        retries.counted = row.attempts;
        let order = retries.probe_order(self.outbox.schema(), &row.key);
        let turn = self
            .stop
            .run_until_cancelled(timeout_at(start_by, destination.turn(order)))
            .await;
        // Check the time again. After the process was suspended, the permit can arrive before the expired timer fires.
        let update_result = match turn
            .and_then(Result::ok)
            .filter(|_| Instant::now() <= start_by)
        {
            None => {
                self.failing.store_retries(row.position, retries);
                self.outbox.release(&row).await
            }
            Some(turn) => {
                failpoint::here(failpoint::BEFORE_EFFECT);
                let outcome = destination
                    .attempt(
                        &row.event(self.outbox.schema()),
                        turn,
                        &mut ResponseCapture::default(),
                    )
                    .await;
                self.telemetry.attempted(&name, &outcome);
                match outcome {
                    Ok(()) => {
                        failpoint::here(failpoint::AFTER_EFFECT);
                        self.telemetry.event("done");
                        self.outbox.delete(&row).await
                    }
                    Err(failed) => {
                        self.record_failure((&name, destination), &row, retries, &failed)
                            .await
                    }
                }
            }
        };
        if let Err(error) = update_result {
            tracing::warn!(
                target: log_target::WORKER,
                %error,
                position = row.position,
                "an outbox row could not be updated: it will be sent again when its lease expires"
            );
        }
    }

    /// Records a failed attempt, and either schedules the row's next attempt or parks the row.
    async fn record_failure(
        &self,
        (name, destination): (&str, &Destination<ConfiguredDestination>),
        row: &LeasedRow,
        mut retries: Retries,
        failed: &FailedAttempt,
    ) -> Result<(), Failure> {
        let next_step = retries.record(failed, destination, &self.backoff);
        let position = row.position;
        let key = &row.key;
        let attempts = retries.counted;
        let mut error = failed.failure.to_string();
        let mut retry_delay = None;
        match next_step {
            NextStep::Retry(delay) => {
                retry_delay = Some(delay);
                self.failing.store_retries(position, retries);
            }
            NextStep::Park => {}
            NextStep::Expire => {
                // A parked row would block its key after the outage has ended. Its age starts again instead.
                self.telemetry.expired(name);
                error = expiry_message(destination, &error);
                retry_delay = Some(self.backoff.most);
            }
        }
        if retry_delay.is_none() {
            self.telemetry.event("parked");
            tracing::error!(
                target: log_target::WORKER,
                position,
                key,
                destination = name,
                attempts,
                error,
                "a row of the outbox failed for good: its key is parked"
            );
        } else if matches!(failed.failure, Failure::Gone(_)) {
            tracing::error!(
                target: log_target::WORKER,
                destination = name,
                error,
                "a destination is paused: its rows wait for `hookgate destinations resume`"
            );
        } else {
            tracing::warn!(
                target: log_target::WORKER,
                position,
                destination = name,
                attempts,
                error,
                "an attempt failed"
            );
        }
        self.outbox
            .record_failure(row, attempts, &error, retry_delay)
            .await
    }

    /// Periodically updates the outbox metrics, and logs a warning about rows for unknown destinations.
    async fn monitor_backlogs(self: Arc<Self>) {
        let mut reported_destinations = Vec::new();
        loop {
            self.failing.forget_old();
            let started_at = Instant::now();
            let backlogs_result = self.outbox.backlogs().await;
            if let Ok(backlogs) = backlogs_result.inspect_err(
                |error| tracing::warn!(target: log_target::WORKER, %error, "the outbox cannot be counted"),
            ) {
                self.telemetry.outbox(self.destinations.keys(), &backlogs);
                let mut unknown_destinations: Vec<_> = backlogs.into_keys().collect();
                unknown_destinations.retain(|name| !self.destinations.contains_key(name));
                for destination in unknown_destinations
                    .iter()
                    .filter(|name| !reported_destinations.contains(*name))
                {
                    tracing::warn!(
                        target: log_target::WORKER,
                        destination,
                        "the outbox has rows for a destination that this relay does not have"
                    );
                }
                reported_destinations = unknown_destinations;
            }
            // Sleep longer after a slow count, so that counting a large outbox does not keep the database busy.
            sleep((started_at.elapsed() * 20).clamp(RETRY_DELAY, Duration::from_mins(1))).await;
        }
    }

    /// Periodically deletes expired counters from `processed_events`. Each counter numbers an event's outbox rows, so
    /// that every row gets its own idempotency key.
    async fn prune(self: Arc<Self>) {
        let processed_tables: Vec<_> = self
            .destinations
            .keys()
            .map(|name| self.outbox.processed_events(name))
            .collect();
        prune::run_periodically(|| prune::tables(&processed_tables, &Horizon::ZERO)).await;
    }
}
