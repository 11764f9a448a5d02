//! An unreliable backend for the tests of the behavior that a source's policy controls.

mod backpressure;
mod redelivery;
mod responses;
mod spill;
mod store_outage;

use std::sync::atomic::AtomicBool;

use hookgate_interfaces::queue::QueueDepth;
use hookgate_interfaces::store::StoreError;

use super::*;
use crate::pressure::PressureLimits;

/// An in-memory backend whose claim store can be made unreachable and whose queue can throttle.
struct UnreliableBackend {
    pair: MemoryPair,
    is_down: AtomicBool,
    throttles: AtomicUsize,
    claims: AtomicUsize,
    /// Makes `look` fail while the other store operations succeed.
    reads_fail: AtomicBool,
    /// Makes `settle` fail while the other store operations succeed.
    settles_fail: AtomicBool,
    /// Makes `settle` succeed but report that too few replicas confirmed it.
    is_under_replicated: AtomicBool,
    /// Makes the next `forget` take effect but lose its response.
    loses_forget_response: AtomicBool,
    /// The queue of each send, by the name that claims record. `previous_queue_exists` controls whether the previously
    /// configured queue still exists.
    sent_to: Mutex<Vec<String>>,
    previous_queue_exists: AtomicBool,
}

impl UnreliableBackend {
    fn reachable_store(&self) -> Result<&MemoryStore, StoreError> {
        if self.is_down.load(Ordering::SeqCst) {
            return Err(StoreError::Ambiguous("no answer".into()));
        }
        Ok(&self.pair.store)
    }
}

impl ClaimStore for UnreliableBackend {
    async fn claim(&self, request: &ClaimRequest) -> Result<ClaimResult, StoreError> {
        self.claims.fetch_add(1, Ordering::SeqCst);
        self.reachable_store()?.claim(request).await
    }

    async fn settle(&self, settlement: &Settlement) -> Result<Replication, StoreError> {
        if self.settles_fail.load(Ordering::SeqCst) {
            return Err(StoreError::Ambiguous("no answer".into()));
        }
        let replication = self.reachable_store()?.settle(settlement).await?;
        Ok(if self.is_under_replicated.load(Ordering::SeqCst) {
            Replication::UnderReplicated
        } else {
            replication
        })
    }

    async fn release(&self, key: &str, token: ClaimToken, mode: Release) -> Result<(), StoreError> {
        self.reachable_store()?.release(key, token, mode).await
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        let forget_result = self.reachable_store()?.forget(key, request).await;
        if self.loses_forget_response.swap(false, Ordering::SeqCst) {
            return Err(StoreError::Ambiguous("the answer was lost".into()));
        }
        forget_result
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        if self.reads_fail.load(Ordering::SeqCst) {
            return Err(StoreError::Ambiguous("no answer".into()));
        }
        self.reachable_store()?.get_claim(key).await
    }
}

impl EventQueue for UnreliableBackend {
    async fn send(&self, message: &Message, lease: &Deadline) -> Result<SendResult, QueueError> {
        let remaining_throttles = self.throttles.load(Ordering::SeqCst);
        if remaining_throttles > 0 {
            self.throttles
                .store(remaining_throttles - 1, Ordering::SeqCst);
            return Err(QueueError::Busy("RequestThrottled".into()));
        }
        self.pair.queue.send(message, lease).await
    }

    async fn send_recorded(
        &self,
        queue: &str,
        message: &Message,
        lease: &Deadline,
    ) -> Result<SendResult, QueueError> {
        self.sent_to.lock().unwrap().push(queue.to_owned());
        if queue != self.name() && !self.previous_queue_exists.load(Ordering::SeqCst) {
            return Err(QueueError::Gone("QueueDoesNotExist".into()));
        }
        self.send(message, lease).await
    }

    fn name(&self) -> &str {
        self.pair.queue.name()
    }
}

impl Backend for UnreliableBackend {
    type Store = Self;
    type Queue = Self;
    type Atomic = std::convert::Infallible;

    fn store(&self) -> &Self {
        self
    }

    fn queue(&self) -> &Self {
        self
    }

    fn browse(&self) -> Option<&dyn Browse> {
        self.pair.browse()
    }
}

fn unreliable_gateway() -> TestGateway<UnreliableBackend> {
    let mut rig = TestGateway::new(|clock| UnreliableBackend {
        pair: MemoryPair::new(clock, Duration::from_secs(300)),
        is_down: AtomicBool::new(false),
        throttles: AtomicUsize::new(0),
        claims: AtomicUsize::new(0),
        reads_fail: AtomicBool::new(false),
        settles_fail: AtomicBool::new(false),
        is_under_replicated: AtomicBool::new(false),
        loses_forget_response: AtomicBool::new(false),
        sent_to: Mutex::default(),
        previous_queue_exists: AtomicBool::new(false),
    });
    rig.policy.answer_deadline = Duration::from_millis(200);
    rig
}

/// Returns an unreliable gateway with water marks of 60 and 100 messages and the given queue depth.
fn gateway_under_pressure(depth: u64) -> TestGateway<UnreliableBackend> {
    let mut rig = unreliable_gateway();
    let limits = PressureLimits {
        high_water: 100,
        low_water: 60,
        ..PressureLimits::default()
    };
    rig.reconfigure(|gateway| {
        gateway.pressure.set_limits(limits);
    });
    set_queue_depth(&rig, depth);
    rig
}

fn set_queue_depth(rig: &TestGateway<UnreliableBackend>, visible: u64) {
    let depth = QueueDepth {
        visible,
        ..QueueDepth::default()
    };
    rig.gateway.pressure.poll(Some(Ok(depth)));
}

impl TestGateway<UnreliableBackend> {
    fn set_store_down(&self, is_down: bool) {
        self.gateway
            .backend
            .is_down
            .store(is_down, Ordering::SeqCst);
    }

    async fn deliver_event(&self, id: &str) -> Outcome {
        self.set_result(Ok(Verdict::Accept(event(id))));
        self.deliver("{}").await
    }

    fn is_possible_duplicate(&self, index: usize) -> bool {
        let messages = self.messages();
        let context = messages[index].message.attribute("hookgate").unwrap();
        context.contains("possible-duplicate")
    }

    async fn settled_claim(&self, key: &str) -> Claim {
        for _ in 0..10_000 {
            if let Ok(Some(claim)) = self.gateway.backend.pair.store.get_claim(key).await
                && claim.state == ClaimState::Accepted
            {
                return claim;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        panic!("{key} is not settled");
    }
}
