//! Requests to a gateway's listeners or to a developer's application, with errors that name the listener.

pub mod download;

use std::fmt;
use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use hookgate_net::client::endpoint::{BufferedResponse, Endpoint, RequestError};
use hookgate_process::admin::AdminToken;
use http::{HeaderMap, Method, Request, StatusCode, request};
use http_body_util::Full;

/// Identifies one of a gateway's listeners in error messages and hints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListenerKind {
    /// The listener that receives deliveries.
    Ingress,
    /// The listener that serves health, metrics and the queued events.
    Admin,
    /// The listener of the management API.
    Api,
}

impl ListenerKind {
    fn hint(self) -> &'static str {
        match self {
            Self::Ingress => "Set its address with `--to` or `--config`",
            Self::Admin => "Set the address of its admin listener with `--admin` or `--config`",
            Self::Api => "Set the URL of its management API with `--api` or `--config`",
        }
    }
}

impl fmt::Display for ListenerKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ingress => "the gateway",
            Self::Admin => "the admin listener",
            Self::Api => "the management API",
        })
    }
}

/// The reason why a request got no response.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The connection could not be established.
    #[error(
        "cannot reach {listener} at {address}: {reason}\n\
         hint: is the gateway running? {}", listener.hint()
    )]
    Connect {
        /// The listener that the request was for.
        listener: ListenerKind,
        /// The address of the listener.
        address: SocketAddr,
        /// The error from the operating system.
        reason: io::Error,
    },
    /// The connection was established, but no valid HTTP response arrived.
    #[error("{listener} at {address} did not respond: {reason}")]
    NoResponse {
        /// The listener that the request was for.
        listener: ListenerKind,
        /// The address of the listener.
        address: SocketAddr,
        /// A description of the TLS or HTTP error.
        reason: String,
    },
}

impl ClientError {
    fn new(listener: ListenerKind, address: SocketAddr, error: RequestError) -> Self {
        match error {
            RequestError::Connect(reason) => Self::Connect {
                listener,
                address,
                reason,
            },
            RequestError::Exchange(error) => Self::NoResponse {
                listener,
                address,
                reason: error.to_string(),
            },
        }
    }
}

/// Sends a `GET` request without a token to the admin listener. Returns the status and body.
pub async fn get(address: SocketAddr, target: &str) -> Result<(StatusCode, Bytes), ClientError> {
    get_as(None, address, target).await
}

/// Sends a `GET` request to the admin listener, with `token` if given. Returns the status and body.
pub async fn get_as(
    token: Option<&AdminToken>,
    address: SocketAddr,
    target: &str,
) -> Result<(StatusCode, Bytes), ClientError> {
    let request = with_token(Request::get(target), token);
    let reply = send_to(ListenerKind::Admin, &address.into(), request, Bytes::new()).await?;
    Ok((reply.status, reply.body))
}

fn with_token(request: request::Builder, token: Option<&AdminToken>) -> request::Builder {
    match token {
        Some(token) => request.header(http::header::AUTHORIZATION, token.authorization()),
        None => request,
    }
}

/// Sends a `POST` request to the admin listener, with `header` set to `yes` to confirm the action. Returns the status
/// and body.
pub async fn post_as(
    token: Option<&AdminToken>,
    address: SocketAddr,
    target: &str,
    header: &'static str,
) -> Result<(StatusCode, Bytes), ClientError> {
    let request = with_token(Request::post(target).header(header, "yes"), token);
    let reply = send_to(ListenerKind::Admin, &address.into(), request, Bytes::new()).await?;
    Ok((reply.status, reply.body))
}

/// Sends a webhook request to an endpoint and reads the whole response.
pub async fn deliver(
    to: &Endpoint,
    method: &Method,
    target: &str,
    headers: &HeaderMap,
    body: Bytes,
) -> Result<BufferedResponse, ClientError> {
    let mut request = Request::builder().method(method).uri(target);
    for (name, value) in headers {
        request = if name == http::header::CONTENT_LENGTH {
            // Use the actual length. The body may have been edited, or may have arrived chunked with a wrong
            // `Content-Length`.
            request.header(name, body.len())
        } else {
            request.header(name, value)
        };
    }
    send_to(ListenerKind::Ingress, to, request, body).await
}

/// Sends a request and reads the whole response.
pub async fn send_to(
    listener: ListenerKind,
    to: &Endpoint,
    request: request::Builder,
    body: Bytes,
) -> Result<BufferedResponse, ClientError> {
    let response = to.send(request, Full::new(body)).await;
    response.map_err(|error| ClientError::new(listener, to.addresses[0], error))
}
