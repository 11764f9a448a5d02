//! Remembers the events that this process has recorded, so that its worker need not record them again.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::OnceLock;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};

use hookgate_message::{Message, attribute};

/// The number of events that can be remembered. A new one may displace any other.
const SLOT_COUNT: u16 = u16::MAX;

/// Identifies an event until the next [`RecentEvents::forget_all`].
#[derive(Clone, Copy)]
pub(super) struct EventHash(u64);

#[derive(Default)]
pub(super) struct RecentEvents {
    slots: OnceLock<Box<[AtomicU64]>>,
    hasher: RandomState,
    generation: AtomicU64,
}

impl RecentEvents {
    /// Returns `None` for a pointer message, whose body may not have been copied.
    pub fn hash(&self, message: &Message) -> Option<EventHash> {
        let context = message
            .attribute(attribute::HOOKGATE)
            .filter(|_| message.object().is_none())?;
        let generation = self.generation.load(Relaxed);
        Some(EventHash(self.hasher.hash_one((generation, context))))
    }

    fn slot(&self, hash: EventHash) -> &AtomicU64 {
        let create_slots = || (0..SLOT_COUNT).map(|_| AtomicU64::new(0)).collect();
        let index = usize::try_from(hash.0 % u64::from(SLOT_COUNT)).unwrap_or_default();
        &self.slots.get_or_init(create_slots)[index]
    }

    /// Call this after the event's record has been buffered, with a hash from before that.
    pub fn insert(&self, hash: EventHash) {
        self.slot(hash).store(hash.0, Release);
    }

    pub fn contains(&self, hash: EventHash) -> bool {
        self.slot(hash).load(Acquire) == hash.0
    }

    /// Call this whenever records may have been lost.
    pub fn forget_all(&self) {
        self.generation.fetch_add(1, Relaxed);
    }
}
