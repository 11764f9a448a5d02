//! Simulates a tenant that uses as many resources as it can: a flood of valid deliveries, a plugin with an infinite
//! loop, slowly sent bodies, and signing keys at URLs that never respond. For comparison, this module also provides a
//! plain process that uses the same amount of CPU.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::open_loop::{self, Load};

/// The number of concurrent clients that call the looping plugin. The next two constants count the slowly sent bodies
/// and the requests that need a key fetched.
const CPU_BOUND_REQUESTS: usize = 8;
const TRICKLING_CONNECTIONS: usize = 200;
const KEY_FETCH_REQUESTS: usize = 16;
/// How long a client waits for a response before it starts a new request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Writes a plugin that runs an infinite loop to `file`.
pub fn write_endless_plugin(file: &str) -> std::io::Result<()> {
    let guest = include_str!("../../guests/spin.wat");
    std::fs::write(file, hookgate_fuzz::component(guest))
}

/// Runs a key server that accepts connections and never responds.
#[tokio::main(flavor = "current_thread")]
pub async fn run_unresponsive_server() -> std::io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("ready: {}", listener.local_addr()?);
    let mut connections = Vec::new();
    loop {
        connections.push(listener.accept().await?);
    }
}

/// Runs all of the tenant's abusive clients for the duration of `flood`. Prints how many of the flood's deliveries were
/// measured and how many were rejected.
pub fn run_abusive_clients(flood: Load) -> std::io::Result<()> {
    let address = flood.address;
    thread::spawn(move || spawn_background_clients(address));
    let latencies = open_loop::run(flood)?;
    println!("RESULT {} {}", latencies.count(), latencies.failed);
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn spawn_background_clients(to: SocketAddr) {
    for number in 0..TRICKLING_CONNECTIONS {
        tokio::spawn(trickle(to, Duration::from_millis(5 * number as u64)));
    }
    for _ in 0..CPU_BOUND_REQUESTS {
        tokio::spawn(send_repeatedly(to, |_| post("spin", "{}")));
    }
    for client in 0..KEY_FETCH_REQUESTS {
        tokio::spawn(send_repeatedly(to, move |n| unknown_key_request(client, n)));
    }
    std::future::pending::<()>().await;
}

fn post(source: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "POST /in/a/{source} HTTP/1.1\r\nhost: ladder\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
    )
}

/// Returns an SNS notification whose certificate URL is different for each client and `number`.
fn unknown_key_request(client: usize, number: u64) -> String {
    let url = format!(
        "https://sns.eu-west-1.amazonaws.com/SimpleNotificationService-{client}-{number}.pem"
    );
    let body = format!(
        r#"{{"Type":"Notification","MessageId":"{number}","TopicArn":"arn:aws:sns:eu-west-1:123456789012:a","Message":"m","Timestamp":"2026-01-01T00:00:00.000Z","SignatureVersion":"2","Signature":"AAAA","SigningCertURL":"{url}"}}"#
    );
    post("sns", &body)
}

/// Sends requests sequentially, each on a new connection.
async fn send_repeatedly(to: SocketAddr, request: impl Fn(u64) -> String) {
    for number in 0.. {
        let query = async {
            let mut stream = TcpStream::connect(to).await?;
            stream.write_all(request(number).as_bytes()).await?;
            stream.read_to_end(&mut Vec::new()).await
        };
        if !matches!(timeout(REQUEST_TIMEOUT, query).await, Ok(Ok(_))) {
            sleep(Duration::from_millis(10)).await;
        }
    }
}

/// Sends large bodies at ten bytes per second.
async fn trickle(to: SocketAddr, after: Duration) {
    sleep(after).await;
    loop {
        let Ok(mut stream) = TcpStream::connect(to).await else {
            continue;
        };
        let head = b"POST /in/a/gh HTTP/1.1\r\nhost: ladder\r\ncontent-length: 900000\r\n\r\n";
        let mut is_open = stream.write_all(head).await.is_ok();
        while is_open {
            sleep(Duration::from_millis(100)).await;
            is_open = stream.write_all(b"x").await.is_ok();
        }
    }
}

/// Keeps the CPU busy at `thousandths` / 1000 of a core for the duration `duration`.
pub fn burn_cpu(thousandths: u32, duration: Duration) {
    let threads = thousandths.div_ceil(1000).max(1);
    let busy_fraction = f64::from(thousandths) / f64::from(threads) / 1000.0;
    let started = Instant::now();
    let compute = move || {
        let mut busy_time = Duration::ZERO;
        while started.elapsed() < duration {
            if busy_time > started.elapsed().mul_f64(busy_fraction) {
                thread::park_timeout(Duration::from_micros(500));
                continue;
            }
            // Like a server with a backlog, this loop makes up later for CPU time that it did not get immediately.
            let slice_started = Instant::now();
            while slice_started.elapsed() < Duration::from_micros(200) {
                std::hint::spin_loop();
            }
            busy_time += Duration::from_micros(200);
        }
    };
    let threads: Vec<_> = (0..threads).map(|_| thread::spawn(compute)).collect();
    for thread in threads {
        let _ = thread.join();
    }
}
