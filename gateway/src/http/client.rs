//! Requests from the command line: to a gateway's own listeners, or to a developer's application.

pub mod tls;

use std::fmt;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;

use bytes::Bytes;
use hookgate_process::admin::AdminToken;
use http::{HeaderMap, Method, Request, StatusCode, Uri, request};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// A gateway's listeners, and where each is said to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListenerKind {
    /// Deliveries come in here.
    Ingress,
    /// Health, metrics and the queue are here.
    Admin,
}

impl ListenerKind {
    fn hint(self) -> &'static str {
        match self {
            Self::Ingress => "`--to` or `--config` says where it listens",
            Self::Admin => "`--admin` or `--config` says where its admin listener is",
        }
    }
}

impl fmt::Display for ListenerKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ingress => "the gateway",
            Self::Admin => "the admin listener",
        })
    }
}

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// Nobody listens there.
    #[error(
        "cannot reach {listener} at {address}: {reason}\n\
         hint: is the gateway running? {}", listener.hint()
    )]
    Connect {
        /// Which.
        listener: ListenerKind,
        /// Where.
        address: SocketAddr,
        /// The system's word for it.
        reason: io::Error,
    },
    /// Not the answer of a gateway.
    #[error("{listener} at {address} did not answer: {reason}")]
    Answer {
        /// Which.
        listener: ListenerKind,
        /// Where.
        address: SocketAddr,
        /// What came instead.
        reason: String,
    },
}

/// An answer, read whole.
#[derive(Debug)]
pub struct BufferedResponse {
    /// The status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
}

/// Returns the status and body of a `GET` to an admin listener that wants no token.
pub async fn get(address: SocketAddr, target: &str) -> Result<(StatusCode, Bytes), ClientError> {
    get_as(None, address, target).await
}

/// Returns the status and body of a `GET` to the admin listener, with its token where it wants one.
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

/// Returns the status and body of a `POST` to the admin listener, with a header that says what it is for.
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

/// Where a gateway or an application takes requests.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// Its addresses, which are tried in turn: `localhost` has two. Never empty.
    pub addresses: Vec<SocketAddr>,
    /// The name that it is asked by, with the port where one was named.
    pub authority: http::uri::Authority,
    /// How it is spoken to by TLS, where it is.
    pub tls: Option<Arc<ClientConfig>>,
}

impl From<SocketAddr> for Endpoint {
    /// Returns a gateway in clear, which is asked by its address.
    fn from(address: SocketAddr) -> Self {
        let authority = http::uri::Authority::try_from(address.to_string());
        Self {
            addresses: vec![address],
            authority: authority.unwrap_or_else(|_| http::uri::Authority::from_static("localhost")),
            tls: None,
        }
    }
}

/// Why a text leads nowhere.
#[derive(Debug, thiserror::Error)]
pub enum UrlError {
    /// It is no URL of HTTP, or has a user in it.
    #[error("it is no URL with http:// or https://, and without a user")]
    Form,
    /// Its host has no address.
    #[error("no address of `{0}` is found")]
    Host(String),
    /// TLS cannot be set up.
    #[error("TLS: {0}")]
    Tls(#[from] rustls::Error),
}

impl Endpoint {
    /// Returns where a URL leads, and its path and query. `own` is a certificate that needs no authority.
    pub fn of_url(
        url: &str,
        own: Option<CertificateDer<'static>>,
    ) -> Result<(Self, String), UrlError> {
        let url: Uri = url.trim().parse().map_err(|_| UrlError::Form)?;
        let (tls, usual_port) = match url.scheme_str() {
            Some("http") => (None, 80),
            Some("https") => (Some(Arc::new(tls::config(own))), 443),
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
            },
            target,
        ))
    }
}

/// Returns a host without the brackets of IPv6.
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

/// Sends a delivery to where deliveries come in.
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
            // A body may have been edited, or have come in chunks beside a wrong length.
            true => request.header(name, body.len()),
            false => request.header(name, value),
        };
    }
    // Some providers sign it.
    if !headers.contains_key(http::header::HOST) {
        request = request.header("host", to.authority.as_str());
    }
    let (listener, address) = (ListenerKind::Ingress, to.addresses[0]);
    let stream = connect(listener, &to.addresses).await?;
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
    // A request that hyper queues just as the connection ends fails only once its sender is dropped.
    drop(sender);
    let (head, body) = answer.await?.into_parts();
    Ok(BufferedResponse {
        status: head.status,
        headers: head.headers,
        body: body.collect().await?.to_bytes(),
    })
}
