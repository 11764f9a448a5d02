//! Stores two facts about handovers in fields that a worker of release 0.3.0 on the same store obeys or preserves.

use serde::{Deserialize, Serialize};

use super::record::{BEHIND_HANDOVER_ERROR, BacklogEntry, Departure, KeyRecord, PlacedEntry};
use super::route_check::SourceRoutes;
use crate::parking::FailureRecord;

/// The destination of the departure that holds a [`CopiedRange`]. No real destination can have this name.
const COPIED_RANGE_MARKER: &str = "(copied)";

/// The entries of a record that need no further copy, as long as the routes stay the same.
///
/// Release 0.3.0 can insert an entry without resetting the range, so the range never justifies a removal.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct CopiedRange {
    routes: u64,
    last: String,
    added_until: u64,
}

impl CopiedRange {
    /// Starts a range for a handover under these routes.
    pub fn new(routes: &SourceRoutes<'_>) -> Self {
        Self {
            routes: routes.digest,
            ..Self::default()
        }
    }

    /// Extends the range to the record's next entry.
    pub fn include(&mut self, entry: &PlacedEntry) {
        self.last.clone_from(&entry.position);
        self.added_until = self.added_until.max(entry.entry.added_at);
    }
}

impl KeyRecord {
    /// Returns whether a handover under these routes has already copied the entry.
    pub fn is_in_copied_range(&self, routes: &SourceRoutes<'_>, entry: &PlacedEntry) -> bool {
        self.departures
            .iter()
            .find(|departure| departure.destination == COPIED_RANGE_MARKER)
            .and_then(|departure| serde_json::from_str(departure.kind.as_ref()?).ok())
            .is_some_and(|range: CopiedRange| {
                range.routes == routes.digest
                    && entry.position <= range.last
                    && entry.entry.added_at <= range.added_until
            })
    }

    pub(super) fn set_copied_range(&mut self, range: Option<&CopiedRange>) {
        self.departures
            .retain(|departure| departure.destination != COPIED_RANGE_MARKER);
        self.departures.extend(range.map(|range| Departure {
            destination: COPIED_RANGE_MARKER.to_owned(),
            kind: serde_json::to_string(range).ok(),
        }));
    }
}

impl BacklogEntry {
    /// Keeps release 0.3.0, which waits for no handover, from attempting the entry. It suspends the key instead. Later
    /// releases ignore the mark.
    pub fn mark_behind_handover(&mut self) {
        self.failed.get_or_insert_with(|| FailureRecord {
            error: BEHIND_HANDOVER_ERROR.to_owned(),
            first_at: self.added_at,
            last_at: self.added_at,
            ..FailureRecord::default()
        });
    }
}
