//! Changes the records of the stores so that the next start continues without a lost one. No event is deleted.
//!
//! Each function returns a description of its changes, which is empty if the store is not lost.

use hookgate_backlog::ParkingError;
use hookgate_config_file::Settings;
use hookgate_config_file::secret::Environment;
use hookgate_embedded::identity::QueueIdentity;
use hookgate_embedded::{loss, lost_claims};
use hookgate_parking::file::layout as parking_file;
use hookgate_process::clock::millis;
use hookgate_repair::repair::{REMOTE_CLAIMS_ADVICE, describe_dropped_claims};
use hookgate_worker::hosted::ParkingHandle;

use super::comparison::{StoreComparison, StoreMismatch};
use super::pair::{IdentityError, StorePair, block_on};
use super::previous::{self, PreviousStore};

/// Replaces a lost embedded database with an empty one, and assigns the parking store to the queue that is there now.
pub fn accept_queue_loss(
    settings: &Settings,
    pair: &StorePair,
    environment: &impl Environment,
) -> Result<Vec<String>, IdentityError> {
    let mut changes = Vec::new();
    for store in block_on(async { Ok(previous::queues(settings, pair, environment).await) })? {
        if let PreviousStore::EmbeddedQueue(directory) = store {
            let moved = loss::set_aside(&directory)?;
            changes.push(format!(
                "the previous queue, with its events, is now in {}",
                moved.display()
            ));
        }
    }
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

/// Lets the next start create a parking store, or use the one that is there now, and lets providers send the lost events again.
pub fn accept_parking_loss(
    settings: &Settings,
    pair: &StorePair,
    environment: &impl Environment,
) -> Result<Vec<String>, IdentityError> {
    // The claims are dropped first, so that the loss is still known after an interruption.
    let mut claims_report = None;
    let mut drop_claims = || {
        if claims_report.is_none() {
            claims_report = Some(match settings.backend.store.directory() {
                Some(directory) => describe_dropped_claims(lost_claims::drop_all(directory)?),
                None => REMOTE_CLAIMS_ADVICE.to_owned(),
            });
        }
        Ok(())
    };
    let mut changes = Vec::new();
    for store in
        block_on(async { Ok(previous::parking_stores(settings, pair, environment).await) })?
    {
        match store {
            PreviousStore::ParkingFile(directory) => {
                drop_claims()?;
                forget_parking(pair)?;
                let moved = parking_file::set_aside(&directory)?;
                changes.push(format!(
                    "the previous parking file, with its events, is now {}",
                    moved.display()
                ));
            }
            PreviousStore::RecordedParking(location) => {
                drop_claims()?;
                forget_parking(pair)?;
                changes.push(format!(
                    "the queue no longer belongs to the parking store in {location}"
                ));
            }
            _ => {}
        }
    }
    changes.extend(accept_configured_parking(pair, drop_claims)?);
    changes.extend(claims_report);
    Ok(changes)
}

/// Accepts the loss of the configured parking store. Calls `before_change` if it is lost.
fn accept_configured_parking(
    pair: &StorePair,
    mut before_change: impl FnMut() -> Result<(), IdentityError>,
) -> Result<Vec<String>, IdentityError> {
    if let Some(directory) = pair.parking_directory()
        && pair.expect_parking_file().is_err()
    {
        before_change()?;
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
    if pair
        .parking_directory()
        .is_some_and(parking_file::is_absent)
    {
        return Ok(Vec::new());
    }
    block_on(async {
        let store = open(pair).await?;
        if let Some(record) = pair.control_record() {
            return match pair.compare_with_control(&record, &store, false).await {
                Err(IdentityError::Mismatch { .. }) => {
                    before_change()?;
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
                before_change()?;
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
