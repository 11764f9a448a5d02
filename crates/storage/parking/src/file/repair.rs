//! Verifies the rows of a parking file, and makes the rows that were saved from a damaged one consistent again.

use std::collections::BTreeMap;

use hookgate_backlog::checksum::verified;
use hookgate_backlog::record::{BacklogEntry, BacklogId, BacklogState, KeyRecord, destination_of};
use hookgate_backlog::settings::STORE_ID;
use hookgate_backlog::store::{BacklogWrite, KeyChange};
use hookgate_backlog::{Key, KeyState, ParkedEvent, ParkingError};
use hookgate_message::{Message, attribute};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use redb::{ReadTransaction, ReadableTable as _, WriteTransaction};

use super::backlog::open_optional_table;
use super::backlog_tables::{BACKLOG_EVENTS, BACKLOG_KEYS, BacklogTables};
use super::tables::{EVENTS, KEYS, PROGRESS, create_tables, from_json};

/// The error of a key whose entries were found in pages that may be out of date.
const RECOVERED_ERROR: &str = "`hookgate repair` recovered this key's events, but some may have been delivered or dropped before";

/// Reads a row of [`EVENTS`].
pub fn decode_parked(stored: &[u8]) -> Result<ParkedEvent, ParkingError> {
    from_json(verified(stored)?)
}

/// Checks every event and record, and that the key records count the entries.
pub fn verify(transaction: &ReadTransaction) -> Result<(), ParkingError> {
    if let Some(events) = open_optional_table(transaction, EVENTS)? {
        for row in events.iter()? {
            decode_parked(row?.1.value())?;
        }
        for row in transaction.open_table(KEYS)?.iter()? {
            from_json::<Key>(row?.1.value())?;
        }
        for row in transaction.open_table(PROGRESS)?.iter()? {
            from_json::<Vec<String>>(row?.1.value())?;
        }
    }
    let Some(entries) = open_optional_table(transaction, BACKLOG_EVENTS)? else {
        return Ok(());
    };
    let mut entries = entries.iter()?;
    let mismatch_error = || ParkingError::damaged("a key's record does not match its events");
    for row in transaction.open_table(BACKLOG_KEYS)?.iter()? {
        let record: KeyRecord = from_json(row?.1.value())?;
        for _ in 0..record.events {
            let (location, stored) = entries.next().ok_or_else(mismatch_error)??;
            let (key, destination, _) = location.value();
            if key != record.id.key || destination != record.id.destination {
                return Err(mismatch_error());
            }
            BacklogEntry::decode(stored.value())?;
        }
    }
    entries.next().map_or(Ok(()), |_| Err(mismatch_error()))
}

/// Returns the message of a damaged event, if its attributes can still be parsed.
pub fn damaged_message(stored: &[u8]) -> Option<Message> {
    #[derive(serde::Deserialize)]
    struct EventHead {
        event: Event,
    }
    let text = String::from_utf8_lossy(stored);
    let head: EventHead = serde_json::from_str(text.lines().next()?).ok()?;
    Some(head.event.message)
}

/// Describes the loss of a stored event, with as much of its name as can still be read.
pub fn describe_damaged(stored: &[u8]) -> String {
    let name = || {
        let message = damaged_message(stored)?;
        let source = message
            .attribute(attribute::SOURCE)?
            .trim_start_matches('/');
        Some(format!(
            "the event {source}/{}",
            message.attribute(attribute::ID)?
        ))
    };
    name().unwrap_or_else(|| "an event whose id cannot be read".to_owned())
}

/// Gives a store this id, unless it has one.
pub fn assign_id(database: &redb::Database, id: &str) -> Result<(), ParkingError> {
    let transaction = database.begin_write()?;
    let mut settings = BacklogTables::open(&transaction)?.settings;
    if settings.get(STORE_ID)?.is_none() {
        settings.insert(STORE_ID, id)?;
    }
    drop(settings);
    Ok(transaction.commit()?)
}

/// Splits redb's encoding of a tuple of `N` strings. Unlike redb, this function does not panic on other bytes.
fn split_key<const N: usize>(mut bytes: &[u8]) -> Option<[&str; N]> {
    let mut lengths = Vec::new();
    for _ in 1..N {
        let (length, rest) = match bytes {
            [254, low, high, rest @ ..] => (u16::from_le_bytes([*low, *high]), rest),
            [length @ ..254, rest @ ..] => (u16::from(*length), rest),
            _ => return None,
        };
        lengths.push(usize::from(length));
        bytes = rest;
    }
    let mut rest = str::from_utf8(bytes).ok()?;
    let mut parts = [""; N];
    for (index, part) in parts.iter_mut().enumerate() {
        (*part, rest) = rest.split_at_checked(lengths.get(index).copied().unwrap_or(rest.len()))?;
    }
    (!parts.iter().any(|part| part.contains('\0'))).then_some(parts)
}

/// Stores a row from a damaged or unreferenced page, if it is an event that the key records do not rule out. Returns
/// whether it is one. `has_all_keys` says that no key record was lost.
pub fn adopt(
    transaction: &WriteTransaction,
    key: &[u8],
    stored: &[u8],
    has_all_keys: bool,
) -> Result<bool, ParkingError> {
    // No event contains this byte, but every page that may have overwritten a part of one does.
    if stored.contains(&0) {
        return Ok(false);
    }
    if let Some([key, destination, position]) = split_key(key)
        && BacklogEntry::decode(stored).is_ok_and(|entry| entry.event.group() == key)
    {
        let keys = transaction.open_table(BACKLOG_KEYS)?;
        let record = keys.get((key, destination))?;
        let record = record.and_then(|record| from_json::<KeyRecord>(record.value()).ok());
        let is_pending = record.map_or(!has_all_keys, |record| {
            (&*record.first..=&*record.last).contains(&position)
        });
        let mut entries = transaction.open_table(BACKLOG_EVENTS)?;
        if is_pending && entries.get((key, destination, position))?.is_none() {
            entries.insert((key, destination, position), stored)?;
        }
        return Ok(is_pending);
    }
    let Ok(parked) = decode_parked(stored) else {
        return Ok(false);
    };
    let event_key = (parked.event.group(), &*parked.event.sequence);
    let is_pending = !has_all_keys || transaction.open_table(KEYS)?.get(event_key.0)?.is_some();
    let mut events = transaction.open_table(EVENTS)?;
    if is_pending && events.get(event_key)?.is_none() {
        events.insert(event_key, stored)?;
    }
    Ok(is_pending)
}

/// Removes damaged events, corrects the key records, and fills the indexes and totals, which must be empty. Adds a line to
/// `report` for each loss. With `may_be_stale`, a key that has lost its record is parked.
pub fn rebuild(
    transaction: &WriteTransaction,
    may_be_stale: bool,
    report: &mut Vec<String>,
) -> Result<(), ParkingError> {
    create_tables(transaction)?;
    transaction
        .open_table(PROGRESS)?
        .retain(|_, done| from_json::<Vec<String>>(done).is_ok())?;
    rebuild_parked(transaction, report)?;
    let mut counted_records = count_entries(transaction, report)?;
    let mut records = Vec::new();
    transaction
        .open_table(BACKLOG_KEYS)?
        .retain(|(key, destination), stored| {
            let id = BacklogId::new(key, destination);
            if let Some(record) = from_json::<KeyRecord>(stored)
                .ok()
                .filter(|record| record.id == id)
            {
                records.extend(corrected_record(
                    record,
                    counted_records.remove(&id).unwrap_or_default(),
                    report,
                ));
            }
            false
        })?;
    for (BacklogId { key, destination }, mut record) in counted_records {
        if may_be_stale {
            report.push(format!(
                "parked the key {key} at {destination}, because its events may have been delivered or dropped before: \
                 `hookgate parked retry` sends them"
            ));
            record.state = BacklogState::Parked;
            record.parked_at = wall_ms();
            let failure = FailureRecord {
                error: RECOVERED_ERROR.to_owned(),
                destination: destination_of(&destination).unwrap_or_default().to_owned(),
                attempts: 0,
                first_at: record.parked_at,
                last_at: record.parked_at,
            };
            record.failure = Some((record.first.clone(), failure.into()));
        }
        records.push(record);
    }
    let mut tables = BacklogTables::open(transaction)?;
    for record in records {
        let change = Some(KeyChange {
            id: record.id.clone(),
            before: None,
            after: Some(record),
            add: None,
            remove: Vec::new(),
        });
        tables.write(&[BacklogWrite {
            change,
            progress: None,
        }])?;
    }
    Ok(())
}

/// Removes the damaged entries, and returns the key records that follow from the others.
fn count_entries(
    transaction: &WriteTransaction,
    report: &mut Vec<String>,
) -> Result<BTreeMap<BacklogId, KeyRecord>, ParkingError> {
    let mut records = BTreeMap::new();
    transaction
        .open_table(BACKLOG_EVENTS)?
        .retain(|(key, destination, position), stored| {
            let Ok(entry) = BacklogEntry::decode(stored) else {
                report.push(format!("lost {}", describe_damaged(stored)));
                return false;
            };
            let route = entry.route.summary();
            let record = records
                .entry(BacklogId::new(key, destination))
                .or_insert_with_key(|id| KeyRecord {
                    id: id.clone(),
                    version: fastrand::i64(..),
                    first: position.to_owned(),
                    oldest: entry.added_at,
                    due: entry.added_at,
                    route: route.clone(),
                    ..KeyRecord::default()
                });
            record.events += 1;
            record.usage.add(&entry.event, stored.len());
            position.clone_into(&mut record.last);
            record.largest = record.largest.max(stored.len());
            if record.lists_all_routes() && !record.routes().any(|known| *known == route) {
                record.earlier_routes.push(route);
            }
            true
        })?;
    Ok(records)
}

/// Returns a stored record as it must be for the entries that `counted` describes.
fn corrected_record(
    mut record: KeyRecord,
    counted: KeyRecord,
    report: &mut Vec<String>,
) -> Option<KeyRecord> {
    if counted.events < record.events {
        let BacklogId { key, destination } = &record.id;
        report.push(format!(
            "the key {key} at {destination} keeps {} of its {} events",
            counted.events, record.events
        ));
    }
    if record.first != counted.first {
        // As after `parked skip`, the key continues without the event that has stopped it.
        if record.state == BacklogState::Parked {
            record.state = BacklogState::Retry;
        }
        record.first = counted.first;
        record.oldest = counted.oldest;
        record.failure = None;
        record.interrupted = 0;
    }
    // A record with uncounted entries keeps its figures, because they may be older than the limits.
    if record.usage.events >= record.events.min(counted.events) {
        record.usage = counted.usage;
    }
    record.events = counted.events;
    record.last = record.last.max(counted.last);
    (record.events > 0 || record.incident.is_some()).then_some(record)
}

/// Like [`rebuild`], for [`KEYS`] and [`EVENTS`].
fn rebuild_parked(
    transaction: &WriteTransaction,
    report: &mut Vec<String>,
) -> Result<(), ParkingError> {
    let mut counted = BTreeMap::new();
    transaction
        .open_table(EVENTS)?
        .retain(|(group, _), stored| {
            let Ok(parked) = decode_parked(stored) else {
                report.push(format!("lost {}", describe_damaged(stored)));
                return false;
            };
            let key = counted.entry(group.to_owned()).or_insert(Key {
                state: KeyState::Parked,
                since: parked.parked_at,
                rate: 0,
                shares_rate: false,
                events: 0,
            });
            key.events += 1;
            true
        })?;
    let mut keys = transaction.open_table(KEYS)?;
    keys.retain(|group, stored| {
        if let Ok(stored) = from_json::<Key>(stored) {
            let events = counted.get(group).map_or(0, |key| key.events);
            if events < stored.events {
                report.push(format!(
                    "the key {group} keeps {events} of its {} events",
                    stored.events
                ));
            }
            if let Some(key) = counted.get_mut(group) {
                *key = Key { events, ..stored };
            }
        }
        false
    })?;
    for (group, key) in counted {
        keys.insert(&*group, &*serde_json::to_vec(&key)?)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use hookgate_backlog::usage::KeyUsage;

    use super::*;

    #[test]
    fn lost_entries_no_longer_count_against_the_limits() {
        let record = |events, counted| KeyRecord {
            events,
            usage: KeyUsage {
                events: counted,
                bytes: counted * 100,
            },
            ..KeyRecord::default()
        };
        for (before, after) in [(3, 2), (0, 0)] {
            let repaired_record =
                corrected_record(record(3, before), record(2, 2), &mut Vec::new()).unwrap();
            assert_eq!(repaired_record.usage, record(2, after).usage);
        }
    }
}
