//! What the polls have found, and which servers take reads by it. No I/O, and no clock but the times in the answers.
//!
//! A replica takes reads while it answers, follows the primary's cluster and timeline, and lags at most `max_lag`. While the
//! primary is silent, replicas are held against its last answer.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::lag::Lag;
use crate::position::{Position, PrimaryPosition};

/// The time for which a replica that lagged must have kept up. Else one at the bound would come and go with every poll.
const PROBATION: Duration = Duration::from_secs(1);

/// The name of the primary in log and metrics.
pub(crate) const PRIMARY: &str = "primary";

/// The reason why a server takes no reads.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Trouble {
    /// It refuses connections or questions, or is silent. Holds the cause.
    #[error(
        "it does not answer: {0}\nhint: see whether it runs, and try its pool's address with psql"
    )]
    Unreachable(String),
    /// It is named as the primary, and is a replica.
    #[error(
        "it is a replica\nhint: name the server that takes writes, or all servers with target_session_attrs=read-write"
    )]
    NotPrimary,
    /// It is named as a replica, and takes writes.
    #[error(
        "it takes writes, so it replays nothing\nhint: if a failover promoted it, let the primary's pool lead to it"
    )]
    NotReplica,
    /// It follows another cluster's primary.
    #[error(
        "it is a replica of another cluster\nhint: name only streaming replicas of the primary"
    )]
    OtherCluster,
    /// It and the primary are on different sides of a failover.
    #[error(
        "it is on timeline {replica}, and the primary on {primary}\nhint: let it and the primary's pool follow the promoted server; \
         with the role pg_read_all_stats, a replica is seen to follow at once"
    )]
    OtherTimeline {
        /// The replica's timeline.
        replica: u32,
        /// The primary's timeline.
        primary: u32,
    },
    /// It has not replayed what the primary had at the start, or at the last failover.
    #[error("it has not caught up with the primary yet")]
    CatchingUp,
    /// It lags by more than `max_lag`.
    #[error(
        "it lags by more than {0:?}\nhint: look at pg_stat_replication on the primary, and at long queries on the replica"
    )]
    Lagging(Duration),
}

/// What is known of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// `primary`, or the replica's name.
    pub name: Arc<str>,
    /// The reason why it takes no reads; `None` if it does.
    pub trouble: Option<Trouble>,
    /// The age of the oldest write that it is not known to have.
    pub lag: Duration,
}

/// What a poll has found. The server was there at some time between `asked` and `answered`.
#[derive(Debug)]
pub(crate) struct PollResult<T> {
    pub found: Result<T, Trouble>,
    pub asked: Instant,
    pub answered: Instant,
}

/// All that a read needs to know. Replaced whole after each poll.
#[derive(Debug)]
pub(crate) struct ClusterView {
    /// The primary's last known position, which was its own at `asked` or later.
    pub written: Position,
    pub asked: Instant,
    /// The replicas that take reads, by their number.
    pub pool: Vec<(usize, Position)>,
    pub primary: Status,
    pub replicas: Vec<Status>,
}

#[derive(Debug)]
pub(crate) struct Cluster {
    max_lag: Duration,
    written: PrimaryPosition,
    asked: Instant,
    trouble: Option<Trouble>,
    replicas: Vec<Replica>,
}

#[derive(Debug)]
struct Replica {
    name: Arc<str>,
    replayed: Result<Position, Trouble>,
    asked: Instant,
    lag: Lag,
    /// The last time at which it lagged past the bound.
    lagged: Option<Instant>,
}

impl Cluster {
    /// Begins with the primary's first answer, which came at `now`.
    pub fn new(
        names: &[Arc<str>],
        max_lag: Duration,
        written: PrimaryPosition,
        now: Instant,
    ) -> Self {
        let replicas = names.iter().map(|name| {
            let mut lag = Lag::default();
            lag.written(written.sent, now);
            Replica {
                name: Arc::clone(name),
                replayed: Err(Trouble::CatchingUp),
                asked: now,
                lag,
                lagged: None,
            }
        });
        Self {
            max_lag,
            written,
            asked: now,
            trouble: None,
            replicas: replicas.collect(),
        }
    }

    pub fn primary_answered(&mut self, answer: PollResult<PrimaryPosition>) {
        let before = history(self.written.position);
        match answer.found {
            Ok(written) => (self.written, self.asked, self.trouble) = (written, answer.asked, None),
            Err(trouble) => self.trouble = Some(trouble),
        }
        for replica in &mut self.replicas {
            if history(self.written.position) != before {
                replica.lag = Lag::default();
            }
            replica.lag.written(self.written.sent, answer.answered);
        }
    }

    pub fn replica_answered(&mut self, number: usize, answer: PollResult<Position>) {
        let replica = &mut self.replicas[number];
        (replica.replayed, replica.asked) = (answer.found, answer.asked);
        match replica.replayed {
            Ok(position) if history(position) == history(self.written.position) => {
                replica.lag.replayed(position.lsn);
                if replica.lag.at(answer.asked) > self.max_lag {
                    replica.lagged = Some(answer.asked);
                }
            }
            // What answers next may have been restored from an old backup.
            _ => replica.lag.is_known = false,
        }
    }

    pub fn view(&self) -> ClusterView {
        let (mut pool, mut replicas) = (Vec::new(), Vec::new());
        for (number, replica) in self.replicas.iter().enumerate() {
            let admitted = self.admit(replica);
            pool.extend(admitted.iter().map(|position| (number, *position)));
            replicas.push(Status {
                name: Arc::clone(&replica.name),
                trouble: admitted.err(),
                lag: replica.lag.at(replica.asked),
            });
        }
        ClusterView {
            written: self.written.position,
            asked: self.asked,
            pool,
            primary: Status {
                name: PRIMARY.into(),
                trouble: self.trouble.clone(),
                lag: Duration::ZERO,
            },
            replicas,
        }
    }

    /// Returns a replica's position if it may take reads.
    fn admit(&self, replica: &Replica) -> Result<Position, Trouble> {
        let (position, primary) = (replica.replayed.clone()?, self.written.position);
        if position.cluster != primary.cluster {
            Err(Trouble::OtherCluster)
        } else if position.timeline != primary.timeline {
            Err(Trouble::OtherTimeline {
                replica: position.timeline,
                primary: primary.timeline,
            })
        } else if replica
            .lagged
            .is_some_and(|at| replica.asked < at + PROBATION)
        {
            Err(Trouble::Lagging(self.max_lag))
        } else if !replica.lag.is_known {
            Err(Trouble::CatchingUp)
        } else {
            Ok(position)
        }
    }
}

/// Returns what two positions must share for their LSNs to mean the same.
fn history(position: Position) -> (u64, u32) {
    (position.cluster, position.timeline)
}

#[cfg(test)]
mod tests;
