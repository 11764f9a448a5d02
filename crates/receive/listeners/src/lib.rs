//! The HTTP server for all of the gateway's listeners. It accepts connections, serves their requests, and drains
//! them at shutdown. Within this crate, only this module and its submodules use hyper.

mod activity;
pub mod admin;
mod api;
mod bind;
mod budget;
pub mod client;
mod connection;
mod connection_log;
mod ingress;
mod objects;
mod peers;
pub mod readiness;
pub mod recorder;
mod response_body;
pub mod sqs;

use std::convert::Infallible;
use std::error::Error;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use activity::{
    CloseReason, ConnectionActivity, ConnectionRegistry, StreamedResponse, WatchedStream,
};
pub use bind::{ListenError, listen};
pub use connection::ConnectionInfo;
use hookgate_ingest::sender::TrustedProxies;
use hookgate_ingest::sender::proxy_protocol::{self, ProxyHeaderError};
use hookgate_net::limits::ConnectionLimits;
use hookgate_telemetry::SharedTelemetry;
use hookgate_tls::{ClientChain, ListenerTls};
use http::{HeaderValue, Request, Response, Version, header};
use hyper::body::{Body, Incoming};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulConnection;
pub use ingress::{Ingress, route};
use peers::{PeerConnections, PeerSlot};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{sleep, timeout};

const LOG_TARGET: &str = "hookgate::http";

/// The maximum number of concurrent streams on an HTTP/2 connection.
const MAX_STREAMS: u32 = 128;
/// The HTTP/2 flow control window of one stream, in bytes. It is small because buffered data is usually not charged to the
/// memory budget. Most bodies are read immediately, and this much in transit is enough for 2 MB/s at a round-trip time of 100 ms.
const STREAM_WINDOW_BYTES: u32 = 256 << 10;

/// Adds `Connection: close` to an HTTP/1 response if the request body was not fully read. The rest of the body could
/// otherwise be mistaken for the next request. HTTP/2 does not need this, because its streams are separate.
fn close_if_body_unread<B>(
    mut response: Response<B>,
    version: Version,
    is_unread: bool,
) -> Response<B> {
    if is_unread && version <= Version::HTTP_11 {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
    }
    response
}

/// Handles the requests of one listener.
///
/// # Cancel safety
///
/// The future of [`RequestHandler::handle`] can be dropped at any `await` if the client closes its connection or resets
/// its stream. A handler must move work that has to complete to a task or thread that outlives the request.
pub trait RequestHandler: Send + Sync + 'static {
    /// The type of the response body.
    type Body: Body<Data = bytes::Bytes, Error: Error + Send + Sync> + Send + 'static;

    /// Returns the proxies in front of the listener.
    fn proxies(&self) -> TrustedProxies {
        TrustedProxies::default()
    }

    /// Returns whether a new TLS connection is asked for a client certificate.
    fn needs_client_certificates(&self) -> bool {
        false
    }

    /// Returns how many streams of an HTTP/2 connection may remain unread for long. The connection's flow control window has
    /// room for them, so that they cannot block the others.
    fn max_waiting_streams(&self) -> u32 {
        1
    }

    /// Responds to a request.
    fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        connection: &ConnectionInfo,
    ) -> impl Future<Output = Response<Self::Body>> + Send;
}

/// Accepts connections until `stop` resolves. Then closes the idle connections and waits for the others to finish.
pub async fn serve<H: RequestHandler>(
    listener: TcpListener,
    tls: Option<ListenerTls>,
    handler: Arc<H>,
    limits: ConnectionLimits,
    telemetry: SharedTelemetry,
    stop: impl Future<Output = ()>,
) {
    let max = limits.max_connections.min(Semaphore::MAX_PERMITS);
    let server = Arc::new(ConnectionServer {
        http1: http1_builder(&limits),
        http2: http2_builder(&limits, handler.max_waiting_streams()),
        tls,
        proxies: handler.proxies(),
        peers: Arc::new(PeerConnections::new(limits.max_connections_per_address)),
        telemetry,
        limits,
        permits: Arc::new(Semaphore::new(max)),
        connections: Arc::default(),
    });
    let (shutdown_sender, shutdown) = watch::channel(());
    let mut stop = pin!(stop);
    loop {
        let accept = async {
            let (stream, from) = listener.accept().await?;
            let Some(peer_slot) = server.admit(from) else {
                return Ok(None);
            };
            let permits = (peer_slot, server.acquire_slot().await);
            Ok::<_, std::io::Error>(Some((stream, from, permits)))
        };
        let accept_result = tokio::select! {
            accepted = accept => accepted,
            () = &mut stop => break,
        };
        match accept_result {
            Ok(Some((stream, mut from, permits))) => {
                let server = Arc::clone(&server);
                let handler = Arc::clone(&handler);
                let shutdown = shutdown.clone();
                let open = server.connections.open();
                tokio::spawn(async move {
                    let telemetry = &server.telemetry;
                    telemetry.connections().inc();
                    let connection_future = server.serve_connection(
                        (stream, &mut from),
                        &open.activity,
                        handler,
                        shutdown,
                    );
                    if let Err(error) = connection_future.await {
                        let head_bytes_read = open.activity.head_bytes();
                        connection_log::log_close(
                            &*error,
                            from,
                            head_bytes_read,
                            &server.limits,
                            telemetry,
                        );
                    }
                    telemetry.connections().dec();
                    drop((open, permits));
                });
            }
            Ok(None) => {}
            // The usual cause is a lack of file descriptors, so wait for other connections to close.
            Err(error) => {
                tracing::warn!(target: LOG_TARGET, %error, "cannot accept a connection");
                sleep(Duration::from_millis(50)).await;
            }
        }
    }
    drop((listener, shutdown));
    let _ = shutdown_sender.send(());
    shutdown_sender.closed().await;
}

fn http1_builder(limits: &ConnectionLimits) -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        // hyper's timeout would also count the idle time before a request. The `activity` module enforces the limit
        // instead.
        .header_read_timeout(None)
        .max_headers(limits.max_headers)
        .max_header_size(limits.max_header_bytes)
        .max_buf_size(limits.max_header_bytes.max(8 << 10));
    builder
}

fn http2_builder(limits: &ConnectionLimits, waiting: u32) -> http2::Builder<TokioExecutor> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    let header_bytes = u32::try_from(limits.max_header_bytes).unwrap_or(u32::MAX);
    builder
        .timer(TokioTimer::new())
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size(header_bytes)
        // Limits the unread data that a client may send across all streams of a connection.
        .initial_connection_window_size((waiting + 1) * STREAM_WINDOW_BYTES)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .max_send_buf_size(64 << 10)
        // Disconnects a client that opens and resets streams faster than the server accepts them (CVE-2023-44487).
        .max_pending_accept_reset_streams(20)
        .max_local_error_reset_streams(100)
        .keep_alive_interval(limits.header_timeout)
        .keep_alive_timeout(limits.header_timeout);
    builder
}

/// The settings and state that all connections of a listener share.
struct ConnectionServer {
    http1: http1::Builder,
    http2: http2::Builder<TokioExecutor>,
    tls: Option<ListenerTls>,
    limits: ConnectionLimits,
    proxies: TrustedProxies,
    peers: Arc<PeerConnections>,
    telemetry: SharedTelemetry,
    /// One permit for each allowed connection.
    permits: Arc<Semaphore>,
    connections: Arc<ConnectionRegistry>,
}

type ConnectionError = Box<dyn Error + Send + Sync>;

impl ConnectionServer {
    /// Counts a connection towards the limit of its address, unless that is a trusted proxy. At the limit, the connection must
    /// be closed without a response, which would use the resources that the limit protects.
    fn admit(&self, from: SocketAddr) -> Option<PeerSlot> {
        if self.proxies.ranges.contains(from.ip()) {
            return Some(PeerSlot::default());
        }
        let slot = self.peers.acquire_slot(from.ip());
        if slot.is_none() {
            self.telemetry.count_refused_connection();
            connection_log::report_crowded(from, &self.limits, &self.telemetry);
        }
        slot
    }

    /// Waits for a connection permit. If none is free, closes the connections that have been idle longest.
    async fn acquire_slot(&self) -> OwnedSemaphorePermit {
        loop {
            if let Ok(free) = Arc::clone(&self.permits).try_acquire_owned() {
                return free;
            }
            self.connections.evict_idle_connections();
            // Retry after a short wait, because more connections may have become idle by then.
            let _ = timeout(Duration::from_millis(50), self.permits.acquire()).await;
        }
    }

    /// Serves a connection. A PROXY header replaces `from`.
    async fn serve_connection<H: RequestHandler>(
        &self,
        (mut stream, from): (TcpStream, &mut SocketAddr),
        activity: &Arc<ConnectionActivity>,
        handler: Arc<H>,
        mut shutdown: watch::Receiver<()>,
    ) -> Result<(), ConnectionError> {
        let header_timeout = self.limits.header_timeout;
        // A response is one small write, so Nagle's algorithm would only delay it.
        stream.set_nodelay(true)?;
        let mut is_trusted = self.proxies.ranges.contains(from.ip());
        let mut _slot = PeerSlot::default();
        if is_trusted && self.proxies.proxy_protocol {
            let client = tokio::select! {
                read = timeout(header_timeout, proxy_protocol::read(&mut stream)) => read.unwrap_or(Err(ProxyHeaderError::Incomplete))?,
                _ = shutdown.changed() => return Ok(()),
            };
            // A TCP load balancer passes on whatever forwarding headers its client sends.
            is_trusted = client.is_some_and(|client| self.proxies.ranges.contains(client.ip()));
            *from = client.unwrap_or(*from);
            let Some(slot) = self.admit(*from) else {
                return Ok(());
            };
            _slot = slot;
        }
        let mut peer = ConnectionInfo::new(from.ip(), is_trusted);
        let Some(tls) = &self.tls else {
            let mut first_byte = [0];
            tokio::select! {
                begun = stream.peek(&mut first_byte) => { begun?; }
                _ = self.wait_for_close(activity) => return Ok(()),
                _ = shutdown.changed() => return Ok(()),
            }
            let is_http2 = timeout(header_timeout, begins_http2(&stream)).await??;
            return self
                .serve_requests((stream, peer), activity, is_http2, handler, shutdown)
                .await;
        };
        let requests_certificate = handler.needs_client_certificates();
        // Boxed because the TLS state is large, and plaintext connections should not pay for it.
        let tls_handshake = Box::pin(tls.accept(stream, requests_certificate));
        let Some(stream) = timeout(header_timeout, tls_handshake).await?? else {
            return Ok(());
        };
        peer.certificates =
            requests_certificate.then(|| ClientChain::from_connection(stream.get_ref().1));
        let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
        Box::pin(self.serve_requests((stream, peer), activity, is_http2, handler, shutdown)).await
    }

    async fn serve_requests<H: RequestHandler>(
        &self,
        (stream, peer): (
            impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
            ConnectionInfo,
        ),
        activity: &Arc<ConnectionActivity>,
        is_http2: bool,
        handler: Arc<H>,
        shutdown: watch::Receiver<()>,
    ) -> Result<(), ConnectionError> {
        activity.reset_idle_timer();
        let peer = Arc::new(peer);
        let request_activity = Arc::clone(activity);
        let connection_info = Arc::clone(&peer);
        let service = service_fn(move |request: Request<Incoming>| {
            let handler = Arc::clone(&handler);
            let peer = Arc::clone(&peer);
            let in_flight = request_activity.begin_request();
            // hyper reserves room for this future in each connection, also while it is idle.
            Box::pin(async move {
                let mut response = handler.handle(request, &peer).await;
                if let Some(streamed) = response.extensions_mut().remove::<StreamedResponse>() {
                    streamed.attach_request(in_flight);
                }
                Ok::<_, Infallible>(response)
            })
        });
        if is_http2 {
            let mut connection =
                Box::pin(self.http2.serve_connection(TokioIo::new(stream), service));
            self.drive_connection(connection.as_mut(), &connection_info, activity, shutdown)
                .await
        } else {
            let stream = TokioIo::new(WatchedStream::new(stream, Arc::clone(activity)));
            let connection = pin!(self.http1.serve_connection(stream, service));
            self.drive_connection(connection, &connection_info, activity, shutdown)
                .await
        }
    }

    /// Resolves when the connection should be closed, and returns the reason.
    async fn wait_for_close(&self, activity: &ConnectionActivity) -> CloseReason {
        let limits = &self.limits;
        activity
            .wait_for_close(limits.idle_timeout, limits.header_timeout)
            .await
    }

    /// Serves a connection until the client closes it, it times out, or the listener shuts down.
    async fn drive_connection<C: GracefulConnection<Error = hyper::Error>>(
        &self,
        mut connection: Pin<&mut C>,
        info: &ConnectionInfo,
        activity: &ConnectionActivity,
        mut shutdown: watch::Receiver<()>,
    ) -> Result<(), ConnectionError> {
        let header_timeout = self.limits.header_timeout;
        let reason = tokio::select! {
            reason = connection.as_mut() => return Ok(reason?),
            reason = self.wait_for_close(activity) => reason,
            _ = shutdown.changed() => CloseReason::Idle,
            () = info.close.notified() => CloseReason::Idle,
        };
        if reason == CloseReason::SlowHead {
            return Err(connection_log::HeaderTimeout.into());
        }
        connection.as_mut().graceful_shutdown();
        activity.reset_idle_timer();
        // Let requests in flight finish. A responsive client then closes the connection immediately, and any other
        // client times out.
        tokio::select! {
            reason = connection => Ok(reason?),
            _ = activity.wait_for_close(header_timeout, header_timeout) => Ok(()),
        }
    }
}

/// Returns whether a plaintext connection starts with the HTTP/2 preface (RFC 9113, section 3.4). Consumes no data.
async fn begins_http2(stream: &TcpStream) -> std::io::Result<bool> {
    const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    let mut peek_buffer = [0; HTTP2_PREFACE.len()];
    let mut previous_length = 0;
    loop {
        let length = stream.peek(&mut peek_buffer).await?;
        if length == HTTP2_PREFACE.len()
            || length == 0
            || !HTTP2_PREFACE.starts_with(&peek_buffer[..length])
        {
            return Ok(peek_buffer == HTTP2_PREFACE);
        }
        // `peek` returns immediately while any data is buffered, so sleep to avoid spinning until more arrives.
        if length == previous_length {
            sleep(Duration::from_millis(5)).await;
        }
        previous_length = length;
    }
}

#[cfg(test)]
mod tests;
