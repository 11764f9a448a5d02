//! The outbound HTTP/1.1 client. It pools connections, can use a forward proxy, and never follows redirects.

mod connector;
pub mod endpoint;

use std::error::Error;
use std::io;
use std::time::Duration;

use connector::{Connector, ProxyFailure};
use http::Request;
use http::header::PROXY_AUTHORIZATION;
use http::uri::Scheme;
use hyper::body::Body;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::{self, Client, ResponseFuture};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::ClientConfig;

use crate::address::{FilteringResolver, ResolveError};
use crate::proxy::Proxy;

/// The settings of a [`PooledClient`].
#[derive(Debug)]
pub struct ClientOptions {
    /// The TLS configuration.
    pub tls: ClientConfig,
    /// Whether `http://` URLs are rejected.
    pub https_only: bool,
    /// The time limit for opening a TCP connection, or a tunnel through the proxy.
    pub connect_timeout: Option<Duration>,
    /// How long an idle connection stays in the pool.
    pub idle_timeout: Duration,
    /// How long sent data may stay unacknowledged before the connection is closed (`TCP_USER_TIMEOUT`, Linux only).
    pub user_timeout: Option<Duration>,
    /// The forward proxy, if any.
    pub proxy: Option<Proxy>,
}

impl ClientOptions {
    /// Builds the client. The resolver's filter applies to the host of each request, but not to the proxy.
    pub fn build<B: Body<Data: Send> + Send>(self, resolver: FilteringResolver) -> PooledClient<B> {
        let connector = Connector::new(&self, resolver);
        let https = HttpsConnectorBuilder::new().with_tls_config(self.tls);
        let https = if self.https_only {
            https.https_only()
        } else {
            https.https_or_http()
        };
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(self.idle_timeout)
            .build(https.enable_http1().wrap_connector(connector));
        PooledClient {
            client,
            proxy: self.proxy,
        }
    }
}

/// A client that sends bodies of type `B`. Clones share their connections.
pub struct PooledClient<B> {
    client: Client<HttpsConnector<Connector>, B>,
    proxy: Option<Proxy>,
}

impl<B> Clone for PooledClient<B> {
    fn clone(&self) -> Self {
        Self {
            client: self.client.clone(),
            proxy: self.proxy.clone(),
        }
    }
}

impl<B> PooledClient<B>
where
    B: Body<Data: Send, Error: Into<Box<dyn Error + Send + Sync>>> + Send + Unpin + 'static,
{
    /// Sends a request.
    pub fn request(&self, mut request: Request<B>) -> ResponseFuture {
        // An `https` request passes through a tunnel, so this header would reach the server instead of the proxy.
        if let Some(proxy) = &self.proxy
            && request.uri().scheme() == Some(&Scheme::HTTP)
            && let Some(intercept) = proxy.intercept(request.uri())
            && let Some(credentials) = intercept.basic_auth()
        {
            let headers = request.headers_mut();
            headers.insert(PROXY_AUTHORIZATION, credentials.clone());
        }
        self.client.request(request)
    }
}

/// The step at which a request failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailedStep {
    /// Resolving the host name.
    Dns,
    /// Applying the private-address filter.
    AddressFilter,
    /// Opening the TCP connection.
    Connect,
    /// Connecting to the proxy, or opening a tunnel through it.
    Proxy,
    /// The TLS handshake.
    Tls,
    /// Sending the request or receiving the response.
    Exchange,
}

impl FailedStep {
    /// Classifies an error of [`PooledClient::request`].
    pub fn from_error(error: &legacy::Error) -> Self {
        // `io::Error::source` skips the error that it wraps.
        let causes = std::iter::successors(error.source(), |&cause| {
            match cause.downcast_ref().and_then(io::Error::get_ref) {
                Some(inner) => Some(inner as &dyn Error),
                None => cause.source(),
            }
        });
        for cause in causes {
            match cause.downcast_ref() {
                Some(ResolveError::Lookup(_)) => return Self::Dns,
                Some(ResolveError::Private(_)) => return Self::AddressFilter,
                None if cause.is::<ProxyFailure>() => return Self::Proxy,
                // In TLS 1.3, a server rejects a client certificate after the client has finished its handshake.
                None if cause.is::<rustls::Error>() => return Self::Tls,
                None => {}
            }
        }
        if error.is_connect() {
            Self::Connect
        } else {
            Self::Exchange
        }
    }
}
