//! Checks a queue in PostgreSQL as the worker uses it.

use hookgate_config_file::{LoadedConfig, Problems, Role, WorkerDatabaseQueue};
use hookgate_interfaces::inspect::Inspect as _;
use hookgate_worker::hosted::WorkerPlan;

use crate::backends::BackendFindings;
use crate::monitor;

pub(super) async fn problems(
    loaded: &LoadedConfig,
    plan: &WorkerPlan,
    queue: &WorkerDatabaseQueue,
) -> Problems {
    let queue = queue.open();
    let mut findings = Vec::new();
    // In the other roles, the queue has been inspected with the gateway's backends.
    if loaded.settings.role == Role::Worker {
        let queue_findings = queue.inspect().await.findings;
        findings.extend(queue_findings.into_iter().map(|finding| ("queue", finding)));
    }
    let findings = BackendFindings {
        findings,
        queue: None,
    };
    let mut problems = monitor::problems(loaded, &findings, |_| true);
    if let Ok(name) = queue.identity().await {
        problems.add_all(Vec::from_iter(plan.check_recorded_queues(&[name]).await));
    }
    problems
}
