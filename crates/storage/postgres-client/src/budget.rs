//! Divides a pool's `max_connections` among the stores that share it.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The use of a connection, which determines its part of the budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Claiming and queueing events. One connection is reserved for this.
    Ingest,
    /// Receiving, deleting and parking events. One connection is reserved for this.
    Delivery,
    /// The history, which may use half of the connections, but not all of several unreserved ones.
    History,
    /// The payload store, which may use half of the connections.
    Payloads,
    /// Anything else, such as the control store.
    Other,
}

/// The right to use one connection.
pub(crate) struct Permit {
    _connection: Option<OwnedSemaphorePermit>,
    _share: Option<OwnedSemaphorePermit>,
}

pub(crate) struct Budget {
    unreserved: Arc<Semaphore>,
    ingest: Arc<Semaphore>,
    delivery: Arc<Semaphore>,
    history: Arc<Semaphore>,
    payloads: Arc<Semaphore>,
}

impl Budget {
    /// Reserves no connections if that would leave none for the other purposes.
    pub fn new(max_connections: usize, has_reservations: bool) -> Self {
        let semaphore = |permits| Arc::new(Semaphore::new(permits));
        let reserved = usize::from(has_reservations && max_connections > 2);
        let unreserved = max_connections - 2 * reserved;
        let half = (max_connections / 2).max(1);
        Self {
            unreserved: semaphore(unreserved),
            ingest: semaphore(reserved),
            delivery: semaphore(reserved),
            history: semaphore(half.min(unreserved.saturating_sub(1)).max(1)),
            payloads: semaphore(half),
        }
    }

    /// Waits for a permit. Callers are served in order.
    pub async fn admit(&self, purpose: Purpose) -> Permit {
        // The semaphores are never closed.
        let take =
            async |semaphore: &Arc<Semaphore>| Arc::clone(semaphore).acquire_owned().await.ok();
        let (share, reserved) = match purpose {
            Purpose::Ingest => (None, Some(&self.ingest)),
            Purpose::Delivery => (None, Some(&self.delivery)),
            Purpose::History => (take(&self.history).await, None),
            Purpose::Payloads => (take(&self.payloads).await, None),
            Purpose::Other => (None, None),
        };
        let connection = match reserved {
            Some(reserved) => tokio::select! {
                biased;
                permit = take(reserved) => permit,
                permit = take(&self.unreserved) => permit,
            },
            None => take(&self.unreserved).await,
        };
        Permit {
            _connection: connection,
            _share: share,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::Purpose::{Delivery, History, Ingest, Other, Payloads};
    use super::*;

    /// Lets each purpose in turn take all that it can, and returns how many permits it got.
    fn shares<const N: usize>(max_connections: usize, purposes: [Purpose; N]) -> [usize; N] {
        let budget = Budget::new(max_connections, true);
        let take_all = |purpose| {
            std::iter::from_fn(|| budget.admit(purpose).now_or_never()).collect::<Vec<_>>()
        };
        purposes.map(take_all).map(|permits| permits.len())
    }

    #[test]
    fn ingest_and_delivery_each_keep_a_connection_and_the_history_leaves_some_for_the_control_store()
     {
        assert_eq!(shares(7, [History, Other, Ingest, Delivery]), [3, 2, 1, 1]);
        assert_eq!(
            shares(7, [Payloads, History, Delivery, Ingest]),
            [3, 2, 1, 1]
        );
        assert_eq!(shares(7, [Ingest, Delivery, Other]), [6, 1, 0]);
        assert_eq!(
            shares(4, [History, Payloads, Delivery, Ingest]),
            [1, 1, 1, 1]
        );
        assert_eq!(shares(3, [History, Delivery, Ingest]), [1, 1, 1]);
    }

    #[test]
    fn the_smallest_budgets_serve_every_purpose() {
        assert_eq!(shares(2, [History, Ingest]), [1, 1]);
        for purpose in [Ingest, Delivery, History, Payloads, Other] {
            assert_eq!(shares(1, [purpose]), [1]);
        }
    }
}
