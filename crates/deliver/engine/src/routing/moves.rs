//! The tenants that an admin has moved to another queue, and whether their events must still wait for the previous queue.
//!
//! `docs/design/backlog-protocol.md` describes how a move keeps the order. `queue::moves` detects its end.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;

use arc_swap::ArcSwap;
use hookgate_config::schema::QueueAssignment;
use hookgate_policy::clock::{milliseconds, wall_ms};
use rpds::HashTrieMapSync;
use tokio::time::Instant;

/// A move that the control store does not record as finished.
#[derive(Debug)]
pub(crate) struct QueueMove {
    pub tenant: String,
    /// The name of the previous queue, or `None` for the shared queue.
    pub from: Option<String>,
    /// The time of the switch, which is also the epoch of the messages in the new queue.
    pub since: u64,
    /// When this worker has learned of the move.
    known_at: Instant,
    /// Set once this worker has found that the previous queue has no earlier events.
    is_drained: AtomicBool,
}

impl QueueMove {
    /// Returns the time of the switch. If the clock has been set back since, that is earlier than `since`.
    pub fn switch_time(&self) -> u64 {
        let known_at = wall_ms().saturating_sub(milliseconds(self.known_at.elapsed()));
        self.since.min(known_at + QueueAssignment::MAX_LEAD_MS)
    }

    pub fn is_drained(&self) -> bool {
        self.is_drained.load(SeqCst)
    }

    pub fn set_drained(&self) {
        self.is_drained.store(true, SeqCst);
    }
}

#[derive(Default)]
struct Assignments {
    /// The latest epoch of each tenant that has one.
    epochs: HashTrieMapSync<String, u64>,
    unfinished: HashTrieMapSync<String, Arc<QueueMove>>,
}

/// This worker's knowledge of the tenants' queues.
#[derive(Default)]
pub struct QueueMoves(ArcSwap<Assignments>);

impl QueueMoves {
    /// Replaces or removes a tenant's assignment. Calls must not overlap.
    pub fn assign(&self, tenant: &str, assignment: Option<&QueueAssignment>) {
        let old_moves = self.0.load();
        let mut epochs = old_moves.epochs.remove(tenant);
        let mut unfinished = old_moves.unfinished.remove(tenant);
        if let Some(QueueAssignment { current, previous }) = assignment {
            epochs.insert_mut(tenant.to_owned(), current.since);
            if let Some(previous) = previous {
                let known_move = old_moves.unfinished.get(tenant).cloned();
                let known_move = known_move.filter(|known| known.since == current.since);
                let new_move = || QueueMove {
                    tenant: tenant.to_owned(),
                    from: previous.queue.clone(),
                    since: current.since,
                    known_at: Instant::now(),
                    is_drained: AtomicBool::new(false),
                };
                unfinished.insert_mut(
                    tenant.to_owned(),
                    known_move.unwrap_or_else(|| new_move().into()),
                );
            }
        }
        self.0.store(Arc::new(Assignments { epochs, unfinished }));
    }

    /// Returns the tenant and the epoch of each move that the control store should now record as finished.
    pub fn drained(&self) -> Vec<(String, u64)> {
        let drained_moves = self
            .unfinished_moves()
            .into_iter()
            .filter(|it| it.is_drained());
        drained_moves
            .map(|it| (it.tenant.clone(), it.since))
            .collect()
    }

    pub(crate) fn unfinished_moves(&self) -> Vec<Arc<QueueMove>> {
        self.0.load().unfinished.values().cloned().collect()
    }

    pub(crate) fn is_any_unfinished(&self) -> bool {
        !self.0.load().unfinished.is_empty()
    }

    /// Returns whether this worker has yet to learn of the move with this epoch.
    pub(crate) fn is_unknown(&self, tenant: &str, epoch: u64) -> bool {
        self.0.load().epochs.get(tenant) < Some(&epoch)
    }

    /// Returns the epoch from which a tenant's events must wait, if any must.
    pub(crate) fn waiting_epoch(&self, tenant: &str) -> Option<u64> {
        let assignments = self.0.load();
        let unfinished = assignments.unfinished.get(tenant)?;
        (!unfinished.is_drained()).then_some(unfinished.since)
    }
}
