//! Detects event ids that change between retries, by noticing a body that was accepted under another id minutes
//! earlier.
//!
//! A fixed-size, lock-free table remembers a few thousand bodies, and new entries overwrite old ones. Detection is best
//! effort: it finds most cases, and a match is not proof, because two different events may have identical bodies.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};

const SLOT_COUNT: usize = 8192;

/// The length of an epoch in milliseconds. A body is remembered for between one and two epochs.
const EPOCH_MS: u64 = 5 * 60 * 1000;

/// Hashes of recently accepted bodies and of the event ids that they arrived with.
pub(super) struct RecentBodies {
    /// Each slot packs 24 bits of the body's hash, 32 bits of the id's hash and an 8-bit epoch number.
    slots: Box<[AtomicU64]>,
    hasher: RandomState,
}

impl Default for RecentBodies {
    fn default() -> Self {
        Self {
            slots: (0..SLOT_COUNT).map(|_| AtomicU64::new(u64::MAX)).collect(),
            hasher: RandomState::new(),
        }
    }
}

impl RecentBodies {
    /// Returns whether this source's body was recorded under a different id in the last few minutes. Does not modify
    /// the table.
    pub(super) fn has_other_id(
        &self,
        source: (&str, &str),
        body: &[u8],
        id: &str,
        now: u64,
    ) -> bool {
        let (index, entry, id) = self.entry(source, body, id, now);
        let stored_entry = self.slots[index].load(Ordering::Relaxed);
        let age_in_epochs = ((entry & 0xff) + 255 - (stored_entry & 0xff)) % 255;
        stored_entry != u64::MAX
            && stored_entry >> 40 == entry >> 40
            && (stored_entry >> 8) & 0xffff_ffff != id
            && age_in_epochs <= 1
    }

    /// Returns the slot index for a body, the packed slot value, and the hash of the id.
    fn entry(&self, source: (&str, &str), body: &[u8], id: &str, now: u64) -> (usize, u64, u64) {
        let body = self.hasher.hash_one((source, body));
        let id = self.hasher.hash_one(id) & 0xffff_ffff;
        let index = usize::try_from(body).unwrap_or(0) % SLOT_COUNT;
        (
            index,
            (body >> 40) << 40 | id << 8 | (now / EPOCH_MS % 255),
            id,
        )
    }

    /// Records a body under `id`, and returns whether the source sent it under a different id in the last few minutes.
    pub(super) fn is_unstable(
        &self,
        source: (&str, &str),
        body: &[u8],
        id: &str,
        now: u64,
    ) -> bool {
        let body = self.hasher.hash_one((source, body));
        let epoch = now / EPOCH_MS % 255;
        let id = self.hasher.hash_one(id) & 0xffff_ffff;
        let index = usize::try_from(body).unwrap_or(0) % SLOT_COUNT;
        let entry = (body >> 40) << 40 | id << 8 | epoch;
        let found = self.slots[index].swap(entry, Ordering::Relaxed);
        let same_body = found >> 40 == entry >> 40;
        let same_id = (found >> 8) & 0xffff_ffff == id;
        let age = (epoch + 255 - (found & 0xff)) % 255;
        found != u64::MAX && same_body && !same_id && age <= 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_700_000_000_000;
    const SOURCE: (&str, &str) = ("acme", "shop");

    #[test]
    fn a_body_repeated_under_another_id_is_detected_for_several_minutes() {
        let recent = RecentBodies::default();
        assert!(!recent.is_unstable(SOURCE, b"body", "id-1", NOW));
        assert!(
            !recent.is_unstable(SOURCE, b"body", "id-1", NOW + 1000),
            "a retry"
        );
        assert!(recent.is_unstable(SOURCE, b"body", "id-2", NOW + 60_000));
        assert!(recent.is_unstable(SOURCE, b"body", "id-3", NOW + 61_000));
        assert!(!recent.is_unstable(SOURCE, b"body", "id-4", NOW + 61_000 + 2 * EPOCH_MS));
    }

    #[test]
    fn different_bodies_or_sources_do_not_count_as_unstable_ids() {
        let recent = RecentBodies::default();
        assert!(!recent.is_unstable(SOURCE, b"body", "id-1", NOW));
        assert!(!recent.is_unstable(SOURCE, b"other", "id-2", NOW));
        assert!(!recent.is_unstable(("acme", "pay"), b"body", "id-3", NOW));
        assert!(!recent.is_unstable(("else", "shop"), b"body", "id-4", NOW));
    }
}
