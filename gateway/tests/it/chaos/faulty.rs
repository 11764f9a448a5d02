//! Simulates an unreliable network between one gateway instance and the in-memory claim store and queue.
//!
//! A request that is in transit still arrives if its sender has stopped waiting or was killed. The transit time of a
//! send is limited by the enqueue timeout, as `TCP_USER_TIMEOUT` limits it in production. A killed instance never
//! resumes.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hookgate_interfaces::queue::{Browse, EventQueue, QueueError, SendResult};
use hookgate_interfaces::store::memory::MemoryStore;
use hookgate_interfaces::store::{
    ClaimRequest, ClaimResult, ClaimStore, ClaimToken, Release, ReopenRequest, Replication,
    Settlement, StoreError,
};
use hookgate_interfaces::{Backend, MemoryPair};
use hookgate_message::Message;
use hookgate_process::clock::{Deadline, SharedClock};
use tokio::sync::watch;
use tokio::time::sleep;

use super::world::{CALL_TIMEOUT, Dice};

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    Stopped,
    Dead,
}

/// The run state of a simulated instance: running, suspended or killed.
pub struct Life(watch::Sender<State>);

impl Life {
    pub fn new() -> Arc<Self> {
        Arc::new(Self(watch::channel(State::Running).0))
    }

    pub fn is_killed(&self) -> bool {
        *self.0.borrow() == State::Dead
    }

    /// Kills the instance, like `kill -9`.
    pub fn kill(&self) {
        self.0.send_replace(State::Dead);
    }

    /// Suspends the instance for `time`, like SIGSTOP followed by SIGCONT.
    pub fn stop_for(self: &Arc<Self>, time: Duration) {
        self.transition(State::Running, State::Stopped);
        let liveness = Arc::clone(self);
        tokio::spawn(async move {
            sleep(time).await;
            liveness.transition(State::Stopped, State::Running);
        });
    }

    fn transition(&self, from: State, to: State) {
        self.0.send_if_modified(|state| {
            let should_change = *state == from;
            if should_change {
                *state = to;
            }
            should_change
        });
    }

    pub async fn until_killed(&self) {
        let _ = self
            .0
            .subscribe()
            .wait_for(|state| *state == State::Dead)
            .await;
    }

    /// Waits until the instance is running. Never returns if the instance was killed.
    async fn until_running(&self) {
        let mut state = self.0.subscribe();
        if state
            .wait_for(|state| *state == State::Running)
            .await
            .is_err()
        {
            pending::<()>().await;
        }
    }
}

/// The simulated outcome of a backend call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Success,
    Rejected,
    Busy,
    LostBefore,
    LostAfter,
    Hangs,
}

/// The outcome, delays and process faults that were chosen for one backend call.
pub struct Course {
    pub outcome: Fate,
    pub request_delay: Duration,
    pub response_delay: Duration,
    /// The instance is killed before it sends the request.
    pub dies_before: bool,
    /// The instance is suspended for this long just before it signs the request.
    pub stops: Option<Duration>,
    /// The instance is killed while the request is in transit.
    pub killed_in_transit: bool,
}

enum Failure {
    Rejected,
    Busy,
    Ambiguous,
    LeaseEnded,
}

impl From<Failure> for StoreError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Rejected => Self::Refused("chaos".into()),
            Failure::Busy => Self::Busy("chaos".into()),
            _ => Self::Ambiguous("chaos".into()),
        }
    }
}

impl From<Failure> for QueueError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Rejected => Self::Refused("chaos".into()),
            Failure::Busy => Self::Busy("chaos".into()),
            Failure::Ambiguous => Self::Ambiguous("chaos".into()),
            Failure::LeaseEnded => Self::LeaseEnded,
        }
    }
}

/// One instance's unreliable connection to the shared claim store and queue.
pub struct Faulty {
    pub pair: Arc<MemoryPair>,
    /// The shared claim store, which checks expiry with either its own clock or this instance's clock.
    pub store: Arc<MemoryStore>,
    pub liveness: Arc<Life>,
    pub dice: Arc<Dice>,
    pub clock: SharedClock,
    pub calls: Arc<AtomicU64>,
}

impl Faulty {
    async fn call<T: Send + 'static>(
        &self,
        longest: Duration,
        lease: Option<&Deadline>,
        applied: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Failure> {
        self.liveness.until_running().await;
        let call_plan = self.dice.plan_call(longest);
        if call_plan.dies_before {
            self.liveness.kill();
        }
        if let Some(time) = call_plan.stops {
            self.liveness.stop_for(time);
        }
        match call_plan.outcome {
            Fate::Rejected => {
                self.liveness.until_running().await;
                return Err(Failure::Rejected);
            }
            Fate::Busy => {
                self.liveness.until_running().await;
                return Err(Failure::Busy);
            }
            Fate::Hangs => pending().await,
            Fate::LostBefore => {
                sleep(call_plan.request_delay).await;
                self.liveness.until_running().await;
                return Err(Failure::Ambiguous);
            }
            Fate::Success | Fate::LostAfter => {}
        }
        let liveness = Arc::clone(&self.liveness);
        let lease = lease.cloned();
        let request_delay = call_plan.request_delay;
        let in_transit = tokio::spawn(async move {
            // A suspended process resumes here before it notices that its timeout has passed.
            liveness.until_running().await;
            // This is the point where the request is signed and immediately sent, so the lease is checked here.
            if lease.is_some_and(|lease| !lease.is_running()) {
                return Err(Failure::LeaseEnded);
            }
            if !request_delay.is_zero() {
                sleep(request_delay).await;
            }
            Ok(applied.await)
        });
        if call_plan.killed_in_transit {
            self.liveness.kill();
        }
        let result = in_transit.await.map_err(|_| Failure::Ambiguous)??;
        if !call_plan.response_delay.is_zero() {
            sleep(call_plan.response_delay).await;
        }
        self.liveness.until_running().await;
        match call_plan.outcome {
            Fate::LostAfter => Err(Failure::Ambiguous),
            _ => Ok(result),
        }
    }

    fn count(&self) {
        self.calls.fetch_add(1, Ordering::SeqCst);
    }
}

/// The maximum transit time of a request to the claim store. It exceeds the caller's timeout.
const MAX_STORE_TRANSIT: Duration = CALL_TIMEOUT.saturating_mul(3);

// These methods are not `async fn`, because a call must be counted when it is made, even if its future is never polled.
#[allow(
    clippy::manual_async_fn,
    reason = "calls are counted when they are made"
)]
impl ClaimStore for Faulty {
    fn claim(
        &self,
        request: &ClaimRequest,
    ) -> impl Future<Output = Result<ClaimResult, StoreError>> + Send {
        self.count();
        let store = Arc::clone(&self.store);
        let request = request.clone();
        async move {
            let claim = async move { store.claim(&request).await };
            self.call(MAX_STORE_TRANSIT, None, claim).await?
        }
    }

    fn settle(
        &self,
        settlement: &Settlement,
    ) -> impl Future<Output = Result<Replication, StoreError>> + Send {
        self.count();
        let store = Arc::clone(&self.store);
        let settlement = settlement.clone();
        async move {
            let settle = async move { store.settle(&settlement).await };
            self.call(MAX_STORE_TRANSIT, None, settle).await?
        }
    }

    fn release(
        &self,
        key: &str,
        token: ClaimToken,
        mode: Release,
    ) -> impl Future<Output = Result<(), StoreError>> + Send {
        self.count();
        let store = Arc::clone(&self.store);
        let key = key.to_owned();
        async move {
            let release = async move { store.release(&key, token, mode).await };
            self.call(MAX_STORE_TRANSIT, None, release).await?
        }
    }

    fn forget(
        &self,
        key: &str,
        request: &ReopenRequest,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send {
        self.count();
        let store = Arc::clone(&self.store);
        let key = key.to_owned();
        let request = request.clone();
        async move {
            let forget = async move { store.forget(&key, &request).await };
            self.call(MAX_STORE_TRANSIT, None, forget).await?
        }
    }

    async fn get_claim(
        &self,
        key: &str,
    ) -> Result<Option<hookgate_interfaces::store::Claim>, StoreError> {
        self.store.get_claim(key).await
    }
}

#[allow(
    clippy::manual_async_fn,
    reason = "calls are counted when they are made"
)]
impl EventQueue for Faulty {
    fn send(
        &self,
        message: &Message,
        lease: &Deadline,
    ) -> impl Future<Output = Result<SendResult, QueueError>> + Send {
        self.count();
        let pair = Arc::clone(&self.pair);
        let message = message.clone();
        let lease = lease.clone();
        // A real queue does not know about leases. A request that was signed in time may arrive after the lease has
        // expired.
        let long_lease = Deadline::start(&self.clock, Duration::from_secs(3600));
        async move {
            let send = async move { pair.queue.send(&message, &long_lease).await };
            self.call(CALL_TIMEOUT, Some(&lease), send).await?
        }
    }

    fn name(&self) -> &'static str {
        "memory"
    }
}

impl Backend for Faulty {
    type Store = Self;
    type Queue = Self;
    type Atomic = Infallible;

    fn store(&self) -> &Self {
        self
    }

    fn queue(&self) -> &Self {
        self
    }

    fn browse(&self) -> Option<&dyn Browse> {
        Some(&self.pair.queue)
    }
}
