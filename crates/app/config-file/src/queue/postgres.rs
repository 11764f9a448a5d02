//! The keys and settings of a queue in PostgreSQL.

use hookgate_interfaces::queue::consume::{LimitsFrom, QueuePolicy};
use serde::Deserialize;

use super::Queue;
use super::policy::{WORKER_MAX_RECEIVES, validate_policy};
use crate::problem::{KeyPath, Problem, Problems};
use crate::units::Time;
use crate::worker::database::NamedDatabase;
use crate::worker::sections::WorkerSections;

/// Settings for `kind = "postgres"`: the queue and its dead-letter queue. Give all processes the same values.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PostgresQueue {
    /// The time in the queue for which the claim TTL allows. Default `"14days"`, which is the maximum. Messages never
    /// expire.
    pub retention: Time,
    /// The time in the dead-letter queue for which the claim TTL allows. Default `"14days"`. Dead letters never expire,
    /// and workers move them to the parking store.
    pub dead_letter_retention: Time,
    /// The number of receives after which a message is moved to the dead-letter queue. Default 100, because each restart
    /// of a worker uses one receive of an event in flight.
    pub max_receives: u32,
}

impl Default for PostgresQueue {
    fn default() -> Self {
        let policy = QueuePolicy::default();
        Self {
            retention: Time(policy.retention),
            dead_letter_retention: Time(policy.dead_retention),
            max_receives: WORKER_MAX_RECEIVES,
        }
    }
}

/// The validated settings of a queue in PostgreSQL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PostgresQueueSettings {
    /// The database.
    pub database: NamedDatabase,
    /// The retention periods and the maximum number of receives.
    pub policy: QueuePolicy,
}

/// Returns `None` if the database is not defined. An unknown name is reported with the other errors of `[databases]`.
pub(super) fn settings(
    queue: &Queue,
    sections: &WorkerSections,
    problems: &mut Problems,
) -> Option<PostgresQueueSettings> {
    if queue.database.is_none() {
        let problem = Problem::error(KeyPath::new(&["queue", "database"]), "this key is required");
        problems
            .add_new(problem.hint("add [databases.NAME] with a `url`, and write that NAME here"));
    }
    if !sections.delivers() {
        let message = "only workers can read this queue, and this file has no destinations";
        let problem = Problem::warning(KeyPath::new(&["queue", "kind"]), message);
        problems.add_new(
            problem.hint("add a destination and a route, unless the workers have another file"),
        );
    }
    let policy = QueuePolicy {
        retention: queue.postgres.retention.0,
        dead_retention: queue.postgres.dead_letter_retention.0,
        max_receives: queue.postgres.max_receives,
        limits_from: LimitsFrom::Start,
        ..QueuePolicy::default()
    };
    validate_policy(&policy, "postgres", problems);
    Some(PostgresQueueSettings {
        database: sections.queue_database()?,
        policy,
    })
}
