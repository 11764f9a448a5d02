//! Parking in a file: a database of this process's own. One file, one process; commands reach a running worker through its
//! admin listener.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use redb::{
    Database, DatabaseError, ReadableDatabase, ReadableTable, Table, TableDefinition,
    WriteTransaction,
};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::command::Change;
use super::{FINISHED, Key, KeyState, Parked, Parking, ParkingError};
use crate::event::Event;
use crate::failpoint;

/// Parked events as JSON, by key and sequence.
const EVENTS: TableDefinition<'_, (&str, &str), &[u8]> = TableDefinition::new("events");
/// Parked keys as JSON.
const KEYS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("keys");
/// The names of destinations that are done, as JSON, by what an event is known by.
const PROGRESS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("progress");
/// Commands that were carried out, as JSON, in order.
const AUDIT: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("audit");

const FILE: &str = "parking.redb";

macro_rules! from_redb {
    ($($error:ty),*) => {$(
        impl From<$error> for ParkingError {
            fn from(error: $error) -> Self {
                Self::Database(error.to_string())
            }
        }
    )*};
}
from_redb!(
    redb::TransactionError,
    redb::TableError,
    redb::StorageError,
    redb::CommitError
);

/// Parking in a file.
#[derive(Clone)]
pub struct FileParking(Arc<Records>);

/// The file's records. Every call blocks.
struct Records {
    database: Database,
}

impl FileParking {
    /// Opens the database of this directory, or makes it.
    pub fn open(directory: &Path) -> Result<Self, ParkingError> {
        Records::open(directory).map(|records| Self(Arc::new(records)))
    }

    /// Makes the file one of before events were counted.
    #[cfg(test)]
    pub(super) fn forget_counts(&self) {
        let forgotten = self.0.write(|tables| {
            let all = tables.keys.iter()?;
            let all: Vec<_> = all
                .map(|entry| Ok(entry?.0.value().to_owned()))
                .collect::<Result<_, ParkingError>>()?;
            for group in all {
                if let Some(key) = tables.key(&group)? {
                    tables.set_key(&group, &Key { events: 0, ..key })?;
                }
            }
            Ok(())
        });
        assert!(forgotten.is_ok());
    }

    /// Runs something on the database, apart from the threads that wait for the network.
    async fn run<T: Send + 'static>(
        &self,
        run: impl FnOnce(&Records) -> Result<T, ParkingError> + Send + 'static,
    ) -> Result<T, ParkingError> {
        let records = Arc::clone(&self.0);
        let ran = tokio::task::spawn_blocking(move || run(&records)).await;
        ran.unwrap_or_else(|error| Err(ParkingError::Database(error.to_string())))
    }
}

impl Parking for FileParking {
    async fn park(&self, parked: &Parked, now: u64) -> Result<(), ParkingError> {
        let parked = parked.clone();
        self.run(move |records| records.park(&parked, now)).await
    }

    async fn follow(&self, event: &Event, now: u64) -> Result<bool, ParkingError> {
        // Most keys are not parked. This lookup and that of `done` are made for every event: they wait for no writer, and
        // cost less than the way to another thread.
        if self.0.key(event.group())?.is_none() {
            return Ok(false);
        }
        let event = event.clone();
        self.run(move |records| records.follow(&event, now)).await
    }

    async fn keys(&self) -> Result<BTreeMap<String, Key>, ParkingError> {
        self.run(Records::keys).await
    }

    async fn events(&self, group: &str, limit: usize) -> Result<Vec<Parked>, ParkingError> {
        let group = group.to_owned();
        self.run(move |records| records.events(&group, limit)).await
    }

    async fn take(&self, group: &str, _now: u64) -> Result<bool, ParkingError> {
        // The file is one worker's.
        let group = group.to_owned();
        let key = self.run(move |records| records.key(&group)).await?;
        Ok(key.is_some_and(|key| key.state == KeyState::Retry))
    }

    async fn finish(&self, group: &str, sequence: &str) -> Result<bool, ParkingError> {
        let (group, sequence) = (group.to_owned(), sequence.to_owned());
        let finish = move |records: &Records| records.finish(&group, &sequence);
        self.run(finish).await
    }

    async fn acknowledged(&self, event: &Event) -> Result<(), ParkingError> {
        let event = event.clone();
        self.run(move |records| records.acknowledged(&event)).await
    }

    async fn fail_again(&self, parked: &Parked) -> Result<(), ParkingError> {
        let parked = parked.clone();
        self.run(move |records| records.fail_again(&parked)).await
    }

    async fn done(&self, known_by: &str) -> Result<Vec<String>, ParkingError> {
        self.0.done(known_by)
    }

    async fn progress(&self, known_by: &str, done: &[String]) -> Result<(), ParkingError> {
        let (known_by, done) = (known_by.to_owned(), done.to_vec());
        let progress = move |records: &Records| records.progress(&known_by, &done);
        self.run(progress).await
    }

    async fn forget(&self, known_by: &str) -> Result<(), ParkingError> {
        let known_by = known_by.to_owned();
        self.run(move |records| records.forget(&known_by)).await
    }

    async fn change(
        &self,
        change: &Change,
        groups: &[String],
        now: u64,
    ) -> Result<(), ParkingError> {
        let (change, groups) = (change.clone(), groups.to_vec());
        let change = move |records: &Records| records.change(&change, &groups, now);
        self.run(change).await
    }

    async fn audit(&self) -> Result<Vec<Value>, ParkingError> {
        self.run(Records::audit).await
    }
}

fn json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ParkingError> {
    Ok(serde_json::from_slice(bytes)?)
}

impl Records {
    /// Opens the database of this directory, or makes it.
    fn open(directory: &Path) -> Result<Self, ParkingError> {
        fs::create_dir_all(directory).map_err(|reason| ParkingError::Directory {
            path: directory.to_owned(),
            reason,
        })?;
        let path = directory.join(FILE);
        let opened = Database::builder()
            .set_check_integrity_on_open(true)
            .create(&path);
        let database = opened.map_err(|error| match error {
            DatabaseError::DatabaseAlreadyOpen => ParkingError::InUse(path),
            other => ParkingError::Database(other.to_string()),
        })?;
        let records = Self { database };
        #[allow(
            clippy::redundant_closure_for_method_calls,
            reason = "the method itself is of one lifetime, not of any"
        )]
        records.write(|tables| tables.recount())?;
        Ok(records)
    }

    /// Changes the database in one durable transaction.
    fn write<T>(
        &self,
        change: impl FnOnce(&mut Tables<'_>) -> Result<T, ParkingError>,
    ) -> Result<T, ParkingError> {
        let transaction = self.database.begin_write()?;
        let result = change(&mut Tables::open(&transaction)?)?;
        transaction.commit()?;
        Ok(result)
    }

    fn park(&self, parked: &Parked, now: u64) -> Result<(), ParkingError> {
        failpoint::here(failpoint::BEFORE_PARK);
        self.write(|tables| {
            let group = parked.event.group();
            if tables.event(group, &parked.event.sequence)?.is_some() {
                return Ok(());
            }
            let before = tables.key(group)?;
            tables.put(parked)?;
            tables.set_key(
                group,
                &Key {
                    state: KeyState::Parked,
                    since: before.as_ref().map_or(now, |key| key.since),
                    rate: 0,
                    events: before.map_or(0, |key| key.events) + 1,
                },
            )?;
            tables.progress.remove(parked.event.known_by())?;
            Ok(())
        })
    }

    fn follow(&self, event: &Event, now: u64) -> Result<bool, ParkingError> {
        failpoint::here(failpoint::BEFORE_PARK);
        self.write(|tables| {
            let Some(key) = tables.key(event.group())? else {
                return Ok(false);
            };
            if tables.event(event.group(), &event.sequence)?.is_none() {
                let events = key.events + 1;
                tables.set_key(event.group(), &Key { events, ..key })?;
                let done = tables.done(event.known_by())?;
                tables.put(&Parked {
                    event: event.clone(),
                    parked_at: now,
                    failed: None,
                    done,
                    acknowledged: false,
                })?;
            }
            tables.progress.remove(event.known_by())?;
            Ok(true)
        })
    }

    fn key(&self, group: &str) -> Result<Option<Key>, ParkingError> {
        let transaction = self.database.begin_read()?;
        let keys = transaction.open_table(KEYS)?;
        let found = keys.get(group)?;
        found.map(|key| json(key.value())).transpose()
    }

    fn keys(&self) -> Result<BTreeMap<String, Key>, ParkingError> {
        let transaction = self.database.begin_read()?;
        let keys = transaction.open_table(KEYS)?;
        let all = keys.iter()?.map(|entry| {
            let (group, key) = entry?;
            Ok((group.value().to_owned(), json(key.value())?))
        });
        all.collect()
    }

    fn events(&self, group: &str, limit: usize) -> Result<Vec<Parked>, ParkingError> {
        let transaction = self.database.begin_read()?;
        let events = transaction.open_table(EVENTS)?;
        let mut found = Vec::new();
        for entry in events.range((group, "")..)? {
            let (key, record) = entry?;
            if key.value().0 != group || found.len() == limit {
                break;
            }
            found.push(json(record.value())?);
        }
        Ok(found)
    }

    fn finish(&self, group: &str, sequence: &str) -> Result<bool, ParkingError> {
        self.write(|tables| tables.finish(group, sequence))
    }

    fn acknowledged(&self, event: &Event) -> Result<(), ParkingError> {
        self.write(|tables| {
            match tables.event(event.group(), &event.sequence)? {
                Some(parked) => tables.put(&Parked {
                    acknowledged: true,
                    ..parked
                })?,
                // Finished meanwhile.
                None => drop(tables.progress.remove(event.known_by())?),
            }
            Ok(())
        })
    }

    fn fail_again(&self, parked: &Parked) -> Result<(), ParkingError> {
        self.write(|tables| {
            let group = parked.event.group();
            let Some(now) = tables.event(group, &parked.event.sequence)? else {
                return Ok(());
            };
            tables.put(&Parked {
                acknowledged: now.acknowledged,
                ..parked.clone()
            })?;
            tables.progress.remove(parked.event.known_by())?;
            if let Some(key) = tables.key(group)? {
                let state = KeyState::Parked;
                tables.set_key(group, &Key { state, ..key })?;
            }
            Ok(())
        })
    }

    fn done(&self, known_by: &str) -> Result<Vec<String>, ParkingError> {
        let transaction = self.database.begin_read()?;
        let progress = transaction.open_table(PROGRESS)?;
        let found = progress.get(known_by)?;
        found.map_or(Ok(Vec::new()), |done| json(done.value()))
    }

    fn progress(&self, known_by: &str, done: &[String]) -> Result<(), ParkingError> {
        let done = serde_json::to_vec(done)?;
        self.write(|tables| {
            tables.progress.insert(known_by, done.as_slice())?;
            Ok(())
        })
    }

    fn forget(&self, known_by: &str) -> Result<(), ParkingError> {
        self.write(|tables| {
            tables.progress.remove(known_by)?;
            Ok(())
        })
    }

    fn change(&self, change: &Change, groups: &[String], now: u64) -> Result<(), ParkingError> {
        self.write(|tables| {
            for group in groups {
                tables.change(change, group)?;
            }
            let last = tables.audit.last()?.map_or(0, |(number, _)| number.value());
            let record = serde_json::to_vec(&change.record(groups, now))?;
            tables.audit.insert(last + 1, record.as_slice())?;
            Ok(())
        })
    }

    fn audit(&self) -> Result<Vec<Value>, ParkingError> {
        let transaction = self.database.begin_read()?;
        let audit = transaction.open_table(AUDIT)?;
        let all = audit.iter()?.map(|entry| json(entry?.1.value()));
        all.collect()
    }
}

/// The tables, open for writing.
struct Tables<'a> {
    events: Table<'a, (&'static str, &'static str), &'static [u8]>,
    keys: Table<'a, &'static str, &'static [u8]>,
    progress: Table<'a, &'static str, &'static [u8]>,
    audit: Table<'a, u64, &'static [u8]>,
}

impl<'a> Tables<'a> {
    fn open(transaction: &'a WriteTransaction) -> Result<Self, ParkingError> {
        Ok(Self {
            events: transaction.open_table(EVENTS)?,
            keys: transaction.open_table(KEYS)?,
            progress: transaction.open_table(PROGRESS)?,
            audit: transaction.open_table(AUDIT)?,
        })
    }

    fn key(&self, group: &str) -> Result<Option<Key>, ParkingError> {
        let found = self.keys.get(group)?;
        found.map(|key| json(key.value())).transpose()
    }

    fn set_key(&mut self, group: &str, key: &Key) -> Result<(), ParkingError> {
        self.keys
            .insert(group, serde_json::to_vec(key)?.as_slice())?;
        Ok(())
    }

    fn event(&self, group: &str, sequence: &str) -> Result<Option<Parked>, ParkingError> {
        let found = self.events.get((group, sequence))?;
        found.map(|event| json(event.value())).transpose()
    }

    fn done(&self, known_by: &str) -> Result<Vec<String>, ParkingError> {
        let found = self.progress.get(known_by)?;
        found.map_or(Ok(Vec::new()), |done| json(done.value()))
    }

    fn put(&mut self, parked: &Parked) -> Result<(), ParkingError> {
        let at = (parked.event.group(), parked.event.sequence.as_str());
        let record = serde_json::to_vec(parked)?;
        self.events.insert(at, record.as_slice())?;
        Ok(())
    }

    /// Removes an event, and its key where it was the last one: whether it was. Remembers it as finished while its message
    /// may come again.
    fn finish(&mut self, group: &str, sequence: &str) -> Result<bool, ParkingError> {
        let Some(parked) = self.event(group, sequence)? else {
            return Ok(self.key(group)?.is_none());
        };
        let known_by = parked.event.known_by();
        if parked.acknowledged {
            self.progress.remove(known_by)?;
        } else {
            let finished = serde_json::to_vec(&[FINISHED])?;
            self.progress.insert(known_by, finished.as_slice())?;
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

    /// Counts each key's events, which files of before did not say.
    fn recount(&mut self) -> Result<(), ParkingError> {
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

    fn change(&mut self, change: &Change, group: &str) -> Result<(), ParkingError> {
        // As it is now: the worker may have gone on meanwhile.
        let Some(key) = self.key(group)? else {
            return Ok(());
        };
        let mut sequences = Vec::new();
        for entry in self.events.range((group, "")..)? {
            let (at, _) = entry?;
            if at.value().0 != group {
                break;
            }
            sequences.push(at.value().1.to_owned());
        }
        let removed = change.removed().min(sequences.len());
        for sequence in &sequences[..removed] {
            self.finish(group, sequence)?;
        }
        if sequences.len() > removed {
            let events = (sequences.len() - removed) as u64;
            let retry = Key {
                state: KeyState::Retry,
                rate: change.rate,
                events,
                ..key
            };
            self.set_key(group, &retry)?;
        }
        Ok(())
    }
}
