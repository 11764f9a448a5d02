//! Sends a sample event to an HTTP destination, and explains a failure.

use std::time::{Duration, Instant, UNIX_EPOCH};

use hookgate_destinations::ConfiguredDestination;
use hookgate_destinations::http::Http;
use hookgate_destinations::unavailable::UNUSABLE_ERROR;
use hookgate_engine::reshape::Reshaper;
use hookgate_engine::reshape::input::InputCache;
use hookgate_engine::routing::ActiveDestination;
use hookgate_interfaces::failure::Failure;
use hookgate_message::Received;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::event::synthetic_context;
use hookgate_policy::outcome::{FailedAttempt, FailureCause, ResponseCapture};
use http::StatusCode;

const SAMPLE_BODY: &[u8] =
    br#"{"type":"hookgate.test","data":{"message":"A test event from Hookgate"}}"#;

/// The result of sending a sample event.
pub struct SampleResult {
    /// The status of the response, if there was one.
    pub status: Option<StatusCode>,
    /// The duration of the attempt.
    pub elapsed: Duration,
    /// Set unless the destination accepted the event.
    pub failure: Option<SampleFailure>,
}

/// The explanation of a failed attempt.
pub struct SampleFailure {
    /// The step that failed, and its error.
    pub message: String,
    /// The settings or logs to check.
    pub hint: &'static str,
    /// The worker's reaction to the same result for a real event.
    pub consequence: &'static str,
}

/// Returns a random id for a sample event.
pub fn new_id() -> String {
    format!("test-{:016x}", fastrand::u64(..))
}

/// Sends a sample event. Returns `None` if this is not an HTTP destination.
pub(crate) async fn send_sample(
    active: &ActiveDestination<ConfiguredDestination>,
) -> Option<SampleResult> {
    match &active.destination.call {
        ConfiguredDestination::Http(http) => {
            Some(send(http, active.declaration.reshaper.as_deref(), &new_id()).await)
        }
        ConfiguredDestination::Unavailable(_) => Some(SampleResult {
            status: None,
            elapsed: Duration::ZERO,
            failure: Some(SampleFailure {
                message: UNUSABLE_ERROR.into(),
                hint: "the worker's log has the cause",
                consequence: "retry the event",
            }),
        }),
        _ => None,
    }
}

/// Sends the sample event with this id.
pub async fn send(http: &Http, reshaper: Option<&Reshaper>, id: &str) -> SampleResult {
    let now = wall_ms();
    let time =
        humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(now)).to_string();
    let event = Received {
        id,
        tenant: "hookgate",
        source: "test",
        kind: "hookgate.test",
        time: &time,
        subject: None,
        group: id,
        content_type: Some("application/json"),
        traceparent: None,
        context: synthetic_context("hookgate", id, now),
        body: SAMPLE_BODY.into(),
    };
    let mut response = ResponseCapture::default();
    let started = Instant::now();
    let send_request = Box::pin(async {
        let rendered = reshaper
            .unwrap_or(&Reshaper::default())
            .template
            .render(&event, &InputCache::default())
            .await?;
        http.send(&rendered.event(&event), &rendered.head, &mut response)
            .await
    })
    .await;
    SampleResult {
        status: send_request.as_ref().ok().copied().or(response.status),
        elapsed: started.elapsed(),
        failure: send_request
            .err()
            .map(|attempt| explain_failure(&attempt, http)),
    }
}

fn explain_failure(attempt: &FailedAttempt, http: &Http) -> SampleFailure {
    let (step, hint) = diagnose(
        attempt.cause.unwrap_or(FailureCause::Request),
        http.is_signed(),
    );
    SampleFailure {
        message: format!("{step}: {}", attempt.failure),
        hint: if attempt.step.is_some() {
            "the template may need fields that the sample lacks; `hookgate routes test` uses a real event"
        } else {
            hint
        },
        consequence: match attempt.failure {
            Failure::Permanent(_) | Failure::Gone(_) => "park the event's key",
            _ => "retry the event",
        },
    }
}

/// Returns the step that failed, and what to check.
fn diagnose(cause: FailureCause, is_signed: bool) -> (&'static str, &'static str) {
    match cause {
        FailureCause::Dns => (
            "the DNS lookup failed",
            "check the host name in `url`; a name that only the proxy can resolve needs `allow_private = true`",
        ),
        FailureCause::PrivateAddress => (
            "the address is private",
            "if this is intended, set `allow_private = true`",
        ),
        FailureCause::Connection => (
            "the connection failed",
            "check the port in `url`, that the application is running, and whether the network requires a `proxy`",
        ),
        FailureCause::Proxy => (
            "the connection through the proxy failed",
            "check `proxy` and its credentials, and that the proxy allows this host and port",
        ),
        FailureCause::Tls => (
            "TLS failed",
            "the server must speak TLS, with a current certificate for the host in `url`; set \
             `certificate_authorities` if it is private or self-signed, and `client_certificate` if the server asks for one",
        ),
        FailureCause::Token => (
            "authentication failed",
            "check the keys of `oauth2`; some servers need `credentials = \"body\"`, or an audience in `parameters`",
        ),
        FailureCause::Timeout => (
            "the request timed out",
            "make the application respond sooner, or raise `timeout`",
        ),
        FailureCause::Closed => (
            "the connection ended without a response",
            "check the application's log, whether it expects https://, and whether it requires a `client_certificate`",
        ),
        FailureCause::Request | FailureCause::Loop => {
            ("the request is invalid", "check `url` and `headers`")
        }
        FailureCause::Status(status) => match status.as_u16() {
            401 | 403 if is_signed => (
                "authentication failed",
                "check the destination's credentials, and that the application has the same signing secret, \
                 preferably one that starts with `whsec_`; CSRF protection must skip this path",
            ),
            401 | 403 => (
                "authentication failed",
                "check `secrets`, `basic_auth`, `oauth2` and `secret_headers`; an application that verifies the \
                 provider's signature rejects this sample, which has none",
            ),
            407 => (
                "authentication at the proxy failed",
                "check the user name and password in `proxy`",
            ),
            300..=399 => (
                ERROR_STATUS_MESSAGE,
                "set `url` to the final URL, and exempt it from any login",
            ),
            404 | 405 | 410 => (
                ERROR_STATUS_MESSAGE,
                "check the path in `url`, and that it accepts POST",
            ),
            400..=499 if status != 429 => (
                ERROR_STATUS_MESSAGE,
                "the application may reject this sample because it does not know its type",
            ),
            _ => (
                ERROR_STATUS_MESSAGE,
                "check the log of the application and of any proxy in front of it",
            ),
        },
    }
}

const ERROR_STATUS_MESSAGE: &str = "the response has an error status";
