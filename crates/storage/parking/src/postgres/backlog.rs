//! Implements the backlog's store in PostgreSQL.
//!
//! A batch of writes is one transaction. It first takes an advisory lock for each destination, in a fixed order, so the
//! versions that it then reads cannot change, and batches cannot deadlock.

use std::collections::{BTreeMap, HashMap};

use async_trait::async_trait;
use hookgate_backlog::ParkingError;
use hookgate_backlog::record::{BacklogId, KeyRecord, PlacedEntry};
use hookgate_backlog::store::{
    BacklogStore, BacklogWrite, KeyChange, KeyLookup, StoreOverview, placed_entry, result_per_write,
};
use hookgate_backlog::usage::UsageByTenant;
use hookgate_postgres_client::session::Session;
use tokio_postgres::Row;

use super::{PostgresParking, saturating_i64};

/// The first key of the locks is `back` in ASCII.
const LOCK_SQL: &str = "
    SELECT pg_advisory_xact_lock(1650549611, number)
    FROM (SELECT DISTINCT hashtext('{schema}' || name) AS number FROM unnest($1) name ORDER BY 1) sorted";

const VERSIONS_SQL: &str = "
    SELECT key, destination, version FROM {schema}.backlog_keys
    WHERE (key, destination) IN (SELECT * FROM unnest($1, $2))";

const REPLACE_KEYS_SQL: &str = "
    WITH changed AS (SELECT * FROM unnest($1, $2, $3, $4, $5, $6) AS c (key, destination, version, due, oldest, record)),
    removed AS (
        DELETE FROM {schema}.backlog_keys
        WHERE (key, destination) IN (SELECT key, destination FROM changed WHERE record IS NULL)
    )
    INSERT INTO {schema}.backlog_keys SELECT * FROM changed WHERE record IS NOT NULL
    ON CONFLICT (key, destination) DO UPDATE
    SET version = excluded.version, due = excluded.due, oldest = excluded.oldest, record = excluded.record";

const ADD_ENTRIES_SQL: &str =
    "INSERT INTO {schema}.backlog_events SELECT * FROM unnest($1, $2, $3, $4)";

const REMOVE_ENTRIES_SQL: &str = "
    DELETE FROM {schema}.backlog_events WHERE (key, destination, position) IN (SELECT * FROM unnest($1, $2, $3))";

const UPDATE_TOTALS_SQL: &str = "
    WITH counted AS (
        SELECT destination, tenant, difference + coalesce(events, 0) AS events
        FROM unnest($1, $2, $3) AS c (destination, tenant, difference)
        LEFT JOIN {schema}.backlog_totals USING (destination, tenant)
    ), removed AS (
        DELETE FROM {schema}.backlog_totals
        WHERE (destination, tenant) IN (SELECT destination, tenant FROM counted WHERE events <= 0)
    )
    INSERT INTO {schema}.backlog_totals SELECT * FROM counted WHERE events > 0
    ON CONFLICT (destination, tenant) DO UPDATE SET events = excluded.events";

const REPLACE_PROGRESS_SQL: &str = "
    WITH changed AS (SELECT * FROM unnest($1, $2) AS c (effect, done)),
    removed AS (DELETE FROM {schema}.parking_progress WHERE effect IN (SELECT effect FROM changed WHERE done IS NULL))
    INSERT INTO {schema}.parking_progress
    SELECT effect, ARRAY(SELECT json_array_elements_text(done::json)) FROM changed WHERE done IS NOT NULL
    ON CONFLICT (effect) DO UPDATE SET done = excluded.done";

fn records_from_rows(rows: &[Row]) -> Result<Vec<KeyRecord>, ParkingError> {
    rows.iter()
        .map(|row| Ok(serde_json::from_str(row.try_get(0)?)?))
        .collect()
}

fn id_columns<'a>(changes: impl Iterator<Item = &'a KeyChange>) -> (Vec<&'a str>, Vec<&'a str>) {
    changes
        .map(|change| (&*change.id.key, &*change.id.destination))
        .unzip()
}

/// Locks the destinations of `writes`, and returns for each write whether its condition holds.
async fn lock_and_check_versions(
    session: &Session<'_>,
    writes: &[BacklogWrite],
) -> Result<Vec<bool>, ParkingError> {
    let (keys, destinations) = id_columns(writes.iter().flat_map(|write| &write.change));
    let mut versions = HashMap::new();
    if !keys.is_empty() {
        session.rows(LOCK_SQL, &[&destinations]).await?;
        for row in session.rows(VERSIONS_SQL, &[&keys, &destinations]).await? {
            versions.insert(
                BacklogId::new(row.try_get(0)?, row.try_get(1)?),
                row.try_get::<_, i64>(2)?,
            );
        }
    }
    let version_matches =
        |change: &KeyChange| versions.get(&change.id).copied() == change.expected_version();
    Ok(writes
        .iter()
        .map(|write| write.change.as_ref().is_none_or(version_matches))
        .collect())
}

async fn replace_keys(session: &Session<'_>, changes: &[&KeyChange]) -> Result<(), ParkingError> {
    let (keys, destinations) = id_columns(changes.iter().copied());
    let new_records = || changes.iter().map(|change| change.after.as_ref());
    let waiting = || new_records().map(|record| record.filter(|record| record.is_waiting()));
    let versions: Vec<_> = new_records().map(|record| Some(record?.version)).collect();
    let due_times: Vec<_> = waiting()
        .map(|record| Some(saturating_i64(record?.due)))
        .collect();
    let oldest: Vec<_> = waiting()
        .map(|record| Some(saturating_i64(record?.oldest)))
        .collect();
    let records = new_records().map(|record| record.map(serde_json::to_string).transpose());
    let records = records.collect::<Result<Vec<_>, _>>()?;
    if !keys.is_empty() {
        session
            .rows(
                REPLACE_KEYS_SQL,
                &[
                    &keys,
                    &destinations,
                    &versions,
                    &due_times,
                    &oldest,
                    &records,
                ],
            )
            .await?;
    }
    Ok(())
}

async fn add_entries(session: &Session<'_>, changes: &[&KeyChange]) -> Result<(), ParkingError> {
    let adding_changes = || {
        changes
            .iter()
            .copied()
            .filter(|change| change.add.is_some())
    };
    let (keys, destinations) = id_columns(adding_changes());
    let added_entries = adding_changes().flat_map(|change| &change.add);
    let (positions, entries): (Vec<&str>, Vec<&[u8]>) =
        added_entries.map(|(at, bytes)| (&**at, &**bytes)).unzip();
    if !keys.is_empty() {
        session
            .rows(
                ADD_ENTRIES_SQL,
                &[&keys, &destinations, &positions, &entries],
            )
            .await?;
    }
    Ok(())
}

async fn remove_entries(session: &Session<'_>, changes: &[&KeyChange]) -> Result<(), ParkingError> {
    let removed_entries = || {
        changes
            .iter()
            .flat_map(|change| change.remove.iter().map(move |(at, _)| (*change, &**at)))
    };
    let (keys, destinations) = id_columns(removed_entries().map(|(change, _)| change));
    let positions: Vec<&str> = removed_entries().map(|(_, position)| position).collect();
    if !keys.is_empty() {
        session
            .rows(REMOVE_ENTRIES_SQL, &[&keys, &destinations, &positions])
            .await?;
    }
    Ok(())
}

async fn update_totals(session: &Session<'_>, changes: &[&KeyChange]) -> Result<(), ParkingError> {
    let mut differences = BTreeMap::new();
    for change in changes {
        change.count(&mut differences);
    }
    differences.retain(|_, difference| *difference != 0);
    let (destinations, tenants): (Vec<&str>, Vec<&str>) = differences.keys().copied().unzip();
    let differences: Vec<_> = differences.into_values().map(Some).collect();
    if !tenants.is_empty() {
        session
            .rows(UPDATE_TOTALS_SQL, &[&destinations, &tenants, &differences])
            .await?;
    }
    Ok(())
}

async fn replace_progress(
    session: &Session<'_>,
    writes: &[&BacklogWrite],
) -> Result<(), ParkingError> {
    let mut idempotency_keys = Vec::<&str>::new();
    let mut done_lists = Vec::new();
    for (idempotency_key, done) in writes.iter().flat_map(|write| &write.progress) {
        idempotency_keys.push(idempotency_key);
        done_lists.push(
            (!done.is_empty())
                .then(|| serde_json::to_string(done))
                .transpose()?,
        );
    }
    if !idempotency_keys.is_empty() {
        session
            .rows(REPLACE_PROGRESS_SQL, &[&idempotency_keys, &done_lists])
            .await?;
    }
    Ok(())
}

impl PostgresParking {
    async fn write_batch(&self, writes: &[BacklogWrite]) -> Result<Vec<bool>, ParkingError> {
        let session = self.begin().await?;
        let applied_flags = lock_and_check_versions(&session, writes).await?;
        let valid_writes = writes
            .iter()
            .zip(&applied_flags)
            .filter(|(_, holds)| **holds);
        let valid_writes: Vec<_> = valid_writes.map(|(write, _)| write).collect();
        let changes: Vec<_> = valid_writes
            .iter()
            .flat_map(|write| &write.change)
            .collect();
        // These statements are independent, so the driver can pipeline them.
        tokio::try_join!(
            replace_keys(&session, &changes),
            add_entries(&session, &changes),
            remove_entries(&session, &changes),
            update_totals(&session, &changes),
            replace_progress(&session, &valid_writes),
        )?;
        Ok(session.commit(applied_flags).await?)
    }
}

#[async_trait]
impl BacklogStore for PostgresParking {
    fn is_shared(&self) -> bool {
        true
    }

    async fn lookup(&self, key: &str, idempotency_key: &str) -> Result<KeyLookup, ParkingError> {
        self.look_up(key, idempotency_key).await
    }

    async fn records(&self, key: &str) -> Result<Vec<KeyRecord>, ParkingError> {
        let records_query =
            "SELECT record FROM {schema}.backlog_keys WHERE key = $1 ORDER BY destination";
        records_from_rows(&self.read(records_query, &[&key]).await?)
    }

    async fn entries(
        &self,
        id: &BacklogId,
        from: &str,
        limit: usize,
    ) -> Result<Vec<PlacedEntry>, ParkingError> {
        let page = "
            SELECT position, entry FROM {schema}.backlog_events WHERE key = $1 AND destination = $2 AND position >= $3
            ORDER BY position LIMIT $4";
        let rows = self
            .read(
                page,
                &[&id.key, &id.destination, &from, &saturating_i64(limit)],
            )
            .await?;
        rows.iter()
            .map(|row| Ok(placed_entry(&id.key, row.try_get(0)?, row.try_get(1)?)))
            .collect()
    }

    async fn write(&self, writes: Vec<BacklogWrite>) -> Vec<Result<bool, ParkingError>> {
        result_per_write(self.write_batch(&writes).await, writes.len())
    }

    async fn due(
        &self,
        destination: &str,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, ParkingError> {
        let page = "
            SELECT due, key FROM {schema}.backlog_keys WHERE destination = $1 AND due IS NOT NULL ORDER BY due LIMIT $2";
        let rows = self
            .read(page, &[&destination, &saturating_i64(limit)])
            .await?;
        let due_keys = rows
            .iter()
            .map(|row| Ok((row.try_get::<_, i64>(0)?.unsigned_abs(), row.try_get(1)?)));
        due_keys.collect()
    }

    async fn oldest(&self, destination: &str) -> Result<Option<u64>, ParkingError> {
        let oldest_sql = "
            SELECT oldest FROM {schema}.backlog_keys WHERE destination = $1 AND oldest IS NOT NULL ORDER BY oldest LIMIT 1";
        let row = self.read(oldest_sql, &[&destination]).await?.pop();
        Ok(row
            .map(|row| row.try_get(0).map(i64::unsigned_abs))
            .transpose()?)
    }

    async fn parked(
        &self,
        after: &BacklogId,
        limit: usize,
    ) -> Result<Vec<KeyRecord>, ParkingError> {
        let page = "
            SELECT record FROM {schema}.backlog_keys WHERE due IS NULL AND (key, destination) > ($1, $2)
            ORDER BY key, destination LIMIT $3";
        records_from_rows(
            &self
                .read(
                    page,
                    &[&after.key, &after.destination, &saturating_i64(limit)],
                )
                .await?,
        )
    }

    async fn overview(&self) -> Result<StoreOverview, ParkingError> {
        let overview_query = "
            SELECT name, value, NULL AS events FROM {schema}.backlog_settings
            UNION ALL SELECT destination, tenant, events FROM {schema}.backlog_totals";
        let mut settings = BTreeMap::new();
        let mut totals = BTreeMap::new();
        for row in self.read(overview_query, &[]).await? {
            let first = row.try_get(0)?;
            let second = row.try_get(1)?;
            match row.try_get::<_, Option<i64>>(2)? {
                Some(events) => drop(totals.insert((first, second), events.unsigned_abs())),
                None => drop(settings.insert(first, second)),
            }
        }
        Ok(StoreOverview { settings, totals })
    }

    async fn usage(&self) -> Result<UsageByTenant, ParkingError> {
        self.sum_usage().await
    }

    async fn erase_traces(&self, tenant: &str) -> Result<(), ParkingError> {
        self.erase_from_audit(tenant).await
    }

    async fn put_setting(&self, name: &str, value: &str) -> Result<(), ParkingError> {
        let upsert_sql = "INSERT INTO {schema}.backlog_settings VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET value = $2";
        let session = self.begin().await?;
        session.rows(upsert_sql, &[&name, &value]).await?;
        Ok(session.commit(()).await?)
    }

    async fn remove_setting(&self, name: &str) -> Result<(), ParkingError> {
        let delete_sql = "DELETE FROM {schema}.backlog_settings WHERE name = $1";
        let session = self.begin().await?;
        session.rows(delete_sql, &[&name]).await?;
        Ok(session.commit(()).await?)
    }
}
