//! A claim store in PostgreSQL, which uses the table `claims` and the database's clock.
//!
//! A claim is one `INSERT … ON CONFLICT DO NOTHING`, which also returns the record that it found. This decides new events,
//! duplicates and events in flight in one round trip. Anything else, such as a takeover, is decided by
//! [`hookgate_interfaces::store::rules`] and written on the condition that the record is unchanged.

mod expiry;
pub(crate) mod row;
mod statements;

use std::sync::{Arc, OnceLock};

use hookgate_interfaces::inspect::{Inspect, Inspection};
use hookgate_interfaces::store::search::{HASHED_KEY_PREFIX, ScanClaims, ScanPage, ScannedClaim};
use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimStore, ClaimToken, Release, ReopenRequest, Replication,
    Settlement, StoreError, rules,
};
use hookgate_postgres_client::{DatabaseSettings, Migrated, Purpose};
use hookgate_process::clock::skew::ClockSkew;
use row::Reply;
use serde_json::json;
use tokio_postgres::Row;
use tokio_postgres::types::Type;
use tokio_util::task::AbortOnDropHandle;

use crate::batch::{BatchedStatement, Call};
use crate::client::{Client, Parameter, parameter};
use crate::inspect;

/// How often a claim starts again because another call changed the record first.
const MAX_CLAIM_ATTEMPTS: usize = 4;

/// The number of records on each page of a scan.
const PAGE_SIZE: usize = 1000;

/// A row of `claims` as JSON.
impl Call for String {
    const MAX_CALLS: usize = 256;

    fn parameters(calls: &[Self]) -> Vec<Parameter<'_>> {
        vec![parameter(calls, Type::TEXT_ARRAY)]
    }
}

/// Runs one of the [`statements`] outside a batch.
async fn execute(
    client: &Arc<Client>,
    statement: &str,
    rows: Vec<String>,
) -> Result<Vec<Row>, StoreError> {
    let parameters = vec![parameter(rows, Type::TEXT_ARRAY)];
    let statement = [statements::PREFIX, statement].concat();
    client.execute(&statement, parameters).await
}

/// A claim store in a PostgreSQL database.
pub struct PostgresStore {
    client: Arc<Client>,
    claims: BatchedStatement<String>,
    settlements: BatchedStatement<String>,
    lookups: BatchedStatement<String>,
    /// Started by the first claim, so that commands that only inspect the store delete nothing.
    expiry: OnceLock<AbortOnDropHandle<()>>,
}

impl PostgresStore {
    /// Creates the store on the current Tokio runtime. Connections are opened on first use.
    pub fn new(settings: DatabaseSettings, skew: Arc<ClockSkew>) -> Self {
        let client = Client::new(settings, Some(skew));
        Self::with_client(client, statements::GET)
    }

    /// Creates a store whose accepted records are the only proof that their messages exist.
    pub(crate) fn with_replicated_reads(client: Arc<Client>) -> Self {
        Self::with_client(client, statements::GET_REPLICATED)
    }

    fn with_client(client: Arc<Client>, lookup: &str) -> Self {
        let start = |statement, max_running| {
            let statement = [statements::PREFIX, statement].concat();
            BatchedStatement::start(&client, &statement, max_running)
        };
        Self {
            claims: start(statements::CLAIM, 4),
            settlements: start(statements::SETTLE, 2),
            lookups: start(lookup, 2),
            client,
            expiry: OnceLock::new(),
        }
    }

    pub(crate) fn start_expiry(&self) {
        self.expiry
            .get_or_init(|| expiry::start(&self.client.for_purpose(Purpose::Other)));
    }

    /// Creates or upgrades the schema, as `hookgate migrate` does.
    pub async fn migrate(&self) -> Result<Migrated, StoreError> {
        let migration_result = self.client.database.settings().migrate().await;
        migration_result.map_err(|failure| StoreError::Refused(failure.to_string()))
    }

    /// Writes `claim` if the record is still `seen`, and returns whether it was.
    async fn replace(&self, key: &str, seen: &Claim, claim: &Claim) -> Result<bool, StoreError> {
        let rows = vec![row::encode(key, seen), row::encode(key, claim)];
        let written_rows = execute(&self.client, statements::REPLACE, rows).await?;
        Ok(!written_rows.is_empty())
    }

    async fn look_up(&self, key: &str) -> Result<Reply, StoreError> {
        let row = self.lookups.call(json!({ "key": key }).to_string()).await?;
        Reply::from_row(&row)
    }
}

impl ClaimStore for PostgresStore {
    async fn claim(&self, request: &ClaimRequest) -> Result<ClaimResult, StoreError> {
        self.start_expiry();
        let key = &request.key;
        for _ in 0..MAX_CLAIM_ATTEMPTS {
            let reply = Reply::from_row(&self.claims.call(row::encode_request(request)).await?)?;
            if reply.is_inserted {
                return Ok(rules::claim(None, request, reply.now).0);
            }
            // A record that was committed after the statement began blocks the insert, but is not visible yet.
            let Some(seen) = reply.found else {
                continue;
            };
            let (result, write) = rules::claim(Some(seen.clone()), request, reply.now);
            match write {
                Some(claim) if !self.replace(key, &seen, &claim).await? => {}
                Some(_) | None => return Ok(result),
            }
        }
        Err(StoreError::Busy(
            "other deliveries keep changing the event's claim".into(),
        ))
    }

    async fn settle(&self, settlement: &Settlement) -> Result<Replication, StoreError> {
        let row = row::encode(&settlement.key, &settlement.claim);
        self.settlements.call(row).await?;
        Ok(Replication::Durable)
    }

    async fn release(&self, key: &str, token: ClaimToken, mode: Release) -> Result<(), StoreError> {
        let statement = match mode {
            Release::Delete => statements::DELETE,
            Release::EndLease => statements::END_LEASE,
        };
        let row = json!({ "key": key, "token": token }).to_string();
        execute(&self.client, statement, vec![row]).await?;
        Ok(())
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        let Reply { now, found, .. } = self.look_up(key).await?;
        let reopened_claim = rules::forget(found.as_ref(), request, now);
        match found.zip(reopened_claim) {
            Some((seen, claim)) => self.replace(key, &seen, &claim).await,
            None => Ok(false),
        }
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        let Reply { now, found, .. } = self.look_up(key).await?;
        Ok(found.filter(|claim| !claim.is_expired(now)))
    }
}

impl ScanClaims for PostgresStore {
    /// The last key of the previous page.
    type Cursor = String;

    async fn scan_page(&self, cursor: Option<String>) -> Result<ScanPage<String>, StoreError> {
        // Digests sort after all other keys.
        let after_key = cursor.unwrap_or_else(|| HASHED_KEY_PREFIX.to_owned());
        let statement = format!("{} LIMIT {PAGE_SIZE}", statements::SCAN);
        let row = json!({ "key": after_key }).to_string();
        let rows = execute(&self.client, &statement, vec![row]).await?;
        let unexpired = rows.iter().filter(|row| row.get("is_unexpired"));
        let claims = unexpired.map(|row| ScannedClaim {
            key: row.get("key"),
            body_sha256: row.get("body_sha256"),
        });
        Ok(ScanPage {
            claims: claims.collect(),
            records_read: rows.len() as u64,
            next: rows.get(PAGE_SIZE - 1).map(|row| row.get("key")),
        })
    }
}

impl Inspect for PostgresStore {
    async fn inspect(&self) -> Inspection {
        inspect::claim_findings(&self.client).await.into()
    }
}
