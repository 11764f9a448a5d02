//! `hookgate health`: checks whether a running gateway is ready, for health checks in container images without a shell.
//!
//! The command requests `/readyz` from the admin listener. It reads the configuration only for the listener's address
//! and token. It loads no plugins, reads no other secrets and contacts no backend, so it can run every few seconds.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use hookgate_listeners::client::{self, ClientError};
use http::StatusCode;
use serde_json::Value;
use tokio::time::timeout;

use super::admin_client::{AdminAddress, AdminClient, runtime};
use super::command_error::{CommandError, exit_code};
use super::{EXIT_FAILED, worker};
use crate::cli::worker::relay_config::RelayConfig;

/// Timeout for the gateway's response. It is shorter than the default timeout of health checks (5 s in ECS).
const TIMEOUT: Duration = Duration::from_secs(3);

/// The arguments of `health`.
#[derive(Debug, clap::Args)]
pub struct HealthCommand {
    /// The location of the admin listener
    #[command(flatten)]
    admin: AdminAddress,
    /// Print the gateway's readiness report as one JSON object
    #[arg(long)]
    json: bool,
    /// Check only that the process responds, even if its queue or its claim store does not
    #[arg(long, conflicts_with = "json")]
    live: bool,
}

#[derive(Debug, thiserror::Error)]
enum HealthError {
    #[error(transparent)]
    Address(#[from] CommandError),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(
        "the admin listener at {0} did not respond within {TIMEOUT:?}\nhint: check the gateway's log"
    )]
    Late(SocketAddr),
    #[error("the gateway is not ready: {0}")]
    NotReady(String),
    #[error(
        "the admin listener at {0} responded to {2} with {1}\n\
        hint: check that this address is a gateway's admin listener"
    )]
    Foreign(SocketAddr, StatusCode, &'static str),
    #[error(transparent)]
    System(#[from] io::Error),
}

/// Returns exit code 0 if the gateway is ready and 1 otherwise. Container engines accept no other codes from a health
/// check.
pub(super) fn run(command: &HealthCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    if let Some(relay) = command.admin.config().and_then(RelayConfig::find) {
        let result = if command.json {
            Err(worker::no_json())
        } else {
            relay.check_liveness(out)
        };
        return exit_code(result, err).min(EXIT_FAILED);
    }
    let result = if command.live {
        check_liveness(&command.admin, out)
    } else {
        fetch_readiness(&command.admin)
            .and_then(|report| print_report(&report, command.json, out, err))
    };
    let result = result.map_err(|error| match error {
        HealthError::Address(error) => error,
        error => CommandError::other(error),
    });
    exit_code(result, err).min(EXIT_FAILED)
}

/// The response from `/readyz`.
struct ReadinessReport {
    is_ready: bool,
    body: Value,
}

fn get(admin: &AdminAddress, path: &str) -> Result<(SocketAddr, StatusCode, Bytes), HealthError> {
    let AdminClient { address, token, .. } = admin.resolve_for_health()?;
    let result = runtime()?.block_on(async {
        let result = client::get_as(token.as_ref(), address, path);
        timeout(TIMEOUT, result).await
    });
    let (status, body) = result.map_err(|_| HealthError::Late(address))??;
    Ok((address, status, body))
}

fn check_liveness(admin: &AdminAddress, out: &mut dyn Write) -> Result<(), HealthError> {
    match get(admin, "/healthz")? {
        (_, StatusCode::OK, _) => Ok(writeln!(out, "live")?),
        (address, status, _) => Err(HealthError::Foreign(address, status, "/healthz")),
    }
}

fn fetch_readiness(admin: &AdminAddress) -> Result<ReadinessReport, HealthError> {
    let (address, status, body) = get(admin, "/readyz")?;
    match (status, serde_json::from_slice::<Value>(&body)) {
        (StatusCode::OK, Ok(response_body)) => Ok(ReadinessReport {
            is_ready: true,
            body: response_body,
        }),
        (StatusCode::SERVICE_UNAVAILABLE, Ok(response_body)) => Ok(ReadinessReport {
            is_ready: false,
            body: response_body,
        }),
        _ => Err(HealthError::Foreign(address, status, "/readyz")),
    }
}

/// Prints whether the gateway is ready, and warns about problems that do not affect readiness.
fn print_report(
    report: &ReadinessReport,
    json: bool,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), HealthError> {
    if json {
        writeln!(out, "{}", report.body)?;
    } else {
        if report.is_ready {
            writeln!(out, "ready")?;
        }
        for warning in warnings(&report.body, report.is_ready) {
            writeln!(err, "warning: {warning}")?;
        }
    }
    if report.is_ready {
        Ok(())
    } else {
        Err(HealthError::NotReady(not_ready_reason(&report.body)))
    }
}

/// Returns the problems that an operator should fix although they do not affect readiness: the `troubles` of a ready
/// gateway, a rejected reload, unavailable sources and destinations, and sources whose events can be forged.
fn warnings(body: &Value, is_ready: bool) -> Vec<String> {
    let mut warnings = if is_ready {
        health_problems(body)
    } else {
        Vec::new()
    };
    if let Some(refused) = body["refused_change"].as_str() {
        warnings.push(format!(
            "the gateway rejected a change to its files and is still using the previous configuration:\n{refused}"
        ));
    }
    for source in body["unavailable_sources"].as_array().into_iter().flatten() {
        let text = |name: &str| source[name].as_str().unwrap_or("?");
        warnings.push(format!(
            "the source {}/{} is unavailable: {}",
            text("tenant"),
            text("source"),
            text("reason")
        ));
    }
    for destination in body["unavailable_destinations"]
        .as_array()
        .into_iter()
        .flatten()
    {
        let text = |name: &str| destination[name].as_str().unwrap_or("?");
        warnings.push(format!(
            "the destination {} is unavailable: {}",
            text("name"),
            text("error")
        ));
    }
    warnings
}

fn health_problems(body: &Value) -> Vec<String> {
    let problems = body["troubles"].as_array().into_iter().flatten();
    let problems = problems.filter_map(Value::as_str);
    problems.map(str::to_owned).collect()
}

/// Returns the reason why the gateway is not ready. If it reports no problems, it is shutting down.
fn not_ready_reason(body: &Value) -> String {
    if body.get("troubles").is_none() {
        return "the reason is shown only to clients that send the admin listener's token".into();
    }
    let problems = health_problems(body);
    if problems.is_empty() {
        "it is draining".into()
    } else {
        problems.join("; ")
    }
}
