//! Tracks the poll results and decides from them which servers may serve reads. This module does no I/O and reads no
//! clock; all times come from the poll results.
//!
//! A replica serves reads while it responds, belongs to the primary's cluster and timeline, and lags by at most
//! `max_lag`. While the primary is unreachable, replicas are compared with its last known position.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::lag::Lag;
use crate::position::{Position, PrimaryPosition};

/// How long a replica that exceeded `max_lag` must keep up before it serves reads again. Without this delay, a replica
/// close to the limit would be removed and added again with every poll.
const PROBATION_PERIOD: Duration = Duration::from_secs(1);

/// The name of the primary in logs and metrics.
pub(crate) const PRIMARY_NAME: &str = "primary";

/// The reason why a server is not serving reads.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Trouble {
    /// A connection attempt or a query failed or timed out. Contains the cause.
    #[error(
        "the server is unreachable: {0}\n\
         hint: check that the server is running, and try connecting to its pool's address with psql"
    )]
    Unreachable(String),
    /// The server is configured as the primary, but it is a replica.
    #[error(
        "the server is a replica\n\
         hint: connect to the server that accepts writes, or list all servers with target_session_attrs=read-write"
    )]
    NotPrimary,
    /// The server is configured as a replica, but it accepts writes.
    #[error(
        "the server accepts writes, so it is not a replica\n\
         hint: if a failover promoted this server, point the primary's pool at it"
    )]
    NotReplica,
    /// The replica belongs to a different cluster than the primary.
    #[error(
        "the server is a replica of another cluster\nhint: configure only streaming replicas of the primary"
    )]
    OtherCluster,
    /// The replica and the primary are on different timelines, because only one of them has followed a failover.
    #[error(
        "the replica is on timeline {replica}, but the primary is on timeline {primary}\n\
         hint: point both the replica and the primary's pool at the promoted server; with the role \
         pg_read_all_stats, a replica's new timeline is detected immediately"
    )]
    OtherTimeline {
        /// The replica's timeline.
        replica: u32,
        /// The primary's timeline.
        primary: u32,
    },
    /// The replica has not yet replayed everything that the primary had written at startup or at the last failover.
    #[error("the replica has not caught up with the primary yet")]
    CatchingUp,
    /// The replica lags by more than `max_lag`. Contains that limit.
    #[error(
        "the replica lags by more than {0:?}\n\
         hint: check pg_stat_replication on the primary, and check for long-running queries on the replica"
    )]
    Lagging(Duration),
}

/// The state of one server according to the latest poll.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// `primary`, or the replica's name.
    pub name: Arc<str>,
    /// The reason why the server is not serving reads, or `None` if it is healthy.
    pub trouble: Option<Trouble>,
    /// The age of the oldest write that the server is not known to have replayed. Always zero for the primary.
    pub lag: Duration,
}

/// The result of one poll. It describes the server at some moment between `polled_at` and `answered`.
#[derive(Debug)]
pub(crate) struct PollResult<T> {
    pub found: Result<T, Trouble>,
    pub polled_at: Instant,
    pub answered: Instant,
}

/// A snapshot of everything that is needed to route a read. A new snapshot replaces it after each poll.
#[derive(Debug)]
pub(crate) struct ClusterView {
    /// The primary's last known position, measured at time `polled_at` or later.
    pub written: Position,
    pub polled_at: Instant,
    /// The index and replay position of each replica that may serve reads.
    pub pool: Vec<(usize, Position)>,
    pub primary: Status,
    pub replicas: Vec<Status>,
}

#[derive(Debug)]
pub(crate) struct Cluster {
    max_lag: Duration,
    written: PrimaryPosition,
    polled_at: Instant,
    problem: Option<Trouble>,
    replicas: Vec<Replica>,
}

#[derive(Debug)]
struct Replica {
    name: Arc<str>,
    replayed: Result<Position, Trouble>,
    polled_at: Instant,
    lag: Lag,
    /// The last time at which the replica's lag exceeded `max_lag`.
    lagged: Option<Instant>,
}

impl Cluster {
    /// Creates the initial state from the first poll of the primary, which completed at `now`.
    pub fn new(
        names: &[Arc<str>],
        max_lag: Duration,
        written: PrimaryPosition,
        now: Instant,
    ) -> Self {
        let replicas = names.iter().map(|name| {
            let mut lag = Lag::default();
            lag.record_write(written.sent, now);
            Replica {
                name: Arc::clone(name),
                replayed: Err(Trouble::CatchingUp),
                polled_at: now,
                lag,
                lagged: None,
            }
        });
        Self {
            max_lag,
            written,
            polled_at: now,
            problem: None,
            replicas: replicas.collect(),
        }
    }

    pub fn record_primary_poll(&mut self, result: PollResult<PrimaryPosition>) {
        let old_history = cluster_and_timeline(self.written.position);
        match result.found {
            Ok(written) => {
                (self.written, self.polled_at, self.problem) = (written, result.polled_at, None);
            }
            Err(problem) => self.problem = Some(problem),
        }
        for replica in &mut self.replicas {
            if cluster_and_timeline(self.written.position) != old_history {
                replica.lag = Lag::default();
            }
            replica.lag.record_write(self.written.sent, result.answered);
        }
    }

    pub fn record_replica_poll(&mut self, number: usize, result: PollResult<Position>) {
        let replica = &mut self.replicas[number];
        (replica.replayed, replica.polled_at) = (result.found, result.polled_at);
        match replica.replayed {
            Ok(position)
                if cluster_and_timeline(position)
                    == cluster_and_timeline(self.written.position) =>
            {
                replica.lag.record_replay(position.lsn);
                if replica.lag.lag_at(result.polled_at) > self.max_lag {
                    replica.lagged = Some(result.polled_at);
                }
            }
            // The server that responds next may have been restored from an old backup, so it must catch up again.
            _ => replica.lag.is_known = false,
        }
    }

    pub fn view(&self) -> ClusterView {
        let mut pool = Vec::new();
        let mut replicas = Vec::new();
        for (number, replica) in self.replicas.iter().enumerate() {
            let admission = self.check_replica(replica);
            pool.extend(admission.iter().map(|position| (number, *position)));
            replicas.push(Status {
                name: Arc::clone(&replica.name),
                trouble: admission.err(),
                lag: replica.lag.lag_at(replica.polled_at),
            });
        }
        ClusterView {
            written: self.written.position,
            polled_at: self.polled_at,
            pool,
            primary: Status {
                name: PRIMARY_NAME.into(),
                trouble: self.problem.clone(),
                lag: Duration::ZERO,
            },
            replicas,
        }
    }

    /// Returns the replica's position if it may serve reads, or the reason why it may not.
    fn check_replica(&self, replica: &Replica) -> Result<Position, Trouble> {
        let position = replica.replayed.clone()?;
        let primary = self.written.position;
        if position.cluster != primary.cluster {
            Err(Trouble::OtherCluster)
        } else if position.timeline != primary.timeline {
            Err(Trouble::OtherTimeline {
                replica: position.timeline,
                primary: primary.timeline,
            })
        } else if replica
            .lagged
            .is_some_and(|at| replica.polled_at < at + PROBATION_PERIOD)
        {
            Err(Trouble::Lagging(self.max_lag))
        } else if !replica.lag.is_known {
            Err(Trouble::CatchingUp)
        } else {
            Ok(position)
        }
    }
}

/// Returns the cluster and the timeline. The LSNs of two positions are comparable only if both of these match.
fn cluster_and_timeline(position: Position) -> (u64, u32) {
    (position.cluster, position.timeline)
}

#[cfg(test)]
mod tests;
