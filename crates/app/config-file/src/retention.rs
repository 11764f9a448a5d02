//! Checks that claims outlive the queue's messages (invariant 6 in the crate documentation).
//!
//! If a claim expired first, the next retry or manual redelivery would count as a new event while the original message
//! was still queued. A message's age is reset when it moves to a FIFO dead-letter queue, so the two retention periods
//! are added.

use std::time::Duration;

use hookgate_interfaces::inspect::Retention;
use hookgate_interfaces::queue::consume::LimitsFrom;

use super::LoadedConfig;
use super::policy::AUTO_TTL;
use super::problem::{KeyPath, Problem, Problems};
use super::settings::QueueSettings;
use super::units::format_duration;

const DAY: Duration = Duration::from_hours(24);

/// Returns the minimum lifetime of claims under `claim_ttl = "auto"`: the total retention plus two days, which is a day
/// more than the limit that `outlives` checks.
pub fn auto_claim_ttl(retention: Retention) -> Duration {
    retention.total() + 2 * DAY
}

/// Like [`auto_claim_ttl`], for use before the queue has reported its retention. Assumes the maximum possible retention.
pub fn fallback_auto_claim_ttl(queue: &QueueSettings) -> Duration {
    queue.longest_retention().map_or(AUTO_TTL, auto_claim_ttl)
}

impl LoadedConfig {
    /// Reports the embedded queue's retention and depth limits, and any claim TTL that is too short for that retention.
    pub fn check_embedded_limits(&self) -> Problems {
        let mut problems = self.problems.none();
        let backend = &self.settings.backend;
        let Some(directory) = backend.queue_directory() else {
            return problems;
        };
        let policy = &backend.policy;
        let key_path = KeyPath::new(&["queue"]);
        let so_far = hookgate_embedded::last_sequence(directory)
            .map(|last| format!(" (up to sequence number {last} in {})", directory.display()))
            .unwrap_or_default();
        let Some(retention) = policy.effective_retention() else {
            let message = format!(
                "without a destination or `[queue.listen]`, nothing consumes the queue: all messages are kept{so_far}, and the queue's \
                 depth never causes a 429"
            );
            if !so_far.is_empty() {
                problems.add(Problem::note(key_path, message));
            }
            return self.with_line_numbers(problems);
        };
        let start_text = match policy.limits_from {
            LimitsFrom::FirstConsumer => "a consumer first receives",
            LimitsFrom::Start => "the gateway starts",
        };
        let high_water = self.settings.pressure.high_water;
        let message = if policy.expires {
            let retention_text = format_duration(retention.queue);
            format!(
                "once {start_text}, messages are deleted after {retention_text}, and new events get 429 while {high_water} messages are \
                 queued; earlier messages{so_far} are kept for {retention_text} from that moment and do not count towards this \
                 limit"
            )
        } else {
            format!(
                "messages are kept until they are consumed; once {start_text}, new events get 429 while {high_water} messages are \
                 queued, not counting earlier messages{so_far}"
            )
        };
        problems.add(if policy.is_consumed {
Problem::note(key_path, message)
} else {
Problem::warning(key_path, message)
                .hint("nothing consumes the queue, so it would fill up: add a destination or `[queue.listen]`, or remove `queue.embedded.limits_from`")
});
        problems.extend(self.check_claim_ttls(retention).0);
        self.with_line_numbers(problems)
    }

    /// Returns an error for each fixed claim TTL that is too short for `retention`, and the largest shortfall among
    /// them.
    pub fn check_claim_ttls(&self, retention: Retention) -> (Problems, Duration) {
        self.check_claim_ttls_for(&self.settings.sources, retention)
    }

    /// Like [`Self::check_claim_ttls`], for these sources.
    pub fn check_claim_ttls_for(
        &self,
        sources: &[super::settings::SourceSettings],
        retention: Retention,
    ) -> (Problems, Duration) {
        let required_ttl = retention.total() + DAY;
        let mut problems = self.problems.none();
        let mut ttl_shortfall = Duration::ZERO;
        let mut check_ttl = |path: KeyPath, ttl: Option<Duration>| {
            let Some(ttl) = ttl.filter(|ttl| *ttl <= required_ttl) else {
                return;
            };
            ttl_shortfall =
                ttl_shortfall.max(required_ttl.saturating_sub(ttl).max(Duration::from_secs(1)));
            problems.add(short_ttl_problem(path, ttl, retention));
        };
        let store_ttl = self.settings.claim_ttl;
        check_ttl(KeyPath::new(&["store", "claim_ttl"]), store_ttl);
        for source in sources {
            // A TTL equal to `store.claim_ttl` was already checked above.
            let source_ttl = source.claim_ttl.filter(|ttl| Some(*ttl) != store_ttl);
            check_ttl(source.path().then("claim_ttl"), source_ttl);
        }
        self.document.locate(&mut problems);
        (problems, ttl_shortfall)
    }
}

fn short_ttl_problem(path: KeyPath, ttl: Duration, retention: Retention) -> Problem {
    let dead_letters = retention.dead_letters.map_or_else(
        || "it has no dead-letter queue".to_owned(),
        |kept| {
            format!(
                "its dead-letter queue keeps them for another {}",
                format_duration(kept)
            )
        },
    );
    let message = format!(
        "{} is too short: the queue keeps messages for {}, {dead_letters}, and a claim must outlive both by more \
         than a day, or an event could be sent twice",
        format_duration(ttl),
        format_duration(retention.queue),
    );
    let hint = format!(
        "use \"auto\", or at least \"{}\", or shorten the retention of the queues",
        format_duration(auto_claim_ttl(retention))
    );
    Problem::error(path, message).hint(hint)
}
