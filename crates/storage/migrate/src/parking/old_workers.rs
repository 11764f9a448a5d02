//! Finds out whether a worker of an earlier release is using a shared parking store.
//!
//! Those workers leave no sign while they are idle. But each of them polls for parked keys that are marked for retry, and leases
//! one before it finds that it has no events. So the probe is such a key. Current workers never lease one.

use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use hookgate_backlog::ParkingError;
use hookgate_interfaces::failure::Failure;
use hookgate_parking::any::AnyParking;
use hookgate_parking::dynamodb::DynamoParking;
use hookgate_parking::dynamodb::record::{as_number, primary_key, read};
use hookgate_policy::clock::wall_ms;
use hookgate_postgres_client::{Database, Purpose, STATEMENT_TIMEOUT, with_timeout};
use hookgate_process::failpoint;
use tokio::time::sleep;

use super::is_current;
use super::old_keys::has_old_keys;

/// No event has this ordering key.
const PROBE_KEY: &str = "(migration)";

/// Waits for three polls of a worker.
async fn wait_for_workers() {
    failpoint::here(crate::AFTER_STEP);
    sleep(failpoint::timer("worker-probe", Duration::from_secs(3))).await;
}

/// Returns whether a store has something to migrate, and a worker reacts to a probe. One that is suspended or cut off does not.
pub async fn has_old_worker(parking: &AnyParking) -> Result<bool, ParkingError> {
    match parking {
        AnyParking::File(_) => Ok(false),
        AnyParking::Table(table) => {
            let is_outdated = !is_current(parking).await? || has_old_keys(parking).await?;
            Ok(is_outdated && probe_table(table).await?)
        }
        AnyParking::Database(store) => {
            let limit = STATEMENT_TIMEOUT * 3;
            Ok(with_timeout(limit, probe_database(store.database())).await?)
        }
    }
}

/// Uses a plain connection, because the schema may have any version.
async fn probe_database(database: &Database) -> Result<bool, Failure> {
    let connect = database.settings().clone().for_store(Purpose::Other);
    let connection = connect().await.map_err(Failure::unavailable)?;
    let finds_row = async |sql: &str| {
        let rows = connection
            .client()
            .query_typed(&database.sql(sql), &[])
            .await;
        rows.map(|rows| !rows.is_empty())
    };
    if finds_row("SELECT WHERE to_regclass('{schema}.parked_keys') IS NULL").await?
        || (finds_row("SELECT WHERE to_regclass('{schema}.backlog_settings') IS NOT NULL").await?
            && finds_row("SELECT FROM {schema}.backlog_settings WHERE name = 'format'").await?
            && !finds_row("SELECT FROM {schema}.parked_keys LIMIT 1").await?)
    {
        return Ok(false);
    }
    finds_row(&format!(
        "INSERT INTO {{schema}}.parked_keys (key, is_retried, since) VALUES ('{PROBE_KEY}', true, {})
         ON CONFLICT (key) DO UPDATE SET is_retried = true, taken_by = NULL",
        wall_ms()
    ))
    .await?;
    wait_for_workers().await;
    let remove = format!(
        "WITH probe AS (DELETE FROM {{schema}}.parked_keys WHERE key = '{PROBE_KEY}' RETURNING taken_by)
         SELECT FROM probe WHERE taken_by IS NOT NULL"
    );
    Ok(finds_row(&remove).await?)
}

async fn probe_table(table: &DynamoParking) -> Result<bool, ParkingError> {
    let (client, name) = table.table();
    let text = |text: &str| AttributeValue::S(text.to_owned());
    let number = |number: u64| AttributeValue::N(number.to_string());
    let put = |pk, sk| (client.put_item().table_name(name)).set_item(Some(primary_key(pk, sk)));
    // An earlier run may have been killed.
    remove_probe(table).await?;
    let now = wall_ms();
    let probe = put("keys", PROBE_KEY)
        .item("state", text("retry"))
        .item("since", number(now))
        .item("rate", number(0))
        .item("events", number(0));
    probe
        .send()
        .await
        .map_err(|error| table.sdk_error(&error))?;
    // With many parked keys, a worker of 0.4.0 polls for them only after a new audit record.
    let audit_key = audit_key(now);
    let record = format!(r#"{{"at":{now},"who":"hookgate migrate","what":"retry","keys":[]}}"#);
    let audit = put("audit", &audit_key).item("record", text(&record));
    audit
        .send()
        .await
        .map_err(|error| table.sdk_error(&error))?;
    wait_for_workers().await;
    remove_probe(table).await
}

fn audit_key(time: u64) -> String {
    format!("{time:020}#{PROBE_KEY}")
}

/// Removes the probe and its audit record. Returns whether a worker had leased it.
async fn remove_probe(table: &DynamoParking) -> Result<bool, ParkingError> {
    let Some(probe) = table.get(primary_key("keys", PROBE_KEY)).await? else {
        return Ok(false);
    };
    let audit_key = audit_key(read(&probe, "since", as_number)?);
    table.delete(primary_key("audit", &audit_key)).await?;
    table.delete(primary_key("keys", PROBE_KEY)).await?;
    Ok(probe.contains_key("worker"))
}
