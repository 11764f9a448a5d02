//! The worker's admin listener: health, readiness, metrics, and commands for parked keys and destinations.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use hookgate_backlog::command::rerouting::TenantRules;
use hookgate_backlog::command::{Command, RelatedStores, SkipUnit, scope_of};
use hookgate_backlog::kept::KeptBodies;
use hookgate_backlog::settings::BacklogSettings;
use hookgate_backlog::{Parking, ParkingError};
use hookgate_config::problem::nearest_name_hint;
use hookgate_engine::processing::Processor;
use hookgate_engine::processing::backlog::BacklogRuntime;
use hookgate_engine::routing::Routing;
use hookgate_engine::routing::state::StoredPause;
use hookgate_engine::telemetry::Telemetry;
use hookgate_policy::breaker::{Breaker, state_name};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::{Deliver, Destinations};
use hookgate_policy::log_target;
use hookgate_process::admin::{
    self, AccessDenied, AdminAccess, AdminResponse, AdminToken, not_found, text,
};
use http::request::Parts;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::error::StartError;

/// The header that every command request must carry. It prevents cross-site requests, because a browser sends a custom
/// header only after the server has allowed it in a CORS preflight.
pub const COMMAND_HEADER: &str = "hookgate-command";

/// The maximum size of a command's request body, in bytes.
const MAX_COMMAND_BYTES: usize = 64 << 10;

/// The timeout for receiving a command's request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// The address and token that commands use to reach a running worker or relay.
#[derive(Debug)]
pub struct AdminEndpoint {
    /// The configured address of the admin listener.
    pub admin: SocketAddr,
    /// The directory of a parking file, in which its worker records the actual address.
    pub directory: Option<PathBuf>,
    /// The token that the listener requires, if any.
    pub token: Option<AdminToken>,
}

/// Binds a listener and passes the bound address to `on_listening`.
pub async fn listen(
    at: SocketAddr,
    on_listening: impl FnOnce(SocketAddr),
) -> Result<TcpListener, StartError> {
    let to_error = |error| StartError::Listen(at, error);
    let listener = TcpListener::bind(at).await.map_err(to_error)?;
    on_listening(listener.local_addr().map_err(to_error)?);
    Ok(listener)
}

/// Accepts connections and passes each request to `handler`, until the future is dropped.
pub async fn serve<F>(
    listener: TcpListener,
    handler: impl Fn(Request<Incoming>) -> F + Clone + Send + 'static,
) where
    F: Future<Output = AdminResponse> + Send + 'static,
{
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::warn!(target: log_target::WORKER, %error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        let handler = handler.clone();
        let service = service_fn(move |request| handler(request).map(Ok::<_, Infallible>));
        let mut server = http1::Builder::new();
        server.timer(TokioTimer::new()).keep_alive(false);
        tokio::spawn(server.serve_connection(TokioIo::new(stream), service));
    }
}

/// The part of a destination that the admin listener reports and changes.
pub(crate) struct ListedDestination<'a> {
    name: &'a str,
    breaker: &'a Breaker,
    /// `None` if the destination's pauses are not stored.
    stored_pause: Option<&'a StoredPause>,
    has_metrics: bool,
    pub has_activity: bool,
    is_refetch_suspended: Option<bool>,
}

/// The admin endpoints of a worker or an outbox relay.
pub struct AdminRoutes<'a> {
    stop: &'a CancellationToken,
    telemetry: &'a Telemetry,
    pub(crate) destinations: Vec<ListedDestination<'a>>,
    /// A relay has no parking store.
    parking: Option<&'a Parking>,
    backlog: Option<&'a BacklogRuntime>,
    kept: Option<Arc<KeptBodies>>,
    rules: Option<TenantRules>,
    /// The name of the event source in readiness messages, such as "the queue".
    source: &'static str,
}

impl<'a> AdminRoutes<'a> {
    /// Returns the endpoints of a relay.
    pub fn for_relay<D>(
        stop: &'a CancellationToken,
        telemetry: &'a Telemetry,
        destinations: &'a Destinations<D>,
    ) -> Self {
        let destinations = destinations.iter().map(|(name, to)| ListedDestination {
            name,
            breaker: &to.breaker,
            stored_pause: None,
            has_metrics: true,
            has_activity: true,
            is_refetch_suspended: None,
        });
        Self {
            stop,
            telemetry,
            destinations: destinations.collect(),
            parking: None,
            backlog: None,
            kept: None,
            rules: None,
            source: "the database",
        }
    }

    /// Returns the endpoints of a worker. `routing` is its current routing.
    pub(crate) fn new<D: Deliver>(work: &'a Processor<D>, routing: &'a Routing<D>) -> Self {
        let destinations = routing.iter().map(|(name, active)| ListedDestination {
            name,
            breaker: &active.destination.breaker,
            stored_pause: Some(&active.stored_pause),
            has_metrics: active.has_metrics(),
            has_activity: active.has_activity(),
            is_refetch_suspended: active.is_refetch_suspended(),
        });
        Self {
            stop: &work.stop,
            telemetry: &work.telemetry,
            destinations: destinations.collect(),
            parking: Some(&work.parking),
            backlog: Some(&work.backlog),
            kept: work.kept_bodies(),
            rules: Some(work.routing.retry_rules()),
            source: "the queue",
        }
    }

    /// Checks access, and responds to a request.
    pub async fn respond(&self, access: &AdminAccess, request: Request<Incoming>) -> AdminResponse {
        let (head, body) = request.into_parts();
        let is_authorized = match authorize(access, &head) {
            Ok(is_authorized) => is_authorized,
            Err(denied) => return denied.response(),
        };
        match (&head.method, head.uri.path()) {
            (&Method::GET, "/healthz") => admin::healthy(),
            (&Method::GET, "/readyz") => self.readiness_response(is_authorized),
            (&Method::GET, "/metrics") => admin::metrics(self.metrics()),
            _ => self.handle_command(&head, body).await,
        }
    }

    pub(crate) fn metrics(&self) -> String {
        for listed in self.destinations.iter().filter(|listed| listed.has_metrics) {
            self.telemetry.circuit(listed.name, listed.breaker);
            self.telemetry
                .refetch_circuit(listed.name, listed.is_refetch_suspended);
            if self.backlog.is_some() {
                self.telemetry.include_backlog(listed.name);
            }
        }
        self.telemetry.encode()
    }

    /// Responds to a request for `/destinations` or `/parked`. The caller has checked access.
    pub(crate) async fn handle_command(&self, head: &Parts, body: Incoming) -> AdminResponse {
        let path = head.uri.path();
        if head.method == Method::GET && path == "/destinations" {
            return self.destinations().await;
        }
        if head.method != Method::POST || !head.headers.contains_key(COMMAND_HEADER) {
            return not_found();
        }
        let Ok(Ok(body)) = timeout(
            BODY_TIMEOUT,
            Limited::new(body, MAX_COMMAND_BYTES).collect(),
        )
        .await
        else {
            return text(
                StatusCode::BAD_REQUEST,
                "the request body is incomplete or too large\n",
            );
        };
        match (path, self.parking) {
            ("/destinations/pause" | "/destinations/resume", _) => {
                let name = String::from_utf8_lossy(&body.to_bytes()).into_owned();
                self.set_paused(&name, path == "/destinations/pause").await
            }
            (_, Some(parking)) => {
                let related_stores = RelatedStores {
                    history: self.telemetry.history.clone(),
                    kept: self.kept.clone(),
                    rules: self.rules.clone(),
                };
                let response =
                    run_parked_command(parking, &related_stores, path, &body.to_bytes()).await;
                response.unwrap_or_else(|error| text(StatusCode::BAD_REQUEST, format!("{error}\n")))
            }
            (_, None) => not_found(),
        }
    }

    fn readiness_response(&self, is_authorized: bool) -> AdminResponse {
        let reason = match (self.stop.is_cancelled(), self.telemetry.is_ready()) {
            (false, true) => return text(StatusCode::OK, "ready\n"),
            _ if !is_authorized => "not ready\n".into(),
            (true, _) => "stopping\n".into(),
            (false, false) => format!("{} is not responding\n", self.source),
        };
        text(StatusCode::SERVICE_UNAVAILABLE, reason)
    }

    async fn destinations(&self) -> AdminResponse {
        let snapshot = match self.backlog {
            Some(backlog) => backlog.current().await,
            None => Arc::default(),
        };
        let mut all_destinations: Vec<_> = self.destinations.iter().collect();
        all_destinations.sort_unstable_by_key(|listed| listed.name);
        let lines = all_destinations.iter().map(|listed| {
            let backlog = snapshot
                .sizes
                .get(listed.name)
                .map_or(String::new(), |size| {
                    let age = humantime::format_duration(Duration::from_secs(
                        size.age_seconds(wall_ms()),
                    ));
                    format!("  {} in the backlog, the oldest for {age}", size.events)
                });
            format!("{}  {}{backlog}\n", listed.name, state_name(listed.breaker))
        });
        text(StatusCode::OK, lines.collect::<String>())
    }

    async fn set_paused(&self, name: &str, is_paused: bool) -> AdminResponse {
        let all_destinations = &self.destinations;
        let Some(destination) = all_destinations.iter().find(|listed| listed.name == name) else {
            let hint = nearest_name_hint(
                name,
                "destinations",
                all_destinations.iter().map(|listed| listed.name),
            );
            return text(
                StatusCode::NOT_FOUND,
                format!("there is no destination {name:?}\nhint: {hint}\n"),
            );
        };
        let breaker = destination.breaker;
        match (self.backlog.zip(destination.stored_pause), is_paused) {
            (Some((backlog, stored)), _) => {
                let apply_change = async {
                    if is_paused {
                        BacklogSettings::pause_as_operator(
                            &*backlog.backlog.store,
                            name,
                            wall_ms(),
                        )
                        .await?;
                    }
                    backlog.set_paused(name, is_paused, (stored, breaker)).await
                };
                if let Err(error) = apply_change.await {
                    return text(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n"));
                }
            }
            (None, true) => breaker.pause(),
            (None, false) => breaker.resume(),
        }
        if is_paused {
            tracing::info!(target: log_target::WORKER, destination = name, "an operator has paused a destination");
        } else {
            tracing::info!(target: log_target::WORKER, destination = name, "a destination is resumed");
        }
        text(
            StatusCode::OK,
            format!("{name}  {}\n", if is_paused { "paused" } else { "active" }),
        )
    }
}

/// Checks access to the listener. Returns whether the response may include details.
fn authorize(access: &AdminAccess, head: &Parts) -> Result<bool, AccessDenied> {
    AdminAccess::check_origin(head)?;
    // Names are checked only if `admin.hosts` is set. Probes and scrapes are never checked, as in the gateway.
    let is_monitoring = ["/healthz", "/readyz", "/metrics"].contains(&head.uri.path());
    if !access.hosts.is_empty() && !is_monitoring {
        access.check_host(head)?;
    }
    access.check_token(head)
}

async fn run_parked_command(
    parking: &Parking,
    related: &RelatedStores,
    path: &str,
    body: &[u8],
) -> serde_json::Result<AdminResponse> {
    Ok(match path {
        "/parked/command" => {
            let (destination, unit, command): (Option<String>, SkipUnit, Command) =
                serde_json::from_slice(body)?;
            let scope = scope_of(destination.as_deref());
            json_response(Box::pin(command.page_in(parking, scope, unit, related, wall_ms())).await)
        }
        "/parked/audit" => {
            json_response(parking.audit_records(serde_json::from_slice(body)?).await)
        }
        _ => not_found(),
    })
}

fn json_response(result: Result<impl serde::Serialize, ParkingError>) -> AdminResponse {
    match result.and_then(|result| Ok(serde_json::to_vec(&result)?)) {
        Ok(result) => admin::response(StatusCode::OK, "application/json", result),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")),
    }
}
