//! An application that records when each event of a [`Provider`] arrives.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use http::{Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::as_millis;
use crate::provider::{Events, Provider};
use crate::queue::Result;

struct Arrivals {
    times: Vec<OnceLock<Instant>>,
    /// Has one permit for each event that has arrived.
    count: Semaphore,
    unexpected: AtomicU32,
}

fn last_number(body: &[u8]) -> Option<usize> {
    let digits = body
        .rsplit(|byte| !byte.is_ascii_digit())
        .find(|digits| !digits.is_empty())?;
    str::from_utf8(digits).ok()?.parse().ok()
}

async fn receive(
    arrivals: Arc<Arrivals>,
    request: Request<Incoming>,
) -> hyper::Result<Response<String>> {
    let body = request.into_body().collect().await?.to_bytes();
    let time = last_number(&body).and_then(|number| arrivals.times.get(number));
    if time.is_some_and(|time| time.set(Instant::now()).is_ok()) {
        arrivals.count.add_permits(1);
    } else {
        arrivals.unexpected.fetch_add(1, Relaxed);
    }
    Ok(Response::new(String::new()))
}

async fn serve(listener: TcpListener, arrivals: Arc<Arrivals>) {
    while let Ok((stream, _)) = listener.accept().await {
        let _ = stream.set_nodelay(true);
        let arrivals = Arc::clone(&arrivals);
        let service = service_fn(move |request| receive(Arc::clone(&arrivals), request));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

pub struct Application {
    pub address: SocketAddr,
    arrivals: Arc<Arrivals>,
    _server: AbortOnDropHandle<()>,
}

impl Application {
    pub async fn start(events: &Events) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let arrivals = Arc::new(Arrivals {
            times: (0..events.count()).map(|_| OnceLock::new()).collect(),
            count: Semaphore::new(0),
            unexpected: AtomicU32::new(0),
        });
        Ok(Self {
            address: listener.local_addr()?,
            arrivals: Arc::clone(&arrivals),
            _server: AbortOnDropHandle::new(tokio::spawn(serve(listener, arrivals))),
        })
    }

    pub fn received(&self) -> u64 {
        self.arrivals.count.available_permits() as u64
    }

    /// Waits for all events that the provider has sent. Fails unless each arrives exactly once.
    pub async fn wait_for(&self, provider: &Provider) -> Result<()> {
        let all_received = self.arrivals.count.acquire_many(provider.sent);
        if timeout(Duration::from_mins(2), all_received).await.is_err() {
            return Err(format!("{} of {} events arrived", self.received(), provider.sent).into());
        }
        match self.arrivals.unexpected.load(Relaxed) {
            0 => Ok(()),
            count => Err(format!("{count} events were repeated or unknown").into()),
        }
    }

    /// Runs an open loop. Returns p50 and p99 until the response, then p50 and p99 until the arrival, in milliseconds.
    pub async fn latencies(
        &self,
        provider: &mut Provider,
        rate: u32,
        duration: Duration,
    ) -> Result<[f64; 4]> {
        let first_index = provider.sent as usize;
        let responses = provider.open_loop(rate, duration).await?;
        if responses.failed > 0 {
            return Err(format!("{} events were not accepted", responses.failed).into());
        }
        self.wait_for(provider).await?;
        let times = &self.arrivals.times[first_index..provider.sent as usize];
        let arrivals = responses.until(times.iter().filter_map(|time| time.get().copied()));
        Ok([
            responses.quantile_permille(500),
            responses.quantile_permille(990),
            arrivals.quantile_permille(500),
            arrivals.quantile_permille(990),
        ]
        .map(as_millis))
    }
}
