//! The records of events that a transform has split into items.
//!
//! | Record | Written by | Values |
//! |---|---|---|
//! | Progress | the worker | The digest of the finished items, and the mark of the item that failed after them |
//! | Skipped items | `parked skip` | The marks of the items to leave out |
//!
//! A mark is an item's position followed by a digest, so it does not match an item that a changed transform has put in the
//! same position. Earlier releases ignore marks, and attempt a skipped item again.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Parking, ParkingError};
use crate::outcome::FailedAttempt;

/// Separates the parts of a mark. It does not occur in a digest.
const SEPARATOR: char = ':';

/// The beginnings of the worker's errors that quote the error of the last attempt after their first colon.
const QUOTING_ERRORS: [&str; 3] = [
    "still failing after ",
    "not delivered before ",
    "the destination `",
];

/// The position of one of an event's several items.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemPosition {
    /// The item's number, starting at 1.
    pub number: usize,
    /// The number of items of the event.
    pub count: usize,
}

impl fmt::Display for ItemPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "item {} of {}", self.number, self.count)
    }
}

impl ItemPosition {
    /// Returns the item that a stored error names. The error is the only evidence that every release writes, and that lasts
    /// as long as the parked event: progress records expire in DynamoDB.
    pub(crate) fn in_error(mut error: &str) -> Option<Self> {
        while QUOTING_ERRORS.iter().any(|start| error.starts_with(start)) {
            error = error.split_once(": ")?.1;
        }
        let (position, _) = error.strip_prefix("item ")?.split_once(": ")?;
        let (number, count) = position.split_once(" of ")?;
        let number: usize = number.parse().ok()?;
        let count: usize = count.parse().ok()?;
        (count > 1 && (1..=count).contains(&number)).then_some(Self { number, count })
    }

    /// Returns a mark for this position. `digest` is that of the item or, if that is unknown, that of the items before it.
    /// It is empty if both are unknown.
    pub(crate) fn mark(self, digest: &str) -> String {
        format!(
            "{}{SEPARATOR}{}{SEPARATOR}{digest}",
            self.number, self.count
        )
    }

    /// Returns a record's first mark for this position.
    pub(crate) fn mark_in(self, record: &[String]) -> Option<&String> {
        let prefix = self.mark("");
        record.iter().find(|value| value.starts_with(&prefix))
    }
}

/// Keeps a destination's own error from being mistaken for the failure of an item.
pub(crate) fn disambiguate(failed: FailedAttempt) -> FailedAttempt {
    if ItemPosition::in_error(&failed.failure.to_string()).is_some() {
        failed.prefixed("the destination reported: ")
    } else {
        failed
    }
}

/// Returns the digest of the finished items in a progress record.
pub(crate) fn finished_digest(progress: &[String]) -> Option<&String> {
    progress.iter().find(|value| !value.contains(SEPARATOR))
}

/// Returns the key of the progress record. `replay` is the id of the replay job that sends the event, if any.
pub(crate) fn progress_key(replay: Option<u64>, destination: &str, effect: &str) -> String {
    format!("items:{}:{destination}:{effect}", replay.unwrap_or(0))
}

/// Returns the key of the record of skipped items. It is separate so that a worker's progress cannot overwrite it.
pub(crate) fn skipped_key(destination: &str, effect: &str) -> String {
    format!("items:skipped:{destination}:{effect}")
}

/// A record that is left behind only takes up space, so its deletion is not retried.
pub(crate) fn log_deletion(result: Result<(), ParkingError>) {
    if let Err(error) = result {
        tracing::debug!(%error, "the progress of an event's items could not be deleted");
    }
}

/// Deletes the records of an event that no longer waits for a destination. An event without progress costs only one read.
pub(crate) async fn forget_items(parking: &impl Parking, destination: &str, effect: &str) {
    let key = progress_key(None, destination, effect);
    if !parking
        .done(&key)
        .await
        .is_ok_and(|stored| stored.is_empty())
    {
        log_deletion(parking.forget(&skipped_key(destination, effect)).await);
        log_deletion(parking.forget(&key).await);
    }
}
