//! The listener for operators: health, readiness, metrics, refusals, and a look into a queue that allows it.
//! Meant for the loopback interface or a private network. It answers to addresses and to names that it knows, and to
//! no web page: a page whose name was rebound to this address, or that guesses it, learns and changes nothing. Where a
//! token is configured it tells no more without it than whether the gateway lives and is ready.

mod events;
mod query;
mod rejects;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use http::uri::Authority;
use http::{Method, Request, Response, StatusCode, Uri, header};
use http_body_util::Full;
use hyper::body::{Body, Incoming};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use tokio::time::timeout;
use uuid::Uuid;

use super::{MemoryAccount, RequestHandler, closing};
use crate::backend::Backend;
use crate::crypto::{self, Key};
use crate::pipeline::Gateway;
use crate::queue::Browse;
use crate::readiness::Readiness;
use crate::store::claims;
use events::EventQuery;
use query::Query;

/// Must be there for a claim to be forgotten.
pub const FORGET_HEADER: &str = "hookgate-forget";

/// How long the claim store may take for an operator.
const LOOK: Duration = Duration::from_secs(5);

/// Who is answered.
#[derive(Debug, Default)]
pub struct AdminAccess {
    /// The names that the listener is asked by, beside addresses and `localhost`.
    pub hosts: Vec<String>,
    /// The token that is wanted, if any.
    pub token: Option<Key>,
}

impl AdminAccess {
    /// Returns why a request about events is refused, if it is: a web page whose name leads here could read them.
    fn refuses(&self, head: &Parts) -> Option<&'static str> {
        // A browser sends it with all but plain GETs of its own page, and a script cannot leave it out.
        if head.headers.contains_key(header::ORIGIN) {
            return Some(
                "refused: the request comes from a web page (it has an Origin header), and this \
                 listener is not for those\n",
            );
        }
        let named = head.headers.get_all(header::HOST).iter();
        let mut named = named.map(|host| host.to_str().ok()).chain(
            head.uri
                .authority()
                .map(|authority| Some(authority.as_str())),
        );
        // Without any name it is no browser's.
        let is_known = named.all(|host| host.is_some_and(|host| self.knows(host)));
        (!is_known).then_some(
            "refused: the Host of the request is no IP address, nor localhost, nor one of \
             `admin.hosts` in the gateway's configuration\n",
        )
    }

    fn knows(&self, host: &str) -> bool {
        let Ok(authority) = host.parse::<Authority>() else {
            return false;
        };
        let host = authority.host();
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        bare.parse::<IpAddr>().is_ok()
            || host.eq_ignore_ascii_case("localhost")
            || self
                .hosts
                .iter()
                .any(|known| known.eq_ignore_ascii_case(host))
    }

    /// Returns whether the request has the token, or needs none.
    fn is_authorized(&self, head: &Parts) -> bool {
        let Some(token) = &self.token else {
            return true;
        };
        let given = head.headers.get(header::AUTHORIZATION);
        let given = given.and_then(|given| given.as_bytes().split_at_checked(7));
        given.is_some_and(|(scheme, given)| {
            scheme.eq_ignore_ascii_case(b"bearer ")
                && crypto::verify_token(std::slice::from_ref(token), given).is_some()
        })
    }
}

/// The operators' listener.
pub struct AdminHandler<B> {
    gateway: Arc<Gateway<B>>,
    readiness: Arc<Readiness>,
    access: AdminAccess,
    /// New at each start: whoever follows the queue learns by it that sequences may have begun anew.
    run: Uuid,
}

impl<B: Backend> AdminHandler<B> {
    /// Makes a listener for this gateway.
    pub fn new(gateway: Arc<Gateway<B>>, readiness: Arc<Readiness>, access: AdminAccess) -> Self {
        Self {
            gateway,
            readiness,
            access,
            run: Uuid::new_v4(),
        }
    }

    /// Returns whether the gateway is ready and, for who may know, why not.
    fn readyz(&self, tells: bool) -> Response<Full<Bytes>> {
        let ready = self.readiness.get();
        let tenants = self.gateway.tenants.load();
        let unavailable: Vec<_> = tenants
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
        let forgeable: Vec<_> = tenants
            .sources()
            .filter_map(|source| Some((source, source.state.as_ref().ok()?)))
            .flat_map(|(source, ready)| {
                ready.unguarded.iter().map(|(option, without)| {
                    json!({
                        "tenant": source.tenant.as_str(),
                        "source": source.name.as_str(),
                        "option": option,
                        "reason": format!("without it {without}"),
                    })
                })
            })
            .collect();
        let status = if ready {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        };
        if !tells {
            return reply(status, &json!({ "ready": ready }));
        }
        let troubles = [self.readiness.troubles(), self.readiness.refresh_troubles()];
        let troubles: Vec<_> = troubles.iter().flat_map(|of| &of.all).collect();
        reply(
            status,
            &json!({
                "ready": ready,
                "troubles": troubles,
                "pressure": self.gateway.pressure.level().name(),
                "queue": self.gateway.backend.browse().and_then(Browse::summary),
                "unavailable_sources": unavailable,
                "forgeable_sources": forgeable,
                "refused_change": self.readiness.refused().as_deref(),
            }),
        )
    }

    fn rejects(&self, query: Query<'_>) -> Response<Full<Bytes>> {
        let tenants = self.gateway.tenants.load();
        let (status, page) = rejects::list(&self.gateway.rejects, &tenants, query);
        reply(status, &page)
    }

    fn events(&self, query: Query<'_>) -> Response<Full<Bytes>> {
        let Some(queue) = self.gateway.backend.browse() else {
            let why = "this queue cannot be looked into without receiving from it";
            return reply(StatusCode::NOT_IMPLEMENTED, &json!({ "error": why }));
        };
        match events::page(queue, &EventQuery::of(query), self.run) {
            Ok(page) => reply(StatusCode::OK, &page),
            Err(error) => {
                let error = json!({ "error": error.to_string() });
                reply(StatusCode::SERVICE_UNAVAILABLE, &error)
            }
        }
    }
}

impl<B: Backend> AdminHandler<B> {
    /// Returns an event's claim, forgotten first where that is asked for.
    async fn claim(&self, key: &str, forgets: bool) -> Response<Full<Bytes>> {
        let store = self.gateway.backend.store();
        let looked = timeout(LOOK, claims::look(store, key, forgets)).await;
        match looked {
            Ok(Ok(looked)) => reply(StatusCode::OK, &json!(looked)),
            Ok(Err(error)) => {
                let error = json!({ "error": error.to_string() });
                reply(StatusCode::SERVICE_UNAVAILABLE, &error)
            }
            Err(_) => reply(
                StatusCode::SERVICE_UNAVAILABLE,
                &json!({ "error": "the store did not answer" }),
            ),
        }
    }
}

fn unauthorized() -> Response<Full<Bytes>> {
    let why =
        "refused: the token of `admin.token` is wanted, as in `Authorization: Bearer TOKEN`\n";
    let mut response = text(StatusCode::UNAUTHORIZED, "text/plain", why.into());
    let scheme = http::HeaderValue::from_static("Bearer");
    response
        .headers_mut()
        .insert(header::WWW_AUTHENTICATE, scheme);
    response
}

fn reply(status: StatusCode, body: &Value) -> Response<Full<Bytes>> {
    text(status, "application/json", body.to_string())
}

fn text(status: StatusCode, content_type: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert("content-type", http::HeaderValue::from_static(content_type));
    response
}

impl<B: Backend> RequestHandler for AdminHandler<B> {
    type Body = Full<Bytes>;

    async fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        _: &Arc<MemoryAccount>,
    ) -> Response<Full<Bytes>> {
        let (head, body) = request.into_parts();
        let (version, is_unread) = (head.version, !body.is_end_stream());
        let answer = self.answer(head).await;
        // No request of an operator has a body that matters.
        closing(answer, version, is_unread)
    }
}

impl<B: Backend> AdminHandler<B> {
    async fn answer(self: &Arc<Self>, head: Parts) -> Response<Full<Bytes>> {
        let tells_of_events = ["/events", "/claims/", "/rejects"]
            .iter()
            .any(|path| head.uri.path().starts_with(path));
        // Probes and scrapes come by any name, and learn nothing that a web page could use.
        if let Some(why) = self.access.refuses(&head).filter(|_| tells_of_events) {
            return text(StatusCode::FORBIDDEN, "text/plain", why.into());
        }
        let is_authorized = self.access.is_authorized(&head);
        let request = Request::from_parts(head, ());
        if !is_authorized && !["/healthz", "/readyz"].contains(&request.uri().path()) {
            return unauthorized();
        }
        if let Some(key) = request.uri().path().strip_prefix("/claims/") {
            let key = percent_decode_str(key).decode_utf8_lossy().into_owned();
            // A browser sends such a header to no listener that does not ask for it first.
            let forgets =
                request.method() == Method::POST && request.headers().contains_key(FORGET_HEADER);
            return self.claim(&key, forgets).await;
        }
        if ![Method::GET, Method::HEAD].contains(request.method()) {
            return text(
                StatusCode::METHOD_NOT_ALLOWED,
                "text/plain",
                "method not allowed\n".into(),
            );
        }
        match request.uri().path() {
            "/healthz" => text(StatusCode::OK, "text/plain", "ok\n".into()),
            "/readyz" => self.readyz(is_authorized),
            "/metrics" => {
                self.gateway.pressure.export();
                text(
                    StatusCode::OK,
                    "application/openmetrics-text; version=1.0.0; charset=utf-8",
                    self.gateway.telemetry.encode(),
                )
            }
            "/events" => self.apart(request.uri(), Self::events).await,
            "/rejects" => self.apart(request.uri(), Self::rejects).await,
            path => match path.strip_prefix("/rejects/") {
                Some(delivery) => {
                    let (status, found) = rejects::show(&self.gateway.rejects, delivery);
                    reply(status, &found)
                }
                None => text(StatusCode::NOT_FOUND, "text/plain", "not found\n".into()),
            },
        }
    }

    /// Answers a query that reads a disk or writes megabytes: not on the threads that answer providers.
    async fn apart(
        self: &Arc<Self>,
        uri: &Uri,
        answer: fn(&Self, Query<'_>) -> Response<Full<Bytes>>,
    ) -> Response<Full<Bytes>> {
        let (admin, query) = (Arc::clone(self), uri.query().unwrap_or_default().to_owned());
        let answered = tokio::task::spawn_blocking(move || answer(&admin, Query(&query))).await;
        let failed = StatusCode::INTERNAL_SERVER_ERROR;
        answered.unwrap_or_else(|_| text(failed, "text/plain", "failed\n".into()))
    }
}
