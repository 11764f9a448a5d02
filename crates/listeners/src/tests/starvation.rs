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
const DEADLINE: Duration = Duration::from_secs(30);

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
        let next = self.0.poll_recv(context);
        next.map(|data| data.map(|data| Ok(Frame::data(data))))
    }
}

/// Opens an HTTP/2 connection. Returns its request sender, and a task that finishes when the connection closes.
async fn http2_to(
    rig: &TestServer,
) -> (
    hyper::client::conn::http2::SendRequest<Slowly>,
    tokio::task::JoinHandle<()>,
) {
    let stream = TcpStream::connect(rig.address).await.unwrap();
    let handshake =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
    let (sender, connection) = handshake.await.unwrap();
    let closed = tokio::spawn(async move {
        let _ = connection.await;
    });
    (sender, closed)
}

async fn until(description: &str, condition: impl Fn() -> bool) {
    let waiting = async {
        while !condition() {
            tokio::task::yield_now().await;
        }
    };
    let waited = timeout(DEADLINE, waiting).await;
    assert!(waited.is_ok(), "never: {description}");
}

/// Returns the bytes charged to the memory budget, which shows how many request heads and how much body data have
/// arrived.
fn heads(rig: &TestServer) -> usize {
    rig.gateway.pressure.load().bytes()
}

#[tokio::test]
async fn bodies_that_were_announced_and_never_sent_take_nothing_from_another_tenant() {
    let rig = rig(long_timeouts());
    let ways = ["transfer-encoding: chunked", "content-length: 1048576"];
    let mut open = Vec::new();
    for n in 0..512 {
        let head = format!(
            "POST /in/t/s HTTP/1.1\r\nhost: x\r\n{}\r\n\r\n",
            ways[n % 2]
        );
        let mut stream = TcpStream::connect(rig.address).await.unwrap();
        stream.write_all(head.as_bytes()).await.unwrap();
        open.push(stream);
    }
    // Each request head is charged more than 20 bytes.
    until("all heads have come", || heads(&rig) > 512 * 20).await;
    for tenant in ["u", "t"] {
        let response = rig
            .request(&format!("POST /in/{tenant}/s HTTP/1.1"), b"{}")
            .await;
        assert_eq!(status(&response), "202", "{response}");
    }
}

#[tokio::test]
async fn two_http2_connections_with_all_their_streams_open_take_nothing_from_another_tenant() {
    let rig = rig(long_timeouts());
    let mut open = Vec::new();
    for _ in 0..2 {
        let (mut sender, _) = http2_to(&rig).await;
        for _ in 0..MAX_STREAMS {
            let (never, body) = mpsc::unbounded_channel();
            let request = Request::post("http://x/in/t/s").body(Slowly(body)).unwrap();
            open.push((never, tokio::spawn(sender.send_request(request))));
        }
    }
    let streams = 2 * MAX_STREAMS as usize;
    until("all streams are open", || heads(&rig) >= 7 * streams).await;
    for tenant in ["u", "t"] {
        let response = rig
            .request(&format!("POST /in/{tenant}/s HTTP/1.1"), b"{}")
            .await;
        assert_eq!(status(&response), "202", "{response}");
    }
}

#[tokio::test]
async fn a_source_that_is_flooded_with_parts_of_bodies_takes_no_more_than_its_part() {
    const SENDERS: usize = 40;
    const SENT: usize = 3000;
    let rig = rig(ConnectionLimits {
        max_body: 4096,
        memory_budget: 256 << 10,
        ..long_timeouts()
    });
    let refused = Arc::new(AtomicUsize::new(0));
    let mut floods = Vec::new();
    for _ in 0..SENDERS {
        let mut stream = TcpStream::connect(rig.address).await.unwrap();
        let refused = Arc::clone(&refused);
        floods.push(tokio::spawn(async move {
            let head = b"POST /in/t/s HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 4096\r\n\r\n";
            stream.write_all(&[head.as_slice(), &[b'x'; SENT]].concat()).await.unwrap();
            let response = read_all(&mut stream).await;
            assert_eq!(status(&response), "503", "{response}");
            refused.fetch_add(1, Ordering::SeqCst);
        }));
    }
    let held = || heads(&rig);
    until("all were taken or refused", || {
        let refused = refused.load(Ordering::SeqCst);
        refused > 0 && refused + held() / SENT >= SENDERS
    })
    .await;
    assert!(held() <= 64 << 10, "{} bytes", held());
    let full = [b'y'; 4096];
    let response = rig.request("POST /in/t/s HTTP/1.1", &full).await;
    assert_eq!(status(&response), "503", "{response}");
    assert!(response.contains("retry-after: "), "{response}");
    let response = rig.request("POST /in/u/s HTTP/1.1", &full).await;
    assert_eq!(status(&response), "202", "{response}");
    // Aborted requests release their share of the budget.
    floods.iter().for_each(tokio::task::JoinHandle::abort);
    until("all is given back", || held() == 0).await;
    let response = rig.request("POST /in/t/s HTTP/1.1", &full).await;
    assert_eq!(status(&response), "202", "{response}");
}

#[tokio::test]
async fn requests_in_flight_are_bounded_whatever_they_hold() {
    let rig = rig(ConnectionLimits {
        max_requests: 8,
        ..long_timeouts()
    });
    let head = b"POST /in/t/s HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n";
    let mut open = Vec::new();
    for _ in 0..2 {
        let mut stream = TcpStream::connect(rig.address).await.unwrap();
        stream.write_all(head).await.unwrap();
        open.push(stream);
    }
    until("both have come", || heads(&rig) > 2 * 20).await;
    let response = rig.request("GET /in/t/s HTTP/1.1", b"").await;
    assert_eq!(status(&response), "503", "{response}");
    let response = rig.request("POST /in/u/s HTTP/1.1", b"{}").await;
    assert_eq!(status(&response), "202", "{response}");
}

#[tokio::test]
async fn a_body_that_trickles_is_cut_off_long_before_its_time_is_over() {
    let rig = rig(ConnectionLimits {
        body_grace: Duration::from_millis(200),
        min_body_rate: 1000,
        ..long_timeouts()
    });
    let stream = TcpStream::connect(rig.address).await.unwrap();
    let (mut from, mut to) = stream.into_split();
    let head =
        b"POST /in/t/s HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 4000\r\n\r\n";
    to.write_all(head).await.unwrap();
    // Sends 100 bytes per second.
    let trickle = async {
        while to.write_all(b"x").await.is_ok() {
            sleep(Duration::from_millis(10)).await;
        }
        std::future::pending::<()>().await;
    };
    let mut response = Vec::new();
    let reading = timeout(DEADLINE, from.read_to_end(&mut response));
    tokio::select! {
        _ = reading => {}
        () = trickle => {}
    }
    let response = String::from_utf8_lossy(&response);
    assert_eq!(status(&response), "408", "{response}");
    assert_eq!(rig.messages(), 0);
}

#[tokio::test]
async fn an_idle_http2_connection_that_answers_pings_is_closed_and_one_with_a_stream_is_not() {
    let rig = rig(ConnectionLimits {
        idle_timeout: Duration::from_millis(200),
        // Also the interval at which a connection with a stream is checked for having become idle.
        header_timeout: Duration::from_secs(3),
        ..long_timeouts()
    });
    let (_idle, closed) = http2_to(&rig).await;
    let (mut busy, still_open) = http2_to(&rig).await;
    let (body, receiver) = mpsc::unbounded_channel();
    let request = Request::post("http://x/in/t/s")
        .body(Slowly(receiver))
        .unwrap();
    let response = tokio::spawn(busy.send_request(request));
    let closed = timeout(DEADLINE, closed).await;
    assert!(closed.is_ok(), "the idle one is kept");
    // Wait for a second idle connection to time out. The busy connection has then outlived two idle timeouts.
    let (_idle, closed) = http2_to(&rig).await;
    timeout(DEADLINE, closed).await.unwrap().unwrap();
    assert!(!still_open.is_finished());
    body.send(Bytes::from_static(b"{}")).unwrap();
    drop(body);
    assert_eq!(response.await.unwrap().unwrap().status().as_u16(), 202);
    let closed = timeout(DEADLINE, still_open).await;
    assert!(closed.is_ok(), "after its last stream it is kept");
}

/// Sends a `HEAD` request and reads the response.
async fn send_request(stream: &mut TcpStream) -> String {
    let head = b"HEAD /in/t/nobody HTTP/1.1\r\nhost: x\r\n\r\n";
    stream.write_all(head).await.unwrap();
    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\n") {
        assert_ne!(
            timeout(DEADLINE, stream.read_buf(&mut response))
                .await
                .unwrap()
                .unwrap(),
            0
        );
    }
    String::from_utf8(response).unwrap()
}

#[tokio::test]
async fn a_quiet_connection_is_kept_for_longer_than_a_head_may_take_and_a_slow_head_is_not() {
    let rig = rig(ConnectionLimits {
        header_timeout: Duration::from_millis(200),
        ..long_timeouts()
    });
    let mut quiet = TcpStream::connect(rig.address).await.unwrap();
    sleep(Duration::from_millis(500)).await;
    send_request(&mut quiet).await;
    sleep(Duration::from_millis(500)).await;
    send_request(&mut quiet).await;
    quiet.write_all(b"GET /in").await.unwrap();
    assert_eq!(read_all(&mut quiet).await, "");
    let mut first = TcpStream::connect(rig.address).await.unwrap();
    first.write_all(b"GET /in").await.unwrap();
    assert_eq!(read_all(&mut first).await, "");
}

#[tokio::test]
async fn a_connection_without_requests_is_eventually_closed() {
    let rig = rig(ConnectionLimits {
        idle_timeout: Duration::from_millis(200),
        ..long_timeouts()
    });
    let mut unused = TcpStream::connect(rig.address).await.unwrap();
    let mut used = TcpStream::connect(rig.address).await.unwrap();
    send_request(&mut used).await;
    for stream in [&mut unused, &mut used] {
        assert_eq!(read_all(stream).await, "");
    }
}

#[tokio::test]
async fn where_connections_run_out_the_longest_idle_goes_first() {
    let rig = rig(ConnectionLimits {
        max_connections: 3,
        ..long_timeouts()
    });
    let connect = || TcpStream::connect(rig.address);
    let mut busy = connect().await.unwrap();
    busy.write_all(b"POST /in/t/s HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{")
        .await
        .unwrap();
    let mut longest = connect().await.unwrap();
    send_request(&mut longest).await;
    let mut idle = connect().await.unwrap();
    send_request(&mut idle).await;
    let mut new = connect().await.unwrap();
    send_request(&mut new).await;
    assert_eq!(read_all(&mut longest).await, "");
    send_request(&mut idle).await;
    busy.write_all(b"}").await.unwrap();
    let mut response = [0; 12];
    busy.read_exact(&mut response).await.unwrap();
    assert_eq!(&response, b"HTTP/1.1 202");
}

#[tokio::test]
async fn an_address_with_as_many_connections_as_it_may_have_gets_no_more() {
    let rig = rig(ConnectionLimits {
        max_connections_per_address: 2,
        ..long_timeouts()
    });
    let connect = || TcpStream::connect(rig.address);
    let held = [connect().await.unwrap(), connect().await.unwrap()];
    until("both are open", || {
        rig.gateway.telemetry.connections().get() == 2
    })
    .await;
    assert_eq!(read_all(&mut connect().await.unwrap()).await, "");
    drop(held);
    until("both are closed", || {
        rig.gateway.telemetry.connections().get() == 0
    })
    .await;
    let response = rig.request("POST /in/t/s HTTP/1.1", b"{}").await;
    assert_eq!(status(&response), "202", "{response}");
}
