//! A parking store in PostgreSQL, which any number of workers can share. The migrations create its tables.
//!
//! Each change is one transaction that first locks the key's row, so a key is unparked exactly when its last event is
//! removed.

mod backlog;
mod identity;
mod lookup;
mod tenants;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use async_trait::async_trait;
use hookgate_delivery::event::Event;
use hookgate_delivery::failpoint;
use hookgate_delivery::parking::command::{Audit, Change};
use hookgate_delivery::parking::damaged::parked_or_placeholder;
use hookgate_delivery::parking::store::ParkedStore;
use hookgate_delivery::parking::{
    COLLISION_SUFFIX, FINISHED, Key, KeyState, MAX_LEASE_AHEAD, ParkedEvent, ParkingError,
    checksum, lease_duration,
};
use hookgate_postgres::session::{Parameter, Session};
use hookgate_postgres::{Database, DatabaseSettings, Purpose, RequiredVersion};
use tokio_postgres::Row;

const TABLES: [&str; 5] = [
    "schema_versions",
    "parked_keys",
    "parked_events",
    "parking_progress",
    "parking_audit",
];

/// A parking store in a PostgreSQL database.
#[derive(Clone)]
pub struct PostgresParking {
    database: Database,
    /// A random id that identifies this worker as the holder of a retry lease.
    worker: String,
    /// Whether the schema is known to have the backlog's tables.
    has_backlog: Arc<AtomicBool>,
    lookups: Arc<lookup::LookupBatcher>,
}

impl PostgresParking {
    /// Creates the store without connecting to the database.
    pub fn new(settings: DatabaseSettings) -> Self {
        Self {
            database: Database::for_store(settings, RequiredVersion::Inbox, Purpose::Delivery),
            worker: format!("{:032x}", fastrand::u128(..)),
            has_backlog: Arc::default(),
            lookups: Arc::default(),
        }
    }

    /// Checks the schema version and the role's privileges.
    pub async fn check(&self) -> Result<(), ParkingError> {
        self.database.check(&TABLES, &["commit_durably"]).await?;
        if self.has_backlog().await? {
            self.database.check(&backlog::TABLES, &[]).await?;
        }
        Ok(())
    }

    async fn read(
        &self,
        sql: &str,
        parameters: &[&dyn Parameter],
    ) -> Result<Vec<Row>, ParkingError> {
        let session = Session::open(&self.database).await?;
        let rows = session.rows(sql, parameters).await?;
        Ok(session.close(rows)?)
    }

    async fn begin(&self) -> Result<Session<'_>, ParkingError> {
        Ok(Session::begin(&self.database).await?)
    }
}

fn saturating_i64(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

fn key_from_row(row: &Row) -> Result<Key, ParkingError> {
    Ok(Key {
        state: if row.try_get("is_retried")? {
            KeyState::Retry
        } else {
            KeyState::Parked
        },
        since: row.try_get::<_, i64>("since")?.unsigned_abs(),
        rate: u32::try_from(row.try_get::<_, i64>("rate")?).unwrap_or(u32::MAX),
        shares_rate: row.try_get("shares_rate")?,
        events: row.try_get::<_, i64>("events")?.unsigned_abs(),
    })
}

/// Locks a key's row. Returns `false` if the key is not parked.
async fn lock(session: &Session<'_>, group: &str) -> Result<bool, ParkingError> {
    let lock_sql = "SELECT FROM {schema}.parked_keys WHERE key = $1 FOR UPDATE";
    Ok(session.any(lock_sql, &[&group]).await?)
}

/// Returns the position for an event, skipping positions occupied by other events, and whether the event is already
/// stored there.
async fn find_position(
    session: &Session<'_>,
    event: &Event,
) -> Result<(String, bool), ParkingError> {
    let position_query =
        "SELECT effect FROM {schema}.parked_events WHERE key = $1 AND sequence = $2";
    let mut sequence = event.sequence.clone();
    loop {
        match session
            .rows(position_query, &[&event.group(), &sequence])
            .await?
            .pop()
        {
            Some(row) if row.try_get::<_, &str>(0)? != event.idempotency_key() => {
                sequence.push(COLLISION_SUFFIX);
            }
            stored => return Ok((sequence, stored.is_some())),
        }
    }
}

/// Stores an event and increments its key's event count. The key must be locked. Returns `false` if the event is
/// already stored.
async fn add(session: &Session<'_>, mut parked: ParkedEvent) -> Result<bool, ParkingError> {
    let (sequence, false) = find_position(session, &parked.event).await? else {
        return Ok(false);
    };
    parked.event.sequence = sequence;
    // Keep the event's progress record, because a retry may have changed it since it was read.
    let add = "
            WITH added AS (INSERT INTO {schema}.parked_events VALUES ($1, $2, $3, $4, $5::json))
            UPDATE {schema}.parked_keys SET events = events + 1 WHERE key = $1";
    let event = &parked.event;
    let record = checksum::encode(&parked, None)?;
    let group = event.group();
    let idempotency_key = event.idempotency_key();
    session
        .rows(
            add,
            &[
                &group,
                &event.sequence,
                &idempotency_key,
                &parked.acknowledged,
                &record,
            ],
        )
        .await?;
    failpoint::here(failpoint::BEFORE_PARK);
    Ok(true)
}

/// Removes an event, and removes its key if no events remain. Returns whether the key is now unparked.
async fn remove_and_unpark(
    session: &Session<'_>,
    group: &str,
    sequence: &str,
) -> Result<bool, ParkingError> {
    if !lock(session, group).await? {
        return Ok(true);
    }
    let delete_event_sql = "
            DELETE FROM {schema}.parked_events WHERE key = $1 AND sequence = $2 RETURNING effect, acknowledged";
    let Some(removed) = session
        .rows(delete_event_sql, &[&group, &sequence])
        .await?
        .pop()
    else {
        return Ok(false);
    };
    let idempotency_key = removed.try_get(0)?;
    if removed.try_get(1)? {
        delete_progress(session, idempotency_key).await?;
    } else {
        write_progress(session, idempotency_key, &[FINISHED.to_owned()]).await?;
    }
    let count = "UPDATE {schema}.parked_keys SET events = events - 1 WHERE key = $1 AND events > 1 RETURNING 1";
    if session.any(count, &[&group]).await? {
        return Ok(false);
    }
    let delete_key_sql = "DELETE FROM {schema}.parked_keys WHERE key = $1 RETURNING 1";
    Ok(session.any(delete_key_sql, &[&group]).await?)
}

async fn read_progress(
    session: &Session<'_>,
    idempotency_key: &str,
) -> Result<Vec<String>, ParkingError> {
    let done = "SELECT done FROM {schema}.parking_progress WHERE effect = $1";
    let row = session.rows(done, &[&idempotency_key]).await?.pop();
    Ok(row.map_or(Ok(Vec::new()), |row| row.try_get(0))?)
}

async fn write_progress(
    session: &Session<'_>,
    idempotency_key: &str,
    done: &[String],
) -> Result<(), ParkingError> {
    let upsert_sql = "
            INSERT INTO {schema}.parking_progress VALUES ($1, $2) ON CONFLICT (effect) DO UPDATE SET done = $2";
    Ok(session
        .rows(upsert_sql, &[&idempotency_key, &done])
        .await
        .map(drop)?)
}

async fn delete_progress(session: &Session<'_>, idempotency_key: &str) -> Result<(), ParkingError> {
    let delete_sql = "DELETE FROM {schema}.parking_progress WHERE effect = $1";
    Ok(session
        .rows(delete_sql, &[&idempotency_key])
        .await
        .map(drop)?)
}

#[async_trait]
impl ParkedStore for PostgresParking {
    async fn park_event(&self, parked: &ParkedEvent, now: u64) -> Result<(), ParkingError> {
        let session = self.begin().await?;
        let group = parked.event.group();
        // If the key already exists, the no-op update locks its row.
        let key = "
            INSERT INTO {schema}.parked_keys (key, since) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET key = $1";
        session.rows(key, &[&group, &saturating_i64(now)]).await?;
        if add(&session, parked.clone()).await? {
            let stop_retry_sql =
                "UPDATE {schema}.parked_keys SET is_retried = false, rate = 0 WHERE key = $1";
            session.rows(stop_retry_sql, &[&group]).await?;
        }
        Ok(session.commit(()).await?)
    }

    async fn append_if_parked(&self, event: &Event, now: u64) -> Result<bool, ParkingError> {
        // Most keys are not parked.
        if self.key_for_all(event.group()).await?.is_none() {
            return Ok(false);
        }
        let session = self.begin().await?;
        let is_parked = lock(&session, event.group()).await?;
        if is_parked {
            let done_destinations = read_progress(&session, event.idempotency_key()).await?;
            let parked = ParkedEvent::waiting(event.clone(), done_destinations, now);
            add(&session, parked).await?;
        }
        Ok(session.commit(is_parked).await?)
    }

    async fn lease_key(&self, group: &str, now: u64) -> Result<Option<Key>, ParkingError> {
        let lease_query = "
            UPDATE {schema}.parked_keys SET taken_by = $2, taken_until = $3 + $4
            WHERE key = $1 AND is_retried AND (taken_by IS NULL OR taken_by = $2 OR taken_until < $3 OR taken_until > $5) RETURNING *";
        let max_lease_end = saturating_i64(now + MAX_LEASE_AHEAD);
        let session = self.begin().await?;
        let now = saturating_i64(now);
        let duration_ms = saturating_i64(lease_duration().as_millis());
        let leased_rows = session
            .rows(
                lease_query,
                &[&group, &self.worker, &now, &duration_ms, &max_lease_end],
            )
            .await?;
        session
            .commit(leased_rows)
            .await?
            .first()
            .map(key_from_row)
            .transpose()
    }

    async fn remove_event(&self, group: &str, sequence: &str) -> Result<bool, ParkingError> {
        let session = self.begin().await?;
        let is_unparked = remove_and_unpark(&session, group, sequence).await?;
        Ok(session.commit(is_unparked).await?)
    }

    async fn mark_acknowledged(&self, event: &Event) -> Result<(), ParkingError> {
        let session = self.begin().await?;
        let group = event.group();
        lock(&session, group).await?;
        if let (sequence, true) = find_position(&session, event).await? {
            let note = "UPDATE {schema}.parked_events SET acknowledged = true WHERE key = $1 AND sequence = $2";
            session.rows(note, &[&group, &sequence]).await?;
        } else {
            // The event was removed in the meantime, so its progress record is no longer needed.
            delete_progress(&session, event.idempotency_key()).await?;
        }
        Ok(session.commit(()).await?)
    }

    async fn record_failure(&self, parked: &ParkedEvent) -> Result<(), ParkingError> {
        let event = &parked.event;
        let record = checksum::encode(parked, None)?;
        let session = self.begin().await?;
        let group = event.group();
        lock(&session, group).await?;
        let note = "
            UPDATE {schema}.parked_events SET record = $3::json WHERE key = $1 AND sequence = $2 RETURNING 1";
        // A placeholder must not replace what is left of its event.
        let is_stored = if event.is_damaged() {
            let find_event_sql =
                "SELECT FROM {schema}.parked_events WHERE key = $1 AND sequence = $2";
            session
                .any(find_event_sql, &[&group, &event.sequence])
                .await?
        } else {
            session
                .any(note, &[&group, &event.sequence, &record])
                .await?
        };
        if is_stored {
            let stop = "
                UPDATE {schema}.parked_keys SET is_retried = false, taken_by = NULL
                WHERE key = $1 AND NOT EXISTS (SELECT FROM {schema}.parked_events WHERE key = $1 AND sequence < $2)";
            session.rows(stop, &[&group, &event.sequence]).await?;
            delete_progress(&session, event.idempotency_key()).await?;
        }
        Ok(session.commit(()).await?)
    }

    async fn read_progress(&self, idempotency_key: &str) -> Result<Vec<String>, ParkingError> {
        let session = Session::open(&self.database).await?;
        let done = read_progress(&session, idempotency_key).await?;
        Ok(session.close(done)?)
    }

    async fn write_progress(
        &self,
        idempotency_key: &str,
        done: &[String],
    ) -> Result<(), ParkingError> {
        let session = self.begin().await?;
        write_progress(&session, idempotency_key, done).await?;
        Ok(session.commit(()).await?)
    }

    async fn delete_progress(&self, idempotency_key: &str) -> Result<(), ParkingError> {
        let session = self.begin().await?;
        delete_progress(&session, idempotency_key).await?;
        Ok(session.commit(()).await?)
    }

    async fn audit_records(&self, limit: usize) -> Result<Vec<Audit>, ParkingError> {
        let latest =
            "SELECT record::text FROM {schema}.parking_audit ORDER BY number DESC LIMIT $1";
        let latest = self.read(latest, &[&saturating_i64(limit)]).await?;
        let latest = latest
            .iter()
            .map(|row| Ok(serde_json::from_str(row.try_get(0)?)?));
        latest.collect()
    }

    async fn key_for_all(&self, group: &str) -> Result<Option<Key>, ParkingError> {
        let key_query = "SELECT * FROM {schema}.parked_keys WHERE key = $1";
        self.read(key_query, &[&group])
            .await?
            .first()
            .map(key_from_row)
            .transpose()
    }

    async fn keys_for_all(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Key)>, ParkingError> {
        let page = "SELECT * FROM {schema}.parked_keys WHERE key > $1 ORDER BY key LIMIT $2";
        let start_after = after.unwrap_or_default();
        let page = self
            .read(page, &[&start_after, &saturating_i64(limit)])
            .await?;
        let page = page
            .iter()
            .map(|row| Ok((row.try_get("key")?, key_from_row(row)?)));
        page.collect()
    }

    async fn events_for_all(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ParkedEvent>, ParkingError> {
        let page = "
            SELECT record::text, acknowledged, sequence FROM {schema}.parked_events WHERE key = $1 AND sequence > $2
            ORDER BY sequence LIMIT $3";
        let start_after = after.unwrap_or_default();
        let page = self
            .read(page, &[&group, &start_after, &saturating_i64(limit)])
            .await?;
        let page = page.into_iter().map(|row| {
            Ok(ParkedEvent {
                acknowledged: row.try_get(1)?,
                ..parked_or_placeholder(
                    group,
                    row.try_get(2)?,
                    row.try_get::<_, &str>(0)?.as_bytes(),
                )
            })
        });
        page.collect()
    }

    async fn change_for_all(&self, change: &Change) -> Result<(), ParkingError> {
        let session = self.begin().await?;
        let rate = saturating_i64(change.audit.rate);
        let set = "UPDATE {schema}.parked_keys SET is_retried = $2, rate = $3, shares_rate = $4 WHERE key = $1";
        for step in &change.steps {
            for sequence in &step.remove {
                remove_and_unpark(&session, &step.group, sequence).await?;
            }
            let is_retried = step.state == KeyState::Retry;
            session
                .rows(
                    set,
                    &[&step.group, &is_retried, &rate, &change.shares_rate()],
                )
                .await?;
        }
        let audit = "INSERT INTO {schema}.parking_audit (record) VALUES ($1::json)";
        let record = serde_json::to_string(&change.audit)?;
        session.rows(audit, &[&record]).await?;
        Ok(session.commit(()).await?)
    }
}
