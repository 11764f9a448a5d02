//! Measures searches and disk space with a large history, and with a tenth of it.
//!
//! The events are written through the library: 100 tenants, 20 types, 4,000 keys and one attempt each. A search's time
//! is that of the whole `hookgate history` command.

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use hookgate_backends::postgres::Postgres;
use hookgate_history::{EventRecord, HistoryStore, Record, Retention, Step, StepKind};
use hookgate_message::{Message, attribute};
use hookgate_process::clock::{Clock as _, SystemClock};
use serde_json::json;
use uuid::Uuid;

use super::{postgres_history_config, random_text};
use crate::median;
use crate::queue::Result;

const BODY_BYTES: u64 = 2048;
const BATCH_SIZE: u32 = 2000;
const REPETITIONS: usize = 15;

/// The searches. Each one except the first two has more than a page of matches with 100,000 events.
const COMMANDS: [&str; 10] = [
    "show 00000000-0000-0000-0000-000000000007",
    "search --id 00000000-0000-0000-0000-000000000007",
    "search",
    "search --tenant t7",
    "search --source t7/gh",
    "search --type github.type7",
    "search --key 7",
    "search --state parked",
    "search --destination t7/app",
    "search --field /customer=7",
];

fn records(n: u32, tenants: u32) -> [Record; 2] {
    let delivery = Uuid::now_v7();
    let now = SystemClock.wall_ms();
    let tenant = format!("t{}", n % tenants);
    let key = n % 4000;
    let id = if n == 7 {
        Uuid::from_u128(7)
    } else {
        Uuid::new_v4()
    }
    .to_string();
    let context = json!({
        "v": 1, "encoding": "identity", "received_at": now, "delivery": delivery, "plugin": { "name": "github", "version": "0.2.0" },
        "generation": 0, "effect": &random_text()[..43], "id": id,
        "headers": [["user-agent", "GitHub-Hookshot/1a2b3c4"], ["x-github-delivery", id], ["x-github-event", "issues"], ["x-github-hook-id", "123456789"]],
    });
    let attributes = [
        (attribute::SPECVERSION, "1.0".into()),
        (attribute::ID, id.clone()),
        (attribute::SOURCE, format!("/{tenant}/gh")),
        (attribute::TYPE, format!("github.type{}", n % 20)),
        (attribute::TIME, "2026-01-31T12:00:00.000Z".into()),
        (attribute::SUBJECT, key.to_string()),
        (attribute::CONTENT_TYPE, "application/json".into()),
        (attribute::HOOKGATE, context.to_string()),
    ];
    let message = Message {
        deduplication_id: format!("{tenant}.gh.{id}"),
        group_id: format!("{tenant}.gh.{key}"),
        attributes: attributes.map(|(name, value)| (name.into(), value)).into(),
        body: format!("{:.<2048}", random_text()).into(),
    };
    let kind = if n.is_multiple_of(1000) {
        StepKind::Parked
    } else {
        StepKind::Delivered
    };
    let step = Step {
        status: Some(200),
        latency: Some(Duration::from_millis(3)),
        ..Step::new(kind, &format!("{tenant}/app"), "ok")
    };
    [
        Record::Event(EventRecord {
            message,
            queued_at: now,
            fields: vec![("/customer".into(), key.to_string())],
        }),
        Record::Step {
            event: delivery,
            tenant,
            at: now,
            serial: n,
            step,
        },
    ]
}

fn time_command(gateway: &str, config: &Path, command: &str) -> Result<Duration> {
    let time_one_run = |_| {
        let started = Instant::now();
        let output = Command::new(gateway)
            .arg("history")
            .args(command.split(' '))
            .arg("--config")
            .arg(config)
            .output()?;
        if output.status.success() && String::from_utf8_lossy(&output.stdout).contains("/gh") {
            Ok(started.elapsed())
        } else {
            Err(format!(
                "`{command}` found nothing: {}",
                String::from_utf8_lossy(&output.stderr)
            )
            .into())
        }
    };
    Ok(median(
        (0..REPETITIONS).map(time_one_run).collect::<Result<_>>()?,
    ))
}

/// Opens the history that a configuration file names.
pub fn open(config: &Path) -> Result<(HistoryStore, Retention)> {
    let loaded = hookgate_config_file::open(config).map_err(|problems| problems.to_string())?;
    let settings = loaded
        .history(&hookgate_config_file::secret::ProcessEnvironment)
        .map_err(|problems| problems.to_string())?;
    let settings = settings.ok_or("no history")?;
    Ok((
        HistoryStore::create(&settings.location)?,
        settings.retention,
    ))
}

/// Writes the events with these numbers, which are divided evenly among the tenants.
pub fn fill(
    store: &mut HistoryStore,
    retention: Retention,
    events: Range<u32>,
    tenants: u32,
) -> Result<()> {
    eprintln!("writing events up to {}", events.end);
    for first in events.clone().step_by(BATCH_SIZE as usize) {
        store.maintain(retention, SystemClock.wall_ms())?;
        let batch = (first..events.end.min(first + BATCH_SIZE)).flat_map(|n| records(n, tenants));
        store.write(&batch.collect::<Vec<_>>())?;
    }
    Ok(())
}

/// Fills a store in two steps. Returns the times of the commands and the bytes per event after each.
fn measure_columns(gateway: &str, section: &str, events: u32) -> Result<Vec<(Vec<Duration>, u64)>> {
    let directory = tempfile::tempdir()?;
    let config = directory.path().join("hookgate.toml");
    std::fs::write(&config, section)?;
    let (mut store, retention) = open(&config)?;
    let mut columns = Vec::new();
    for range in [0..events / 10, events / 10..events] {
        fill(&mut store, retention, range.clone(), 100)?;
        let size = store.maintain(retention, SystemClock.wall_ms())?.size / u64::from(range.end);
        columns.push((
            COMMANDS
                .iter()
                .map(|command| time_command(gateway, &config, command))
                .collect::<Result<_>>()?,
            size,
        ));
    }
    Ok(columns)
}

/// Prints the table for both stores.
pub fn measure(gateway: &str, events: u32) -> Result<()> {
    let mut all_columns = measure_columns(gateway, "[history]\n", events)?;
    let server = Postgres::start("", &[])?;
    all_columns.extend(measure_columns(
        gateway,
        &postgres_history_config(&server.url("postgres")),
        events,
    )?);
    let tenth_of_events = events / 10;
    println!(
        "| ms | SQLite, {tenth_of_events} | SQLite, {events} | PostgreSQL, {tenth_of_events} | PostgreSQL, {events} |\n|---|---|---|---|---|"
    );
    for (row, command) in COMMANDS.iter().enumerate() {
        let cells: String = all_columns
            .iter()
            .map(|(times, _)| format!(" {:.1} |", times[row].as_secs_f64() * 1e3))
            .collect();
        println!("| {command} |{cells}");
    }
    println!(
        "| bytes per event of {BODY_BYTES} |{}",
        all_columns
            .iter()
            .map(|(_, size)| format!(" {size} |"))
            .collect::<String>()
    );
    Ok(())
}
