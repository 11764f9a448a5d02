//! Read-only access to the embedded database for operators. Browsing does not receive messages or involve the writer
//! thread.

use redb::{ReadTransaction, ReadableDatabase, ReadableTableMetadata};

use super::Embedded;
use super::record::{self, RecordError};
use crate::delivery::EventKey;
use crate::queue::consume::QueueId;
use crate::queue::{Browse, QueueError, QueueSummary, StoredMessage};
use crate::store::Claim;
use crate::store::search::matching_id;

impl Embedded {
    fn browse<T>(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<T, RecordError>,
    ) -> Result<T, QueueError> {
        let closed = || QueueError::Refused("the database is closed after an error".into());
        let database = {
            let _not_compacting = self.queues.compacting.lock();
            self.database.load_full().ok_or_else(closed)?
        };
        let transaction = database.begin_read().map_err(RecordError::from);
        let found = transaction.and_then(|transaction| read(&transaction));
        found.map_err(|error| QueueError::Refused(error.to_string()))
    }

    /// Returns when the oldest message of both queues was sent, or `now` if there is none. This reads every message.
    pub fn earliest_sent_at(&self, now: u64) -> Result<u64, QueueError> {
        self.browse(|transaction| {
            let mut earliest = now;
            for queue in QueueId::ALL {
                for entry in transaction
                    .open_table(record::queue(queue))?
                    .range(0_u64..)?
                {
                    earliest = earliest.min(record::decode_message(entry?.1.value())?.sent_at);
                }
            }
            Ok(earliest)
        })
    }

    /// Returns the `ce-id`s of the unexpired claims whose key is derived from the id of `event` and the claim's content.
    pub(super) fn ids_with_content(&self, event: &EventKey) -> Result<Vec<String>, QueueError> {
        let now = self.clock.wall_ms();
        self.browse(|transaction| {
            let claims = transaction.open_table(record::CLAIMS)?;
            let mut ids = Vec::new();
            // Keys that are digests begin with `~`, which sorts after the name of every tenant.
            for entry in claims.range("~"..)? {
                let (key, stored) = entry?;
                let claim: Claim = serde_json::from_slice(stored.value())?;
                let id = matching_id(event, key.value(), &claim.body_sha256);
                ids.extend(id.filter(|_| !claim.is_expired(now)));
            }
            Ok(ids)
        })
    }
}

impl Browse for Embedded {
    fn list(&self, after: u64, limit: usize) -> Result<Vec<StoredMessage>, QueueError> {
        self.browse(|transaction| {
            let messages = transaction.open_table(record::MESSAGES)?;
            let received = transaction.open_table(record::RECEIVED)?;
            let page = messages.range(after.saturating_add(1)..)?.take(limit);
            page.map(|entry| {
                let mut held = record::decode_message(entry?.1.value())?;
                if let Some(row) = received.get(held.sequence)? {
                    (_, held.receives, .., held.visible_at) = row.value();
                }
                Ok(held)
            })
            .collect()
        })
    }

    fn count(&self) -> Result<u64, QueueError> {
        self.browse(|transaction| Ok(transaction.open_table(record::MESSAGES)?.len()?))
    }

    fn summary(&self) -> Option<QueueSummary> {
        let (index, now) = (self.queues.index(), self.clock.wall_ms());
        let [events, dead] = QueueId::ALL.map(|queue| index.state(queue, now));
        Some(QueueSummary {
            visible: events.depth.visible,
            in_flight: events.depth.in_flight,
            oldest_seconds: events.oldest.as_secs(),
            dead_letters: dead.depth.total(),
            limits: index.limits(),
            disk_full: index.is_disk_full,
        })
    }
}
