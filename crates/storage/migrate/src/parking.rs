//! Migrates a parking store from format 1, which had no number, to format 2.
//!
//! | Module | Step |
//! |---|---|
//! | `backlog_on` | Turns the backlog on |
//! | `handovers` | Moves the facts about handovers into fields of their own |
//! | [`old_keys`] | Moves the keys that were parked for all destinations to the held backlog |
//! | `incidents` | Merges the three destinations of incidents |
//!
//! DynamoDB has no transaction that could hold a step, so each one only does what is left. The format is written last.

mod backlog_on;
mod handovers;
mod incidents;
pub mod old_keys;
mod old_store;
mod old_workers;
#[cfg(test)]
mod tests;

use hookgate_backlog::record::{BacklogId, KeyRecord};
use hookgate_backlog::settings::{FORMAT, FORMAT_SETTING};
use hookgate_backlog::store::{BacklogStore, BacklogWrite, KeyChange};
use hookgate_backlog::{KEYS_PAGE_SIZE, ParkingError};
use hookgate_parking::any::AnyParking;
use hookgate_postgres_client::Migrated;
use hookgate_process::failpoint;
pub use old_workers::has_old_worker;

use crate::AFTER_STEP;

/// Returns whether a store has the current format. Fails if it has a later one.
pub async fn is_current(parking: &AnyParking) -> Result<bool, ParkingError> {
    let settings = parking.backlog_store().overview().await?.settings;
    match settings.get(FORMAT_SETTING) {
        None => Ok(false),
        Some(format) if format.parse() == Ok(FORMAT) => Ok(true),
        Some(format) => Err(ParkingError::Format(format.clone())),
    }
}

/// Returns whether a worker can use a shared store, because it is current or has nothing to convert. Changes nothing.
///
/// Fails if an old worker has parked keys in a current store.
pub async fn is_usable(parking: &AnyParking) -> Result<bool, ParkingError> {
    let store = &*parking.backlog_store();
    if is_current(parking).await? {
        return old_keys::expect_no_old_keys(parking).await.map(|()| true);
    }
    Ok(backlog_on::is_done(store).await?
        && old_keys::is_done(parking).await?
        && incidents::is_done(store).await?
        && handovers::outdated_keys(store, drop).await?.is_empty())
}

/// Migrates a file, or adopts a shared store that has nothing to convert. Returns `false` if the store needs [`migrate`].
pub async fn prepare(parking: &AnyParking) -> Result<bool, ParkingError> {
    if is_current(parking).await? {
        return Ok(true);
    }
    if !parking.backlog_store().is_shared() {
        return migrate(parking, drop).await.map(|_| true);
    }
    let can_adopt = is_usable(parking).await?;
    if can_adopt {
        write_format(&*parking.backlog_store()).await?;
    }
    Ok(can_adopt)
}

/// Migrates a store that no old worker uses. `progress` is called now and then with the number of keys that a step has read.
pub async fn migrate(
    parking: &AnyParking,
    mut progress: impl FnMut(usize),
) -> Result<Migrated, ParkingError> {
    let store = &*parking.backlog_store();
    let to = FORMAT.cast_signed();
    let was_current = is_current(parking).await?;
    // Gateways of 0.4.0 keep writing incidents until they are replaced, so this also applies to a current store.
    incidents::apply(store).await?;
    if was_current {
        // A worker of 0.4.0 that was suspended during the migration may have parked keys since.
        old_keys::apply(parking, progress).await?;
        return Ok(Migrated { from: to, to });
    }
    failpoint::here(AFTER_STEP);
    backlog_on::apply(parking).await?;
    failpoint::here(AFTER_STEP);
    handovers::apply(store, &mut progress).await?;
    failpoint::here(AFTER_STEP);
    old_keys::apply(parking, progress).await?;
    failpoint::here(AFTER_STEP);
    write_format(store).await?;
    failpoint::here(AFTER_STEP);
    Ok(Migrated { from: 1, to })
}

async fn write_format(store: &dyn BacklogStore) -> Result<(), ParkingError> {
    store.put_setting(FORMAT_SETTING, &FORMAT.to_string()).await
}

/// Calls `visit` with every record that is not waiting.
async fn for_each_parked(
    store: &dyn BacklogStore,
    mut visit: impl FnMut(KeyRecord),
) -> Result<(), ParkingError> {
    let mut after = BacklogId::default();
    loop {
        let page = store.parked(&after, KEYS_PAGE_SIZE).await?;
        let Some(last) = page.last() else {
            return Ok(());
        };
        after = last.id.clone();
        page.into_iter().for_each(&mut visit);
    }
}

/// Replaces a key record, and keeps its entries. Returns `false` if the record is no longer `before`.
async fn replace_record(
    store: &dyn BacklogStore,
    id: &BacklogId,
    before: Option<KeyRecord>,
    after: Option<KeyRecord>,
) -> Result<bool, ParkingError> {
    let change = KeyChange {
        id: id.clone(),
        before,
        after: after.map(|record| KeyRecord {
            id: id.clone(),
            version: fastrand::i64(..),
            ..record
        }),
        add: None,
        remove: Vec::new(),
    };
    let write = BacklogWrite {
        change: Some(change),
        progress: None,
    };
    store.write(vec![write]).await.pop().unwrap_or(Ok(false))
}
