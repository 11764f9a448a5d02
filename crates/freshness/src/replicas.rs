//! Routes each read to a server that has the writes named by the read's tokens, and handles the case where no replica
//! has them yet.
//!
//! Routing uses the latest poll results and never queries a server. A read takes a lock only when it has to wait or
//! falls back to the primary.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use prometheus_client::registry::Registry;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::budget::Budget;
use crate::cluster::{Cluster, ClusterView, PRIMARY_NAME, Status, Trouble};
use crate::error::{ComeAgain, StartError, TokenError};
use crate::metrics::{Metrics, ReadPath, is_label};
use crate::poll::{Poller, SharedStatus};
use crate::pool::Pool;
use crate::position::{self, Position};
use crate::settings::Settings;
use crate::token::{Doubt, Key, Token};

/// Routes reads between a primary and its streaming replicas.
///
/// Share one instance through an [`Arc`]. Dropping it stops the background tasks that poll the servers.
pub struct Replicas<P> {
    primary: Arc<P>,
    /// The replicas' names and pools.
    pools: Vec<(Arc<str>, Arc<P>)>,
    key: Key,
    max_wait: Duration,
    board: Arc<SharedStatus>,
    budget: Budget,
    metrics: Metrics,
    /// The round-robin counter that spreads reads over the replicas.
    next_replica: AtomicUsize,
    _polls: JoinSet<()>,
}

/// The server that was chosen for one read.
///
/// Begin the read's transaction only after obtaining the route. A snapshot taken earlier may not include the write.
pub struct Route<'a, P> {
    pool: &'a P,
    server: &'a str,
    doubt: Option<Doubt>,
}

impl<P: Pool> Replicas<P> {
    /// Starts polling the primary and the named replicas.
    ///
    /// `secret` signs the tokens. It must be at least 16 bytes long and the same in all instances of a service.
    ///
    /// The primary must be reachable. This function then waits up to `max_lag` for the first replica to become usable.
    /// It returns earlier if every replica has a [`Trouble`] that waiting will not resolve.
    pub async fn start(
        primary: P,
        replicas: impl IntoIterator<Item = (impl AsRef<str>, P)>,
        secret: &str,
        settings: Settings,
    ) -> Result<Self, StartError> {
        settings.check()?;
        let key = Key::new(secret).ok_or(StartError::Secret)?;
        let named_pool =
            |(name, pool): (_, P)| (Arc::from(AsRef::<str>::as_ref(&name)), Arc::new(pool));
        let replicas: Vec<_> = replicas.into_iter().map(named_pool).collect();
        let names: Vec<_> = replicas.iter().map(|(name, _)| Arc::clone(name)).collect();
        check_names(&names)?;

        let primary = Arc::new(primary);
        let mut poller = Poller::new(&primary, &settings);
        let first_poll = poller.poll_primary().await;
        let primary_position = first_poll.found.map_err(StartError::Primary)?;
        let now = first_poll.answered;
        let shared_status = Arc::new(SharedStatus::new(Cluster::new(
            &names,
            settings.max_lag,
            primary_position,
            now,
        )));
        let mut polls = JoinSet::new();
        polls.spawn(poller.monitor_primary(Arc::clone(&shared_status)));
        for (number, (_, pool)) in replicas.iter().enumerate() {
            polls.spawn(
                Poller::new(pool, &settings).monitor_replica(Arc::clone(&shared_status), number),
            );
        }
        let is_catching_up = |replica: &Status| replica.trouble == Some(Trouble::CatchingUp);
        let is_settled =
            |view: &ClusterView| !view.pool.is_empty() || !view.replicas.iter().any(is_catching_up);
        shared_status
            .wait(now + settings.max_lag, |view| {
                is_settled(view).then_some(())
            })
            .await;
        Ok(Self {
            primary,
            pools: replicas,
            key,
            max_wait: settings.max_wait,
            budget: Budget::new(settings.primary_share, settings.primary_rate, now),
            metrics: Metrics::new(Arc::clone(&shared_status)),
            board: shared_status,
            next_replica: AtomicUsize::new(0),
            _polls: polls,
        })
    }

    /// Returns the primary's pool, for writes.
    pub fn primary(&self) -> &P {
        &self.primary
    }

    /// Returns a token that covers everything the primary has committed so far. Call this after `COMMIT`, on the
    /// connection that made the write.
    ///
    /// A token created before the commit would allow a read from a replica that still has the old row. On the writing
    /// connection, this mistake is detected and returns an error. On any other connection it cannot be detected.
    ///
    /// Errors are also logged, because callers usually continue with [`Token::UNKNOWN`].
    pub async fn token(&self, connection: &mut P::Connection) -> Result<Token, TokenError> {
        let error = match position::primary_position::<P>(connection).await {
            Ok(Some(written)) if written.is_uncommitted => TokenError::Uncommitted,
            Ok(Some(written)) => return Ok(self.key.sign(written.position)),
            Ok(None) => TokenError::Replica,
            Err(error) => TokenError::Driver(error),
        };
        tracing::warn!(
            error = &error as &dyn std::error::Error,
            "cannot create a token for a write"
        );
        Err(error)
    }

    /// Chooses a server that has the writes of all the given tokens. If there are no tokens, any replica within
    /// `max_lag` qualifies.
    ///
    /// A token that cannot be trusted (see [`Doubt`]) sends the read to the primary. If the primary has no spare
    /// budget, a replica serves the read anyway.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping the future while it waits leaves no state behind.
    pub async fn read(
        &self,
        tokens: impl IntoIterator<Item = Token>,
    ) -> Result<Route<'_, P>, ComeAgain> {
        let (write, mut doubt) = self.latest_position(tokens);
        let mut read_path = ReadPath::Replica;
        if doubt.is_some() && self.try_admit_to_primary(Budget::take_for_untrusted) {
            return Ok(self.route(None, ReadPath::Primary, doubt));
        }
        let mut replica = self.pick_replica(write, &self.board.view.load());
        if let (None, Some(write)) = (replica, write) {
            read_path = ReadPath::ReplicaAfterWait;
            match self.wait_for(write).await {
                WaitResult::Replica(number) => replica = Some(number),
                WaitResult::NoReplica => {}
                WaitResult::ForFuture => {
                    doubt = Some(Doubt::Future);
                    if self.try_admit_to_primary(Budget::take_for_untrusted) {
                        return Ok(self.route(None, ReadPath::Primary, doubt));
                    }
                    replica = self.pick_replica(None, &self.board.view.load());
                }
            }
        }
        if replica.is_some() {
            return Ok(self.route(replica, read_path, doubt));
        }
        if self.try_admit_to_primary(Budget::take) {
            return Ok(self.route(None, ReadPath::Primary, doubt));
        }
        self.count(ReadPath::RetryLater, doubt);
        let retry_after = Duration::from_secs(1);
        Err(ComeAgain { retry_after })
    }

    /// Returns the status of the primary, followed by the status of each replica.
    pub fn status(&self) -> Vec<Status> {
        let view = self.board.view.load();
        [&view.primary]
            .into_iter()
            .chain(&view.replicas)
            .cloned()
            .collect()
    }

    /// Adds the `hookgate_freshness_*` metrics to a registry.
    pub fn register(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(self.metrics.clone()));
    }

    /// Returns the latest position among the trusted tokens and, if any token cannot be trusted, the reason.
    fn latest_position(
        &self,
        tokens: impl IntoIterator<Item = Token>,
    ) -> (Option<Position>, Option<Doubt>) {
        let mut latest_write = None;
        let mut doubt = None;
        for token in tokens {
            match self.key.verify(token) {
                Ok(write) if write.cluster != self.board.view.load().written.cluster => {
                    doubt = Some(Doubt::OtherCluster);
                }
                Ok(write) => latest_write = latest_write.max(Some(write)),
                Err(reason) => doubt = Some(reason),
            }
        }
        (latest_write, doubt)
    }

    /// Returns the index of a replica that has replayed `write`, rotating among the replicas that qualify.
    fn pick_replica(&self, write: Option<Position>, view: &ClusterView) -> Option<usize> {
        let has_write =
            |(_, replayed): &&(_, Position)| write.is_none_or(|write| replayed.covers(write));
        let mut eligible_replicas = view.pool.iter().filter(has_write);
        let replica_index = match eligible_replicas.clone().count() {
            0 | 1 => 0,
            count => self.next_replica.fetch_add(1, Relaxed) % count,
        };
        eligible_replicas
            .nth(replica_index)
            .map(|(number, _)| *number)
    }

    async fn wait_for(&self, write: Position) -> WaitResult {
        let started = Instant::now();
        let result = self.board.wait(started + self.max_wait, |view| {
            // Only a poll that started after the token arrived can prove that the write was lost. A token from a later
            // timeline more likely means that the polls have not noticed a failover yet.
            let is_lost = view.polled_at > started
                && write.timeline <= view.written.timeline
                && write.lsn > view.written.lsn;
            match self.pick_replica(Some(write), view) {
                Some(number) => Some(WaitResult::Replica(number)),
                None if is_lost => Some(WaitResult::ForFuture),
                None => view.pool.is_empty().then_some(WaitResult::NoReplica),
            }
        });
        result.await.unwrap_or(WaitResult::NoReplica)
    }

    fn try_admit_to_primary(&self, take: fn(&Budget, Instant) -> bool) -> bool {
        self.board.view.load().primary.trouble.is_none() && take(&self.budget, Instant::now())
    }

    /// Counts a read and returns the route to `replica`, or to the primary if `replica` is `None`.
    fn route(
        &self,
        replica: Option<usize>,
        read_path: ReadPath,
        doubt: Option<Doubt>,
    ) -> Route<'_, P> {
        self.count(read_path, doubt);
        let replica = replica.map(|number| &self.pools[number]);
        let (server, pool) =
            replica.map_or((PRIMARY_NAME, &self.primary), |(name, pool)| (name, pool));
        Route {
            pool,
            server,
            doubt,
        }
    }

    fn count(&self, read_path: ReadPath, doubt: Option<Doubt>) {
        self.budget.count_read();
        self.metrics.read(read_path, doubt);
    }
}

/// The outcome of waiting for a replica to replay a write.
enum WaitResult {
    Replica(usize),
    NoReplica,
    ForFuture,
}

fn check_names(names: &[Arc<str>]) -> Result<(), StartError> {
    let invalid_name_index = names.iter().enumerate().position(|(number, name)| {
        !is_label(name) || &**name == PRIMARY_NAME || names[..number].contains(name)
    });
    invalid_name_index.map_or(Ok(()), |number| Err(StartError::Name(number + 1)))
}

impl<'a, P> Route<'a, P> {
    /// Returns the connection pool of the chosen server.
    pub fn pool(&self) -> &'a P {
        self.pool
    }

    /// Returns the name of the chosen server: `primary` or a replica's name.
    pub fn server(&self) -> &'a str {
        self.server
    }

    /// Returns the reason why one of the read's tokens could not be trusted, if there is one. In that case, a chosen
    /// replica may lack the reader's latest writes.
    pub fn doubt(&self) -> Option<Doubt> {
        self.doubt
    }
}

// The `Debug` output of a pool may contain passwords, so `Replicas` and `Route` both omit their pools.
impl<P> fmt::Debug for Replicas<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let view = self.board.view.load();
        f.debug_struct("Replicas")
            .field("view", &**view)
            .finish_non_exhaustive()
    }
}

impl<P> fmt::Debug for Route<'_, P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Route")
            .field("server", &self.server)
            .field("doubt", &self.doubt)
            .finish_non_exhaustive()
    }
}
