//! The worker's admin listener: health, readiness, metrics, and commands for parked keys and destinations.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use hookgate_config::problem::nearest;
use hookgate_process::admin::{self, AccessDenied, AdminAccess, AdminResponse, not_found, text};
use http::request::Parts;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::clock::wall_ms;
use crate::destination::{Deliver, Destinations};
use crate::error::StartError;
use crate::parking::command::Command;
use crate::parking::{Parking, ParkingError};
use crate::telemetry::Telemetry;
use crate::work::Work;

/// The header that every command request must carry. It prevents cross-site requests, because a browser sends a custom
/// header only after the server has allowed it in a CORS preflight.
pub const COMMAND_HEADER: &str = "hookgate-command";

/// The maximum size of a command's request body, in bytes.
const MAX_COMMAND: usize = 64 << 10;

/// The HTTP server for a worker's health checks, metrics and operator commands.
pub struct Admin<D, P> {
    /// The worker state that the server reports on and that commands modify.
    pub work: Arc<Work<D, P>>,
}

impl<D: Deliver, P: Parking> Admin<D, P> {
    /// Serves requests, without requiring a token, until the future is dropped.
    pub async fn serve(self, listener: TcpListener) {
        self.serve_with_access(listener, AdminAccess::default())
            .await;
    }

    pub(crate) async fn serve_with_access(self, listener: TcpListener, access: AdminAccess) {
        let access = Arc::new(access);
        serve(listener, move |request| {
            let (work, access) = (Arc::clone(&self.work), Arc::clone(&access));
            async move {
                let status = CommonRoutes {
                    access: &access,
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

/// Binds a listener and passes the bound address to `listens`.
pub(crate) async fn listen(
    at: SocketAddr,
    listens: impl FnOnce(SocketAddr),
) -> Result<TcpListener, StartError> {
    let refused = |error| StartError::Listen(at, error);
    let listener = TcpListener::bind(at).await.map_err(refused)?;
    listens(listener.local_addr().map_err(refused)?);
    Ok(listener)
}

/// Accepts connections and passes each request to `answer`, until the future is dropped.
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

/// The admin endpoints that the worker and the outbox relay have in common.
pub(crate) struct CommonRoutes<'a, D> {
    pub access: &'a AdminAccess,
    pub stop: &'a CancellationToken,
    pub telemetry: &'a Telemetry,
    pub destinations: &'a Destinations<D>,
    /// The name of the event source in readiness messages, such as "the queue".
    pub source: &'static str,
}

impl<D: Deliver> CommonRoutes<'_, D> {
    /// Responds to a request. Commands that do not concern destinations are passed to `command`, with their path and
    /// body.
    pub async fn answer<F>(
        &self,
        request: Request<Incoming>,
        command: impl FnOnce(String, Bytes) -> F,
    ) -> AdminResponse
    where
        F: Future<Output = AdminResponse>,
    {
        let (head, body) = request.into_parts();
        let is_authorized = match self.authorize(&head) {
            Ok(is_authorized) => is_authorized,
            Err(denied) => return denied.response(),
        };
        match (&head.method, head.uri.path()) {
            (&Method::GET, "/healthz") => admin::healthy(),
            (&Method::GET, "/readyz") => self.readiness(is_authorized),
            (&Method::GET, "/metrics") => {
                for (name, destination) in self.destinations {
                    self.telemetry.circuit(name, &destination.breaker);
                }
                admin::metrics(self.telemetry.encode())
            }
            (&Method::GET, "/destinations") => self.destinations(),
            (&Method::POST, path) if head.headers.contains_key(COMMAND_HEADER) => {
                match Limited::new(body, MAX_COMMAND).collect().await {
                    Ok(body) if path == "/destinations/resume" => {
                        self.resume(&String::from_utf8_lossy(&body.to_bytes()))
                    }
                    Ok(body) => command(path.to_owned(), body.to_bytes()).await,
                    Err(_) => text(
                        StatusCode::BAD_REQUEST,
                        "the request body is incomplete or too large\n",
                    ),
                }
            }
            _ => not_found(),
        }
    }

    /// Checks access to the listener. Returns whether the response may include details.
    fn authorize(&self, head: &Parts) -> Result<bool, AccessDenied> {
        AdminAccess::check_origin(head)?;
        // Released workers accept any host name, so names are checked only if `admin.hosts` is set. Probes and scrapes
        // are never checked, as in the gateway.
        let is_monitoring = ["/healthz", "/readyz", "/metrics"].contains(&head.uri.path());
        if !self.access.hosts.is_empty() && !is_monitoring {
            self.access.check_host(head)?;
        }
        self.access.check_token(head)
    }

    fn readiness(&self, is_authorized: bool) -> AdminResponse {
        let reason = match (self.stop.is_cancelled(), self.telemetry.is_ready()) {
            (false, true) => return text(StatusCode::OK, "ready\n"),
            _ if !is_authorized => "not ready\n".into(),
            (true, _) => "stopping\n".into(),
            (false, false) => format!("{} is not responding\n", self.source),
        };
        text(StatusCode::SERVICE_UNAVAILABLE, reason)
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

fn json(told: Result<impl serde::Serialize, ParkingError>) -> AdminResponse {
    match told.and_then(|told| Ok(serde_json::to_vec(&told)?)) {
        Ok(told) => admin::response(StatusCode::OK, "application/json", told),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")),
    }
}
