//! Connects one process to the simulated services. Every call passes through here, so this is where faults occur.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use hookgate_backlog::testing::memory::{StoreChange, StoreLink};
use tokio::time::{Instant, sleep, sleep_until};

use super::trace::{Fact, Trace, event_number, without_tenant};

#[derive(Default)]
pub struct Faults {
    pub is_killed: bool,
    /// Until then, no request leaves the process and no response reaches it.
    pub suspended_until: Option<Instant>,
    /// Until then, calls fail at random, before or after they take effect.
    pub failing_until: Option<Instant>,
    /// The number of writes after which the process is killed, or suspended for this long.
    pub countdown: Option<(u32, Option<Duration>)>,
}

#[derive(Clone, Default)]
pub struct Link {
    pub process: usize,
    pub trace: Trace,
    /// The maximum latency in each direction, in milliseconds.
    pub latency: u64,
    pub faults: Arc<Mutex<Faults>>,
}

impl Link {
    pub fn faults(&self) -> MutexGuard<'_, Faults> {
        self.faults.lock().unwrap()
    }

    pub fn observe(&self, fact: Fact) {
        let is_write = matches!(
            fact,
            Fact::Stored(..) | Fact::Removed(..) | Fact::Arrived { .. } | Fact::Acknowledged(_)
        );
        self.trace.push(self.process, fact);
        if is_write {
            let mut faults = self.faults();
            match faults.countdown.take() {
                Some((0, None)) => faults.is_killed = true,
                Some((0, Some(length))) => faults.suspended_until = Some(Instant::now() + length),
                Some((writes, length)) => faults.countdown = Some((writes - 1, length)),
                None => {}
            }
        }
    }

    /// Carries a request or a response. Never completes if the process has been killed.
    pub async fn transmit(&self) {
        if self.latency > 0 {
            sleep(Duration::from_millis(fastrand::u64(1..=self.latency))).await;
        } else {
            tokio::task::yield_now().await;
        }
        let suspended_until = self.faults().suspended_until;
        if let Some(until) = suspended_until.filter(|until| *until > Instant::now()) {
            sleep_until(until).await;
        }
        if self.faults().is_killed {
            std::future::pending::<()>().await;
        }
    }

    fn should_fail(&self) -> bool {
        self.faults().failing_until > Some(Instant::now()) && fastrand::u8(..6) == 0
    }

    /// Performs an operation of a service. Returns `None` if the request or its response is lost.
    pub async fn call<T>(&self, operation: impl FnOnce() -> T) -> Option<T> {
        self.transmit().await;
        let result = (!self.should_fail()).then(operation);
        self.transmit().await;
        result.filter(|_| !self.should_fail())
    }
}

#[async_trait]
impl StoreLink for Link {
    async fn delay(&self) {
        self.transmit().await;
    }

    fn is_lost(&self) -> bool {
        self.should_fail()
    }

    fn changed(&self, change: StoreChange<'_>) {
        self.observe(match change {
            StoreChange::Stored(id, at) => Fact::Stored(event_number(id), without_tenant(at)),
            StoreChange::Removed(id, at) => Fact::Removed(event_number(id), without_tenant(at)),
            StoreChange::Audited(id) => Fact::Audited(event_number(id)),
            StoreChange::Invalid(problem) => Fact::Invalid(None, problem),
        });
    }
}
