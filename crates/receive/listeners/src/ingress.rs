//! Receives deliveries over HTTP: finds the source, applies the limits and reads the body. The pipeline then decides
//! whether to accept the delivery.

mod body;
mod early_reject;
mod large;
mod senders;

use std::sync::Arc;

use bytes::Bytes;
use early_reject::EarlyReject;
use hookgate_api::Follower;
use hookgate_ingest::outcome::{HttpResponse, Outcome};
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::sender::{Sender, TrustedProxies};
use hookgate_ingest::tenants::Source;
use hookgate_interfaces::{Backend, failpoint};
use hookgate_message::Name;
use hookgate_net::limits::ConnectionLimits;
use hookgate_plugin_host::delivery::Delivery;
use hookgate_process::log::LogContext;
use hookgate_telemetry::Step;
use hookgate_trace::{Span, Trace};
use http::request::Parts;
use http::{Method, Request, Response};
use hyper::body::{Body, Incoming};
use large::{BufferPool, ReadPacer};
use tokio::time::Instant;

use super::budget::{BudgetShare, MemoryBudget};
use super::response_body::{ResponseBody, build_response};
use super::{ConnectionInfo, RequestHandler, close_if_body_unread};

const LOG_TARGET: &str = "hookgate::http::ingress";

/// The request handler of the listener that providers send webhooks to.
pub struct Ingress<B> {
    gateway: Arc<Gateway<B>>,
    limits: ConnectionLimits,
    budget: Arc<MemoryBudget>,
    pacer: ReadPacer,
    buffers: BufferPool,
    proxies: TrustedProxies,
    /// Set if the management API defines tenants.
    follower: Option<Follower>,
}

/// The parts of a delivery's path, `/in/{tenant}/{source}[/rest]`.
struct DeliveryPath<'a> {
    tenant: &'a str,
    source: &'a str,
    rest: &'a str,
}

impl<'a> DeliveryPath<'a> {
    fn parse(path: &'a str) -> Option<Self> {
        let (tenant, behind) = path.strip_prefix("/in/")?.split_once('/')?;
        let end = behind.find('/').unwrap_or(behind.len());
        Some(Self {
            tenant,
            source: &behind[..end],
            rest: &behind[end..],
        })
    }
}

/// Splits a request target into the source, as `TENANT/SOURCE`, and the rest of the path. The query is ignored.
pub fn route(target: &str) -> Option<(&str, &str)> {
    let path = target.split('?').next()?;
    let rest = DeliveryPath::parse(path)?.rest;
    Some((source_name_in(path, rest), rest))
}

/// The methods that providers use to deliver events or to verify a URL.
const ALLOWED_METHODS: [Method; 6] = [
    Method::POST,
    Method::PUT,
    Method::PATCH,
    Method::GET,
    Method::HEAD,
    Method::OPTIONS,
];

impl<B: Backend> Ingress<B> {
    /// Creates the ingress handler for a gateway.
    pub fn new(gateway: Arc<Gateway<B>>, limits: ConnectionLimits) -> Self {
        let load = Arc::clone(gateway.pressure.load());
        let budget = Arc::new(MemoryBudget::new(&limits, load));
        Self {
            gateway,
            limits,
            budget,
            pacer: ReadPacer::default(),
            buffers: BufferPool::default(),
            proxies: TrustedProxies::default(),
            follower: None,
        }
    }

    /// Makes requests for unknown sources wait for the next check of the control store.
    #[must_use]
    pub fn with_follower(self, follower: Option<Follower>) -> Self {
        Self { follower, ..self }
    }

    /// Sets the proxies that may name the sender.
    #[must_use]
    pub fn with_trusted_proxies(self, proxies: TrustedProxies) -> Self {
        Self { proxies, ..self }
    }

    /// Finds a source that another gateway may just have created. Providers give up after a 404, so that is the outcome only
    /// if the control store confirms it.
    #[cold]
    async fn find_new_source(
        &self,
        request: &Request<Incoming>,
        connection: &ConnectionInfo,
    ) -> Result<(Arc<Source>, String), Outcome> {
        let path = request.uri().path();
        let may_exist = |route: &DeliveryPath<'_>| {
            Name::new(route.tenant)
                .and(Name::new(route.source))
                .is_some()
                && !self.gateway.tenants.load().is_in_file(route.tenant)
        };
        let Some((follower, route)) = self
            .follower
            .as_ref()
            .zip(DeliveryPath::parse(path).filter(may_exist))
        else {
            return Err(Outcome::UnknownSource);
        };
        // A connection with a wide flow control window can buffer this stream's window while the request waits.
        let _share = if request.version() == http::Version::HTTP_2 && self.max_waiting_streams() > 1
        {
            let announced_size = request
                .body()
                .size_hint()
                .upper()
                .and_then(|size| u32::try_from(size).ok());
            let mut budget_share = self
                .budget
                .share("", &connection.memory)
                .ok_or(Outcome::Unavailable)?;
            let buffered_bytes = announced_size
                .unwrap_or(u32::MAX)
                .min(super::STREAM_WINDOW_BYTES);
            Some(
                budget_share
                    .grow_to(buffered_bytes as usize)
                    .then_some(budget_share)
                    .ok_or(Outcome::Unavailable)?,
            )
        } else {
            None
        };
        let is_current = follower.refresh(route.tenant).await;
        self.find(path).ok_or(if is_current {
            Outcome::UnknownSource
        } else {
            Outcome::Unavailable
        })
    }

    fn find(&self, path: &str) -> Option<(Arc<Source>, String)> {
        let route = DeliveryPath::parse(path)?;
        let tenants = self.gateway.tenants.load();
        let source = tenants.find(route.tenant, route.source)?;
        Some((Arc::clone(source), route.rest.to_owned()))
    }

    /// Processes a delivery. Returns the response, and whether the request body was left unread.
    async fn respond(
        &self,
        source: &Arc<Source>,
        request: Request<Incoming>,
        rest: String,
        (id, begun): (uuid::Uuid, Instant),
        (connection, sender): (&ConnectionInfo, Sender),
    ) -> (HttpResponse, bool) {
        let arrived_at = Instant::now();
        let received_at = self.gateway.clock.wall_ms();
        let (head, body) = request.into_parts();
        let span = root_span(id, source, &head, sender);
        let announced_size = body.size_hint().exact();
        let receive_result = self
            .receive(
                (&head, body),
                (source, &rest),
                arrived_at,
                (connection, sender),
            )
            .await;
        let is_unread = receive_result.is_err();
        let outcome = match receive_result {
            Ok((body, share)) => {
                let telemetry = &self.gateway.telemetry;
                telemetry.record_step_duration(&source.metrics, Step::Read, arrived_at.elapsed());
                let target = head.uri.path_and_query();
                let delivery = Arc::new(Delivery {
                    id,
                    received_at,
                    method: head.method,
                    target: target.map_or("", |target| target.as_str()).to_owned(),
                    rest,
                    headers: head.headers,
                    body,
                });
                let resource = Arc::new(share);
                self.gateway
                    .deliver(source, delivery, arrived_at, resource)
                    .await
            }
            Err(unread) => {
                self.reject_unread(&unread, source, &head, announced_size, (id, received_at))
            }
        };
        let label = outcome.label();
        let response_time = begun.elapsed();
        source.metrics.record_outcome(label);
        if let Ok(ready) = &source.state {
            ready.rejections.record_outcome(label, received_at);
        }
        self.gateway.telemetry.record_response_time(response_time);
        failpoint::here(failpoint::BEFORE_ANSWER);
        let response = match &source.state {
            Ok(ready) => outcome
                .into_response(Some(ready.plugin.manifest()))
                .with_basic_challenge(&ready.setup.options),
            Err(_) => outcome.into_response(None),
        };
        if let Some(mut span) = span {
            span.set("hookgate.outcome", label.name());
            span.set("http.response.status_code", i64::from(response.status));
            if response.status >= 500 {
                span.fail(label.name());
            }
        }
        tracing::debug!(target: LOG_TARGET, status = response.status, took = ?response_time, "{}", label.name());
        (response, is_unread)
    }

    /// Checks a request against the limits and reads its body. Returns the body and its share of the memory budget.
    async fn receive(
        &self,
        (head, body): (&Parts, Incoming),
        (source, rest): (&Source, &str),
        arrived: Instant,
        (connection, sender): (&ConnectionInfo, Sender),
    ) -> Result<(Bytes, BudgetShare), EarlyReject> {
        self.check_sender(source, connection, sender)?;
        if !ALLOWED_METHODS.contains(&head.method) {
            return Err(EarlyReject::method(&head.method));
        }
        let announced_size = body.size_hint().lower();
        let max_body = source.max_body(self.limits.max_body);
        if announced_size > max_body as u64 {
            return Err(EarlyReject::TooLarge {
                size: announced_size,
                max_body,
            });
        }
        let share = self
            .budget
            .share(source_name_in(head.uri.path(), rest), &connection.memory);
        let mut share = share.ok_or(EarlyReject::TooMany)?;
        if !share.grow_to(head_size(head)) {
            return Err(EarlyReject::BudgetExhausted { read: 0 });
        }
        let body = self.read(body, max_body, arrived, &mut share).await?;
        Ok((body, share))
    }
}

/// Starts the span of a delivery, if it is sampled. The sender's own trace is only linked, because anyone can send one.
fn root_span(delivery: uuid::Uuid, source: &Source, head: &Parts, sender: Sender) -> Option<Span> {
    let mut span = Trace::for_delivery(delivery)?.root("delivery")?;
    span.link(
        head.headers
            .get("traceparent")
            .and_then(|value| value.to_str().ok()),
    );
    span.set("hookgate.tenant", source.tenant.to_string());
    span.set("hookgate.source", source.name.to_string());
    span.set("client.address", sender.address().to_string());
    Some(span)
}

/// Returns the `tenant/source` part of a delivery's path. `rest` is the part of the path after the source.
fn source_name_in<'a>(path: &'a str, rest: &str) -> &'a str {
    let name = path.strip_prefix("/in/").unwrap_or(path);
    name.strip_suffix(rest).unwrap_or(name)
}

/// Returns the size of a request's target and headers, in bytes.
fn head_size(head: &Parts) -> usize {
    let target = head
        .uri
        .path_and_query()
        .map_or(0, |target| target.as_str().len());
    let headers = head.headers.iter();
    let headers = headers.map(|(name, value)| name.as_str().len() + value.len());
    target + headers.sum::<usize>()
}

impl<B: Backend> RequestHandler for Ingress<B> {
    type Body = ResponseBody;

    fn proxies(&self) -> TrustedProxies {
        self.proxies.clone()
    }

    fn needs_client_certificates(&self) -> bool {
        self.gateway.tenants.load().need_client_certificates()
    }

    fn max_waiting_streams(&self) -> u32 {
        if self.gateway.messages.payloads.is_some() {
            64
        } else {
            1
        }
    }

    async fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        connection: &ConnectionInfo,
    ) -> Response<ResponseBody> {
        let id = uuid::Uuid::now_v7();
        let started_at = Instant::now();
        let version = request.version();
        let has_body = !request.body().is_end_stream();
        let sender = if connection.is_trusted {
            self.proxies.sender(connection.peer, request.headers())
        } else {
            Sender::Known(connection.peer)
        };
        let source_lookup = match self.find(request.uri().path()) {
            Some(found) => Ok(found),
            None => Box::pin(self.find_new_source(&request, connection)).await,
        };
        let (source, rest) = match source_lookup {
            Ok(found) => found,
            Err(outcome) => {
                self.reject_unroutable(request, id, sender.address(), &outcome);
                return close_if_body_unread(
                    build_response(outcome.into_response(None), id),
                    version,
                    has_body,
                );
            }
        };
        let context = LogContext {
            tenant: source.tenant.clone().into(),
            source: source.name.clone().into(),
            delivery: id,
            sender: Some(sender.address()),
        };
        let response_future = self.respond(
            &source,
            request,
            rest,
            (id, started_at),
            (connection, sender),
        );
        let (reply, is_unread) = context.during(response_future).await;
        close_if_body_unread(build_response(reply, id), version, is_unread && has_body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_split_into_tenant_source_and_remainder() {
        let route =
            |path| DeliveryPath::parse(path).map(|route| (route.tenant, route.source, route.rest));
        assert_eq!(route("/in/acme/gh"), Some(("acme", "gh", "")));
        assert_eq!(route("/in/acme/gh/"), Some(("acme", "gh", "/")));
        assert_eq!(
            route("/in/acme/gh/a//b%2F"),
            Some(("acme", "gh", "/a//b%2F"))
        );
        assert_eq!(source_name_in("/in/acme/gh/a//b", "/a//b"), "acme/gh");
        assert_eq!(source_name_in("/in/acme/gh", ""), "acme/gh");
        for path in ["/", "/in", "/in/", "/in/acme", "/out/acme/gh", "in/acme/gh"] {
            assert_eq!(route(path), None, "{path}");
        }
        assert_eq!(
            route("/in//gh"),
            Some(("", "gh", "")),
            "no tenant has the empty name"
        );
    }
}
