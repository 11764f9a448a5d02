//! Benchmarks parking, which sets aside the events of an ordering key whose delivery keeps failing. Measures how one
//! such key affects the other keys, and how long the commands take with 100,000 parked events.

use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http_body_util::BodyExt as _;
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::decision::{SECRET, plugin, signature};
use crate::queue::{Queue, Result};
use crate::worker::{CONFIG_FILE, Worker};

const KEY_COUNT: u32 = 100;
const EVENTS_PER_SECOND: u32 = 1_000;
const LOAD_SECONDS: u32 = 30;
/// The second of the run at which the destination rejects an event of key 0.
const POISON_AT_SECOND: u32 = 10;
/// The second of the run at which the destination is fixed.
const REPAIR_AT_SECOND: u32 = 20;

const LARGE_EVENT_COUNT: u32 = 100_000;

const SOURCE: &str = "[tenants.t.sources.s]\nplugin = 'hmac'\nsecrets.secret = ['env:SECRET']\n\
    options = { header = 'signature', prefix = 'sha256=', id = 'json:/id', ordering_key = 'json:/key' }\n";

/// Returns the time at which event `number` is scheduled to be sent.
fn due_time(start: Instant, number: u32) -> Instant {
    start + Duration::from_secs(1) * number / EVENTS_PER_SECOND
}

/// Runs a command with the worker's configuration, and returns how long it took.
fn time_command(program: &str, queue: &Queue, arguments: &str) -> Result<Duration> {
    let mut command = Command::new(program);
    let started = Instant::now();
    command
        .args(arguments.split(' '))
        .arg("--config")
        .arg(queue.directory.path().join(CONFIG_FILE));
    if block_in_place(|| command.env("SECRET", SECRET).stdout(Stdio::null()).status())?.success() {
        Ok(started.elapsed())
    } else {
        Err(format!("`{arguments}` failed").into())
    }
}

async fn until_drained(queue: &Queue) -> Result<()> {
    let wait = async {
        while queue.expect_empty().await.is_err() {
            sleep(Duration::from_millis(200)).await;
        }
    };
    Ok(timeout(Duration::from_mins(20), wait).await?)
}

/// Sends the events of one ordering key at their scheduled times.
async fn send(to: SocketAddr, key: u32, start: Instant) -> Result<()> {
    let (mut sender, connection) = handshake(TokioIo::new(TcpStream::connect(to).await?)).await?;
    tokio::spawn(connection);
    for number in (key..EVENTS_PER_SECOND * LOAD_SECONDS).step_by(KEY_COUNT as usize) {
        let body = format!(r#"{{"id":"{number}","key":"{key}","fill":"{:2000}"}}"#, "");
        let request = http::Request::post("/in/t/s")
            .header("host", "ladder")
            .header("signature", signature(body.as_bytes()));
        sleep_until(due_time(start, number)).await;
        sender.ready().await?;
        match sender.send_request(request.body(body)?).await? {
            response if response.status() == 202 => drop(response.collect().await?),
            response => return Err(response.status().to_string().into()),
        }
    }
    Ok(())
}

/// Runs the load and returns each event's number and lag. Fails unless every event arrived exactly once and in order
/// within its key.
async fn run(program: &str, has_poison: bool) -> Result<Vec<(u32, Duration)>> {
    eprintln!("{LOAD_SECONDS} s at {EVENTS_PER_SECOND} events a second");
    let directory = tempfile::tempdir()?;
    std::fs::write(directory.path().join("hmac.wasm"), plugin("hmac"))?;
    let queue = Queue::serve(program, directory, SOURCE)?;
    let start = Instant::now() + Duration::from_secs(1);
    let effects = Arc::new(Mutex::new(Vec::new()));
    let recorded_effects = Arc::clone(&effects);
    let repaired_at = due_time(start, REPAIR_AT_SECOND * EVENTS_PER_SECOND);
    let should_accept = move |headers: &http::HeaderMap| {
        let number = String::from_utf8_lossy(headers["ce-id"].as_bytes())
            .parse()
            .expect("a number");
        let is_poison = has_poison
            && number == POISON_AT_SECOND * EVENTS_PER_SECOND
            && Instant::now() < repaired_at;
        if !is_poison {
            recorded_effects
                .lock()
                .expect("no panic")
                .push((number, due_time(start, number).elapsed()));
        }
        !is_poison
    };
    let _worker = Worker::start(program, &queue, Duration::ZERO, "", should_accept).await?;
    let senders: JoinSet<_> = (0..KEY_COUNT)
        .map(|key| send(queue.ingress, key, start))
        .collect();
    sleep_until(repaired_at).await;
    time_command(program, &queue, "parked retry --all --total-rate 0 --wait")?;
    crate::join_all(senders).await?;
    until_drained(&queue).await?;
    let effects = effects.lock().expect("no panic").clone();
    for key in 0..KEY_COUNT {
        let result = effects
            .iter()
            .map(|(number, _)| *number)
            .filter(|number| number % KEY_COUNT == key);
        if !result.eq((key..EVENTS_PER_SECOND * LOAD_SECONDS).step_by(KEY_COUNT as usize)) {
            return Err(
                format!("the events of key {key} did not come once each and in order").into(),
            );
        }
    }
    Ok(effects)
}

/// Runs the load with and without an event that always fails. Prints the lags and writes a plot of them.
#[tokio::main]
pub async fn measure_poison(program: &str, plot: &str) -> Result<()> {
    let without_poison = run(program, false).await?;
    let with_poison = run(program, true).await?;
    let mut lines = Vec::new();
    println!("| lag, p50 and p99 | before | parked | after |\n|---|---|---|---|");
    for (name, colour, effects, is_key) in [
        ("a run without poison", "#777", &without_poison, false),
        ("the poisoned key", "#c45100", &with_poison, true),
        ("the other 99 keys", "#0060b0", &with_poison, false),
    ] {
        let percentiles = |seconds: std::ops::Range<u32>| {
            let matching_effects = effects.iter().filter(|(number, _)| {
                (number % KEY_COUNT == 0) == is_key
                    && seconds.contains(&(number / EVENTS_PER_SECOND))
            });
            let mut lags: Vec<_> = matching_effects.map(|(_, lag)| *lag).collect();
            lags.sort_unstable();
            [50, 99].map(|percent| lags[lags.len() * percent / 100])
        };
        let phases = [
            0..POISON_AT_SECOND,
            POISON_AT_SECOND..REPAIR_AT_SECOND,
            REPAIR_AT_SECOND..LOAD_SECONDS,
        ]
        .map(percentiles);
        println!(
            "| {name} | {} |",
            phases
                .map(|[p50, p99]| format!("{p50:.1?}, {p99:.1?}"))
                .join(" | ")
        );
        lines.push((
            name,
            colour,
            (0..LOAD_SECONDS)
                .map(|second| percentiles(second..second + 1)[1])
                .collect(),
        ));
    }
    let chart_markers = [
        (POISON_AT_SECOND, "poison event"),
        (REPAIR_AT_SECOND, "repair and replay"),
    ];
    Ok(std::fs::write(
        plot,
        crate::plot::lag_chart_svg(&lines, &chart_markers),
    )?)
}

/// Parks 100,000 events with the last of `programs`, lists them with each program, and replays them with the first.
#[tokio::main]
pub async fn measure_large_key(gateway: &str, programs: &[&str]) -> Result<()> {
    let (first, last) = programs
        .first()
        .zip(programs.last())
        .ok_or("name a worker")?;
    for keys in [100, LARGE_EVENT_COUNT] {
        eprintln!("parking {LARGE_EVENT_COUNT} events of {keys} keys: some minutes");
        let queue = Queue::start(gateway, LARGE_EVENT_COUNT, keys).await?;
        let worker = Worker::start(last, &queue, Duration::ZERO, "", |_| false).await?;
        until_drained(&queue).await?;
        drop(worker);
        println!(
            "| `parked list`, {keys} keys | worker runs | was killed | is stopped | its MiB |\n|---|---|---|---|---|"
        );
        for program in programs {
            let list = || time_command(program, &queue, "parked list");
            let worker = Worker::start(program, &queue, Duration::ZERO, "", |_| true).await?;
            let time_while_running = list()?;
            let memory = worker.program.memory()?;
            drop(worker);
            println!(
                "| {program} | {time_while_running:.0?} | {:.1?} | {:.0?} | {memory} |",
                list()?,
                list()?
            );
        }
        let worker = Worker::start(first, &queue, Duration::ZERO, "", |_| true).await?;
        for arguments in [
            "parked list --json",
            "parked list --id none",
            "parked retry --all --total-rate 0 --wait",
        ] {
            println!(
                "\n`{arguments}`: {:.1?}",
                time_command(first, &queue, arguments)?
            );
        }
        worker.until_called(LARGE_EVENT_COUNT).await?;
        println!("\n{} MiB after that\n", worker.program.memory()?);
    }
    Ok(())
}
