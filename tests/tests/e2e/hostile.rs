//! Tests the real binary with malicious clients. The gateway must disconnect them, keep its memory bounded, and serve
//! other clients in the meantime.

mod frames;

use std::sync::Arc;

use frames::Frame;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::{DEADLINE, until};
use hookgate_tests::provider::{Connection, Signed};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::setup::{self, SECRET};

const MIB: usize = 1 << 20;

/// Starts a gateway with the lines `server` added to its `[server]` section, and warms it up with one delivery.
async fn gateway(server: &str) -> (TempDir, Gateway) {
    let head = setup::base_config().replace("[server]\n", &format!("[server]\n{server}\n"));
    let config = head + &setup::orders_source("acme", "orders", "SECRET");
    let directory = setup::configured_directory(&config);
    let gateway = setup::serve(directory.path()).await;
    assert_eq!(status(&gateway, "warm").await, 202);
    (directory, gateway)
}

fn order(id: &str) -> Signed {
    setup::order("acme/orders", SECRET, id, "c-1", "note")
}

/// Sends a valid delivery on a new connection and returns the response status.
async fn status(gateway: &Gateway, id: &str) -> u16 {
    let mut connection = Connection::to(gateway.ingress);
    let response = timeout(DEADLINE, connection.deliver(&order(id))).await;
    response
        .expect("a response in time")
        .expect("a response")
        .status
}

/// Opens and resets HTTP/2 streams until the gateway closes the connection. Returns the frames received and the number
/// of streams sent.
async fn reset_rapidly(gateway: &Gateway, limit: u32) -> (Vec<Frame>, u32) {
    let stream = TcpStream::connect(gateway.ingress)
        .await
        .expect("a connection");
    let (mut from, mut to) = stream.into_split();
    let send_frames = async move {
        let mut bytes = frames::connection_preface();
        let mut sent_count = 0;
        while sent_count < limit {
            for number in sent_count..sent_count + 100 {
                bytes.extend(frames::request(2 * number + 1, "/in/acme/orders"));
                bytes.extend(frames::reset(2 * number + 1));
            }
            if to.write_all(&bytes).await.is_err() {
                break;
            }
            bytes.clear();
            sent_count += 100;
        }
        // Return the write half, so that it stays open until the gateway has sent everything.
        (sent_count, to)
    };
    let read_frames = async move {
        let mut output = Vec::new();
        let _ = from.read_to_end(&mut output).await;
        frames::parse_frames(&output)
    };
    let results = timeout(DEADLINE, async { tokio::join!(read_frames, send_frames) }).await;
    let (output, (sent_count, _)) = results.expect("the gateway closes the connection");
    (output, sent_count)
}

#[tokio::test]
async fn a_client_that_opens_and_resets_streams_rapidly_is_cut_off_and_others_are_served() {
    const MAX_RESET_STREAMS: u32 = 1_000_000;
    let (_directory, gateway) = gateway("").await;
    // Send few enough streams that the gateway reads them all. Otherwise a TCP reset could discard its GOAWAY frame.
    let (output, _) = reset_rapidly(&gateway, 100).await;
    let goaway = output.iter().find_map(Frame::goaway);
    let (last, code) = goaway.expect("the client is told why");
    assert_eq!(code, frames::ENHANCE_YOUR_CALM);
    assert!(last < 200, "{last} is no stream that was opened");
    let memory_before = gateway.memory().expect("its memory");
    for round in 0..20 {
        let id = format!("good-{round}");
        let (attack, good) = tokio::join!(
            reset_rapidly(&gateway, MAX_RESET_STREAMS),
            status(&gateway, &id)
        );
        assert_eq!(good, 202, "in round {round}");
        let (output, sent) = attack;
        assert!(sent < MAX_RESET_STREAMS, "it was let do all that it wanted");
        if let Some((last, code)) = output.iter().find_map(Frame::goaway) {
            assert_eq!(code, frames::ENHANCE_YOUR_CALM, "in round {round}");
            let opened_streams = last.div_ceil(2);
            assert!(
                opened_streams < 1000,
                "{opened_streams} streams of one connection were begun"
            );
        }
    }
    let memory_growth = gateway
        .memory()
        .expect("its memory")
        .saturating_sub(memory_before);
    assert!(
        memory_growth < 32 * MIB,
        "{memory_growth} bytes more than before"
    );
}

#[tokio::test]
async fn streams_that_are_reset_once_they_are_read_leave_nothing_behind() {
    let (_directory, gateway) = gateway("").await;
    let memory_before = gateway.memory().expect("its memory");
    let mut stream = TcpStream::connect(gateway.ingress)
        .await
        .expect("a connection");
    stream
        .write_all(&frames::connection_preface())
        .await
        .expect("the gateway reads");
    // The bytes received for each request: its path, its one header and one byte of its body, regardless of the
    // declared length.
    let bytes_per_stream = "/in/acme/orders".len() + "content-length".len() + "60000".len() + 1;
    let bytes_per_stream = i64::try_from(bytes_per_stream).expect("a small number");
    for round in 0..50 {
        // Stay below the limit on concurrent streams.
        let streams = (100 * round..100 * (round + 1)).map(|n| 2 * n + 1);
        let upload_frames = streams
            .clone()
            .flat_map(|n| frames::upload(n, "/in/acme/orders", 60_000));
        for (bytes, condition) in [
            (upload_frames.collect::<Vec<_>>(), 100 * bytes_per_stream),
            (streams.flat_map(frames::reset).collect(), 0),
        ] {
            stream
                .write_all(&bytes)
                .await
                .expect("the gateway reads on");
            until(
                "the streams have their memory, or gave it back",
                async || gateway.metric("hookgate_in_flight_bytes").await.ok() == Some(condition),
            )
            .await;
        }
    }
    let memory_growth = gateway
        .memory()
        .expect("its memory")
        .saturating_sub(memory_before);
    assert!(
        memory_growth < 32 * MIB,
        "{memory_growth} bytes more than before"
    );
    assert_eq!(status(&gateway, "good").await, 202);
}

/// The way in which a malicious client keeps a connection open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SlowClient {
    /// Sends nothing.
    Silent,
    /// Stops in the middle of the request headers.
    HalfHead,
    /// Withholds the last byte of the body.
    HalfBody,
    /// Sends a header that never ends.
    EndlessHead,
    /// Sends body chunks without end.
    EndlessBody,
}

const SLOW_CLIENTS: [SlowClient; 5] = [
    SlowClient::Silent,
    SlowClient::HalfHead,
    SlowClient::HalfBody,
    SlowClient::EndlessHead,
    SlowClient::EndlessBody,
];

impl SlowClient {
    fn first_bytes(self) -> Vec<u8> {
        const PARTIAL_HEAD: &str = "POST /in/acme/orders HTTP/1.1\r\nhost: gateway\r\n";
        match self {
            Self::Silent => Vec::new(),
            Self::HalfHead | Self::EndlessHead => format!("{PARTIAL_HEAD}x-slow: ").into_bytes(),
            Self::HalfBody => {
                let body = "x".repeat(999);
                format!("{PARTIAL_HEAD}content-length: 1000\r\n\r\n{body}").into_bytes()
            }
            Self::EndlessBody => {
                format!("{PARTIAL_HEAD}transfer-encoding: chunked\r\n\r\n").into_bytes()
            }
        }
    }

    /// Returns the bytes that this client sends repeatedly, if any.
    fn next_bytes(self) -> Option<Vec<u8>> {
        match self {
            Self::EndlessHead => Some(vec![b'x'; 4096]),
            Self::EndlessBody => Some([b"1000\r\n", &[b'x'; 4096][..], b"\r\n"].concat()),
            _ => None,
        }
    }

    /// Returns the status codes that this client may get before the connection is closed. An empty string means no
    /// response.
    fn allowed_statuses(self) -> &'static [&'static str] {
        match self {
            Self::Silent | Self::HalfHead => &["", "408"],
            Self::HalfBody => &["408", "503"],
            Self::EndlessHead => &["431"],
            Self::EndlessBody => &["413", "503"],
        }
    }
}

/// Opens a connection. The returned future holds it until the gateway closes it, and yields the response status.
async fn open_slow(gateway: &Gateway, kind: SlowClient) -> impl Future<Output = String> + use<> {
    let mut stream = TcpStream::connect(gateway.ingress)
        .await
        .expect("a connection");
    stream
        .write_all(&kind.first_bytes())
        .await
        .expect("the beginning is taken");
    async move {
        let (mut from, mut to) = stream.split();
        let sending = async {
            if let Some(bytes) = kind.next_bytes() {
                while to.write_all(&bytes).await.is_ok() {}
            }
            std::future::pending::<()>().await;
        };
        let mut output = Vec::new();
        tokio::select! {
            _ = from.read_to_end(&mut output) => {}
            () = sending => {}
        }
        let output = String::from_utf8_lossy(&output);
        output.split(' ').nth(1).unwrap_or_default().to_owned()
    }
}

/// Raises the open file limit of this process, and so of the gateways that it starts afterwards.
fn raise_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised_limit = Rlimit {
        current: limit.maximum,
        ..limit
    };
    setrlimit(Resource::Nofile, raised_limit).expect("the hard limit may be had");
}

#[tokio::test]
async fn a_thousand_slow_or_endless_connections_use_little_memory_and_block_no_sender() {
    const CONNECTIONS_PER_KIND: usize = 200;
    raise_file_limit();
    let server = "max_body = \"64KiB\"\nmemory_budget = \"8MiB\"\nheader_timeout = \"3s\"\nidle_timeout = \"3s\"\nbody_timeout = \"3s\"";
    let (_directory, gateway) = gateway(server).await;
    let gateway = Arc::new(gateway);
    let memory_before = gateway.memory().expect("its memory");
    let mut queued = JoinSet::new();
    let (endless, slow): (Vec<SlowClient>, _) = SLOW_CLIENTS
        .into_iter()
        .partition(|kind| kind.next_bytes().is_some());
    for kind in slow.repeat(CONNECTIONS_PER_KIND) {
        let until_closed = open_slow(&gateway, kind).await;
        queued.spawn(async move { (kind, timeout(DEADLINE, until_closed).await) });
    }
    // Open the slow connections before starting the endless clients, which use up the CPU. The slow connections must
    // all be open at the same time, and they soon time out.
    until("the slow connections are open", async || {
        let open_connections = gateway
            .metric("hookgate_connections")
            .await
            .unwrap_or_default();
        usize::try_from(open_connections)
            .is_ok_and(|open_connections| open_connections >= slow.len() * CONNECTIONS_PER_KIND)
    })
    .await;
    // Allow for the body memory budget plus 32 KiB per connection.
    let memory_limit = 8 * MIB + SLOW_CLIENTS.len() * CONNECTIONS_PER_KIND * (32 << 10);
    let others_are_served = async |when: &str| {
        assert_eq!(status(&gateway, when).await, 202);
        let memory_growth = gateway
            .memory()
            .expect("its memory")
            .saturating_sub(memory_before);
        assert!(
            memory_growth < memory_limit,
            "{when}: {memory_growth} bytes more than before; {memory_limit} are the bound"
        );
    };
    others_are_served("slow").await;
    for kind in endless.repeat(CONNECTIONS_PER_KIND) {
        let until_closed = open_slow(&gateway, kind).await;
        queued.spawn(async move { (kind, timeout(DEADLINE, until_closed).await) });
    }
    others_are_served("endless").await;
    while let Some(exit) = queued.join_next().await {
        let (kind, output) = exit.expect("a client");
        let output = output.expect("the gateway closes every connection");
        assert!(
            kind.allowed_statuses().contains(&output.as_str()),
            "{kind:?} was told {output:?}"
        );
    }
    assert_eq!(status(&gateway, "afterwards").await, 202);
}

/// Opens `count` connections in sequence. Each sends one request and then stays idle.
async fn open_idle_connections(gateway: &Gateway, count: usize) -> Vec<TcpStream> {
    let mut open = Vec::with_capacity(count);
    for _ in 0..count {
        let mut stream = TcpStream::connect(gateway.ingress)
            .await
            .expect("a connection");
        let request = stream.write_all(b"HEAD /in/acme/none HTTP/1.1\r\nhost: gateway\r\n\r\n");
        request.await.expect("it is taken");
        let read_result = timeout(DEADLINE, stream.read(&mut [0; 512])).await;
        assert_ne!(read_result.expect("in time").expect("a response"), 0);
        open.push(stream);
    }
    open
}

#[tokio::test]
async fn ten_thousand_idle_connections_are_cheap_and_are_evicted_for_new_ones() {
    const MAX_CONNECTIONS: usize = 10_000;
    raise_file_limit();
    let (_directory, gateway) = gateway("").await;
    let memory_before = gateway.memory().expect("its memory");
    let open = open_idle_connections(&gateway, MAX_CONNECTIONS + 200).await;
    let memory_growth = gateway
        .memory()
        .expect("its memory")
        .saturating_sub(memory_before);
    assert_eq!(status(&gateway, "more").await, 202);
    assert!(
        memory_growth < MAX_CONNECTIONS * (32 << 10),
        "{memory_growth} bytes more than before"
    );
    drop(open);
}

#[tokio::test]
async fn idle_connections_are_evicted_when_file_descriptors_run_out() {
    let config = setup::base_config() + &setup::orders_source("acme", "orders", "SECRET");
    let directory = setup::configured_directory(&config);
    let mut command = tokio::process::Command::new("sh");
    command
        .args(["-c", "ulimit -n 164 && exec \"$0\" serve"])
        .arg(gateway::built_path("hookgate"))
        .current_dir(directory.path())
        .env("SECRET", SECRET)
        .kill_on_drop(true);
    let gateway = Gateway::launch(command, directory.path()).await;
    let _open = open_idle_connections(&gateway, 300).await;
    assert_eq!(status(&gateway, "more").await, 202);
}
