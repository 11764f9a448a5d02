//! Benchmarks the worker on the embedded queue: its throughput compared with a plain AWS SDK loop, and its memory use
//! with a slow destination.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hookgate_consumer::Consumer;
use hookgate_consumer::aws::AccessKey;
use hookgate_consumer::worker::ParkingSettings;
use http_body_util::BodyExt as _;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::decision::SECRET;
use crate::program::Program;
use crate::queue::{Queue, Result};

const ROUND_EVENTS: u32 = 10_000;
const ROUNDS: u32 = 7;

/// The configuration of a separate worker, which is in its gateway's directory.
pub const CONFIG_FILE: &str = "separate.toml";

/// Returns the keys with which a separate worker reaches the embedded queue at `listener`.
pub fn role_config(listener: SocketAddr) -> String {
    format!(
        "queue.listen = {{ address = '{listener}', access_keys.ladder = 'env:SECRET' }}\nadmin.listen = '127.0.0.1:0'\n"
    )
}

/// A worker process, with a destination that runs in the benchmark process.
pub struct Worker {
    pub program: Program,
    /// Gains one permit for each request that the destination receives.
    calls: Arc<Semaphore>,
}

/// A function that decides from the request headers whether the destination accepts an event.
pub trait AcceptRule: Fn(&http::HeaderMap) -> bool + Clone + Send + 'static {}
impl<F: Fn(&http::HeaderMap) -> bool + Clone + Send + 'static> AcceptRule for F {}

pub async fn serve_destination(
    listener: TcpListener,
    calls: Arc<Semaphore>,
    latency: Duration,
    accepts: impl AcceptRule,
) {
    while let Ok((stream, _)) = listener.accept().await {
        let calls = Arc::clone(&calls);
        let accepts = accepts.clone();
        let service = service_fn(move |request: http::Request<hyper::body::Incoming>| {
            let calls = Arc::clone(&calls);
            let mut response = http::Response::new(String::new());
            if !accepts(request.headers()) {
                *response.status_mut() = http::StatusCode::UNPROCESSABLE_ENTITY;
            }
            async move {
                let _ = request.collect().await;
                if !latency.is_zero() {
                    sleep(latency).await;
                }
                calls.add_permits(1);
                Ok::<_, Infallible>(response)
            }
        });
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

impl Worker {
    pub async fn start(
        program: &str,
        queue: &Queue,
        latency: Duration,
        extra_config: &str,
        accepts: impl AcceptRule,
    ) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let calls = Arc::new(Semaphore::new(0));
        let application_address = listener.local_addr()?;
        tokio::spawn(serve_destination(
            listener,
            Arc::clone(&calls),
            latency,
            accepts,
        ));
        let extra_config = format!(
            "destinations.a.url = 'http://{application_address}'\ndestinations.a.allow_private = true\n\
             destinations.a.secrets = ['env:SECRET']\n{extra_config}"
        );
        let mut worker = Self::with_config(program, queue, &extra_config)?;
        worker.calls = calls;
        Ok(worker)
    }

    /// Starts the worker with `extra_config` appended to its configuration. `extra_config` must define the destination `a`.
    pub fn with_config(program: &str, queue: &Queue, extra_config: &str) -> Result<Self> {
        let config = queue.directory.path().join(CONFIG_FILE);
        let address = queue.gateway.addresses[2];
        let text = format!(
            "{}routes = [{{ to = ['a'] }}]\n{extra_config}",
            role_config(address)
        );
        std::fs::write(&config, text)?;
        let mut command = Program::command(program, "serve --role worker", &config);
        command.env("RUST_LOG", "error,hookgate_consumer::work=off");
        Ok(Self {
            program: Program::spawn(&mut command)?,
            calls: Arc::new(Semaphore::new(0)),
        })
    }

    pub async fn until_called(&self, times: u32) -> Result<()> {
        timeout(Duration::from_mins(10), self.calls.acquire_many(times))
            .await??
            .forget();
        Ok(())
    }

    pub async fn metric(&self, name: &str) -> Result<u32> {
        let (_, page) =
            hookgate_listeners::client::get(self.program.addresses[0], "/metrics").await?;
        let name = format!("hookgate_worker_{name} ");
        let value = str::from_utf8(&page)?
            .lines()
            .find_map(|line| line.strip_prefix(&name));
        Ok(value.ok_or("no such metric")?.parse()?)
    }

    pub async fn until_idle(&self) -> Result<()> {
        while self.metric("in_flight").await? > 0 {
            sleep(Duration::from_millis(2)).await;
        }
        Ok(())
    }
}

/// A method of draining a queue that the benchmark measures.
#[derive(Debug, Clone, Copy)]
enum Method<'a> {
    /// This many SDK clients, each of which receives 10 messages and deletes them in one call.
    Loop(u32),
    /// The consumer library with a handler that does nothing.
    Library,
    /// `serve --role worker` of the program at this path, posting signed requests to a destination.
    Program(&'a str),
}

impl Method<'_> {
    async fn drain_queue(self, queue: &Queue) -> Result<Duration> {
        match self {
            Self::Loop(clients) => queue.consume(ROUND_EVENTS, clients).await,
            Self::Library => {
                let mut consumer = Consumer::new(&queue.url);
                consumer.key = Some(AccessKey {
                    id: "ladder".into(),
                    secret: SECRET.to_owned().into(),
                });
                consumer.parking = ParkingSettings::File(queue.directory.path().join("parking"));
                let calls = Arc::new(Semaphore::new(0));
                let started = Instant::now();
                let all_received = Arc::clone(&calls).acquire_many_owned(ROUND_EVENTS);
                let handler = move |_| {
                    calls.add_permits(1);
                    async { Ok(()) }
                };
                consumer
                    .run_until(handler, async { drop(all_received.await) })
                    .await?;
                Ok(started.elapsed())
            }
            Self::Program(program) => {
                let worker = Worker::start(program, queue, Duration::ZERO, "", |_| true).await?;
                let started = Instant::now();
                worker.until_called(ROUND_EVENTS).await?;
                worker.until_idle().await?;
                Ok(started.elapsed())
            }
        }
    }
}

/// Drains a new queue with each method in alternating rounds, and prints the medians.
#[tokio::main]
pub async fn measure_throughput(gateway: &str, workers: &[&str]) -> Result<()> {
    let mut methods = vec![Method::Loop(1), Method::Loop(8), Method::Library];
    methods.extend(workers.iter().copied().map(Method::Program));
    println!("| keys | way | events/s | of Loop(1) | of Loop(8) |\n|---|---|---|---|---|");
    for keys in [ROUND_EVENTS, 100] {
        let mut durations = vec![Vec::new(); methods.len()];
        for turn in 1..=ROUNDS {
            eprintln!("turn {turn} of {ROUNDS}");
            for (method, durations) in methods.iter().zip(&mut durations) {
                let queue = Queue::start(gateway, ROUND_EVENTS, keys).await?;
                durations.push(method.drain_queue(&queue).await?);
                queue.expect_empty().await?;
            }
        }
        let rates = durations
            .into_iter()
            .map(|durations| f64::from(ROUND_EVENTS) / crate::median(durations).as_secs_f64());
        let rates: Vec<_> = rates.collect();
        for (method, rate) in methods.iter().zip(&rates) {
            println!(
                "| {keys} | {method:?} | {rate:.0} | {:.2} | {:.2} |",
                rate / rates[0],
                rate / rates[1]
            );
        }
    }
    Ok(())
}

/// Drains a deep queue into a destination that takes 1 s per event. Each event waits 4 s for its turn, so its 3 s
/// visibility timeout must be extended by heartbeats.
#[tokio::main]
pub async fn measure_backlog(program: &str, depth: u32) -> Result<()> {
    let queue = Queue::start(program, depth / 10 * 10, u32::MAX).await?;
    let extra_config = "worker.visibility = '3s'\nworker.max_in_flight = 2500\ndestinations.a.max_concurrent = 500\n";
    let worker = Worker::start(
        program,
        &queue,
        Duration::from_secs(1),
        extra_config,
        |_| true,
    )
    .await?;
    println!("| effects | MiB | held | receipts lost |\n|---|---|---|---|");
    for tenth in 1..=10 {
        worker.until_called(depth / 10).await?;
        let in_flight = worker.metric("in_flight").await?;
        let lost_receipts = worker.metric("receipts_lost_total").await?;
        println!(
            "| {} | {} | {in_flight} | {lost_receipts} |",
            depth / 10 * tenth,
            worker.program.memory()?
        );
    }
    worker.until_idle().await?;
    queue.expect_empty().await?;
    match (
        worker.metric("receipts_lost_total").await?,
        worker.calls.available_permits(),
    ) {
        (0, 0) => Ok(()),
        (lost, repeated) => {
            Err(format!("{lost} receipts were lost, {repeated} calls repeated").into())
        }
    }
}
