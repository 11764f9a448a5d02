//! The possible results of a delivery, and their mapping to HTTP responses.
//!
//! Error responses have fixed texts that reveal no internal names, detailed reasons or expected values.

use std::collections::BTreeMap;

use bytes::Bytes;
use hookgate_message::Response;
use hookgate_plugin_host::Manifest;
use hookgate_plugin_host::delivery::RejectKind;
use hookgate_telemetry::OutcomeLabel;

/// The result of processing a delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The event's message is durably stored in the queue or in the spill.
    Accepted(Response),
    /// The event was accepted earlier. Contains the response that the first delivery received.
    Duplicate(Response),
    /// Another delivery of the same event is still being processed.
    InFlight,
    /// The request was a handshake, in which the provider verifies the URL, and not an event.
    Handshake(Response),
    /// The plugin rejected the delivery, or it violated the source's policy on timestamps or event ids.
    Rejected(RejectKind),
    /// The tenant or the source does not exist. The two cases get the same response.
    UnknownSource,
    /// The source does not allow the sender's address or client certificate.
    Forbidden,
    /// Sources do not accept the request's HTTP method.
    Method,
    /// The body, or the queue message built from it, exceeds the size limit.
    TooLarge,
    /// The body did not arrive in time.
    TooSlow,
    /// The queue is too deep, too many events are in flight, or the tenant is over a limit, so the sender should retry later.
    Overloaded {
        /// The value of the `Retry-After` header, in seconds.
        retry_after: u64,
        /// The limit that was reached.
        limit: OverloadLimit,
    },
    /// The gateway cannot process the delivery now: the memory budget is exhausted, a store, queue, secret or plugin is
    /// unavailable, or the gateway is draining.
    Unavailable,
    /// The plugin failed for a temporary reason, so a retry may succeed.
    PluginSlow,
    /// The plugin failed for a reason that is not known to be temporary.
    PluginFault,
}

/// A limit at which new events are rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OverloadLimit {
    /// The depth of the queue, or the load of this process.
    Pressure,
    /// The tenant's `rate`.
    Rate,
    /// The tenant's `max_backlog`.
    Backlog,
    /// The tenant's `max_spill`.
    Spill,
    /// The tenant's `max_stored`.
    Stored,
    /// The tenant's share of a local disk that is filling up.
    Disk,
}

impl OverloadLimit {
    /// Returns the value of the `limit` label in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Pressure => "pressure",
            Self::Rate => "rate",
            Self::Backlog => "backlog",
            Self::Spill => "spill",
            Self::Stored => "stored",
            Self::Disk => "disk",
        }
    }
}

/// The response to a delivery, ready to be sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpResponse {
    /// The status code.
    pub status: u16,
    /// The response headers, except for `Content-Length` and `hookgate-delivery`, which are added later.
    pub headers: Vec<(String, String)>,
    /// The response body.
    pub body: Bytes,
}

impl Outcome {
    /// Returns the value of the `outcome` label in metrics.
    pub fn label(&self) -> OutcomeLabel {
        match self {
            Self::Accepted(_) => OutcomeLabel::Accepted,
            Self::Duplicate(_) => OutcomeLabel::Duplicate,
            Self::InFlight => OutcomeLabel::InFlight,
            Self::Handshake(_) => OutcomeLabel::Handshake,
            Self::Rejected(_) | Self::UnknownSource | Self::Forbidden | Self::Method => {
                OutcomeLabel::Rejected
            }
            Self::TooLarge => OutcomeLabel::TooLarge,
            Self::TooSlow => OutcomeLabel::TooSlow,
            Self::Overloaded { .. } => OutcomeLabel::Overloaded,
            Self::Unavailable => OutcomeLabel::Unavailable,
            Self::PluginSlow | Self::PluginFault => OutcomeLabel::PluginFault,
        }
    }

    /// Returns whether an authenticated event with this outcome could be queued later.
    pub fn can_spill(&self) -> bool {
        matches!(
            self,
            Self::InFlight | Self::Overloaded { .. } | Self::Unavailable
        )
    }

    /// Returns the outcome for another delivery of the same event that was waiting for this one.
    #[must_use]
    pub fn for_follower(self) -> Self {
        match self {
            Self::Accepted(response) => Self::Duplicate(response),
            other => other,
        }
    }

    /// Builds the HTTP response.
    ///
    /// A temporary failure gets its usual status only if the provider retries on that status, according to `manifest`.
    /// Some providers treat every 4xx status as final. They get 503 instead, or another status that they retry on.
    pub fn into_response(self, manifest: Option<&Manifest>) -> HttpResponse {
        let retryable_status = |status: u16| {
            let is_retried = |status: &u16| manifest.is_none_or(|it| it.retries_on(*status));
            [status, 503, 500, 429]
                .into_iter()
                .find(is_retried)
                .unwrap_or(503)
        };
        match self {
            Self::Accepted(response) => replay_response(response, 202),
            Self::Duplicate(response) => {
                let mut reply = replay_response(response, 200);
                reply
                    .headers
                    .push(("hookgate-duplicate".into(), "true".into()));
                reply
            }
            Self::Handshake(response) => {
                let mut reply = replay_response(response, 200);
                reply
                    .headers
                    .push(("x-content-type-options".into(), "nosniff".into()));
                reply
            }
            Self::InFlight => {
                retry_later_response(retryable_status(409), "this event is being processed", 1)
            }
            Self::Rejected(kind @ RejectKind::MissingSignature)
                if manifest.is_some_and(|it| it.retry_unsigned) =>
            {
                HttpResponse {
                    status: retryable_status(503),
                    ..rejection_response(kind)
                }
            }
            Self::Rejected(kind) => match rejection_response(kind) {
                HttpResponse { status: 401, .. } if manifest.is_some_and(|it| it.empty_401) => {
                    HttpResponse {
                        status: 401,
                        headers: Vec::new(),
                        body: Bytes::new(),
                    }
                }
                reply => reply,
            },
            Self::UnknownSource => error_response(404, "no such source"),
            Self::Forbidden => error_response(403, "sender not allowed"),
            Self::Method => {
                let mut reply = error_response(405, "method not allowed");
                reply.headers.push((
                    "allow".into(),
                    "POST, PUT, PATCH, GET, HEAD, OPTIONS".into(),
                ));
                reply
            }
            Self::TooLarge => error_response(413, "too large"),
            Self::TooSlow => {
                error_response(retryable_status(408), "the body did not arrive in time")
            }
            Self::Overloaded {
                retry_after,
                limit: OverloadLimit::Rate,
            } => retry_later_response(retryable_status(429), "rate limit exceeded", retry_after),
            Self::Overloaded { retry_after, .. } => {
                retry_later_response(retryable_status(429), "too many events wait", retry_after)
            }
            Self::Unavailable | Self::PluginSlow => {
                retry_later_response(retryable_status(503), "try again later", 5)
            }
            Self::PluginFault => {
                error_response(retryable_status(500), "the delivery could not be processed")
            }
        }
    }
}

impl HttpResponse {
    /// Adds a `WWW-Authenticate` challenge to a 401 response if the source uses Basic authentication. Some senders send
    /// their credentials only after such a challenge.
    #[must_use]
    pub fn with_basic_challenge(mut self, options: &BTreeMap<String, String>) -> Self {
        let is_basic = |prefix: &String| prefix.trim().eq_ignore_ascii_case("basic");
        if self.status == 401 && options.get("prefix").is_some_and(is_basic) {
            self.headers
                .push(("www-authenticate".into(), "Basic realm=\"\"".into()));
        }
        self
    }
}

fn rejection_response(kind: RejectKind) -> HttpResponse {
    match kind {
        RejectKind::MissingSignature => error_response(401, "signature missing"),
        RejectKind::BadSignature => error_response(401, "signature does not match"),
        RejectKind::Stale => error_response(401, "signature outside the time tolerance"),
        RejectKind::Malformed => error_response(400, "malformed delivery"),
        RejectKind::NoEventId => error_response(400, "event id missing"),
        RejectKind::Method => error_response(405, "method not allowed"),
        RejectKind::Media => error_response(415, "unsupported media type"),
    }
}

/// Converts a plugin's or a stored response into an HTTP response. `status` applies only if the response has no status
/// of its own, even for a duplicate. The body is dropped for status 204.
fn replay_response(response: Response, status: u16) -> HttpResponse {
    let status = response.status.unwrap_or(status);
    let body = if status == 204 {
        Bytes::new()
    } else {
        response.body
    };
    HttpResponse {
        status,
        headers: response.headers,
        body,
    }
}

fn error_response(status: u16, text: &str) -> HttpResponse {
    HttpResponse {
        status,
        headers: vec![("content-type".into(), "application/json".into())],
        body: format!("{{\"error\":\"{text}\"}}").into(),
    }
}

fn retry_later_response(status: u16, text: &str, seconds: u64) -> HttpResponse {
    let mut response = error_response(status, text);
    response
        .headers
        .push(("retry-after".into(), seconds.to_string()));
    response
}

#[cfg(test)]
mod tests;
