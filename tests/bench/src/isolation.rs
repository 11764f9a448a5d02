//! Measures how one tenant's outage affects another tenant, and the cost of a large backlog.
//!
//! Both use `hookgate serve` with default settings, and 2 KiB GitHub events on distinct keys.

use std::collections::HashSet;
use std::convert::Infallible;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::ops::Range;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http_body_util::BodyExt as _;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::open_loop::{connect, send_is_accepted};
use crate::program::{BASE_CONFIG, Program, SOURCE, destination_config, event_id, github_event};
use crate::queue::Result;

/// The number of events of the failing tenants.
const BURST_EVENTS: u32 = 10_000;

/// The number of connections over which a burst is sent.
const CONNECTIONS: u32 = 32;

/// The time between the healthy tenant's events.
const EVENT_INTERVAL: Duration = Duration::from_millis(10);

const ROUNDS: u32 = 3;

/// How the failing tenants' application behaves until it recovers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Behavior {
    Healthy,
    Down,
    Slow,
    Silent,
    Gone,
}

/// Each case with its name and its number of failing tenants. With 100 of them, there are 1,000 tenants.
const CASES: [(&str, Behavior, u32); 7] = [
    ("healthy", Behavior::Healthy, 1),
    ("down", Behavior::Down, 1),
    ("10 s per request", Behavior::Slow, 1),
    ("never answers", Behavior::Silent, 1),
    ("answers 410", Behavior::Gone, 1),
    ("100 of 1,000 are down", Behavior::Down, 100),
    ("100 of 1,000 never answer", Behavior::Silent, 100),
];

/// An application, and the key and arrival time of each event that it has accepted.
#[derive(Default)]
struct Application {
    accepted: Mutex<Vec<(usize, Instant)>>,
    has_recovered: AtomicBool,
}

impl Application {
    fn serve(self: &Arc<Self>, listener: TcpListener, behavior: Behavior) -> AbortOnDropHandle<()> {
        let application = Arc::clone(self);
        AbortOnDropHandle::new(tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let application = Arc::clone(&application);
                let service =
                    service_fn(move |request| Arc::clone(&application).respond(request, behavior));
                connections
                    .spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        }))
    }

    async fn respond(
        self: Arc<Self>,
        request: http::Request<hyper::body::Incoming>,
        behavior: Behavior,
    ) -> std::result::Result<http::Response<String>, Infallible> {
        let key = event_id(request.headers()).unwrap_or_default().0;
        let mut response = http::Response::default();
        let _ = request.collect().await;
        match Some(behavior).filter(|_| !self.has_recovered.load(Relaxed)) {
            Some(Behavior::Slow) => sleep(Duration::from_secs(10)).await,
            Some(Behavior::Silent) => std::future::pending().await,
            Some(Behavior::Gone) => *response.status_mut() = http::StatusCode::GONE,
            Some(Behavior::Healthy | Behavior::Down) | None => {}
        }
        if response.status().is_success() {
            self.accepted
                .lock()
                .expect("no panic")
                .push((key, Instant::now()));
        }
        Ok(response)
    }

    /// Waits until the events of `count` distinct keys have arrived.
    async fn until_keys_received(&self, count: u32, within: Duration) -> Result<()> {
        let mut keys = HashSet::new();
        let count = count as usize;
        let all_received = async {
            let mut seen_count = 0;
            while keys.len() < count {
                sleep(EVENT_INTERVAL).await;
                let accepted = self.accepted.lock().expect("no panic");
                keys.extend(accepted[seen_count..].iter().map(|(key, _)| *key));
                seen_count = accepted.len();
            }
        };
        timeout(within, all_received)
            .await
            .map_err(|_| format!("{} of {count} events arrived", keys.len()).into())
    }
}

/// A running `hookgate serve`. The tenant `b` and the idle tenants have one application, and the tenants `a0`, `a1` and
/// so on have another.
struct Instance<'a> {
    program: Program,
    gateway: &'a str,
    directory: TempDir,
}

impl<'a> Instance<'a> {
    fn start(
        gateway: &'a str,
        extra_config: &str,
        (failing, a): (u32, SocketAddr),
        b: SocketAddr,
    ) -> Result<Self> {
        let mut text = format!("{BASE_CONFIG}{extra_config}");
        let directory = tempfile::tempdir()?;
        let idle_tenants = if failing == 1 { 0 } else { failing * 9 - 1 };
        let tenants = (0..failing)
            .map(|n| (format!("a{n}"), a))
            .chain((0..idle_tenants).map(|n| (format!("idle-{n}"), b)));
        for (name, address) in tenants.chain([("b".to_owned(), b)]) {
            write!(
                text,
                "[tenants.{name}]\n{SOURCE}{}",
                destination_config(&format!("http://{address}"))
            )?;
        }
        let program = Program::serve(gateway, directory.path(), &text)?;
        Ok(Self {
            program,
            gateway,
            directory,
        })
    }

    /// Runs `destinations pause` or `destinations resume` for the tenant `a0`.
    fn pause_or_resume(&self, command: &str) -> Result<()> {
        self.run(&["destinations", command, "a0/app"])
    }

    fn run(&self, arguments: &[&str]) -> Result<()> {
        let mut process = Command::new(self.gateway);
        process.args(arguments).current_dir(self.directory.path());
        if process.stdout(Stdio::null()).status()?.success() {
            Ok(())
        } else {
            Err(format!("`{}` failed", arguments.join(" ")).into())
        }
    }

    /// Sends an event for each key as fast as possible. Each of the failing tenants gets `events_per_key` consecutive keys.
    async fn send_burst(&self, keys: Range<u32>, events_per_key: u32) -> Result<()> {
        let mut senders = JoinSet::new();
        for offset in 0..CONNECTIONS {
            let mut connection = connect(self.program.addresses[0]).await?;
            let keys = keys.clone();
            senders.spawn(async move {
                for key in keys.skip(offset as usize).step_by(CONNECTIONS as usize) {
                    while !send_is_accepted(
                        &mut connection,
                        github_event(&format!("a{}", key / events_per_key), key, 0),
                    )
                    .await
                    {
                        sleep(EVENT_INTERVAL * 10).await;
                    }
                }
            });
        }
        senders.join_all().await;
        Ok(())
    }
}

/// Sends the healthy tenant's events on a fixed schedule until `is_done`. Returns the time at which each was due.
async fn trickle(address: SocketAddr, is_done: &AtomicBool) -> Result<Vec<Instant>> {
    let mut due_times = Vec::new();
    let mut senders = JoinSet::new();
    let started = Instant::now();
    for key in (0..).take_while(|_| !is_done.load(Relaxed)) {
        due_times.push(started + EVENT_INTERVAL * key);
        sleep_until(started + EVENT_INTERVAL * key).await;
        senders.spawn(async move {
            let connection = connect(address).await;
            send_is_accepted(&mut connection.ok()?, github_event("b", key, 0))
                .await
                .then_some(())
        });
    }
    if senders.join_all().await.contains(&None) {
        Err("an event of the healthy tenant was not accepted".into())
    } else {
        Ok(due_times)
    }
}

/// Returns the delays of the healthy tenant's events during the burst, and the time that the recovery took.
async fn run_round(
    gateway: &str,
    behavior: Behavior,
    failing: u32,
) -> Result<(Vec<Duration>, Duration)> {
    let socket = TcpSocket::new_v4()?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    socket.bind(([127, 0, 0, 1], 0).into())?;
    let site = Instance::start(
        gateway,
        "",
        (failing, socket.local_addr()?),
        listener.local_addr()?,
    )?;
    let a = Arc::<Application>::default();
    let healthy_application = Arc::<Application>::default();
    let mut socket = Some(socket);
    let mut servers = vec![healthy_application.serve(listener, Behavior::Healthy)];
    if let Some(socket) = socket.take_if(|_| behavior != Behavior::Down) {
        servers.push(a.serve(socket.listen(4096)?, behavior));
    }
    let is_done = AtomicBool::new(false);
    let burst = async {
        let send_result = site
            .send_burst(0..BURST_EVENTS, BURST_EVENTS / failing)
            .await;
        is_done.store(true, Relaxed);
        send_result
    };
    let ((), due) = tokio::try_join!(burst, trickle(site.program.addresses[0], &is_done))?;
    healthy_application
        .until_keys_received(u32::try_from(due.len())?, Duration::from_secs(30))
        .await?;
    let arrivals = healthy_application
        .accepted
        .lock()
        .expect("no panic")
        .clone();

    let recovery_started = Instant::now();
    a.has_recovered.store(true, Relaxed);
    if let Some(socket) = socket {
        servers.push(a.serve(socket.listen(4096)?, behavior));
    }
    if behavior == Behavior::Gone {
        site.pause_or_resume("resume")?;
        site.run(&["parked", "retry", "--all"])?;
    }
    a.until_keys_received(BURST_EVENTS, Duration::from_mins(5))
        .await?;
    Ok((
        arrivals
            .into_iter()
            .map(|(key, at)| at - due[key])
            .collect(),
        recovery_started.elapsed(),
    ))
}

/// Measures the delay of a healthy tenant's events while other tenants send a burst to a failing application.
#[tokio::main]
pub async fn measure_outages(gateway: &str) -> Result<()> {
    hookgate_process::limits::raise_open_files();
    println!(
        "| the other destination | events of B | p50 ms | p99 ms | maximum ms | recovery s |\n|---|---|---|---|---|---|"
    );
    for (name, behavior, failing) in CASES {
        let mut delays = Vec::new();
        let mut recovery = Duration::ZERO;
        for _ in 0..ROUNDS {
            let (round_latencies, recovered) = run_round(gateway, behavior, failing).await?;
            delays.extend(round_latencies);
            recovery = recovery.max(recovered);
        }
        delays.sort_unstable();
        let [p50, p99, max] =
            [50, 99, 100].map(|percent| delays[(delays.len() - 1) * percent / 100].as_millis());
        println!(
            "| {name} | {} | {p50} | {p99} | {max} | {:.1} |",
            delays.len(),
            recovery.as_secs_f64()
        );
    }
    Ok(())
}

/// Measures the live rate, and then the memory and the rates of a backlog of `events` events.
#[tokio::main]
pub async fn measure_large_backlog(gateway: &str, events: u32) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let application = Arc::<Application>::default();
    let live_events = events / 5;
    let address = listener.local_addr()?;
    let site = Instance::start(gateway, "limits.max_backlog = 0\n", (1, address), address)?;
    let _server = application.serve(listener, Behavior::Healthy);
    println!(
        "| phase | events | events/s | highest MiB | parking file MiB |\n|---|---|---|---|---|"
    );
    let measure_phase =
        async |name: &str, count: u32, work: &mut (dyn Future<Output = Result<()>> + Unpin)| {
            let started = Instant::now();
            let mut peak_memory = 0;
            eprintln!("{name}");
            while timeout(Duration::from_secs(1), &mut *work)
                .await
                .ok()
                .transpose()?
                .is_none()
            {
                peak_memory = peak_memory.max(site.program.memory()?);
            }
            let rate = f64::from(count) / started.elapsed().as_secs_f64();
            let file = site
                .directory
                .path()
                .join("parking/parking.redb")
                .metadata()?
                .len()
                >> 20;
            println!("| {name} | {count} | {rate:.0} | {peak_memory} | {file} |");
            Result::Ok(())
        };
    let hour = Duration::from_hours(1);
    let deliver = async {
        site.send_burst(0..live_events, u32::MAX).await?;
        application.until_keys_received(live_events, hour).await
    };
    measure_phase(
        "provider to application",
        live_events,
        &mut Box::pin(deliver),
    )
    .await?;
    site.pause_or_resume("pause")?;
    let fill_backlog = async {
        site.send_burst(live_events..live_events + events, u32::MAX)
            .await?;
        let admin = site.program.addresses[1];
        let directories = hookgate_process::admin::TokenDirectories {
            parking: Some(site.directory.path().join("parking")),
            ..Default::default()
        };
        let token = directories.worker_token();
        while !hookgate_listeners::client::get_as(token.as_ref(), admin, "/destinations")
            .await?
            .1
            .starts_with(format!("a0/app  paused  {events} ").as_bytes())
        {
            sleep(EVENT_INTERVAL * 10).await;
        }
        Ok(())
    };
    measure_phase("provider to backlog", events, &mut Box::pin(fill_backlog)).await?;
    site.pause_or_resume("resume")?;
    measure_phase(
        "backlog to application",
        events,
        &mut Box::pin(application.until_keys_received(live_events + events, hour)),
    )
    .await
}
