//! Identifies one item of a split event, in errors and in stored marks.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::outcome::FailedAttempt;

/// Separates the parts of a mark. It does not occur in a digest.
pub const SEPARATOR: char = ':';

/// The start of an error that lists the destinations that are owed an event.
pub(crate) const STILL_OWED_PREFIX: &str = "this event has yet to reach";

/// The beginnings of the worker's errors that quote the error of the last attempt after their first colon.
const QUOTING_ERRORS: [&str; 4] = [
    STILL_OWED_PREFIX,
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
    pub fn parse_from_error(mut error: &str) -> Option<Self> {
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
    pub fn mark(self, digest: &str) -> String {
        format!(
            "{}{SEPARATOR}{}{SEPARATOR}{digest}",
            self.number, self.count
        )
    }

    /// Returns a record's first mark for this position.
    pub fn mark_in(self, record: &[String]) -> Option<&String> {
        let prefix = self.mark("");
        record.iter().find(|value| value.starts_with(&prefix))
    }
}

/// Keeps a destination's own error from being mistaken for the failure of an item.
pub(crate) fn disambiguate_error(failed: FailedAttempt) -> FailedAttempt {
    if ItemPosition::parse_from_error(&failed.failure.to_string()).is_some() {
        failed.prefixed("the destination reported: ")
    } else {
        failed
    }
}
