//! The details of a failed delivery attempt, which determine whether the worker retries the event, parks it or waits for the
//! destination.

use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_mask::MaskedText;
use http::StatusCode;

/// A [`Failure`], with the details that the retry policy of HTTP destinations needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedAttempt {
    /// The class and description of the failure.
    pub failure: Failure,
    /// When the failure counts toward the limit on attempts.
    pub counting: Counting,
    /// Set only by HTTP destinations.
    pub cause: Option<FailureCause>,
    /// Set if a step before the destination has failed.
    pub step: Option<ReshapeStep>,
    /// Whether the attempt has delivered further items of the event before it failed.
    pub has_advanced: bool,
    /// False if the event was rejected before the destination was contacted, so the failure says nothing about it.
    pub is_from_destination: bool,
    /// Whether the destination or the refetched API responded with 429.
    pub is_rate_limited: bool,
}

impl FailedAttempt {
    /// Creates the failure of an HTTP request.
    pub fn http(failure: Failure, counting: Counting, cause: FailureCause) -> Self {
        Self {
            failure,
            counting,
            cause: Some(cause),
            step: None,
            has_advanced: false,
            is_from_destination: cause != FailureCause::Request,
            is_rate_limited: cause == FailureCause::Status(StatusCode::TOO_MANY_REQUESTS),
        }
    }

    /// Returns the delay that a 429 response has requested, if any.
    pub(crate) fn rate_limit_delay(&self) -> Option<Duration> {
        self.failure
            .after()
            .filter(|delay| self.is_rate_limited && !delay.is_zero())
    }

    /// Creates the failure to connect to a database. No event can cause it, so it never counts as an attempt, even if
    /// another event's success has closed the circuit in the meantime.
    pub fn unreachable(failure: Failure) -> Self {
        Self {
            counting: Counting::Never,
            ..failure.into()
        }
    }

    /// Puts `prefix` before the description.
    #[must_use]
    pub fn prefixed(mut self, prefix: &str) -> Self {
        self.reason_mut().insert_str(0, prefix);
        self
    }

    /// Masks the URLs that a database, a broker, a handler or a script may have quoted.
    pub(crate) fn with_urls_masked(mut self) -> Self {
        let reason = self.reason_mut();
        *reason = MaskedText::new(reason).into();
        self
    }

    fn reason_mut(&mut self) -> &mut String {
        let (Failure::Permanent(reason)
        | Failure::OutOfOrder(reason)
        | Failure::Conflict(reason)
        | Failure::Gone(reason)
        | Failure::Transient { reason, .. }
        | Failure::Unavailable { reason, .. }) = &mut self.failure;
        reason
    }

    /// Attributes the failure to a step before the destination.
    #[must_use]
    pub fn in_step(self, step: ReshapeStep) -> Self {
        Self {
            cause: None,
            step: Some(step),
            is_from_destination: false,
            ..self
                .with_urls_masked()
                .prefixed(&format!("the {} failed: ", step.name()))
        }
    }

    /// Creates the failure of an event that was rejected before the destination was contacted.
    pub fn unsent(failure: Failure) -> Self {
        Self {
            is_from_destination: false,
            ..failure.into()
        }
    }
}

impl From<Failure> for FailedAttempt {
    fn from(failure: Failure) -> Self {
        let counting = match failure {
            Failure::Gone(_) => Counting::Never,
            Failure::Unavailable { .. } => Counting::WhileCircuitIsClosed,
            _ => Counting::Always,
        };
        Self {
            failure,
            counting,
            cause: None,
            step: None,
            has_advanced: false,
            is_from_destination: true,
            is_rate_limited: false,
        }
    }
}

/// A destination's response to one attempt, for the history.
#[derive(Debug, Default)]
pub struct ResponseCapture {
    /// Whether the start of the body is captured.
    pub wants_body: bool,
    /// The status, if there was a response.
    pub status: Option<StatusCode>,
    /// The body without the destination's credentials, if it is wanted.
    pub body: MaskedText,
    /// Whether a database skipped the event, because it had already processed its idempotency key.
    pub is_repeat: bool,
    /// Whether no request was made, because an operator has skipped the event's remaining items.
    pub is_unsent: bool,
}

impl ResponseCapture {
    /// Creates an empty capture.
    pub fn new(wants_body: bool) -> Self {
        Self {
            wants_body,
            ..Self::default()
        }
    }
}

/// The steps between the routes and a destination, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ReshapeStep {
    /// A route's `when`.
    Filter,
    /// The request for the provider's current resource.
    Refetch,
    /// A destination's transform.
    Transform,
    /// A destination's template.
    Template,
}

impl ReshapeStep {
    /// The names of all steps, in order.
    pub const NAMES: [&str; 4] = ["filter", "refetch", "transform", "template"];

    /// Returns the step's name in metrics and messages.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

/// When a failure counts against the event's limit of attempts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Counting {
    /// The failure always counts.
    Always,
    /// The failure does not count during an outage.
    WhileCircuitIsClosed,
    /// Only if the destination has accepted another event since this event's previous attempt.
    WhileOthersSucceed,
    /// The failure never counts.
    Never,
}

/// The step at which an attempt at an HTTP destination failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureCause {
    /// The request could not be built from the event.
    Request,
    /// No OAuth2 access token could be obtained.
    Token,
    /// The host name could not be resolved.
    Dns,
    /// The host has a private address, which is not allowed.
    PrivateAddress,
    /// The connection could not be established.
    Connection,
    /// The proxy failed or rejected the request.
    Proxy,
    /// The TLS handshake failed.
    Tls,
    /// The time limit expired.
    Timeout,
    /// The connection ended without a valid response.
    Closed,
    /// The response's status is not a success.
    Status(StatusCode),
    /// The event has come back to Hookgate too often, and was not sent.
    Loop,
}
