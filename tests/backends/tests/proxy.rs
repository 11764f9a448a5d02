//! Tests that the proxy injects exactly the faults in its plan.

#![allow(clippy::unwrap_used, reason = "what fails here fails a test")]

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use hookgate_backends::proxy::{Fault, FaultProxy, Plan, Protocol};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";
const POST: &[u8] = b"POST / HTTP/1.1\r\nx-amz-target: Q.Send\r\ncontent-length: 2\r\n\r\nhi";
const SHORT_WAIT: Duration = Duration::from_millis(100);

/// A server that counts requests and always sends the same response.
struct Counter {
    address: SocketAddr,
    requests: Arc<AtomicU64>,
}

impl Counter {
    async fn start(request: &'static [u8], response: &'static [u8]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let requests = Arc::<AtomicU64>::default();
        let count = Arc::clone(&requests);
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let count = Arc::clone(&count);
                tokio::spawn(async move {
                    let mut buffer = vec![0; request.len()];
                    while client.read_exact(&mut buffer).await.is_ok() {
                        count.fetch_add(1, Ordering::SeqCst);
                        client.write_all(response).await.unwrap();
                    }
                });
            }
        });
        Self { address, requests }
    }

    fn requests(&self) -> u64 {
        self.requests.load(Ordering::SeqCst)
    }
}

/// A protocol with an example request and the server's response to it.
struct Speech {
    protocol: Protocol,
    request: &'static [u8],
    response: &'static [u8],
    operation: &'static str,
}

const PROTOCOL_CASES: [Speech; 2] = [
    Speech {
        protocol: Protocol::Redis,
        request: PING,
        response: b"+PONG\r\n",
        operation: "PING",
    },
    Speech {
        protocol: Protocol::Http,
        request: POST,
        response: b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok",
        operation: "Send",
    },
];

struct Bench {
    server: Counter,
    proxy: FaultProxy,
    client: TcpStream,
    dialogue: &'static Speech,
}

impl Bench {
    async fn new(dialogue: &'static Speech, plan: Plan) -> Self {
        let server = Counter::start(dialogue.request, dialogue.response).await;
        let proxy = FaultProxy::start(server.address, dialogue.protocol, plan);
        let proxy = proxy.await.unwrap();
        let client = TcpStream::connect(proxy.address()).await.unwrap();
        Self {
            server,
            proxy,
            client,
            dialogue,
        }
    }

    async fn round_trip(&mut self) -> io::Result<Vec<u8>> {
        self.client.write_all(self.dialogue.request).await?;
        self.read(self.dialogue.response.len()).await
    }

    async fn read(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let mut response = vec![0; length];
        self.client.read_exact(&mut response).await?;
        Ok(response)
    }
}

#[tokio::test]
async fn requests_without_a_fault_are_forwarded_and_counted() {
    for dialogue in &PROTOCOL_CASES {
        let mut bench = Bench::new(dialogue, Plan::healthy()).await;
        for _ in 0..3 {
            assert_eq!(bench.round_trip().await.unwrap(), dialogue.response);
        }
        assert_eq!((bench.server.requests(), bench.proxy.requests()), (3, 3));
        assert_eq!(
            (bench.proxy.replies(), bench.proxy.injected_faults().len()),
            (3, 0)
        );
    }
}

#[tokio::test]
async fn pipelined_requests_get_responses_in_order() {
    let mut bench = Bench::new(
        &PROTOCOL_CASES[0],
        Plan::script([Fault::None, Fault::redis("NO")]),
    )
    .await;
    bench.client.write_all(&PING.repeat(3)).await.unwrap();
    let responses = bench
        .read(b"+PONG\r\n-NO\r\n+PONG\r\n".len())
        .await
        .unwrap();
    assert_eq!(responses, b"+PONG\r\n-NO\r\n+PONG\r\n");
}

#[tokio::test]
async fn a_refused_connection_is_closed_before_anything_is_read() {
    for dialogue in &PROTOCOL_CASES {
        let mut bench = Bench::new(dialogue, Plan::always(Fault::Refuse)).await;
        assert!(bench.round_trip().await.is_err());
        assert_eq!((bench.server.requests(), bench.proxy.requests()), (0, 0));
        assert_eq!(bench.proxy.injected_faults()[0].fault, Fault::Refuse);
    }
}

#[tokio::test]
async fn a_request_cut_before_forwarding_never_reaches_the_server() {
    for dialogue in &PROTOCOL_CASES {
        let mut bench = Bench::new(dialogue, Plan::script([Fault::CutBefore])).await;
        assert!(bench.round_trip().await.is_err());
        assert_eq!((bench.server.requests(), bench.proxy.requests()), (0, 1));
    }
}

#[tokio::test]
async fn a_request_cut_after_forwarding_is_executed_by_the_server() {
    for dialogue in &PROTOCOL_CASES {
        let mut bench = Bench::new(dialogue, Plan::script([Fault::CutAfter])).await;
        assert!(bench.round_trip().await.is_err());
        assert_eq!((bench.server.requests(), bench.proxy.replies()), (1, 0));
        let fired_faults = bench.proxy.injected_faults();
        assert_eq!(
            (fired_faults[0].number, fired_faults[0].operation.as_str()),
            (0, dialogue.operation)
        );
    }
}

#[tokio::test]
async fn a_black_hole_keeps_the_connection_and_never_responds() {
    for dialogue in &PROTOCOL_CASES {
        let mut bench = Bench::new(dialogue, Plan::script([Fault::Blackhole])).await;
        assert!(
            timeout(SHORT_WAIT, bench.round_trip()).await.is_err(),
            "neither answered nor closed"
        );
        assert_eq!(bench.server.requests(), 0);
    }
}

#[tokio::test]
async fn a_delayed_request_goes_through_later() {
    for dialogue in &PROTOCOL_CASES {
        let mut bench = Bench::new(dialogue, Plan::script([Fault::Delay(SHORT_WAIT)])).await;
        let started = Instant::now();
        assert_eq!(bench.round_trip().await.unwrap(), dialogue.response);
        assert!(started.elapsed() >= SHORT_WAIT);
    }
}

#[tokio::test]
async fn an_injected_response_keeps_the_connection_open() {
    let throttling_fault = Fault::aws(400, "ThrottlingException");
    for (dialogue, fault) in PROTOCOL_CASES
        .iter()
        .zip([Fault::redis("LOADING wait"), throttling_fault])
    {
        let Fault::Respond(injected) = fault.clone() else {
            panic!("no answer")
        };
        let mut bench = Bench::new(dialogue, Plan::script([fault])).await;
        bench.client.write_all(dialogue.request).await.unwrap();
        assert_eq!(bench.read(injected.len()).await.unwrap(), injected);
        assert_eq!(bench.server.requests(), 0);
        assert_eq!(bench.round_trip().await.unwrap(), dialogue.response);
    }
}

#[tokio::test]
async fn a_plan_can_be_changed_at_runtime_and_limited_to_some_operations() {
    for dialogue in &PROTOCOL_CASES {
        let mut bench = Bench::new(
            dialogue,
            Plan::always(Fault::CutBefore).for_operation("other"),
        )
        .await;
        assert_eq!(bench.round_trip().await.unwrap(), dialogue.response);
        bench
            .proxy
            .set_plan(Plan::always(Fault::CutBefore).for_operation(dialogue.operation));
        assert!(bench.round_trip().await.is_err());
    }
}

#[tokio::test]
async fn dropping_the_proxy_closes_its_listener_and_connections() {
    let bench = Bench::new(&PROTOCOL_CASES[0], Plan::healthy()).await;
    let address = bench.proxy.address();
    let mut client = bench.client;
    drop(bench.proxy);
    assert_eq!(client.read(&mut [0; 1]).await.unwrap_or(0), 0);
    assert!(TcpStream::connect(address).await.is_err());
}
