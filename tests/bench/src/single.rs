//! Measures the whole path from provider to application, with the embedded database and signed requests.
//!
//! Each of 100 connections sends the 2 KiB GitHub events of one ordering key, one after another. A round lasts from the
//! first delivery until the application has received the last event. The setups take turns, and the tables show medians.

mod paired;
pub mod reshape;
pub mod tracing;

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::open_loop::{connect, send_is_accepted};
use crate::program::{
    BASE_CONFIG, Program, SOURCE, TEXT_LENGTH, destination_config, event_id, github_event_with,
};
use crate::queue::Result;
use crate::{median, worker};

const KEYS: u32 = 100;
const EVENTS: u32 = 30_000;
const ROUNDS: u32 = 7;

/// A way to run Hookgate.
#[derive(Clone, Copy)]
enum Setup<'a> {
    /// A gateway and a separate worker.
    TwoProcesses,
    /// `hookgate serve` with this many tenants, each with a source, a destination and a route. One of them gets events.
    OneProcess(u32),
    /// `hookgate serve` with one tenant. It sends this fraction of the traces to the collector at this address.
    Traced(&'a str, SocketAddr),
    /// `hookgate serve` with a filter, a template or a transform.
    Reshaped(&'a reshape::Variant<'a>),
}

impl Setup<'_> {
    /// Starts the programs. The first one is the gateway.
    async fn start(
        self,
        gateway: &str,
        directory: &Path,
        application: SocketAddr,
    ) -> Result<Vec<Program>> {
        let config = directory.join("hookgate.toml");
        let destination_toml = destination_config(&format!("http://{application}"));
        match self {
            Self::OneProcess(tenants) => {
                let mut text = format!("{BASE_CONFIG}[tenants.t]\n{SOURCE}{destination_toml}");
                for n in 1..tenants {
                    write!(
                        text,
                        "[tenants.idle-{n}]\n{SOURCE}{}",
                        destination_config(&format!("https://{application}/{n}"))
                    )?;
                }
                Ok(vec![Program::serve(gateway, directory, &text)?])
            }
            Self::Reshaped(variant) => {
                Ok(vec![variant.start(gateway, &config, application).await?])
            }
            Self::Traced(ratio, collector) => {
                let variables = [
                    (
                        "OTEL_EXPORTER_OTLP_ENDPOINT",
                        &*format!("http://{collector}"),
                    ),
                    ("OTEL_TRACES_SAMPLER", "parentbased_traceidratio"),
                    ("OTEL_TRACES_SAMPLER_ARG", ratio),
                    ("OTEL_BSP_SCHEDULE_DELAY", "500"),
                ];
                Ok(vec![Program::start_with(
                    gateway,
                    "serve",
                    &config,
                    &format!("{BASE_CONFIG}[tenants.t]\n{SOURCE}{destination_toml}"),
                    &variables,
                )?])
            }
            Self::TwoProcesses => {
                let listener =
                    "queue.listen = { address = '127.0.0.1:0', access_keys.ladder = 'env:SECRET' }";
                let text = format!("{BASE_CONFIG}{listener}\n[tenants.t]\n{SOURCE}");
                let receiver = Program::serve(gateway, directory, &text)?;
                let text = worker::role_config(receiver.addresses[2]) + &destination_toml;
                let config = directory.join(worker::CONFIG_FILE);
                let worker = Program::start(gateway, "serve --role worker", &config, &text)?;
                Ok(vec![receiver, worker])
            }
        }
    }

    fn name(self) -> String {
        match self {
            Self::TwoProcesses => "gateway and worker".into(),
            Self::Reshaped(variant) => variant.name.into(),
            Self::Traced(ratio, _) => format!("tracing with the ratio {ratio}"),
            Self::OneProcess(1) => "one process, 1 tenant".into(),
            Self::OneProcess(tenants) => format!("one process, {tenants} tenants"),
        }
    }
}

fn requests(setup: Setup<'_>, key: u32, events: u32) -> Vec<Request<Full<Bytes>>> {
    let text = match setup {
        Setup::Reshaped(_) => reshape::fields(),
        _ => "x".repeat(TEXT_LENGTH),
    };
    (0..events / KEYS)
        .map(|n| github_event_with("t", key, n, &text))
        .collect()
}

/// The results of one round.
struct Round {
    elapsed: Duration,
    cpu_time: Duration,
    start_time: Duration,
    idle_mebibytes: u64,
}

async fn run_round(setup: Setup<'_>, gateway: &str, events: u32) -> Result<Round> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let directory = tempfile::tempdir()?;
    let application = listener.local_addr()?;
    let started = Instant::now();
    let programs = setup.start(gateway, directory.path(), application).await?;
    let start_time = started.elapsed();
    let idle_mebibytes = programs.iter().map(Program::memory).sum::<Result<_>>()?;
    let next_numbers: Arc<[AtomicU32]> = (0..KEYS).map(|_| AtomicU32::new(0)).collect();
    let expected = Arc::clone(&next_numbers);
    let calls = Arc::new(Semaphore::new(0));
    // An event that is repeated or out of order is rejected, and its key then stays incomplete.
    let is_next = move |headers: &http::HeaderMap| {
        event_id(headers).is_some_and(|(key, n)| {
            expected[key]
                .compare_exchange(n, n + 1, Relaxed, Relaxed)
                .is_ok()
        })
    };
    let _application = AbortOnDropHandle::new(tokio::spawn(worker::serve_destination(
        listener,
        Arc::clone(&calls),
        Duration::ZERO,
        is_next,
    )));
    let mut senders = Vec::new();
    for key in 0..KEYS {
        senders.push((
            connect(programs[0].addresses[0]).await?,
            requests(setup, key, events),
        ));
    }
    let cpu_time = || {
        programs
            .iter()
            .map(Program::cpu_time)
            .sum::<Result<Duration>>()
    };
    let cpu_before = cpu_time()?;
    let started = Instant::now();
    let senders = senders.into_iter().map(async |(mut connection, requests)| {
        for request in requests {
            if !send_is_accepted(&mut connection, request).await {
                return false;
            }
        }
        true
    });
    if senders
        .collect::<JoinSet<_>>()
        .join_all()
        .await
        .contains(&false)
    {
        return Err("a delivery was not accepted".into());
    }
    timeout(Duration::from_mins(5), calls.acquire_many(events))
        .await??
        .forget();
    let elapsed = started.elapsed();
    let cpu_time = cpu_time()?.saturating_sub(cpu_before);
    if next_numbers
        .iter()
        .any(|number| number.load(Relaxed) != events / KEYS)
    {
        return Err("an event was lost, repeated or out of order".into());
    }
    Ok(Round {
        elapsed,
        cpu_time,
        start_time,
        idle_mebibytes,
    })
}

/// Compares one process with two, and one tenant with 10,000.
pub fn compare(gateway: &str) -> Result<()> {
    let setups = [
        Setup::TwoProcesses,
        Setup::OneProcess(1),
        Setup::OneProcess(10_000),
    ];
    measure(&setups.map(|setup| (setup.name(), setup, gateway)))
}

/// Compares builds of `hookgate`. Each has a second tenant, so that events may move to the backlog.
pub fn compare_builds(gateways: &[&str]) -> Result<()> {
    let setups = gateways
        .iter()
        .map(|gateway| ((*gateway).to_owned(), Setup::OneProcess(2), *gateway));
    measure(&setups.collect::<Vec<_>>())
}

/// Measures each named setup with its gateway program.
#[tokio::main]
async fn measure(setups: &[(String, Setup<'_>, &str)]) -> Result<()> {
    let mut rounds: Vec<_> = setups.iter().map(|_| Vec::new()).collect();
    for turn in 1..=ROUNDS {
        eprintln!("round {turn} of {ROUNDS}");
        for ((_, setup, gateway), rounds) in setups.iter().zip(&mut rounds) {
            rounds.push(run_round(*setup, gateway, EVENTS).await?);
        }
    }
    println!(
        "| setup | events/s | slowest and fastest round | CPU us per event | start s | idle MiB |\n|---|---|---|---|---|---|"
    );
    for ((name, ..), rounds) in setups.iter().zip(&rounds) {
        let collect_times =
            |part: fn(&Round) -> Duration| rounds.iter().map(part).collect::<Vec<_>>();
        let rate = |elapsed: Option<&Duration>| {
            elapsed.map_or(0.0, |elapsed| f64::from(EVENTS) / elapsed.as_secs_f64())
        };
        let elapsed = collect_times(|round| round.elapsed);
        println!(
            "| {} | {:.0} | {:.0}, {:.0} | {} | {:.1} | {} |",
            name,
            rate(Some(&median(elapsed.clone()))),
            rate(elapsed.iter().max()),
            rate(elapsed.iter().min()),
            (median(collect_times(|round| round.cpu_time)) / EVENTS).as_micros(),
            median(collect_times(|round| round.start_time)).as_secs_f64(),
            rounds
                .iter()
                .map(|round| round.idle_mebibytes)
                .max()
                .unwrap_or_default(),
        );
    }
    Ok(())
}
