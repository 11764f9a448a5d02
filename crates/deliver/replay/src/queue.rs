//! The next items of a replay job for one destination, in order within each key, and the retries of those that fail.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use hookgate_history::{ReplayItem, ReplayOutcome};
use hookgate_interfaces::failure::Failure;
use hookgate_policy::backoff::Backoff;
use hookgate_policy::breaker::{FIRST_COOLDOWN, Limits};
use hookgate_policy::outcome::Counting;
use hookgate_process::circuit_breaker::{Admission, CircuitBreaker};
use tokio::time::Instant;
use uuid::Uuid;

use crate::attempt::{AttemptEnd, RetryableFailure};

/// The failed attempts of one item.
pub(super) struct Failures {
    total: u32,
    /// The failures that count against `retry.attempts`.
    counted: u32,
    /// The time of the first failure, and how long the destination had been paused by then.
    first: (Instant, Duration),
    /// The queue's number of deliveries at the latest failure.
    deliveries: u64,
}

impl Failures {
    /// Returns the delay before the next attempt, or `None` if there is to be none.
    fn record(
        &mut self,
        failure: &RetryableFailure,
        deliveries: u64,
        backoff: &Backoff,
        now: Instant,
    ) -> Option<Duration> {
        let have_others_succeeded =
            std::mem::replace(&mut self.deliveries, deliveries) != deliveries;
        let counts = match failure.attempt.counting {
            // Unlike with live events, the job may have no other event that could succeed, and must still end.
            Counting::Always | Counting::WhileOthersSucceed => true,
            Counting::WhileCircuitIsClosed => have_others_succeeded,
            Counting::Never => false,
        };
        (self.total, self.counted) = (
            self.total.saturating_add(1),
            self.counted + u32::from(counts),
        );
        let age =
            (now - self.first.0).saturating_sub(failure.time_paused.saturating_sub(self.first.1));
        let may_retry =
            self.counted < backoff.attempts && failure.max_age.is_none_or(|max_age| age < max_age);
        may_retry.then(|| backoff.wait(self.total, failure.attempt.failure.after()))
    }
}

/// The failures of a job's items by destination and event, which a worker keeps while the job has made room for others.
pub(super) type EarlierFailures = HashMap<String, HashMap<Uuid, Failures>>;

#[derive(Default)]
struct KeyQueue {
    items: VecDeque<ReplayItem>,
    /// The failures of the first item.
    failures: Option<Failures>,
}

/// The items that have been read from the store. Each key is ready, delayed or in flight.
pub(super) struct DestinationQueue {
    pub name: String,
    keys: HashMap<i64, KeyQueue>,
    /// The keys take turns, so that one failing event cannot keep the circuit open.
    ready: VecDeque<i64>,
    delayed: BTreeSet<(Instant, i64)>,
    len: usize,
    in_flight: usize,
    /// Separate from the destination's own circuit breaker, which decides whether live events wait or are parked.
    circuit: CircuitBreaker<Instant>,
    /// The key whose attempt in flight is the probe.
    probe: Option<i64>,
    deliveries: u64,
    /// The failures from the job's earlier turns, until their items are attempted again.
    pub earlier: HashMap<Uuid, Failures>,
    /// The last event that has been read.
    pub last_read: Uuid,
    /// Whether the store has no further items.
    pub is_exhausted: bool,
}

impl DestinationQueue {
    pub fn new(name: String) -> Self {
        let Limits { failures, rest } = Limits::default();
        Self {
            name,
            keys: HashMap::new(),
            ready: VecDeque::new(),
            delayed: BTreeSet::new(),
            len: 0,
            in_flight: 0,
            circuit: CircuitBreaker::new(failures, rest).starting_at(FIRST_COOLDOWN),
            probe: None,
            deliveries: 0,
            earlier: HashMap::new(),
            last_read: Uuid::nil(),
            is_exhausted: false,
        }
    }

    /// Returns the destination's name, and the value of [`Self::earlier`] for the job's next turn.
    pub fn into_failures(mut self) -> (String, HashMap<Uuid, Failures>) {
        for key in self.keys.into_values() {
            if let Some((item, failures)) = key.items.front().zip(key.failures) {
                self.earlier.insert(
                    item.event,
                    Failures {
                        deliveries: 0,
                        ..failures
                    },
                );
            }
        }
        (self.name, self.earlier)
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn in_flight(&self) -> usize {
        self.in_flight
    }

    pub fn is_failing(&self) -> bool {
        self.circuit.is_open()
    }

    pub fn is_done(&self) -> bool {
        self.is_exhausted && self.len == 0
    }

    pub fn push(&mut self, item: ReplayItem) {
        let key = self.keys.entry(item.group).or_default();
        if key.items.is_empty() {
            self.ready.push_back(item.group);
        }
        key.items.push_back(item);
        self.len += 1;
    }

    /// Returns the first item of a key that is ready. The key is in flight until [`Self::finish_attempt`].
    pub fn take(&mut self, now: Instant) -> Option<ReplayItem> {
        while let Some(&(due, group)) = self.delayed.first()
            && due <= now
        {
            self.delayed.pop_first();
            self.ready.push_back(group);
        }
        let item = *self.keys.get(self.ready.front()?)?.items.front()?;
        match self.circuit.admit(now) {
            Admission::Call => {}
            Admission::Probe => self.probe = Some(item.group),
            Admission::Wait | Admission::WaitUntil(_) => return None,
        }
        self.ready.pop_front();
        self.in_flight += 1;
        Some(item)
    }

    /// Applies the end of an item's attempt. Returns the items that have an outcome as a result.
    pub fn finish_attempt(
        &mut self,
        item: ReplayItem,
        end: &AttemptEnd,
        backoff: &Backoff,
        now: Instant,
    ) -> Vec<(ReplayItem, ReplayOutcome)> {
        self.in_flight -= 1;
        self.update_circuit(item, end, now);
        let key = self.keys.entry(item.group).or_default();
        let deliveries = self.deliveries;
        if let Some(earlier) = self.earlier.remove(&item.event) {
            key.failures = Some(earlier);
        }
        let delay_or_outcome = match end {
            AttemptEnd::Outcome(outcome) => Err(*outcome),
            AttemptEnd::Deferred => Ok(Duration::ZERO),
            AttemptEnd::Failed(failure) => {
                let new_failures = Failures {
                    total: 0,
                    counted: 0,
                    first: (now, failure.time_paused),
                    deliveries,
                };
                key.failures
                    .get_or_insert(new_failures)
                    .record(failure, deliveries, backoff, now)
                    .ok_or(ReplayOutcome::Failed)
            }
        };
        let outcome = match delay_or_outcome {
            Ok(delay) => {
                self.delayed.insert((now + delay, item.group));
                return Vec::new();
            }
            Err(outcome) => outcome,
        };
        let count = if outcome == ReplayOutcome::Failed {
            key.items.len()
        } else {
            1
        };
        let outcomes = std::iter::once(outcome).chain(std::iter::repeat(ReplayOutcome::Blocked));
        let finished_items = key.items.drain(..count).zip(outcomes).collect();
        (key.failures, self.len) = (None, self.len - count);
        if key.items.is_empty() {
            self.keys.remove(&item.group);
        } else {
            self.ready.push_back(item.group);
        }
        finished_items
    }

    fn update_circuit(&mut self, item: ReplayItem, end: &AttemptEnd, now: Instant) {
        let was_probe = self.probe.take_if(|group| *group == item.group).is_some();
        match end {
            AttemptEnd::Outcome(ReplayOutcome::Delivered) => {
                self.deliveries += 1;
                self.circuit.record_success();
            }
            AttemptEnd::Outcome(ReplayOutcome::Skipped) => self.circuit.record_success(),
            AttemptEnd::Failed(failure) => match failure.attempt.failure {
                // The events may be at fault. With a growing cooldown, they would take hours to use up their attempts.
                Failure::Transient { .. } if was_probe => {
                    self.circuit.cancel_probe(now + FIRST_COOLDOWN);
                }
                Failure::Transient { .. } | Failure::Unavailable { .. } => {
                    self.circuit.record_failure(now, was_probe);
                }
                _ if was_probe => self.circuit.cancel_probe(now),
                _ => {}
            },
            _ if was_probe => self.circuit.cancel_probe(now),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use hookgate_policy::outcome::FailedAttempt;

    use super::*;

    const HOUR: Duration = Duration::from_hours(1);

    /// Returns a queue with one item for each of these keys. An item's size is its position.
    fn queue_with_keys(groups: &[i64]) -> DestinationQueue {
        let mut queue = DestinationQueue::new("app".into());
        for (body_bytes, &group) in (0..).zip(groups) {
            queue.push(ReplayItem {
                event: Uuid::nil(),
                group,
                body_bytes,
            });
        }
        queue
    }

    fn failed_attempt(
        attempt: impl Into<FailedAttempt>,
        max_age: Option<Duration>,
        time_paused: Duration,
    ) -> AttemptEnd {
        AttemptEnd::Failed(RetryableFailure {
            attempt: attempt.into(),
            max_age,
            time_paused,
        })
    }

    /// Attempts the next item. Returns the positions and outcomes of the items that this finishes.
    fn attempt(
        queue: &mut DestinationQueue,
        end: &AttemptEnd,
        now: Instant,
    ) -> Vec<(u64, ReplayOutcome)> {
        let item = queue.take(now).unwrap();
        let finished = queue.finish_attempt(item, end, &Backoff::default(), now);
        finished
            .into_iter()
            .map(|(item, outcome)| (item.body_bytes, outcome))
            .collect()
    }

    #[test]
    fn a_key_has_one_item_in_flight_and_stops_when_its_attempts_are_used_up() {
        let mut queue = queue_with_keys(&[1, 2, 1]);
        let start = Instant::now();
        let transient = failed_attempt(Failure::transient("500"), None, Duration::ZERO);
        assert_eq!(attempt(&mut queue, &transient, start), []);
        assert_eq!(queue.take(start + HOUR).unwrap().group, 2);
        for hours in 1..7 {
            assert_eq!(attempt(&mut queue, &transient, start + HOUR * hours), []);
        }
        assert_eq!(
            attempt(&mut queue, &transient, start + HOUR * 7),
            [(0, ReplayOutcome::Failed), (2, ReplayOutcome::Blocked)]
        );
        assert_eq!((queue.take(start + HOUR * 8), queue.len()), (None, 1));
    }

    #[test]
    fn attempts_are_counted_across_the_time_slices_of_a_job() {
        let transient = failed_attempt(Failure::transient("500"), None, Duration::ZERO);
        let start = Instant::now();
        let mut earlier_failures = HashMap::new();
        let mut outcomes = Vec::new();
        for hours in 0..8 {
            let mut queue = DestinationQueue {
                earlier: earlier_failures,
                ..queue_with_keys(&[1])
            };
            outcomes.extend(attempt(&mut queue, &transient, start + HOUR * hours));
            earlier_failures = queue.into_failures().1;
        }
        assert_eq!(outcomes, [(0, ReplayOutcome::Failed)]);
    }

    #[test]
    fn an_outage_uses_up_no_attempts_and_is_probed_by_one_key_at_a_time() {
        let mut queue = queue_with_keys(&[1, 2, 3]);
        let start = Instant::now();
        let unavailable = failed_attempt(Failure::unavailable("read-only"), None, Duration::ZERO);
        for hours in 0..99 {
            assert_eq!(attempt(&mut queue, &unavailable, start + HOUR * hours), []);
        }
        assert!(queue.is_failing() && queue.take(start + HOUR * 98).is_none());
        let now = start + HOUR * 99;
        assert_eq!(attempt(&mut queue, &AttemptEnd::Deferred, now), []);
        let probe = queue.take(now).unwrap();
        assert_eq!(queue.take(now), None);
        queue.finish_attempt(
            probe,
            &AttemptEnd::Outcome(ReplayOutcome::Delivered),
            &Backoff::default(),
            now,
        );
        assert!(queue.take(now).is_some() && queue.take(now).is_some());
    }

    #[test]
    fn always_failing_keys_exhaust_their_attempts_at_one_attempt_per_second() {
        let mut queue = queue_with_keys(&(0..100).collect::<Vec<_>>());
        let start = Instant::now();
        let transient = failed_attempt(Failure::transient("500"), None, Duration::ZERO);
        let backoff = Backoff::default();
        let mut remaining_after = |seconds: std::ops::Range<u64>| {
            for now in seconds.map(|seconds| start + Duration::from_secs(seconds)) {
                while let Some(item) = queue.take(now) {
                    queue.finish_attempt(item, &transient, &backoff, now);
                }
            }
            queue.len()
        };
        assert_eq!(
            (remaining_after(0..300), remaining_after(300..1200)),
            (100, 0)
        );
    }

    #[test]
    fn the_maximum_age_does_not_include_pauses() {
        let mut queue = queue_with_keys(&[1]);
        let start = Instant::now();
        let unreachable_attempt = |paused| {
            failed_attempt(
                FailedAttempt::unreachable(Failure::unavailable("refused")),
                Some(HOUR * 2),
                HOUR * paused,
            )
        };
        assert_eq!(attempt(&mut queue, &unreachable_attempt(5), start), []);
        assert_eq!(
            attempt(&mut queue, &unreachable_attempt(14), start + HOUR * 10),
            []
        );
        assert_eq!(
            attempt(&mut queue, &unreachable_attempt(14), start + HOUR * 11),
            [(0, ReplayOutcome::Failed)]
        );
    }
}
