//! Defines the tables of the parking file that are not part of the backlog.

use hookgate_backlog::ParkingError;
use redb::{ReadTransaction, TableDefinition, WriteTransaction};
use serde::de::DeserializeOwned;

/// Parked events as JSON, indexed by ordering key and sequence number. The migration empties this table, but a backup or a
/// repair may precede it.
pub const EVENTS: TableDefinition<'_, (&str, &str), &[u8]> = TableDefinition::new("events");
/// The records of those events' keys as JSON, indexed by ordering key.
pub const KEYS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("keys");
/// The names of the destinations that have received an event, as JSON, indexed by the event's idempotency key.
pub const PROGRESS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("progress");
/// Audit records as JSON, numbered in the order in which they were written.
pub const AUDIT: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("audit");

pub(super) fn from_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ParkingError> {
    Ok(serde_json::from_slice(bytes)?)
}

/// Creates those of the tables that are missing.
pub(super) fn create_tables(transaction: &WriteTransaction) -> Result<(), ParkingError> {
    transaction.open_table(EVENTS)?;
    transaction.open_table(KEYS)?;
    transaction.open_table(PROGRESS)?;
    transaction.open_table(AUDIT)?;
    Ok(())
}

pub(super) fn read_progress(
    transaction: &ReadTransaction,
    idempotency_key: &str,
) -> Result<Vec<String>, ParkingError> {
    let stored = transaction.open_table(PROGRESS)?.get(idempotency_key)?;
    stored.map_or(Ok(Vec::new()), |done| from_json(done.value()))
}
