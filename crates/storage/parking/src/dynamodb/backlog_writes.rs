//! Commits the backlog's writes.
//!
//! A batch becomes a series of transactions for each shard. Only transactions of the same shard can update the same total,
//! so the shards do not conflict with each other. One item cancels its whole transaction, so the writes that DynamoDB names
//! as the cause are taken out, and the others are sent again without a delay.

use std::collections::{BTreeMap, VecDeque};

use futures_util::future::join_all;
use hookgate_backlog::ParkingError;
use hookgate_backlog::progress::ProgressStore as _;
use hookgate_backlog::record::KeyRecord;
use hookgate_backlog::store::{BacklogWrite, MAX_PARTITIONS};

use super::DynamoParking;
use super::backlog_items::{SHARD_COUNT, WriteItems, shard};
use super::calls::{Attempts, CancellationReason};

const _: () = assert!(SHARD_COUNT <= MAX_PARTITIONS);

/// The maximum number of items in a transaction (a DynamoDB quota).
const MAX_TRANSACTION_ITEMS: usize = 100;

/// The maximum approximate size of a transaction in bytes. DynamoDB's limit is 4 MB.
const MAX_BYTES: usize = 3 << 20;

/// The handling of a write when one of its own items is throttled, or conflicts with another transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Contention {
    /// The transaction is repeated after a delay.
    Retry,
    /// The write is left to the caller.
    Return,
}

/// Whether a write's condition held, or `None` if the write is left to the caller.
type WriteResult = Option<Result<bool, ParkingError>>;

/// A write that has yet to be committed.
struct PendingWrite<'a> {
    /// The index in the batch.
    index: usize,
    write: &'a BacklogWrite,
    items: WriteItems,
}

/// Returns the shard whose transactions a write may join.
///
/// A progress record needs no transaction. A new lease gets its own: another worker may have been quicker, and DynamoDB
/// bills all items of a cancelled transaction.
pub(super) fn batch_shard(write: &BacklogWrite) -> Option<u8> {
    let change = write.change.as_ref()?;
    let lease_token = |record: Option<&KeyRecord>| Some(record?.lease?.token);
    let is_new_lease = change.add.is_none()
        && lease_token(change.after.as_ref())
            .is_some_and(|token| lease_token(change.before.as_ref()) != Some(token));
    (!is_new_lease).then(|| shard(&change.id.key))
}

/// Takes the writes that fit in one transaction, and at least one.
fn next_transaction<'a>(pending: &mut VecDeque<PendingWrite<'a>>) -> Vec<PendingWrite<'a>> {
    let mut items = 0;
    let mut bytes = 0;
    let fitting_writes = pending.iter().take_while(|write| {
        // Each write may update two totals.
        items += write.items.items.len() + 2;
        bytes += write.items.bytes;
        items <= MAX_TRANSACTION_ITEMS && bytes <= MAX_BYTES
    });
    let count = fitting_writes.count().max(1);
    pending.drain(..count).collect()
}

impl DynamoParking {
    /// Applies a batch, and returns the result of each write.
    pub(super) async fn apply(
        &self,
        writes: &[BacklogWrite],
        contention: Contention,
    ) -> Vec<WriteResult> {
        let mut shards = BTreeMap::<u8, VecDeque<_>>::new();
        let mut progress = Vec::new();
        let mut results = Vec::new();
        for (index, write) in writes.iter().enumerate() {
            let Some(change) = &write.change else {
                progress.push(async move { (index, Some(self.write_progress_only(write).await)) });
                continue;
            };
            match self.write_items(write) {
                Ok(items) => {
                    let pending_writes = shards.entry(shard(&change.id.key)).or_default();
                    pending_writes.push_back(PendingWrite {
                        index,
                        write,
                        items,
                    });
                }
                Err(error) => results.push((index, Some(Err(error)))),
            }
        }
        let shards = shards
            .into_iter()
            .map(|(shard, pending_writes)| self.write_shard(shard, pending_writes, contention));
        let (shards, progress) = tokio::join!(join_all(shards), join_all(progress));
        results.extend(shards.into_iter().flatten().chain(progress));
        results.sort_by_key(|(index, _)| *index);
        results.into_iter().map(|(_, result)| result).collect()
    }

    /// Applies the writes of one shard. Returns their results with their indexes.
    async fn write_shard(
        &self,
        shard: u8,
        mut pending: VecDeque<PendingWrite<'_>>,
        contention: Contention,
    ) -> Vec<(usize, WriteResult)> {
        let mut results = Vec::new();
        while !pending.is_empty() {
            let mut writes = next_transaction(&mut pending);
            let outcome = self
                .commit(shard, &mut writes, contention, &mut results)
                .await;
            let outcome = outcome.as_ref().map(|()| true);
            for write in writes {
                results.push((write.index, Some(outcome.map_err(ParkingError::duplicate))));
            }
        }
        results
    }

    /// Commits `writes` in one transaction. Those that cancel it move to `results`.
    async fn commit(
        &self,
        shard: u8,
        writes: &mut Vec<PendingWrite<'_>>,
        contention: Contention,
        results: &mut Vec<(usize, WriteResult)>,
    ) -> Result<(), ParkingError> {
        let mut attempts = Attempts::new();
        while !writes.is_empty() {
            let mut items = Vec::new();
            for write in &*writes {
                items.extend_from_slice(&write.items.items);
            }
            let changes = writes.iter().flat_map(|pending| &pending.write.change);
            let totals = self.total_items(shard, changes)?;
            let pacer = &self.pacers[usize::from(shard)];
            let start = if totals.is_empty() {
                None
            } else {
                Some(pacer.wait().await)
            };
            items.extend(totals);
            let Some(reasons) = self.try_transaction(items).await? else {
                if let Some(start) = start {
                    pacer.record_commit(start);
                }
                break;
            };
            let count = writes.len();
            let mut remaining_reasons = reasons.as_slice();
            writes.retain(|write| {
                let (own, later) = remaining_reasons
                    .split_at(write.items.items.len().min(remaining_reasons.len()));
                remaining_reasons = later;
                let is_contended = own.iter().any(|reason| reason.is_contention());
                let result = match own.first() {
                    Some(CancellationReason::ConditionFailed) => Some(Ok(false)),
                    _ if is_contended && contention == Contention::Return => None,
                    _ => return true,
                };
                results.push((write.index, result));
                false
            });
            if writes.len() == count {
                self.wait_to_repeat(&mut attempts, &reasons).await?;
            }
        }
        Ok(())
    }

    /// Writes a progress record alone. A transaction would cost twice as much.
    async fn write_progress_only(&self, write: &BacklogWrite) -> Result<bool, ParkingError> {
        match &write.progress {
            Some((idempotency_key, done)) if done.is_empty() => {
                self.delete_progress(idempotency_key).await?;
            }
            Some((idempotency_key, done)) => self.write_progress(idempotency_key, done).await?,
            None => {}
        }
        Ok(true)
    }
}
