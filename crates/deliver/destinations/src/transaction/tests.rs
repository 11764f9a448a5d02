use hookgate_policy::breaker::{Breaker, Limits};
use hookgate_policy::destination::Destination;
use hookgate_policy::event::Event;
use hookgate_policy::testing::sample;
use hookgate_postgres_client::testing::{migrated, until};

use super::*;

const STATE_SQL: &str =
    "SELECT balance, (SELECT count(*) FROM hookgate.processed_events) FROM wallet";

/// Credits 100, then succeeds or fails in the way that the event's id selects.
async fn credit(event: Webhook, transaction: &Transaction<'_>) -> Result<(), Failure> {
    let credit_sql = "UPDATE wallet SET balance = balance + $1";
    transaction.execute(credit_sql, &[&100]).await?;
    match &*event.id {
        "refuses" => return Err(Failure::Permanent("no".into())),
        "defers" => return Err(Failure::transient("later")),
        "panics" => panic!("no"),
        "hangs" => std::future::pending().await,
        "fails" => transaction.batch_execute("SELECT 1 / 0").await?,
        "mistypes" => drop(transaction.execute(credit_sql, &[&"text"]).await?),
        "swallows" => drop(transaction.batch_execute("SELECT 1 / 0").await),
        "rolls back" => transaction.batch_execute("ROLLBACK").await?,
        _ => {}
    }
    Ok(())
}

fn wallet_destination(database: DatabaseSettings, seconds: u64) -> Destination<impl Deliver> {
    let time_limit = Duration::from_secs(seconds);
    Destination {
        call: InTransaction::new(
            "wallet",
            database,
            time_limit,
            None,
            |event, transaction| Box::pin(credit(event, transaction)),
        ),
        breaker: Breaker::new(Limits::default()),
    }
}

async fn attempt(to: &Destination<impl Deliver>, id: &str) -> Result<(), Failure> {
    let message = sample("a", id, 1).whole();
    let turn = to
        .turn(hookgate_policy::retries::Retries::new(&to.breaker, false).probe_order("acme", "a"))
        .await;
    let outcome = to
        .attempt(
            &Event::read(&message).unwrap(),
            turn,
            &mut hookgate_policy::outcome::ResponseCapture::default(),
        )
        .await;
    outcome.map_err(|failed| failed.failure)
}

#[tokio::test]
async fn only_one_of_two_concurrent_handlers_applies_an_event() {
    let (sql, database) = migrated().await;
    sql.query("CREATE TABLE wallet AS SELECT 0 balance").await;
    sql.query("BEGIN; LOCK wallet").await;
    let destination = wallet_destination(database, 30);
    let wait_until_both_block = async {
        let lock_waiters_sql = "SELECT pg_stat_clear_snapshot();
            SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
        until(&sql, lock_waiters_sql, "\n2").await;
        sql.query("COMMIT").await;
    };
    let result = tokio::join!(
        attempt(&destination, "e1"),
        attempt(&destination, "e1"),
        wait_until_both_block
    );
    assert_eq!(result, (Ok(()), Ok(()), ()));
    assert_eq!(sql.query(STATE_SQL).await, "100|1");
}

#[tokio::test]
async fn a_failed_handler_rolls_back_and_leaves_connections_usable() {
    let (sql, mut database) = migrated().await;
    sql.query("CREATE TABLE wallet AS SELECT 0 balance").await;
    database.max_connections = 1;
    let destination = wallet_destination(database, 3);
    let cases = [
        ("refuses", "Permanent(\"no"),
        ("panics", "Permanent(\"the handler panicked"),
        (
            "hangs",
            "Transient { reason: \"the transaction did not finish within 3s",
        ),
        ("fails", "Permanent(\"division by zero (SQLSTATE 22012)"),
        ("mistypes", "Permanent(\"error serializing parameter 0"),
        (
            "swallows",
            "Permanent(\"the handler ignored a statement that failed",
        ),
        (
            "rolls back",
            "Permanent(\"the handler rolled the transaction back",
        ),
    ];
    for (good, (id, expected)) in (1..).zip(cases) {
        let message = format!("{:?}", attempt(&destination, id).await.unwrap_err());
        assert!(message.starts_with(expected), "{id}: {message}");
        attempt(&destination, &format!("after it {id}"))
            .await
            .unwrap();
        assert_eq!(
            sql.query(STATE_SQL).await,
            format!("{good}00|{good}"),
            "{id}"
        );
    }
}

#[tokio::test]
async fn a_worker_that_is_frozen_in_its_transaction_loses_its_locks() {
    let (sql, database) = migrated().await;
    sql.query("CREATE TABLE wallet AS SELECT 0 balance").await;
    let frozen_worker = wallet_destination(database.clone(), 3);
    let other_worker = wallet_destination(database, 30);
    let mut hanging_attempt = Box::pin(attempt(&frozen_worker, "hangs"));
    let has_written = "SELECT count(*) FROM pg_stat_activity
        WHERE datname = current_database() AND state = 'idle in transaction' AND backend_xid IS NOT NULL
            AND query LIKE 'UPDATE%' AND pid IN (SELECT pid FROM pg_locks WHERE relation = 'wallet'::regclass)";
    tokio::select! {
        ended = &mut hanging_attempt => panic!("{ended:?}"),
        () = until(&sql, has_written, "1") => {}
    }
    // The frozen attempt is no longer polled, so its client-side timeout cannot release the lock.
    attempt(&other_worker, "e1").await.unwrap();
    assert_eq!(sql.query(STATE_SQL).await, "100|1");
}

#[tokio::test]
async fn a_handlers_own_transient_failure_closes_no_connection() {
    let (sql, database) = migrated().await;
    sql.query("CREATE TABLE wallet AS SELECT 0 balance").await;
    let other_pids_query = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'
        AND pid <> pg_backend_pid()";
    let destination = wallet_destination(database, 30);
    attempt(&destination, "e1").await.unwrap();
    let pids_before = sql.query(other_pids_query).await;
    assert_eq!(
        attempt(&destination, "defers").await,
        Err(Failure::transient("later"))
    );
    attempt(&destination, "e2").await.unwrap();
    assert_eq!(sql.query(other_pids_query).await, pids_before);
    assert_eq!(sql.query(STATE_SQL).await, "200|2");
}

#[tokio::test]
async fn a_guarded_handler_is_called_only_for_the_next_sequence_number() {
    let (sql, database) = migrated().await;
    sql.query("CREATE TABLE wallet AS SELECT 0 balance").await;
    let destination = InTransaction::new(
        "wallet",
        database,
        Duration::from_secs(30),
        Some(0),
        |event, transaction| Box::pin(credit(event, transaction)),
    );
    assert!(destination.guards_sequence());
    for (id, sequence, expected, state) in [
        ("e1", "1", "Err(OutOfOrder", "0|0"),
        ("refuses", "0", "Err(Permanent", "0|0"),
        ("e0", "0", "Ok", "100|1"),
        ("e0", "0", "Ok", "100|1"),
        ("other", "0", "Err(OutOfOrder", "100|1"),
        ("e1", "1", "Ok", "200|2"),
    ] {
        let message = hookgate_policy::testing::numbered(id, sequence, 1).whole();
        let result = format!(
            "{:?}",
            destination.deliver(&Event::read(&message).unwrap()).await
        );
        assert!(result.starts_with(expected), "{id}: {result}");
        assert_eq!(sql.query(STATE_SQL).await, state, "{id}");
    }
}
