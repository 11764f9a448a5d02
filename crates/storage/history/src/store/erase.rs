//! Erases one event, or all records of a tenant.
//!
//! The erased range is stored first. A worker that still has one of the events then cannot record it again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use uuid::Uuid;

use super::partitions::last_time;
use super::ranges::ADD_ERASURE;
use super::search::Filter;
use super::timeline::Lookup;
use super::{COMMAND_TIMEOUT, HistoryStore, notifications};
use crate::database::{Access, Database, Row, Scope, row};
use crate::error::{HistoryError, Result};
use crate::key;

/// The number of events that one transaction deletes. Writers wait meanwhile.
const DELETE_BATCH_SIZE: usize = 500;

/// The interval between attempts to remove deleted rows from the disk.
const PURGE_INTERVAL: Duration = Duration::from_millis(200);

const DELETE_STEPS: [&str; 2] = [
    "DELETE FROM {steps} WHERE event {key}",
    "DELETE FROM {states} WHERE event {key}",
];
const DELETE_EVENT: [&str; 2] = [
    "DELETE FROM {payloads} WHERE event {key}",
    "DELETE FROM {events} WHERE event {key}",
];
const DELETE_DELIVERY: &str = "DELETE FROM {deliveries} WHERE delivery {key}";

/// Runs each statement for all keys.
fn delete(
    database: &mut dyn Database,
    scope: Scope,
    statements: &[&str],
    keys: &[Row],
) -> Result<()> {
    database.write(
        scope,
        &statements
            .iter()
            .map(|sql| (*sql, keys.to_vec()))
            .collect::<Vec<_>>(),
    )
}

impl HistoryStore {
    /// Erases the events with this id, or else everything of the filter's tenant. Returns the number of events, which a dry
    /// run only counts. Only the tenant and the source of `within` apply.
    pub fn erase(
        &mut self,
        id: Option<&str>,
        within: &Filter,
        is_dry_run: bool,
        now: u64,
        progress: impl FnMut(u64),
    ) -> Result<u64> {
        match (id, &within.tenant, is_dry_run) {
            (Some(id), _, true) => Ok(self.timelines(id, within, 0)?.1 as u64),
            (Some(id), _, false) => self.erase_event(id, within, now),
            (None, Some(tenant), true) => self.count_events(&Filter::for_tenant(tenant)),
            (None, Some(tenant), false) => self.erase_tenant(tenant, now, progress),
            (None, None, _) => Ok(0),
        }
    }

    /// Erases the events that [`Self::timelines`] finds, with their deliveries, attempts and notifications. Returns their number.
    pub fn erase_event(&mut self, id: &str, within: &Filter, now: u64) -> Result<u64> {
        let mut changed_partitions = BTreeSet::new();
        let erased = self.delete_event(id, within, now, &mut changed_partitions)?;
        for partition in changed_partitions {
            self.finish_erasure(partition)?;
        }
        Ok(erased)
    }

    /// Like [`Self::erase_event`], but only adds the partitions that need [`Self::finish_erasure`] to `changed`.
    pub(super) fn delete_event(
        &mut self,
        id: &str,
        within: &Filter,
        now: u64,
        changed: &mut BTreeSet<i64>,
    ) -> Result<u64> {
        let mut erased = 0;
        let own_key = id.parse::<Uuid>().ok();
        // A lookup returns a limited number of deliveries, so the records through which it finds them are deleted last.
        loop {
            let matching_events = self.transact(Access::Read, |database, partitions| {
                Lookup {
                    database,
                    partitions,
                }
                .find(id, within)
            })?;
            if matching_events.is_empty() {
                return Ok(erased);
            }
            let deliveries = matching_events
                .iter()
                .flat_map(|event| &event.deliveries)
                .filter_map(|entry| entry.delivery);
            let mut keys: Vec<_> = deliveries.filter(|key| Some(*key) != own_key).collect();
            let mut ranges = Vec::new();
            if keys.is_empty() {
                erased += matching_events.len() as u64;
                for event in &matching_events {
                    let tenant = event.source.split('/').next().unwrap_or_default();
                    for message in &event.messages {
                        let key = message.delivery;
                        self.delete_original(message, now, changed)?;
                        let marker = notifications::event_marker(&message.source, &message.id);
                        self.delete_keys(&[], vec![row![key, key, &*marker, now]])?;
                        self.erase_notifications(tenant, Some(message), now)?;
                        ranges.push(row![key, key, tenant, now]);
                    }
                    keys.extend(event.keys());
                }
            }
            changed.extend(self.delete_keys(&keys, ranges)?);
        }
    }

    /// Stores erased ranges, and deletes the events and deliveries with these keys. Returns the partitions that had them.
    pub(super) fn delete_keys(&mut self, keys: &[Uuid], ranges: Vec<Row>) -> Result<Vec<i64>> {
        let statements = [DELETE_STEPS.as_slice(), &DELETE_EVENT, &[DELETE_DELIVERY]].concat();
        let erasures = [(ADD_ERASURE, ranges)];
        self.transact(Access::Exclusive, |database, partitions| {
            database.write(Scope::Catalog, &erasures)?;
            let mut by_partition = BTreeMap::<i64, Vec<Row>>::new();
            for (key, partition) in keys
                .iter()
                .filter_map(|key| Some((*key, partitions.containing(*key)?)))
            {
                by_partition
                    .entry(partition.id)
                    .or_default()
                    .push(row![key]);
            }
            // An interrupted move, or a backup during one, leaves copies in the preceding partition.
            for &partition in partitions.all() {
                if let Some(own) = by_partition.get(&partition.id).cloned()
                    && let Some(previous) = partitions.before(partition)
                    && last_time(database, previous)? >= Some(partition.start)
                {
                    by_partition.entry(previous.id).or_default().extend(own);
                }
            }
            let changed_partitions = by_partition.iter().map(|(id, keys)| {
                delete(database, Scope::Partition(*id), &statements, keys).map(|()| *id)
            });
            changed_partitions.collect()
        })
    }

    /// Erases all records of a tenant, including those with a time after `now`, as the clock may have been set back. Calls
    /// `progress` with the number of events erased so far, and returns the total.
    pub fn erase_tenant(
        &mut self,
        tenant: &str,
        now: u64,
        mut progress: impl FnMut(u64),
    ) -> Result<u64> {
        self.disown_replays(tenant, now)?;
        self.erase_originals(tenant, now)?;
        let end_key = key::first_key_at(now + 1);
        self.transact(Access::Exclusive, |database, _| {
            database.write(
                Scope::Catalog,
                &[(ADD_ERASURE, vec![row![end_key, Uuid::nil(), tenant, now]])],
            )?;
            for table in ["{counts}", "{health}", "{tenant_usage}", "{cutoffs}"] {
                let sql = format!("DELETE FROM {table} WHERE tenant = $1");
                database.query(Scope::Catalog, &sql, &[tenant.into()])?;
            }
            Ok(())
        })?;
        self.erase_notifications(tenant, None, now)?;
        // After a gap, an event can have steps but no row that names its tenant.
        let orphans_sql = "SELECT event FROM {states} s WHERE NOT EXISTS (SELECT 1 FROM {events} e WHERE e.event = s.event)";
        let mut erased = 0;
        let mut visited_partitions = BTreeSet::new();
        // Trimming may replace a partition meanwhile.
        while let Some(id) = self.transact(Access::Read, |_, partitions| {
            let mut ids = partitions.all().iter().map(|partition| partition.id);
            Ok(ids.find(|id| !visited_partitions.contains(id)))
        })? {
            self.add_future_erasures(id, tenant, end_key, now)?;
            self.delete_until(id, &BTreeMap::from([(tenant, Uuid::max())]), |count| {
                erased += count;
                progress(erased);
            })?;
            let keys = self.in_partition(id, Access::Read, |database, scope| {
                database.query(scope, orphans_sql, &[])
            })?;
            self.delete_in_chunks(id, &keys, &DELETE_STEPS)?;
            self.finish_erasure(id)?;
            visited_partitions.insert(id);
        }
        Ok(erased)
    }

    /// Stores an erased range for each of a tenant's events after `end_key`. One range for all would also cover the events
    /// that arrive under this name until the clock has caught up.
    fn add_future_erasures(
        &mut self,
        id: i64,
        tenant: &str,
        end_key: Uuid,
        now: u64,
    ) -> Result<()> {
        let sql = "SELECT event FROM {events} WHERE tenant = $1 AND event > $2";
        let events = self.in_partition(id, Access::Read, |database, scope| {
            database.query(scope, sql, &row![tenant, end_key].0)
        })?;
        for chunk in events.chunks(DELETE_BATCH_SIZE) {
            let mut ranges = Vec::new();
            for event in chunk {
                let key = event.key(0)?;
                ranges.push(row![key, key, tenant, now]);
            }
            self.delete_keys(&[], ranges)?;
        }
        Ok(())
    }

    /// Deletes each tenant's records up to its last key from a partition. Calls `deleted` with each number of deleted events.
    pub(super) fn delete_until(
        &mut self,
        id: i64,
        last_keys: &BTreeMap<&str, Uuid>,
        mut deleted: impl FnMut(u64),
    ) -> Result<()> {
        let sql = format!(
            "SELECT event FROM {{events}} WHERE tenant = $1 AND event <= $2 ORDER BY event LIMIT {DELETE_BATCH_SIZE}"
        );
        let statements = [DELETE_STEPS, DELETE_EVENT].concat();
        // Tenants with few events share a transaction.
        let mut events = Vec::new();
        for (index, (&tenant, &last)) in last_keys.iter().enumerate() {
            loop {
                let found = self.in_partition(id, Access::Read, |database, scope| {
                    database.query(scope, &sql, &row![tenant, last].0)
                })?;
                let has_more = found.len() == DELETE_BATCH_SIZE;
                events.extend(found);
                let is_due = events.len() >= DELETE_BATCH_SIZE || index + 1 == last_keys.len();
                if is_due && !events.is_empty() {
                    self.delete_in_chunks(id, &events, &statements)?;
                    deleted(events.len() as u64);
                    events.clear();
                }
                if !has_more {
                    break;
                }
            }
        }
        // No index has the tenants of the deliveries, so they are read once for all tenants.
        let sql = "SELECT delivery, tenant FROM {deliveries} WHERE delivery <= $1";
        let latest_key = last_keys.values().copied().max().unwrap_or_default();
        let rows = self.in_partition(id, Access::Read, |database, scope| {
            database.query(scope, sql, &row![latest_key].0)
        })?;
        let mut deliveries = Vec::new();
        for row in rows {
            let key = row.key(0)?;
            if last_keys.get(row.text(1)?).is_some_and(|last| key <= *last) {
                deliveries.push(row![key]);
            }
        }
        self.delete_in_chunks(id, &deliveries, &[DELETE_DELIVERY])
    }

    /// Runs a transaction on a partition, unless retention has removed that.
    pub(super) fn in_partition<T: Default>(
        &mut self,
        id: i64,
        access: Access,
        mut work: impl FnMut(&mut dyn Database, Scope) -> Result<T>,
    ) -> Result<T> {
        let started = Instant::now();
        let result = self.transact(access, |database, current| {
            if current.all().iter().any(|partition| partition.id == id) {
                work(database, Scope::Partition(id))
            } else {
                Ok(T::default())
            }
        });
        if access != Access::Read {
            // SQLite's lock is not fair. This leaves it to the recorders for half of the time.
            pause(started.elapsed());
        }
        result
    }

    /// Runs `statements` for these keys of a partition.
    fn delete_in_chunks(&mut self, id: i64, keys: &[Row], statements: &[&str]) -> Result<()> {
        for chunk in keys.chunks(DELETE_BATCH_SIZE) {
            self.in_partition(id, Access::Write, |database, scope| {
                delete(database, scope, statements, chunk)
            })?;
        }
        Ok(())
    }

    /// Deletes the terms that have no event, and removes the deleted rows from the disk.
    pub(super) fn finish_erasure(&mut self, id: i64) -> Result<()> {
        self.clean_up(id, COMMAND_TIMEOUT)?
            .then_some(())
            .ok_or(HistoryError::NotPurged)
    }

    /// Like [`Self::finish_erasure`], but returns `false` if readers keep the deleted rows on the disk beyond `timeout`.
    pub(super) fn clean_up(&mut self, id: i64, timeout: Duration) -> Result<bool> {
        let orphans =
            "FROM {terms} AS t WHERE NOT EXISTS (SELECT 1 FROM {events} e WHERE e.event = t.event)";
        let terms = self.in_partition(id, Access::Read, |database, scope| {
            database.query(scope, &format!("SELECT DISTINCT term {orphans}"), &[])
        })?;
        let sql = format!("DELETE {orphans} AND term {{key}}");
        self.delete_in_chunks(id, &terms, &[&sql])?;
        let started = Instant::now();
        loop {
            match self.database.purge(id) {
                Ok(true) | Err(HistoryError::PartitionMissing(_)) => return Ok(true),
                Ok(false) if started.elapsed() >= timeout => return Ok(false),
                Ok(false) => pause(PURGE_INTERVAL),
                Err(error) => return Err(error),
            }
        }
    }
}

#[allow(
    clippy::disallowed_methods,
    reason = "the store blocks its thread, and has no runtime"
)]
fn pause(length: Duration) {
    std::thread::sleep(length);
}
