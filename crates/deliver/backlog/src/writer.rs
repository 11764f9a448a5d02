//! Combines concurrent writes into batches, so that they share a commit. A write never waits for a batch to fill: a
//! batch holds the writes that arrived during the previous commit.

use std::collections::{HashSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

use crate::ParkingError;
use crate::store::{BacklogStore, BacklogWrite, BatchResult, MAX_PARTITIONS};

/// The maximum number of writes in a batch.
const MAX_WRITES: usize = 256;

/// The total size of new entries, in bytes, at which a batch is full.
const MAX_BYTES: usize = 8 << 20;

type PendingWrite = (BacklogWrite, WriteReply);

type WriteReply = oneshot::Sender<BatchResult>;

#[derive(Default)]
struct WriteQueue {
    pending: VecDeque<PendingWrite>,
    /// Whether a task is committing the pending writes.
    is_running: bool,
}

pub(super) struct BatchWriter {
    pub store: Arc<dyn BacklogStore>,
    queues: [Mutex<WriteQueue>; MAX_PARTITIONS as usize],
}

impl BatchWriter {
    pub fn new(store: Arc<dyn BacklogStore>) -> Arc<Self> {
        Arc::new(Self {
            store,
            queues: Default::default(),
        })
    }

    fn queue(&self, partition: u8) -> MutexGuard<'_, WriteQueue> {
        self.queues[usize::from(partition)]
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Applies a write durably. Returns whether its condition held.
    pub async fn write(self: &Arc<Self>, write: BacklogWrite) -> Result<bool, ParkingError> {
        let aborted = || Err(ParkingError::Database("the write was aborted".into()));
        let unbatched_write = match self.store.batch_partition(&write) {
            Some(partition) => match self.submit(partition, write).await {
                Ok(BatchResult::Done(result)) => return result,
                Ok(BatchResult::Contended(write)) => vec![*write],
                Err(_) => return aborted(),
            },
            None => vec![write],
        };
        self.store
            .write(unbatched_write)
            .await
            .pop()
            .unwrap_or_else(aborted)
    }

    fn submit(
        self: &Arc<Self>,
        partition: u8,
        write: BacklogWrite,
    ) -> oneshot::Receiver<BatchResult> {
        let (sender, result) = oneshot::channel();
        let was_running = {
            let mut queue = self.queue(partition);
            queue.pending.push_back((write, sender));
            std::mem::replace(&mut queue.is_running, true)
        };
        if !was_running {
            tokio::spawn(Arc::clone(self).commit_all(partition));
        }
        result
    }

    async fn commit_all(self: Arc<Self>, partition: u8) {
        while let Some((writes, senders)) = self.next_batch(partition) {
            let results = self.store.write_batch(writes).await;
            for (result, sender) in results.into_iter().zip(senders) {
                let _ = sender.send(result);
            }
        }
    }

    /// Takes the pending writes up to the limits, and up to the first one that concerns the same record as an earlier
    /// one.
    fn next_batch(&self, partition: u8) -> Option<(Vec<BacklogWrite>, Vec<WriteReply>)> {
        let mut queue = self.queue(partition);
        let mut ids = HashSet::new();
        let mut idempotency_keys = HashSet::new();
        let mut bytes = 0;
        let batch = queue
            .pending
            .iter()
            .take(MAX_WRITES)
            .take_while(|(write, _)| {
                let change = write.change.as_ref();
                let has_capacity = bytes < MAX_BYTES;
                let added_entry = change.and_then(|change| change.add.as_ref());
                bytes += added_entry.map_or(0, |(_, entry)| entry.len());
                has_capacity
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
