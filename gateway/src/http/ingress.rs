//! Deliveries from the wire: route, admit, read. What is decided about them is the pipeline's.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use tokio::time::{Instant, timeout_at};

use super::answer::{AnswerBody, response};
use super::budget::{Budget, Part, Share};
use super::{Handle, Limits, closing};
use crate::backend::Backend;
use crate::delivery::Delivery;
use crate::failpoint;
use crate::outcome::{Answer, Outcome};
use crate::pipeline::Gateway;
use crate::telemetry::{About, Step};
use crate::tenants::Source;

/// The listener that providers call.
pub struct Ingress<B> {
    gateway: Arc<Gateway<B>>,
    limits: Limits,
    budget: Arc<Budget>,
}

/// Where a delivery goes: the parts of `/in/{tenant}/{source}[/rest]`.
struct Route<'a> {
    tenant: &'a str,
    source: &'a str,
    rest: &'a str,
}

impl<'a> Route<'a> {
    fn of(path: &'a str) -> Option<Self> {
        let (tenant, behind) = path.strip_prefix("/in/")?.split_once('/')?;
        let end = behind.find('/').unwrap_or(behind.len());
        Some(Self {
            tenant,
            source: &behind[..end],
            rest: &behind[end..],
        })
    }
}

/// What providers deliver and try a URL with.
const METHODS: [Method; 6] = [
    Method::POST,
    Method::PUT,
    Method::PATCH,
    Method::GET,
    Method::HEAD,
    Method::OPTIONS,
];

impl<B: Backend> Ingress<B> {
    /// Makes a listener for this gateway.
    pub fn new(gateway: Arc<Gateway<B>>, limits: Limits) -> Self {
        let load = Arc::clone(gateway.pressure.load());
        let budget = Arc::new(Budget::new(&limits, load));
        Self {
            gateway,
            limits,
            budget,
        }
    }

    /// Logs a delivery that is refused unread: it is lost where its provider does not come again.
    fn tell_unread(&self, unread: &Unread, source: &Source) {
        let Some(line) = source.metrics.refused(unread.kind()) else {
            return;
        };
        let left_out = line.left_out;
        match unread {
            Unread::TooLarge { size } => tracing::warn!(
                size,
                max_body = self.limits.max_body,
                left_out,
                "too large: refused with 413 (`server.max_body`; beside it `queue.max_message` holds)"
            ),
            Unread::TooSlow { read, announced } => tracing::info!(
                read, announced,
                body_timeout = ?self.limits.body_timeout, min_body_rate = self.limits.min_body_rate, left_out,
                "the body did not arrive in time: refused with 408 (`server.body_timeout`, `server.min_body_rate`)"
            ),
            Unread::TooMany => tracing::warn!(
                max_requests = self.limits.max_requests,
                left_out,
                "too many requests at once: refused with 503 (`server.max_requests`)"
            ),
            Unread::NoRoom { read } => tracing::warn!(
                read,
                memory_budget = self.limits.memory_budget,
                left_out,
                "no memory for it now: refused with 503 (`server.memory_budget`)"
            ),
            Unread::Method(method) => tracing::info!(
                %method, left_out,
                "no method that a source takes: refused with 405"
            ),
        }
    }

    /// Logs a path that no source is served at, and the route of a source that the path names all the same: a proxy may
    /// have put something before the route, or taken its beginning.
    fn tell_unroutable(&self, path: &str, delivery: uuid::Uuid) {
        let Some(line) = self.gateway.telemetry.unroutable() else {
            return;
        };
        let tenants = self.gateway.tenants.load();
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        let names: Vec<_> = segments
            .take(MAX_SEGMENTS)
            .map(str::to_ascii_lowercase)
            .collect();
        let near = names
            .windows(2)
            .find_map(|pair| tenants.find(&pair[0], &pair[1]));
        let near = near.map(|source| format!("/in/{}/{}", source.tenant, source.name));
        let (path, left_out) = (shown_path(path), line.left_out);
        tracing::info!(%delivery, path, near, left_out, "no such source: refused with 404");
    }

    fn find(&self, path: &str) -> Option<(Arc<Source>, String)> {
        let route = Route::of(path)?;
        let tenants = self.gateway.tenants.load();
        let source = tenants.find(route.tenant, route.source)?;
        Some((Arc::clone(source), route.rest.to_owned()))
    }

    /// Takes a delivery to its answer; says whether its body was left unread.
    async fn answer(
        &self,
        source: &Arc<Source>,
        request: Request<Incoming>,
        rest: String,
        (id, begun): (uuid::Uuid, Instant),
        connection: &Arc<Part>,
    ) -> (Answer, bool) {
        let received = self.receive(source, request, rest, id, connection).await;
        let is_unread = received.is_err();
        let outcome = received.unwrap_or_else(|unread| {
            self.tell_unread(&unread, source);
            unread.outcome()
        });
        let (label, took) = (outcome.label(), begun.elapsed());
        source.metrics.ended(label);
        self.gateway.telemetry.answered(took);
        failpoint::here(failpoint::BEFORE_ANSWER);
        let ready = source.state.as_ref().ok();
        let answer = outcome.answer(ready.map(|ready| ready.plugin.manifest()));
        tracing::debug!(status = answer.status, ?took, "{}", label.name());
        (answer, is_unread)
    }

    async fn receive(
        &self,
        source: &Arc<Source>,
        request: Request<Incoming>,
        rest: String,
        id: uuid::Uuid,
        connection: &Arc<Part>,
    ) -> Result<Outcome, Unread> {
        let arrived = Instant::now();
        let received_at = self.gateway.clock.wall_ms();
        if !METHODS.contains(request.method()) {
            return Err(Unread::Method(shown_method(request.method())));
        }
        let announced = request.body().size_hint().lower();
        if announced > self.limits.max_body as u64 {
            return Err(Unread::TooLarge { size: announced });
        }
        let (head, body) = request.into_parts();
        let share = self
            .budget
            .share(source_of(head.uri.path(), &rest), connection);
        let mut share = share.ok_or(Unread::TooMany)?;
        if !share.grow_to(size(&head)) {
            return Err(Unread::NoRoom { read: 0 });
        }
        let body = self.read(body, arrived, &mut share).await?;
        self.gateway
            .telemetry
            .step(&source.metrics, Step::Read, arrived.elapsed());
        let target = head
            .uri
            .path_and_query()
            .map_or("", |target| target.as_str())
            .to_owned();
        let delivery = Arc::new(Delivery {
            id,
            received_at,
            method: head.method,
            target,
            rest,
            headers: head.headers,
            body,
        });
        let delivered = self
            .gateway
            .deliver(source, delivery, arrived, Box::new(share));
        Ok(delivered.await)
    }

    /// Reads a body, counting as it comes: what was announced may be a lie. One frame is not copied.
    async fn read(
        &self,
        mut body: Incoming,
        begun: Instant,
        share: &mut Share,
    ) -> Result<Bytes, Unread> {
        let announced = body.size_hint().exact();
        let head = share.bytes();
        let mut first = Bytes::new();
        let mut all = Vec::new();
        loop {
            let read = first.len() + all.len();
            let due = self.due(begun, read);
            let too_slow = Unread::TooSlow { read, announced };
            let Ok(frame) = timeout_at(due, body.frame()).await else {
                return Err(too_slow);
            };
            let Some(frame) = frame else {
                break;
            };
            // The sender is gone, or does not speak HTTP: nobody will read the answer.
            let Ok(frame) = frame else {
                return Err(too_slow);
            };
            let Ok(data) = frame.into_data() else {
                continue;
            };
            // Frames of HTTP/2 without data, one after the other, would never let the time be up.
            if data.is_empty() && Instant::now() >= due {
                return Err(too_slow);
            }
            let size = read + data.len();
            if size > self.limits.max_body {
                return Err(Unread::TooLarge { size: size as u64 });
            }
            let holds = self.capacity(read, all.capacity(), data.len());
            if !share.grow_to(head + holds) {
                return Err(Unread::NoRoom { read });
            }
            if read == 0 {
                first = data;
                continue;
            }
            all.reserve_exact(holds - all.len());
            all.extend_from_slice(&std::mem::take(&mut first));
            all.extend_from_slice(&data);
        }
        Ok(if all.is_empty() {
            first
        } else {
            Bytes::from(all)
        })
    }

    /// Returns what a body takes with `more` bytes on top of those that were read: double of what it took so far where
    /// that is too little, so that it is not copied for each frame.
    fn capacity(&self, read: usize, so_far: usize, more: usize) -> usize {
        let needed = read + more;
        if needed <= so_far || read == 0 {
            return needed.max(so_far);
        }
        needed.max(2 * so_far).min(self.limits.max_body)
    }

    /// Returns when the next bytes of a body have to be there, of which so many are.
    fn due(&self, begun: Instant, read: usize) -> Instant {
        let Limits {
            body_timeout,
            body_grace,
            min_body_rate,
            ..
        } = self.limits;
        let allowed = match min_body_rate {
            0 => body_timeout,
            rate => {
                let ms = (read as u64).saturating_mul(1000) / rate as u64;
                body_timeout.min(body_grace + Duration::from_millis(ms))
            }
        };
        begun + allowed
    }
}

/// Why a delivery was not read to its end.
#[derive(Debug)]
enum Unread {
    /// Its method is none that a source takes.
    Method(String),
    /// Its body has so many bytes, or more.
    TooLarge { size: u64 },
    /// Its body did not arrive in time, or its sender is gone.
    TooSlow { read: usize, announced: Option<u64> },
    /// As many requests are under way as may be: all together, or of its source or connection.
    TooMany,
    /// The memory budget is spent.
    NoRoom { read: usize },
}

impl Unread {
    fn kind(&self) -> &'static str {
        match self {
            Self::Method(_) => "method",
            Self::TooLarge { .. } => "too-large",
            Self::TooSlow { .. } => "too-slow",
            Self::TooMany => "too-many",
            Self::NoRoom { .. } => "no-memory",
        }
    }

    fn outcome(&self) -> Outcome {
        match self {
            Self::Method(_) => Outcome::Method,
            Self::TooLarge { .. } => Outcome::TooLarge,
            Self::TooSlow { .. } => Outcome::TooSlow,
            Self::TooMany | Self::NoRoom { .. } => Outcome::Unavailable,
        }
    }
}

/// The bytes of a stranger's text that a line may hold.
const MAX_SHOWN: usize = 64;
/// The segments of an unknown path among which a source's names are looked for.
const MAX_SEGMENTS: usize = 8;

/// Returns a path as the log may hold it: no source knows it, so it may be anything.
fn shown_path(path: &str) -> &str {
    &path[..path.floor_char_boundary(MAX_SHOWN)]
}

fn shown_method(method: &Method) -> String {
    shown_path(method.as_str()).to_owned()
}

/// Returns `tenant/source` of a path that a source was found by, and that ends so.
fn source_of<'a>(path: &'a str, rest: &str) -> &'a str {
    let name = path.strip_prefix("/in/").unwrap_or(path);
    name.strip_suffix(rest).unwrap_or(name)
}

/// Returns what a head holds, in bytes.
fn size(head: &http::request::Parts) -> usize {
    let target = head
        .uri
        .path_and_query()
        .map_or(0, |target| target.as_str().len());
    let headers = head.headers.iter();
    let headers = headers.map(|(name, value)| name.as_str().len() + value.len());
    target + headers.sum::<usize>()
}

impl<B: Backend> Handle for Ingress<B> {
    type Body = AnswerBody;

    async fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        connection: &Arc<Part>,
    ) -> Response<AnswerBody> {
        let (id, begun) = (uuid::Uuid::now_v7(), Instant::now());
        let (version, has_body) = (request.version(), !request.body().is_end_stream());
        let Some((source, rest)) = self.find(request.uri().path()) else {
            self.tell_unroutable(request.uri().path(), id);
            let answer = response(Outcome::UnknownSource.answer(None), id);
            return closing(answer, version, has_body);
        };
        let about = About {
            tenant: source.tenant.clone(),
            source: source.name.clone(),
            delivery: id,
        };
        let answered = self.answer(&source, request, rest, (id, begun), connection);
        let (answer, is_unread) = about.during(answered).await;
        closing(response(answer, id), version, is_unread && has_body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_split_at_the_first_two_names_and_keep_the_rest() {
        let route = |path| Route::of(path).map(|route| (route.tenant, route.source, route.rest));
        assert_eq!(route("/in/acme/gh"), Some(("acme", "gh", "")));
        assert_eq!(route("/in/acme/gh/"), Some(("acme", "gh", "/")));
        assert_eq!(
            route("/in/acme/gh/a//b%2F"),
            Some(("acme", "gh", "/a//b%2F"))
        );
        assert_eq!(source_of("/in/acme/gh/a//b", "/a//b"), "acme/gh");
        assert_eq!(source_of("/in/acme/gh", ""), "acme/gh");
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
