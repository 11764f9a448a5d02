//! Tests senders that try to exhaust the gateway's resources. Whatever one sender declares, sends or keeps open,
//! another tenant's deliveries must still be accepted.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::Frame;
use tokio::sync::mpsc;

use super::*;

/// A timeout that is long enough for every step of these tests, even on a busy machine.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the default limits, with long body timeouts and no limit on the connections per address.
fn long_timeouts() -> ConnectionLimits {
    ConnectionLimits {
        body_timeout: Duration::from_secs(60),
        body_grace: Duration::from_secs(60),
        max_connections_per_address: 0,
        ..ConnectionLimits::default()
    }
}

/// A request body that yields data only when the test sends some.
struct Slowly(mpsc::UnboundedReceiver<Bytes>);

impl Body for Slowly {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let next_chunk = self.0.poll_recv(context);
        next_chunk.map(|data| data.map(|data| Ok(Frame::data(data))))
    }
}

/// Opens an HTTP/2 connection. Returns its request sender, and a task that finishes when the connection closes.
async fn connect_http2(
    server: &TestServer,
) -> (
    hyper::client::conn::http2::SendRequest<Slowly>,
    tokio::task::JoinHandle<()>,
) {
    let stream = TcpStream::connect(server.address).await.unwrap();
    let handshake =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
    let (sender, connection) = handshake.await.unwrap();
    let connection_task = tokio::spawn(async move {
        let _ = connection.await;
    });
    (sender, connection_task)
}

async fn wait_until(description: &str, condition: impl Fn() -> bool) {
    let poll_condition = async {
        while !condition() {
            tokio::task::yield_now().await;
        }
    };
    let wait_result = timeout(TEST_TIMEOUT, poll_condition).await;
    assert!(wait_result.is_ok(), "never: {description}");
}

/// Returns the bytes charged to the memory budget, which shows how many request heads and how much body data have
/// arrived.
fn budget_bytes_used(server: &TestServer) -> usize {
    server.gateway.pressure.load().bytes()
}

#[tokio::test]
async fn announced_but_unsent_bodies_do_not_starve_another_tenant() {
    let server = test_server(long_timeouts());
    let cases = ["transfer-encoding: chunked", "content-length: 1048576"];
    let mut open_streams = Vec::new();
    for n in 0..512 {
        let head = format!(
            "POST /in/t/s HTTP/1.1\r\nhost: x\r\n{}\r\n\r\n",
            cases[n % 2]
        );
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        stream.write_all(head.as_bytes()).await.unwrap();
        open_streams.push(stream);
    }
    // Each request head is charged more than 20 bytes.
    wait_until("all heads have come", || {
        budget_bytes_used(&server) > 512 * 20
    })
    .await;
    for tenant in ["u", "t"] {
        let response = server
            .request(&format!("POST /in/{tenant}/s HTTP/1.1"), b"{}")
            .await;
        assert_eq!(status(&response), "202", "{response}");
    }
}

#[tokio::test]
async fn two_http2_connections_with_all_streams_open_do_not_starve_another_tenant() {
    let server = test_server(long_timeouts());
    let mut open = Vec::new();
    for _ in 0..2 {
        let (mut sender, _) = connect_http2(&server).await;
        for _ in 0..MAX_STREAMS {
            let (never, body) = mpsc::unbounded_channel();
            let request = Request::post("http://x/in/t/s").body(Slowly(body)).unwrap();
            open.push((never, tokio::spawn(sender.send_request(request))));
        }
    }
    let streams = 2 * MAX_STREAMS as usize;
    wait_until("all streams are open", || {
        budget_bytes_used(&server) >= 7 * streams
    })
    .await;
    for tenant in ["u", "t"] {
        let response = server
            .request(&format!("POST /in/{tenant}/s HTTP/1.1"), b"{}")
            .await;
        assert_eq!(status(&response), "202", "{response}");
    }
}

#[tokio::test]
async fn a_source_flooded_with_partial_bodies_stays_within_its_memory_share() {
    const SENDER_COUNT: usize = 40;
    const BYTES_PER_SENDER: usize = 3000;
    let server = test_server(ConnectionLimits {
        max_body: 4096,
        memory_budget: 256 << 10,
        ..long_timeouts()
    });
    let rejected_count = Arc::new(AtomicUsize::new(0));
    let mut flood_tasks = Vec::new();
    for _ in 0..SENDER_COUNT {
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        let rejected_count = Arc::clone(&rejected_count);
        flood_tasks.push(tokio::spawn(async move {
            let head = b"POST /in/t/s HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 4096\r\n\r\n";
            stream.write_all(&[head.as_slice(), &[b'x'; BYTES_PER_SENDER]].concat()).await.unwrap();
            let response = read_all(&mut stream).await;
            assert_eq!(status(&response), "503", "{response}");
            rejected_count.fetch_add(1, Ordering::SeqCst);
        }));
    }
    let used_bytes = || budget_bytes_used(&server);
    wait_until("all were taken or refused", || {
        let rejected_count = rejected_count.load(Ordering::SeqCst);
        rejected_count > 0 && rejected_count + used_bytes() / BYTES_PER_SENDER >= SENDER_COUNT
    })
    .await;
    assert!(used_bytes() <= 64 << 10, "{} bytes", used_bytes());
    let full_body = [b'y'; 4096];
    let response = server.request("POST /in/t/s HTTP/1.1", &full_body).await;
    assert_eq!(status(&response), "503", "{response}");
    assert!(response.contains("retry-after: "), "{response}");
    let response = server.request("POST /in/u/s HTTP/1.1", &full_body).await;
    assert_eq!(status(&response), "202", "{response}");
    // Aborted requests release their share of the budget.
    flood_tasks.iter().for_each(tokio::task::JoinHandle::abort);
    wait_until("all is given back", || used_bytes() == 0).await;
    let response = server.request("POST /in/t/s HTTP/1.1", &full_body).await;
    assert_eq!(status(&response), "202", "{response}");
}

#[tokio::test]
async fn the_number_of_requests_in_flight_is_bounded_regardless_of_their_size() {
    let server = test_server(ConnectionLimits {
        max_requests: 8,
        ..long_timeouts()
    });
    let head = b"POST /in/t/s HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n";
    let mut open = Vec::new();
    for _ in 0..2 {
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        stream.write_all(head).await.unwrap();
        open.push(stream);
    }
    wait_until("both have come", || budget_bytes_used(&server) > 2 * 20).await;
    let response = server.request("GET /in/t/s HTTP/1.1", b"").await;
    assert_eq!(status(&response), "503", "{response}");
    let response = server.request("POST /in/u/s HTTP/1.1", b"{}").await;
    assert_eq!(status(&response), "202", "{response}");
}

#[tokio::test]
async fn a_trickling_body_is_rejected_long_before_the_body_timeout() {
    let server = test_server(ConnectionLimits {
        body_grace: Duration::from_millis(200),
        min_body_rate: 1000,
        ..long_timeouts()
    });
    let stream = TcpStream::connect(server.address).await.unwrap();
    let (mut from, mut to) = stream.into_split();
    let head =
        b"POST /in/t/s HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 4000\r\n\r\n";
    to.write_all(head).await.unwrap();
    // Sends 100 bytes per second.
    let send_slowly = async {
        while to.write_all(b"x").await.is_ok() {
            sleep(Duration::from_millis(10)).await;
        }
        std::future::pending::<()>().await;
    };
    let mut response = Vec::new();
    let read_response = timeout(TEST_TIMEOUT, from.read_to_end(&mut response));
    tokio::select! {
        _ = read_response => {}
        () = send_slowly => {}
    }
    let response = String::from_utf8_lossy(&response);
    assert_eq!(status(&response), "408", "{response}");
    assert_eq!(server.message_count(), 0);
}

#[tokio::test]
async fn an_idle_http2_connection_that_answers_pings_is_closed_and_one_with_a_stream_is_not() {
    let server = test_server(ConnectionLimits {
        idle_timeout: Duration::from_millis(200),
        // Also the interval at which a connection with a stream is checked for having become idle.
        header_timeout: Duration::from_secs(3),
        ..long_timeouts()
    });
    let (_idle, closed) = connect_http2(&server).await;
    let (mut busy, still_open) = connect_http2(&server).await;
    let (body, receiver) = mpsc::unbounded_channel();
    let request = Request::post("http://x/in/t/s")
        .body(Slowly(receiver))
        .unwrap();
    let response = tokio::spawn(busy.send_request(request));
    let closed = timeout(TEST_TIMEOUT, closed).await;
    assert!(closed.is_ok(), "the idle one is kept");
    // Wait for a second idle connection to time out. The busy connection has then outlived two idle timeouts.
    let (_idle, closed) = connect_http2(&server).await;
    timeout(TEST_TIMEOUT, closed).await.unwrap().unwrap();
    assert!(!still_open.is_finished());
    body.send(Bytes::from_static(b"{}")).unwrap();
    drop(body);
    assert_eq!(response.await.unwrap().unwrap().status().as_u16(), 202);
    let close_result = timeout(TEST_TIMEOUT, still_open).await;
    assert!(close_result.is_ok(), "after its last stream it is kept");
}

/// Sends a `HEAD` request and reads the response.
async fn send_request(stream: &mut TcpStream) -> String {
    let head = b"HEAD /in/t/nobody HTTP/1.1\r\nhost: x\r\n\r\n";
    stream.write_all(head).await.unwrap();
    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\n") {
        assert_ne!(
            timeout(TEST_TIMEOUT, stream.read_buf(&mut response))
                .await
                .unwrap()
                .unwrap(),
            0
        );
    }
    String::from_utf8(response).unwrap()
}

#[tokio::test]
async fn the_header_timeout_closes_a_slow_request_head_but_not_an_idle_connection() {
    let server = test_server(ConnectionLimits {
        header_timeout: Duration::from_millis(200),
        ..long_timeouts()
    });
    let mut quiet_stream = TcpStream::connect(server.address).await.unwrap();
    sleep(Duration::from_millis(500)).await;
    send_request(&mut quiet_stream).await;
    sleep(Duration::from_millis(500)).await;
    send_request(&mut quiet_stream).await;
    quiet_stream.write_all(b"GET /in").await.unwrap();
    assert_eq!(read_all(&mut quiet_stream).await, "");
    let mut first_stream = TcpStream::connect(server.address).await.unwrap();
    first_stream.write_all(b"GET /in").await.unwrap();
    assert_eq!(read_all(&mut first_stream).await, "");
}

#[tokio::test]
async fn a_connection_without_requests_is_eventually_closed() {
    let server = test_server(ConnectionLimits {
        idle_timeout: Duration::from_millis(200),
        ..long_timeouts()
    });
    let mut unused_stream = TcpStream::connect(server.address).await.unwrap();
    let mut used_stream = TcpStream::connect(server.address).await.unwrap();
    send_request(&mut used_stream).await;
    for stream in [&mut unused_stream, &mut used_stream] {
        assert_eq!(read_all(stream).await, "");
    }
}

#[tokio::test]
async fn the_longest_idle_connection_is_evicted_at_the_connection_limit() {
    let server = test_server(ConnectionLimits {
        max_connections: 3,
        ..long_timeouts()
    });
    let connect = || TcpStream::connect(server.address);
    let mut busy_stream = connect().await.unwrap();
    busy_stream
        .write_all(b"POST /in/t/s HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{")
        .await
        .unwrap();
    let mut longest_idle_stream = connect().await.unwrap();
    send_request(&mut longest_idle_stream).await;
    let mut idle_stream = connect().await.unwrap();
    send_request(&mut idle_stream).await;
    let mut new_stream = connect().await.unwrap();
    send_request(&mut new_stream).await;
    assert_eq!(read_all(&mut longest_idle_stream).await, "");
    send_request(&mut idle_stream).await;
    busy_stream.write_all(b"}").await.unwrap();
    let mut response = [0; 12];
    busy_stream.read_exact(&mut response).await.unwrap();
    assert_eq!(&response, b"HTTP/1.1 202");
}

#[tokio::test]
async fn an_address_at_its_connection_limit_gets_no_more_connections() {
    let server = test_server(ConnectionLimits {
        max_connections_per_address: 2,
        ..long_timeouts()
    });
    let connect = || TcpStream::connect(server.address);
    let open_streams = [connect().await.unwrap(), connect().await.unwrap()];
    wait_until("both are open", || {
        server.gateway.telemetry.connections().get() == 2
    })
    .await;
    assert_eq!(read_all(&mut connect().await.unwrap()).await, "");
    drop(open_streams);
    wait_until("both are closed", || {
        server.gateway.telemetry.connections().get() == 0
    })
    .await;
    let response = server.request("POST /in/t/s HTTP/1.1", b"{}").await;
    assert_eq!(status(&response), "202", "{response}");
}
