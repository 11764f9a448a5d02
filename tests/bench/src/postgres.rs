//! Measures how many events per second the worker delivers to PostgreSQL, each as one inbox row, compared with
//! `pgbench` inserting only that row.
//!
//! Both use 10 connections to one server with default settings, and run in alternating rounds on empty tables.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a program for people"
)]

use std::process::Command;
use std::time::{Duration, Instant};

use hookgate_backends::postgres::{Postgres, Sql, program};
use hookgate_consumer::DatabaseSettings;
use tokio::time::{sleep, timeout};

use crate::queue::{Queue, Result};
use crate::worker::Worker;

const TURN: u32 = 10_000;
const TURNS: u32 = 5;

/// A method of writing rows that the benchmark measures.
#[derive(Debug, Clone, Copy)]
enum Way {
    /// `pgbench` with this query protocol.
    Pgbench(&'static str),
    /// The worker, reading a queue with this many ordering keys and storing parked events in a file.
    Worker(u32),
    /// Like `Worker`, but storing parked events in the database.
    ParkingThere(u32),
}

/// Runs `pgbench` to insert copies of a row that the worker wrote, and returns the elapsed time.
fn pgbench(sql: &Sql, protocol: &str, row: &str) -> Result<Duration> {
    let script = tempfile::NamedTempFile::new()?;
    let insert =
        format!("INSERT INTO hookgate.webhook_events OVERRIDING USER VALUE VALUES ({row})");
    std::fs::write(&script, insert)?;
    let options = format!("-n -c 10 -j 2 -t {} -M {protocol} -f", TURN / 10);
    let mut command = Command::new(program("pgbench")?);
    let ran = command
        .args(options.split(' '))
        .arg(script.path())
        .arg(&sql.url)
        .output()?;
    let said = String::from_utf8([ran.stdout, ran.stderr].concat())?;
    let rate = said
        .split_whitespace()
        .skip_while(|word| *word != "tps")
        .nth(2);
    let rate: f64 = rate.ok_or(&*said)?.parse()?;
    Ok(Duration::from_secs_f64(f64::from(TURN) / rate))
}

async fn worker(
    sql: &Sql,
    [gateway, program]: [&str; 2],
    keys: u32,
    more: &str,
) -> Result<Duration> {
    let queue = Queue::start(gateway, TURN, keys).await?;
    let to = format!(
        "databases.a.url = '{}'\ndestinations.a.database = 'a'\n{more}",
        sql.url
    );
    let (worker, began) = (Worker::with(program, &queue, &to)?, Instant::now());
    let done = async {
        while worker.metric("events_total{outcome=\"done\"}").await.ok() != Some(TURN) {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_mins(10), done).await?;
    worker.idle().await?;
    let took = began.elapsed();
    queue.expect_empty().await.map(|()| took)
}

/// Runs the methods in alternating rounds and prints the medians.
#[tokio::main]
pub async fn speed(programs: [&str; 2]) -> Result<()> {
    let server = Postgres::start("", &[])?;
    let sql = server.database().await?;
    DatabaseSettings::from_url(&sql.url)?.migrate().await?;
    worker(&sql, programs, TURN, "").await?;
    // Escape the colons, because pgbench would treat the text after a colon as a variable name.
    let row = "SELECT replace(format('0, %L, %L, %L, %L, %L, %L, %L, now(), NULL, NULL, NULL, E%L, %L',
        destination, effect, key, tenant, source, id, type, context, convert_from(body, 'UTF8')), ':', '\\x3a')
        FROM hookgate.webhook_events LIMIT 1";
    let row = sql.ask(row).await;
    let ways = [
        Way::Pgbench("simple"),
        Way::Pgbench("prepared"),
        Way::Worker(TURN),
        Way::Worker(100),
        Way::ParkingThere(TURN),
        Way::ParkingThere(100),
    ];
    let mut times = vec![Vec::new(); ways.len()];
    for turn in 1..=TURNS {
        eprintln!("turn {turn} of {TURNS}");
        for (way, times) in ways.iter().zip(&mut times) {
            sql.ask("TRUNCATE hookgate.processed_events, hookgate.webhook_events")
                .await;
            sql.ask("CHECKPOINT").await;
            times.push(match *way {
                Way::Pgbench(protocol) => pgbench(&sql, protocol, &row)?,
                Way::Worker(keys) => worker(&sql, programs, keys, "").await?,
                Way::ParkingThere(keys) => {
                    worker(&sql, programs, keys, "parking.database = 'a'").await?
                }
            });
            let rows = sql
                .ask("SELECT count(*) FROM hookgate.webhook_events")
                .await;
            if rows != TURN.to_string() {
                return Err(format!("{way:?} wrote {rows} rows").into());
            }
        }
    }
    let rates = times
        .into_iter()
        .map(|times| f64::from(TURN) / crate::median(times).as_secs_f64());
    let rates: Vec<_> = rates.collect();
    println!("| way | rows/s | of simple | of prepared |\n|---|---|---|---|");
    for (way, rate) in ways.iter().zip(&rates) {
        println!(
            "| {way:?} | {rate:.0} | {:.2} | {:.2} |",
            rate / rates[0],
            rate / rates[1]
        );
    }
    Ok(())
}
