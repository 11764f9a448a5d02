//! The claim store in PostgreSQL: its fixtures for the contract tests, and the behavior that only this store has.

pub mod queue;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hookgate_backends::postgres::{Postgres, Sql};
use hookgate_interfaces::identity::EventKey;
use hookgate_interfaces::inspect::{Finding, Inspect as _};
use hookgate_interfaces::store::{
    ClaimRequest, ClaimResult, ClaimStore as _, ClaimToken, Release, StoreError,
};
use hookgate_postgres::PostgresStore;
use hookgate_postgres_client::DatabaseSettings;
use hookgate_postgres_client::testing::{migrated, migrated_at, until};
use hookgate_process::clock::skew::ClockSkew;
use hookgate_process::clock::{SharedClock, SystemClock};
use tokio::task::JoinSet;

use crate::contract::{StoreBench, Time, accepted_claim, event, long_lease_request, scanned_ids};

pub struct PostgresBench {
    store: Arc<PostgresStore>,
}

impl PostgresBench {
    fn connect(url: &str) -> Self {
        let settings = DatabaseSettings::from_url(url).unwrap();
        let store = PostgresStore::new(settings, Arc::new(ClockSkew::new("postgres")));
        Self {
            store: Arc::new(store),
        }
    }

    /// Starts a claim in `tasks`, which yields whether it was granted.
    fn spawn_claim(&self, tasks: &mut JoinSet<bool>, request: ClaimRequest) {
        let store = Arc::clone(&self.store);
        tasks.spawn(async move {
            matches!(store.claim(&request).await.unwrap(), ClaimResult::Owner(_))
        });
    }

    async fn findings(&self) -> String {
        let findings = self.store.inspect().await.findings;
        let lines: Vec<_> = findings.iter().map(Finding::to_string).collect();
        lines.join("\n")
    }
}

pub async fn direct() -> PostgresBench {
    PostgresBench::connect(&migrated().await.0.url)
}

/// Connects through PgBouncer in transaction mode.
pub async fn pooled() -> PostgresBench {
    PostgresBench::connect(&pooler().url(&migrated().await.0.name))
}

fn pooler() -> &'static Postgres {
    static POOLER: OnceLock<Postgres> = OnceLock::new();
    POOLER.get_or_init(|| Postgres::shared().pooler().unwrap())
}

impl Time for PostgresBench {
    fn clock(&self) -> SharedClock {
        Arc::new(SystemClock)
    }

    async fn advance_time(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }
}

impl StoreBench for PostgresBench {
    type Store = PostgresStore;

    fn store(&self) -> &PostgresStore {
        &self.store
    }

    async fn search(&self, event: &EventKey) -> Vec<String> {
        scanned_ids(self.store(), event).await
    }
}

async fn count_grants(tasks: JoinSet<bool>) -> usize {
    let grants = tasks.join_all().await.into_iter();
    grants.filter(|is_granted| *is_granted).count()
}

/// Inserts 6,000 accepted claims, which is more than one page of a scan or one deletion.
async fn insert_many(sql: &Sql, key_prefix: &str, expires_at: u64) {
    sql.query(&format!(
        "INSERT INTO hookgate.claims
             (key, token, lease_until, first_at, expires_at, generation, version, state, group_id, queue, body_sha256)
         SELECT '{key_prefix}' || n, gen_random_uuid(), 0, 0, {expires_at}, 0, 2, 'accepted', 'g', 'q', ''
         FROM generate_series(1, 6000) n"
    ))
    .await;
}

#[tokio::test]
async fn concurrent_claims_share_commits() {
    let (sql, _) = migrated().await;
    let bench = PostgresBench::connect(&sql.url);
    let mut tasks = JoinSet::new();
    for n in 0..200 {
        bench.spawn_claim(&mut tasks, long_lease_request(&format!("t.s.{n}")));
    }
    assert_eq!(count_grants(tasks).await, 200);
    let few_commits_sql = "SELECT count(DISTINCT xmin::text) <= 20 FROM hookgate.claims";
    assert_eq!(sql.query(few_commits_sql).await, "t");
}

#[tokio::test]
async fn each_new_or_released_claim_has_one_owner_among_gateways() {
    let (sql, _) = migrated().await;
    let gateways = [(); 3].map(|()| PostgresBench::connect(&sql.url));
    let mut keys: Vec<_> = (0..100).map(|n| format!("t.s.{n}")).collect();
    for key in &keys[..50] {
        let first_request = long_lease_request(key);
        gateways[0].expect_grant(&first_request).await;
        let store = gateways[0].store();
        let release_result = store
            .release(key, first_request.token, Release::EndLease)
            .await;
        release_result.unwrap();
    }
    let mut tasks = JoinSet::new();
    for gateway in &gateways {
        // Opposite orders would deadlock unless the statement sorts its rows.
        keys.reverse();
        for key in &keys {
            gateway.spawn_claim(&mut tasks, long_lease_request(key));
        }
    }
    assert_eq!(count_grants(tasks).await, keys.len());
}

#[tokio::test]
async fn a_slow_release_completes_after_its_caller_has_given_up() {
    let (sql, _) = migrated().await;
    let bench = PostgresBench::connect(&sql.url);
    let request = long_lease_request("t.s.a");
    bench.expect_grant(&request).await;
    let blocker = Postgres::shared().connect(&sql.name).await.unwrap();
    blocker
        .query("BEGIN; SELECT FROM hookgate.claims FOR UPDATE")
        .await;
    let lock_waiters_sql = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
    tokio::select! {
        result = bench.store.release(&request.key, request.token, Release::Delete) => panic!("{result:?}"),
        () = until(&sql, lock_waiters_sql, "1") => {}
    }
    // A cancellation would be sent in the meantime.
    assert!(bench.lookup(&request.key).await.is_some());
    blocker.query("COMMIT").await;
    until(&sql, "SELECT count(*) FROM hookgate.claims", "0").await;
}

#[tokio::test]
async fn a_claim_record_round_trips_arbitrary_text() {
    let bench = direct().await;
    let text = "\0 \\u0000 '\"{,}\\ ü 😀";
    let mut claim = accepted_claim(bench.now(), ClaimToken::new(), 0, text);
    claim.group = text[1..].to_owned();
    let headers = &mut claim.response.as_mut().unwrap().headers;
    headers.push(("x-text".into(), text.into()));
    let key = r#"t.s.'"{,}\"#;
    bench.settle(key, &claim).await;
    assert_eq!(bench.lookup(key).await, Some(claim));
}

#[tokio::test]
async fn a_gateway_deletes_only_expired_claims() {
    let (sql, _) = migrated().await;
    let bench = PostgresBench::connect(&sql.url);
    insert_many(&sql, "t.s.", bench.now() / 1000 - 7200).await;
    bench.expect_grant(&long_lease_request("t.s.new")).await;
    let remaining_claims_sql = "SELECT count(*), min(key) FROM hookgate.claims";
    until(&sql, remaining_claims_sql, "1|t.s.new").await;
}

#[tokio::test]
async fn a_search_continues_past_the_first_page() {
    let (sql, _) = migrated().await;
    let bench = PostgresBench::connect(&sql.url);
    // These keys sort before every digest.
    insert_many(&sql, "~!", bench.now() / 1000 + 60).await;
    let claim = accepted_claim(bench.now(), ClaimToken::new(), 0, "");
    let id = format!("id~{}", claim.body_sha256);
    let distinct_event = event(&format!("t/s/{id}"));
    bench.insert_record(distinct_event.claim_key(), claim).await;
    assert_eq!(bench.search(&event("t/s/id")).await, [id]);
}

#[tokio::test]
async fn an_inspection_names_a_missing_migration_a_missing_privilege_and_unsafe_settings() {
    let sql = Postgres::shared().database().await.unwrap();
    let role = &sql.name;
    sql.query(&format!(
        "CREATE ROLE {role} LOGIN; ALTER ROLE {role} SET default_transaction_isolation = serializable"
    ))
    .await;
    let bench = PostgresBench::connect(&sql.url.replace("postgres@", &format!("{role}@")));
    let findings = bench.findings().await;
    assert!(
        findings.contains("this release needs 8\nhint: run `"),
        "{findings}"
    );

    PostgresBench::connect(&sql.url)
        .store
        .migrate()
        .await
        .unwrap();
    let grant = |privileges| {
        format!(
            "GRANT USAGE ON SCHEMA hookgate TO {role}; GRANT {privileges} ON ALL TABLES IN SCHEMA hookgate TO {role}"
        )
    };
    sql.query(&grant("SELECT, UPDATE, DELETE")).await;
    let findings = bench.findings().await;
    assert!(findings.contains("lacks INSERT on claims"), "{findings}");
    let result = bench.store.claim(&long_lease_request("t.s.a")).await;
    assert!(matches!(result, Err(StoreError::Refused(_))), "{result:?}");

    sql.query(&grant("INSERT")).await;
    let findings = bench.findings().await;
    assert!(findings.contains("`fsync = off`"), "{findings}");
    bench.expect_grant(&long_lease_request("t.s.a")).await;
}

#[tokio::test]
async fn a_settled_claim_survives_a_failover_to_a_synchronous_standby() {
    // The store must override this setting.
    let primary = Postgres::start("synchronous_commit = off", &[]).unwrap();
    let (sql, _) = migrated_at(&primary).await;
    let standby = primary.standby().unwrap();
    let hosts = format!(":{},127.0.0.1:{}/", primary.port(), standby.port());
    let bench = PostgresBench::connect(&sql.url.replace(&format!(":{}/", primary.port()), &hosts));
    let found = bench.findings().await;
    assert!(found.contains("does not wait for its standbys"), "{found}");

    sql.query("ALTER SYSTEM SET synchronous_standby_names = '*'")
        .await;
    sql.query("SELECT pg_reload_conf()").await;
    until(&sql, "SELECT sync_state FROM pg_stat_replication", "sync").await;
    let found = bench.findings().await;
    assert!(!found.contains("standbys"), "{found}");
    let request = long_lease_request("t.s.a");
    bench.expect_grant(&request).await;
    let claim = accepted_claim(bench.now(), request.token, 0, "first");
    bench.settle(&request.key, &claim).await;

    primary.crash().unwrap();
    let retry = long_lease_request(&request.key);
    let standby_connection = standby.connect(&sql.name).await.unwrap();
    until(
        &standby_connection,
        "SELECT count(*) FROM pg_stat_wal_receiver",
        "0",
    )
    .await;
    assert!(bench.store.claim(&retry).await.is_err());
    assert_eq!(standby_connection.query("SELECT pg_promote()").await, "t");
    assert_eq!(
        bench.claim(&retry).await,
        ClaimResult::Duplicate(Box::new(claim))
    );
}
