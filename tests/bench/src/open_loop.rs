//! An open-loop load generator. It sends deliveries at a fixed rate and measures each from the time at which it was
//! scheduled.
//!
//! A closed-loop client sends the next request only after the previous response, so a stalled server gets fewer
//! requests and appears faster than it is. Here, deliveries that become due during a stall wait for a free connection,
//! and the wait counts toward their latency.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::api::Connection;

/// The initial period that is not measured, while connections and caches warm up.
pub const WARM_UP: Duration = Duration::from_millis(500);

/// What to send, how often and for how long.
pub struct Load {
    /// The address of the gateway.
    pub address: SocketAddr,
    /// The source, as `tenant/source`.
    pub source: String,
    /// The number of deliveries per second.
    pub rate: u32,
    /// The duration of the measurement.
    pub duration: Duration,
    /// The number of connections, which limits the number of requests in flight.
    pub connections: usize,
    /// The text before and after the number in each body.
    pub body_frame: (String, String),
    /// The signatures of the bodies, starting with body number 1.
    pub signatures: Vec<String>,
}

impl Load {
    fn request(&self, number: u64, started: Instant) -> Request<Full<Bytes>> {
        let (head, tail) = &self.body_frame;
        // Use the signed bodies in order, and start over when they run out.
        let index = usize::try_from(number).unwrap_or_default() % self.signatures.len();
        let body = format!("{head}{:012}{tail}", index + 1);
        let id = format!("{}-{number}", started.elapsed().as_nanos());
        let request = Request::post(format!("/in/{}", self.source))
            .header("host", "ladder")
            .header("content-type", "application/json")
            .header("x-github-event", "issues")
            .header("x-github-delivery", id)
            .header(super::decision::SIGNATURE_HEADER, &self.signatures[index]);
        request
            .body(Full::new(Bytes::from(body)))
            .expect("a request")
    }
}

/// Like [`Load`], for requests that the caller builds.
pub struct Pace {
    pub address: SocketAddr,
    pub rate: u32,
    pub duration: Duration,
    pub connections: usize,
    /// The status that counts as success.
    pub accepted: StatusCode,
}

impl Pace {
    /// Returns the number of deliveries, including those of the warm-up.
    pub fn total(&self) -> u64 {
        let millis = (WARM_UP + self.duration).as_millis();
        u64::try_from(millis).unwrap_or(u64::MAX) * u64::from(self.rate) / 1000
    }
}

/// Builds the request with a given number.
pub type Requests = Box<dyn Fn(u64) -> Request<Full<Bytes>> + Send + Sync>;

/// The results of a run. Each latency is measured from the time at which the delivery was scheduled.
pub struct Latencies {
    /// Each latency and the time at which its delivery was due.
    sorted: Vec<(Duration, Instant)>,
    /// The number of deliveries that were not accepted.
    pub failed: usize,
}

impl Latencies {
    /// Returns the latency quantile `permille` / 1000. For example, 990 gives the 99th percentile.
    pub fn quantile_permille(&self, permille: usize) -> Duration {
        let index = (self.sorted.len() * permille / 1000).min(self.sorted.len().saturating_sub(1));
        self.sorted
            .get(index)
            .map_or(Duration::ZERO, |sample| sample.0)
    }

    /// Returns the latencies of the deliveries that were due in one of the periods.
    pub fn within(&self, periods: &[Range<Instant>]) -> Self {
        let mut sorted = self.sorted.clone();
        sorted.retain(|(_, due)| periods.iter().any(|period| period.contains(due)));
        Self {
            sorted,
            failed: self.failed,
        }
    }

    /// Returns the latencies until later times. `ends` has one for each delivery, in the order of the schedule.
    pub fn until(&self, ends: impl DoubleEndedIterator<Item = Instant>) -> Self {
        let mut sorted = self.sorted.clone();
        sorted.sort_unstable_by_key(|sample| sample.1);
        // Pair them from the end, because the warm-up has no samples.
        for (sample, end) in sorted.iter_mut().rev().zip(ends.rev()) {
            sample.0 = end.saturating_duration_since(sample.1);
        }
        sorted.sort_unstable();
        Self {
            sorted,
            failed: self.failed,
        }
    }

    /// Returns the number of measured deliveries.
    pub fn count(&self) -> usize {
        self.sorted.len()
    }
}

/// The state that all connections share.
struct Schedule {
    pace: Pace,
    requests: Requests,
    start: Instant,
    /// One permit for each delivery that is due.
    due: Semaphore,
    next: AtomicU64,
    samples: Mutex<Vec<(Duration, Instant)>>,
    failed: AtomicUsize,
}

impl Schedule {
    fn due_at(&self, number: u64) -> Instant {
        let nanos = u128::from(number) * 1_000_000_000 / u128::from(self.pace.rate.max(1));
        self.start + Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    /// Releases each delivery when it becomes due. The thread wakes up about 50 µs late, which adds equally to the
    /// latency of every server under test.
    fn pace(&self) {
        for number in 0..self.pace.total() {
            while let Some(early) = self.due_at(number).checked_duration_since(Instant::now()) {
                std::thread::park_timeout(early);
            }
            self.due.add_permits(1);
        }
        self.due.close();
    }

    /// Sends due deliveries on one connection until none remain. Deliveries that were already released are sent even
    /// after the scheduled end.
    async fn deliver(&self, mut connection: Connection) {
        let counted_from = self.start + WARM_UP;
        loop {
            if let Ok(permit) = self.due.acquire().await {
                permit.forget();
            }
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            if number >= self.pace.total() {
                return;
            }
            let due_time = self.due_at(number);
            let is_accepted = send_for_status(&mut connection, (self.requests)(number)).await
                == Some(self.pace.accepted);
            if due_time < counted_from {
                continue;
            }
            let latency = due_time.elapsed();
            self.samples
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push((latency, due_time));
            if !is_accepted {
                self.failed.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}

pub async fn send_is_accepted(connection: &mut Connection, request: Request<Full<Bytes>>) -> bool {
    send_for_status(connection, request).await == Some(StatusCode::ACCEPTED)
}

/// Sends a request, reads the whole response, and returns its status.
pub async fn send_for_status(
    connection: &mut Connection,
    request: Request<Full<Bytes>>,
) -> Option<StatusCode> {
    connection.ready().await.ok()?;
    let (head, body) = connection.send_request(request).await.ok()?.into_parts();
    body.collect().await.ok()?;
    Some(head.status)
}

pub async fn connect(address: SocketAddr) -> std::io::Result<Connection> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let (sender, connection) = handshake(TokioIo::new(stream))
        .await
        .map_err(std::io::Error::other)?;
    tokio::spawn(connection);
    Ok(sender)
}

/// Sends the load and returns the measurements. Fails if the connections cannot be opened.
#[tokio::main(flavor = "current_thread")]
pub async fn run(load: Load) -> std::io::Result<Latencies> {
    let pace = Pace {
        address: load.address,
        rate: load.rate,
        duration: load.duration,
        connections: load.connections,
        accepted: StatusCode::ACCEPTED,
    };
    let started = Instant::now();
    send(pace, Box::new(move |number| load.request(number, started))).await
}

/// Like [`run`], on the caller's runtime.
pub async fn send(pace: Pace, requests: Requests) -> std::io::Result<Latencies> {
    let mut connections = Vec::new();
    for _ in 0..pace.connections {
        connections.push(connect(pace.address).await?);
    }
    // Growing this vector during a long run would look like a pause of the server.
    let samples = Vec::with_capacity(usize::try_from(pace.total()).unwrap_or_default());
    let schedule = Arc::new(Schedule {
        pace,
        requests,
        start: Instant::now(),
        due: Semaphore::new(0),
        next: AtomicU64::new(0),
        samples: Mutex::new(samples),
        failed: AtomicUsize::new(0),
    });
    let pacer = Arc::clone(&schedule);
    let pacer = std::thread::spawn(move || pacer.pace());
    let mut sender_tasks = JoinSet::new();
    for connection in connections {
        let schedule = Arc::clone(&schedule);
        sender_tasks.spawn(async move { schedule.deliver(connection).await });
    }
    sender_tasks.join_all().await;
    let _ = pacer.join();
    let mut sorted = std::mem::take(
        &mut *schedule
            .samples
            .lock()
            .unwrap_or_else(PoisonError::into_inner),
    );
    sorted.sort_unstable();
    let failed = schedule.failed.load(Ordering::Relaxed);
    Ok(Latencies { sorted, failed })
}
