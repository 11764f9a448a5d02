//! The worker's part of `check --live`: tries the calls that an ordinary check does not make.

use hookgate_config::problem::{KeyPath, Problem};
use hookgate_history::Location;
use hookgate_parking::any::AnyParking;
use hookgate_payloads::{AreaAccess, KEPT_PREFIX, LARGE_PREFIX};

use crate::assembly::plan::{RemoteQueues, WorkerPlan};

impl WorkerPlan {
    /// Returns an error for each AWS action that fails, and notes that list the others.
    pub async fn check_permissions(&self, queues: Option<&RemoteQueues>) -> Vec<Problem> {
        let mut problems = Vec::new();
        if let Some(queues) = queues {
            let key_path = KeyPath::new(&["queue"]);
            for (events, dead_letters) in queues.clients().await {
                for queue in std::iter::once(events).chain(dead_letters) {
                    problems.extend(Box::pin(queue.probe()).await.problems(&key_path));
                }
            }
        }
        // An ordinary check covers the privileges in PostgreSQL.
        if self.parking.directory().is_none()
            && let Ok(AnyParking::Table(table)) =
                AnyParking::open(&self.parking, self.aws_proxy.clone()).await
        {
            let key_path = KeyPath::new(&["parking", "table"]);
            problems.extend(Box::pin(table.probe_reads()).await.problems(&key_path));
            problems.extend(Box::pin(table.probe_writes()).await.problems(&key_path));
        }
        if let Some(payloads) = &self.payloads {
            let key_path = KeyPath::new(&["payloads"]);
            for (area, access) in [
                (LARGE_PREFIX, AreaAccess::Read),
                (KEPT_PREFIX, AreaAccess::Manage),
            ] {
                problems.extend(payloads.probe(area, access).await.problems(&key_path));
            }
        }
        for (_, active) in self.routing.sorted() {
            if let Some(probes) = active.destination.call.probe().await {
                problems.extend(probes.problems(&active.declaration.at));
            }
        }
        problems
    }
}

/// Returns an error if the database of the history or the control store cannot be written. This function blocks.
pub fn check_privileges(section: &str, location: &Location) -> Option<Problem> {
    let error = location.check_privileges().err()?;
    let message = format!("{location} cannot be used: {error}");
    Some(Problem::error(
        KeyPath::new(&[section, "database"]),
        message,
    ))
}
