//! Logs and records requests that are rejected before their body has been fully read.

use hookgate_ingest::outcome::Outcome;
use hookgate_ingest::rejects::{RedactedRequest, RejectCause, RejectHints, RejectedDelivery};
use hookgate_ingest::tenants::Source;
use hookgate_interfaces::Backend;
use http::Method;
use http::request::Parts;
use hyper::body::{Body as _, Incoming};
use uuid::Uuid;

use super::{ConnectionLimits, Ingress};

/// The log target of this module.
const LOG_TARGET: &str = "hookgate::http::ingress";

impl<B: Backend> Ingress<B> {
    /// Logs and records a delivery that was rejected before its body was fully read. Returns its outcome.
    #[cold]
    pub(super) fn reject_unread(
        &self,
        unread: &EarlyReject,
        source: &Source,
        head: &Parts,
        announced: Option<u64>,
        arrival: (Uuid, u64),
    ) -> Outcome {
        self.report_unread(unread, source);
        let outcome = unread.outcome();
        let cause = RejectCause::new(unread.kind(), &unread.reason(&self.limits, source));
        let request = RedactedRequest::without_body(head, announced, Some(source));
        let reject = RejectedDelivery::new(arrival, Some(source), &outcome, cause, Some(request));
        self.gateway.log.rejects.record_without_body(reject);
        outcome
    }

    /// Logs an early rejection. The operator needs to know, because the event is lost unless the provider retries.
    fn report_unread(&self, unread: &EarlyReject, source: &Source) {
        let Some(line) = source.metrics.record_rejection(unread.kind()) else {
            return;
        };
        let left_out = line.suppressed;
        match unread {
            EarlyReject::TooLarge { size, max_body }
                if Some(*max_body) == source.policy.max_body =>
            {
                tracing::warn!(target: LOG_TARGET, size, max_body, left_out, "too large: refused with 413 (the source's `max_body`)");
            }
            EarlyReject::TooLarge { size, max_body } if *max_body != self.limits.max_body => {
                tracing::warn!(
                    target: LOG_TARGET, size, max_body, left_out, "too large: refused with 413 (the tenant's `limits.max_body`)"
                );
            }
            EarlyReject::TooLarge { size, max_body } => tracing::warn!(
                target: LOG_TARGET,
                size,
                max_body,
                left_out,
                "too large: refused with 413 (`server.max_body`; `queue.max_message` also applies)"
            ),
            EarlyReject::TooSlow { read, announced } => tracing::info!(
                target: LOG_TARGET,
                read, announced,
                body_timeout = ?self.limits.body_timeout, min_body_rate = self.limits.min_body_rate, left_out,
                "the body did not arrive in time: refused with 408 (`server.body_timeout`, `server.min_body_rate`)"
            ),
            EarlyReject::TooMany => tracing::warn!(
                target: LOG_TARGET,
                max_requests = self.limits.max_requests,
                left_out,
                "too many requests at once: refused with 503 (`server.max_requests`)"
            ),
            EarlyReject::BudgetExhausted { read } => tracing::warn!(
                target: LOG_TARGET,
                read,
                memory_budget = self.limits.memory_budget,
                left_out,
                "the memory budget is exhausted: refused with 503 (`server.memory_budget`)"
            ),
            EarlyReject::Forbidden { kind, reason } => {
                tracing::info!(target: LOG_TARGET, kind, reason, left_out, "sender not allowed: refused with 403");
            }
            EarlyReject::NotRequested => {
                tracing::info!(target: LOG_TARGET, left_out, "the connection was not asked for a client certificate: refused with 503");
            }
            EarlyReject::Method(method) => tracing::info!(
                target: LOG_TARGET,
                %method, left_out,
                "method not allowed: refused with 405"
            ),
        }
    }

    /// Logs and records a request whose path matches no source.
    #[cold]
    pub(super) fn reject_unroutable(
        &self,
        request: http::Request<Incoming>,
        delivery: Uuid,
        sender: std::net::IpAddr,
        outcome: &Outcome,
    ) {
        let (head, body) = request.into_parts();
        let suggested_path = self.suggest_source_path(head.uri.path());
        let (reason, status) = match outcome {
            Outcome::UnknownSource => ("no such source", 404),
            _ => (
                "the source is unknown, and the control store cannot be read",
                503,
            ),
        };
        let request = RedactedRequest::without_body(&head, body.size_hint().exact(), None);
        if let Some(line) = self.gateway.telemetry.count_unroutable() {
            let path = truncate_for_log(request.path.trim_end_matches("?…"));
            let left_out = line.suppressed;
            tracing::info!(target: LOG_TARGET, %delivery, %sender, path, near = suggested_path, left_out, "{reason}: refused with {status}");
        }
        let hints = RejectHints {
            near: suggested_path,
            ..RejectHints::default()
        };
        let cause = RejectCause::with_explanation("unknown-source", reason, Some(hints));
        let id_and_time = (delivery, self.gateway.clock.wall_ms());
        let mut reject = RejectedDelivery::new(id_and_time, None, outcome, cause, Some(request));
        reject.sender = Some(sender);
        self.gateway.log.rejects.record_without_body(reject);
    }

    /// Searches an unknown path for the tenant and name of an existing source, and returns that source's correct path.
    /// This detects a proxy that adds a prefix to the path or removes `/in`.
    fn suggest_source_path(&self, path: &str) -> Option<String> {
        let tenants = self.gateway.tenants.load();
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        let names: Vec<_> = segments
            .take(MAX_SEARCHED_SEGMENTS)
            .map(str::to_ascii_lowercase)
            .collect();
        let nearest_source = names
            .windows(2)
            .find_map(|pair| tenants.find(&pair[0], &pair[1]));
        nearest_source.map(|source| format!("/in/{}/{}", source.tenant, source.name))
    }
}

/// The reason why a delivery was rejected before its body was fully read.
#[derive(Debug)]
pub(super) enum EarlyReject {
    /// The connection was opened before any source required a client certificate.
    NotRequested,
    /// The source does not allow the sender's address or client certificate.
    Forbidden { kind: &'static str, reason: String },
    /// Sources do not accept this HTTP method.
    Method(String),
    /// The body exceeds the size limit. It has at least `size` bytes.
    TooLarge { size: u64, max_body: usize },
    /// The body did not arrive in time, or the sender disconnected.
    TooSlow { read: usize, announced: Option<u64> },
    /// Too many requests are in flight, either in total or for this source or connection.
    TooMany,
    /// The memory budget is exhausted.
    BudgetExhausted { read: usize },
}

impl EarlyReject {
    pub(super) fn method(method: &Method) -> Self {
        Self::Method(truncate_for_log(method.as_str()).to_owned())
    }

    fn reason(&self, limits: &ConnectionLimits, source: &Source) -> String {
        match self {
            Self::Forbidden { reason, .. } => reason.clone(),
            Self::NotRequested => "the connection is older than the source's `client_certificate`, so the sender must reconnect".into(),
Self::Method(method) => format!("sources do not accept the method {method}"),
            Self::TooLarge { size, max_body } if Some(*max_body) == source.policy.max_body => {
                format!(
                    "the body has at least {size} bytes, but the source's `max_body` allows {max_body}"
                )
            }
            Self::TooLarge { size, max_body } => format!(
                "the body has at least {size} bytes, but `{}.max_body` allows {max_body}",
                if *max_body == limits.max_body {
                    "server"
                } else {
                    "limits"
                }
            ),
            Self::TooSlow { read, .. } => format!(
                "only {read} bytes of the body arrived in time (`server.body_timeout`, `server.min_body_rate`)"
            ),
            Self::TooMany => "too many requests in flight (`server.max_requests`)".into(),
            Self::BudgetExhausted { .. } => "the memory budget is exhausted (`server.memory_budget`)".into(),
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Self::Forbidden { kind, .. } => kind,
            Self::NotRequested => "reconnect",
            Self::Method(_) => "method",
            Self::TooLarge { .. } => "too-large",
            Self::TooSlow { .. } => "too-slow",
            Self::TooMany => "too-many",
            Self::BudgetExhausted { .. } => "no-memory",
        }
    }

    fn outcome(&self) -> Outcome {
        match self {
            Self::Forbidden { .. } => Outcome::Forbidden,
            Self::Method(_) => Outcome::Method,
            Self::TooLarge { .. } => Outcome::TooLarge,
            Self::TooSlow { .. } => Outcome::TooSlow,
            Self::NotRequested | Self::TooMany | Self::BudgetExhausted { .. } => {
                Outcome::Unavailable
            }
        }
    }
}

/// The maximum number of bytes of an untrusted path or method that are logged.
const MAX_LOGGED_BYTES: usize = 64;
/// The number of leading segments of an unknown path that are searched for a tenant and source name.
const MAX_SEARCHED_SEGMENTS: usize = 8;

/// Truncates a path for the log. The path matches no source, so it could contain anything.
fn truncate_for_log(path: &str) -> &str {
    &path[..path.floor_char_boundary(MAX_LOGGED_BYTES)]
}
