//! Decides from their records whether an embedded queue and a parking store belong together.

use hookgate_embedded::identity::{QueueIdentity, RecordedParking};
use hookgate_parking::identity::ParkingIdentity;

/// Higher sequence numbers come from SQS. The embedded queue cannot continue after them.
const MAX_SEQUENCE: u64 = 1 << 53;

pub(super) const OLDER_PARKING_WARNING: &str = "the parking store was restored from an older copy: events that it received after \
    that copy are missing, and others may be delivered again";

/// A reason not to start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreMismatch {
    QueueLost,
    ParkingLost,
    /// The parking store records another queue. Either of the two may be the wrong one.
    OtherQueue,
    /// The queue records another parking store.
    OtherParking,
}

/// The state of both stores at one time.
#[derive(Debug, Clone, Default)]
pub(super) struct StoreComparison {
    /// `None` if there is no database.
    pub queue: Option<QueueIdentity>,
    /// The queue's last sequence number.
    pub sequence: u64,
    pub parking: ParkingIdentity,
    /// See [`RecordedParking::location`].
    pub location: String,
    /// The highest sequence number among the parking store's events, if it has any and they were read.
    pub stored_sequence: Option<u128>,
}

impl StoreComparison {
    /// Returns the queue's record, unless the configuration has since selected another kind of store, table or schema.
    pub fn recorded_parking(&self) -> Option<&RecordedParking> {
        let recorded_store = self.queue.as_ref()?.parking.as_ref();
        recorded_store.filter(|recorded_store| recorded_store.location == self.location)
    }

    pub fn mismatch(&self) -> Option<StoreMismatch> {
        match (&self.parking.queue, &self.queue) {
            (Some(_), None) => return Some(StoreMismatch::QueueLost),
            (Some(id), Some(queue)) if *id != queue.id => return Some(StoreMismatch::OtherQueue),
            _ => {}
        }
        let recorded = self.recorded_parking()?;
        match &self.parking.id {
            Some(id) => (*id != recorded.id).then_some(StoreMismatch::OtherParking),
            None => (!self.is_early_copy()).then_some(StoreMismatch::ParkingLost),
        }
    }

    /// Returns whether a store without an id is a copy from before the upgrade. An emptied store has no events, or later
    /// ones that running workers have added since.
    fn is_early_copy(&self) -> bool {
        let adopted = self.queue.as_ref().and_then(|queue| queue.adopted_sequence);
        self.stored_sequence.is_some_and(|last| {
            adopted.is_none_or(|adopted| adopted > 0 && last <= u128::from(adopted))
        })
    }

    /// Returns the sequence number that new messages must follow.
    pub fn used_sequence(&self) -> u64 {
        let stored = self
            .stored_sequence
            .and_then(|last| u64::try_from(last).ok());
        let stored = stored.filter(|last| *last <= MAX_SEQUENCE).unwrap_or(0);
        stored.max(self.parking.sequence).max(self.sequence)
    }

    /// Describes the differences that do not prevent a start.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self
            .recorded_parking()
            .is_some_and(|recorded| recorded.generation > self.parking.generation)
        {
            warnings.push(OLDER_PARKING_WARNING.into());
        }
        if self.used_sequence() > self.sequence {
            warnings.push(format!(
                "the embedded queue is older than the parking store, as after a restore: it ends at message {}, and new \
                 messages follow message {}",
                self.sequence,
                self.used_sequence()
            ));
        }
        if self.stored_sequence > Some(MAX_SEQUENCE.into()) {
            warnings.push(
                "the parking store has events from SQS, which those of the embedded queue can overtake\n\
                 hint: deliver or drop them before the gateway accepts new events"
                    .into(),
            );
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the state after a first start has made this number of its four writes.
    fn after_writes(writes: u8) -> StoreComparison {
        let recorded = RecordedParking {
            id: "parking".into(),
            location: String::new(),
            generation: 1,
        };
        StoreComparison {
            parking: ParkingIdentity {
                queue: (writes >= 1).then(|| "queue".into()),
                id: (writes >= 2).then(|| "parking".into()),
                generation: (writes >= 3).into(),
                ..ParkingIdentity::default()
            },
            queue: Some(QueueIdentity {
                id: "queue".into(),
                parking: (writes >= 4).then_some(recorded),
                ..QueueIdentity::default()
            }),
            ..StoreComparison::default()
        }
    }

    #[test]
    fn an_interrupted_first_start_is_neither_a_loss_nor_a_restore() {
        for found in (0..=4).map(after_writes) {
            assert_eq!((found.mismatch(), found.warnings()), (None, vec![]));
        }
    }

    #[test]
    fn a_parking_store_without_an_id_is_an_older_copy_only_if_it_has_events() {
        let mut comparison = after_writes(4);
        comparison.parking = ParkingIdentity::default();
        assert_eq!(comparison.mismatch(), Some(StoreMismatch::ParkingLost));
        comparison.stored_sequence = Some(0);
        assert_eq!(comparison.mismatch(), None);
        assert!(comparison.warnings()[0].contains("older copy"));
    }

    #[test]
    fn new_events_do_not_hide_that_a_parking_store_was_emptied() {
        let mut found = after_writes(4);
        found.parking = ParkingIdentity::default();
        for (adopted, last, is_lost) in [(0, 0, true), (5, 6, true), (5, 5, false)] {
            found.queue.as_mut().unwrap().adopted_sequence = Some(adopted);
            found.stored_sequence = Some(last);
            assert_eq!(found.mismatch().is_some(), is_lost);
        }
    }

    #[test]
    fn sqs_sequence_numbers_are_reported_but_not_continued() {
        let mut found = after_writes(4);
        found.stored_sequence = Some(18_000_000_000_000_000_000);
        assert_eq!(found.used_sequence(), 0);
        assert!(found.warnings()[0].contains("from SQS"));
    }
}
