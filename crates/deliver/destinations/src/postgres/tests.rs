use futures_util::future::join_all;
use hookgate_backends::postgres::{Postgres as Server, Sql};
use hookgate_policy::backoff::Backoff;
use hookgate_policy::breaker;
use hookgate_policy::breaker::Breaker;
use hookgate_policy::destination::Destination;
use hookgate_policy::event::Event;
use hookgate_policy::retries::{NextStep, Retries};
use hookgate_policy::testing::sample;
use hookgate_postgres_client::function_name;
use hookgate_postgres_client::testing::{migrated, migrated_at, until};

use super::*;

const ROW_COUNTS_SQL: &str = "SELECT (SELECT count(*) FROM hookgate.processed_events), count(*) FROM hookgate.webhook_events";

/// Returns the settings of a destination that inserts into the inbox table.
fn inbox_settings(database: DatabaseSettings) -> PostgresSettings {
    PostgresSettings {
        name: "shop".into(),
        database,
        function: None,
        inbox: true,
        first_sequence: None,
        timeout: Duration::from_secs(30),
        max_concurrent: 32,
        max_per_second: 0,
    }
}

/// Creates a function whose body is `statements`, and returns the settings of an inbox destination that also calls it.
async fn settings_with_function(
    sql: &Sql,
    database: DatabaseSettings,
    statements: &str,
) -> PostgresSettings {
    sql.query(&format!(
        "CREATE OR REPLACE FUNCTION effect(event hookgate.webhook_events) RETURNS void LANGUAGE plpgsql
         AS $$ BEGIN {statements}; END $$"
    ))
    .await;
    PostgresSettings {
        function: function_name("effect").ok(),
        ..inbox_settings(database)
    }
}

async fn deliver(to: &Postgres, event: Event) -> Result<(), Failure> {
    to.deliver(&Event::read(&event.whole()).unwrap()).await
}

#[tokio::test]
async fn the_inbox_stores_an_event_unchanged_and_once_per_destination() {
    let (sql, database) = migrated().await;
    let unusual_id = r#""id":"a\u0000b\\u0000'","generation""#;
    let mut event = sample("ann", "e1", 1)
        .with("identity", "base64")
        .with("\"generation\"", unusual_id);
    event.body = "AP8n".into();
    for name in ["shop", "shop", "audit"] {
        let name = name.into();
        let destination = Postgres::new(PostgresSettings {
            name,
            ..inbox_settings(database.clone())
        });
        deliver(&destination, event.clone()).await.unwrap();
    }
    let rows = "SELECT position, destination, effect, key, tenant, source, id, type, extract(epoch FROM time)::int,
        subject IS NULL, context->>'id', body FROM hookgate.webhook_events ORDER BY 1";
    let common_columns =
        "effect of e1|ann|acme|orders|e1|hmac.paid|1700000000|t|a\u{fffd}b\\u0000'|\\x00ff27";
    assert_eq!(
        sql.query(rows).await,
        format!("1|shop|{common_columns}\n2|audit|{common_columns}")
    );
}

#[tokio::test]
async fn concurrent_attempts_apply_an_event_once_without_errors_or_exceeding_the_pool() {
    let (sql, mut database) = migrated().await;
    database.max_connections = 3;
    sql.query("CREATE TABLE wallet AS SELECT 0 balance").await;
    let slow_function_body = "PERFORM pg_sleep(0.2); UPDATE wallet SET balance = balance + 100";
    let destination =
        Postgres::new(settings_with_function(&sql, database, slow_function_body).await);
    let result = join_all((0..20).map(|_| deliver(&destination, sample("a", "e1", 1)))).await;
    assert_eq!(result, vec![Ok(()); 20]);
    let state_query = "SELECT balance, repeats, (
            SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'hookgate-worker'
        ) FROM wallet, hookgate.processed_events";
    until(&sql, state_query, "100|19|3").await;
}

#[tokio::test]
async fn each_error_is_classified_and_rolls_back() {
    let (sql, database) = migrated().await;
    sql.query("CREATE TABLE late (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
        .await;
    for (statements, kind, code) in [
        ("RAISE 'no'", "Permanent", "P0001"),
        (
            "PERFORM convert_from(event.body, 'UTF8')::jsonb",
            "Permanent",
            "22P02",
        ),
        ("INSERT INTO late VALUES (1), (1)", "Permanent", "23505"),
        ("RAISE SQLSTATE '25P04'", "Transient", "25P04"),
        ("RAISE statement_completion_unknown", "Transient", "40003"),
        ("EXECUTE 'EXECUTE lost'", "Unavailable", "26000"),
        ("RAISE deadlock_detected", "Conflict", "40P01"),
        ("RAISE lock_not_available", "Conflict", "55P03"),
        (
            "PERFORM pg_cancel_backend(pg_backend_pid()), pg_sleep(9)",
            "Transient",
            "57014",
        ),
        ("DELETE FROM not_deployed_yet", "Unavailable", "42P01"),
        (
            "PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(9)",
            "Unavailable",
            "57P01",
        ),
    ] {
        let destination =
            Postgres::new(settings_with_function(&sql, database.clone(), statements).await);
        let message = format!(
            "{:?}",
            deliver(&destination, sample("a", "e1", 1))
                .await
                .unwrap_err()
        );
        assert!(
            message.starts_with(kind) && message.contains(code),
            "{statements}: {message}"
        );
        assert_eq!(sql.query(ROW_COUNTS_SQL).await, "0|0", "{statements}");
    }
}

#[tokio::test]
async fn a_slow_statement_is_cancelled_directly_or_by_the_role_timeout_behind_a_pooler() {
    let (sql, direct) = migrated().await;
    let pooler = Server::shared().pooler().unwrap();
    let pooled_database = DatabaseSettings::from_url(&pooler.url(&sql.name)).unwrap();
    for (database, limit) in [(direct, "0"), (pooled_database, "3s")] {
        sql.query(&format!(
            "ALTER ROLE postgres IN DATABASE {} SET statement_timeout = '{limit}'",
            sql.name
        ))
        .await;
        let destination = Postgres::new(PostgresSettings {
            timeout: Duration::from_secs(1),
            ..settings_with_function(&sql, database, "PERFORM pg_sleep(600)").await
        });
        let timeout_error = Failure::transient("the transaction did not finish within 1s");
        assert_eq!(
            deliver(&destination, sample("a", "e1", 1)).await,
            Err(timeout_error)
        );
        let sleeping_query = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
        until(&sql, sleeping_query, "0").await;
        assert_eq!(sql.query(ROW_COUNTS_SQL).await, "0|0");
    }
}

#[tokio::test]
async fn a_delivery_succeeds_only_after_its_commit_is_fully_durable() {
    let server = Server::start(
        "synchronous_commit = off\nsynchronous_standby_names = '*'",
        &[],
    )
    .unwrap();
    let (sql, database) = migrated_at(&server).await;
    let short_timeout = Postgres::new(PostgresSettings {
        timeout: Duration::from_secs(1),
        ..inbox_settings(database.clone())
    });
    assert!(deliver(&short_timeout, sample("a", "e1", 1)).await.is_err());
    // The wait for the standby was cancelled, so the row is committed only on the primary.
    until(&sql, ROW_COUNTS_SQL, "1|1").await;
    assert!(deliver(&short_timeout, sample("a", "e1", 1)).await.is_err());
    let _standby = server.standby().unwrap();
    deliver(
        &Postgres::new(inbox_settings(database)),
        sample("a", "e1", 1),
    )
    .await
    .unwrap();
    assert_eq!(sql.query(ROW_COUNTS_SQL).await, "1|1");
}

#[tokio::test]
async fn the_documented_query_returns_the_events_of_each_key_in_order() {
    let page = include_str!("../../../../../docs/guides/postgres.md");
    let delete_query = page
        .split("```")
        .find_map(|block| block.strip_prefix("sql\nDELETE"));
    let delete_query = format!("BEGIN; DELETE{}", delete_query.unwrap().replace('*', "id"));
    let (one, database) = migrated().await;
    let destination = Postgres::new(inbox_settings(database));
    for id in ["a1", "a2", "b1"] {
        deliver(&destination, sample(&id[..1], id, 1))
            .await
            .unwrap();
    }
    let other_connection = Server::shared().connect(&one.name).await.unwrap();
    assert_eq!(one.query(&delete_query).await, "a1");
    assert_eq!(
        other_connection
            .query(&format!("{delete_query} COMMIT"))
            .await,
        "b1"
    );
    assert_eq!(
        other_connection
            .query(&format!("{delete_query} COMMIT"))
            .await,
        ""
    );
    one.query("ROLLBACK").await;
    for id in ["a1", "a2", ""] {
        assert_eq!(
            other_connection
                .query(&format!("{delete_query} COMMIT"))
                .await,
            id
        );
    }
}

/// During a failover, late successes of other events can keep the circuit closed while one event cannot connect.
#[tokio::test]
async fn a_failure_to_connect_uses_up_no_attempts_while_the_circuit_is_closed() {
    let closed_socket = tokio::net::TcpSocket::new_v4().unwrap();
    closed_socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let url = format!("postgres://{}/shop", closed_socket.local_addr().unwrap());
    let destination = Destination {
        call: Postgres::new(inbox_settings(DatabaseSettings::from_url(&url).unwrap())),
        breaker: Breaker::new(breaker::Limits::default()),
    };
    let message = sample("ann", "e1", 1).whole();
    let backoff = Backoff::default();
    let event = Event::read(&message).unwrap();
    let mut retries = Retries::new(&destination.breaker, false);
    for _ in 0..=backoff.attempts {
        let failed_attempt = destination.call.try_deliver(&event).await.unwrap_err();
        let next_step = retries.record(&failed_attempt, &destination, &backoff);
        assert!(matches!(next_step, NextStep::Retry(_)), "{next_step:?}");
    }
}

const TRANSACTION_COUNT_SQL: &str =
    "SELECT count(*), count(DISTINCT xmin::text) FROM hookgate.webhook_events";

/// Delivers the events concurrently, and returns for each whether it was a repeat.
async fn deliver_all(to: &Postgres, events: &[Event]) -> Vec<Result<bool, Failure>> {
    let deliver_one = async |event: &Event| {
        let message = event.whole();
        let mut response = ResponseCapture::default();
        let event = Event::read(&message).unwrap();
        let result = to.try_deliver_capturing(&event, &mut response).await;
        result
            .map(|()| response.is_repeat)
            .map_err(|failed| failed.failure)
    };
    join_all(events.iter().map(deliver_one)).await
}

fn events(ids: &str) -> Vec<Event> {
    ids.split(' ').map(|id| sample(id, id, 1)).collect()
}

#[tokio::test]
async fn batched_events_share_a_transaction_and_get_the_same_rows_as_unbatched_ones() {
    let (sql, database) = migrated().await;
    let destination = Postgres::new(inbox_settings(database));
    let mut events = events("a b NULL b");
    events[2].message.group_id = "{'\",\\}".into();
    for name in ["ce-subject", "content-type", "traceparent"] {
        events[2]
            .message
            .attributes
            .push((name.into(), name.into()));
    }
    deliver(&destination, events[0].clone()).await.unwrap();
    assert_eq!(
        deliver_all(&destination, &events).await,
        [true, false, false, true].map(Ok)
    );
    assert_eq!(sql.query(TRANSACTION_COUNT_SQL).await, "3|2");

    let rows = "SELECT to_jsonb(e) - 'position' FROM hookgate.webhook_events e ORDER BY position";
    let batched_rows = sql.query(rows).await;
    sql.query("TRUNCATE hookgate.processed_events, hookgate.webhook_events")
        .await;
    for event in events {
        deliver(&destination, event).await.unwrap();
    }
    assert_eq!(sql.query(rows).await, batched_rows);
}

#[tokio::test]
async fn a_rejected_event_fails_no_other_event_of_its_batch() {
    let (sql, database) = migrated().await;
    sql.query("ALTER TABLE hookgate.webhook_events ADD CHECK (id <> 'b')")
        .await;
    let results = deliver_all(&Postgres::new(inbox_settings(database)), &events("a b c")).await;
    assert!(
        matches!(
            results[..],
            [Ok(false), Err(Failure::Permanent(_)), Ok(false)]
        ),
        "{results:?}"
    );
    assert_eq!(sql.query(ROW_COUNTS_SQL).await, "2|2");
}

#[tokio::test]
async fn a_function_or_a_trigger_has_a_transaction_for_each_event() {
    let (sql, database) = migrated().await;
    let destination = Postgres::new(settings_with_function(&sql, database.clone(), "NULL").await);
    assert_eq!(
        deliver_all(&destination, &events("a b")).await,
        [Ok(false), Ok(false)]
    );
    sql.query(
        "CREATE FUNCTION wake() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$;
         CREATE TRIGGER wake AFTER INSERT ON hookgate.webhook_events EXECUTE FUNCTION wake()",
    )
    .await;
    let destination = Postgres::new(inbox_settings(database));
    assert_eq!(
        deliver_all(&destination, &events("c d")).await,
        [Ok(false), Ok(false)]
    );
    assert_eq!(sql.query(TRANSACTION_COUNT_SQL).await, "4|4");
}

#[tokio::test]
async fn no_event_of_a_batch_is_done_before_the_commit_is_durable() {
    let server = Server::start(
        "synchronous_commit = off\nsynchronous_standby_names = '*'",
        &[],
    )
    .unwrap();
    let (sql, database) = migrated_at(&server).await;
    let destination = Postgres::new(PostgresSettings {
        timeout: Duration::from_secs(1),
        ..inbox_settings(database)
    });
    let timeout_error = Err(Failure::transient(
        "the transaction did not finish within 1s",
    ));
    assert_eq!(
        deliver_all(&destination, &events("a b")).await,
        [timeout_error.clone(), timeout_error]
    );
    until(&sql, TRANSACTION_COUNT_SQL, "2|1").await;
}
