//! The fixtures for the contract tests: the in-memory backend, the embedded backend in a temporary directory, and real
//! servers, which use real time.

use std::sync::Arc;
use std::time::Duration;

use hookgate_embedded::Embedded;
use hookgate_interfaces::MemoryPair;
use hookgate_interfaces::queue::Browse;
use hookgate_interfaces::queue::memory::MemoryQueue;
use hookgate_interfaces::store::memory::MemoryStore;
use hookgate_message::Message;
use hookgate_process::clock::{Clock as _, ManualClock, SharedClock};

use super::{DEDUP_WINDOW, QueueBench, StoreBench, Time};
pub use crate::aws::bench::{dynamodb, sqs, store_and_queue as aws};
pub use crate::postgres::queue::bench::{direct as postgres_queue, pooled as pgbouncer_queue};
pub use crate::postgres::{direct as postgres, pooled as pgbouncer};

pub async fn redis() -> impl StoreBench {
    crate::redis::bench::redis()
}

pub async fn redis_cluster() -> impl StoreBench {
    crate::redis::bench::redis_cluster()
}

const START_TIME_MS: u64 = 1_700_000_000_000;

/// A backend with a manual clock, such as the in-memory reference implementation.
pub struct Bench<B> {
    clock: Arc<ManualClock>,
    pub backend: B,
    _directory: Option<tempfile::TempDir>,
}

pub async fn memory() -> Bench<MemoryPair> {
    let clock = ManualClock::at(START_TIME_MS);
    let shared: SharedClock = Arc::<ManualClock>::clone(&clock);
    Bench {
        backend: MemoryPair::new(&shared, DEDUP_WINDOW),
        clock,
        _directory: None,
    }
}

pub async fn embedded() -> Bench<Embedded> {
    let clock = ManualClock::at(START_TIME_MS);
    let directory = tempfile::tempdir().unwrap();
    let shared: SharedClock = Arc::<ManualClock>::clone(&clock);
    Bench {
        backend: Embedded::open(directory.path(), shared, DEDUP_WINDOW).unwrap(),
        clock,
        _directory: Some(directory),
    }
}

impl<B> Time for Bench<B> {
    fn clock(&self) -> SharedClock {
        Arc::<ManualClock>::clone(&self.clock)
    }

    async fn advance_time(&self, time: Duration) {
        self.clock.advance(time);
    }

    fn now(&self) -> u64 {
        self.clock.wall_ms()
    }
}

impl StoreBench for Bench<MemoryPair> {
    type Store = MemoryStore;

    fn store(&self) -> &MemoryStore {
        &self.backend.store
    }
}

impl QueueBench for Bench<MemoryPair> {
    type Queue = MemoryQueue;

    fn queue(&self) -> &MemoryQueue {
        &self.backend.queue
    }

    async fn queued_messages(&self, groups: &[&str]) -> Vec<Message> {
        messages_in_groups(&self.backend.queue, groups)
    }
}

impl StoreBench for Bench<Embedded> {
    type Store = Embedded;

    fn store(&self) -> &Embedded {
        &self.backend
    }
}

impl QueueBench for Bench<Embedded> {
    type Queue = Embedded;

    fn queue(&self) -> &Embedded {
        &self.backend
    }

    async fn queued_messages(&self, groups: &[&str]) -> Vec<Message> {
        messages_in_groups(&self.backend, groups)
    }
}

fn messages_in_groups(queue: &impl Browse, groups: &[&str]) -> Vec<Message> {
    let queued = queue.list(0, usize::MAX).unwrap();
    let messages = queued.into_iter().map(|queued| queued.message);
    messages
        .filter(|message| groups.contains(&message.group_id.as_str()))
        .collect()
}
