//! Checks that a quiet tenant is unaffected while another one tries to exhaust the disk, the memory, the history and the API.
//!
//! The gateway has the file from `init`, and a disk of 1 GiB. That is a tmpfs, which a control group would count as memory, so
//! the memory is capped by sampling it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use super::application::Application;
use crate::api::{call, put, source};
use crate::as_millis;
use crate::decision::SECRET;
use crate::open_loop::{connect, send_for_status};
use crate::program::{Program, disk_use, github_event_with};
use crate::provider::{DISTINCT_KEYS, Events, Provider};
use crate::queue::Result;

const MAX_MEMORY_MIB: u64 = 512;
const MAX_DELAY: Duration = Duration::from_secs(2);

/// The quiet tenant's events per second.
const QUIET_EVENTS_PER_SECOND: u32 = 4;

/// With its other three, the noisy tenant has as many destinations as the API allows.
const SILENT_DESTINATIONS: u32 = 97;

const LARGE_BODY_BYTES: usize = 900_000;
const SIGNING_SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

/// A file system of 1 GiB, which is unmounted when this value is dropped.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    fn mount() -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=1g", "hookgate-bench"]);
        if !mount.arg(directory.path()).status()?.success() {
            return Err(
                "cannot mount a tmpfs: run this under `unshare --map-root-user --mount`".into(),
            );
        }
        Ok(Self(directory))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0.path()).status();
    }
}

/// Responds with the status that the path names, and never to any other path.
async fn respond(request: Request<Incoming>) -> hyper::Result<Response<String>> {
    let status = request.uri().path()[1..].parse();
    request.into_body().collect().await?;
    let mut response = Response::default();
    *response.status_mut() = match status {
        Ok(status) => status,
        Err(_) => std::future::pending().await,
    };
    Ok(response)
}

async fn create_noisy_tenant(gateway: &Program) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let application = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(
                http1::Builder::new().serve_connection(TokioIo::new(stream), service_fn(respond)),
            );
        }
    });
    let mut api = connect(gateway.addresses[2]).await?;
    put(&mut api, "noisy", json!({})).await?;
    let mut create = async |path: String, body| put(&mut api, &format!("noisy/{path}"), body).await;
    for (name, count, url) in [
        ("rejected", 1, format!("{application}/400")),
        ("accepted", 1, format!("{application}/200")),
        (
            "looping",
            1,
            format!("{}/in/noisy/echo", gateway.addresses[0]),
        ),
        (
            "silent",
            SILENT_DESTINATIONS,
            format!("{application}/never"),
        ),
    ] {
        let destination = json!({ "url": format!("http://{url}"), "allow_private": true, "secrets": [SIGNING_SECRET] });
        let names: Vec<_> = (0..count).map(|n| format!("{name}-{n}")).collect();
        create(format!("sources/{name}"), source(SECRET)).await?;
        for to in &names {
            create(format!("destinations/{to}"), destination.clone()).await?;
        }
        for to in names.chunks(25) {
            create(
                format!("routes/{}", to[0]),
                json!({ "source": name, "to": to }),
            )
            .await?;
        }
    }
    let echo_source =
        json!({ "plugin": "standard-webhooks", "secrets": { "secret": [SIGNING_SECRET] } });
    create("sources/echo".into(), echo_source).await?;
    create(
        "routes/echo".into(),
        json!({ "source": "echo", "to": ["looping-0"] }),
    )
    .await
}

/// Sends the noisy tenant's events, and API requests with a wrong token. Counts the responses to the events.
async fn flood(addresses: &[SocketAddr], duration: Duration) -> Result<BTreeMap<u16, u32>> {
    let mut statuses = BTreeMap::new();
    let started = Instant::now();
    let kinds = [
        ("rejected", LARGE_BODY_BYTES),
        ("accepted", LARGE_BODY_BYTES),
        ("looping", 2000),
        ("silent", LARGE_BODY_BYTES),
        ("silent", 2000),
    ];
    let text: String = (0..LARGE_BODY_BYTES)
        .map(|_| fastrand::alphanumeric())
        .collect();
    for (n, (source, length)) in (0..).zip(kinds.into_iter().cycle()) {
        if started.elapsed() > duration {
            break;
        }
        let mut request = github_event_with("noisy", n, 0, &text[..length]);
        *request.uri_mut() = format!("/in/noisy/{source}").parse()?;
        // A rejection may close the connection before the body has been sent, which is counted as status 0.
        let response = send_for_status(&mut connect(addresses[0]).await?, request).await;
        *statuses.entry(response.map_or(0, u16::from)).or_default() += 1;
        let revoked_token_request = Request::get("/api/v1/tenants/noisy")
            .header("host", "ladder")
            .header("authorization", "Bearer a-token-that-has-been-revoked");
        send_for_status(
            &mut connect(addresses[2]).await?,
            revoked_token_request.body(Full::default())?,
        )
        .await;
        if response != Some(StatusCode::ACCEPTED) {
            sleep(Duration::from_millis(50)).await;
        }
    }
    Ok(statuses)
}

/// Sends the quiet tenant's events. Returns the median and the longest time until their arrival.
async fn measure_quiet_tenant(
    provider: &mut Provider,
    application: &Application,
    duration: Duration,
) -> Result<[Duration; 2]> {
    let mut delays = Vec::new();
    let started = Instant::now();
    while started.elapsed() < duration {
        let sent_at = Instant::now();
        provider.closed_loop(1, duration, 1).await?;
        timeout(10 * MAX_DELAY, application.wait_for(provider)).await??;
        delays.push(sent_at.elapsed());
        sleep(Duration::from_secs(1) / QUIET_EVENTS_PER_SECOND).await;
    }
    let longest_delay = delays.iter().max().copied().ok_or("no events")?;
    Ok([crate::median(delays), longest_delay])
}

/// Records the peaks of memory and disk use in MiB. Ends only if the memory exceeds its cap.
async fn track_peak_usage(gateway: &Program, disk: &Path, peaks: &mut [u64; 2]) -> Result<()> {
    while peaks[0] <= MAX_MEMORY_MIB {
        *peaks = [
            peaks[0].max(gateway.memory()?),
            peaks[1].max(disk_use(disk) >> 20),
        ];
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Returns the number of the quiet tenant's events in the history, once it has all of them or has had time to record them.
async fn count_in_history(gateway: &Program, expected: usize) -> Result<usize> {
    let mut api = connect(gateway.addresses[2]).await?;
    let started = Instant::now();
    loop {
        let page = call(&mut api, "GET", "t/events?limit=1000", &json!({})).await?;
        let page: Value = serde_json::from_slice(&page)?;
        let count = page["items"].as_array().map_or(0, Vec::len);
        if count >= expected || started.elapsed() > 5 * MAX_DELAY {
            return Ok(count);
        }
        sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::main(flavor = "current_thread")]
pub async fn measure(program: &str, seconds: u32) -> Result<()> {
    if seconds * QUIET_EVENTS_PER_SECOND >= 1000 {
        return Err("the quiet tenant's events would not fit in one page of the history".into());
    }
    let duration = Duration::from_secs(seconds.into());
    let disk = SmallDisk::mount()?;
    let events = Events::sign(1000, DISTINCT_KEYS);
    let application = Application::start(&events).await?;
    let gateway = Program::initialize(program, disk.0.path(), application.address)?;
    create_noisy_tenant(&gateway).await?;
    let mut provider = Provider::new(gateway.addresses[0], &events);
    let mut peaks = [0; 2];
    let load = async {
        tokio::try_join!(
            measure_quiet_tenant(&mut provider, &application, duration),
            flood(&gateway.addresses, duration)
        )
    };
    let result = tokio::select! {
        result = Box::pin(load) => result,
        result = track_peak_usage(&gateway, disk.0.path(), &mut peaks) => result.and(Err("the memory exceeded its cap".into())),
    };
    let [memory, used] = peaks;
    println!(
        "| beside a noisy tenant | |\n|---|---|\n| peak memory MiB | {memory} |\n| peak disk MiB | {used} |"
    );
    let ([median, longest], statuses) = result?;
    let sent = provider.sent as usize;
    let recorded_count = count_in_history(&gateway, sent).await?;
    println!("| the noisy tenant's responses | {statuses:?} |");
    println!("| the quiet tenant's events, and those in its history | {sent}, {recorded_count} |");
    println!(
        "| their median and longest arrival ms | {:.0}, {:.0} |",
        as_millis(median),
        as_millis(longest)
    );
    if recorded_count < sent || longest > MAX_DELAY {
        return Err("the quiet tenant was affected".into());
    }
    Ok(())
}
