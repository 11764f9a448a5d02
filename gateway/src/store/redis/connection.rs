//! One connection to one server, which many calls share: requests are pipelined, and none is ever sent twice.
//!
//! The library's own connection manager and cluster client resend after a lost connection, which would turn
//! "nobody knows" into "refused". Here connecting is a step of its own, so that what fails in it is certain
//! not to have been sent, and what fails after it is not. It goes on in a task of its own that callers wait for: one
//! that gives up does not have the next begin anew, or a server that is slow to reach would never be reached.
//!
//! *Cancel safety*: a call that is dropped was perhaps done. A connection that kept a caller waiting for too
//! long is left to those who still wait on it; the next call makes a new one.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use redis::aio::MultiplexedConnection;
use redis::{Cmd, Pipeline, Value};
use tokio::sync::watch;

use super::connect::ServerTarget;
use super::error::{CallError, CallErrorKind};

/// How long a failed attempt to connect stands for those who ask next.
const PAUSE: Duration = Duration::from_millis(100);

/// What is asked of a server.
pub(super) struct RedisRequest {
    pub command: Cmd,
    /// What has to hear of it before it counts, if anything.
    pub wait: Option<ReplicaWait>,
}

/// Replicas that have to confirm.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReplicaWait {
    pub replicas: u32,
    pub timeout: Duration,
}

/// What it answers.
pub(super) struct RedisReply {
    pub value: Value,
    /// How many replicas confirmed; 0 where none was waited for.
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

/// What is known of the attempts to connect.
#[derive(Default)]
struct ConnectAttempts {
    /// The one on its way, or the last one.
    attempt: Option<ConnectResult>,
    failed: Option<(Instant, CallError)>,
}

/// What comes of an attempt, once it is there.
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
        self.open().is_none()
    }

    /// Begins to connect, unless there is a connection or an attempt already.
    pub fn prepare(&self) {
        if self.is_closed() {
            let _ = self.attempt();
        }
    }

    /// Asks once. `asking` goes before it in the same write where a slot is on the move.
    pub async fn call(
        &self,
        request: &RedisRequest,
        asking: bool,
    ) -> Result<RedisReply, CallError> {
        let open = self.connection().await?;
        let mut watch = AbandonGuard {
            line: self,
            number: open.number,
            since: Instant::now(),
            answered: false,
        };
        let reply = request.send(open.connection, asking).await;
        watch.answered = true;
        reply.map_err(|error| {
            let fault = CallError::of_call(self.0.target.name(), &error);
            if fault.is_of_connection() {
                self.leave(open.number);
            }
            fault
        })
    }

    async fn connection(&self) -> Result<OpenConnection, CallError> {
        if let Some(open) = self.open().clone() {
            return Ok(open);
        }
        let mut attempt = self.attempt()?;
        let made = attempt.wait_for(Option::is_some).await;
        let made = made.ok().and_then(|made| made.clone());
        // Its task ends without a word only with the process.
        let ended = || {
            Err(CallError::new(
                CallErrorKind::Busy,
                self.0.target.name(),
                "connecting ended",
            ))
        };
        made.unwrap_or_else(ended)
    }

    /// Returns the attempt on its way, or a new one; the last failure as long as that stands.
    fn attempt(&self) -> Result<ConnectResult, CallError> {
        let mut connecting = self.connecting();
        let is_under_way = |attempt: &&ConnectResult| attempt.has_changed().is_ok();
        if let Some(attempt) = connecting.attempt.as_ref().filter(is_under_way) {
            return Ok(attempt.clone());
        }
        // What ended well meanwhile is no attempt any more, and its connection is there.
        if let Some(open) = self.open().clone() {
            return Ok(watch::channel(Some(Ok(open))).1);
        }
        match &connecting.failed {
            Some((at, fault)) if at.elapsed() < PAUSE => return Err(fault.clone()),
            _ => {}
        }
        let (tell, told) = watch::channel(None);
        connecting.attempt = Some(told.clone());
        let line = self.clone();
        // Bounded: every step of it is.
        tokio::spawn(async move {
            let made = line.0.target.connect().await;
            let made = made.map(|connection| line.opened(connection));
            line.connecting().failed = made.as_ref().err().map(|f| (Instant::now(), f.clone()));
            let _ = tell.send(Some(made));
        });
        Ok(told)
    }

    fn opened(&self, connection: MultiplexedConnection) -> OpenConnection {
        let number = self.0.made.fetch_add(1, Ordering::Relaxed);
        let open = OpenConnection { number, connection };
        *self.open() = Some(open.clone());
        open
    }

    /// No call begins on that connection any more.
    fn leave(&self, number: u64) {
        let mut open = self.open();
        if open.as_ref().is_some_and(|open| open.number == number) {
            *open = None;
        }
    }

    fn open(&self) -> MutexGuard<'_, Option<OpenConnection>> {
        self.0.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn connecting(&self) -> MutexGuard<'_, ConnectAttempts> {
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
            let (value, confirmed) = (value.extract_error()?, 0);
            return Ok(RedisReply { value, confirmed });
        }
        let pipeline = self.pipeline(asking);
        let replies = connection.send_packed_commands(&pipeline, 0, pipeline.len());
        let mut replies = replies.await?.into_iter().map(Value::extract_error);
        if asking {
            replies.next().transpose()?;
        }
        let value = replies.next().transpose()?.unwrap_or(Value::Nil);
        let confirmed = match self.wait {
            Some(_) => match replies.next().transpose()? {
                Some(Value::Int(count)) => u32::try_from(count).unwrap_or_default(),
                _ => 0,
            },
            None => 0,
        };
        Ok(RedisReply { value, confirmed })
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

/// Leaves a connection whose caller gave up before the answer came.
struct AbandonGuard<'a> {
    line: &'a SharedConnection,
    number: u64,
    since: Instant,
    answered: bool,
}

impl Drop for AbandonGuard<'_> {
    fn drop(&mut self) {
        // A caller that left early says nothing about the connection.
        if !self.answered && self.since.elapsed() >= self.line.0.target.patience() / 2 {
            self.line.leave(self.number);
        }
    }
}
