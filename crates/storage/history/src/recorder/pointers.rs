//! The large events whose bodies have yet to be copied to the history.

use std::collections::VecDeque;

use hookgate_message::{METADATA_ONLY, Message, Received};
use tokio::time::timeout;
use uuid::Uuid;

use super::{FLUSH_TIMEOUT, Recorder};
use crate::key;

/// The maximum number of pointer messages that wait.
const MAX_POINTERS: usize = 1024;

/// The pointer messages with the keys of their events. The first one stays until it has been copied.
pub(super) type Pointers = VecDeque<(Uuid, Message)>;

/// Returns the key of an event whose message is a pointer, and whose body is to be stored.
fn key_of(message: &Message) -> Option<Uuid> {
    message.object()?;
    let context = Received::read_unresolved(message).ok()?.context;
    (!context.has_flag(METADATA_ONLY)).then(|| key::from_context(&context))
}

fn contains(pointers: &Pointers, key: Uuid) -> bool {
    pointers.iter().any(|(other, _)| *other == key)
}

impl Recorder {
    /// Does nothing in a process without a payload store.
    pub(super) fn add_pointer(&self, message: Message) {
        let Some(key) = key_of(&message).filter(|_| self.0.copies_bodies.get().is_some()) else {
            return;
        };
        self.0
            .pointers
            .send_modify(|pointers| match contains(pointers, key) {
                true => {}
                false if pointers.len() < MAX_POINTERS => pointers.push_back((key, message)),
                false => self.count_lost(Some(key::time(key))),
            });
    }

    /// Returns the digests of the bodies that have yet to be copied.
    pub fn pending_bodies(&self) -> Vec<String> {
        let pointers = self.0.pointers.borrow();
        pointers
            .iter()
            .filter_map(|(_, message)| Some(message.object()?.sha256))
            .collect()
    }

    /// Starts collecting pointer messages. Returns false if that has been done before.
    pub(crate) fn collect_pointers(&self) -> bool {
        self.0.copies_bodies.set(()).is_ok()
    }

    /// Waits for a pointer message, and until the record of its event has been written.
    pub(crate) async fn next_pointer(&self) -> Option<(Uuid, Message)> {
        let first_pointer = self
            .0
            .pointers
            .subscribe()
            .wait_for(|all| !all.is_empty())
            .await
            .ok()?
            .front()?
            .clone();
        let flush_target = self.request_flush();
        self.0
            .shared
            .progress
            .subscribe()
            .wait_for(|progress| progress.finished >= flush_target)
            .await
            .ok()?;
        Some(first_pointer)
    }

    /// Removes the first pointer message, and counts a gap unless its body `is_stored`.
    pub(crate) fn finish_pointer(&self, is_stored: bool) {
        self.0.pointers.send_modify(|pointers| {
            if let Some((key, _)) = pointers.pop_front().filter(|_| !is_stored) {
                self.count_lost(Some(key::time(key)));
            }
        });
    }

    /// Like [`Self::flush`]. For a pointer message, also waits within that second until the body has been copied.
    pub async fn flush_event(&self, message: &Message) {
        let Some(key) = key_of(message).filter(|_| !self.0.shared.progress.borrow().is_behind)
        else {
            return self.flush().await;
        };
        let mut pointers = self.0.pointers.subscribe();
        let body_copied = async {
            timeout(FLUSH_TIMEOUT, pointers.wait_for(|all| !contains(all, key)))
                .await
                .is_ok()
        };
        tokio::join!(self.flush(), body_copied);
    }

    /// Waits a moment for the remaining bodies, and counts a gap for the others.
    pub(super) async fn close_pointers(&self) {
        let _ = timeout(
            FLUSH_TIMEOUT,
            self.0.pointers.subscribe().wait_for(Pointers::is_empty),
        )
        .await;
        for (key, _) in self.0.pointers.send_replace(Pointers::new()) {
            self.count_lost(Some(key::time(key)));
        }
    }
}
