//! Benchmarks ten concurrent writers of one row through the real worker. Compares the optimistic function from
//! `docs/guides/postgres.md` with a version that uses `FOR UPDATE`.

use std::time::{Duration, Instant};

use hookgate_backends::postgres::{Postgres, Sql};
use hookgate_consumer::DatabaseSettings;
use tokio::time::{sleep, timeout};

use crate::queue::{Queue, Result};
use crate::worker::Worker;

const GUIDE: &str = include_str!("../../../docs/guides/postgres.md");
const ROUND_EVENTS: u32 = 3_000;
const ROUNDS: u32 = 5;

/// The variants to compare: whether the row is locked, and the milliseconds of work between reading and writing it.
const VARIANTS: [(bool, u32); 4] = [(false, 0), (true, 0), (false, 2), (true, 2)];

/// The results of all rounds of one variant.
#[derive(Clone, Default)]
struct Totals {
    times: Vec<Duration>,
    conflicts: u32,
    parked: u32,
    deadlocks: usize,
}

async fn install(sql: &Sql, (is_locked, work): (bool, u32)) -> Result<()> {
    let mut sql_blocks = GUIDE
        .split("```sql\n")
        .filter_map(|block| block.split("```").next());
    let documented_sql = sql_blocks
        .find(|block| block.starts_with("CREATE TABLE stock"))
        .ok_or("no such block")?;
    let lock = if is_locked { " FOR UPDATE" } else { "" };
    let work = match work {
        0 => String::new(),
        ms => format!("PERFORM pg_sleep({ms} / 1000.0);"),
    };
    let (before, after) = documented_sql
        .split_once("'ticket';")
        .ok_or("no such read")?;
    sql.query(&format!(
        "DROP FUNCTION IF EXISTS sell; DROP TABLE IF EXISTS stock; TRUNCATE hookgate.processed_events;
         {before}'ticket'{lock}; {work}{after} INSERT INTO stock VALUES ('ticket', 0, 0)"
    ))
    .await;
    Ok(())
}

async fn run_round(sql: &Sql, program: &str, totals: &mut Totals) -> Result<()> {
    let queue = Queue::start(program, ROUND_EVENTS, ROUND_EVENTS).await?;
    let destination_config = format!(
        "databases.a.url = '{}'\ndatabases.a.max_connections = 10\ndestinations.a = {{ database = 'a', function = 'sell' }}",
        sql.url
    );
    let worker = Worker::with_config(program, &queue, &destination_config)?;
    let started = Instant::now();
    let count = async |name: &str| worker.metric(name).await.unwrap_or(0);
    let until_processed = async {
        loop {
            let parked_count = count("events_total{outcome=\"parked\"}").await;
            if parked_count + count("events_total{outcome=\"done\"}").await == ROUND_EVENTS {
                return parked_count;
            }
            sleep(Duration::from_millis(10)).await;
        }
    };
    let parked_count = timeout(Duration::from_mins(10), until_processed).await?;
    totals.times.push(started.elapsed());
    totals.parked += parked_count;
    totals.conflicts += count("attempts_total{destination=\"a\",result=\"conflict\"}").await;
    match sql.query("SELECT sold FROM stock").await {
        sold if sold == (ROUND_EVENTS - parked_count).to_string() => Ok(()),
        sold => Err(format!("the row counts {sold} of {ROUND_EVENTS} events").into()),
    }
}

/// Runs the variants in alternating rounds and prints the medians.
#[tokio::main]
pub async fn compare(program: &str) -> Result<()> {
    let server = Postgres::start("", &[])?;
    let sql = server.database().await?;
    DatabaseSettings::from_url(&sql.url)?.migrate().await?;
    let mut all_totals = vec![Totals::default(); VARIANTS.len()];
    for number in 1..=ROUNDS {
        eprintln!("turn {number} of {ROUNDS}");
        for (variant, totals) in VARIANTS.into_iter().zip(&mut all_totals) {
            install(&sql, variant).await?;
            run_round(&sql, program, totals).await?;
            totals.deadlocks += server
                .log()
                .iter()
                .filter(|line| line.contains("deadlock detected"))
                .count();
        }
    }
    println!(
        "| way | work | effects/s | conflicts for each | parked | deadlocks |\n|---|---|---|---|---|---|"
    );
    for (
        (is_locked, work),
        Totals {
            times,
            conflicts,
            parked,
            deadlocks,
        },
    ) in VARIANTS.into_iter().zip(all_totals)
    {
        let variant = if is_locked {
            "FOR UPDATE"
        } else {
            "optimistic"
        };
        let rate = f64::from(ROUND_EVENTS) / crate::median(times).as_secs_f64();
        let conflicts = f64::from(conflicts) / f64::from(ROUND_EVENTS * ROUNDS);
        println!("| {variant} | {work} ms | {rate:.0} | {conflicts:.1} | {parked} | {deadlocks} |");
    }
    Ok(())
}
