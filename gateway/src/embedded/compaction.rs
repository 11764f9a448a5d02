//! Decides when to compact the database file.
//!
//! Free pages are reused immediately, but only a compaction shrinks the file. A compaction blocks all writes for a time
//! that grows with the amount of live data. The more data there is, the longer the gateway must therefore have been
//! idle.

use std::time::Duration;

/// The minimum number of reclaimable bytes that justifies pausing writes.
const WORTH: u64 = 1 << 20;

/// The amount of live data, in bytes, that may be compacted even under load.
const UNDER_LOAD: u64 = 16 << 20;

/// The additional live data, in bytes, that may be compacted for each second of idle time.
const PER_IDLE_SECOND: u64 = 2 << 20;

/// The idle time that is assumed at startup. It is finite because providers are waiting for the gateway, even though no
/// request is pending yet.
pub(super) const AT_START: Duration = Duration::from_mins(5);

/// The total size of the messages and claims in a database, in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct StoredBytes {
    pub(super) now: u64,
    /// The peak size since the last compaction. The file still occupies this much space.
    pub(super) peak: u64,
}

impl StoredBytes {
    /// Returns whether the database should be compacted, given the time since the last commit.
    pub(super) fn is_due(self, idle: Duration, is_disk_full: bool) -> bool {
        let freed = self.peak.saturating_sub(self.now);
        if is_disk_full {
            // A long compaction delays no event, because new events are rejected anyway until space is freed.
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
