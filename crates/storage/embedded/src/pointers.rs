//! Finds the large bodies to which the messages of both queues refer. Each message is read only once.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, Weak};

use hookgate_interfaces::queue::QueueError;
use hookgate_interfaces::queue::consume::QueueId;

use super::Embedded;
use super::index::MessageState;
use super::storage::database::Database;

/// The number of messages that are taken from the index under one lock.
const PAGE_SIZE: usize = 500;

/// The state of a scan that continues with each update.
#[derive(Default)]
pub struct PointerScan {
    /// Reopening the database after a failed commit can bring deleted messages back.
    database: Weak<Database>,
    next: u64,
    /// The digests of the bodies, by the sequence numbers of their messages.
    digests: BTreeMap<u64, String>,
}

impl PointerScan {
    /// Returns the digests of the bodies of all messages that were committed before the call, or `None` while one is
    /// moving between the queues. This method blocks.
    pub fn update(&mut self, queue: &Embedded) -> Result<Option<HashSet<String>>, QueueError> {
        let database = queue.open_database()?;
        if self.database.as_ptr() != Arc::as_ptr(&database) {
            *self = Self {
                database: Arc::downgrade(&database),
                ..Self::default()
            };
        }
        self.digests
            .retain(|sequence, _| queue.queues.index().location(*sequence).is_some());
        let first_new = database.end().counters.next;
        loop {
            let committed_end = database.end().counters.next;
            let page = self.next_page(queue, first_new);
            if page.is_empty() {
                return Ok(Some(self.digests.values().cloned().collect()));
            }
            for (sequence, state) in page {
                if sequence >= committed_end {
                    return Ok(None);
                }
                let stored_message = queue.read_message(&database, sequence, &state)?;
                if let Some(object) =
                    stored_message.and_then(|stored_message| stored_message.message.object())
                {
                    self.digests.insert(sequence, object.sha256);
                }
                self.next = sequence + 1;
            }
        }
    }

    /// Returns the next messages to read. Those from `first_new` on matter only if one has moved between the queues, which
    /// gives it a new number.
    fn next_page(&self, queue: &Embedded, first_new: u64) -> Vec<(u64, MessageState)> {
        let index = queue.queues.index();
        let unread_messages = |end| QueueId::ALL.map(|id| index.range(id, self.next..end));
        let end = if self.next < first_new
            && unread_messages(first_new)
                .into_iter()
                .flatten()
                .next()
                .is_some()
        {
            first_new
        } else {
            let moved_messages = unread_messages(u64::MAX)
                .into_iter()
                .flatten()
                .filter(|(_, state)| state.receive.moved_at != 0);
            moved_messages
                .map(|(sequence, _)| sequence + 1)
                .max()
                .unwrap_or(self.next)
        };
        let mut page: Vec<_> = unread_messages(end)
            .into_iter()
            .flat_map(|messages| messages.take(PAGE_SIZE))
            .collect();
        page.sort_unstable_by_key(|(sequence, _)| *sequence);
        page.truncate(PAGE_SIZE);
        page
    }
}
