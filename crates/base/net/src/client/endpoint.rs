//! Sends the requests of both command lines. Unlike the pooled client, it opens one connection per request, to fixed
//! addresses, and can start it with a PROXY header.

use std::convert::Infallible;
use std::error::Error;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::{fmt, io};

use futures_util::future::{BoxFuture, poll_fn};
use http::header::HOST;
use http::uri::Authority;
use http::{HeaderMap, Response, StatusCode, Uri, request};
use hyper::body::{Body, Bytes, Incoming};
use hyper::client::conn::http1;
use hyper_rustls::HttpsConnector;
use hyper_util::rt::TokioIo;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tower_service::Service;

use crate::tls::{self, verifier::CertificateVerifier};

/// The PROXY header of a connection that is not relayed for anybody.
const LOCAL_HEADER: &[u8] = b"PROXY UNKNOWN\r\n";

type BoxError = Box<dyn Error + Send + Sync>;

/// The reason why a request got no response.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The connection could not be established.
    #[error(transparent)]
    Connect(io::Error),
    /// The connection was established, but no valid HTTP response arrived.
    #[error(transparent)]
    Exchange(#[from] BoxError),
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

/// The address of a gateway or an application.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// The socket addresses, which are tried in order. Never empty. For example, `localhost` can have two.
    pub addresses: Vec<SocketAddr>,
    /// The host name to send in requests, with the port if the URL had one.
    pub authority: Authority,
    /// The TLS configuration, or `None` for plain HTTP.
    pub tls: Option<Arc<ClientConfig>>,
    /// Whether the listener expects a PROXY header from this machine.
    pub proxy_protocol: bool,
}

impl From<SocketAddr> for Endpoint {
    /// Creates a plain HTTP endpoint that uses the socket address as its host name.
    fn from(address: SocketAddr) -> Self {
        let authority = Authority::try_from(address.to_string());
        Self {
            addresses: vec![address],
            authority: authority.unwrap_or_else(|_| Authority::from_static("localhost")),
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
}

impl Endpoint {
    /// Parses a URL and resolves its host. Returns the endpoint, and the URL's path and query. The certificate `custom_certificate` is
    /// trusted even if no certificate authority signed it.
    pub fn from_url(
        url: &str,
        custom_certificate: Option<CertificateDer<'static>>,
    ) -> Result<(Self, String), UrlError> {
        let url: Uri = url.trim().parse().map_err(|_| UrlError::Form)?;
        let (tls, usual_port) = match url.scheme_str() {
            Some("http") => (None, 80),
            Some("https") => (Some(Arc::new(tls_config(custom_certificate))), 443),
            _ => return Err(UrlError::Form),
        };
        let authority = url.authority().filter(|it| !it.as_str().contains('@'));
        let authority = authority.ok_or(UrlError::Form)?.clone();
        let port = match authority.port_u16() {
            None if authority.as_str() != authority.host() => return Err(UrlError::Form),
            port => port.unwrap_or(usual_port),
        };
        let lookup_result = (host(&authority), port).to_socket_addrs();
        let addresses: Vec<_> = lookup_result.into_iter().flatten().collect();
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

    /// Sends a request and reads the whole response.
    pub async fn send(
        &self,
        request: request::Builder,
        body: impl Body<Data = Bytes, Error = Infallible> + Send + 'static,
    ) -> Result<BufferedResponse, RequestError> {
        let (head, mut body) = self.request(request, body).await?.into_parts();
        let mut bytes = Vec::new();
        while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
            let frame = frame.map_err(BoxError::from)?;
            bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
        Ok(BufferedResponse {
            status: head.status,
            headers: head.headers,
            body: bytes.into(),
        })
    }

    /// Sends a request and waits for the response's head.
    pub async fn request(
        &self,
        request: request::Builder,
        body: impl Body<Data = Bytes, Error = Infallible> + Send + 'static,
    ) -> Result<Response<Incoming>, RequestError> {
        let response: BoxFuture<'_, Result<_, BoxError>> = Box::pin(async {
            let mut request = request.body(body)?;
            // Keep an existing `Host` header, because some providers sign it.
            let authority = self.authority.as_str().parse()?;
            request.headers_mut().entry(HOST).or_insert(authority);
            let placeholder_tls = || tls::client_config(RootCertStore::empty()).into();
            let mut connector = HttpsConnector::from((
                self.clone(),
                self.tls.clone().unwrap_or_else(placeholder_tls),
            ));
            let stream = connector.call(self.to_string().parse()?).await?;
            let (mut sender, connection) = http1::handshake(stream).await?;
            tokio::spawn(connection);
            let response = sender.send_request(request);
            // If the connection closes just as hyper queues the request, the request does not fail until the sender is dropped.
            drop(sender);
            Ok(response.await?)
        });
        response.await.map_err(|error| match error.downcast() {
            Ok(error) => *error,
            Err(error) => RequestError::Exchange(error),
        })
    }
}

/// Opens the TCP connection.
impl Service<Uri> for Endpoint {
    type Response = TokioIo<TcpStream>;
    type Error = RequestError;
    type Future = BoxFuture<'static, Result<Self::Response, RequestError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), RequestError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let endpoint = self.clone();
        Box::pin(async move {
            let stream = TcpStream::connect(&*endpoint.addresses).await;
            let mut stream = stream.map_err(RequestError::Connect)?;
            if endpoint.proxy_protocol {
                let write_result = stream.write_all(LOCAL_HEADER).await;
                write_result.map_err(BoxError::from)?;
            }
            Ok(TokioIo::new(stream))
        })
    }
}

/// Returns a client configuration that trusts the certificate `custom_certificate` and the system's certificate authorities.
fn tls_config(custom_certificate: Option<CertificateDer<'static>>) -> ClientConfig {
    let verifier = CertificateVerifier::pinning(custom_certificate, tls::system_roots());
    let builder = tls::client_builder().dangerous();
    builder
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth()
}

/// Returns the host, without the brackets around an IPv6 address.
fn host(authority: &Authority) -> &str {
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
