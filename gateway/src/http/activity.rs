//! What connections are at: requests at work, a head on its way, or nothing. Each may take another time, and where
//! connections run out, the longest idle make room.
//!
//! hyper has one time for a head and for the quiet before it, and none for HTTP/2 clients that answer pings. Load
//! balancers keep quiet connections for a minute and longer; a head takes no such time.

use std::collections::HashMap;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;
use tokio::time::sleep;

/// How many idle connections make room at once, if they are no more than an eighth of all: to look for them costs as
/// much for one as for many.
const ROOM: usize = 32;

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

fn now() -> Duration {
    START.elapsed()
}

/// What one connection is at.
#[derive(Debug, Default)]
pub(super) struct ConnectionActivity {
    /// Its requests at work.
    requests: AtomicUsize,
    /// Whether a head has begun that is no request yet.
    head: AtomicBool,
    /// The bytes that have come since the last head began.
    head_bytes: AtomicUsize,
    /// Since when there is a head, or nothing, in us.
    since: AtomicU64,
    unwanted: Notify,
}

/// Why a connection is not worth keeping.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CloseReason {
    /// Nothing was asked for as long as that may be, or others need its place.
    Idle,
    /// A head takes too long.
    SlowHead,
}

/// One request at work.
pub(super) struct InFlightRequest(Arc<ConnectionActivity>);

impl ConnectionActivity {
    /// Begins a request. What came of its head until now was in time.
    pub fn begins(self: &Arc<Self>) -> InFlightRequest {
        self.requests.fetch_add(1, Ordering::AcqRel);
        self.head.store(false, Ordering::Release);
        InFlightRequest(Arc::clone(self))
    }

    /// Counts the quiet from now on.
    pub fn rests(&self) {
        let now = u64::try_from(now().as_micros()).unwrap_or(u64::MAX);
        self.since.store(now, Ordering::Release);
    }

    /// Returns how long it has been idle; `None` where it is not.
    fn idle(&self) -> Option<Duration> {
        let is_idle =
            self.requests.load(Ordering::Acquire) == 0 && !self.head.load(Ordering::Acquire);
        is_idle.then(|| self.unchanged())
    }

    fn unchanged(&self) -> Duration {
        now().saturating_sub(Duration::from_micros(self.since.load(Ordering::Acquire)))
    }

    /// Resolves once the connection has been idle for so long, or others need its place; or once a head has taken longer
    /// than it may. Looks now and then, so that a request costs nothing for it.
    pub async fn over(&self, idle: Duration, head: Duration) -> CloseReason {
        let looks = async {
            loop {
                let left = if self.requests.load(Ordering::Acquire) > 0 {
                    head
                } else {
                    let is_head = self.head.load(Ordering::Acquire);
                    let (most, over) = if is_head {
                        (head, CloseReason::SlowHead)
                    } else {
                        (idle, CloseReason::Idle)
                    };
                    match most.checked_sub(self.unchanged()) {
                        None | Some(Duration::ZERO) => return over,
                        Some(left) => left,
                    }
                };
                // A head may begin right after this look.
                sleep(left.min(head)).await;
            }
        };
        tokio::select! {
            over = looks => over,
            () = self.unwanted.notified() => CloseReason::Idle,
        }
    }

    /// Returns how many bytes have come of a head that became no request.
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
            self.rests();
            self.head.store(true, Ordering::Release);
        }
    }
}

impl Drop for InFlightRequest {
    fn drop(&mut self) {
        self.0.rests();
        self.0.requests.fetch_sub(1, Ordering::AcqRel);
    }
}

/// The connections of a listener.
#[derive(Debug, Default)]
pub(super) struct ConnectionRegistry {
    open: Mutex<HashMap<u64, Arc<ConnectionActivity>>>,
    next: AtomicU64,
}

/// One of them.
pub(super) struct RegisteredConnection {
    pub activity: Arc<ConnectionActivity>,
    all: Arc<ConnectionRegistry>,
    number: u64,
}

impl ConnectionRegistry {
    fn all(&self) -> MutexGuard<'_, HashMap<u64, Arc<ConnectionActivity>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn open(self: &Arc<Self>) -> RegisteredConnection {
        let activity = Arc::<ConnectionActivity>::default();
        activity.rests();
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.all().insert(number, Arc::clone(&activity));
        RegisteredConnection {
            activity,
            all: Arc::clone(self),
            number,
        }
    }

    /// Has the longest idle connections closed, if any is idle.
    pub fn make_room(&self) {
        let all = self.all();
        let idle = all.values().filter_map(|open| Some((open.idle()?, open)));
        let mut idle: Vec<_> = idle.collect();
        let enough = (idle.len() / 8).clamp(1, ROOM).min(idle.len());
        if enough > 0 {
            idle.select_nth_unstable_by(enough - 1, |(a, _), (b, _)| b.cmp(a));
        }
        for (_, longest) in &idle[..enough] {
            longest.unwanted.notify_one();
        }
    }
}

impl Drop for RegisteredConnection {
    fn drop(&mut self) {
        self.all.all().remove(&self.number);
    }
}

/// A stream of HTTP/1.1 that tells when bytes come that are no request yet.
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
        let before = into.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, into);
        if into.filled().len() > before {
            self.activity.read(into.filled().len() - before);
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
