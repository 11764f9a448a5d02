//! Finds the problems that concern all tenants: those of this process and of the queue.

use hookgate_api::{ListedProblem, ProblemKind, Timestamp};
use hookgate_ingest::pressure::PressureLevel;
use hookgate_listeners::admin::status::QueueStatus;
use hookgate_listeners::readiness::Readiness;

use super::survey::Survey;

/// The age of the oldest message from which the queue is behind. A worker moves an event to a backlog within seconds.
const MAX_QUEUE_AGE_SECONDS: u64 = 60;

const QUEUE_BEHIND: &str =
    "events wait in the queue\nhint: check that a worker or a consumer is running and keeps up";

const TENANT_QUEUE_BEHIND: &str = "events may be delayed, because the gateway's queue is behind";

const DEAD_LETTERS: &str =
    "events are in the dead-letter queue\nhint: check the log of the worker or the consumer";

const DAMAGED_SPILL: &str =
    "spilled events are damaged, and have been set aside\nhint: ask their providers to resend them";

fn is_behind(queue: &QueueStatus) -> bool {
    queue.visible + queue.in_flight > 0 && queue.oldest_seconds >= Some(MAX_QUEUE_AGE_SECONDS)
}

fn queue_problems(survey: &Survey, queue: Option<&QueueStatus>) -> Vec<ListedProblem> {
    let problem = |text, events| ListedProblem {
        events,
        ..ListedProblem::new(ProblemKind::Queue, text)
    };
    let mut problems = Vec::new();
    let pressure = match survey.gateway.pressure.level() {
        PressureLevel::Open => None,
        PressureLevel::Shared => {
            Some("the gateway is overloaded, so the busiest tenants' events get 429 or are spilled")
        }
        PressureLevel::Full => {
            Some("the gateway is overloaded, so new events get 429 or are spilled")
        }
    };
    problems.extend(pressure.map(|text| problem(text, None)));
    if let Some(queue) = queue.filter(|queue| is_behind(queue)) {
        let since = |seconds: u64| Timestamp(survey.now.saturating_sub(seconds * 1000));
        problems.push(ListedProblem {
            since: queue.oldest_seconds.map(since),
            ..problem(QUEUE_BEHIND, Some(queue.visible + queue.in_flight))
        });
    }
    if let Some(events @ 1..) = queue.and_then(|queue| queue.dead_letters) {
        problems.push(problem(DEAD_LETTERS, Some(events)));
    }
    if let Some(events @ 1..) = survey.gateway.spill_status().map(|spill| spill.damaged) {
        problems.push(problem(DAMAGED_SPILL, Some(events)));
    }
    problems
}

pub(super) fn find(survey: &Survey, readiness: &Readiness) -> Vec<ListedProblem> {
    let gateway = &*survey.gateway;
    let queue = QueueStatus::of(gateway);
    if let Some(tenant) = survey.tenant() {
        // Only the embedded queue knows whose messages it has.
        let may_have_messages = gateway.backend.embedded_queues().is_none()
            || gateway.pressure.storage.usage(tenant).local.queued > 0;
        let is_delayed = may_have_messages && queue.as_ref().is_some_and(is_behind);
        let problem = || ListedProblem::new(ProblemKind::Queue, TENANT_QUEUE_BEHIND);
        return is_delayed.then(problem).into_iter().collect();
    }
    let messages = readiness.messages(gateway, survey.worker.get());
    let of_process = (messages.iter()).map(|text| ListedProblem::new(ProblemKind::Gateway, text));
    of_process
        .chain(queue_problems(survey, queue.as_ref()))
        .collect()
}
