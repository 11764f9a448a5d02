//! Tests the pool that the stores share: its limits, new hosts and passwords, and commits that no standby has.

use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::pin::pin;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use hookgate_backends::postgres::Sql;
use hookgate_sql::postgres::PostgresConnection;

use super::*;
use crate::connector::Connector;
use crate::session::Session;
use crate::testing::until;

/// Returns settings that share a pool with those for the same test database.
fn named(sql: &Sql, url: &str) -> DatabaseSettings {
    let mut settings = DatabaseSettings::from_url(url).unwrap();
    settings.name = Some(sql.name.clone());
    settings
}

fn store(settings: &DatabaseSettings, purpose: Purpose) -> Database {
    Database::for_store(settings.clone(), purpose)
}

async fn select(database: &Database, expression: &str) -> Result<String, Failure> {
    let session = Session::open(database).await?;
    let rows = session
        .rows(&format!("SELECT ({expression})::text"), &[])
        .await?;
    session.close(rows[0].get(0))
}

#[tokio::test]
async fn all_stores_stay_within_one_budget_of_which_the_history_cannot_take_all() {
    let (sql, _) = migrated().await;
    let settings = named(&sql, &sql.url);
    let history = settings.clone().for_store(Purpose::History);
    let busy_history = join_all((0..3).map(|_| history())).await;
    assert!(busy_history.iter().all(Result::is_ok) && history().now_or_never().is_none());

    let stores = [
        Purpose::Ingest,
        Purpose::Delivery,
        Purpose::Other,
        Purpose::Payloads,
    ]
    .map(|purpose| store(&settings, purpose));
    let burst = stores
        .iter()
        .cycle()
        .take(200)
        .map(|store| select(store, "pg_backend_pid()"));
    let backends: std::collections::BTreeSet<_> = join_all(burst)
        .await
        .into_iter()
        .map(Result::unwrap)
        .collect();
    assert!(backends.len() <= 4, "{backends:?}");

    let _busy_control = [
        stores[2].connection().await.unwrap(),
        stores[2].connection().await.unwrap(),
    ];
    let _reserved = [
        stores[0].connection().await.unwrap(),
        stores[1].connection().await.unwrap(),
    ];
    let count = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'hookgate%'";
    until(&sql, count, "7").await;
}

/// Returns a store whose role may have only `limit` connections.
async fn store_with_server_limit(limit: usize) -> Database {
    let (sql, _) = migrated().await;
    let role = &sql.name;
    sql.query(&format!(
        "CREATE ROLE {role} LOGIN CONNECTION LIMIT {limit} IN ROLE pg_read_all_data"
    ))
    .await;
    store(
        &named(&sql, &sql.url.replace("postgres@", &format!("{role}@"))),
        Purpose::Ingest,
    )
}

#[tokio::test]
async fn at_the_servers_limit_callers_share_the_open_connections() {
    let database = store_with_server_limit(2).await;
    select(&database, "1").await.unwrap();
    for result in join_all((0..20).map(|_| select(&database, "pg_sleep(0.005)"))).await {
        result.unwrap();
    }
}

#[tokio::test]
async fn at_the_servers_limit_a_returned_connection_goes_to_the_first_live_caller() {
    let database = store_with_server_limit(1).await;
    let only_connection = database.connection().await.unwrap();
    let is_served_at_once = || database.connection().now_or_never().is_some();
    assert!(!is_served_at_once());
    let mut first_in_line = pin!(database.connection());
    assert!(first_in_line.as_mut().now_or_never().is_none());

    only_connection.put_back();
    assert!(!is_served_at_once());
    first_in_line.await.unwrap();
}

#[tokio::test]
async fn the_last_good_host_is_tried_first() {
    let (sql, _) = migrated().await;
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    silent.set_nonblocking(true).unwrap();
    let url = sql
        .url
        .replace('@', &format!("@{},", silent.local_addr().unwrap()))
        + "?connect_timeout=2";
    let database = Database::new(DatabaseSettings::from_url(&url).unwrap());
    for _ in 0..3 {
        // Dropping the connection closes it.
        drop(database.connection().await.unwrap());
    }
    assert_eq!(silent.incoming().map_while(Result::ok).count(), 1);
}

#[tokio::test]
async fn each_address_of_a_name_has_its_own_timeout() {
    let port = Postgres::shared().port();
    let [silent, primary] = [2, 1].map(|n| IpAddr::from(Ipv4Addr::new(127, 0, 0, n)));
    let _listener = TcpListener::bind((silent, port)).unwrap();
    let url = format!("postgres://postgres@localhost:{port}/postgres?connect_timeout=2");
    let connector = Connector::new(DatabaseSettings::from_url(&url).unwrap(), None);
    let addresses = [Some(silent), Some(primary)];
    let connected = connector
        .connect_to_any(&connector.settings.hosts[0], &addresses)
        .await;
    assert_eq!(connected.map(|(address, _)| address), Ok(Some(primary)));
}

#[tokio::test]
async fn a_new_password_keeps_the_open_connections_and_a_new_url_to_the_same_data_replaces_them() {
    let [(sql, _), (other, _)] = [migrated().await, migrated().await];
    let first = named(&sql, &sql.url);
    let database = store(&first, Purpose::Ingest);
    let apply = async |url: &str| {
        let settings = named(&sql, url);
        tokio::task::spawn_blocking(move || settings.apply_to_stores())
            .await
            .unwrap()
    };
    let backend = select(&database, "pg_backend_pid()").await.unwrap();
    assert_eq!(apply(&sql.url).await, Ok(false));
    assert_eq!(apply(&sql.url.replace('@', ":new@")).await, Ok(true));
    for (url, expected) in [
        (&other.url, "does not lead to the tables"),
        (&format!("{}typo", sql.url), "does not exist"),
    ] {
        let message = apply(url).await.unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
        let database = store(&named(&sql, url), Purpose::Other);
        assert_eq!(
            select(&database, "pg_backend_pid()").await.as_ref(),
            Ok(&backend)
        );
    }

    assert_eq!(
        apply(&format!("{}?application_name=moved", sql.url)).await,
        Ok(true)
    );
    for database in [database, store(&first, Purpose::Delivery)] {
        assert_eq!(
            select(&database, "current_setting('application_name')")
                .await
                .unwrap(),
            "moved"
        );
    }
}

#[tokio::test]
async fn one_stores_failing_statement_closes_no_connection() {
    let (sql, mut settings) = migrated().await;
    (settings.name, settings.max_connections) = (Some(sql.name.clone()), 1);
    let ingest = store(&settings, Purpose::Ingest);
    let backend = select(&ingest, "pg_backend_pid()").await.unwrap();
    let parking = store(&settings, Purpose::Delivery);
    let session = Session::begin(&parking).await.unwrap();
    session.rows("SELECT FROM missing", &[]).await.unwrap_err();
    drop(session);
    assert_eq!(select(&ingest, "pg_backend_pid()").await, Ok(backend));
}

#[tokio::test]
async fn after_a_failing_statement_the_open_connections_check_the_schema_again() {
    let (sql, mut settings) = migrated().await;
    for size in [1, 3] {
        settings.migrate().await.unwrap();
        settings.max_connections = size;
        let database = Database::new(settings.clone());
        for session in join_all((0..size).map(|_| Session::open(&database))).await {
            session.unwrap().close(()).unwrap();
        }
        sql.query("DROP SCHEMA hookgate CASCADE").await;
        let count = "SELECT count(*) FROM {schema}.parked_keys";
        select(&database, count).await.unwrap_err();
        let error = select(&database, count).await.unwrap_err().to_string();
        assert!(error.contains("is at version 0,"), "{size}: {error}");
    }
}

#[tokio::test]
async fn a_commit_whose_wait_for_the_standby_was_cancelled_is_not_a_success() {
    let server = Postgres::start("client_min_messages = error", &[]).unwrap();
    let (sql, settings) = migrated_at(&server).await;
    sql.query("CREATE TABLE written (n int)").await;
    let require_standby = async |name: &str| {
        sql.query(&format!(
            "ALTER SYSTEM SET synchronous_standby_names = '{name}'"
        ))
        .await;
        sql.query("SELECT pg_reload_conf()").await;
    };
    require_standby("absent").await;
    // Commits wait only once the checkpointer has read the setting.
    until(&sql, "SHOW synchronous_standby_names", "absent").await;
    sql.query("CHECKPOINT").await;
    let cancel = || {
        until(
            &sql,
            "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'",
            "t",
        )
    };

    let connect = settings.clone().for_store(Purpose::Other);
    let blocking_commit = tokio::task::spawn_blocking(move || {
        let connection = PostgresConnection::new(&connect, Duration::from_mins(1));
        connection.begin("INSERT INTO written VALUES (1)").unwrap();
        connection.commit()
    });
    cancel().await;
    blocking_commit.await.unwrap().unwrap_err();

    let database = store(&settings, Purpose::Delivery);
    let session = Session::begin(&database).await.unwrap();
    session
        .rows("INSERT INTO written VALUES (2)", &[])
        .await
        .unwrap();
    tokio::join!(session.commit(()), cancel()).0.unwrap_err();
    // Both rows are visible, but a store must not rely on them yet.
    assert_eq!(sql.query("SELECT count(*) FROM written").await, "2");
    let count = || select(&database, "SELECT count(*) FROM written");
    tokio::join!(count(), cancel()).0.unwrap_err();
    require_standby("").await;
    assert_eq!(count().await.unwrap(), "2");
}

#[tokio::test]
async fn a_missing_right_to_call_a_function_is_named_with_its_grant() {
    let (sql, _) = migrated().await;
    let role = &sql.name;
    sql.query(&format!(
        "CREATE ROLE {role} LOGIN IN ROLE pg_read_all_data; REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA hookgate FROM PUBLIC"
    ))
    .await;
    let database = Database::new(
        DatabaseSettings::from_url(&sql.url.replace("postgres@", &format!("{role}@"))).unwrap(),
    );
    let message = database
        .check(&[], &["queue_s%"])
        .await
        .unwrap_err()
        .to_string();
    let (problem, grant) = message.split_once("\nhint: ").unwrap();
    assert_eq!(
        problem,
        format!("the role {role} lacks EXECUTE on queue_send, queue_state")
    );
    sql.query(grant).await;
    database.check(&[], &["%"]).await.unwrap();
}
