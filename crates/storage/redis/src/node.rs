//! The connections to one Redis server: one that all calls share, and a small pool for settlements that wait for
//! replicas.
//!
//! `WAIT` blocks all later commands on its connection, and covers only writes that were made on that connection. A
//! settlement that waits for replicas therefore sends both its write and its `WAIT` on a pooled connection. While
//! replicas are missing, most settlements skip the wait, because the pool is too small for all of them to wait until
//! they time out.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use hookgate_net::circuit_breaker::CircuitBreaker;

use super::connect::ServerTarget;
use super::connection::{RedisReply, RedisRequest, ReplicaWait, SharedConnection};
use super::error::CallError;

/// The number of connections per server on which settlements can wait for replicas concurrently.
pub(super) const REPLICA_WAIT_CONNECTIONS: usize = 8;

pub(super) struct Node {
    target: Arc<ServerTarget>,
    line: SharedConnection,
    waiting: Vec<SharedConnection>,
    turn: AtomicUsize,
    /// Whether settlements wait for replicas.
    waits: bool,
    /// A circuit breaker that opens when too few replicas confirm a settlement. While it is open, settlements skip the
    /// wait.
    replicas: CircuitBreaker<Duration>,
    since: Instant,
}

impl Node {
    /// Creates a node that connects on first use. `waiting` is the same server as `target`, with a timeout that also
    /// allows for waiting for replicas.
    pub fn new(target: ServerTarget, waiting: ServerTarget) -> Self {
        let target = Arc::new(target);
        let wait_target = Arc::new(waiting);
        let waits_for_replicas = wait_target.timeout() > target.timeout();
        let lines =
            (0..REPLICA_WAIT_CONNECTIONS).map(|_| SharedConnection::new(Arc::clone(&wait_target)));
        Self {
            line: SharedConnection::new(Arc::clone(&target)),
            waiting: lines.collect(),
            turn: AtomicUsize::default(),
            waits: waits_for_replicas,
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
        // Open the connections for replica waits together with the main connection. After an outage, this locates the
        // server once, instead of again when the first event is settled.
        if self.waits && self.line.is_closed() {
            self.waiting.iter().for_each(SharedConnection::prepare);
        }
        match request.wait {
            None => self.line.call(request, asking).await,
            Some(_) if self.replicas.should_skip(self.since.elapsed()) => {
                let command = request.command.clone();
                let request_without_wait = RedisRequest {
                    command,
                    wait: None,
                };
                self.line.call(&request_without_wait, asking).await
            }
            Some(wait) => self.call_and_wait_for_replicas(request, wait, asking).await,
        }
    }

    /// Sends a request on a pooled connection and waits for replicas to confirm it.
    async fn call_and_wait_for_replicas(
        &self,
        request: &RedisRequest,
        wait: ReplicaWait,
        asking: bool,
    ) -> Result<RedisReply, CallError> {
        let round_robin_index = self.turn.fetch_add(1, Ordering::Relaxed);
        let reply = self.waiting[round_robin_index % REPLICA_WAIT_CONNECTIONS]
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
