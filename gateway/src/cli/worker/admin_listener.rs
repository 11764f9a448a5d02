//! Sends requests to the admin listener of a running worker.

use std::io::Write;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use hookgate_net::address::connectable;
use hookgate_net::client::endpoint::Endpoint;
use hookgate_parking::file::layout::ADMIN_FILE;
use hookgate_worker::admin::{AdminEndpoint, COMMAND_HEADER};
use http::header::AUTHORIZATION;
use http::{Method, Request, StatusCode};
use http_body_util::Full;
use tokio::time::timeout;

use super::runtime;
use crate::cli::command_error::CommandError;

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
    Err(CommandError::other(format!(
        "cannot reach the admin listener at {address}: {error}\n\
         hint: check that the worker or relay is running and was started with this `admin.listen`"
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
        return Err(CommandError::other(
            "no worker with an admin listener is running here\n\
             hint: start a worker; a Rust `Consumer` must set `admin`, or be stopped for `parked` commands",
        ));
    }
    Ok(address)
}

/// Requests a page from the admin listener and prints the response.
pub(super) fn forward(
    endpoint: &AdminEndpoint,
    path: &str,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    let (status, response_body) = runtime()?.block_on(send_request(
        endpoint,
        Method::GET,
        path,
        Vec::new(),
        STATUS_TIMEOUT,
    ))?;
    if status.is_success() {
        out.write_all(&response_body).map_err(CommandError::other)
    } else {
        Err(CommandError::other(String::from_utf8_lossy(&response_body)))
    }
}
