//! The rule by which the database gives space back.
//!
//! Free pages are used again at once, but the file shrinks only by a compaction. That stops all writing for a time that
//! grows with what is still stored, so the more is stored, the longer the gateway must have been idle.

use std::time::Duration;

/// The least gain that is worth a pause, in bytes.
const WORTH: u64 = 1 << 20;

/// The bytes that are compacted even under load.
const UNDER_LOAD: u64 = 16 << 20;

/// The bytes that each idle second adds to those.
const PER_IDLE_SECOND: u64 = 2 << 20;

/// The idle time that a start counts as: no request waits yet, but providers do.
pub(super) const AT_START: Duration = Duration::from_mins(5);

/// The bytes of messages and claims in a database.
#[derive(Debug, Clone, Copy)]
pub(super) struct StoredBytes {
    pub(super) now: u64,
    /// The most since the last compaction, which the file still has room for.
    pub(super) peak: u64,
}

impl StoredBytes {
    /// Returns whether to compact after so long without a commit.
    pub(super) fn is_due(self, idle: Duration, is_disk_full: bool) -> bool {
        let freed = self.peak.saturating_sub(self.now);
        if is_disk_full {
            // No event waits for it: all are refused until there is room.
            return freed > self.peak / 32;
        }
        let affordable = PER_IDLE_SECOND
            .saturating_mul(idle.as_secs())
            .saturating_add(UNDER_LOAD);
        freed >= WORTH.max(self.peak / 3) && self.now <= affordable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_compaction_waits_for_an_idle_gateway_or_a_full_disk() {
        for (now, peak, idle, is_full, is_due) in [
            (10, 100, 0, false, true),
            (10, 12, 600, false, false),
            (500, 5_000, 10, false, false),
            (500, 5_000, 600, false, true),
            (4_800, 5_000, 0, true, true),
            (4_990, 5_000, 600, true, false),
            (0, 0, 600, true, false),
        ] {
            let stored = StoredBytes {
                now: now << 20,
                peak: peak << 20,
            };
            let found = stored.is_due(Duration::from_secs(idle), is_full);
            assert_eq!(found, is_due, "{now} of {peak} MiB after {idle} s");
        }
    }
}
