//! Invariant 6 against a live queue: a claim outlives every message that it stands for.
//!
//! A claim that ends first makes a new event of the provider's or an operator's next delivery, beside the
//! message that still waits. A dead-letter queue of FIFO starts the clock anew, so both retentions add up.

use std::time::Duration;

use super::LoadedConfig;
use super::policy::AUTO_TTL;
use super::problem::{KeyPath, Problem, Problems};
use super::settings::QueueSettings;
use super::units::shown;
use crate::embedded;
use crate::inspect::Retention;
use crate::queue::consume::LimitsFrom;

const DAY: Duration = Duration::from_hours(24);

/// Returns how long claims live at least where that follows the queue: longer than the rule demands.
pub fn follows(retention: Retention) -> Duration {
    retention.total() + 2 * DAY
}

/// Returns the same before the queue has said how long it keeps messages: as if that were as long as can be.
pub fn follows_unknown(queue: &QueueSettings) -> Duration {
    queue.longest_retention().map_or(AUTO_TTL, follows)
}

impl LoadedConfig {
    /// Tells what becomes of the messages in an embedded queue, and finds the TTLs that do not outlive them.
    pub fn embedded_limits(&self) -> Problems {
        let mut problems = self.problems.none();
        let backend = &self.settings.backend;
        let Some(directory) = backend.queue_directory() else {
            return problems;
        };
        let (policy, at) = (&backend.policy, KeyPath::new(&["queue"]));
        let so_far = embedded::last_sequence(directory)
            .map(|last| format!(" ({} holds up to {last})", directory.display()))
            .unwrap_or_default();
        let Some(retention) = policy.limited() else {
            let what = format!(
                "without `[queue.listen]` nobody can consume: all messages are kept{so_far}, and no depth brings a 429"
            );
            if !so_far.is_empty() {
                problems.add(Problem::note(at, what));
            }
            return self.located(problems);
        };
        let from = match policy.limits_from {
            LimitsFrom::FirstConsumer => "the first consumer",
            LimitsFrom::Start => "the start",
        };
        let (kept, most) = (shown(retention.queue), self.settings.pressure.high_water);
        let what = format!(
            "from {from} on, messages are deleted after {kept}, and new events get 429 while {most} wait; earlier \
             messages{so_far} are kept for {kept} from then, and bring no 429"
        );
        problems.add(match policy.is_consumed {
            true => Problem::note(at, what),
            false => Problem::warning(at, what)
                .hint("nobody can consume them: add `[queue.listen]`, or leave `queue.embedded.limits_from` out"),
        });
        problems.extend(self.outlives(retention).0);
        self.located(problems)
    }

    /// Returns the fixed TTLs that do not outlive what the queue keeps, and the most that any of them lacks.
    pub fn outlives(&self, retention: Retention) -> (Problems, Duration) {
        let needs = retention.total() + DAY;
        let mut problems = self.problems.none();
        let mut lacks = Duration::ZERO;
        let mut check = |path: KeyPath, ttl: Option<Duration>| {
            let Some(ttl) = ttl.filter(|ttl| *ttl <= needs) else {
                return;
            };
            lacks = lacks.max(needs.saturating_sub(ttl).max(Duration::from_secs(1)));
            problems.add(too_short(path, ttl, retention));
        };
        let of_store = self.settings.claim_ttl;
        check(KeyPath::new(&["store", "claim_ttl"]), of_store);
        for source in &self.settings.sources {
            // What holds for all was said once.
            let own = source.claim_ttl.filter(|ttl| Some(*ttl) != of_store);
            check(source.path().then("claim_ttl"), own);
        }
        self.document.locate(&mut problems);
        (problems, lacks)
    }
}

fn too_short(path: KeyPath, ttl: Duration, retention: Retention) -> Problem {
    let dead_letters = retention.dead_letters.map_or_else(
        || "it has no dead-letter queue".to_owned(),
        |kept| format!("its dead-letter queue for {} more", shown(kept)),
    );
    let what = format!(
        "{} is too short: the queue keeps messages for {}, {dead_letters}, and a claim must outlive both by more \
         than a day, or an event could be sent twice",
        shown(ttl),
        shown(retention.queue),
    );
    let hint = format!(
        "use \"auto\", or at least \"{}\", or shorten the retention of the queues",
        shown(follows(retention))
    );
    Problem::error(path, what).hint(hint)
}
