//! Measures a shared source with 100,000 bound accounts: its ingest rate beside a plain source's, the effect of one account's
//! flood on other tenants, and the time in which a binding reaches a second gateway.
//!
//! The events are GitHub's, of 2 KiB. As GitHub does, they have the installation at the end.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use hookgate_backends::postgres::Postgres;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::api::{ADMIN_KEY, API_CONFIG, put};
use crate::decision::{SIGNATURE_HEADER, signature};
use crate::open_loop::{connect, send_for_status};
use crate::program::{BASE_CONFIG, NO_BACKPRESSURE_CONFIG, Program, TEXT_LENGTH};
use crate::queue::Result;
use crate::report::Table;

const ACCOUNT_COUNT: u32 = 100_000;
const TENANT_COUNT: u32 = 10_000;
const CONNECTIONS: u32 = 32;
const DURATION: Duration = Duration::from_secs(10);

/// The source `plain`, and the shared source `app`.
const SOURCES_CONFIG: &str = "payloads.directory = 'payloads'\nadmin.idle_metrics = false\n\
    tenants.p.sources.plain = { plugin = 'github', secrets.secret = ['env:SECRET'] }\n\
    tenants.p.sources.app = { plugin = 'github', secrets.secret = ['env:SECRET'], account = 'auto' }\n";

/// Returns a configuration in which the account `n` is bound to the tenant `t(n % TENANTS)`.
fn config(sections: &str) -> String {
    let mut text = format!("{BASE_CONFIG}{SOURCES_CONFIG}{sections}");
    for tenant in 0..TENANT_COUNT {
        let accounts: Vec<_> = (tenant..ACCOUNT_COUNT)
            .step_by(TENANT_COUNT as usize)
            .collect();
        let _ = writeln!(text, "tenants.t{tenant}.accounts.'p/app' = {accounts:?}");
    }
    text
}

fn event(source: &str, account: u32, id: u32) -> Request<Full<Bytes>> {
    let text = "x".repeat(TEXT_LENGTH);
    let body = format!(
        r#"{{"action":"opened","repository":{{"id":{id}}},"text":"{text}","installation":{{"id":{account}}}}}"#
    );
    let request = Request::post(format!("/in/p/{source}"))
        .header("host", "ladder")
        .header("x-github-event", "issues")
        .header("x-github-delivery", id)
        .header(SIGNATURE_HEADER, signature(body.as_bytes()));
    request.body(Full::from(body)).expect("a request")
}

/// Sends events of the first `accounts` accounts as fast as they are accepted. Returns their rate.
async fn measure_ingest_rate(
    gateway: SocketAddr,
    source: &'static str,
    accounts: u32,
) -> Result<f64> {
    let sent_count = Arc::new(AtomicU32::new(0));
    let started = Instant::now();
    let mut clients = JoinSet::new();
    for _ in 0..CONNECTIONS {
        let sent_count = Arc::clone(&sent_count);
        clients.spawn(async move {
            let mut connection = connect(gateway).await?;
            while started.elapsed() < DURATION {
                let id = sent_count.fetch_add(1, Relaxed);
                match send_for_status(&mut connection, event(source, id % accounts, id)).await {
                    Some(StatusCode::ACCEPTED) => {}
                    other => return Err(format!("an event got {other:?}").into()),
                }
            }
            Ok(())
        });
    }
    crate::join_all(clients).await?;
    Ok(f64::from(sent_count.load(Relaxed)) / started.elapsed().as_secs_f64())
}

async fn measure_ingest(program: &str, rounds: u32) -> Result<()> {
    let mut table = Table::new("ingest", ["events/s", "CPU us per event"]);
    for _ in 0..rounds {
        for (history, section) in [("no history", ""), ("history", "history = {}\n")] {
            for source in ["plain", "app"] {
                let directory = tempfile::tempdir()?;
                let gateway = Program::serve(
                    program,
                    directory.path(),
                    &config(&format!("{NO_BACKPRESSURE_CONFIG}{section}")),
                )?;
                let cpu_before = gateway.cpu_time()?;
                let rate = measure_ingest_rate(gateway.addresses[0], source, ACCOUNT_COUNT).await?;
                let cpu = gateway.cpu_time()?.saturating_sub(cpu_before).as_secs_f64();
                let kind = if source == "app" { "shared" } else { source };
                table.push(
                    format!("{kind}, {history}"),
                    [rate, cpu * 1e6 / rate / DURATION.as_secs_f64()],
                );
            }
        }
    }
    table.print();
    Ok(())
}

/// Starts an application, and returns the sections that send every event to it. It reports the tenant of each event that is
/// not from the account 0.
async fn start_application() -> Result<(String, mpsc::UnboundedReceiver<String>)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let (arrived, arrivals) = mpsc::unbounded_channel();
    let respond = move |request: Request<Incoming>| {
        let header = |name| request.headers().get(name)?.to_str().ok();
        if header("ce-hookgateaccount") != Some("0") {
            let _ = arrived.send(header("ce-hookgatetenant").unwrap_or_default().to_owned());
        }
        async {
            request
                .into_body()
                .collect()
                .await
                .map(|_| Response::new(String::new()))
        }
    };
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let service = service_fn(respond.clone());
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    let sections = format!(
        "destinations.app = {{ url = '{url}', allow_private = true }}\nroutes = [{{ to = ['app'] }}]\n"
    );
    Ok((sections, arrivals))
}

/// Sends one event, and returns its tenant once it has arrived.
async fn deliver(
    gateway: SocketAddr,
    account: u32,
    id: u32,
    arrivals: &mut mpsc::UnboundedReceiver<String>,
) -> Result<String> {
    match send_for_status(&mut connect(gateway).await?, event("app", account, id)).await {
        Some(StatusCode::ACCEPTED) => Ok(timeout(6 * DURATION, arrivals.recv())
            .await?
            .unwrap_or_default()),
        other => Err(format!("another tenant's event got {other:?}").into()),
    }
}

fn median_and_max_ms(mut times: Vec<Duration>) -> [f64; 2] {
    times.sort();
    [times[times.len() / 2], times[times.len() - 1]].map(crate::as_millis)
}

async fn measure_flood(program: &str) -> Result<()> {
    let mut table = Table::new(
        "flooding tenant",
        ["its events/s", "others' median ms", "others' longest ms"],
    );
    for (name, limit) in [
        ("no limit", ""),
        ("over its rate", "tenants.t0.limits.rate = 100\n"),
    ] {
        let (sections, mut arrivals) = start_application().await?;
        let directory = tempfile::tempdir()?;
        let text = config(&format!("history = {{}}\n{sections}{limit}"));
        let gateway = Program::serve(program, directory.path(), &text)?;
        let flood = tokio::spawn(measure_ingest_rate(gateway.addresses[0], "app", 1));
        let mut delays = Vec::new();
        for account in (1..TENANT_COUNT).take_while(|_| !flood.is_finished()) {
            let started = Instant::now();
            deliver(
                gateway.addresses[0],
                account,
                u32::MAX - account,
                &mut arrivals,
            )
            .await?;
            delays.push(started.elapsed());
            sleep(Duration::from_millis(20)).await;
        }
        let [median, longest] = median_and_max_ms(delays);
        table.push(name, [flood.await??, median, longest]);
    }
    table.print();
    Ok(())
}

/// Measures the time from the request that binds an account until the other gateway's events arrive as the tenant's.
async fn measure_binding(program: &str) -> Result<()> {
    let server = Postgres::start("", &[])?;
    let (sections, mut arrivals) = start_application().await?;
    let url = server.url("postgres");
    let text = config(&format!(
        "{API_CONFIG}api.database = 'main'\ndatabases.main.url = '{url}'\n{sections}"
    ));
    let directories = [tempfile::tempdir()?, tempfile::tempdir()?];
    let mut gateways = Vec::new();
    for directory in &directories {
        std::fs::write(directory.path().join("key"), ADMIN_KEY)?;
        gateways.push(Program::serve(program, directory.path(), &text)?);
    }
    let mut api = connect(gateways[0].addresses[2]).await?;
    put(&mut api, "acme", json!({})).await?;
    let mut durations = Vec::new();
    let mut ids = 0..;
    for account in ACCOUNT_COUNT..ACCOUNT_COUNT + 20 {
        let started = Instant::now();
        put(
            &mut api,
            &format!("acme/accounts/p/app/{account}"),
            json!({}),
        )
        .await?;
        for id in &mut ids {
            if deliver(gateways[1].addresses[0], account, id, &mut arrivals).await? == "acme" {
                break;
            }
            sleep(Duration::from_millis(5)).await;
        }
        durations.push(started.elapsed());
    }
    let mut table = Table::new("binding", ["median ms", "longest ms"]);
    table.push("at the other gateway", median_and_max_ms(durations));
    table.print();
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
pub async fn measure(program: &str, rounds: u32) -> Result<()> {
    measure_ingest(program, rounds).await?;
    measure_flood(program).await?;
    measure_binding(program).await
}
