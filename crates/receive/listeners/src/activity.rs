//! Tracks the state of each connection: handling requests, receiving a request head, or idle. The last two states have
//! separate timeouts. At the connection limit, the connections that have been idle longest are closed.
//!
//! hyper's own timeouts are not sufficient. It uses one timeout for both a request head and the idle time before it,
//! and never closes an idle HTTP/2 connection that responds to pings. Load balancers keep idle connections for a minute
//! or more, which is far too long to wait for a request head.

use std::collections::HashMap;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;
use tokio::time::sleep;

/// The maximum number of idle connections to close in one batch. A batch is also limited to an eighth of the idle
/// connections. Batching helps because finding one connection costs as much as finding many.
const EVICTION_BATCH: usize = 32;

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

fn now() -> Duration {
    START.elapsed()
}

/// The current state of one connection.
#[derive(Debug, Default)]
pub(super) struct ConnectionActivity {
    /// The number of requests in flight.
    requests: AtomicUsize,
    /// Whether part of a request head has arrived.
    head: AtomicBool,
    /// The number of bytes received since the start of the last request head.
    head_bytes: AtomicUsize,
    /// When the connection became idle or started to receive a request head, in microseconds since `START`.
    since: AtomicU64,
    unwanted: Notify,
}

/// The reason for closing a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CloseReason {
    /// The idle timeout expired, or the listener needs capacity for a new connection.
    Idle,
    /// A request head did not arrive within the header timeout.
    SlowHead,
}

/// A guard that counts one request as in flight until it is dropped.
pub(super) struct InFlightRequest(Arc<ConnectionActivity>);

/// A response extension that keeps the request in flight until every clone is dropped. Without it, the idle timeout
/// starts as soon as the response head is ready, and would cut off a long body.
#[derive(Clone, Default)]
pub(super) struct StreamedResponse(Arc<OnceLock<InFlightRequest>>);

impl StreamedResponse {
    pub fn attach_request(&self, request: InFlightRequest) {
        let _ = self.0.set(request);
    }
}

impl ConnectionActivity {
    /// Records the start of a request, which also stops the header timeout.
    pub fn begin_request(self: &Arc<Self>) -> InFlightRequest {
        self.requests.fetch_add(1, Ordering::AcqRel);
        self.head.store(false, Ordering::Release);
        InFlightRequest(Arc::clone(self))
    }

    /// Restarts the timer that the idle and header timeouts are measured by.
    pub fn reset_idle_timer(&self) {
        let now = u64::try_from(now().as_micros()).unwrap_or(u64::MAX);
        self.since.store(now, Ordering::Release);
    }

    /// Returns how long the connection has been idle, or `None` if it is not idle.
    fn idle_time(&self) -> Option<Duration> {
        let is_idle =
            self.requests.load(Ordering::Acquire) == 0 && !self.head.load(Ordering::Acquire);
        is_idle.then(|| self.time_since_change())
    }

    fn time_since_change(&self) -> Duration {
        now().saturating_sub(Duration::from_micros(self.since.load(Ordering::Acquire)))
    }

    /// Resolves when the connection has been idle for `idle`, when a request head has taken longer than `head`, or when
    /// the listener evicts the connection. The state is polled periodically, so that requests need not reset a timer.
    pub async fn wait_for_close(&self, idle: Duration, head: Duration) -> CloseReason {
        let timeout_checks = async {
            loop {
                let time_left = if self.requests.load(Ordering::Acquire) > 0 {
                    head
                } else {
                    let is_head = self.head.load(Ordering::Acquire);
                    let (timeout, reason) = if is_head {
                        (head, CloseReason::SlowHead)
                    } else {
                        (idle, CloseReason::Idle)
                    };
                    match timeout.checked_sub(self.time_since_change()) {
                        None | Some(Duration::ZERO) => return reason,
                        Some(left) => left,
                    }
                };
                // Sleep no longer than the header timeout, because a request head may start right after this check.
                sleep(time_left.min(head)).await;
            }
        };
        tokio::select! {
            reason = timeout_checks => reason,
            () = self.unwanted.notified() => CloseReason::Idle,
        }
    }

    /// Returns how many bytes of an incomplete request head have arrived.
    pub fn head_bytes(&self) -> usize {
        self.head_bytes.load(Ordering::Relaxed)
    }

    fn read(&self, bytes: usize) {
        if self.requests.load(Ordering::Acquire) > 0 {
            return;
        }
        if self.head.load(Ordering::Acquire) {
            self.head_bytes.fetch_add(bytes, Ordering::Relaxed);
        } else {
            self.head_bytes.store(bytes, Ordering::Relaxed);
            self.reset_idle_timer();
            self.head.store(true, Ordering::Release);
        }
    }
}

impl Drop for InFlightRequest {
    fn drop(&mut self) {
        self.0.reset_idle_timer();
        self.0.requests.fetch_sub(1, Ordering::AcqRel);
    }
}

/// The open connections of a listener.
#[derive(Debug, Default)]
pub(super) struct ConnectionRegistry {
    open: Mutex<HashMap<u64, Arc<ConnectionActivity>>>,
    next: AtomicU64,
}

/// A connection's entry in the registry. Dropping it removes the entry.
pub(super) struct RegisteredConnection {
    pub activity: Arc<ConnectionActivity>,
    registry: Arc<ConnectionRegistry>,
    number: u64,
}

impl ConnectionRegistry {
    fn lock_connections(&self) -> MutexGuard<'_, HashMap<u64, Arc<ConnectionActivity>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn open(self: &Arc<Self>) -> RegisteredConnection {
        let activity = Arc::<ConnectionActivity>::default();
        activity.reset_idle_timer();
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.lock_connections()
            .insert(number, Arc::clone(&activity));
        RegisteredConnection {
            activity,
            registry: Arc::clone(self),
            number,
        }
    }

    /// Signals the connections that have been idle longest to close. Does nothing if no connection is idle.
    pub fn evict_idle_connections(&self) {
        let connections = self.lock_connections();
        let idle_connections = connections
            .values()
            .filter_map(|open| Some((open.idle_time()?, open)));
        let mut idle_connections: Vec<_> = idle_connections.collect();
        let eviction_count = (idle_connections.len() / 8)
            .clamp(1, EVICTION_BATCH)
            .min(idle_connections.len());
        if eviction_count > 0 {
            idle_connections.select_nth_unstable_by(eviction_count - 1, |(a, _), (b, _)| b.cmp(a));
        }
        for (_, longest) in &idle_connections[..eviction_count] {
            longest.unwanted.notify_one();
        }
    }
}

impl Drop for RegisteredConnection {
    fn drop(&mut self) {
        self.registry.lock_connections().remove(&self.number);
    }
}

/// Wraps an HTTP/1.1 stream to detect when the bytes of a new request head start to arrive.
pub(super) struct WatchedStream<S> {
    stream: S,
    activity: Arc<ConnectionActivity>,
}

impl<S> WatchedStream<S> {
    pub fn new(stream: S, activity: Arc<ConnectionActivity>) -> Self {
        Self { stream, activity }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WatchedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let filled_before = into.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, into);
        if into.filled().len() > filled_before {
            self.activity.read(into.filled().len() - filled_before);
        }
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WatchedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
