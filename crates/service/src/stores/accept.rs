//! Changes the records of the stores so that the next start continues without a lost one. No event is deleted.
//!
//! Each function returns a description of its changes, which is empty if the store is not lost.

use hookgate_delivery::parking::ParkingError;
use hookgate_embedded::identity::QueueIdentity;
use hookgate_embedded::loss;
use hookgate_parking::file::layout as parking_file;
use hookgate_process::clock::millis;
use hookgate_settings::Settings;
use hookgate_worker::hosted::ParkingHandle;

use super::comparison::{StoreComparison, StoreMismatch};
use super::pair::{IdentityError, StorePair, block_on};

/// Replaces a lost embedded database with an empty one, and assigns the parking store to the queue that is there now.
pub fn accept_queue_loss(
    settings: &Settings,
    pair: &StorePair,
) -> Result<Vec<String>, IdentityError> {
    let mut changes = Vec::new();
    let Some(directory) = pair.queue.as_deref().or(settings.backend.store.directory()) else {
        return Ok(changes);
    };
    block_on(async {
        let has_parking = pair.queue.is_some()
            && !pair
                .parking_directory()
                .is_some_and(parking_file::is_absent);
        let store = if has_parking {
            Some(open(pair).await?)
        } else {
            None
        };
        if let Some(remains) = loss::recreate_if_lost(directory, millis(settings.timing.window))? {
            changes.push(format!(
                "the database in {} is now empty, and its remaining files are in {}",
                directory.display(),
                remains.display()
            ));
        }
        if let Some(store) = store
            && let Some(found) = pair.read(&store, false).await?
            && found.mismatch() == Some(StoreMismatch::OtherQueue)
        {
            // A foreign store also records a foreign control store.
            QueueIdentity::update(directory, |queue| {
                queue.control.clone_from(&found.parking.control);
            })?;
            changes.push(reassign(pair, &store, &found).await?);
        }
        Ok(changes)
    })
}

/// Lets the next start create a parking store, or use the one that is there now.
pub fn accept_parking_loss(pair: &StorePair) -> Result<Vec<String>, IdentityError> {
    if let Some(directory) = pair.parking_directory()
        && pair.expect_parking_file().is_err()
    {
        parking_file::accept_loss(directory).map_err(|reason| ParkingError::Unusable {
            path: directory.to_owned(),
            reason,
        })?;
        forget_parking(pair)?;
        return Ok(vec![format!(
            "the next start creates an empty parking store in {}",
            directory.display()
        )]);
    }
    block_on(async {
        let store = open(pair).await?;
        if let Some(record) = pair.control_record() {
            return match pair.compare_with_control(&record, &store, false).await {
                Err(IdentityError::Mismatch { .. }) => {
                    // A worker with the previous store may change the record meanwhile.
                    while let Some(recorded) = record.get().await?
                        && !record.replace(Some(recorded), None).await?
                    {}
                    Ok(vec![
                        "the next start uses the parking store that is there now".into(),
                    ])
                }
                compared => compared.map(|_| Vec::new()),
            };
        }
        match pair.read(&store, false).await? {
            Some(found)
                if found
                    .mismatch()
                    .is_some_and(|kind| kind != StoreMismatch::QueueLost) =>
            {
                // Only a foreign record needs replacing. A dropped table or schema cannot be written.
                if found.parking.control.is_some()
                    && let Some(control) = found
                        .queue
                        .as_ref()
                        .and_then(|queue| queue.control.as_ref())
                {
                    store.set_control_id(control).await?;
                }
                Ok(vec![reassign(pair, &store, &found).await?])
            }
            _ => Ok(Vec::new()),
        }
    })
}

async fn open(pair: &StorePair) -> Result<ParkingHandle, ParkingError> {
    ParkingHandle::open_for_command(&pair.parking, pair.proxy.clone(), true).await
}

fn forget_parking(pair: &StorePair) -> Result<(), IdentityError> {
    if let Some(directory) = &pair.queue {
        QueueIdentity::update(directory, |queue| queue.parking = None)?;
    }
    Ok(())
}

/// Removes the records that keep the two stores apart. After an interruption, the mismatch is the same as before.
async fn reassign(
    pair: &StorePair,
    store: &ParkingHandle,
    found: &StoreComparison,
) -> Result<String, IdentityError> {
    forget_parking(pair)?;
    if let (Some(queue), Some(_)) = (&found.queue, &found.parking.queue) {
        store.set_queue(&queue.id).await?;
    }
    Ok("the next start uses this queue and this parking store together, and delivers the events in both".into())
}
