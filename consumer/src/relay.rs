//! The relay: publishes the rows of the outbox, in order per key and at least once.
//!
//! A key's first row is leased, sent, and deleted. No transaction is open meanwhile, and any number of relays may run: the
//! lease of one that has died ends by the database's clock. A row that fails for good stays, and holds its key back.

mod outbox;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hookgate_process::admin::{AdminAccess, not_found};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::admin::{self, CommonRoutes};
use crate::backoff::Backoff;
use crate::destination::{ConfiguredDestination, Destination, Destinations, report};
use crate::engine::Limits;
use crate::error::StartError;
use crate::outcome::Failure;
use crate::postgres::processed::Horizon;
use crate::telemetry::Telemetry;
use crate::{failpoint, prune};
use outbox::LeasedRow;

pub(crate) use outbox::Outbox;

/// The part of a lease that is for the wait for a turn. As much again is for its commit and the row's deletion.
const SLACK: Duration = Duration::from_secs(3);

/// The pause after a failure of the database, and between two counts of the outbox.
const REST: Duration = Duration::from_secs(5);

/// All that a relay is made of.
pub(crate) struct Relay {
    pub outbox: Outbox,
    /// The wait after a look that found nothing to do.
    pub poll: Duration,
    pub backoff: Backoff,
    pub admin: SocketAddr,
    pub access: AdminAccess,
    pub destinations: Destinations<ConfiguredDestination>,
    pub lanes: Vec<DestinationLimits>,
    pub telemetry: Telemetry,
    /// Ends waiting, not attempts.
    pub stop: CancellationToken,
}

/// The limits of one destination's rows.
pub(crate) struct DestinationLimits {
    pub name: Arc<str>,
    pub at_once: usize,
    /// The longest that an attempt takes.
    pub timeout: Duration,
}

impl Relay {
    /// Works until `stop` is cancelled, then drains. `listens` is told the admin listener's address.
    pub async fn run(self, listens: impl FnOnce(SocketAddr)) -> Result<(), StartError> {
        let listener = admin::listen(self.admin, listens).await?;
        let (relay, mut tasks) = (Arc::new(self), JoinSet::new());
        let served = Arc::clone(&relay);
        tasks.spawn(admin::serve(listener, move |request| {
            let relay = Arc::clone(&served);
            async move {
                let status = CommonRoutes {
                    access: &relay.access,
                    stop: &relay.stop,
                    telemetry: &relay.telemetry,
                    destinations: &relay.destinations,
                    source: "the database",
                };
                status.answer(request, |_, _| async { not_found() }).await
            }
        }));
        tasks.spawn(Arc::clone(&relay).count());
        tasks.spawn(Arc::clone(&relay).prune());
        let too_late = async {
            relay.stop.cancelled().await;
            sleep(Limits::default().drain).await;
        };
        tokio::select! {
            _ = join_all(relay.lanes.iter().map(|lane| relay.publish(lane))) => {}
            () = too_late => tracing::warn!("what is at work took too long: its rows are sent again"),
        }
        Ok(())
    }

    /// Publishes a destination's rows. The keys take turns, by their names.
    async fn publish(self: &Arc<Self>, lane: &DestinationLimits) {
        let (mut tasks, mut after) = (JoinSet::new(), String::new());
        while !self.stop.is_cancelled() {
            while tasks.try_join_next().is_some() {}
            let room = lane.at_once - tasks.len();
            if room > 0 {
                let taken = self
                    .outbox
                    .take(&lane.name, &after, room, lane.timeout + 2 * SLACK)
                    .await;
                self.telemetry.pulled(taken.is_ok());
                let Ok(rows) =
                    taken.inspect_err(|error| tracing::warn!(%error, "the outbox cannot be read"))
                else {
                    self.stop.run_until_cancelled(sleep(REST)).await;
                    continue;
                };
                let last = rows
                    .iter()
                    .map(|row| &row.key)
                    .max()
                    .filter(|_| rows.len() == room);
                let begins_anew = last.is_none() && !after.is_empty();
                after = last.cloned().unwrap_or_default();
                let latest = Instant::now() + SLACK;
                for row in rows {
                    tasks.spawn(Arc::clone(self).send(Arc::clone(&lane.name), row, latest));
                }
                if begins_anew {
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

    /// Makes one attempt with a leased row, unless its turn comes too late for the lease, and notes the result.
    async fn send(self: Arc<Self>, name: Arc<str>, row: LeasedRow, latest: Instant) {
        let destination = &self.destinations[&*name];
        let turn = self
            .stop
            .run_until_cancelled(timeout_at(latest, destination.turn()))
            .await;
        // A process that was frozen gets its turn before its timer fires.
        let noted = match turn
            .and_then(Result::ok)
            .filter(|_| Instant::now() <= latest)
        {
            None => self.outbox.release(&row).await,
            Some((permit, place)) => {
                failpoint::here(failpoint::BEFORE_EFFECT);
                let outcome = destination.attempt(&row.event(self.outbox.schema())).await;
                self.telemetry.attempt(&name, report(permit, &outcome));
                drop(place);
                match outcome {
                    Ok(()) => {
                        failpoint::here(failpoint::AFTER_EFFECT);
                        self.telemetry.event("done");
                        self.outbox.delete(&row).await
                    }
                    Err(failure) => self.fail((&name, destination), &row, &failure).await,
                }
            }
        };
        if let Err(error) = noted {
            tracing::warn!(%error, position = row.position, "a row of the outbox is sent again when its lease ends");
        }
    }

    /// Has a row wait for its next attempt, or parks it.
    async fn fail(
        &self,
        (name, destination): (&str, &Destination<ConfiguredDestination>),
        row: &LeasedRow,
        failure: &Failure,
    ) -> Result<(), Failure> {
        let attempts = row
            .attempts
            .saturating_add(destination.counts(failure).into());
        let is_dead =
            !failure.may_pass() || (attempts > row.attempts && attempts >= self.backoff.attempts);
        let (position, key, error) = (row.position, &row.key, failure.to_string());
        if is_dead {
            self.telemetry.event("parked");
            tracing::error!(
                position,
                key,
                destination = name,
                attempts,
                error,
                "a row of the outbox failed for good: its key is parked"
            );
        } else if matches!(failure, Failure::Gone(_)) {
            tracing::error!(
                destination = name,
                error,
                "a destination is paused: its rows wait for `hookgate-worker destinations resume`"
            );
        } else {
            tracing::warn!(
                position,
                destination = name,
                attempts,
                error,
                "an attempt failed"
            );
        }
        let wait = (!is_dead).then(|| self.backoff.wait(attempts, failure.after()));
        self.outbox.fail(row, attempts, &error, wait).await
    }

    /// Keeps the metrics of the outbox up to date, and tells of rows that no destination takes.
    async fn count(self: Arc<Self>) {
        let mut told = Vec::new();
        loop {
            let began = Instant::now();
            let counted = self.outbox.backlogs().await;
            if let Ok(backlogs) =
                counted.inspect_err(|error| tracing::warn!(%error, "the outbox cannot be counted"))
            {
                self.telemetry.outbox(self.destinations.keys(), &backlogs);
                let mut foreign: Vec<_> = backlogs.into_keys().collect();
                foreign.retain(|name| !self.destinations.contains_key(name));
                for destination in foreign.iter().filter(|name| !told.contains(*name)) {
                    tracing::warn!(
                        destination,
                        "the outbox has rows for a destination that this relay does not have"
                    );
                }
                told = foreign;
            }
            // Counting a large outbox must not keep the database busy.
            sleep((began.elapsed() * 20).clamp(REST, Duration::from_mins(1))).await;
        }
    }

    /// Prunes the counts by which an event's rows are told apart.
    async fn prune(self: Arc<Self>) {
        let counts: Vec<_> = self
            .destinations
            .keys()
            .map(|name| self.outbox.counts(name))
            .collect();
        prune::again_and_again(|| prune::tables(&counts, &Horizon::ZERO)).await;
    }
}
