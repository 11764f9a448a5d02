//! The admin listener. It serves health, readiness, metrics, claims, recent rejections, the queued events if the queue
//! supports it, and the worker's commands.
//!
//! The listener is meant for the loopback interface or a private network. Requests for events, claims and rejections
//! must use an IP address or a known host name, and must not come from a web page. A page that guesses the address or
//! uses DNS rebinding can therefore neither read nor change them. A request without a token learns only whether the
//! gateway is alive and ready, and the metrics unless `admin.token` is set.

pub mod backup;
mod events;
mod query;
mod rejects;
pub mod status;

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use backup::BackupEndpoint;
use bytes::Bytes;
use events::EventQuery;
use hookgate_ingest::pipeline::Gateway;
use hookgate_interfaces::Backend;
use hookgate_interfaces::queue::Browse;
use hookgate_interfaces::store::claims::ClaimSearchReport;
use hookgate_interfaces::store::{ClaimStore as _, claims};
use hookgate_process::admin::{self, AccessDenied, AdminAccess};
use hookgate_worker::hosted::WorkerInstance;
use http::request::Parts;
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::Full;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::{Body, Incoming};
use percent_encoding::percent_decode_str;
use query::Query;
use serde_json::{Value, json};
use status::ProblemSource;
use tokio::time::timeout;
use uuid::Uuid;

use super::objects::ObjectServer;
use super::{ConnectionInfo, RequestHandler, close_if_body_unread};
use crate::readiness::Readiness;

/// The header that a `POST` to `/claims/KEY` must have to make the gateway forget the claim.
pub const FORGET_HEADER: &str = "hookgate-forget";

/// The path below which the body of a large event is served, by the bucket and the key in its pointer.
pub const OBJECTS_PATH: &str = "/events/objects/";

/// The paths at which the gateway exposes events.
const GATEWAY_PATHS: [&str; 3] = ["/events", "/claims/", "/rejects"];

/// The paths of the worker's commands.
const WORKER_PATHS: [&str; 2] = ["/destinations", "/parked"];

/// The timeout for claim store calls made by admin requests.
const CLAIM_STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// The worker of this process. It is empty while the configuration has no destinations or routes.
pub type WorkerSlot = Arc<OnceLock<WorkerInstance>>;

/// The request handler of the admin listener.
pub struct AdminHandler<B> {
    gateway: Arc<Gateway<B>>,
    readiness: Arc<Readiness>,
    access: AdminAccess,
    /// A random id that changes at every start. It lets a client that follows the queue detect that sequence numbers
    /// may have been reset.
    run: Uuid,
    worker: WorkerSlot,
    /// False in the worker role, which has no events, claims or rejections to show.
    is_gateway: bool,
    backups: Option<BackupEndpoint>,
    objects: ObjectServer,
    problems: Option<Arc<dyn ProblemSource>>,
}

impl<B: Backend> AdminHandler<B> {
    /// Creates the admin handler for a gateway.
    pub fn new(gateway: Arc<Gateway<B>>, readiness: Arc<Readiness>, access: AdminAccess) -> Self {
        Self {
            objects: ObjectServer::new(gateway.messages.payloads.clone()),
            gateway,
            readiness,
            access,
            run: Uuid::new_v4(),
            worker: WorkerSlot::default(),
            is_gateway: true,
            backups: None,
            problems: None,
        }
    }

    /// Adds the metrics and commands of a worker. `is_gateway` says whether this process also receives deliveries.
    #[must_use]
    pub fn with_worker(self, worker: WorkerSlot, is_gateway: bool) -> Self {
        Self {
            worker,
            is_gateway,
            ..self
        }
    }

    fn metrics(&self) -> Response<Full<Bytes>> {
        self.gateway.pressure.export_metrics();
        self.gateway
            .spill_status()
            .unwrap_or_default()
            .export(&self.gateway.telemetry);
        let mut text = self.gateway.telemetry.encode();
        if let Some(worker) = self.worker.get() {
            text.truncate(text.trim_end_matches("# EOF\n").len());
            text.push_str(&if self.gateway.telemetry.shows_idle_sources() {
                worker.metrics()
            } else {
                worker.metrics_without_idle()
            });
        }
        admin::metrics(text)
    }

    /// Returns whether this process is ready, and its current problems.
    fn health(&self) -> (bool, Vec<String>) {
        // The worker's problems never make a gateway unready, because it can still accept events.
        let is_cut_off =
            !self.is_gateway && !self.worker.get().is_some_and(WorkerInstance::is_ready);
        let mut problems = self.readiness.messages(&self.gateway, self.worker.get());
        problems.extend(is_cut_off.then(|| "the queue is not responding".into()));
        (self.readiness.get() && !is_cut_off, problems)
    }

    /// Responds to `/readyz`. The response includes details only if `shows_details` is true, which means that the client is
    /// authorized.
    fn readyz(&self, shows_details: bool) -> Response<Full<Bytes>> {
        let (ready, problems) = self.health();
        let worker = self.worker.get();
        let tenants = self.gateway.tenants.load();
        let unavailable_sources: Vec<_> = tenants
            .sources()
            .filter_map(|source| {
                let reason = &source.state.as_ref().err()?.reason;
                Some(json!({
                    "tenant": source.tenant.as_str(),
                    "source": source.name.as_str(),
                    "reason": reason,
                }))
            })
            .collect();
        let status = if ready {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        };
        if !shows_details {
            return json_response(status, &json!({ "ready": ready }));
        }
        json_response(
            status,
            &json!({
                "ready": ready,
                "troubles": problems,
                "pressure": self.gateway.pressure.level().name(),
                "queue": self.gateway.backend.browse().and_then(Browse::summary).filter(|_| self.is_gateway),
                "unavailable_sources": unavailable_sources,
                "unavailable_destinations": worker.map(WorkerInstance::unavailable).unwrap_or_default(),
                "refused_change": self.readiness.reload_error().as_deref(),
            }),
        )
    }

    fn list_rejects(&self, query: Query<'_>) -> Response<Full<Bytes>> {
        let tenants = self.gateway.tenants.load();
        let (status, page) = rejects::list(&self.gateway.log.rejects, &tenants, query);
        json_response(status, &page)
    }

    /// Responds to `/claims/?event=TENANT/SOURCE/ID` with the `ce-id`s of the events that have this provider's id.
    fn search_claims(&self, query: Query<'_>) -> Response<Full<Bytes>> {
        let event = query.get::<String>("event");
        let Some(event) = event.as_deref().and_then(claims::parse_event) else {
            let error = json!({ "error": "`event` must be TENANT/SOURCE/ID" });
            return json_response(StatusCode::BAD_REQUEST, &error);
        };
        match self.gateway.backend.store().search(&event) {
            Ok(ids) => json_response(StatusCode::OK, &json!(ClaimSearchReport { ids })),
            Err(error) => {
                let error = json!({ "error": error.to_string() });
                json_response(StatusCode::SERVICE_UNAVAILABLE, &error)
            }
        }
    }

    fn list_events(&self, query: Query<'_>) -> Response<Full<Bytes>> {
        let Some(queue) = self.gateway.backend.browse() else {
            let reason = "this kind of queue cannot be listed without receiving its messages";
            return json_response(StatusCode::NOT_IMPLEMENTED, &json!({ "error": reason }));
        };
        match events::read_page(queue, &EventQuery::parse(query), self.run) {
            Ok(page) => json_response(StatusCode::OK, &page),
            Err(error) => {
                let error = json!({ "error": error.to_string() });
                json_response(StatusCode::SERVICE_UNAVAILABLE, &error)
            }
        }
    }
}

impl<B: Backend> AdminHandler<B> {
    /// Responds with an event's claim. If `should_forget` is true, forgets the claim first.
    async fn handle_claim(&self, key: &str, should_forget: bool) -> Response<Full<Bytes>> {
        let store = self.gateway.backend.store();
        let claim_result = timeout(
            CLAIM_STORE_TIMEOUT,
            claims::inspect(store, key, should_forget),
        )
        .await;
        match claim_result {
            Ok(Ok(looked)) => json_response(StatusCode::OK, &json!(looked)),
            Ok(Err(error)) => {
                let error = json!({ "error": error.to_string() });
                json_response(StatusCode::SERVICE_UNAVAILABLE, &error)
            }
            Err(_) => json_response(
                StatusCode::SERVICE_UNAVAILABLE,
                &json!({ "error": "the claim store did not respond in time" }),
            ),
        }
    }
}

fn has_path_prefix(head: &Parts, paths: &[&str]) -> bool {
    paths.iter().any(|path| head.uri.path().starts_with(path))
}

fn json_response(status: StatusCode, body: &Value) -> Response<Full<Bytes>> {
    admin::response(status, "application/json", body.to_string())
}

impl<B: Backend> RequestHandler for AdminHandler<B> {
    type Body = UnsyncBoxBody<Bytes, Infallible>;

    async fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        _: &ConnectionInfo,
    ) -> Response<Self::Body> {
        let (head, body) = request.into_parts();
        if has_path_prefix(&head, &WORKER_PATHS) {
            let response = self.worker_command(&head, body).await;
            return close_if_body_unread(response.map(UnsyncBoxBody::new), head.version, true);
        }
        let version = head.version;
        let is_unread = !body.is_end_stream();
        let response = if head.uri.path() == backup::PATH {
            self.handle_backup(&head).await
        } else {
            self.respond(head).await.map(UnsyncBoxBody::new)
        };
        // Other requests have no meaningful body, so it is never read.
        close_if_body_unread(response, version, is_unread)
    }
}

impl<B: Backend> AdminHandler<B> {
    fn authorize(&self, head: &Parts) -> Result<bool, AccessDenied> {
        // Probes and scrapes may use any host name: their responses contain nothing that a web page could use.
        if has_path_prefix(head, &GATEWAY_PATHS)
            || has_path_prefix(head, &WORKER_PATHS)
            || ["/status", backup::PATH].contains(&head.uri.path())
        {
            AdminAccess::check_origin(head)?;
            self.access.check_host(head)?;
        }
        self.access.check_token(head)
    }

    async fn worker_command(&self, head: &Parts, body: Incoming) -> Response<Full<Bytes>> {
        match (self.authorize(head), self.worker.get()) {
            (Err(denied), _) => denied.response(),
            (Ok(_), Some(worker)) => worker.command(head, body).await,
            (Ok(_), None) => admin::text(
                StatusCode::NOT_FOUND,
                "this process runs no worker: its configuration has no destinations, or it has `--role gateway`\n",
            ),
        }
    }

    async fn respond(self: &Arc<Self>, head: Parts) -> Response<Full<Bytes>> {
        let is_authorized = match self.authorize(&head) {
            Ok(is_authorized) => is_authorized,
            Err(denied) => return denied.response(),
        };
        if !self.is_gateway && has_path_prefix(&head, &GATEWAY_PATHS) {
            return admin::text(
                StatusCode::NOT_FOUND,
                "this process has `--role worker`: ask a gateway\n",
            );
        }
        let request = Request::from_parts(head, ());
        if request.uri().path() == "/claims/" && request.uri().query().is_some() {
            return self
                .run_blocking_query(request.uri(), Self::search_claims)
                .await;
        }
        if let Some(key) = request.uri().path().strip_prefix("/claims/") {
            let key = percent_decode_str(key).decode_utf8_lossy().into_owned();
            // The custom header prevents cross-site requests: a browser sends it only after a successful CORS
            // preflight.
            let should_forget =
                request.method() == Method::POST && request.headers().contains_key(FORGET_HEADER);
            return self.handle_claim(&key, should_forget).await;
        }
        if ![Method::GET, Method::HEAD].contains(request.method()) {
            return admin::text(StatusCode::METHOD_NOT_ALLOWED, "method not allowed\n");
        }
        if let Some(object) = request.uri().path().strip_prefix(OBJECTS_PATH) {
            return self.objects.get(object).await;
        }
        match request.uri().path() {
            "/healthz" => admin::healthy(),
            "/readyz" => self.readyz(is_authorized),
            "/metrics" => self.metrics(),
            "/status" => {
                let problems = self.current_problems().await;
                self.run_blocking_query(request.uri(), |admin, _| {
                    json_response(StatusCode::OK, &json!(admin.status(problems)))
                })
                .await
            }
            "/events" => {
                self.run_blocking_query(request.uri(), Self::list_events)
                    .await
            }
            "/rejects" => {
                self.run_blocking_query(request.uri(), Self::list_rejects)
                    .await
            }
            path => match path.strip_prefix("/rejects/") {
                Some(delivery) => {
                    let (status, found) = rejects::show(&self.gateway.log.rejects, delivery);
                    json_response(status, &found)
                }
                None => admin::not_found(),
            },
        }
    }

    /// Runs a query on the blocking thread pool. Queries may read from disk or produce megabytes of output, which must
    /// not delay responses to providers.
    async fn run_blocking_query(
        self: &Arc<Self>,
        uri: &Uri,
        handler: impl FnOnce(&Self, Query<'_>) -> Response<Full<Bytes>> + Send + 'static,
    ) -> Response<Full<Bytes>> {
        let admin = Arc::clone(self);
        let query = uri.query().unwrap_or_default().to_owned();
        let join_result = tokio::task::spawn_blocking(move || handler(&admin, Query(&query))).await;
        let error_status = StatusCode::INTERNAL_SERVER_ERROR;
        join_result.unwrap_or_else(|_| admin::text(error_status, "failed\n"))
    }
}
