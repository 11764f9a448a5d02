//! Remembers which entries a handover has copied, so that the next one does not copy them again.

use serde::{Deserialize, Serialize};

use crate::route_check::SourceRoutes;

/// The entries of a record that need no further copy, as long as the routes stay the same.
///
/// The range includes entries that had no destination to be copied to, so it never justifies a removal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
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
    pub fn include(&mut self, position: &str, added_at: u64) {
        position.clone_into(&mut self.last);
        self.added_until = self.added_until.max(added_at);
    }

    /// Returns whether a handover under these routes has already copied an entry.
    pub fn contains(&self, routes: &SourceRoutes<'_>, position: &str, added_at: u64) -> bool {
        self.routes == routes.digest
            && position <= self.last.as_str()
            && added_at <= self.added_until
    }
}
