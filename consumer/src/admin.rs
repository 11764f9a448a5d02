//! The listener for operators: health, readiness, metrics, and commands about parked keys and destinations. For the
//! loopback interface: it authenticates nobody, but does nothing for a web page.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use hookgate_config::problem::nearest;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::destination::{Deliver, Destinations};
use crate::parking::command::Command;
use crate::parking::{Parking, ParkingError};
use crate::telemetry::Telemetry;
use crate::work::{Work, wall_ms};
use crate::worker::StartError;

/// Must be there for a command: a browser sends such a header to no listener that does not ask for it first.
pub const COMMAND_HEADER: &str = "hookgate-command";

/// The largest command.
const MAX_COMMAND: usize = 64 << 10;

type AdminResponse = Response<Full<Bytes>>;

/// The listener.
pub struct Admin<D, P> {
    /// The work that it tells of.
    pub work: Arc<Work<D, P>>,
}

impl<D: Deliver, P: Parking> Admin<D, P> {
    /// Serves until it is dropped.
    pub async fn serve(self, listener: TcpListener) {
        serve(listener, move |request| {
            let work = Arc::clone(&self.work);
            async move {
                let status = CommonRoutes {
                    stop: &work.stop,
                    telemetry: &work.telemetry,
                    destinations: &work.destinations,
                    source: "the queue",
                };
                let parking = &*work.parking;
                let command = |path: String, body: Bytes| async move {
                    let answer = parked(parking, &path, &body).await;
                    answer
                        .unwrap_or_else(|error| text(StatusCode::BAD_REQUEST, format!("{error}\n")))
                };
                status.answer(request, command).await
            }
        })
        .await;
    }
}

/// Opens a listener, and tells `listens` its address.
pub(crate) async fn listen(
    at: SocketAddr,
    listens: impl FnOnce(SocketAddr),
) -> Result<TcpListener, StartError> {
    let refused = |error| StartError::Listen(at, error);
    let listener = TcpListener::bind(at).await.map_err(refused)?;
    listens(listener.local_addr().map_err(refused)?);
    Ok(listener)
}

/// Serves until it is dropped.
pub(crate) async fn serve<F>(
    listener: TcpListener,
    answer: impl Fn(Request<Incoming>) -> F + Clone + Send + 'static,
) where
    F: Future<Output = AdminResponse> + Send + 'static,
{
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(std::time::Duration::from_millis(50)).await;
                continue;
            }
        };
        let answer = answer.clone();
        let service = service_fn(move |request| answer(request).map(Ok::<_, Infallible>));
        let mut server = http1::Builder::new();
        server.timer(TokioTimer::new()).keep_alive(false);
        tokio::spawn(server.serve_connection(TokioIo::new(stream), service));
    }
}

/// What a worker and a relay both tell of.
pub(crate) struct CommonRoutes<'a, D> {
    pub stop: &'a CancellationToken,
    pub telemetry: &'a Telemetry,
    pub destinations: &'a Destinations<D>,
    /// The place that the work comes from, as messages name it.
    pub source: &'static str,
}

impl<D: Deliver> CommonRoutes<'_, D> {
    /// Answers a request. `command` gets path and body of the commands that are not about destinations.
    pub async fn answer<F>(
        &self,
        request: Request<Incoming>,
        command: impl FnOnce(String, Bytes) -> F,
    ) -> AdminResponse
    where
        F: Future<Output = AdminResponse>,
    {
        if request.headers().contains_key(header::ORIGIN) {
            return text(
                StatusCode::FORBIDDEN,
                "refused: this listener is not for web pages\n",
            );
        }
        let (head, body) = request.into_parts();
        match (&head.method, head.uri.path()) {
            (&Method::GET, "/healthz") => text(StatusCode::OK, "ok\n"),
            (&Method::GET, "/readyz") if self.stop.is_cancelled() => {
                text(StatusCode::SERVICE_UNAVAILABLE, "stopping\n")
            }
            (&Method::GET, "/readyz") => match self.telemetry.is_ready() {
                true => text(StatusCode::OK, "ready\n"),
                false => text(
                    StatusCode::SERVICE_UNAVAILABLE,
                    format!("{} does not answer\n", self.source),
                ),
            },
            (&Method::GET, "/metrics") => {
                for (name, destination) in self.destinations {
                    self.telemetry.circuit(name, &destination.breaker);
                }
                let mut answer = text(StatusCode::OK, self.telemetry.encode());
                let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
                let kind = HeaderValue::from_static(kind);
                answer.headers_mut().insert(header::CONTENT_TYPE, kind);
                answer
            }
            (&Method::GET, "/destinations") => self.destinations(),
            (&Method::POST, path) if head.headers.contains_key(COMMAND_HEADER) => {
                match Limited::new(body, MAX_COMMAND).collect().await {
                    Ok(body) if path == "/destinations/resume" => {
                        self.resume(&String::from_utf8_lossy(&body.to_bytes()))
                    }
                    Ok(body) => command(path.to_owned(), body.to_bytes()).await,
                    Err(_) => text(StatusCode::BAD_REQUEST, "the command did not arrive\n"),
                }
            }
            _ => not_found(),
        }
    }

    fn destinations(&self) -> AdminResponse {
        let lines = self.destinations.iter().map(|(name, destination)| {
            let state = match &destination.breaker {
                breaker if breaker.is_paused() => "paused",
                breaker if breaker.is_open() => "circuit-open",
                _ => "active",
            };
            format!("{name}  {state}\n")
        });
        text(StatusCode::OK, lines.collect::<String>())
    }

    fn resume(&self, name: &str) -> AdminResponse {
        let all = self.destinations;
        let Some(destination) = all.get(name) else {
            let hint = nearest(name, "destinations", all.keys().map(String::as_str));
            return text(
                StatusCode::NOT_FOUND,
                format!("there is no destination {name:?}\nhint: {hint}\n"),
            );
        };
        destination.breaker.resume();
        tracing::info!(destination = name, "a destination is resumed");
        text(StatusCode::OK, format!("{name}  active\n"))
    }
}

async fn parked(
    parking: &impl Parking,
    path: &str,
    body: &[u8],
) -> serde_json::Result<AdminResponse> {
    let command = || serde_json::from_slice::<Command>(body);
    Ok(match path {
        "/parked" => json(command()?.run(parking, wall_ms()).await),
        "/parked/page" => json(command()?.page(parking, wall_ms()).await),
        "/parked/audit" => json(parking.audit(serde_json::from_slice(body)?).await),
        _ => not_found(),
    })
}

pub(crate) fn not_found() -> AdminResponse {
    text(StatusCode::NOT_FOUND, "not found\n")
}

fn json(told: Result<impl serde::Serialize, ParkingError>) -> AdminResponse {
    match told.and_then(|told| Ok(serde_json::to_vec(&told)?)) {
        Ok(told) => text(StatusCode::OK, told),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")),
    }
}

fn text(status: StatusCode, body: impl Into<Bytes>) -> AdminResponse {
    let mut answer = Response::new(Full::new(body.into()));
    *answer.status_mut() = status;
    answer
}
