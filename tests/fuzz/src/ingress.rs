//! Fuzzes the real HTTP listener with arbitrary bytes on a connection. The gateway must not panic, must send only
//! well-formed responses, and must handle a valid delivery immediately afterwards.
//!
//! The client sends all bytes, closes its write side, and reads until the connection ends. The first byte selects a
//! position at which the client pauses, so that headers, frames and bodies also arrive in pieces.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hookgate_config::schema::Ordering;
use hookgate_ingest::tenants::SameIdPolicy;
use hookgate_listeners::Ingress;
use hookgate_message::Response;
use hookgate_net::limits::ConnectionLimits;
use hookgate_plugin_host::delivery::{
    Delivery, Event, RejectKind, Rejection, Verdict, Verification,
};
use hookgate_plugin_host::{CallResult, Manifest, Plugin, PluginFault, SourceSetup};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

use crate::{gateway, policy, runtime};

/// A plugin whose verdict is selected by the body's first byte, so that the fuzzer reaches every path after the
/// listener. It produces only 256 event ids, which keeps the stored state small.
struct Any(Manifest);

impl Plugin for Any {
    fn manifest(&self) -> &Manifest {
        &self.0
    }

    fn handle(
        &self,
        delivery: &Arc<Delivery>,
        _: &Arc<SourceSetup>,
    ) -> Result<CallResult, PluginFault> {
        let verdict = match delivery.body.first() {
            Some(b'f') => return Err(PluginFault::NoSlot { slots: 1 }),
            Some(b'h') => Verdict::Respond(Response {
                status: Some(200),
                headers: vec![("x-shake".into(), "hands".into())],
                body: "shaken".into(),
            }),
            Some(b'r') => Verdict::Reject(Rejection::new(RejectKind::BadSignature, "r")),
            _ => Verdict::Accept(Event {
                id: Some(format!("{}", delivery.body.len() % 256)),
                ..Event::default()
            }),
        };
        Ok(CallResult {
            verdict,
            verified: Verification::default(),
            key: None,
            confirm: None,
            fuel: 0,
        })
    }
}

/// Returns limits that are small enough for fuzz inputs to reach.
fn limits() -> ConnectionLimits {
    ConnectionLimits {
        max_body: 512,
        max_header_bytes: 8 << 10,
        max_headers: 12,
        header_timeout: Duration::from_millis(100),
        idle_timeout: Duration::from_millis(100),
        body_timeout: Duration::from_millis(100),
        max_connections: 16,
        memory_budget: 8 << 10,
        ..ConnectionLimits::default()
    }
}

async fn start() -> SocketAddr {
    let manifest = Manifest::parse(r#"{"v":1,"name":"any","version":"1"}"#).expect("a manifest");
    let gateway = gateway(
        Arc::new(Any(manifest)),
        policy(Ordering::Key, SameIdPolicy::Alone),
    );
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let telemetry = Arc::clone(&gateway.telemetry);
    let ingress = Arc::new(Ingress::new(gateway, limits()));
    let forever = std::future::pending();
    tokio::spawn(hookgate_listeners::serve(
        listener,
        None,
        ingress,
        limits(),
        telemetry,
        forever,
    ));
    address
}

/// Sends the pieces. Returns the received bytes and whether the gateway closed the connection cleanly. A reset may
/// discard data that was sent before it.
async fn exchange(address: SocketAddr, pieces: [&[u8]; 2]) -> (Vec<u8>, bool) {
    let mut stream = TcpStream::connect(address).await.expect("a connection");
    // Avoid TIME_WAIT, so that many inputs do not exhaust the local ports.
    let _ = stream.set_zero_linger();
    for piece in pieces.into_iter().filter(|piece| !piece.is_empty()) {
        // The gateway may close the connection while the client is still writing.
        let _ = stream.write_all(piece).await;
        tokio::task::yield_now().await;
    }
    let _ = stream.shutdown().await;
    let mut response = Vec::new();
    let is_complete = stream.read_to_end(&mut response).await.is_ok();
    (response, is_complete)
}

/// Checks that every HTTP/1 response has a known status and a body of the declared length. A response to a HEAD request
/// has no body.
fn check_http1(response: &[u8]) {
    let text = String::from_utf8(response.to_vec()).expect("answers are text");
    let mut pieces = text.split("HTTP/1.");
    assert_eq!(pieces.next(), Some(""), "{text:?}");
    for piece in pieces {
        let (head, body) = piece
            .split_once("\r\n\r\n")
            .unwrap_or_else(|| panic!("no head: {text:?}"));
        let mut lines = head.split("\r\n");
        let status = lines
            .next()
            .and_then(|line| line.get(2..5))
            .and_then(|s| s.parse::<u16>().ok());
        let known_statuses = [
            100, 200, 202, 400, 401, 404, 405, 408, 409, 413, 414, 431, 500, 503, 505,
        ];
        assert!(
            status.is_some_and(|status| known_statuses.contains(&status)),
            "{piece:?}"
        );
        let headers: Vec<_> = lines
            .map(|line| line.split_once(": ").expect("a header"))
            .collect();
        let length = headers.iter().find(|(name, _)| *name == "content-length");
        let length = length.map_or(0, |(_, value)| value.parse().expect("a length"));
        assert!(body.is_empty() || body.len() == length, "{piece:?}");
    }
}

/// Checks that the bytes are complete HTTP/2 frames of known types within the maximum frame size.
fn check_http2(mut response: &[u8]) {
    while let Some((head, rest)) = response.split_at_checked(9) {
        let length = usize::from(head[0]) << 16 | usize::from(head[1]) << 8 | usize::from(head[2]);
        assert!(length <= 16_384 && head[3] <= 9, "a frame's head: {head:?}");
        let Some(rest) = rest.get(length..) else {
            break;
        };
        response = rest;
    }
    assert!(response.is_empty(), "half a frame: {response:?}");
}

const VALID_REQUEST: &[u8] =
    b"POST /in/t/s HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 2\r\n\r\n{}";
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

thread_local! {
    static SERVER: (Runtime, SocketAddr) = {
        let runtime = runtime();
        let address = runtime.block_on(start());
        (runtime, address)
    };
}

/// Runs the fuzz target on one input.
///
/// # Panics
///
/// Panics if the input violates a property described in the module documentation.
pub fn run(input: &[u8]) {
    let Some((pause, bytes)) = input.split_first() else {
        return;
    };
    let (first, second) = bytes.split_at(usize::from(*pause).min(bytes.len()));
    SERVER.with(|(runtime, address)| {
        runtime.block_on(async {
            let (response, whole) = exchange(*address, [first, second]).await;
            match bytes.starts_with(PREFACE) {
                _ if !whole => {}
                true => check_http2(&response),
                false => check_http1(&response),
            }
            let (response, _) = exchange(*address, [VALID_REQUEST, b""]).await;
            let success_lines = [b"HTTP/1.1 202".as_slice(), b"HTTP/1.1 200"];
            assert!(
                success_lines
                    .iter()
                    .any(|status| response.starts_with(status)),
                "{response:?}"
            );
        });
    });
}
