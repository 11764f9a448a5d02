//! Defines the tables of the parking file and all operations that modify them. Each operation runs inside one
//! transaction.

use std::collections::BTreeMap;

use hookgate_delivery::event::Event;
use hookgate_delivery::parking::command::Change;
use hookgate_delivery::parking::damaged::parked_or_placeholder;
use hookgate_delivery::parking::{
    COLLISION_SUFFIX, FINISHED, Key, KeyState, ParkedEvent, ParkingError, checksum,
};
use redb::{ReadableTable as _, Table, TableDefinition, WriteTransaction};
use serde::de::DeserializeOwned;

/// Parked events as JSON, indexed by ordering key and sequence number.
pub const EVENTS: TableDefinition<'_, (&str, &str), &[u8]> = TableDefinition::new("events");
/// The records of parked keys as JSON, indexed by ordering key.
pub const KEYS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("keys");
/// The names of the destinations that have received an event, as JSON, indexed by the event's idempotency key.
pub const PROGRESS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("progress");
/// Audit records as JSON, numbered in the order in which they were written.
pub const AUDIT: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("audit");

pub(super) fn from_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ParkingError> {
    Ok(serde_json::from_slice(bytes)?)
}

/// The tables, open for writing.
pub(super) struct Tables<'a> {
    events: Table<'a, (&'static str, &'static str), &'static [u8]>,
    keys: Table<'a, &'static str, &'static [u8]>,
    progress: Table<'a, &'static str, &'static [u8]>,
    audit: Table<'a, u64, &'static [u8]>,
}

impl<'a> Tables<'a> {
    pub fn open(transaction: &'a WriteTransaction) -> Result<Self, ParkingError> {
        Ok(Self {
            events: transaction.open_table(EVENTS)?,
            keys: transaction.open_table(KEYS)?,
            progress: transaction.open_table(PROGRESS)?,
            audit: transaction.open_table(AUDIT)?,
        })
    }

    fn key(&self, group: &str) -> Result<Option<Key>, ParkingError> {
        let stored_key = self.keys.get(group)?;
        stored_key.map(|key| from_json(key.value())).transpose()
    }

    fn set_key(&mut self, group: &str, key: &Key) -> Result<(), ParkingError> {
        self.keys
            .insert(group, serde_json::to_vec(key)?.as_slice())?;
        Ok(())
    }

    fn event(&self, group: &str, sequence: &str) -> Result<Option<ParkedEvent>, ParkingError> {
        let stored = self.events.get((group, sequence))?;
        Ok(stored.map(|event| parked_or_placeholder(group, sequence, event.value())))
    }

    fn done_destinations(&self, idempotency_key: &str) -> Result<Vec<String>, ParkingError> {
        let stored = self.progress.get(idempotency_key)?;
        stored.map_or(Ok(Vec::new()), |done| from_json(done.value()))
    }

    fn put(&mut self, parked: &ParkedEvent) -> Result<(), ParkingError> {
        let event_key = (parked.event.group(), parked.event.sequence.as_str());
        let record = checksum::encode(parked, None)?;
        self.events.insert(event_key, record.as_bytes())?;
        Ok(())
    }

    /// Returns the position for an event, skipping positions occupied by other events, and the event's stored record if
    /// there is one.
    fn find_position(&self, event: &Event) -> Result<(String, Option<ParkedEvent>), ParkingError> {
        let mut sequence = event.sequence.clone();
        loop {
            match self.event(event.group(), &sequence)? {
                Some(other)
                    if other.event.idempotency_key() != event.idempotency_key()
                        || other.event.is_damaged() =>
                {
                    sequence.push(COLLISION_SUFFIX);
                }
                stored => return Ok((sequence, stored)),
            }
        }
    }

    /// Stores an event and increments its key's event count, unless the event is already stored.
    fn add(&mut self, mut parked: ParkedEvent, mut key: Key) -> Result<(), ParkingError> {
        let (sequence, None) = self.find_position(&parked.event)? else {
            return Ok(());
        };
        parked.event.sequence = sequence;
        key.events += 1;
        self.put(&parked)?;
        self.set_key(parked.event.group(), &key)?;
        self.delete_progress(parked.event.idempotency_key())
    }

    pub fn park(&mut self, parked: ParkedEvent, now: u64) -> Result<(), ParkingError> {
        let old_key = self.key(parked.event.group())?;
        let key = Key {
            state: KeyState::Parked,
            since: old_key.as_ref().map_or(now, |key| key.since),
            rate: 0,
            shares_rate: false,
            events: old_key.map_or(0, |key| key.events),
        };
        self.add(parked, key)
    }

    pub fn append_if_parked(&mut self, event: Event, now: u64) -> Result<bool, ParkingError> {
        let Some(key) = self.key(event.group())? else {
            return Ok(false);
        };
        let done = self.done_destinations(event.idempotency_key())?;
        let parked = ParkedEvent::waiting(event, done, now);
        self.add(parked, key).map(|()| true)
    }

    pub fn mark_acknowledged(&mut self, event: &Event) -> Result<(), ParkingError> {
        match self.find_position(event)?.1 {
            Some(parked) => self.put(&ParkedEvent {
                acknowledged: true,
                ..parked
            }),
            // The event was removed in the meantime, so its progress record is no longer needed.
            None => self.delete_progress(event.idempotency_key()),
        }
    }

    pub fn record_failure(&mut self, mut parked: ParkedEvent) -> Result<(), ParkingError> {
        let group = parked.event.group();
        let (Some(stored), Some(key)) =
            (self.event(group, &parked.event.sequence)?, self.key(group)?)
        else {
            return Ok(());
        };
        parked.acknowledged = stored.acknowledged;
        // A placeholder must not replace what is left of its event.
        if !parked.event.is_damaged() {
            self.put(&parked)?;
        }
        self.delete_progress(parked.event.idempotency_key())?;
        let earlier_range = (group, "")..(group, parked.event.sequence.as_str());
        if self.events.range(earlier_range)?.next().is_some() {
            return Ok(());
        }
        let state = KeyState::Parked;
        self.set_key(group, &Key { state, ..key })
    }

    pub fn write_progress(
        &mut self,
        idempotency_key: &str,
        done: &[String],
    ) -> Result<(), ParkingError> {
        self.progress
            .insert(idempotency_key, serde_json::to_vec(done)?.as_slice())?;
        Ok(())
    }

    pub fn delete_progress(&mut self, idempotency_key: &str) -> Result<(), ParkingError> {
        self.progress.remove(idempotency_key)?;
        Ok(())
    }

    /// Removes an event, and removes its key if no events remain. Returns whether the key is now unparked. If the
    /// event's message may still be redelivered, the event is recorded as finished.
    pub fn remove_event(&mut self, group: &str, sequence: &str) -> Result<bool, ParkingError> {
        let Some(parked) = self.event(group, sequence)? else {
            return Ok(self.key(group)?.is_none());
        };
        let idempotency_key = parked.event.idempotency_key();
        if parked.acknowledged {
            self.delete_progress(idempotency_key)?;
        } else {
            self.write_progress(idempotency_key, &[FINISHED.to_owned()])?;
        }
        self.events.remove((group, sequence))?;
        match self.key(group)? {
            Some(key) if key.events > 1 => {
                let events = key.events - 1;
                self.set_key(group, &Key { events, ..key })?;
                Ok(false)
            }
            _ => {
                self.keys.remove(group)?;
                Ok(true)
            }
        }
    }

    /// Recomputes each key's event count, which files from earlier releases do not contain.
    pub fn recount(&mut self) -> Result<(), ParkingError> {
        let mut counts = BTreeMap::<String, u64>::new();
        for entry in self.events.iter()? {
            let group = entry?.0.value().0.to_owned();
            *counts.entry(group).or_default() += 1;
        }
        for (group, events) in counts {
            match self.key(&group)? {
                Some(key) if key.events != events => {
                    self.set_key(&group, &Key { events, ..key })?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    pub fn apply_change(&mut self, change: &Change) -> Result<(), ParkingError> {
        for step in &change.steps {
            for sequence in &step.remove {
                self.remove_event(&step.group, sequence)?;
            }
            if let Some(mut key) = self.key(&step.group)? {
                (key.state, key.rate, key.shares_rate) =
                    (step.state, change.audit.rate, change.shares_rate());
                self.set_key(&step.group, &key)?;
            }
        }
        let last = self.audit.last()?.map_or(0, |(number, _)| number.value());
        let record = serde_json::to_vec(&change.audit)?;
        self.audit.insert(last + 1, record.as_slice())?;
        Ok(())
    }
}
