//! Converts the two facts about handovers that release 0.4.0 hid in fields which workers of 0.3.0 obeyed or preserved.
//!
//! The range of copied entries was a departure to `(copied)`. An event that arrived during a handover had a false failure, for
//! which a worker of 0.3.0 parked its key.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hookgate_backlog::record::{BEHIND_HANDOVER_PREFIX, BacklogId, BacklogState, KeyRecord};
use hookgate_backlog::store::BacklogStore;
use hookgate_backlog::{KEYS_PAGE_SIZE, ParkingError};
use hookgate_policy::clock::wall_ms;

use super::{for_each_parked, replace_record};

const COPIED: &str = "(copied)";

const CONCURRENT_READS: usize = 32;

/// Returns `None` if a record has nothing to convert.
fn converted(record: &KeyRecord) -> Option<KeyRecord> {
    let mut new = record.clone();
    for departure in new
        .departures
        .extract_if(.., |departure| departure.destination == COPIED)
    {
        new.copied = departure
            .kind
            .and_then(|json| serde_json::from_str(&json).ok());
    }
    let false_failure = new
        .failure
        .take_if(|(_, history)| history.latest.error.starts_with(BEHIND_HANDOVER_PREFIX));
    if false_failure.is_some() && new.state == BacklogState::Parked {
        new.state = BacklogState::Waiting;
        new.due = wall_ms();
    }
    (new != *record).then_some(new)
}

/// Reads all key records, and returns the ids of those that need converting.
pub(super) async fn outdated_keys(
    store: &dyn BacklogStore,
    mut progress: impl FnMut(usize),
) -> Result<Vec<BacklogId>, ParkingError> {
    let mut outdated = Vec::new();
    let mut count = 0;
    let mut inspect = |record: KeyRecord| {
        count += 1;
        if count % KEYS_PAGE_SIZE == 0 {
            progress(count);
        }
        outdated.extend(converted(&record).map(|record| record.id));
    };
    for_each_parked(store, &mut inspect).await?;
    let totals = store.overview().await?.totals;
    let destinations: BTreeSet<_> = totals.into_keys().map(|(name, _)| name).collect();
    for destination in &destinations {
        let keys = store.due(destination, usize::MAX).await?;
        let mut records = stream::iter(keys)
            .map(|(_, key)| async move { store.record(&BacklogId::new(&key, destination)).await })
            .buffer_unordered(CONCURRENT_READS);
        while let Some(record) = records.try_next().await? {
            record.into_iter().for_each(&mut inspect);
        }
    }
    Ok(outdated)
}

pub(super) async fn apply(
    store: &dyn BacklogStore,
    progress: impl FnMut(usize),
) -> Result<(), ParkingError> {
    for id in outdated_keys(store, progress).await? {
        while let Some(record) = store.record(&id).await?
            && let Some(new) = converted(&record)
        {
            replace_record(store, &id, Some(record), Some(new)).await?;
        }
    }
    Ok(())
}
