//! Runs one task per server that polls the server's WAL position and publishes the updated cluster state.
//!
//! Each task has its own connection, so an unresponsive server does not delay the other polls, and routing a read never
//! requires a query. Every change in a server's health is logged once.

use std::error::Error;
use std::mem::discriminant;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::cluster::{Cluster, ClusterView, PollResult, Status, Trouble};
use crate::pool::{DriverError, Pool};
use crate::position::{self, Position, PrimaryPosition};
use crate::settings::Settings;

/// The timeout for opening a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The age at which a polling connection is replaced. The new connection resolves the host name again, as the pool's
/// connections do.
const CONNECTION_LIFETIME: Duration = Duration::from_mins(1);

/// The interval between failed connection attempts.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The shared state through which the polling tasks publish their results to readers.
#[derive(Debug)]
pub(crate) struct SharedStatus {
    cluster: Mutex<Cluster>,
    pub view: ArcSwap<ClusterView>,
    /// Wakes every task that is waiting for a new view.
    changed: Notify,
}

impl SharedStatus {
    pub fn new(cluster: Cluster) -> Self {
        Self {
            view: ArcSwap::from_pointee(cluster.view()),
            cluster: Mutex::new(cluster),
            changed: Notify::new(),
        }
    }

    /// Calls `decide` with the current view and each new one until it returns `Some`. Returns `None` if the deadline
    /// passes first.
    pub async fn wait<T>(
        &self,
        deadline: Instant,
        decide: impl Fn(&ClusterView) -> Option<T>,
    ) -> Option<T> {
        loop {
            // Register for the notification before loading the view, so that an update in between is not missed.
            let changed = self.changed.notified();
            let decision = decide(&self.view.load());
            if decision.is_some() || Instant::now() >= deadline {
                return decision;
            }
            let _ = timeout_at(deadline, changed).await;
        }
    }

    fn publish(&self, change: impl FnOnce(&mut Cluster)) {
        let mut cluster = self.cluster.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut cluster);
        let new_view = Arc::new(cluster.view());
        let old_view = self.view.swap(Arc::clone(&new_view));
        drop(cluster);
        self.changed.notify_waiters();

        let previous_position = old_view.written;
        let current_position = new_view.written;
        if (previous_position.cluster, previous_position.timeline)
            != (current_position.cluster, current_position.timeline)
        {
            let cluster = current_position.cluster;
            let timeline = current_position.timeline;
            tracing::warn!(cluster, timeline, "another server is the primary now");
        }
        log_status_change(&old_view.primary, &new_view.primary);
        for (before, after) in old_view.replicas.iter().zip(&new_view.replicas) {
            log_status_change(before, after);
        }
    }
}

fn log_status_change(before: &Status, after: &Status) {
    let kind = |status: &Status| status.trouble.as_ref().map(discriminant);
    let server = &*after.name;
    match &after.trouble {
        _ if kind(before) == kind(after) => {}
        Some(reason) => tracing::warn!(server, %reason, "a server is unavailable for reads"),
        None => tracing::info!(server, "a server is available for reads"),
    }
}

/// Polls one server for its WAL position.
pub(crate) struct Poller<P: Pool> {
    pool: Arc<P>,
    interval: Duration,
    timeout: Duration,
    /// The connection of the last successful poll, and the time at which to replace it.
    cached_connection: Option<(P::Connection, Instant)>,
    next: Instant,
}

impl<P: Pool> Poller<P> {
    pub fn new(pool: &Arc<P>, settings: &Settings) -> Self {
        Self {
            pool: Arc::clone(pool),
            interval: settings.poll_interval,
            timeout: settings.poll_timeout,
            cached_connection: None,
            next: Instant::now(),
        }
    }

    pub async fn monitor_primary(mut self, shared_status: Arc<SharedStatus>) {
        loop {
            let result = self.poll_primary().await;
            shared_status.publish(|cluster| cluster.record_primary_poll(result));
        }
    }

    pub async fn monitor_replica(mut self, shared_status: Arc<SharedStatus>, number: usize) {
        loop {
            let result = self.poll_replica().await;
            shared_status.publish(|cluster| cluster.record_replica_poll(number, result));
        }
    }

    pub async fn poll_primary(&mut self) -> PollResult<PrimaryPosition> {
        let query = |mut connection| async move {
            Ok((
                position::primary_position::<P>(&mut connection).await?,
                connection,
            ))
        };
        self.poll(query, Trouble::NotPrimary).await
    }

    async fn poll_replica(&mut self) -> PollResult<Position> {
        let query = |mut connection| async move {
            Ok((
                position::replayed_position::<P>(&mut connection).await?,
                connection,
            ))
        };
        self.poll(query, Trouble::NotReplica).await
    }

    /// Waits until the next poll is due and runs it. The connection is reused only if the server has the expected role,
    /// because after a failover a new connection may reach a different server.
    async fn poll<T, F>(
        &mut self,
        query: impl FnOnce(P::Connection) -> F,
        wrong_role: Trouble,
    ) -> PollResult<T>
    where
        F: Future<Output = Result<(Option<T>, P::Connection), DriverError>>,
    {
        sleep_until(self.next).await;
        let started = Instant::now();
        let was_connected = self.cached_connection.is_some();
        let poll_outcome = async {
            let (connection, until) = self.connection().await?;
            let (found, connection) = with_timeout(self.timeout, query(connection)).await?;
            let poll_outcome = found.ok_or(wrong_role)?;
            self.cached_connection = Some((connection, until));
            Ok(poll_outcome)
        };
        let poll_outcome = poll_outcome.await;
        self.next = if poll_outcome.is_ok() || was_connected {
            started + self.interval
        } else {
            started + RETRY_DELAY
        };
        PollResult {
            found: poll_outcome,
            polled_at: started,
            answered: Instant::now(),
        }
    }

    async fn connection(&mut self) -> Result<(P::Connection, Instant), Trouble> {
        let now = Instant::now();
        let connection = match self.cached_connection.take() {
            Some((kept, until)) if now < until => return Ok((kept, until)),
            // If no new connection can be opened, keep the old one. A server at its connection limit can still serve
            // reads on existing connections.
            Some((kept, _)) => with_timeout(self.timeout, self.pool.connect())
                .await
                .unwrap_or(kept),
            None => with_timeout(CONNECT_TIMEOUT, self.pool.connect()).await?,
        };
        Ok((connection, now + CONNECTION_LIFETIME))
    }
}

async fn with_timeout<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, DriverError>>,
) -> Result<T, Trouble> {
    let cause = match timeout(limit, work).await {
        Ok(Ok(done)) => return Ok(done),
        Ok(Err(error)) => {
            let error_chain =
                std::iter::successors(Some(&*error as &dyn Error), |&error| error.source());
            error_chain
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(": ")
        }
        Err(_) => format!("no response within {limit:?}"),
    };
    Err(Trouble::Unreachable(cause))
}
