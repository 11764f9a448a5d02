//! The listeners: accept, serve, drain. Only this module and its children name hyper.

mod activity;
pub mod admin;
mod budget;
pub mod client;
mod connection_log;
mod ingress;
mod peers;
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

use http::{HeaderValue, Request, Response, Version, header};
use hyper::body::{Body, Incoming};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulConnection;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::telemetry::SharedTelemetry;
use activity::{CloseReason, ConnectionActivity, ConnectionRegistry, WatchedStream};
use peers::PeerConnections;

pub use budget::MemoryAccount;
pub use ingress::{Ingress, route};

/// Streams that an HTTP/2 connection may have at once.
const MAX_STREAMS: u32 = 128;
/// What an HTTP/2 client may send ahead of what is read, in bytes: beside the memory budget, so it is small. All
/// bodies are read at once, and half of it on its way is enough for 2 MB/s over 100 ms.
const CONNECTION_WINDOW: u32 = 512 << 10;
/// The same for one stream, so that one that is not read leaves room for others.
const STREAM_WINDOW: u32 = 256 << 10;

/// What a connection may cost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// The largest body, in bytes.
    pub max_body: usize,
    /// The largest head of a request, in bytes.
    pub max_header_bytes: usize,
    /// The most headers of a request.
    pub max_headers: usize,
    /// How long a head may take to arrive.
    pub header_timeout: Duration,
    /// How long a connection is kept on which nothing is asked.
    pub idle_timeout: Duration,
    /// How long a body may take to arrive, counted from its head.
    pub body_timeout: Duration,
    /// How fast a body has to arrive after its grace, in bytes a second; 0 for at any rate.
    pub min_body_rate: usize,
    /// How long a body may take beyond what that rate allows for the bytes that are there.
    pub body_grace: Duration,
    /// The most connections at once; more wait to be accepted.
    pub max_connections: usize,
    /// The most connections of one address at once; more are closed. 0 for no such limit.
    pub max_connections_per_address: usize,
    /// The most requests in flight at once.
    pub max_requests: usize,
    /// What all deliveries may hold at once, in bytes.
    pub memory_budget: usize,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            max_body: 1 << 20,
            max_header_bytes: 32 << 10,
            max_headers: 100,
            header_timeout: Duration::from_secs(15),
            // Load balancers keep their side for 60 s, and send on it until its end.
            idle_timeout: Duration::from_secs(75),
            body_timeout: Duration::from_secs(10),
            min_body_rate: 1 << 10,
            body_grace: Duration::from_secs(5),
            max_connections: 10_000,
            max_connections_per_address: 0,
            max_requests: 20_000,
            memory_budget: 256 << 20,
        }
    }
}

/// Why there is no listener.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address}: {reason}\nhint: {}", hint(reason, *.address, .key))]
pub struct ListenError {
    address: SocketAddr,
    key: &'static str,
    #[source]
    reason: std::io::Error,
}

fn hint(reason: &std::io::Error, address: SocketAddr, key: &str) -> String {
    match reason.kind() {
        std::io::ErrorKind::AddrInUse => {
            format!(
                "another process has port {}; stop it or choose another `{key}`",
                address.port()
            )
        }
        std::io::ErrorKind::PermissionDenied => {
            "ports below 1024 need the capability CAP_NET_BIND_SERVICE".into()
        }
        _ => format!("check the address in `{key}`"),
    }
}

/// Opens a listener at the address that the configuration has at this key.
pub async fn listen(address: SocketAddr, key: &'static str) -> Result<TcpListener, ListenError> {
    TcpListener::bind(address)
        .await
        .map_err(|reason| ListenError {
            address,
            key,
            reason,
        })
}

/// Says with an answer that the connection ends with it, where a body was left unread: what is left of that could not
/// be told from the next request. HTTP/2 tells its streams apart.
fn closing<B>(mut answer: Response<B>, version: Version, is_unread: bool) -> Response<B> {
    if is_unread && version <= Version::HTTP_11 {
        let close = HeaderValue::from_static("close");
        answer.headers_mut().insert(header::CONNECTION, close);
    }
    answer
}

/// Answers requests of one listener.
///
/// # Cancel safety
///
/// The future of [`RequestHandler::handle`] is dropped at any `await` if the client closes its connection or resets its stream.
/// A handler gives work that must be finished to a task or thread that outlives the request.
pub trait RequestHandler: Send + Sync + 'static {
    /// The body of its answers.
    type Body: Body<Data = bytes::Bytes, Error: Error + Send + Sync> + Send + 'static;

    /// Answers a request of a connection, which has this part of what is bounded.
    fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        connection: &Arc<MemoryAccount>,
    ) -> impl Future<Output = Response<Self::Body>> + Send;
}

/// Accepts connections until `stop` resolves, then closes idle ones and waits for the others.
pub async fn serve<H: RequestHandler>(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    handler: Arc<H>,
    limits: ConnectionLimits,
    telemetry: SharedTelemetry,
    stop: impl Future<Output = ()>,
) {
    let most = limits.max_connections.min(Semaphore::MAX_PERMITS);
    let server = Arc::new(ConnectionServer {
        http1: http1(&limits),
        http2: http2(&limits),
        tls,
        limits,
        places: Arc::new(Semaphore::new(most)),
        connections: Arc::default(),
    });
    let peers = Arc::new(PeerConnections::new(
        server.limits.max_connections_per_address,
    ));
    let (ending, ended) = watch::channel(());
    let mut stop = pin!(stop);
    loop {
        let accepted = async {
            let (stream, from) = listener.accept().await?;
            // Closed without a word: an answer would cost what the limit is to save.
            let Some(of_peer) = peers.place(from.ip()) else {
                telemetry.connection_refused();
                connection_log::tell_crowded(from, &server.limits, &telemetry);
                return Ok(None);
            };
            let places = (of_peer, server.place().await);
            Ok::<_, std::io::Error>(Some((stream, from, places)))
        };
        let accepted = tokio::select! {
            accepted = accepted => accepted,
            () = &mut stop => break,
        };
        match accepted {
            Ok(Some((stream, from, places))) => {
                let (server, handler) = (Arc::clone(&server), Arc::clone(&handler));
                let (ended, telemetry) = (ended.clone(), Arc::clone(&telemetry));
                let open = server.connections.open();
                tokio::spawn(async move {
                    telemetry.connections().inc();
                    let served = server.connection(stream, &open.activity, handler, ended);
                    if let Err(error) = served.await {
                        let read = open.activity.head_bytes();
                        connection_log::tell(&*error, from, read, &server.limits, &telemetry);
                    }
                    telemetry.connections().dec();
                    drop((open, places));
                });
            }
            Ok(None) => {}
            // Out of file descriptors, mostly: others must close theirs first.
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(Duration::from_millis(50)).await;
            }
        }
    }
    drop((listener, ended));
    let _ = ending.send(());
    ending.closed().await;
}

fn http1(limits: &ConnectionLimits) -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        // It would count the quiet before a head too: see `activity`.
        .header_read_timeout(None)
        .max_headers(limits.max_headers)
        .max_buf_size(limits.max_header_bytes.max(8 << 10));
    builder
}

fn http2(limits: &ConnectionLimits) -> http2::Builder<TokioExecutor> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    let header_bytes = u32::try_from(limits.max_header_bytes).unwrap_or(u32::MAX);
    builder
        .timer(TokioTimer::new())
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size(header_bytes)
        // What a client may send ahead of what is read, for all of a connection's streams.
        .initial_connection_window_size(CONNECTION_WINDOW)
        .initial_stream_window_size(STREAM_WINDOW)
        .max_send_buf_size(64 << 10)
        // A client that opens and resets streams faster than they are taken is cut off (CVE-2023-44487).
        .max_pending_accept_reset_streams(20)
        .max_local_error_reset_streams(100)
        .keep_alive_interval(limits.header_timeout)
        .keep_alive_timeout(limits.header_timeout);
    builder
}

/// What every connection of a listener is served with.
struct ConnectionServer {
    http1: http1::Builder,
    http2: http2::Builder<TokioExecutor>,
    tls: Option<TlsAcceptor>,
    limits: ConnectionLimits,
    /// A permit for each connection that there may be.
    places: Arc<Semaphore>,
    connections: Arc<ConnectionRegistry>,
}

type ConnectionError = Box<dyn Error + Send + Sync>;

impl ConnectionServer {
    /// Returns the place of one more connection. Where there is none, the longest idle make room.
    async fn place(&self) -> OwnedSemaphorePermit {
        loop {
            if let Ok(free) = Arc::clone(&self.places).try_acquire_owned() {
                return free;
            }
            self.connections.make_room();
            // Others may be idle by then.
            let _ = timeout(Duration::from_millis(50), self.places.acquire()).await;
        }
    }

    async fn connection<H: RequestHandler>(
        &self,
        stream: TcpStream,
        activity: &Arc<ConnectionActivity>,
        handler: Arc<H>,
        mut ended: watch::Receiver<()>,
    ) -> Result<(), ConnectionError> {
        let header_timeout = self.limits.header_timeout;
        // An answer is one small write: waiting to fill a packet only delays it.
        stream.set_nodelay(true)?;
        let Some(tls) = &self.tls else {
            let mut first = [0];
            tokio::select! {
                begun = stream.peek(&mut first) => { begun?; }
                _ = self.over(activity) => return Ok(()),
                _ = ended.changed() => return Ok(()),
            }
            let is_http2 = timeout(header_timeout, begins_http2(&stream)).await??;
            return self
                .requests(stream, activity, is_http2, handler, ended)
                .await;
        };
        // Apart: it is large, and connections in clear have none.
        let accepting = Box::pin(tls.accept(stream));
        let stream = Box::new(timeout(header_timeout, accepting).await??);
        let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
        self.requests(stream, activity, is_http2, handler, ended)
            .await
    }

    async fn requests<H: RequestHandler>(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        activity: &Arc<ConnectionActivity>,
        is_http2: bool,
        handler: Arc<H>,
        ended: watch::Receiver<()>,
    ) -> Result<(), ConnectionError> {
        activity.rests();
        let (part, running) = (Arc::<MemoryAccount>::default(), Arc::clone(activity));
        let service = service_fn(move |request| {
            let (handler, part) = (Arc::clone(&handler), Arc::clone(&part));
            let at_work = running.begins();
            async move {
                let _at_work = at_work;
                Ok::<_, Infallible>(handler.handle(request, &part).await)
            }
        });
        if is_http2 {
            let connection = pin!(self.http2.serve_connection(TokioIo::new(stream), service));
            self.keep(connection, activity, ended).await
        } else {
            let stream = TokioIo::new(WatchedStream::new(stream, Arc::clone(activity)));
            let connection = pin!(self.http1.serve_connection(stream, service));
            self.keep(connection, activity, ended).await
        }
    }

    /// Resolves once a connection is not worth keeping.
    async fn over(&self, activity: &ConnectionActivity) -> CloseReason {
        let limits = &self.limits;
        activity
            .over(limits.idle_timeout, limits.header_timeout)
            .await
    }

    /// Serves a connection for as long as it is used, and as the listener lasts.
    async fn keep<C: GracefulConnection<Error = hyper::Error>>(
        &self,
        mut connection: Pin<&mut C>,
        activity: &ConnectionActivity,
        mut ended: watch::Receiver<()>,
    ) -> Result<(), ConnectionError> {
        let header_timeout = self.limits.header_timeout;
        let over = tokio::select! {
            over = connection.as_mut() => return Ok(over?),
            over = self.over(activity) => over,
            _ = ended.changed() => CloseReason::Idle,
        };
        if over == CloseReason::SlowHead {
            return Err(connection_log::HeaderTimeout.into());
        }
        connection.as_mut().graceful_shutdown();
        activity.rests();
        // What is at work is finished. Told to go, a client that is there closes at once.
        tokio::select! {
            over = connection => Ok(over?),
            _ = activity.over(header_timeout, header_timeout) => Ok(()),
        }
    }
}

/// Returns whether a connection in clear begins with HTTP/2's preface (RFC 9113, 3.4). Nothing is taken from it.
async fn begins_http2(stream: &TcpStream) -> std::io::Result<bool> {
    const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    let mut seen = [0; PREFACE.len()];
    let mut before = 0;
    loop {
        let length = stream.peek(&mut seen).await?;
        if length == PREFACE.len() || length == 0 || !PREFACE.starts_with(&seen[..length]) {
            return Ok(seen == PREFACE);
        }
        // Peeking does not wait for more than there is: look again once there may be more.
        if length == before {
            sleep(Duration::from_millis(5)).await;
        }
        before = length;
    }
}

#[cfg(test)]
mod tests;
