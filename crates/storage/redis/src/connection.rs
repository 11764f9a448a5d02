//! A connection to one Redis server that many calls share. Requests are pipelined and never sent twice.
//!
//! The `redis` crate's connection manager and cluster client resend requests after a lost connection, which could make
//! an ambiguous failure look like a definite one. In this module, connecting is a separate step: a request that fails
//! while connecting was certainly not sent, and a request that fails later may have been.
//!
//! Connecting runs in a separate task that callers wait for, so it continues when a caller times out. Otherwise every
//! caller would start over, and a connection to a slow server would never be established.
//!
//! # Cancel safety
//!
//! If a call is dropped, the server may or may not have executed it. If the call had already waited too long, its
//! connection is retired: calls in progress keep using it, and the next call opens a new one.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use redis::aio::MultiplexedConnection;
use redis::{Cmd, Pipeline, Value};
use tokio::sync::watch;

use super::connect::ServerTarget;
use super::error::{CallError, CallErrorKind};

/// How long after a failed connection attempt callers receive the same error instead of trying again.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// A command to send to a server.
pub(super) struct RedisRequest {
    pub command: Cmd,
    /// The replica confirmation to wait for after the command, if any.
    pub wait: Option<ReplicaWait>,
}

/// The arguments of a `WAIT` command: how many replicas must confirm a write, and how long to wait for them.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReplicaWait {
    pub replicas: u32,
    pub timeout: Duration,
}

/// A server's reply to a request.
pub(super) struct RedisReply {
    pub value: Value,
    /// The number of replicas that confirmed the write, or 0 if the request did not wait for replicas.
    pub confirmed: u32,
}

#[derive(Clone)]
pub(super) struct SharedConnection(Arc<ConnectionState>);

struct ConnectionState {
    target: Arc<ServerTarget>,
    open: Mutex<Option<OpenConnection>>,
    connecting: Mutex<ConnectAttempts>,
    made: AtomicU64,
}

/// The state of the connection attempts.
#[derive(Default)]
struct ConnectAttempts {
    /// The attempt in progress, or the most recent attempt.
    attempt: Option<ConnectResult>,
    failed: Option<(Instant, CallError)>,
}

/// Receives the result of a connection attempt when the attempt completes.
type ConnectResult = watch::Receiver<Option<Result<OpenConnection, CallError>>>;

#[derive(Clone)]
struct OpenConnection {
    number: u64,
    connection: MultiplexedConnection,
}

impl SharedConnection {
    pub fn new(target: Arc<ServerTarget>) -> Self {
        Self(Arc::new(ConnectionState {
            target,
            open: Mutex::default(),
            connecting: Mutex::default(),
            made: AtomicU64::default(),
        }))
    }

    /// Returns whether the next call has to connect first.
    pub fn is_closed(&self) -> bool {
        self.lock_connection().is_none()
    }

    /// Starts connecting in the background, unless a connection is already open or being opened.
    pub fn prepare(&self) {
        if self.is_closed() {
            let _ = self.join_connect_attempt();
        }
    }

    /// Sends a request once, without retrying. If `asking` is true, an `ASKING` command precedes it in the same write,
    /// as required for a slot that is being migrated.
    pub async fn call(
        &self,
        request: &RedisRequest,
        asking: bool,
    ) -> Result<RedisReply, CallError> {
        let open_connection = self.connection().await?;
        let mut abandon_guard = AbandonGuard {
            line: self,
            number: open_connection.number,
            since: Instant::now(),
            has_reply: false,
        };
        let reply = request.send(open_connection.connection, asking).await;
        abandon_guard.has_reply = true;
        reply.map_err(|error| {
            let fault = CallError::from_call_error(self.0.target.name(), &error);
            if fault.may_succeed_on_new_connection() {
                self.retire_connection(open_connection.number);
            }
            fault
        })
    }

    async fn connection(&self) -> Result<OpenConnection, CallError> {
        if let Some(open) = self.lock_connection().clone() {
            return Ok(open);
        }
        let mut attempt = self.join_connect_attempt()?;
        let result = attempt.wait_for(Option::is_some).await;
        let result = result.ok().and_then(|result| result.clone());
        // The connecting task ends without a result only when the process is exiting.
        let stopped_error = || {
            Err(CallError::new(
                CallErrorKind::Busy,
                self.0.target.name(),
                "the connection attempt was aborted",
            ))
        };
        result.unwrap_or_else(stopped_error)
    }

    /// Returns the connection attempt in progress, or starts a new one. Within [`RECONNECT_DELAY`] of a failed attempt, returns
    /// that attempt's error instead.
    fn join_connect_attempt(&self) -> Result<ConnectResult, CallError> {
        let mut connect_attempts = self.lock_connect_attempts();
        let in_progress = |attempt: &&ConnectResult| attempt.has_changed().is_ok();
        if let Some(attempt) = connect_attempts.attempt.as_ref().filter(in_progress) {
            return Ok(attempt.clone());
        }
        // An attempt may have succeeded since the caller checked. In that case, use its connection.
        if let Some(open) = self.lock_connection().clone() {
            return Ok(watch::channel(Some(Ok(open))).1);
        }
        match &connect_attempts.failed {
            Some((at, fault)) if at.elapsed() < RECONNECT_DELAY => return Err(fault.clone()),
            _ => {}
        }
        let (sender, receiver) = watch::channel(None);
        connect_attempts.attempt = Some(receiver.clone());
        let line = self.clone();
        // This task always ends, because every step of connecting has a timeout.
        tokio::spawn(async move {
            let result = line.0.target.connect().await;
            let result = result.map(|connection| line.store_connection(connection));
            line.lock_connect_attempts().failed =
                result.as_ref().err().map(|f| (Instant::now(), f.clone()));
            let _ = sender.send(Some(result));
        });
        Ok(receiver)
    }

    fn store_connection(&self, connection: MultiplexedConnection) -> OpenConnection {
        let number = self.0.made.fetch_add(1, Ordering::Relaxed);
        let open = OpenConnection { number, connection };
        *self.lock_connection() = Some(open.clone());
        open
    }

    /// Retires the connection with this number, so that no new call uses it.
    fn retire_connection(&self, number: u64) {
        let mut open = self.lock_connection();
        if open.as_ref().is_some_and(|open| open.number == number) {
            *open = None;
        }
    }

    fn lock_connection(&self) -> MutexGuard<'_, Option<OpenConnection>> {
        self.0.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_connect_attempts(&self) -> MutexGuard<'_, ConnectAttempts> {
        let connecting = self.0.connecting.lock();
        connecting.unwrap_or_else(PoisonError::into_inner)
    }
}

impl RedisRequest {
    async fn send(
        &self,
        mut connection: MultiplexedConnection,
        asking: bool,
    ) -> redis::RedisResult<RedisReply> {
        if !asking && self.wait.is_none() {
            let value = connection.send_packed_command(&self.command).await?;
            let value = value.extract_error()?;
            let confirmed_replicas = 0;
            return Ok(RedisReply {
                value,
                confirmed: confirmed_replicas,
            });
        }
        let pipeline = self.pipeline(asking);
        let replies = connection.send_packed_commands(&pipeline, 0, pipeline.len());
        let mut replies = replies.await?.into_iter().map(Value::extract_error);
        if asking {
            replies.next().transpose()?;
        }
        let value = replies.next().transpose()?.unwrap_or(Value::Nil);
        let confirmed_replicas = match self.wait {
            Some(_) => match replies.next().transpose()? {
                Some(Value::Int(count)) => u32::try_from(count).unwrap_or_default(),
                _ => 0,
            },
            None => 0,
        };
        Ok(RedisReply {
            value,
            confirmed: confirmed_replicas,
        })
    }

    fn pipeline(&self, asking: bool) -> Pipeline {
        let mut pipeline = redis::pipe();
        if asking {
            pipeline.cmd("ASKING");
        }
        pipeline.add_command(self.command.clone());
        if let Some(wait) = self.wait {
            let ms = u64::try_from(wait.timeout.as_millis()).unwrap_or(u64::MAX);
            pipeline.cmd("WAIT").arg(wait.replicas).arg(ms.max(1));
        }
        pipeline
    }
}

/// Retires a connection if a call is dropped after waiting at least half of its timeout for a reply.
struct AbandonGuard<'a> {
    line: &'a SharedConnection,
    number: u64,
    since: Instant,
    has_reply: bool,
}

impl Drop for AbandonGuard<'_> {
    fn drop(&mut self) {
        // A call that was dropped early is no evidence that the connection is broken.
        if !self.has_reply && self.since.elapsed() >= self.line.0.target.timeout() / 2 {
            self.line.retire_connection(self.number);
        }
    }
}
