//! Checks that claims outlive the queue's messages (invariant 6 in the crate documentation).
//!
//! If a claim expired first, the next retry or manual redelivery would count as a new event while the original message
//! was still queued. A message's age is reset when it moves to a FIFO dead-letter queue, so the two retention periods
//! are added.

use std::time::Duration;

use hookgate_backend::inspect::Retention;
use hookgate_backend::queue::consume::LimitsFrom;

use super::LoadedConfig;
use super::policy::AUTO_TTL;
use super::problem::{KeyPath, Problem, Problems};
use super::settings::QueueSettings;
use super::units::format_duration;

const DAY: Duration = Duration::from_hours(24);

/// Returns the minimum lifetime of claims under `claim_ttl = "auto"`: the total retention plus two days, which is a day
/// more than the limit that `outlives` checks.
pub fn follows(retention: Retention) -> Duration {
    retention.total() + 2 * DAY
}

/// Like [`follows`], for use before the queue has reported its retention. Assumes the maximum possible retention.
pub fn follows_unknown(queue: &QueueSettings) -> Duration {
    queue.longest_retention().map_or(AUTO_TTL, follows)
}

impl LoadedConfig {
    /// Reports the embedded queue's retention and depth limits, and any claim TTL that is too short for that retention.
    pub fn embedded_limits(&self) -> Problems {
        let mut problems = self.problems.none();
        let backend = &self.settings.backend;
        let Some(directory) = backend.queue_directory() else {
            return problems;
        };
        let policy = &backend.policy;
        let at = KeyPath::new(&["queue"]);
        let so_far = hookgate_embedded::last_sequence(directory)
            .map(|last| format!(" (up to sequence number {last} in {})", directory.display()))
            .unwrap_or_default();
        let Some(retention) = policy.limited() else {
            let message = format!(
                "without a destination or `[queue.listen]`, nothing consumes the queue: all messages are kept{so_far}, and the queue's \
                 depth never causes a 429"
            );
            if !so_far.is_empty() {
                problems.add(Problem::note(at, message));
            }
            return self.located(problems);
        };
        let from = match policy.limits_from {
            LimitsFrom::FirstConsumer => "a consumer first receives",
            LimitsFrom::Start => "the gateway starts",
        };
        let kept = format_duration(retention.queue);
        let max = self.settings.pressure.high_water;
        let message = format!(
            "once {from}, messages are deleted after {kept}, and new events get 429 while {max} messages are \
             queued; earlier messages{so_far} are kept for {kept} from that moment and do not count towards this \
             limit"
        );
        problems.add(if policy.is_consumed {
Problem::note(at, message)
} else {
Problem::warning(at, message)
                .hint("nothing consumes the queue, so messages would expire unread: add a destination or `[queue.listen]`, or remove `queue.embedded.limits_from`")
});
        problems.extend(self.outlives(retention).0);
        self.located(problems)
    }

    /// Returns an error for each fixed claim TTL that is too short for `retention`, and the largest shortfall among
    /// them.
    pub fn outlives(&self, retention: Retention) -> (Problems, Duration) {
        self.outlives_for(&self.settings.sources, retention)
    }

    /// Like [`Self::outlives`], for these sources.
    pub fn outlives_for(
        &self,
        sources: &[super::settings::SourceSettings],
        retention: Retention,
    ) -> (Problems, Duration) {
        let needs = retention.total() + DAY;
        let mut problems = self.problems.none();
        let mut shortfall = Duration::ZERO;
        let mut check = |path: KeyPath, ttl: Option<Duration>| {
            let Some(ttl) = ttl.filter(|ttl| *ttl <= needs) else {
                return;
            };
            shortfall = shortfall.max(needs.saturating_sub(ttl).max(Duration::from_secs(1)));
            problems.add(too_short(path, ttl, retention));
        };
        let store_ttl = self.settings.claim_ttl;
        check(KeyPath::new(&["store", "claim_ttl"]), store_ttl);
        for source in sources {
            // A TTL equal to `store.claim_ttl` was already checked above.
            let source_ttl = source.claim_ttl.filter(|ttl| Some(*ttl) != store_ttl);
            check(source.path().then("claim_ttl"), source_ttl);
        }
        self.document.locate(&mut problems);
        (problems, shortfall)
    }
}

fn too_short(path: KeyPath, ttl: Duration, retention: Retention) -> Problem {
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
        format_duration(follows(retention))
    );
    Problem::error(path, message).hint(hint)
}
