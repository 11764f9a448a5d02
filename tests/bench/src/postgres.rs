//! Measures how many events per second the worker delivers to PostgreSQL, each as one inbox row, compared with
//! `pgbench` inserting only that row.
//!
//! Both use 10 connections to one server with default settings, and run in alternating rounds on empty tables.

use std::process::Command;
use std::time::{Duration, Instant};

use hookgate_backends::postgres::{Postgres, Sql, program};
use hookgate_consumer::DatabaseSettings;
use tokio::time::{sleep, timeout};

use crate::queue::{Queue, Result};
use crate::report::{Table, medians};
use crate::worker::Worker;

const ROUND_EVENTS: u32 = 5000;
const ROUNDS: u32 = 3;

/// The name of each of the worker's setups, its number of ordering keys, and its further settings.
const SETUPS: [(&str, u32, &str); 4] = [
    ("parking in a file, distinct keys", ROUND_EVENTS, ""),
    ("parking in a file, 100 keys", 100, ""),
    (
        "parking in the database, distinct keys",
        ROUND_EVENTS,
        DATABASE_PARKING_CONFIG,
    ),
    (
        "parking in the database, 100 keys",
        100,
        DATABASE_PARKING_CONFIG,
    ),
];
const DATABASE_PARKING_CONFIG: &str = "parking.database = 'a'";

/// Runs `pgbench` to insert copies of a row that the worker wrote, and returns the elapsed time.
fn pgbench(sql: &Sql, row: &str) -> Result<Duration> {
    let insert =
        format!("INSERT INTO hookgate.webhook_events OVERRIDING USER VALUE VALUES ({row})");
    let rate = pgbench_rate(sql, &insert, &format!("-c 10 -t {}", ROUND_EVENTS / 10))?;
    Ok(Duration::from_secs_f64(f64::from(ROUND_EVENTS) / rate))
}

/// Returns the transactions per second of a prepared statement. `options` sets the clients and the length of the run.
pub fn pgbench_rate(sql: &Sql, statement: &str, options: &str) -> Result<f64> {
    let script = tempfile::NamedTempFile::new()?;
    std::fs::write(&script, statement)?;
    let options = format!("-n {options} -j 2 -M prepared -f");
    let mut command = Command::new(program("pgbench")?);
    let result = command
        .args(options.split(' '))
        .arg(script.path())
        .arg(&sql.url)
        .output()?;
    let output = String::from_utf8([result.stdout, result.stderr].concat())?;
    let rate = output
        .split_whitespace()
        .skip_while(|word| *word != "tps")
        .nth(2);
    Ok(rate.ok_or(&*output)?.parse()?)
}

async fn time_worker(
    sql: &Sql,
    [gateway, program]: [&str; 2],
    keys: u32,
    extra_config: &str,
) -> Result<Duration> {
    let queue = Queue::start(gateway, ROUND_EVENTS, keys).await?;
    let destination_config = format!(
        "databases.a.url = '{}'\ndatabases.a.max_connections = 10\ndestinations.a.database = 'a'\n{extra_config}",
        sql.url
    );
    let worker = Worker::with_config(program, &queue, &destination_config)?;
    let started = Instant::now();
    let all_processed = async {
        while worker.metric("events_total{outcome=\"done\"}").await.ok() != Some(ROUND_EVENTS) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(Duration::from_mins(10), all_processed).await?;
    worker.until_idle().await?;
    let elapsed = started.elapsed();
    queue.expect_empty().await.map(|()| elapsed)
}

/// Runs `write` on empty tables, and returns the rows per second.
async fn measure_rate(sql: &Sql, write: impl Future<Output = Result<Duration>>) -> Result<f64> {
    sql.query("TRUNCATE hookgate.processed_events, hookgate.webhook_events")
        .await;
    sql.query("CHECKPOINT").await;
    let elapsed = write.await?;
    let rows = sql
        .query("SELECT count(*) FROM hookgate.webhook_events")
        .await;
    if rows != ROUND_EVENTS.to_string() {
        return Err(format!("{rows} of {ROUND_EVENTS} rows were written").into());
    }
    Ok(f64::from(ROUND_EVENTS) / elapsed.as_secs_f64())
}

/// Alternates `pgbench` and one or more builds of the worker, and prints the medians.
#[tokio::main]
pub async fn measure_throughput(gateway: &str, workers: &[&str]) -> Result<()> {
    let server = Postgres::start("", &[])?;
    let sql = server.database().await?;
    DatabaseSettings::from_url(&sql.url)?.migrate().await?;
    let first = workers.first().ok_or("name a worker")?;
    time_worker(&sql, [gateway, first], ROUND_EVENTS, "").await?;
    // Escape the colons, because pgbench would treat the text after a colon as a variable name.
    let row = "SELECT replace(format('0, %L, %L, %L, %L, %L, %L, %L, now(), NULL, NULL, NULL, E%L, %L',
        destination, effect, key, tenant, source, id, type, context, convert_from(body, 'UTF8')), ':', '\\x3a')
        FROM hookgate.webhook_events LIMIT 1";
    let row = sql.query(row).await;
    let mut table = Table::new("setup", ["rows/s", "pgbench rows/s", "ratio"]);
    for (name, keys, settings) in SETUPS {
        let mut rounds = vec![Vec::new(); workers.len()];
        for turn in 1..=ROUNDS {
            let limit = measure_rate(&sql, async { pgbench(&sql, &row) }).await?;
            for (program, rounds) in workers.iter().zip(&mut rounds) {
                let worker_rate =
                    measure_rate(&sql, time_worker(&sql, [gateway, program], keys, settings))
                        .await?;
                eprintln!(
                    "{name}, round {turn} of {ROUNDS}: {worker_rate:.0} rows/s with {program}"
                );
                rounds.push([worker_rate, limit, worker_rate / limit]);
            }
        }
        for (program, rounds) in workers.iter().zip(&rounds) {
            table.push(format!("{name}: {program}"), medians(rounds));
        }
    }
    table.print();
    Ok(())
}
