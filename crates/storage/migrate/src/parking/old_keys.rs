//! Moves the keys that releases up to 0.4.0 parked for all destinations to the held backlog.
//!
//! Each event is copied in one write, which is skipped if it has been made before. The old key is deleted last.

#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::try_join_all;
use hookgate_backlog::held::{HeldEvent, has_been_held};
use hookgate_backlog::key::AddReason;
use hookgate_backlog::record::{BacklogId, BacklogState, KeyRecord, RetryRate, is_held_backlog};
use hookgate_backlog::store::BacklogStore;
use hookgate_backlog::{Backlog, KEYS_PAGE_SIZE, Key, KeyState, ParkedEvent, ParkingError};
use hookgate_parking::any::AnyParking;
use hookgate_parking::file::FileParking;
use hookgate_policy::{guard, log_target};

use super::{for_each_parked, old_store, replace_record};

/// The setting with the time from which these events counted against their tenants' limits.
const COUNTED_SINCE: &str = "usage:since";

/// The rate with which a worker marked a retry as its own.
const AUTOMATIC_RETRY_RATE: u32 = 999_999_999;

const EVENTS_PER_LOG_LINE: u64 = 1000;

pub(super) async fn has_old_keys(parking: &AnyParking) -> Result<bool, ParkingError> {
    Ok(!old_store::keys(parking, "").await?.is_empty())
}

/// Fails if a command on the parked keys would overlook some.
pub async fn expect_no_old_keys(parking: &AnyParking) -> Result<(), ParkingError> {
    if Box::pin(has_old_keys(parking)).await? {
        return Err(ParkingError::Unmigrated);
    }
    Ok(())
}

/// Like [`FileParking::open_for_command`], and first moves any old keys.
pub async fn open_file_for_command(
    directory: &Path,
    writes: bool,
) -> Result<AnyParking, ParkingError> {
    let open = |writes| FileParking::open_for_command(directory, writes).map(AnyParking::File);
    let parking = open(writes)?;
    if !has_old_keys(&parking).await? {
        return Ok(parking);
    }
    drop(parking);
    let parking = open(true)?;
    apply(&parking, drop).await.map(|()| parking)
}

/// Returns the position that sorts last among those of the old events.
pub async fn last_position(parking: &AnyParking) -> Result<Option<String>, ParkingError> {
    let mut last = None;
    let mut after = String::new();
    loop {
        let keys = Box::pin(old_store::keys(parking, &after)).await?;
        if keys.is_empty() {
            return Ok(last);
        }
        for (key, _) in keys {
            let mut position = String::new();
            while let Some(parked) = Box::pin(old_store::events(parking, &key, &position))
                .await?
                .pop()
            {
                position = parked.event.sequence;
                last = last.max(Some(position.clone()));
            }
            after = key;
        }
    }
}

/// Returns the ids of the keys that 0.4.0 parked in the held backlog itself, without the route of their first event.
async fn outdated_held_keys(store: &dyn BacklogStore) -> Result<Vec<BacklogId>, ParkingError> {
    let mut outdated = Vec::new();
    let inspect = |record: KeyRecord| outdated.extend(is_outdated(&record).then_some(record.id));
    for_each_parked(store, inspect).await.map(|()| outdated)
}

fn is_outdated(record: &KeyRecord) -> bool {
    (record.failure.as_ref())
        .is_some_and(|(_, history)| is_held_backlog(&history.latest.destination))
}

pub(super) async fn is_done(parking: &AnyParking) -> Result<bool, ParkingError> {
    Ok(!has_old_keys(parking).await?
        && outdated_held_keys(&*parking.backlog_store())
            .await?
            .is_empty())
}

pub(super) async fn apply(
    parking: &AnyParking,
    mut progress: impl FnMut(usize),
) -> Result<(), ParkingError> {
    let backlog = &Backlog::new(parking.backlog_store());
    let store = &*backlog.store;
    for id in outdated_held_keys(store).await? {
        while let Some(record) = store.record(&id).await?.filter(is_outdated) {
            let mut new = record.clone();
            let first = store.entries(&id, &record.first, 1).await?.pop();
            new.failed_route = first.map(|first| first.entry.route.summary().into());
            if let Some((_, history)) = &mut new.failure {
                history.latest.destination.clear();
            }
            replace_record(store, &id, Some(record), Some(new)).await?;
        }
    }
    let settings = store.overview().await?.settings;
    let counted_since = settings
        .get(COUNTED_SINCE)
        .and_then(|time| time.parse().ok());
    let mover = Mover {
        parking,
        backlog,
        counted_since: counted_since.unwrap_or(u64::MAX),
        copied_events: AtomicU64::new(0),
    };
    let mut count = 0;
    loop {
        let keys = old_store::keys(parking, "").await?;
        if keys.is_empty() {
            return Ok(());
        }
        try_join_all(keys.iter().map(|(name, key)| mover.move_key(name, key))).await?;
        count += keys.len();
        if count % KEYS_PAGE_SIZE < keys.len() && count >= KEYS_PAGE_SIZE {
            progress(count);
        }
    }
}

struct Mover<'a> {
    parking: &'a AnyParking,
    backlog: &'a Backlog,
    counted_since: u64,
    copied_events: AtomicU64,
}

impl Mover<'_> {
    async fn move_key(&self, name: &str, key: &Key) -> Result<(), ParkingError> {
        let mut after = String::new();
        loop {
            let page = old_store::events(self.parking, name, &after).await?;
            let Some(last) = page.last() else { break };
            after.clone_from(&last.event.sequence);
            for parked in page {
                self.copy_event(key, parked).await?;
                let events = self.copied_events.fetch_add(1, Relaxed) + 1;
                if events.is_multiple_of(EVENTS_PER_LOG_LINE) {
                    tracing::info!(target: log_target::WORKER, events, "moving parked events to the current format");
                }
            }
        }
        old_store::delete(self.parking, name).await
    }

    async fn copy_event(&self, key: &Key, parked: ParkedEvent) -> Result<(), ParkingError> {
        let store = &*self.backlog.store;
        let ParkedEvent {
            event,
            parked_at,
            failed,
            mut done,
            acknowledged,
        } = parked;
        let idempotency_key = event.idempotency_key().to_owned();
        let is_damaged = event.is_damaged();
        let lookup = store.lookup(event.group(), &idempotency_key).await?;
        // An interrupted retry may have reached more destinations, or have finished with the event.
        done.retain(|name| !lookup.done.contains(name));
        done.extend(lookup.done);
        if has_been_held(&done) {
            return Ok(());
        }
        let HeldEvent {
            id,
            record,
            mut new,
            done,
        } = HeldEvent::new(event, &lookup.records, &done, failed.clone());
        if is_damaged
            && (store.entries(&id, &new.position, 1).await?.pop())
                .is_some_and(|it| it.entry.event.is_damaged() && it.position == new.position)
        {
            return Ok(());
        }
        new.reason = AddReason::Waiting(std::time::Duration::ZERO, None);
        new.is_guarded = new.position.starts_with(guard::POSITION_PREFIX);
        new.entry.added_at = parked_at;
        new.entry.is_parked_for_all = true;

        let position = new.position.clone();
        let route = new.entry.route.summary();
        let usage = record
            .as_ref()
            .map(|record| record.usage)
            .unwrap_or_default();
        let edit = |record: &mut KeyRecord| {
            if parked_at < self.counted_since {
                record.usage = usage;
            }
            if record.first == position {
                record.failure = failed
                    .clone()
                    .map(|failed| (position.clone(), failed.into()));
                record.failed_route = Some(route.clone().into());
                set_state(record, key);
            }
        };
        // The queue may still have the message of an event that was not acknowledged. An intact copy replaces a damaged one.
        let progress = if acknowledged || is_damaged {
            &[]
        } else {
            &done[..]
        };
        let mut held = self.backlog.key(id, record);
        held.add_and_edit(&mut new, Some((&idempotency_key, progress)), edit)
            .await
    }
}

fn set_state(record: &mut KeyRecord, key: &Key) {
    record.parked_at = key.since;
    // A worker finds out again whether the key can continue by itself.
    if key.state == KeyState::Parked || key.rate == AUTOMATIC_RETRY_RATE {
        record.state = BacklogState::Parked;
    } else {
        record.state = BacklogState::Retry;
        record.rate = RetryRate {
            per_second: key.rate,
            is_shared: key.shares_rate,
        };
    }
}
