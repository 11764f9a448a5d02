//! `hookgate health`: whether a running gateway wants deliveries, for health checks in images without a shell.
//!
//! Asks `/readyz` of the admin listener. Reads the configuration for its address and token alone: no plugin is loaded,
//! no other secret is read and no backend is asked, so it may be called every few seconds.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::time::Duration;

use http::StatusCode;
use serde_json::Value;
use tokio::time::timeout;

use super::admin_client::{AdminAddress, AdminClient, AdminClientError};
use super::{FAILED, OK};
use crate::http::client::{self, ClientError};

/// How long the gateway may take: less than health checks wait by default (5 s in ECS).
const AT_MOST: Duration = Duration::from_secs(3);

/// Which gateway.
#[derive(Debug, clap::Args)]
pub struct HealthCommand {
    /// Where the admin listener is
    #[command(flatten)]
    admin: AdminAddress,
    /// Print what the gateway says of itself, as one JSON object
    #[arg(long)]
    json: bool,
}

#[derive(Debug, thiserror::Error)]
enum HealthError {
    #[error(transparent)]
    Address(#[from] AdminClientError),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(
        "the admin listener at {0} did not answer within {AT_MOST:?}\nhint: its log says what it is doing"
    )]
    Late(SocketAddr),
    #[error("the gateway is not ready: {0}")]
    NotReady(String),
    #[error("the admin listener at {0} answers {1} to /readyz\nhint: is it a gateway's?")]
    Foreign(SocketAddr, StatusCode),
    #[error(transparent)]
    System(#[from] io::Error),
}

/// Asks; 0 where the gateway is ready, else 1: container engines know no other codes.
pub(super) fn run(command: &HealthCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let result = ask(&command.admin).and_then(|answer| tell(&answer, command.json, out, err));
    match result {
        Ok(()) => OK,
        // As `check` and `serve` report it.
        Err(HealthError::Address(AdminClientError::Config(problems))) => {
            let _ = writeln!(err, "{problems}");
            FAILED
        }
        Err(error) => {
            let _ = writeln!(err, "error: {error}");
            FAILED
        }
    }
}

/// What `/readyz` answered.
struct ReadinessReport {
    is_ready: bool,
    says: Value,
}

fn ask(admin: &AdminAddress) -> Result<ReadinessReport, HealthError> {
    let AdminClient { address, token } = admin.resolve_for_health()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let asked = runtime.block_on(async {
        let asked = client::get_as(token.as_ref(), address, "/readyz");
        timeout(AT_MOST, asked).await
    });
    let (status, body) = asked.map_err(|_| HealthError::Late(address))??;
    match (status, serde_json::from_slice::<Value>(&body)) {
        (StatusCode::OK, Ok(says)) => Ok(ReadinessReport {
            is_ready: true,
            says,
        }),
        (StatusCode::SERVICE_UNAVAILABLE, Ok(says)) => Ok(ReadinessReport {
            is_ready: false,
            says,
        }),
        _ => Err(HealthError::Foreign(address, status)),
    }
}

/// Says whether it is ready, and what does not work although it is.
fn tell(
    answer: &ReadinessReport,
    json: bool,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), HealthError> {
    if json {
        writeln!(out, "{}", answer.says)?;
    } else {
        if answer.is_ready {
            writeln!(out, "ready")?;
        }
        for warning in warnings(&answer.says, answer.is_ready) {
            writeln!(err, "warning: {warning}")?;
        }
    }
    match answer.is_ready {
        true => Ok(()),
        false => Err(HealthError::NotReady(reason(&answer.says))),
    }
}

/// Returns what an operator has to mend in a gateway that takes deliveries: its troubles where they are not the reason why
/// it is not ready, a change of its files that was refused, and sources that answer 503.
fn warnings(says: &Value, is_ready: bool) -> Vec<String> {
    let mut warnings = if is_ready { troubles(says) } else { Vec::new() };
    if let Some(refused) = says["refused_change"].as_str() {
        warnings.push(format!(
            "a change of its files was refused, and what was before holds:\n{refused}"
        ));
    }
    for source in says["unavailable_sources"].as_array().into_iter().flatten() {
        let text = |name: &str| source[name].as_str().unwrap_or("?");
        warnings.push(format!(
            "the source {}/{} is unavailable: {}",
            text("tenant"),
            text("source"),
            text("reason")
        ));
    }
    for source in says["forgeable_sources"].as_array().into_iter().flatten() {
        let text = |name: &str| source[name].as_str().unwrap_or("?");
        warnings.push(format!(
            "the source {}/{} lacks the option `{}`: {}",
            text("tenant"),
            text("source"),
            text("option"),
            text("reason")
        ));
    }
    warnings
}

fn troubles(says: &Value) -> Vec<String> {
    let troubles = says["troubles"].as_array().into_iter().flatten();
    let troubles = troubles.filter_map(Value::as_str);
    troubles.map(str::to_owned).collect()
}

/// Returns what is in trouble. A gateway that is not ready and has no trouble was told to stop.
fn reason(says: &Value) -> String {
    if says.get("troubles").is_none() {
        return "why, it tells only who has its `admin.token`".into();
    }
    let troubles = troubles(says);
    if troubles.is_empty() {
        "it is draining".into()
    } else {
        troubles.join("; ")
    }
}
