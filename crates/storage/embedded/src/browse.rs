//! Read-only access to the embedded database. Reading does not involve the writer thread.

use std::io;
use std::sync::Arc;

use hookgate_interfaces::identity::EventKey;
use hookgate_interfaces::queue::consume::QueueId;
use hookgate_interfaces::queue::{Browse, QueueError, QueueSummary, StoredMessage};
use hookgate_interfaces::store::search::matching_id;

use super::Embedded;
use super::index::MessageState;
use super::record::{RecordError, decode_claim, decode_message};
use super::storage::database::Database;
use super::storage::records::record::RecordKind;

impl From<RecordError> for QueueError {
    fn from(error: RecordError) -> Self {
        Self::Refused(error.to_string())
    }
}

impl Embedded {
    pub(super) fn open_database(&self) -> Result<Arc<Database>, QueueError> {
        let closed = || QueueError::Refused("the database is closed after an error".into());
        self.database.load_full().ok_or_else(closed)
    }

    /// Reads a committed message. Returns `None` if it has been deleted since `state` was taken from the index, together
    /// with its segment.
    pub(super) fn read_message(
        &self,
        database: &Database,
        sequence: u64,
        state: &MessageState,
    ) -> Result<Option<StoredMessage>, RecordError> {
        let mut location = state.entry.location;
        let payload = loop {
            match database.read(location) {
                Err(error) if error.reason.kind() == io::ErrorKind::NotFound => {
                    match self.queues.index().location(sequence) {
                        None => return Ok(None),
                        Some(current) if current == location => return Err(error.into()),
                        Some(current) => location = current,
                    }
                }
                read => break read?,
            }
        };
        Ok(Some(StoredMessage {
            receives: state.receive.receives,
            visible_at: state.receive.hidden_until,
            ..decode_message(&payload)?
        }))
    }

    /// Returns when the oldest message of both queues was sent, or `now` if there is none. This visits every message.
    pub fn earliest_sent_at(&self, now: u64) -> Result<u64, QueueError> {
        let earliest = self.queues.index().earliest_sent_at();
        // The index of a closed database can lack messages.
        self.open_database()?;
        Ok(earliest.map_or(now, |earliest| earliest.min(now)))
    }

    /// Returns the `ce-id`s of the unexpired claims whose key is derived from the id of `event` and the claim's content.
    pub(super) fn ids_with_content(&self, event: &EventKey) -> Result<Vec<String>, QueueError> {
        let mut records = self.open_database()?.records.scan();
        let now = self.clock.wall_ms();
        let mut ids = Vec::new();
        while let Some((key, value)) = records.read().map_err(RecordError::from)? {
            // Keys that are digests begin with `~`.
            if key.kind == RecordKind::Claim && key.name.starts_with('~') {
                let claim = decode_claim(&value).map_err(RecordError::from)?;
                let id = matching_id(event, &key.name, &claim.body_sha256);
                ids.extend(id.filter(|_| !claim.is_expired(now)));
            }
        }
        Ok(ids)
    }
}

impl Browse for Embedded {
    fn list(&self, after: u64, limit: usize) -> Result<Vec<StoredMessage>, QueueError> {
        let database = self.open_database()?;
        let committed_range = after.saturating_add(1)..database.end().counters.next;
        let page: Vec<_> = self
            .queues
            .index()
            .range(QueueId::Events, committed_range)
            .take(limit)
            .collect();
        let page = page.iter().filter_map(|(sequence, state)| {
            self.read_message(&database, *sequence, state).transpose()
        });
        Ok(page.collect::<Result<_, _>>()?)
    }

    fn count(&self) -> Result<u64, QueueError> {
        let uncommitted_range = self.open_database()?.end().counters.next..u64::MAX;
        let index = self.queues.index();
        Ok(index.count(QueueId::Events)
            - index.range(QueueId::Events, uncommitted_range).count() as u64)
    }

    fn summary(&self) -> Option<QueueSummary> {
        let index = self.queues.index();
        let now = self.clock.wall_ms();
        let [events, dead] = QueueId::ALL.map(|queue| index.state(queue, now));
        Some(QueueSummary {
            visible: events.depth.visible,
            in_flight: events.depth.in_flight,
            oldest_seconds: events.oldest.as_secs(),
            dead_letters: dead.depth.total(),
            limits: index.limits_status(),
            disk_full: index.is_disk_full,
        })
    }
}
