//! Requests that are refused before their body is read to its end, and what the operator is told of them.

use http::Method;
use http::request::Parts;
use hyper::body::{Body as _, Incoming};
use uuid::Uuid;

use super::{ConnectionLimits, Ingress};
use crate::backend::Backend;
use crate::outcome::Outcome;
use crate::rejects::{RedactedRequest, RejectCause, RejectHints, RejectedDelivery};
use crate::tenants::Source;

/// The target of these lines.
const INGRESS: &str = "hookgate::http::ingress";

impl<B: Backend> Ingress<B> {
    /// Logs and keeps a delivery that is refused unread, and returns its outcome.
    #[cold]
    pub(super) fn refuse_unread(
        &self,
        unread: &EarlyReject,
        source: &Source,
        head: &Parts,
        announced: Option<u64>,
        arrival: (Uuid, u64),
    ) -> Outcome {
        self.tell_unread(unread, source);
        let outcome = unread.outcome();
        let cause = RejectCause::new(unread.kind(), &unread.reason(&self.limits));
        let request = RedactedRequest::unread(head, announced, Some(source));
        let reject = RejectedDelivery::new(arrival, Some(source), &outcome, cause, Some(request));
        self.gateway.rejects.keep(reject);
        outcome
    }

    /// Logs a delivery that is refused unread: it is lost where its provider does not come again.
    fn tell_unread(&self, unread: &EarlyReject, source: &Source) {
        let Some(line) = source.metrics.refused(unread.kind()) else {
            return;
        };
        let left_out = line.left_out;
        match unread {
            EarlyReject::TooLarge { size } => tracing::warn!(
                target: INGRESS,
                size,
                max_body = self.limits.max_body,
                left_out,
                "too large: refused with 413 (`server.max_body`; beside it `queue.max_message` holds)"
            ),
            EarlyReject::TooSlow { read, announced } => tracing::info!(
                target: INGRESS,
                read, announced,
                body_timeout = ?self.limits.body_timeout, min_body_rate = self.limits.min_body_rate, left_out,
                "the body did not arrive in time: refused with 408 (`server.body_timeout`, `server.min_body_rate`)"
            ),
            EarlyReject::TooMany => tracing::warn!(
                target: INGRESS,
                max_requests = self.limits.max_requests,
                left_out,
                "too many requests at once: refused with 503 (`server.max_requests`)"
            ),
            EarlyReject::NoRoom { read } => tracing::warn!(
                target: INGRESS,
                read,
                memory_budget = self.limits.memory_budget,
                left_out,
                "no memory for it now: refused with 503 (`server.memory_budget`)"
            ),
            EarlyReject::Method(method) => tracing::info!(
                target: INGRESS,
                %method, left_out,
                "no method that a source takes: refused with 405"
            ),
        }
    }

    /// Logs and keeps a request to a path that no source is served at.
    #[cold]
    pub(super) fn refuse_unroutable(&self, request: http::Request<Incoming>, delivery: Uuid) {
        let (head, body) = request.into_parts();
        let near = self.near(head.uri.path());
        if let Some(line) = self.gateway.telemetry.unroutable() {
            let (path, left_out) = (shown_path(head.uri.path()), line.left_out);
            tracing::info!(target: INGRESS, %delivery, path, near, left_out, "no such source: refused with 404");
        }
        let clues = RejectHints {
            near,
            ..RejectHints::default()
        };
        let cause = RejectCause::explained("unknown-source", "no such source", Some(clues));
        let request = RedactedRequest::unread(&head, body.size_hint().exact(), None);
        let arrival = (delivery, self.gateway.clock.wall_ms());
        let reject =
            RejectedDelivery::new(arrival, None, &Outcome::UnknownSource, cause, Some(request));
        self.gateway.rejects.keep(reject);
    }

    /// Returns the route of a source that an unknown path names all the same: a proxy may have put something before the
    /// route, or taken its beginning.
    fn near(&self, path: &str) -> Option<String> {
        let tenants = self.gateway.tenants.load();
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        let names: Vec<_> = segments
            .take(MAX_SEGMENTS)
            .map(str::to_ascii_lowercase)
            .collect();
        let near = names
            .windows(2)
            .find_map(|pair| tenants.find(&pair[0], &pair[1]));
        near.map(|source| format!("/in/{}/{}", source.tenant, source.name))
    }
}

/// Why a delivery was not read to its end.
#[derive(Debug)]
pub(super) enum EarlyReject {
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

impl EarlyReject {
    pub(super) fn method(method: &Method) -> Self {
        Self::Method(shown_path(method.as_str()).to_owned())
    }

    fn reason(&self, limits: &ConnectionLimits) -> String {
        match self {
            Self::Method(method) => format!("{method} is no method that a source takes"),
            Self::TooLarge { size } => format!(
                "{size} bytes or more, of which `server.max_body` allows {}",
                limits.max_body
            ),
            Self::TooSlow { read, .. } => format!(
                "only {read} bytes of the body came in time (`server.body_timeout`, `server.min_body_rate`)"
            ),
            Self::TooMany => "too many requests at once (`server.max_requests`)".into(),
            Self::NoRoom { .. } => "no memory for it now (`server.memory_budget`)".into(),
        }
    }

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
