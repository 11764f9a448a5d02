//! Tracks the large bodies that are in the payload store while their messages may not be in the queue yet.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use super::event::PreparedMessage;

/// The digest of a body, and its message, which lives as long as the delivery is in flight.
type Upload = (String, Weak<PreparedMessage>);

/// The uploads that have been in flight since the last call of [`Self::take_finished`]. Before the first, none is tracked.
#[derive(Default)]
pub struct RecentUploads(OnceLock<Mutex<Vec<Upload>>>);

impl RecentUploads {
    fn lock(&self) -> MutexGuard<'_, Vec<Upload>> {
        self.0
            .get_or_init(Mutex::default)
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn begin(&self, prepared: &Arc<PreparedMessage>) {
        if let Some(object) = prepared.object.as_ref().filter(|_| self.0.get().is_some()) {
            self.lock()
                .push((object.sha256.clone(), Arc::downgrade(prepared)));
        }
    }

    /// Stops tracking the uploads whose deliveries have ended, and returns their digests.
    pub fn take_finished(&self) -> Vec<String> {
        self.lock()
            .extract_if(.., |(_, message)| message.strong_count() == 0)
            .map(|(digest, _)| digest)
            .collect()
    }

    /// Runs `action` unless a recent upload has this digest. No upload begins meanwhile.
    pub fn unless_recently_uploaded<T>(
        &self,
        digest: &str,
        action: impl FnOnce() -> T,
    ) -> Option<T> {
        let uploads = self.lock();
        uploads
            .iter()
            .all(|(other, _)| other != digest)
            .then(action)
    }
}
