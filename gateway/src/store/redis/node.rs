//! A server: the connection that all calls share, and those on which a settlement waits for replicas.
//!
//! WAIT holds up whatever comes after it on its connection, and counts the writes of its own connection only.
//! So what waits is written and waits on a few connections apart from the others. While replicas are missing most
//! settlements do not wait: those few would be too few for all.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::time::Instant;

use hookgate_net::circuit_breaker::CircuitBreaker;

use super::connect::ServerTarget;
use super::connection::{RedisReply, RedisRequest, ReplicaWait, SharedConnection};
use super::error::CallError;

/// Settlements that may wait for replicas at once, per server.
pub(super) const WAITING_LINES: usize = 8;

pub(super) struct Node {
    target: Arc<ServerTarget>,
    line: SharedConnection,
    waiting: Vec<SharedConnection>,
    turn: AtomicUsize,
    /// Whether settlements wait for replicas.
    waits: bool,
    /// The replicas, where too few confirmed.
    replicas: CircuitBreaker<Duration>,
    since: Instant,
}

impl Node {
    /// Connects when it is first asked. `waiting` reaches the same server with more patience.
    pub fn new(target: ServerTarget, waiting: ServerTarget) -> Self {
        let (target, waiting) = (Arc::new(target), Arc::new(waiting));
        let waits = waiting.patience() > target.patience();
        let lines = (0..WAITING_LINES).map(|_| SharedConnection::new(Arc::clone(&waiting)));
        Self {
            line: SharedConnection::new(Arc::clone(&target)),
            waiting: lines.collect(),
            turn: AtomicUsize::default(),
            waits,
            replicas: CircuitBreaker::new(1, Duration::from_secs(1)),
            since: Instant::now(),
            target,
        }
    }

    pub fn name(&self) -> &str {
        self.target.name()
    }

    pub async fn call(
        &self,
        request: &RedisRequest,
        asking: bool,
    ) -> Result<RedisReply, CallError> {
        // Where settlements wait for replicas, their connections are made with the first: after an outage the server
        // is looked for once, and not again when the first event has to be settled.
        if self.waits && self.line.is_closed() {
            self.waiting.iter().for_each(SharedConnection::prepare);
        }
        match request.wait {
            None => self.line.call(request, asking).await,
            Some(_) if self.replicas.should_skip(self.since.elapsed()) => {
                let command = request.command.clone();
                let unheard = RedisRequest {
                    command,
                    wait: None,
                };
                self.line.call(&unheard, asking).await
            }
            Some(wait) => self.wait(request, wait, asking).await,
        }
    }

    /// Asks, and waits until replicas have heard of it.
    async fn wait(
        &self,
        request: &RedisRequest,
        wait: ReplicaWait,
        asking: bool,
    ) -> Result<RedisReply, CallError> {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let reply = self.waiting[turn % WAITING_LINES]
            .call(request, asking)
            .await?;
        if reply.confirmed < wait.replicas {
            self.replicas.trip(self.since.elapsed());
        } else {
            self.replicas.record_success();
        }
        Ok(reply)
    }
}
