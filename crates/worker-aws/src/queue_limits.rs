//! Checks that the queue's receive limit and retention period allow events to wait for their destinations.

use std::time::Duration;

use hookgate_delivery::broker::MAX_VISIBILITY_TIMEOUT;
use hookgate_delivery::log_target;

use crate::sqs::{Redrive, Sqs};

/// The number of worker restarts that a waiting event should survive without reaching the dead-letter queue.
const TOLERATED_RESTARTS: u64 = 10;

/// Logs a warning if a failing event can become a dead letter before `max_age`. Later events would overtake it.
pub async fn warn_of_early_dead_letters(queue: Sqs, max_age: Duration) {
    if let Ok(Some(redrive)) = queue.check().await
        && redrive.max_receives < required_receives(max_age)
        && let Some(problem) = too_few_receives(redrive, Some(max_age))
    {
        tracing::warn!(target: log_target::WORKER, problem, "the queue's receive limit is too low");
    }
}

/// Returns the number of receives that an event needs in order to wait this long.
fn required_receives(wait: Duration) -> u64 {
    wait.as_secs().div_ceil(MAX_VISIBILITY_TIMEOUT.as_secs()) + TOLERATED_RESTARTS
}

/// Returns a warning if the queue's maximum receive count is too low for an event that waits for `retry.max_age` or for
/// the whole retention period.
pub fn too_few_receives(
    Redrive {
        max_receives,
        retention,
    }: Redrive,
    max_age: Option<Duration>,
) -> Option<String> {
    let needed_receives = required_receives(retention.max(max_age.unwrap_or_default()));
    let too_early = max_age.filter(|max_age| max_receives < required_receives(*max_age));
    let too_early = too_early.map_or(String::new(), |max_age| {
        format!(
            ", so this can happen before `retry.max_age` ({})",
            humantime::format_duration(max_age)
        )
    });
    (max_receives < needed_receives).then(|| {
        format!(
            "a message becomes a dead letter after {max_receives} receives, which parks its key or lets later \
             events overtake it; a message that is waiting for its destination is received again every 12 hours and \
             at each restart{too_early}\n\
             hint: raise the count to {needed_receives} or more: `queue.embedded.max_receives` of the gateway, or \
             `max_receive_count` of SQS"
        )
    })
}

/// Returns a warning if the queue does not keep a failing event for `retry.max_age`. A `retention` of zero is unknown.
pub fn too_short_retention(retention: Duration, max_age: Duration) -> Option<String> {
    (!retention.is_zero() && retention <= max_age).then(|| {
        format!(
            "the queue deletes messages after {}, so a failing event is parked before it has been retried for {}\n\
             hint: raise the queue's retention, or lower `retry.max_age`",
            humantime::format_duration(retention),
            humantime::format_duration(max_age)
        )
    })
}
