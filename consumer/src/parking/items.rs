//! The progress records of events that a transform has split into items.

use super::{Parking, ParkingError};

/// Returns the key of the record. `replay` is the id of the replay job that sends the event, if any.
pub(crate) fn progress_key(replay: Option<u64>, destination: &str, effect: &str) -> String {
    format!("items:{}:{destination}:{effect}", replay.unwrap_or(0))
}

/// A record that is left behind only takes up space, so its deletion is not retried.
pub(crate) fn log_deletion(result: Result<(), ParkingError>) {
    if let Err(error) = result {
        tracing::debug!(%error, "the progress of an event's items could not be deleted");
    }
}

/// Deletes the progress record, if there is one, of an event that no longer waits for a destination.
pub(crate) async fn forget_items(parking: &impl Parking, destination: &str, effect: &str) {
    let key = progress_key(None, destination, effect);
    if !parking
        .done(&key)
        .await
        .is_ok_and(|stored| stored.is_empty())
    {
        log_deletion(parking.forget(&key).await);
    }
}
