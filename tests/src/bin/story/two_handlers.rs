//! Scenario: two handlers process the same event concurrently.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use hookgate_backends::postgres::Sql;
use hookgate_consumer::{DatabaseSettings, Transaction};
use hookgate_tests::wait::Failure;
use serde_json::json;
use tokio::sync::Barrier;
use tokio::time::sleep;

use crate::stage::{Environment, Instance, with_consumer};
use crate::table::{Row, count_with_noun};

pub const ROW: Row<3> = Row {
    title: "Two handlers receive the same event",
    setting: "Each handler checks whether the event was already processed and, if not, adds 100 to a balance 30 ms later. The correct\n\
        approach runs two consumers with `Consumer::run_in`, and each receives the event from a separate gateway. The results\n\
        count the rows in the table of processed events. Error 23505 is PostgreSQL's unique violation.",
    approaches: [
        (
            "naive: SELECT first, no unique key",
            "applied, applied; balance 200; 2 rows",
        ),
        (
            "naive: SELECT first, primary key",
            "applied, error 23505; balance 100; 1 row",
        ),
        (
            "correct: INSERT ON CONFLICT first",
            "applied, skipped; balance 100; 1 row",
        ),
    ],
};

const READ_WRITE_GAP: Duration = Duration::from_millis(30);
const CREATE_WALLET_SQL: &str = "CREATE TABLE wallet AS SELECT 0 AS balance";
const CREDIT_SQL: &str = "UPDATE wallet SET balance = balance + 100";

/// The number of calls to the handler in the correct implementation.
static CALLS: AtomicUsize = AtomicUsize::new(0);

pub async fn run_scenario(stage: &Environment) -> Result<[String; 3], Failure> {
    Ok([
        run_naive(stage, "").await?,
        run_naive(stage, "PRIMARY KEY").await?,
        run_correct(stage).await?,
    ])
}

async fn run_naive(stage: &Environment, key: &str) -> Result<String, Failure> {
    let sql = stage.postgres.database().await?;
    sql.query(&format!(
        "{CREATE_WALLET_SQL}; CREATE TABLE processed (id text {key})"
    ))
    .await;
    // The barrier makes both handlers read before either writes, however slow the machine is.
    let barrier = Barrier::new(2);
    let handler = async || {
        let connection = stage.postgres.connect(&sql.name).await?;
        let processed_row = connection
            .query("BEGIN; SELECT id FROM processed WHERE id = 'paid-1'")
            .await;
        barrier.wait().await;
        if !processed_row.is_empty() {
            return Ok::<_, Failure>("skipped".to_owned());
        }
        sleep(READ_WRITE_GAP).await;
        let write = format!("{CREDIT_SQL}; INSERT INTO processed VALUES ('paid-1'); COMMIT");
        match connection.client.batch_execute(&write).await {
            Ok(()) => Ok("applied".to_owned()),
            Err(error) => match error.code() {
                Some(state) => Ok(format!("error {}", state.code())),
                None => Err(error.into()),
            },
        }
    };
    let mut outcomes: [_; 2] = tokio::try_join!(handler(), handler())?.into();
    outcomes.sort();
    describe_result(&sql, &outcomes.join(", "), "processed").await
}

async fn run_correct(stage: &Environment) -> Result<String, Failure> {
    let sql = stage.postgres.database().await?;
    sql.query(CREATE_WALLET_SQL).await;
    let database = DatabaseSettings::from_url(&sql.url)?;
    database.migrate().await?;
    let consume = async |site: &Instance| {
        site.send(&json!({"id": "paid-1", "key": "ann"})).await?;
        let consumer = site.consumer().run_in_until(
            database.clone(),
            |_, transaction| Box::pin(credit(transaction)),
            std::future::pending(),
        );
        with_consumer(async { Ok(consumer.await?) }, site.until_drained()).await
    };
    let first_site = stage.site("handler-1").await?;
    let second_site = stage.site("handler-2").await?;
    tokio::try_join!(consume(&first_site), consume(&second_site))?;

    let table = "hookgate.processed_events";
    let skip_count = sql
        .query(&format!("SELECT coalesce(sum(repeats), 0) FROM {table}"))
        .await;
    let outcomes = [
        ["applied"].repeat(CALLS.load(Relaxed)),
        ["skipped"].repeat(skip_count.parse()?),
    ];
    describe_result(&sql, &outcomes.concat().join(", "), table).await
}

/// Credits the wallet, but first waits until the other consumer is blocked on this transaction. That proves that both
/// consumers are processing the event concurrently.
async fn credit(transaction: &Transaction<'_>) -> Result<(), hookgate_consumer::Failure> {
    CALLS.fetch_add(1, Relaxed);
    let waiters_query = "SELECT FROM pg_locks WHERE locktype = 'transactionid' AND NOT granted";
    while transaction.query(waiters_query, &[]).await?.is_empty() && CALLS.load(Relaxed) < 2 {
        sleep(READ_WRITE_GAP).await;
    }
    sleep(READ_WRITE_GAP).await;
    Ok(transaction.batch_execute(CREDIT_SQL).await?)
}

async fn describe_result(sql: &Sql, ends: &str, table: &str) -> Result<String, Failure> {
    let balance = sql.query("SELECT balance FROM wallet").await;
    let rows = sql.query(&format!("SELECT count(*) FROM {table}")).await;
    Ok(format!(
        "{ends}; balance {balance}; {}",
        count_with_noun(rows.parse()?, "row")
    ))
}
