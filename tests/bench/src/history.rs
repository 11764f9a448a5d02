//! Measures what the history costs the gateway. [`search`] measures a large history.
//!
//! Each of 100 connections sends 2 KiB GitHub events of random letters and digits as fast as possible. No
//! worker runs. The setups take turns, and the table shows medians.

pub mod search;

use std::time::{Duration, Instant};

use hookgate_backends::postgres::Postgres;
use tokio::task::JoinSet;

use crate::median;
use crate::open_loop::{connect, send_is_accepted};
use crate::program::{BASE_CONFIG, Program, SOURCE, TEXT_LENGTH, github_event_with};
use crate::queue::Result;

const CONNECTIONS: u32 = 100;
const EVENTS: u32 = 60_000;
const ROUNDS: u32 = 5;

fn random_text() -> String {
    std::iter::repeat_with(fastrand::alphanumeric)
        .take(TEXT_LENGTH)
        .collect()
}

fn postgres_history_config(url: &str) -> String {
    format!("history.database = 'main'\ndatabases.main.url = '{url}'\n")
}

struct Round {
    elapsed: Duration,
    slowest: Duration,
    lost: u64,
    removed: u64,
}

async fn run_round(gateway: &str, history: &str) -> Result<Round> {
    let directory = tempfile::tempdir()?;
    let gateway = Program::serve(
        gateway,
        directory.path(),
        &format!("{BASE_CONFIG}{history}[tenants.t]\n{SOURCE}"),
    )?;
    let mut senders = Vec::new();
    for key in 0..CONNECTIONS {
        let requests: Vec<_> = (0..EVENTS / CONNECTIONS)
            .map(|n| github_event_with("t", key, n, &random_text()))
            .collect();
        senders.push((connect(gateway.addresses[0]).await?, requests));
    }
    let started = Instant::now();
    let senders = senders.into_iter().map(async |(mut connection, requests)| {
        let mut slowest = Duration::ZERO;
        for request in requests {
            let sent_at = Instant::now();
            send_is_accepted(&mut connection, request)
                .await
                .then_some(())?;
            slowest = slowest.max(sent_at.elapsed());
        }
        Some(slowest)
    });
    let slowest: Option<Vec<_>> = senders
        .collect::<JoinSet<_>>()
        .join_all()
        .await
        .into_iter()
        .collect();
    let slowest = slowest
        .into_iter()
        .flatten()
        .max()
        .ok_or("a delivery was not accepted")?;
    // The round lasts until the history has caught up.
    let count = async |name: &str| {
        gateway
            .metric(&format!("hookgate_history_{name}_total "))
            .await
    };
    while !history.is_empty() && count("records").await? + count("lost").await? < EVENTS.into() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(Round {
        elapsed: started.elapsed(),
        slowest,
        lost: count("lost").await?,
        removed: count("removed_early").await?,
    })
}

/// Compares ingest without a history and with each store, also while partitions are being removed.
#[tokio::main]
pub async fn measure_ingest(gateway: &str) -> Result<()> {
    const SMALL_HISTORY_CONFIG: &str = "history.max_size = '64MiB'\n";
    let server = Postgres::start("", &[])?;
    let names = [
        "off",
        "SQLite",
        "SQLite, 64 MiB",
        "PostgreSQL",
        "PostgreSQL, 64 MiB",
    ];
    let mut rounds = names.map(|_| Vec::new());
    for turn in 1..=ROUNDS {
        eprintln!("round {turn} of {ROUNDS}");
        let full_history_database = server.database().await?;
        let small_history_database = server.database().await?;
        let setups = [
            String::new(),
            "history = {}\n".into(),
            SMALL_HISTORY_CONFIG.into(),
            postgres_history_config(&full_history_database.url),
            postgres_history_config(&small_history_database.url) + SMALL_HISTORY_CONFIG,
        ];
        for (setup, rounds) in setups.iter().zip(&mut rounds) {
            rounds.push(run_round(gateway, setup).await?);
        }
        // Otherwise PostgreSQL would still be writing during the next round without a history.
        full_history_database
            .client
            .batch_execute("DROP SCHEMA hookgate_history CASCADE; CHECKPOINT")
            .await?;
    }
    let rate = |rounds: &[Round]| {
        f64::from(EVENTS) / median(rounds.iter().map(|round| round.elapsed).collect()).as_secs_f64()
    };
    println!(
        "| history | events/s | of the rate without | slowest response ms | records lost | partitions removed |\n|---|---|---|---|---|---|"
    );
    for (name, variant_rounds) in names.iter().zip(&rounds) {
        let total = |part: fn(&Round) -> u64| variant_rounds.iter().map(part).sum::<u64>();
        let slowest =
            median(variant_rounds.iter().map(|round| round.slowest).collect()).as_millis();
        let lost_records = total(|round| round.lost);
        let removed = total(|round| round.removed);
        println!(
            "| {name} | {:.0} | {:.2} | {slowest} | {lost_records} | {removed} |",
            rate(variant_rounds),
            rate(variant_rounds) / rate(&rounds[0])
        );
    }
    Ok(())
}
