//! Tests providers that disconnect while their event is being processed and duplicate deliveries are waiting for it.
//! However and whenever the provider disconnects, the event must be queued once and every duplicate must get a
//! response.

use hookgate_interfaces::queue::{Browse, EventQueue, QueueError, SendResult};
use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimStore, ClaimToken, Release, ReopenRequest, Replication,
    Settlement, StoreError,
};
use hookgate_message::Message;
use hookgate_process::clock::Deadline;
use tokio::sync::Semaphore;

use super::*;

const FOLLOWER_COUNT: usize = 31;

/// The step at which processing pauses until the test lets it continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Gate {
    BeforeClaim,
    AfterClaim,
    BeforeSend,
    AfterSend,
    BeforeSettle,
}

/// An in-memory store and queue that pause at one [`Gate`].
struct Gated {
    pair: MemoryPair,
    gate: Gate,
    reached: Semaphore,
    opened: Semaphore,
}

impl Gated {
    async fn wait_at_gate(&self, current_gate: Gate) {
        if current_gate == self.gate {
            self.reached.add_permits(1);
            // The test opens the gate for all callers by closing this semaphore.
            let _ = self.opened.acquire().await;
        }
    }
}

impl ClaimStore for Gated {
    async fn claim(&self, request: &ClaimRequest) -> Result<ClaimResult, StoreError> {
        self.wait_at_gate(Gate::BeforeClaim).await;
        let claim_result = self.pair.store.claim(request).await;
        self.wait_at_gate(Gate::AfterClaim).await;
        claim_result
    }

    async fn settle(&self, settlement: &Settlement) -> Result<Replication, StoreError> {
        self.wait_at_gate(Gate::BeforeSettle).await;
        self.pair.store.settle(settlement).await
    }

    async fn release(&self, key: &str, token: ClaimToken, mode: Release) -> Result<(), StoreError> {
        self.pair.store.release(key, token, mode).await
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        self.pair.store.forget(key, request).await
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        self.pair.store.get_claim(key).await
    }
}

impl EventQueue for Gated {
    async fn send(&self, message: &Message, lease: &Deadline) -> Result<SendResult, QueueError> {
        self.wait_at_gate(Gate::BeforeSend).await;
        let send_result = self.pair.queue.send(message, lease).await;
        self.wait_at_gate(Gate::AfterSend).await;
        send_result
    }

    fn name(&self) -> &'static str {
        "gated"
    }
}

impl Backend for Gated {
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
        self.pair.browse()
    }
}

fn gated_server(gate: Gate) -> TestServer<Gated> {
    let large_limits = ConnectionLimits {
        memory_budget: 1 << 20,
        ..limits()
    };
    test_server_with_backend(large_limits, None, |clock| Gated {
        pair: MemoryPair::new(clock, Duration::from_secs(300)),
        gate,
        reached: Semaphore::new(0),
        opened: Semaphore::new(0),
    })
}

const REQUEST: &[u8] =
    b"POST /in/t/s HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 2\r\n\r\n{}";

/// The way in which a provider disconnects.
#[derive(Debug, Clone, Copy)]
enum Hangup {
    Fin,
    Rst,
    RstStream,
}

/// Sends a delivery, and disconnects when its processing has reached the gate.
async fn deliver_and_hang_up(server: &TestServer<Gated>, mode: Hangup) {
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    let gate_reached = &server.gateway.backend.reached;
    if let Hangup::RstStream = mode {
        let handshake =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
        let (mut sender, connection) = handshake.await.unwrap();
        tokio::spawn(connection);
        let body = http_body_util::Full::new(bytes::Bytes::from_static(b"{}"));
        let request = Request::post("http://x/in/t/s").body(body).unwrap();
        let response = tokio::spawn(sender.send_request(request));
        gate_reached.acquire().await.unwrap().forget();
        // Dropping the response future resets the stream but keeps the connection open.
        response.abort();
        let _ = response.await;
        return;
    }
    stream.write_all(REQUEST).await.unwrap();
    gate_reached.acquire().await.unwrap().forget();
    if let Hangup::Rst = mode {
        stream.set_zero_linger().unwrap();
    }
    drop(stream);
}

#[tokio::test]
async fn a_disconnect_of_the_first_sender_affects_neither_its_event_nor_waiting_duplicates() {
    use Gate::{AfterClaim, AfterSend, BeforeClaim, BeforeSend, BeforeSettle};
    for gate in [BeforeClaim, AfterClaim, BeforeSend, AfterSend, BeforeSettle] {
        for mode in [Hangup::Fin, Hangup::Rst, Hangup::RstStream] {
            let server = Arc::new(gated_server(gate));
            deliver_and_hang_up(&server, mode).await;
            let followers: Vec<_> = (0..FOLLOWER_COUNT)
                .map(|_| {
                    let server = Arc::clone(&server);
                    tokio::spawn(async move { server.exchange(REQUEST).await })
                })
                .collect();
            while server.plugin.calls().len() <= FOLLOWER_COUNT {
                tokio::task::yield_now().await;
            }
            server.gateway.backend.opened.close();
            for follower in followers {
                let response = follower.await.unwrap();
                assert_eq!(status(&response), "200", "{gate:?} {mode:?}: {response}");
            }
            assert!(server.gateway.drain(Duration::from_secs(30)).await);
            assert_eq!(server.message_count(), 1, "{gate:?} {mode:?}");
        }
    }
}
