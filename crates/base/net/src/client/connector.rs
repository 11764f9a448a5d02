//! Opens the TCP connection for a request, directly or through a forward proxy.
//!
//! An `https` request gets a `CONNECT` tunnel. An `http` request is sent to the proxy with an absolute URL, because
//! proxies commonly allow tunnels only to port 443.

use std::error::Error;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use http::Uri;
use http::uri::Scheme;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tower_service::Service;

use super::ClientOptions;
use crate::address::FilteringResolver;
use crate::proxy::Proxy;

type BoxError = Box<dyn Error + Send + Sync>;

/// The proxy is unreachable, or did not open the tunnel.
#[derive(Debug, thiserror::Error)]
#[error("the proxy at {address} failed")]
pub(super) struct ProxyFailure {
    address: String,
    source: BoxError,
}

#[derive(Clone)]
pub(super) struct Connector {
    direct: HttpConnector<FilteringResolver>,
    to_proxy: HttpConnector<FilteringResolver>,
    resolver: FilteringResolver,
    proxy: Option<Proxy>,
    timeout: Duration,
}

impl Connector {
    pub fn new(options: &ClientOptions, resolver: FilteringResolver) -> Self {
        let tcp = |resolver| {
            let mut tcp = HttpConnector::new_with_resolver(resolver);
            tcp.enforce_http(false);
            tcp.set_nodelay(true);
            tcp.set_connect_timeout(options.connect_timeout);
            #[cfg(target_os = "linux")]
            tcp.set_tcp_user_timeout(options.user_timeout);
            tcp
        };
        Self {
            direct: tcp(resolver.clone()),
            to_proxy: tcp(FilteringResolver::unfiltered()),
            resolver,
            proxy: options.proxy.clone(),
            timeout: options.connect_timeout.unwrap_or(Duration::MAX),
        }
    }

    async fn connect_via_proxy(
        mut self,
        proxy: Intercept,
        target: Uri,
    ) -> Result<Stream, BoxError> {
        let host = target.host().unwrap_or_default();
        self.resolver.check_proxied(host).await?;
        let is_proxy = target.scheme() == Some(&Scheme::HTTP);
        let connect = async {
            if is_proxy {
                return Ok(self.to_proxy.call(proxy.uri().clone()).await?);
            }
            let mut tunnel = Tunnel::new(proxy.uri().clone(), self.to_proxy);
            if let Some(credentials) = proxy.basic_auth() {
                tunnel = tunnel.with_auth(credentials.clone());
            }
            Ok::<_, BoxError>(tunnel.call(target).await?)
        };
        let connect_result = timeout(self.timeout, connect).await;
        match connect_result.unwrap_or_else(|_| Err("the connection timed out".into())) {
            Ok(tcp) => Ok(Stream { tcp, is_proxy }),
            Err(source) => {
                let address = proxy.uri().authority().map(ToString::to_string);
                let address = address.unwrap_or_default();
                Err(ProxyFailure { address, source }.into())
            }
        }
    }
}

impl Service<Uri> for Connector {
    type Response = Stream;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Stream, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, target: Uri) -> Self::Future {
        // A host with a configured address is a private endpoint, which the proxy would not find.
        if let Some(proxy) = &self.proxy
            && !self
                .resolver
                .has_override(target.host().unwrap_or_default())
            && let Some(intercept) = proxy.intercept(&target)
        {
            return Box::pin(self.clone().connect_via_proxy(intercept, target));
        }
        let connect_future = self.direct.call(target);
        Box::pin(async {
            Ok(Stream {
                tcp: connect_future.await?,
                is_proxy: false,
            })
        })
    }
}

/// A TCP connection that tells hyper whether its requests need an absolute URL.
pub(super) struct Stream {
    tcp: TokioIo<TcpStream>,
    is_proxy: bool,
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        self.tcp.connected().proxy(self.is_proxy)
    }
}

impl Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_read(cx, buffer)
    }
}

impl Write for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tcp).poll_write(cx, buffer)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tcp).poll_write_vectored(cx, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.tcp.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(cx)
    }
}
