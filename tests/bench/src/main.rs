//! The `ladder` benchmark program. `make bench` builds it with optimization.
//!
//! The ladder is a series of servers, called rungs, each of which adds one cost to the previous one. This program
//! serves the lower rungs. The upper rungs are the gateway itself.
//!
//! | command | purpose |
//! |---|---|
//! | `end-to-end`, `relay` | measure the path from provider to application beside qhook and a plain relay (see [`end_to_end`]) |
//! | `compare` | compares two builds on that work |
//! | `stages` | divides its CPU time into stages (see [`end_to_end::stages`]) |
//! | `sustained` | looks for pauses and growth under a long load |
//! | `postgres-queue`, `postgres-depth` | measure the claims and the queue in PostgreSQL, and a receive from a deep queue |
//! | `endless-template` | measures the delay that one tenant's looping template causes for others |
//! | `noisy-tenant` | fails if a tenant that exhausts disk, memory and history affects another |
//! | `idle`, `connections`, `tenants`, `fill` | measure start time, memory and disk use (see [`footprint`]) |
//! | `serve RUNG` | serves rung 1 (plain hyper), 2 (native HMAC) or 3 (the plugin in a new sandbox instance) |
//! | `sandbox` | alternates native and sandboxed verification on one thread and prints the medians |
//! | `load` | sends deliveries at a fixed rate (see [`open_loop`]) |
//! | `redis MS`, `aws MS` | run backends that delay each call by `MS` milliseconds (see [`emulator`]) |
//! | `fsync` | measures the storage device alone |
//! | `queue` | consumes the embedded queue with the AWS SDK (see [`queue`]) |
//! | `worker` | consumes the embedded queue with the worker (see [`worker`]) |
//! | `single` | measures the path from provider to application in one and two processes (see [`single`]) |
//! | `builds` | compares builds of the single program on that path |
//! | `reshape` | measures the cost of filters, templates and transforms on that path |
//! | `tracing` | measures the cost of traces on that path |
//! | `isolation`, `drain` | measure the effect of an outage on another tenant, and a large backlog (see [`isolation`]) |
//! | `history-ingest`, `history-search` | measure the cost of recording, and searches in a large history (see [`history`]) |
//! | `large` | measures small events beside bursts of large ones, and the spill (see [`large`]) |
//! | `accounts` | measures a shared source with 100,000 accounts (see [`accounts`]) |
//! | `control` | measures a change to one tenant among many (see [`control`]) |
//! | `console` | measures the pages of the console with many tenants and events (see [`console`]) |
//! | `poison`, `parked` | measure the handling of failing events (see [`parking`]) |
//! | `postgres` | measures delivery into a database (see [`postgres`]) |
//! | `hot-row` | measures concurrent writers of one row (see [`hot_row`]) |
//!
//! The remaining commands are used by `neighbour.sh` (see [`crowd`]) and `refusals.sh`.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "every benchmark prints its progress and results"
)]

mod accounts;
mod api;
mod console;
mod control;
mod crowd;
mod decision;
mod emulator;
mod end_to_end;
mod footprint;
mod history;
mod hot_row;
mod isolation;
mod large;
mod open_loop;
mod parking;
mod plot;
mod postgres;
mod postgres_depth;
mod program;
mod provider;
mod queue;
mod report;
mod single;
mod worker;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use decision::{
    accepts, body, body_frame, delivery, github_plugin, native_key, setup, signature,
    signed_delivery, verify,
};
use footprint::deep_queue::{self, Fill};
use hookgate_plugin_host::{SourceSetup, WasmPlugin};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use mimalloc::MiMalloc;
use ring::hmac;

/// The same allocator as the gateway uses.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

const USAGE: &str = "ladder end-to-end HOOKGATE QHOOK ROUNDS OUTPUT.json, ladder relay ADDRESS, \
    ladder compare HOOKGATE HOOKGATE [ROUNDS], ladder stages HOOKGATE OUTPUT.data [paced], \
    ladder sustained HOOKGATE SECONDS [postgres], ladder endless-template HOOKGATE, \
    ladder postgres-queue HOOKGATE QHOOK ROUNDS, ladder postgres-depth MESSAGES, \
    ladder noisy-tenant HOOKGATE SECONDS, ladder accounts HOOKGATE ROUNDS, \
    ladder idle HOOKGATE, ladder connections HOOKGATE COUNT, ladder tenants HOOKGATE COUNT [all-metrics], \
    ladder fill HOOKGATE MESSAGES [with-claims], \
    ladder serve 1|2|3, ladder sandbox, ladder sign LENGTH COUNT, \
    ladder load|load-a ADDRESS RATE SECONDS CONNECTIONS SIGNED, ladder redis MS, ladder aws MS, \
    ladder crowd ADDRESS RATE SECONDS CONNECTIONS SIGNED, ladder busy THOUSANDTHS SECONDS, \
    ladder silent, ladder endless-plugin FILE, ladder fsync DIRECTORY, ladder queue HOOKGATE DEPTH, \
    ladder worker HOOKGATE.., ladder backlog HOOKGATE DEPTH, \
    ladder poison HOOKGATE SVG, ladder parked HOOKGATE.., ladder postgres HOOKGATE.., \
    ladder hot-row HOOKGATE, ladder single HOOKGATE, ladder builds HOOKGATE.., ladder reshape HOOKGATE REDACT.wasm ROUNDS, \
    ladder tracing HOOKGATE.., \
    ladder isolation HOOKGATE, ladder drain HOOKGATE EVENTS, ladder history-ingest HOOKGATE, ladder history-search HOOKGATE EVENTS, \
    ladder large HOOKGATE [DIRECTORY], ladder control HOOKGATE TENANTS, ladder console HOOKGATE sqlite|postgres EVENTS TENANTS";

fn main() {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["serve", "1"] => serve(Baseline::Raw),
        ["serve", "2"] => serve(Baseline::Native(native_key())),
        ["serve", "3"] => serve(Baseline::Sandbox(github_plugin(), setup())),
        ["sandbox"] => compare(),
        ["sign", length, count] => {
            sign(parse_number(length) as usize, parse_number(count).into())
                .expect("somewhere to write to");
        }
        [
            to @ ("load" | "load-a"),
            address,
            rate,
            seconds,
            connections,
            signed,
        ] => {
            run_load(load_from_arguments(
                if to == "load" { "t/gh" } else { "a/gh" },
                address,
                [rate, seconds, connections],
                signed,
            ));
        }
        ["crowd", address, rate, seconds, connections, signed] => {
            let flood = load_from_arguments("a/gh", address, [rate, seconds, connections], signed);
            crowd::run_abusive_clients(flood).expect("connections");
        }
        ["busy", thousandths, seconds] => {
            let duration = Duration::from_secs(parse_number(seconds).into());
            crowd::burn_cpu(parse_number(thousandths), duration);
        }
        ["silent"] => crowd::run_unresponsive_server().expect("a port"),
        ["endless-plugin", file] => crowd::write_endless_plugin(file).expect("a writable file"),
        ["redis", delay] => emulator::redis(Duration::from_millis(parse_number(delay).into())),
        ["aws", delay] => emulator::aws(Duration::from_millis(parse_number(delay).into())),
        ["fsync", directory] => {
            measure_fsync(directory).expect("a directory that can be written to");
        }
        ref other => measure(other).expect("a measurement"),
    }
}

/// Runs a benchmark that starts Hookgate's programs itself.
fn measure(arguments: &[&str]) -> queue::Result<()> {
    match *arguments {
        ["end-to-end", gateway, qhook, rounds, output] => {
            end_to_end::measure(gateway, qhook, parse_number(rounds), output.as_ref())
        }
        ["relay", application] => end_to_end::relay::serve(application.parse()?),
        ["compare", old, new] => end_to_end::compare([old, new], 3),
        ["compare", old, new, rounds] => end_to_end::compare([old, new], parse_number(rounds)),
        ["stages", gateway, output, ref pace @ ..] if matches!(pace, [] | ["paced"]) => {
            end_to_end::stages::measure(gateway, output, !pace.is_empty())
        }
        ["sustained", gateway, seconds, ref store @ ..] if matches!(store, [] | ["postgres"]) => {
            end_to_end::sustained::measure(gateway, parse_number(seconds), !store.is_empty())
        }
        ["postgres-queue", gateway, qhook, rounds] => {
            end_to_end::postgres::measure(gateway, qhook, parse_number(rounds))
        }
        ["postgres-depth", depth] => postgres_depth::measure(parse_number(depth)),
        ["endless-template", gateway] => end_to_end::endless_template::measure(gateway),
        ["noisy-tenant", gateway, seconds] => {
            end_to_end::noisy_tenant::measure(gateway, parse_number(seconds))
        }
        ["accounts", gateway, rounds] => accounts::measure(gateway, parse_number(rounds)),
        ["idle", gateway] => footprint::measure_idle(gateway),
        ["connections", gateway, count] => {
            footprint::measure_connections(gateway, parse_number(count))
        }
        ["tenants", gateway, count] => footprint::tenants::measure(
            gateway,
            parse_number(count),
            "admin.idle_metrics = false\n",
        ),
        ["tenants", gateway, count, "all-metrics"] => {
            footprint::tenants::measure(gateway, parse_number(count), "")
        }
        ["fill", gateway, depth] => {
            deep_queue::measure(gateway, parse_number(depth), Fill::Messages)
        }
        ["fill", gateway, depth, "with-claims"] => {
            deep_queue::measure(gateway, parse_number(depth), Fill::Deliveries)
        }
        ["queue", gateway, depth] => queue::measure(gateway, parse_number(depth)),
        ["worker", gateway, ..] => worker::measure_throughput(gateway, &arguments[1..]),
        ["single", gateway] => single::compare(gateway),
        ["builds", ref gateways @ ..] => single::compare_builds(gateways),
        ["isolation", gateway] => isolation::measure_outages(gateway),
        ["control", gateway, tenants] => control::measure(gateway, parse_number(tenants)),
        [
            "console",
            gateway,
            store @ ("sqlite" | "postgres"),
            events,
            tenants,
        ] => console::measure(gateway, store, parse_number(events), parse_number(tenants)),
        ["history-ingest", gateway] => history::measure_ingest(gateway),
        ["history-search", gateway, events] => {
            history::search::measure(gateway, parse_number(events))
        }
        ["drain", gateway, events] => {
            isolation::measure_large_backlog(gateway, parse_number(events))
        }
        ["backlog", gateway, depth] => worker::measure_backlog(gateway, parse_number(depth)),
        ["poison", gateway, plot] => parking::measure_poison(gateway, plot),
        ["parked", gateway, ..] => parking::measure_large_key(gateway, &arguments[1..]),
        ["postgres", gateway, ..] => postgres::measure_throughput(gateway, &arguments[1..]),
        ["hot-row", gateway] => hot_row::compare(gateway),
        ["reshape", gateway, redact, rounds] => single::reshape::compare(gateway, redact, rounds),
        ["tracing", gateway, ref others @ ..] => single::tracing::compare(gateway, others),
        ["large", gateway, ref parent @ ..] if parent.len() < 2 => {
            large::measure(gateway, parent.first().copied())
        }
        _ => {
            println!("{USAGE}");
            Ok(())
        }
    }
}

fn parse_number(text: &str) -> u32 {
    text.parse().expect("a number")
}

/// Prints the text before and after a body's number, one line each, followed by the signatures of bodies 1 to `count`.
fn sign(length: usize, count: u64) -> std::io::Result<()> {
    use std::io::Write;
    let mut out = std::io::BufWriter::new(std::io::stdout().lock());
    let (head, tail) = body_frame(length);
    writeln!(out, "{head}\n{tail}")?;
    for number in 1..=count {
        writeln!(out, "{}", signature(&body(length, number)))?;
    }
    out.flush()
}

fn as_millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Builds the load for a source from a file that `ladder sign` wrote.
fn load_from_arguments(
    source: &str,
    address: &str,
    [rate, seconds, connections]: [&str; 3],
    file: &str,
) -> open_loop::Load {
    let signature_file = std::fs::read_to_string(file).expect("a file of `ladder sign`");
    let mut lines = signature_file.lines().map(str::to_owned);
    let head = lines.next().unwrap_or_default();
    let tail = lines.next().unwrap_or_default();
    open_loop::Load {
        address: address.parse().expect("an address"),
        source: source.to_owned(),
        rate: parse_number(rate),
        duration: Duration::from_secs(parse_number(seconds).into()),
        connections: parse_number(connections) as usize,
        body_frame: (head, tail),
        signatures: lines.collect(),
    }
}

/// Sends the load. Prints the number of measured deliveries, the 50th, 99th and 99.9th latency percentiles in ms, and
/// the number of failures.
fn run_load(load: open_loop::Load) {
    let latencies = open_loop::run(load).expect("connections");
    let [p50, p99, p999] =
        [500, 990, 999].map(|permille| as_millis(latencies.quantile_permille(permille)));
    let count = latencies.count();
    let failed = latencies.failed;
    println!("RESULT {count} {p50:.3} {p99:.3} {p999:.3} {failed}");
}

/// Repeatedly appends 4 KiB to a file and syncs it. Prints the 50th and 99th latency percentiles in ms.
fn measure_fsync(directory: &str) -> std::io::Result<()> {
    use std::io::Write;
    let path = std::path::Path::new(directory).join("fsync");
    let mut file = std::fs::File::create(&path)?;
    let mut durations = Vec::new();
    for _ in 0..1000 {
        file.write_all(&[7; 4096])?;
        let started = Instant::now();
        file.sync_data()?;
        durations.push(started.elapsed());
    }
    std::fs::remove_file(path)?;
    durations.sort();
    println!(
        "RESULT {:.3} {:.3}",
        as_millis(durations[500]),
        as_millis(durations[990])
    );
    Ok(())
}

enum Baseline {
    Raw,
    Native(hmac::Key),
    Sandbox(Box<WasmPlugin>, Arc<SourceSetup>),
}

#[tokio::main]
async fn serve(baseline: Baseline) {
    let baseline = Arc::new(baseline);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    println!(
        "ready: http://{}",
        listener.local_addr().expect("an address")
    );
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            continue;
        };
        let _ = stream.set_nodelay(true);
        let baseline = Arc::clone(&baseline);
        let service = service_fn(move |request| respond(Arc::clone(&baseline), request));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

async fn respond(
    baseline: Arc<Baseline>,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    let body = body
        .collect()
        .await
        .map(http_body_util::Collected::to_bytes)
        .unwrap_or_default();
    let is_valid = match &*baseline {
        Baseline::Raw => true,
        Baseline::Native(key) => verify(key, &head.headers, &body),
        Baseline::Sandbox(plugin, setup) => accepts(plugin, &delivery(head.headers, body), setup),
    };
    let mut response = Response::new(Full::default());
    *response.status_mut() = if is_valid {
        http::StatusCode::ACCEPTED
    } else {
        http::StatusCode::UNAUTHORIZED
    };
    Ok(response)
}

/// Alternates native and sandboxed verification on one thread and prints the results.
fn compare() {
    let key = native_key();
    let plugin = github_plugin();
    let setup = setup();
    println!("| body | native us | sandbox us | added us | ratio |\n|---|---|---|---|---|");
    for length in [256, 2 << 10, 20 << 10, 1 << 20] {
        let delivery = signed_delivery(length);
        let rounds = if length > 100_000 { 20 } else { 2000 };
        let mut native = Vec::new();
        let mut sandboxed = Vec::new();
        for _ in 0..15 {
            native.push(mean_call_time(rounds, || {
                verify(&key, &delivery.headers, &delivery.body)
            }));
            sandboxed.push(mean_call_time(rounds, || {
                accepts(&plugin, &delivery, &setup)
            }));
        }
        let native = median(native);
        let sandboxed = median(sandboxed);
        let n = native.as_secs_f64() * 1e6;
        let s = sandboxed.as_secs_f64() * 1e6;
        println!(
            "| {length} | {n:.2} | {s:.2} | {:.2} | {:.3} |",
            s - n,
            s / n
        );
    }
}

fn mean_call_time(rounds: u32, mut call: impl FnMut() -> bool) -> Duration {
    let started = Instant::now();
    for _ in 0..rounds {
        assert!(call());
    }
    started.elapsed() / rounds
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort();
    times[times.len() / 2]
}

/// Waits for all tasks, and returns the first error.
async fn join_all(tasks: tokio::task::JoinSet<queue::Result<()>>) -> queue::Result<()> {
    tasks.join_all().await.into_iter().collect()
}
