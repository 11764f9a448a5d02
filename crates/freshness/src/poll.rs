//! One task for each server, which asks for its position and publishes what follows from the answer.
//!
//! Each has a connection of its own, so a silent server holds up no other, and no read asks a question. Every change of a
//! server's standing is logged once.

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

/// The time that connecting may take.
const CONNECT: Duration = Duration::from_secs(10);

/// The age at which a connection is replaced. Its successor looks up the host's name anew, as the pool's connections do.
const LIFETIME: Duration = Duration::from_mins(1);

/// The time between two attempts to connect that fail.
const RETRY: Duration = Duration::from_secs(1);

/// What the polls tell the reads.
#[derive(Debug)]
pub(crate) struct SharedStatus {
    cluster: Mutex<Cluster>,
    pub view: ArcSwap<ClusterView>,
    /// Wakes all that wait for another view.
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

    /// Shows each view to `decide` until it returns something. Returns `None` at the deadline.
    pub async fn wait<T>(
        &self,
        deadline: Instant,
        decide: impl Fn(&ClusterView) -> Option<T>,
    ) -> Option<T> {
        loop {
            // Made before the look, so that no view in between is missed.
            let changed = self.changed.notified();
            let decided = decide(&self.view.load());
            if decided.is_some() || Instant::now() >= deadline {
                return decided;
            }
            let _ = timeout_at(deadline, changed).await;
        }
    }

    fn publish(&self, change: impl FnOnce(&mut Cluster)) {
        let mut cluster = self.cluster.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut cluster);
        let after = Arc::new(cluster.view());
        let before = self.view.swap(Arc::clone(&after));
        drop(cluster);
        self.changed.notify_waiters();

        let (was, is) = (before.written, after.written);
        if (was.cluster, was.timeline) != (is.cluster, is.timeline) {
            let (cluster, timeline) = (is.cluster, is.timeline);
            tracing::warn!(cluster, timeline, "another server is the primary now");
        }
        tell(&before.primary, &after.primary);
        for (before, after) in before.replicas.iter().zip(&after.replicas) {
            tell(before, after);
        }
    }
}

fn tell(before: &Status, after: &Status) {
    let kind = |status: &Status| status.trouble.as_ref().map(discriminant);
    let server = &*after.name;
    match &after.trouble {
        _ if kind(before) == kind(after) => {}
        Some(reason) => tracing::warn!(server, %reason, "a server takes no reads"),
        None => tracing::info!(server, "a server takes reads"),
    }
}

/// The poller of one server.
pub(crate) struct Poller<P: Pool> {
    pool: Arc<P>,
    interval: Duration,
    timeout: Duration,
    /// The connection that answered the last poll, and the time at which it is replaced.
    kept: Option<(P::Connection, Instant)>,
    next: Instant,
}

impl<P: Pool> Poller<P> {
    pub fn new(pool: &Arc<P>, settings: &Settings) -> Self {
        Self {
            pool: Arc::clone(pool),
            interval: settings.poll_interval,
            timeout: settings.poll_timeout,
            kept: None,
            next: Instant::now(),
        }
    }

    pub async fn follow_primary(mut self, board: Arc<SharedStatus>) {
        loop {
            let answer = self.primary().await;
            board.publish(|cluster| cluster.primary_answered(answer));
        }
    }

    pub async fn follow_replica(mut self, board: Arc<SharedStatus>, number: usize) {
        loop {
            let answer = self.replica().await;
            board.publish(|cluster| cluster.replica_answered(number, answer));
        }
    }

    pub async fn primary(&mut self) -> PollResult<PrimaryPosition> {
        let ask = |mut connection| async move {
            Ok((position::written::<P>(&mut connection).await?, connection))
        };
        self.poll(ask, Trouble::NotPrimary).await
    }

    async fn replica(&mut self) -> PollResult<Position> {
        let ask = |mut connection| async move {
            Ok((position::replayed::<P>(&mut connection).await?, connection))
        };
        self.poll(ask, Trouble::NotReplica).await
    }

    /// Waits until the next poll is due, and asks. Only a connection to a server of the right role is kept: after a failover,
    /// a new one may lead to another server.
    async fn poll<T, F>(
        &mut self,
        ask: impl FnOnce(P::Connection) -> F,
        wrong_role: Trouble,
    ) -> PollResult<T>
    where
        F: Future<Output = Result<(Option<T>, P::Connection), DriverError>>,
    {
        sleep_until(self.next).await;
        let (asked, was_connected) = (Instant::now(), self.kept.is_some());
        let found = async {
            let (connection, until) = self.connection().await?;
            let (found, connection) = within(self.timeout, ask(connection)).await?;
            let found = found.ok_or(wrong_role)?;
            self.kept = Some((connection, until));
            Ok(found)
        };
        let found = found.await;
        self.next = match found.is_ok() || was_connected {
            true => asked + self.interval,
            false => asked + RETRY,
        };
        PollResult {
            found,
            asked,
            answered: Instant::now(),
        }
    }

    async fn connection(&mut self) -> Result<(P::Connection, Instant), Trouble> {
        let now = Instant::now();
        let connection = match self.kept.take() {
            Some((kept, until)) if now < until => return Ok((kept, until)),
            // A server that has no connection to spare still takes reads on those that it has.
            Some((kept, _)) => within(self.timeout, self.pool.connect())
                .await
                .unwrap_or(kept),
            None => within(CONNECT, self.pool.connect()).await?,
        };
        Ok((connection, now + LIFETIME))
    }
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, DriverError>>,
) -> Result<T, Trouble> {
    let cause = match timeout(limit, work).await {
        Ok(Ok(done)) => return Ok(done),
        Ok(Err(error)) => {
            let chain = std::iter::successors(Some(&*error as &dyn Error), |&error| error.source());
            chain
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(": ")
        }
        Err(_) => format!("silent for {limit:?}"),
    };
    Err(Trouble::Unreachable(cause))
}
