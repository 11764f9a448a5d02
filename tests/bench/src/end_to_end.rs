//! Measures the durable path from provider to application, beside a peer and the machine's limit.
//!
//! In each round, a server starts with an empty directory and gets events as fast as it accepts them. Its rate and CPU time
//! count until the application has the last event. It then gets half of that rate in an open loop, which gives the
//! latencies. The servers take turns, and the tables show medians.

mod application;
pub mod endless_template;
pub mod noisy_tenant;
pub mod postgres;
mod qhook;
pub mod relay;
pub mod stages;
pub mod sustained;

use std::path::Path;
use std::time::{Duration, Instant};

use application::Application;
use hookgate_backends::postgres::{Postgres, Sql};
use hookgate_consumer::DatabaseSettings;
use http::{StatusCode, Uri};
use serde_json::json;
use tempfile::TempDir;

use crate::program::{BASE_CONFIG, NO_BACKPRESSURE_CONFIG, Program, SOURCE, destination_config};
use crate::provider::{
    BODY_LENGTH, CONNECTIONS, DISTINCT_KEYS, Events, OPEN_CONNECTIONS, Provider,
};
use crate::queue::Result;
use crate::report::{self, NOT_MEASURED, Table, medians, to_f64};

/// The number of signed events. The closed loop leaves two thirds of them for the open loop.
const SIGNED_EVENT_COUNT: u32 = 450_000;
const SECOND: Duration = Duration::from_secs(1);
const PACED_RATE: u32 = 500;

const COLUMNS: [&str; 9] = [
    "events/s",
    "accepts/s",
    "CPU us per event",
    "response p50 ms",
    "response p99 ms",
    "arrival p50 ms",
    "arrival p99 ms",
    "peak RSS MiB",
    "history records lost",
];
const EVENT_RATE_COLUMN: usize = 0;
const ACCEPT_RATE_COLUMN: usize = 1;
const CPU_COLUMN: usize = 2;
const MEMORY_COLUMN: usize = 7;
type Figures = [f64; COLUMNS.len()];

#[derive(Clone, Copy)]
enum Server<'a> {
    /// Without history, API and payload store.
    Minimal(&'a str),
    /// With the configuration that `hookgate init` writes.
    Initialized(&'a str),
    Qhook {
        program: &'a str,
        journal: &'a str,
    },
    /// Like `Minimal`, with the claims, the queue and the parking store in PostgreSQL.
    Postgres(&'a str, &'a Postgres),
    QhookOnPostgres(&'a str, &'a Postgres),
    Relay,
}

#[derive(Clone, Copy, PartialEq)]
enum Work {
    /// Events stay in the queue.
    Accept,
    Deliver,
    /// Like `Deliver`, followed by the open loop.
    Latency,
    /// Like `Deliver`, at [`PACED_RATE`]. Few events then share a commit.
    Paced,
}

/// A server between its provider and its application.
struct Deployment {
    program: Program,
    provider: Provider,
    application: Application,
    directory: TempDir,
    database: Option<Sql>,
}

impl Server<'_> {
    async fn start(self, events: &Events, work: Work) -> Result<Deployment> {
        let application = Application::start(events).await?;
        let directory = tempfile::tempdir()?;
        let application_address = (work != Work::Accept).then_some(application.address);
        let start_minimal = |program, stores: &str| {
            let routes = application_address.map_or_else(String::new, |to| {
                destination_config(&format!("http://{to}"))
            });
            let text = format!(
                "{BASE_CONFIG}{NO_BACKPRESSURE_CONFIG}{stores}[tenants.t]\n{SOURCE}{routes}"
            );
            Program::serve(program, directory.path(), &text)
        };
        let mut database = None;
        let program = match self {
            Self::Initialized(program) => {
                Program::initialize(program, directory.path(), application.address)?
            }
            Self::Minimal(program) => start_minimal(program, "")?,
            Self::Postgres(program, server) => {
                let url = &database.insert(server.database().await?).url;
                DatabaseSettings::from_url(url)?.migrate().await?;
                start_minimal(program, &postgres::stores_config(url))?
            }
            Self::Qhook { program, journal } => {
                let database = qhook::create_sqlite(journal, directory.path())?;
                qhook::start(program, database, directory.path(), application_address).await?
            }
            Self::QhookOnPostgres(program, server) => {
                let url = &database.insert(server.database().await?).url;
                let database = json!({ "driver": "postgres", "url": url, "max_connections": 20 });
                qhook::start(program, database, directory.path(), application_address).await?
            }
            Self::Relay => relay::start(application.address)?,
        };
        let mut provider = Provider::new(program.addresses[0], events);
        if matches!(self, Self::Qhook { .. } | Self::QhookOnPostgres(..)) {
            provider.path = Uri::from_static("/webhooks/github");
            provider.accepted = StatusCode::OK;
        }
        Ok(Deployment {
            program,
            provider,
            application,
            directory,
            database,
        })
    }

    async fn run_round(self, events: &Events, work: Work, duration: Duration) -> Result<Figures> {
        let mut deployment = self.start(events, work).await?;
        let Deployment {
            program,
            provider,
            application,
            ..
        } = &mut deployment;
        let cpu_before = program.cpu_time()?;
        let started = Instant::now();
        let accept_rate = if work == Work::Paced {
            application
                .latencies(provider, PACED_RATE, duration)
                .await?;
            NOT_MEASURED
        } else {
            provider
                .closed_loop(CONNECTIONS, duration, events.count() / 3)
                .await?
        };
        let count = f64::from(provider.sent);
        let rate = if work == Work::Accept {
            NOT_MEASURED
        } else {
            application.wait_for(provider).await?;
            count / started.elapsed().as_secs_f64()
        };
        let cpu = program.cpu_time()?.saturating_sub(cpu_before).as_secs_f64() * 1e6 / count;
        let [p50, p99, arrival_p50, arrival_p99] = match work {
            Work::Latency => {
                application
                    .latencies(provider, half_rate(rate), duration)
                    .await?
            }
            Work::Accept | Work::Deliver | Work::Paced => [NOT_MEASURED; 4],
        };
        let peak_memory_mib = program.status_mib("VmHWM:")?;
        let lost_records = match self {
            Self::Initialized(_) => to_f64(program.metric("hookgate_history_lost_total ").await?),
            _ => NOT_MEASURED,
        };
        Ok([
            rate,
            accept_rate,
            cpu,
            p50,
            p99,
            arrival_p50,
            arrival_p99,
            peak_memory_mib,
            lost_records,
        ])
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a rate is small and positive"
)]
fn half_rate(rate: f64) -> u32 {
    (rate / 2.0).ceil() as u32
}

/// Measures each setup in each round. Every other round has the opposite order, so that drift favours none.
async fn measure_alternating<const N: usize>(
    setups: &[(&str, Server<'_>, &Events, Work); N],
    rounds: u32,
    duration: Duration,
) -> Result<[Vec<Figures>; N]> {
    let mut results: [Vec<Figures>; N] = std::array::from_fn(|_| Vec::new());
    let mut order: Vec<usize> = (0..N).collect();
    for round in 1..=rounds {
        for &index in &order {
            let (name, server, events, work) = setups[index];
            eprintln!("round {round} of {rounds}: {name}");
            results[index].push(server.run_round(events, work, duration).await?);
        }
        order.reverse();
    }
    Ok(results)
}

/// Compares Hookgate with qhook and the relay. Prints Markdown, and writes JSON to the file `output`.
#[tokio::main(flavor = "current_thread")]
pub async fn measure(program: &str, peer: &str, rounds: u32, output: &Path) -> Result<()> {
    let [keyed, distinct] = [100, DISTINCT_KEYS].map(|keys| Events::sign(SIGNED_EVENT_COUNT, keys));
    let minimal_server = Server::Minimal(program);
    let initialized = Server::Initialized(program);
    let [wal, rollback] = ["WAL", "DELETE"].map(|journal| Server::Qhook {
        program: peer,
        journal,
    });
    let setups = [
        (
            "Hookgate after init, 100 keys",
            initialized,
            &keyed,
            Work::Latency,
        ),
        (
            "Hookgate after init, distinct keys",
            initialized,
            &distinct,
            Work::Latency,
        ),
        ("Hookgate, 100 keys", minimal_server, &keyed, Work::Latency),
        (
            "Hookgate, distinct keys",
            minimal_server,
            &distinct,
            Work::Latency,
        ),
        ("hyper relay", Server::Relay, &distinct, Work::Latency),
        ("qhook, WAL", wal, &distinct, Work::Latency),
        ("qhook, default journal", rollback, &distinct, Work::Deliver),
        (
            "Hookgate, accepting only",
            minimal_server,
            &distinct,
            Work::Accept,
        ),
        ("qhook, WAL, accepting only", wal, &distinct, Work::Accept),
        (
            "qhook, default journal, accepting only",
            rollback,
            &distinct,
            Work::Accept,
        ),
    ];
    let results = measure_alternating(&setups, rounds, 3 * SECOND).await?;
    let results = results.map(|rounds| medians(&rounds));
    let mut table = Table::new("setup", COLUMNS);
    for (setup, figures) in setups.iter().zip(results) {
        table.push(setup.0, figures);
    }
    let ratios = ratios(&results);
    let machine = report::describe_machine();
    let commit = report::git_commit();
    println!(
        "{machine}, commit {commit}, {BODY_LENGTH} bytes, {CONNECTIONS} connections, medians of {rounds} rounds. \
         Latencies are at half of each row's events/s, with {OPEN_CONNECTIONS} connections.\n\n{table}\n{ratios}"
    );
    let document = json!({
        "machine": machine, "commit": commit, "body": BODY_LENGTH, "rounds": rounds,
        "connections": CONNECTIONS, "open_loop_connections": OPEN_CONNECTIONS,
        "setups": table.json(), "ratios": ratios.json(),
    });
    Ok(std::fs::write(output, format!("{document:#}\n"))?)
}

/// `results` has the order of the setups in [`measure`].
fn ratios(results: &[Figures; 10]) -> Table<2> {
    let mut table = Table::new("ratio", ["measured", "target"]);
    let [.., hookgate, wal, rollback] = results.map(|figures| figures[ACCEPT_RATE_COLUMN]);
    table.push("P5: accepts, to qhook with WAL", [hookgate / wal, 12.0]);
    table.push(
        "P5: accepts, to qhook with its default journal",
        [hookgate / rollback, 12.0],
    );
    let [initialized, _, keyed, hookgate, limit, wal, rollback, ..] =
        results.map(|figures| figures[EVENT_RATE_COLUMN]);
    table.push("P12: 100 keys, to distinct keys", [keyed / hookgate, 0.8]);
    table.push("P14: events, to qhook with WAL", [hookgate / wal, 20.0]);
    table.push(
        "P14: events, to qhook with its default journal",
        [hookgate / rollback, 20.0],
    );
    table.push("P14: events, to the relay", [hookgate / limit, 0.5]);
    table.push(
        "P16: events after init, to qhook with WAL",
        [initialized / wal, 12.0],
    );
    let [initialized, _, _, _, _, wal, ..] = results.map(|figures| figures[MEMORY_COLUMN]);
    table.push(
        "P16: peak memory after init, to qhook with WAL (at most)",
        [initialized / wal, 2.5],
    );
    table
}

/// Compares two builds of `hookgate`. Each ratio is the median of the rounds' ratios.
#[tokio::main(flavor = "current_thread")]
pub async fn compare(programs: [&str; 2], rounds: u32) -> Result<()> {
    let [keyed, distinct] = [100, DISTINCT_KEYS].map(|keys| Events::sign(SIGNED_EVENT_COUNT, keys));
    let minimal = programs.map(Server::Minimal);
    let initialized = programs.map(Server::Initialized);
    let database = Postgres::start("", &[])?;
    let fleet = programs.map(|program| Server::Postgres(program, &database));
    let mut table = Table::new(
        "work",
        [
            "A per second",
            "B per second",
            "B / A",
            "A CPU us",
            "B CPU us",
            "CPU B / A",
            "A peak MiB",
            "B peak MiB",
        ],
    );
    for (name, servers, events, work) in [
        ("after init, 100 keys", initialized, &keyed, Work::Deliver),
        (
            "after init, 500 per second",
            initialized,
            &keyed,
            Work::Paced,
        ),
        ("minimal, 100 keys", minimal, &keyed, Work::Deliver),
        ("minimal, distinct keys", minimal, &distinct, Work::Deliver),
        ("minimal, accepting only", minimal, &distinct, Work::Accept),
        ("PostgreSQL, 100 keys", fleet, &keyed, Work::Deliver),
        ("PostgreSQL, distinct keys", fleet, &distinct, Work::Deliver),
        ("PostgreSQL, accepting only", fleet, &distinct, Work::Accept),
    ] {
        let rate = if work == Work::Accept {
            ACCEPT_RATE_COLUMN
        } else {
            EVENT_RATE_COLUMN
        };
        let setups = servers.map(|server| (name, server, events, work));
        let [before, after] = measure_alternating(&setups, rounds, 2 * SECOND).await?;
        let pairs = before.iter().zip(&after).map(|(a, b)| {
            [
                a[rate],
                b[rate],
                b[rate] / a[rate],
                a[CPU_COLUMN],
                b[CPU_COLUMN],
                b[CPU_COLUMN] / a[CPU_COLUMN],
                a[MEMORY_COLUMN],
                b[MEMORY_COLUMN],
            ]
        });
        table.push(name, medians(&pairs.collect::<Vec<_>>()));
    }
    println!(
        "{}, medians of {rounds} rounds. A is {}, and B is {}.\n\n{table}",
        report::describe_machine(),
        programs[0],
        programs[1]
    );
    Ok(())
}
