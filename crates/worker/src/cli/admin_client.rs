//! Sends requests to the admin listener of a running worker.

use std::io::Write;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use hookgate_net::address::connectable;
use hookgate_net::client::endpoint::Endpoint;
use hookgate_parking::file::layout::ADMIN_FILE;
use http::header::AUTHORIZATION;
use http::{Method, Request, StatusCode};
use http_body_util::Full;
use tokio::time::timeout;

use super::source::WorkerLocator;
use super::{CommandError, command_failure, runtime};
use crate::admin::COMMAND_HEADER;
use crate::config::admin::AdminEndpoint;

/// The timeout for status requests. It is shorter than the default timeout of health checks (5 s).
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// The timeout for commands on parked keys.
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_mins(5);

/// Sends a request to the worker's admin listener and returns the response's status and body.
pub(super) async fn send_request(
    worker: &AdminEndpoint,
    method: Method,
    path: &str,
    body: Vec<u8>,
    time_limit: Duration,
) -> Result<(StatusCode, Bytes), CommandError> {
    let address = connectable(admin_address(worker)?);
    let mut request = Request::builder().method(method).uri(path);
    if let Some(token) = &worker.token {
        request = request.header(AUTHORIZATION, token.authorization());
    }
    let request = request.header(COMMAND_HEADER, "1");
    let body = Full::from(body);
    let error = match timeout(time_limit, Endpoint::from(address).send(request, body)).await {
        Ok(Ok(response)) => return Ok((response.status, response.body)),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("timed out after {time_limit:?}"),
    };
    Err(command_failure(format!(
        "cannot reach the worker at {address}: {error}\n\
         hint: check that the worker is running and was started with this `admin.listen`"
    )))
}

/// Returns the admin listener's address. The address that the running worker recorded in the parking directory takes
/// precedence over the configured address.
fn admin_address(worker: &AdminEndpoint) -> Result<SocketAddr, CommandError> {
    let file = worker.directory.as_ref().map(|at| at.join(ADMIN_FILE));
    let recorded_address = file.and_then(|file| std::fs::read_to_string(file).ok());
    let address = recorded_address
        .and_then(|noted| noted.parse().ok())
        .unwrap_or(worker.admin);
    if address.port() == 0 {
        return Err(command_failure(
            "no worker with an admin listener is running here\n\
             hint: start a worker; a Rust program must set `Consumer::admin`",
        ));
    }
    Ok(address)
}

/// Sends a request to the running worker's admin listener and prints the response.
pub(super) fn forward(
    file: &impl WorkerLocator,
    method: Method,
    path: &str,
    body: &str,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    // `/healthz` needs no token, and an outage of its secret store must not make a healthy worker fail its check.
    let endpoint = file.endpoint(path != "/healthz")?;
    let (status, response_body) = runtime()?.block_on(send_request(
        &endpoint,
        method,
        path,
        body.into(),
        STATUS_TIMEOUT,
    ))?;
    if status.is_success() {
        out.write_all(&response_body).map_err(command_failure)
    } else {
        Err(command_failure(String::from_utf8_lossy(&response_body)))
    }
}
