//! Chooses between the shared queue and the separate ones for each tenant.
//!
//! The configuration file assigns tenants at startup, and the management API at any time. An assignment through the API
//! starts a few seconds after it is stored, so that all gateways switch at the same moment.

use std::collections::HashMap;
use std::time::Duration;

use arc_swap::ArcSwap;
use hookgate_config::schema::{QueueAssignment, QueuePeriod};
use rpds::HashTrieMapSync;

/// For this many milliseconds before a switch, events wait for it. Otherwise a gateway whose clock is slightly behind could
/// send an event to the old queue after another gateway has sent an earlier one to the new queue.
const SWITCH_GAP_MS: u64 = 500;

/// The separate queues and their tenants. A queue is identified by its index, and the shared queue by `None`.
#[derive(Default)]
pub struct QueueDirectory {
    names: Vec<String>,
    of_file: HashMap<String, usize>,
    /// These take precedence.
    of_api: ArcSwap<HashTrieMapSync<String, QueueAssignment>>,
}

impl QueueDirectory {
    /// Adds a separate queue with the tenants that the file assigns to it.
    pub(crate) fn add(&mut self, name: &str, tenants: &[String]) {
        let index = self.names.len();
        self.names.push(name.to_owned());
        self.of_file
            .extend(tenants.iter().map(|tenant| (tenant.clone(), index)));
    }

    /// Returns the names of the separate queues.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Returns the name of the separate queue to which the file assigns a tenant.
    pub fn queue_in_file(&self, tenant: &str) -> Option<&str> {
        Some(&self.names[*self.of_file.get(tenant)?])
    }

    /// Replaces or removes the assignment of a tenant of the management API.
    pub fn assign(&self, tenant: &str, assignment: Option<&QueueAssignment>) {
        if self.of_api.load().get(tenant) != assignment {
            self.of_api.rcu(|all| match assignment {
                Some(assignment) => all.insert(tenant.to_owned(), assignment.clone()),
                None => all.remove(tenant),
            });
        }
    }

    /// A queue that is not configured is replaced by the shared one, so that no event is rejected.
    fn index(&self, period: &QueuePeriod) -> Option<usize> {
        let name = period.queue.as_ref()?;
        self.names.iter().position(|known| known == name)
    }

    fn with_assignment<T>(
        &self,
        tenant: &str,
        read: impl FnOnce(&QueueAssignment) -> T,
    ) -> Option<T> {
        let assignments = self.of_api.load();
        (!assignments.is_empty())
            .then(|| assignments.get(tenant))?
            .map(read)
    }

    /// Returns the queue for a tenant's new event, and how long the event must wait before it is sent there.
    pub(crate) fn choose_queue(
        &self,
        tenant: &str,
        now: impl FnOnce() -> u64,
    ) -> (Option<usize>, Duration) {
        let assigned_choice =
            self.with_assignment(tenant, |QueueAssignment { current, previous }| {
                let Some(previous) = previous else {
                    return (self.index(current), Duration::ZERO);
                };
                match current.since.saturating_sub(now()) {
                    wait @ ..=SWITCH_GAP_MS => (self.index(current), Duration::from_millis(wait)),
                    QueueAssignment::MAX_LEAD_MS.. => (self.index(current), Duration::ZERO),
                    _ => (self.index(previous), Duration::ZERO),
                }
            });
        assigned_choice.unwrap_or_else(|| (self.of_file.get(tenant).copied(), Duration::ZERO))
    }

    /// Returns the queue and the `queue_epoch` of a message, if the API has assigned its tenant. `is_claimed` selects the queue
    /// that the event's claim names, which applies only to an event from before a switch that has not finished.
    pub(crate) fn queue_and_epoch(
        &self,
        tenant: &str,
        received_at: u64,
        is_claimed: impl FnOnce(Option<usize>) -> bool,
    ) -> Option<(Option<usize>, Option<u64>)> {
        self.with_assignment(tenant, |QueueAssignment { current, previous }| {
            let previous = previous.as_ref().filter(|previous| {
                received_at <= current.since && is_claimed(self.index(previous))
            });
            let queue_period = previous.unwrap_or(current);
            (
                self.index(queue_period),
                Some(queue_period.since).filter(|since| *since > 0),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn period(queue: &str, since: u64) -> QueuePeriod {
        let queue = Some(queue.to_owned()).filter(|name| !name.is_empty());
        QueuePeriod { queue, since }
    }

    fn directory(current: QueuePeriod, previous: Option<QueuePeriod>) -> QueueDirectory {
        let mut directory = QueueDirectory::default();
        directory.add("small", &["acme".into()]);
        directory.add("large", &[]);
        directory.assign("acme", Some(&QueueAssignment { current, previous }));
        directory
    }

    #[test]
    fn events_switch_queues_at_the_stored_time_and_wait_just_before_it() {
        let directory = directory(period("large", 9000), Some(period("small", 0)));
        let choices = [8499, 8500, 8999, 9000].map(|now| {
            let (queue, wait) = directory.choose_queue("acme", || now);
            (queue, wait.as_millis())
        });
        assert_eq!(
            choices,
            [(Some(0), 0), (Some(1), 500), (Some(1), 1), (Some(1), 0)]
        );
        assert_eq!(directory.choose_queue("other", || 9000).0, None);
    }

    #[test]
    fn a_clock_that_is_set_back_does_not_undo_the_switch() {
        let directory = directory(period("large", 3_600_000), Some(period("small", 0)));
        assert_eq!(
            directory.choose_queue("acme", || 0),
            (Some(1), Duration::ZERO)
        );
    }

    #[test]
    fn a_message_has_the_epoch_of_the_queue_that_it_is_sent_to() {
        for (since, expected) in [(0, None), (2000, Some(2000))] {
            let directory = directory(period("large", 9000), Some(period("", since)));
            let target_for_claim = |claimed| {
                directory
                    .queue_and_epoch("acme", 8000, |queue| queue == claimed)
                    .unwrap()
            };
            assert_eq!(
                [None, Some(1)].map(target_for_claim),
                [(None, expected), (Some(1), Some(9000))]
            );
        }
    }

    #[test]
    fn a_claim_of_the_previous_queue_does_not_apply_to_a_later_delivery_or_after_the_move() {
        for (previous, received_at) in [(Some(period("", 0)), 9001), (None, 8000)] {
            let directory = directory(period("large", 9000), previous);
            let target = directory.queue_and_epoch("acme", received_at, |queue| queue.is_none());
            assert_eq!(target, Some((Some(1), Some(9000))));
        }
    }

    #[test]
    fn the_api_overrides_the_file_and_an_unknown_queue_means_the_shared_one() {
        let directory = directory(period("removed", 9000), None);
        assert_eq!(directory.choose_queue("acme", || 0), (None, Duration::ZERO));
        directory.assign("acme", None);
        assert_eq!(directory.choose_queue("acme", || 0).0, Some(0));
        assert_eq!(directory.queue_and_epoch("acme", 0, |_| true), None);
    }
}
