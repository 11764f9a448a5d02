//! The HTTP client of the command line. It sends requests to a gateway's listeners or to a developer's application.

pub mod download;

use std::fmt;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;

use bytes::Bytes;
use hookgate_ingest::sender::proxy_protocol::LOCAL_HEADER;
use hookgate_net::tls::{self, verifier::CertificateVerifier};
use hookgate_process::admin::AdminToken;
use http::{HeaderMap, Method, Request, StatusCode, Uri, request};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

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
    Answer {
        /// The listener that the request was for.
        listener: ListenerKind,
        /// The address of the listener.
        address: SocketAddr,
        /// A description of the TLS or HTTP error.
        reason: String,
    },
}

/// A response whose body has been read completely.
#[derive(Debug)]
pub struct BufferedResponse {
    /// The status code.
    pub status: StatusCode,
    /// The response headers.
    pub headers: HeaderMap,
    /// The response body.
    pub body: Bytes,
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
    let reply = exchange(ListenerKind::Admin, address, request, Bytes::new()).await?;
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
    let reply = exchange(ListenerKind::Admin, address, request, Bytes::new()).await?;
    Ok((reply.status, reply.body))
}

/// The address of a gateway or an application.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// The socket addresses, which are tried in order. Never empty. For example, `localhost` can have two.
    pub addresses: Vec<SocketAddr>,
    /// The host name to send in requests, with the port if the URL had one.
    pub authority: http::uri::Authority,
    /// The TLS configuration, or `None` for plain HTTP.
    pub tls: Option<Arc<ClientConfig>>,
    /// Whether the listener expects a PROXY header from this machine.
    pub proxy_protocol: bool,
}

impl From<SocketAddr> for Endpoint {
    /// Creates a plain HTTP endpoint that uses the socket address as its host name.
    fn from(address: SocketAddr) -> Self {
        let authority = http::uri::Authority::try_from(address.to_string());
        Self {
            addresses: vec![address],
            authority: authority.unwrap_or_else(|_| http::uri::Authority::from_static("localhost")),
            tls: None,
            proxy_protocol: false,
        }
    }
}

/// The reason why a URL cannot be used as an [`Endpoint`].
#[derive(Debug, thiserror::Error)]
pub enum UrlError {
    /// The text is not an HTTP or HTTPS URL, or contains a user name.
    #[error("expected a URL that starts with http:// or https:// and has no user name")]
    Form,
    /// The host name could not be resolved.
    #[error("cannot resolve the host name `{0}`")]
    Host(String),
    /// TLS cannot be set up.
    #[error("TLS: {0}")]
    Tls(#[from] rustls::Error),
}

impl Endpoint {
    /// Parses a URL and resolves its host. Returns the endpoint, and the URL's path and query. The certificate `own` is
    /// trusted even if no certificate authority signed it.
    pub fn of_url(
        url: &str,
        own: Option<CertificateDer<'static>>,
    ) -> Result<(Self, String), UrlError> {
        let url: Uri = url.trim().parse().map_err(|_| UrlError::Form)?;
        let (tls, usual_port) = match url.scheme_str() {
            Some("http") => (None, 80),
            Some("https") => (Some(Arc::new(tls_config(own))), 443),
            _ => return Err(UrlError::Form),
        };
        let authority = url.authority().filter(|it| !it.as_str().contains('@'));
        let authority = authority.ok_or(UrlError::Form)?.clone();
        let port = match authority.port_u16() {
            None if authority.as_str() != authority.host() => return Err(UrlError::Form),
            port => port.unwrap_or(usual_port),
        };
        let found = (host(&authority), port).to_socket_addrs();
        let addresses: Vec<_> = found.into_iter().flatten().collect();
        if addresses.is_empty() {
            return Err(UrlError::Host(authority.host().into()));
        }
        let query = url.query().map(|query| format!("?{query}"));
        let target = format!("{}{}", url.path(), query.unwrap_or_default());
        Ok((
            Self {
                addresses,
                authority,
                tls,
                proxy_protocol: false,
            },
            target,
        ))
    }
}

/// Returns a client configuration that trusts the certificate `own` and the system's certificate authorities.
pub fn tls_config(own: Option<CertificateDer<'static>>) -> ClientConfig {
    let verifier = CertificateVerifier::pinning(own, tls::system_roots());
    let builder = tls::client_builder().dangerous();
    builder
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth()
}

/// Returns the host, without the brackets around an IPv6 address.
fn host(authority: &http::uri::Authority) -> &str {
    authority
        .host()
        .trim_start_matches('[')
        .trim_end_matches(']')
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority)
    }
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
        request = match name == http::header::CONTENT_LENGTH {
            // Use the actual length. The body may have been edited, or may have arrived chunked with a wrong
            // `Content-Length`.
            true => request.header(name, body.len()),
            false => request.header(name, value),
        };
    }
    // Keep an existing `Host` header, because some providers sign it.
    if !headers.contains_key(http::header::HOST) {
        request = request.header("host", to.authority.as_str());
    }
    send_to(ListenerKind::Ingress, to, request, body).await
}

/// Sends a request that has a `Host` header, and reads the whole response.
pub async fn send_to(
    listener: ListenerKind,
    to: &Endpoint,
    request: request::Builder,
    body: Bytes,
) -> Result<BufferedResponse, ClientError> {
    let address = to.addresses[0];
    let mut stream = connect(listener, &to.addresses).await?;
    if to.proxy_protocol {
        stream
            .write_all(LOCAL_HEADER)
            .await
            .map_err(|error| answer_error(listener, address, &error))?;
    }
    let reply = match &to.tls {
        None => send(stream, request, body).await,
        Some(tls) => send_by_tls(stream, tls, to, request, body).await,
    };
    reply.map_err(|error| answer_error(listener, address, &*error))
}

async fn exchange(
    listener: ListenerKind,
    address: SocketAddr,
    request: request::Builder,
    body: Bytes,
) -> Result<BufferedResponse, ClientError> {
    let stream = connect(listener, &[address]).await?;
    let request = request.header("host", address.to_string());
    let reply = send(stream, request, body).await;
    reply.map_err(|error| answer_error(listener, address, &*error))
}

async fn connect(
    listener: ListenerKind,
    addresses: &[SocketAddr],
) -> Result<TcpStream, ClientError> {
    let stream = TcpStream::connect(addresses).await;
    stream.map_err(|reason| ClientError::Connect {
        listener,
        address: addresses[0],
        reason,
    })
}

fn answer_error(
    listener: ListenerKind,
    address: SocketAddr,
    error: &(dyn std::error::Error + Send + Sync),
) -> ClientError {
    ClientError::Answer {
        listener,
        address,
        reason: error.to_string(),
    }
}

type SendError = Box<dyn std::error::Error + Send + Sync>;

async fn send_by_tls(
    stream: TcpStream,
    tls: &Arc<ClientConfig>,
    to: &Endpoint,
    request: request::Builder,
    body: Bytes,
) -> Result<BufferedResponse, SendError> {
    let name = ServerName::try_from(host(&to.authority).to_owned())?;
    let stream = TlsConnector::from(Arc::clone(tls)).connect(name, stream);
    send(stream.await?, request, body).await
}

async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: request::Builder,
    body: Bytes,
) -> Result<BufferedResponse, SendError> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let answer = sender.send_request(request.body(Full::new(body))?);
    // If the connection closes just as hyper queues the request, the request does not fail until the sender is dropped.
    drop(sender);
    let (head, body) = answer.await?.into_parts();
    Ok(BufferedResponse {
        status: head.status,
        headers: head.headers,
        body: body.collect().await?.to_bytes(),
    })
}
