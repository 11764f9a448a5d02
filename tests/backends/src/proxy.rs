//! A proxy that injects faults into individual HTTP/1.1 (AWS SDK) and RESP (Redis) requests.
//!
//! Each connection forwards one request at a time, in order, so a fault such as "cut after the backend applied the
//! request" is exact. A plan, which can be replaced at any time, decides which faults to inject, and every injected
//! fault is recorded. The n-th decision of a random plan depends only on the seed and on n.

pub mod dynamodb;
mod frame;
mod plan;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustix::time::ClockId;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

pub use frame::Protocol;
pub use plan::{Fault, Plan};

/// Simultaneous readings of the system's clocks, so that a test can tell afterwards whether one of them jumped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// Milliseconds since the Unix epoch.
    pub wall_ms: u128,
    /// Milliseconds since boot, including the time for which the machine was suspended.
    pub boot_ms: u128,
    /// Milliseconds since boot, excluding the time for which the machine was suspended.
    pub awake_ms: u128,
}

impl Moment {
    /// Reads all three clocks.
    pub fn now() -> Self {
        let read_clock_ms = |clock| {
            let now = rustix::time::clock_gettime(clock);
            let seconds = now.tv_sec.unsigned_abs();
            let nanos = now.tv_nsec.unsigned_abs();
            u128::from(seconds) * 1000 + u128::from(nanos) / 1_000_000
        };
        Self {
            wall_ms: read_clock_ms(ClockId::Realtime),
            boot_ms: read_clock_ms(ClockId::Boottime),
            awake_ms: read_clock_ms(ClockId::Monotonic),
        }
    }
}

/// A record of one injected fault.
#[derive(Debug, Clone, PartialEq)]
pub struct Fired {
    /// The zero-based index of the request among those that the plan applies to. For a refused connection, this is the
    /// index of the connection.
    pub number: u64,
    /// The name of the Redis command or AWS operation.
    pub operation: String,
    /// The fault that was injected.
    pub fault: Fault,
    /// The time at which the fault was injected.
    pub at: Moment,
}

/// A fault-injecting proxy on a free port. Dropping it closes the listener and all connections.
#[derive(Debug)]
pub struct FaultProxy {
    address: SocketAddr,
    shared: Arc<Shared>,
    accepting: JoinHandle<()>,
}

#[derive(Debug)]
struct Shared {
    protocol: Protocol,
    upstream: SocketAddr,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    plan: Plan,
    fired: Vec<Fired>,
    connections: u64,
    requests: u64,
    replies: u64,
}

impl FaultProxy {
    /// Starts a proxy that forwards requests to `upstream` and injects faults according to `plan`.
    pub async fn start(upstream: SocketAddr, protocol: Protocol, plan: Plan) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let state = State {
            plan,
            ..State::default()
        };
        let shared = Arc::new(Shared {
            protocol,
            upstream,
            state: Mutex::new(state),
        });
        let accepting = tokio::spawn(accept(listener, Arc::clone(&shared)));
        Ok(Self {
            address,
            shared,
            accepting,
        })
    }

    /// Returns the address on which the proxy listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Replaces the fault plan for all subsequent requests.
    pub fn set_plan(&self, plan: Plan) {
        self.shared.state().plan = plan;
    }

    /// Returns the faults that have been injected so far.
    pub fn injected_faults(&self) -> Vec<Fired> {
        self.shared.state().fired.clone()
    }

    /// Returns the number of complete requests received from clients.
    pub fn requests(&self) -> u64 {
        self.shared.state().requests
    }

    /// Returns the number of responses forwarded to clients.
    pub fn replies(&self) -> u64 {
        self.shared.state().replies
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Decides whether to accept a new connection.
    fn accepts_connection(&self) -> bool {
        let mut state = self.state();
        let number = state.connections;
        state.connections += 1;
        let is_refused = state.plan.refuses_connection(number);
        if is_refused {
            state.fired.push(Fired {
                number,
                operation: "connect".to_owned(),
                fault: Fault::Refuse,
                at: Moment::now(),
            });
        }
        !is_refused
    }

    /// Decides which fault to inject into this request.
    fn next_fault(&self, request: &[u8]) -> Fault {
        let operation = self.protocol.operation(request);
        let mut state = self.state();
        state.requests += 1;
        let Some((number, fault)) = state.plan.next(&operation) else {
            return Fault::None;
        };
        if fault != Fault::None {
            state.fired.push(Fired {
                number,
                operation,
                fault: fault.clone(),
                at: Moment::now(),
            });
        }
        fault
    }
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        // Nothing else joins the connection tasks, so remove the finished ones here.
        while connections.try_join_next().is_some() {}
        if shared.accepts_connection() {
            let shared = Arc::clone(&shared);
            connections.spawn(async move {
                let _ = Connection::serve(client, &shared).await;
            });
        }
    }
}

/// A client connection and its corresponding connection to the server.
struct Connection<'a> {
    shared: &'a Shared,
    client: TcpStream,
    from_client: Vec<u8>,
    server: TcpStream,
    from_server: Vec<u8>,
}

/// Whether to keep a connection open after a request.
#[derive(PartialEq, Eq)]
enum Go {
    Continue,
    Close,
}

impl<'a> Connection<'a> {
    async fn serve(client: TcpStream, shared: &'a Shared) -> io::Result<()> {
        let server = TcpStream::connect(shared.upstream).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let mut connection = Self {
            shared,
            client,
            from_client: Vec::new(),
            server,
            from_server: Vec::new(),
        };
        while let Some(request) = connection.request().await? {
            if connection.handle_request(&request).await? == Go::Close {
                break;
            }
        }
        Ok(())
    }

    async fn request(&mut self) -> io::Result<Option<Vec<u8>>> {
        let protocol = self.shared.protocol;
        read(&mut self.client, &mut self.from_client, |bytes, _| {
            protocol.request_length(bytes)
        })
        .await
    }

    async fn handle_request(&mut self, request: &[u8]) -> io::Result<Go> {
        match self.shared.next_fault(request) {
            Fault::None => {}
            Fault::Delay(time) => tokio::time::sleep(time).await,
            Fault::Refuse | Fault::CutBefore => return Ok(Go::Close),
            Fault::CutAfter => {
                self.exchange(request).await?;
                return Ok(Go::Close);
            }
            Fault::Blackhole => {
                let mut discard_buffer = [0; 4096];
                while self.client.read(&mut discard_buffer).await? > 0 {}
                return Ok(Go::Close);
            }
            Fault::Respond(bytes) => {
                self.client.write_all(&bytes).await?;
                return Ok(Go::Continue);
            }
        }
        let Some(reply) = self.exchange(request).await? else {
            return Ok(Go::Close);
        };
        // Count before writing, because a test may read the counter as soon as the client has the response.
        self.shared.state().replies += 1;
        self.client.write_all(&reply).await?;
        Ok(Go::Continue)
    }

    /// Forwards a request and returns the server's complete response, or `None` if the server closed the connection.
    async fn exchange(&mut self, request: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.server.write_all(request).await?;
        let protocol = self.shared.protocol;
        read(&mut self.server, &mut self.from_server, |bytes, is_eof| {
            protocol.reply_length(request, bytes, is_eof)
        })
        .await
    }
}

/// Reads one message. `whole` returns the length of the first message in the buffer once it is complete. Returns `None`
/// if the peer closes the connection before that.
async fn read(
    stream: &mut TcpStream,
    buffer: &mut Vec<u8>,
    whole: impl Fn(&[u8], bool) -> Option<usize>,
) -> io::Result<Option<Vec<u8>>> {
    let mut is_eof = false;
    loop {
        if let Some(length) = whole(buffer, is_eof) {
            let rest = buffer.split_off(length);
            return Ok(Some(std::mem::replace(buffer, rest)));
        }
        if is_eof {
            return Ok(None);
        }
        is_eof = stream.read_buf(buffer).await? == 0;
    }
}
