//! A claim store in PostgreSQL, which uses the table `claims` and the database's clock.
//!
//! A claim is one `INSERT … ON CONFLICT DO NOTHING`, which also returns the record that it found. This decides new events,
//! duplicates and events in flight in one round trip. Anything else, such as a takeover, is decided by
//! [`hookgate_backend::store::rules`] and written on the condition that the record is unchanged.
//!
//! Every call is a single statement, so no transaction stays open between round trips and a transaction pooler works.
//! Concurrent claims, settlements and lookups share statements, and therefore commits.

mod batch;
mod client;
mod expiry;
mod inspect;
mod row;
mod statements;

use std::sync::{Arc, OnceLock};

use hookgate_backend::inspect::{Inspect, Inspection};
use hookgate_backend::store::search::{HASHED_KEY_PREFIX, ScanClaims, ScanPage, ScannedClaim};
use hookgate_backend::store::{
    Claim, ClaimRequest, ClaimResult, ClaimStore, ClaimToken, Release, ReopenRequest, Replication,
    Settlement, StoreError, rules,
};
use hookgate_postgres::{DatabaseSettings, Migrated};
use hookgate_process::clock::skew::ClockSkew;
use serde_json::json;
use tokio_util::task::AbortOnDropHandle;

use crate::batch::Batcher;
use crate::client::{Client, Reply};

/// How often a claim starts again because another call changed the record first.
const CLAIM_ATTEMPTS: usize = 4;

/// The number of records on each page of a scan.
const PAGE_SIZE: usize = 1000;

/// A claim store in a PostgreSQL database.
pub struct PostgresStore {
    client: Arc<Client>,
    claims: Batcher,
    settlements: Batcher,
    lookups: Batcher,
    /// Started by the first claim, so that commands that only inspect the store delete nothing.
    expiry: OnceLock<AbortOnDropHandle<()>>,
}

impl PostgresStore {
    /// Creates the store on the current Tokio runtime. Connections are opened on first use.
    pub fn new(settings: DatabaseSettings, skew: Arc<ClockSkew>) -> Self {
        let client = Arc::new(Client::new(settings, skew));
        // With the default of 10 connections, two remain for all other statements.
        Self {
            claims: Batcher::start(&client, statements::CLAIM, 4),
            settlements: Batcher::start(&client, statements::SETTLE, 2),
            lookups: Batcher::start(&client, statements::GET, 2),
            client,
            expiry: OnceLock::new(),
        }
    }

    /// Creates or upgrades the schema, as `hookgate migrate` does.
    pub async fn migrate(&self) -> Result<Migrated, StoreError> {
        let migrated = self.client.database.settings().migrate().await;
        migrated.map_err(|failure| StoreError::Refused(failure.to_string()))
    }

    /// Writes `claim` if the record is still `seen`, and returns whether it was.
    async fn replace(&self, key: &str, seen: &Claim, claim: &Claim) -> Result<bool, StoreError> {
        let rows = vec![row::encode(key, seen), row::encode(key, claim)];
        let written = self.client.execute(statements::REPLACE, rows).await?;
        Ok(!written.is_empty())
    }

    async fn look_up(&self, key: &str) -> Result<Reply, StoreError> {
        self.lookups.call(json!({ "key": key }).to_string()).await
    }
}

impl ClaimStore for PostgresStore {
    async fn claim(&self, request: &ClaimRequest) -> Result<ClaimResult, StoreError> {
        self.expiry.get_or_init(|| expiry::start(&self.client));
        let key = &request.key;
        for _ in 0..CLAIM_ATTEMPTS {
            let reply = self.claims.call(row::encode_request(request)).await?;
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
        self.client.execute(statement, vec![row]).await?;
        Ok(())
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        let Reply { now, found, .. } = self.look_up(key).await?;
        let reopened = rules::forget(found.as_ref(), request, now);
        match found.zip(reopened) {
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
        let after = cursor.unwrap_or_else(|| HASHED_KEY_PREFIX.to_owned());
        let statement = format!("{} LIMIT {PAGE_SIZE}", statements::SCAN);
        let row = json!({ "key": after }).to_string();
        let rows = self.client.execute(&statement, vec![row]).await?;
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
        inspect::findings(&self.client).await.into()
    }
}
