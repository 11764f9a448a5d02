//! The records of events that a transform has split into items.
//!
//! | Record | Written by | Values |
//! |---|---|---|
//! | Progress | the worker | The digest of the finished items, and the mark of the item that failed after them |
//! | Skipped items | `parked skip` | The marks of the items to leave out |
//!
//! A mark is an item's position followed by a digest, so it does not match an item that a changed transform has put in the
//! same position.

use hookgate_interfaces::reserved::ReservedKey;
use hookgate_policy::item::SEPARATOR;
use hookgate_policy::log_target;

use crate::{Parking, ParkingError};

/// Returns the digest of the finished items in a progress record.
pub fn finished_digest(progress: &[String]) -> Option<&String> {
    progress.iter().find(|value| !value.contains(SEPARATOR))
}

/// A record that is left behind only takes up space, so its deletion is not retried.
pub fn log_deletion(result: Result<(), ParkingError>) {
    if let Err(error) = result {
        tracing::debug!(target: log_target::WORKER, %error, "the progress of an event's items could not be deleted");
    }
}

/// Deletes the records of an event that no longer waits for a destination. An event without progress costs only one read.
pub async fn forget_items(parking: &Parking, destination: &str, idempotency_key: &str) {
    let key = ReservedKey::SentItems(None, destination, idempotency_key).encode();
    if !parking
        .read_progress(&key)
        .await
        .is_ok_and(|stored| stored.is_empty())
    {
        log_deletion(
            parking
                .delete_progress(&ReservedKey::SkippedItems(destination, idempotency_key).encode())
                .await,
        );
        log_deletion(parking.delete_progress(&key).await);
    }
}
