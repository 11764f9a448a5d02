//! The rules for retention and receives that the embedded queue and the one in PostgreSQL share.

use std::time::Duration;

use hookgate_interfaces::queue::consume::{MAX_VISIBILITY_TIMEOUT, QueuePolicy};

use super::SQS_MAX_RETENTION;
use crate::problem::{KeyPath, Problem, Problems};
use crate::units::format_duration;

/// The default of `max_receives` if the file configures a worker.
pub(crate) const WORKER_MAX_RECEIVES: u32 = 100;

/// Checks the values that come from `[queue.SECTION]`.
pub(crate) fn validate_policy(policy: &QueuePolicy, section: &str, problems: &mut Problems) {
    let key_path = |key| KeyPath::new(&["queue", section, key]);
    let min_retention = Duration::from_mins(1);
    for (key, kept) in [
        ("retention", policy.retention),
        ("dead_letter_retention", policy.dead_retention),
    ] {
        if !(min_retention..=SQS_MAX_RETENTION).contains(&kept) {
            let message = format!(
                "{} is not between 1 minute and 14 days",
                format_duration(kept)
            );
            problems.add_new(Problem::error(key_path(key), message));
        }
    }
    if policy.max_receives == 0 {
        let message = "the value is zero, so no message could ever be received";
        problems.add_new(Problem::error(key_path("max_receives"), message));
    }
    let visibility = policy.visibility;
    if visibility.is_zero() || visibility > MAX_VISIBILITY_TIMEOUT {
        let message = format!(
            "{} is not between 1 second and 12 hours",
            format_duration(visibility)
        );
        problems.add_new(Problem::error(key_path("visibility"), message));
    }
}
