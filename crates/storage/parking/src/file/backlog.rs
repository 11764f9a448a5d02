//! Implements the backlog's store on the parking file.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use async_trait::async_trait;
use hookgate_backlog::ParkingError;
use hookgate_backlog::record::{BacklogId, BacklogState, KeyRecord, PlacedEntry, is_held_backlog};
use hookgate_backlog::store::{
    BacklogStore, BacklogWrite, KeyLookup, StoreOverview, placed_entry, result_per_write,
};
use hookgate_backlog::usage::{KeyUsage, UsageByTenant};
use redb::{ReadOnlyTable, ReadTransaction, ReadableTable as _, TableDefinition, TableError};
use serde::Deserialize;

use super::FileParking;
use super::backlog_tables::{
    BACKLOG_DUE, BACKLOG_EVENTS, BACKLOG_KEYS, BACKLOG_OLDEST, BACKLOG_PARKED, BACKLOG_SETTINGS,
    BACKLOG_TOTALS, BacklogTables,
};
use super::tables::{from_json, read_progress};

/// Opens a table. It may be missing until a worker has opened the file.
pub(super) fn open_optional_table<K: redb::Key, V: redb::Value>(
    transaction: &ReadTransaction,
    table: TableDefinition<'_, K, V>,
) -> Result<Option<ReadOnlyTable<K, V>>, ParkingError> {
    match transaction.open_table(table) {
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        opened => Ok(Some(opened?)),
    }
}

fn records(transaction: &ReadTransaction, key: &str) -> Result<Vec<KeyRecord>, ParkingError> {
    let (mut records, Some(table)) = (Vec::new(), open_optional_table(transaction, BACKLOG_KEYS)?)
    else {
        return Ok(Vec::new());
    };
    for row in table.range((key, "")..)? {
        let (id, record) = row?;
        if id.value().0 != key {
            break;
        }
        records.push(from_json(record.value())?);
    }
    Ok(records)
}

fn lookup(
    transaction: &ReadTransaction,
    key: &str,
    idempotency_key: &str,
) -> Result<KeyLookup, ParkingError> {
    Ok(KeyLookup {
        records: records(transaction, key)?,
        done: read_progress(transaction, idempotency_key)?,
    })
}

/// The fields of a [`KeyRecord`] that [`usage`] needs.
#[derive(Deserialize)]
struct UsageFields {
    state: BacklogState,
    #[serde(default)]
    usage: KeyUsage,
    route: TenantField,
}

#[derive(Deserialize)]
struct TenantField {
    tenant: String,
}

fn usage(transaction: &ReadTransaction) -> Result<UsageByTenant, ParkingError> {
    let mut usage = UsageByTenant::default();
    for row in transaction.open_table(BACKLOG_KEYS)?.iter()? {
        let (id, stored) = row?;
        // A damaged record is reported when its key is used, and must not lift the limits of all tenants.
        if let Ok(record) = from_json::<UsageFields>(stored.value()) {
            usage.add(
                &record.route.tenant,
                record.usage,
                record.state == BacklogState::Waiting,
            );
            if is_held_backlog(id.value().1) {
                usage.mark_unrouted(&record.route.tenant, record.usage);
            }
        }
    }
    Ok(usage)
}

impl FileParking {
    /// Returns the first rows of a destination in an index by time.
    async fn earliest_keys(
        &self,
        index: TableDefinition<'static, (&'static str, u64, &'static str), ()>,
        destination: &str,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, ParkingError> {
        let name = destination.to_owned();
        self.read(move |transaction| {
            let rows = transaction
                .open_table(index)?
                .range((&*name, 0, "")..(&*name, u64::MAX, ""))?;
            let rows = rows.take(limit).map(|row| {
                let row = row?.0;
                let (_, time, key) = row.value();
                Ok((time, key.to_owned()))
            });
            rows.collect()
        })
        .await
    }
}

#[async_trait]
impl BacklogStore for FileParking {
    fn is_shared(&self) -> bool {
        false
    }

    async fn reclaim_space(&self) {
        tokio::join!(super::space::reclaim(self), super::erasure::resume(self));
    }

    async fn lookup(&self, key: &str, idempotency_key: &str) -> Result<KeyLookup, ParkingError> {
        if self.file.is_empty() {
            return Ok(KeyLookup::default());
        }
        // Every event needs this lookup, which is cheaper than switching to a blocking thread.
        if let Some(found) = self
            .file
            .read_now(|transaction| lookup(transaction, key, idempotency_key))
        {
            return Ok(found);
        }
        let key = key.to_owned();
        let idempotency_key = idempotency_key.to_owned();
        self.read(move |transaction| lookup(transaction, &key, &idempotency_key))
            .await
    }

    async fn records(&self, key: &str) -> Result<Vec<KeyRecord>, ParkingError> {
        if let Some(found) = self.file.read_now(|transaction| records(transaction, key)) {
            return Ok(found);
        }
        let key = key.to_owned();
        self.read(move |transaction| records(transaction, &key))
            .await
    }

    async fn entries(
        &self,
        id: &BacklogId,
        from: &str,
        limit: usize,
    ) -> Result<Vec<PlacedEntry>, ParkingError> {
        let BacklogId { key, destination } = id.clone();
        let start_position = from.to_owned();
        self.read(move |transaction| {
            let table = transaction.open_table(BACKLOG_EVENTS)?;
            let next_destination = format!("{destination}\0");
            let rows = table
                .range((&*key, &*destination, &*start_position)..(&*key, &*next_destination, ""))?;
            let entries = rows.take(limit).map(|row| {
                let (at, bytes) = row?;
                Ok(placed_entry(&key, at.value().2, bytes.value()))
            });
            entries.collect()
        })
        .await
    }

    async fn write(&self, writes: Vec<BacklogWrite>) -> Vec<Result<bool, ParkingError>> {
        let count = writes.len();
        let applied_flags = self.run(move |database| {
            // The file will hold the only copy of a new entry. The loss of another write only repeats a delivery.
            let adds_entry = writes
                .iter()
                .flat_map(|write| &write.change)
                .any(|change| change.add.is_some());
            if adds_entry {
                database.ensure_not_unlinked()?;
            }
            database.transact_with(adds_entry, |transaction| {
                BacklogTables::open(transaction)?.write(&writes)
            })
        });
        result_per_write(applied_flags.await, count)
    }

    async fn due(
        &self,
        destination: &str,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, ParkingError> {
        self.earliest_keys(BACKLOG_DUE, destination, limit).await
    }

    async fn oldest(&self, destination: &str) -> Result<Option<u64>, ParkingError> {
        let oldest_key = self
            .earliest_keys(BACKLOG_OLDEST, destination, 1)
            .await?
            .pop();
        Ok(oldest_key.map(|(time, _)| time))
    }

    async fn parked(
        &self,
        after: &BacklogId,
        limit: usize,
    ) -> Result<Vec<KeyRecord>, ParkingError> {
        let start_after = after.clone();
        self.read(move |transaction| {
            let (mut records, Some(index)) = (
                Vec::new(),
                open_optional_table(transaction, BACKLOG_PARKED)?,
            ) else {
                return Ok(Vec::new());
            };
            let keys = transaction.open_table(BACKLOG_KEYS)?;
            let start_after = (&*start_after.key, &*start_after.destination);
            for row in index.range((Excluded(start_after), Unbounded))?.take(limit) {
                if let Some(record) = keys.get(row?.0.value())? {
                    records.push(from_json(record.value())?);
                }
            }
            Ok(records)
        })
        .await
    }

    async fn overview(&self) -> Result<StoreOverview, ParkingError> {
        self.read(|transaction| {
            let mut settings = BTreeMap::new();
            let mut totals = BTreeMap::new();
            if let Some(table) = open_optional_table(transaction, BACKLOG_SETTINGS)? {
                for row in table.iter()? {
                    let (name, value) = row?;
                    settings.insert(name.value().to_owned(), value.value().to_owned());
                }
                for row in transaction.open_table(BACKLOG_TOTALS)?.iter()? {
                    let (total, events) = row?;
                    let (destination, tenant) = total.value();
                    totals.insert((destination.to_owned(), tenant.to_owned()), events.value());
                }
            }
            Ok(StoreOverview { settings, totals })
        })
        .await
    }

    async fn usage(&self) -> Result<UsageByTenant, ParkingError> {
        // Other reads would wait behind this one in the queue of reads.
        self.run(|database| database.read(usage)).await
    }

    async fn erase_traces(&self, tenant: &str) -> Result<(), ParkingError> {
        let tenant = tenant.to_owned();
        self.run(move |database| super::erasure::erase(database, &tenant))
            .await
    }

    async fn put_setting(&self, name: &str, value: &str) -> Result<(), ParkingError> {
        let name = name.to_owned();
        let value = value.to_owned();
        self.run(move |database| {
            database.ensure_not_unlinked()?;
            database.transact(|transaction| {
                BacklogTables::open(transaction)?
                    .settings
                    .insert(&*name, &*value)?;
                Ok(())
            })
        })
        .await
    }

    async fn remove_setting(&self, name: &str) -> Result<(), ParkingError> {
        let name = name.to_owned();
        self.run(move |database| {
            database.ensure_not_unlinked()?;
            database.transact(|transaction| {
                BacklogTables::open(transaction)?.settings.remove(&*name)?;
                Ok(())
            })
        })
        .await
    }
}
