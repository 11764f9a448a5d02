//! The `destinations test` command of both programs: sends one sample event to an HTTP destination, and explains a failure.

use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant, UNIX_EPOCH};

use hookgate_config::problem::nearest;
use hookgate_message::{Received, escape};

use super::{CONFIG, CommandError, failed, runtime};
use crate::clock::wall_ms;
use crate::config::{self, Program};
use crate::destination::ConfiguredDestination;
use crate::destination::http::Http;
use crate::event::synthetic_context;
use crate::outcome::{FailedAttempt, Failure, FailureCause, ResponseCapture};
use crate::program;
use crate::worker::plan::WorkerPlan;

const BODY: &[u8] = br#"{"type":"hookgate.test","data":{"message":"A test event from Hookgate"}}"#;

pub(super) fn run(
    name: &str,
    path: &Path,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), CommandError> {
    let loaded =
        config::load_either(path, false).map_err(|problems| (CONFIG, problems.to_string()))?;
    if loaded.problems.iter().next().is_some() {
        writeln!(err, "{}", loaded.problems).map_err(failed)?;
    }
    match &loaded.settings {
        Program::Worker(worker) => test_destination(&worker.plan, name, out),
        Program::Relay(relay) => {
            let all = relay
                .destinations
                .iter()
                .map(|(name, to)| (name.as_str(), &to.call));
            send_sample(find(all, name)?, out)
        }
    }
}

/// Sends a sample event to one of a worker's destinations.
pub fn test_destination(
    plan: &WorkerPlan,
    name: &str,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    let all = plan
        .routing
        .sorted()
        .into_iter()
        .map(|(name, to)| (name, &to.destination.call));
    send_sample(find(all, name)?, out)
}

fn find<'a>(
    all: impl Iterator<Item = (&'a str, &'a ConfiguredDestination)> + Clone,
    name: &str,
) -> Result<&'a Http, CommandError> {
    match all.clone().find(|(other, _)| *other == name) {
        Some((_, ConfiguredDestination::Http(http))) => Ok(http),
        Some((_, ConfiguredDestination::Unavailable(unavailable))) => {
            Err((CONFIG, format!("error: {}", unavailable.reason)))
        }
        Some(_) => Err(failed(format!(
            "{name:?} is not an HTTP destination
hint: `{} check` tests the other kinds without writing to them",
            program::name()
        ))),
        None => {
            let hint = nearest(name, "destinations", all.map(|(name, _)| name));
            Err(failed(format!(
                "there is no destination {name:?}
hint: {hint}"
            )))
        }
    }
}

fn send_sample(http: &Http, out: &mut dyn Write) -> Result<(), CommandError> {
    let (id, now) = (format!("test-{:016x}", fastrand::u64(..)), wall_ms());
    let time =
        humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(now)).to_string();
    let event = Received {
        id: &id,
        tenant: "hookgate",
        source: "test",
        kind: "hookgate.test",
        time: &time,
        subject: None,
        group: &id,
        content_type: Some("application/json"),
        traceparent: None,
        context: synthetic_context("hookgate", &id, now),
        body: BODY.into(),
    };
    let signed = if http.is_signed() {
        "signed"
    } else {
        "unsigned"
    };
    writeln!(out, "sending the {signed} event {id} to {}", http.origin()).map_err(failed)?;
    let (runtime, started) = (runtime()?, Instant::now());
    let sent = runtime.block_on(http.send(&event, &mut ResponseCapture::default()));
    let elapsed = started.elapsed().as_millis();
    // A pending DNS lookup must not delay the exit.
    runtime.shutdown_background();
    match sent {
        Ok(status) => writeln!(out, "ok: {status} in {elapsed} ms").map_err(failed),
        Err(attempt) => Err(failed(explain(&attempt, http))),
    }
}

fn explain(attempt: &FailedAttempt, http: &Http) -> String {
    let (step, hint) = diagnose(
        attempt.cause.unwrap_or(FailureCause::Request),
        http.is_signed(),
    );
    let consequence = match attempt.failure {
        Failure::Permanent(_) => "park the event's key",
        Failure::Gone(_) => "pause the destination",
        _ => "retry the event",
    };
    let reason = escape::line(&attempt.failure.to_string());
    format!(
        "{step}: {reason}\nhint: {hint}\nnote: after this result, the worker would {consequence}"
    )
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
        FailureCause::Request => ("the request is invalid", "check `url` and `headers`"),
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
                STATUS,
                "set `url` to the final URL, and exempt it from any login",
            ),
            404 | 405 | 410 => (STATUS, "check the path in `url`, and that it accepts POST"),
            400..=499 if status != 429 => (
                STATUS,
                "the application may reject this sample because it does not know its type",
            ),
            _ => (
                STATUS,
                "check the log of the application and of any proxy in front of it",
            ),
        },
    }
}

const STATUS: &str = "the response has an error status";
