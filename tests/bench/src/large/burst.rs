//! Sends bursts of large GitHub deliveries. The bodies differ only at the end, so they share memory and signing work.

use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ring::hmac;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;
use tokio::task::JoinSet;

use crate::decision::{SIGNATURE_HEADER, native_key};

/// The number of concurrent deliveries in a burst.
pub const DELIVERIES_PER_BURST: u32 = 32;
/// Each burst leaves 800 MB in the payload directory.
const MAX_BURSTS: u32 = 5;
const TEXT_LENGTH: usize = 25_000_000;
/// The pause before each burst, in which the small events are measured alone.
pub const PAUSE_BEFORE_BURST: Duration = Duration::from_secs(4);
/// A provider's socket buffers are on its own machine. With the default size, the sender would start each burst by filling
/// 128 MiB of them on the gateway's cores.
const SEND_BUFFER: u32 = 64 << 10;

/// A request's head, the shared start of its body, and the end of its body.
pub type RequestParts = [Bytes; 3];

/// The results of all bursts.
#[derive(Default)]
pub struct BurstResults {
    /// The time during which each burst was in flight.
    pub periods: Vec<Range<Instant>>,
    /// The status code or the error of each delivery.
    pub statuses: Vec<String>,
}

/// Returns the signed requests of each burst.
pub fn prepare_bursts() -> Vec<Vec<RequestParts>> {
    let text = "x".repeat(TEXT_LENGTH);
    let body_prefix = Bytes::from(format!(r#"{{"action":"opened","text":"{text}","#));
    let mut prefix_hmac = hmac::Context::with_key(&native_key());
    prefix_hmac.update(&body_prefix);
    let request = |number: u32| {
        let end = format!(r#""repository":{{"id":{number}}}}}"#);
        let mut context = prefix_hmac.clone();
        context.update(end.as_bytes());
        let head = format!(
            "POST /in/t/gh HTTP/1.1\r\nhost: ladder\r\ncontent-type: application/json\r\nx-github-event: issues\r\n\
             x-github-delivery: large-{number}\r\n{SIGNATURE_HEADER}: sha256={}\r\ncontent-length: {}\r\n\r\n",
            data_encoding::HEXLOWER.encode(context.sign().as_ref()),
            body_prefix.len() + end.len()
        );
        [Bytes::from(head), body_prefix.clone(), Bytes::from(end)]
    };
    (0..MAX_BURSTS)
        .map(|burst| {
            (0..DELIVERIES_PER_BURST)
                .map(|n| request(burst * DELIVERIES_PER_BURST + n))
                .collect()
        })
        .collect()
}

/// Sends one burst after another. No burst starts shortly before `end`.
#[tokio::main(flavor = "current_thread")]
pub async fn send_all(
    address: SocketAddr,
    bursts: Vec<Vec<RequestParts>>,
    end: Instant,
) -> BurstResults {
    let mut results = BurstResults::default();
    for burst in bursts {
        if Instant::now() + 2 * PAUSE_BEFORE_BURST > end {
            break;
        }
        tokio::time::sleep(PAUSE_BEFORE_BURST).await;
        let started = Instant::now();
        let send_tasks: JoinSet<_> = burst
            .into_iter()
            .map(|parts| send(address, parts))
            .collect();
        for status in send_tasks.join_all().await {
            results
                .statuses
                .push(status.unwrap_or_else(|error| error.to_string()));
        }
        results.periods.push(started..Instant::now());
    }
    results
}

async fn send(address: SocketAddr, parts: RequestParts) -> io::Result<String> {
    let socket = TcpSocket::new_v4()?;
    socket.set_send_buffer_size(SEND_BUFFER)?;
    let mut stream = socket.connect(address).await?;
    stream.set_nodelay(true)?;
    for part in parts {
        // The gateway may respond and close the connection before it has read the body.
        if stream.write_all(&part).await.is_err() {
            break;
        }
    }
    let mut line = [0; "HTTP/1.1 202".len()];
    stream.read_exact(&mut line).await?;
    Ok(String::from_utf8_lossy(&line["HTTP/1.1 ".len()..]).into_owned())
}
