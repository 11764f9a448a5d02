//! Scenario: one write is read back in four ways while the replica lags by 2 s.

use std::time::{Duration, Instant};

use deadpool_postgres::tokio_postgres::NoTls;
use deadpool_postgres::{Manager, Pool};
use hookgate_backends::postgres::Postgres;
use hookgate_freshness::{Replicas, Settings, Token};
use hookgate_tests::wait::{Failure, until};

use crate::stage::SECRET;
use crate::table::Row;

pub const ROW: Row<4> = Row {
    title: "Reading from a lagging replica",
    setting: "A user changes their name and then reads it four times in a row. The replica applies each commit 2 s late. A token\n\
        records a position in the primary's write-ahead log. A read with a token waits for the replica to reach that position,\n\
        and uses the primary if the wait times out.",
    approaches: [
        (
            "naive: read without a token",
            "the old name, from the replica",
        ),
        (
            "naive: token inside the transaction",
            "the old name, from the replica (10 ms)",
        ),
        (
            "correct: token after COMMIT, wait 200 ms",
            "the new name, from the primary (213 ms)",
        ),
        (
            "correct: token after COMMIT, wait 3 s",
            "the new name, from the replica (1790 ms)",
        ),
    ],
};

pub async fn run_scenario() -> Result<[String; 4], Failure> {
    // The standby inherits these settings. Autovacuum is off because its commits would also delay the replica.
    let primary = Postgres::start("recovery_min_apply_delay = 2s\nautovacuum = off", &[])?;
    let users = "CREATE TABLE users AS SELECT 'the old name' AS name";
    primary.connect("postgres").await?.query(users).await;
    let replica = primary.standby()?;
    let short_wait = replicas(&primary, &replica, Duration::from_millis(200)).await?;
    let long_wait = replicas(&primary, &replica, Duration::from_secs(3)).await?;

    // `token` returns an error inside the writing transaction, so the premature token is taken on a second connection.
    let mut writer = short_wait.primary().get().await?;
    let mut other_connection = short_wait.primary().get().await?;
    writer
        .batch_execute("BEGIN; UPDATE users SET name = 'the new name'")
        .await?;
    let early_token = short_wait.token(&mut other_connection).await?;
    writer.batch_execute("COMMIT").await?;
    let correct_token = short_wait.token(&mut writer).await?;
    Ok([
        read(&short_wait, None).await?,
        read(&long_wait, Some(early_token)).await?,
        read(&short_wait, Some(correct_token)).await?,
        read(&long_wait, Some(correct_token)).await?,
    ])
}

/// Starts polling the servers and waits until the replica serves reads.
async fn replicas(
    primary: &Postgres,
    replica: &Postgres,
    max_wait: Duration,
) -> Result<Replicas<Pool>, Failure> {
    let pool = |server: &Postgres| -> Result<Pool, Failure> {
        let manager = Manager::new(server.url("postgres").parse()?, NoTls);
        Ok(Pool::builder(manager).build()?)
    };
    let mut settings = Settings::default();
    // Use a long poll timeout, so that a busy machine is not mistaken for an unresponsive server.
    (settings.max_wait, settings.poll_timeout) = (max_wait, Duration::from_secs(10));
    let pools = [("replica", pool(replica)?)];
    let replicas = Replicas::start(pool(primary)?, pools, SECRET, settings).await?;
    until("the replica to serve reads", async || {
        Ok(replicas
            .status()
            .iter()
            .all(|server| server.trouble.is_none()))
    })
    .await?;
    Ok(replicas)
}

async fn read(replicas: &Replicas<Pool>, token: Option<Token>) -> Result<String, Failure> {
    let started = Instant::now();
    let route = replicas.read(token).await?;
    let client = route.pool().get().await?;
    let row = client.query_one("SELECT name FROM users", &[]).await?;
    let name: &str = row.try_get(0)?;
    let server = route.server();
    Ok(format!(
        "{name}, from the {server} ({} ms)",
        started.elapsed().as_millis()
    ))
}
