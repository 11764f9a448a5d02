//! Combines concurrent writes into batches, so that they share a commit. A write never waits for a batch to fill: a
//! batch holds the writes that arrived during the previous commit.

use std::collections::{HashSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

use super::store::{BacklogStore, BacklogWrite};
use crate::parking::ParkingError;

/// The maximum number of writes in a batch.
const MAX_WRITES: usize = 256;

/// The total size of new entries, in bytes, at which a batch is full.
const MAX_BYTES: usize = 8 << 20;

type PendingWrite = (BacklogWrite, WriteReply);

/// Reports whether a write was applied.
type WriteReply = oneshot::Sender<Result<bool, ParkingError>>;

#[derive(Default)]
struct WriteQueue {
    pending: VecDeque<PendingWrite>,
    /// Whether a task is committing the pending writes.
    is_running: bool,
}

pub(super) struct BatchWriter {
    pub store: Arc<dyn BacklogStore>,
    queue: Mutex<WriteQueue>,
}

impl BatchWriter {
    pub fn new(store: Arc<dyn BacklogStore>) -> Arc<Self> {
        Arc::new(Self {
            store,
            queue: Mutex::default(),
        })
    }

    fn queue(&self) -> MutexGuard<'_, WriteQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Applies a write durably. Returns whether its condition held.
    pub async fn write(self: &Arc<Self>, write: BacklogWrite) -> Result<bool, ParkingError> {
        let (sender, result) = oneshot::channel();
        let was_running = {
            let mut queue = self.queue();
            queue.pending.push_back((write, sender));
            std::mem::replace(&mut queue.is_running, true)
        };
        if !was_running {
            tokio::spawn(Arc::clone(self).commit_all());
        }
        let aborted = |_| Err(ParkingError::Database("the write was aborted".into()));
        result.await.unwrap_or_else(aborted)
    }

    async fn commit_all(self: Arc<Self>) {
        while let Some((writes, senders)) = self.next_batch() {
            for (result, sender) in self.store.write(writes).await.into_iter().zip(senders) {
                let _ = sender.send(result);
            }
        }
    }

    /// Takes the pending writes up to the limits, and up to the first one that concerns the same record as an earlier
    /// one.
    fn next_batch(&self) -> Option<(Vec<BacklogWrite>, Vec<WriteReply>)> {
        let mut queue = self.queue();
        let mut ids = HashSet::new();
        let mut idempotency_keys = HashSet::new();
        let mut bytes = 0;
        let batch = queue
            .pending
            .iter()
            .take(MAX_WRITES)
            .take_while(|(write, _)| {
                let change = write.change.as_ref();
                let has_room = bytes < MAX_BYTES;
                let added = change.and_then(|change| change.add.as_ref());
                bytes += added.map_or(0, |(_, entry)| entry.len());
                has_room
                    && change.is_none_or(|change| ids.insert(&change.id))
                    && write
                        .progress
                        .as_ref()
                        .is_none_or(|(idempotency_key, _)| idempotency_keys.insert(idempotency_key))
            });
        let count = batch.count();
        queue.is_running = count > 0;
        (count > 0).then(|| queue.pending.drain(..count).unzip())
    }
}
