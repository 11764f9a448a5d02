//! A provider that sends numbered GitHub events of 2 KiB. They are signed beforehand, because it shares the cores with the
//! server under test.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use data_encoding::HEXLOWER;
use http::header::{CONTENT_TYPE, HOST};
use http::{HeaderValue, Request, StatusCode, Uri};
use http_body_util::Full;
use ring::hmac;
use tokio::task::JoinSet;

use crate::decision::{SIGNATURE_HEADER, native_key};
use crate::open_loop::{self, Latencies, Pace, connect, send_for_status};
use crate::queue::Result;

pub const BODY_LENGTH: usize = 2048;
pub const CONNECTIONS: usize = 32;
pub const OPEN_CONNECTIONS: usize = 128;

/// The number of ordering keys that gives each event its own.
pub const DISTINCT_KEYS: u32 = u32::MAX;

/// Returns random letters and digits for an event, so that compression does not flatter a store.
pub fn text(number: u32, length: usize) -> &'static str {
    const TEXT_POOL_BYTES: usize = 16 << 20;
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let mut random = fastrand::Rng::with_seed(1);
        (0..TEXT_POOL_BYTES + BODY_LENGTH)
            .map(|_| random.alphanumeric())
            .collect()
    });
    let start = number as usize * BODY_LENGTH % TEXT_POOL_BYTES;
    &TEXT[start..start + length]
}

/// Returns a body whose last digits are `number`. They are a string, because qhook deduplicates only by strings.
fn body(number: u32, keys: u32) -> String {
    let head = format!(
        r#"{{"action":"opened","repository":{{"id":{}}},"text":""#,
        number % keys
    );
    let tail = format!(r#"","n":"{number}"}}"#);
    [
        head.as_str(),
        text(number, BODY_LENGTH - head.len() - tail.len()),
        tail.as_str(),
    ]
    .concat()
}

/// A supply of signed events.
#[derive(Clone)]
pub struct Events {
    count: u32,
    keys: u32,
    signatures: Arc<[[u8; 32]]>,
}

impl Events {
    pub fn sign(count: u32, keys: u32) -> Self {
        let key = native_key();
        let signatures = (0..count).map(|number| {
            let mut signature = [0_u8; 32];
            signature.copy_from_slice(hmac::sign(&key, body(number, keys).as_bytes()).as_ref());
            signature
        });
        Self {
            count,
            keys,
            signatures: signatures.collect(),
        }
    }

    pub fn count(&self) -> u32 {
        self.count
    }
}

#[derive(Clone)]
pub struct Provider {
    pub address: SocketAddr,
    pub path: Uri,
    /// The status with which the server accepts a new event.
    pub accepted: StatusCode,
    /// The number of events sent so far, which is also the number of the next one.
    pub sent: u32,
    events: Events,
}

impl Provider {
    /// Creates a provider for Hookgate's source `t/gh`.
    pub fn new(address: SocketAddr, events: &Events) -> Self {
        Self {
            address,
            path: Uri::from_static("/in/t/gh"),
            accepted: StatusCode::ACCEPTED,
            sent: 0,
            events: events.clone(),
        }
    }

    fn request(&self, number: u32) -> Request<Full<Bytes>> {
        let signature = HEXLOWER.encode(&self.events.signatures[number as usize]);
        Request::post(self.path.clone())
            .header(HOST, HeaderValue::from_static("ladder"))
            .header(CONTENT_TYPE, HeaderValue::from_static("application/json"))
            .header("x-github-event", HeaderValue::from_static("issues"))
            .header(
                "x-github-delivery",
                format!("00000000-0000-4000-8000-{number:012}"),
            )
            .header(SIGNATURE_HEADER, format!("sha256={signature}"))
            .body(Full::from(body(number, self.events.keys)))
            .expect("a request")
    }

    /// Sends events as fast as they are accepted, until `duration` ends or `limit` events are sent. Returns the rate.
    pub async fn closed_loop(
        &mut self,
        connections: usize,
        duration: Duration,
        limit: u32,
    ) -> Result<f64> {
        let first_number = self.sent;
        let end = (self.sent + limit).min(self.events.count);
        let next_number = Arc::new(AtomicU32::new(first_number));
        let started = Instant::now();
        let mut senders = JoinSet::<Result<()>>::new();
        for _ in 0..connections {
            let provider = self.clone();
            let next_number = Arc::clone(&next_number);
            senders.spawn(async move {
                let mut connection = connect(provider.address).await?;
                while started.elapsed() < duration {
                    let number = next_number.fetch_add(1, Relaxed);
                    if number >= end {
                        break;
                    }
                    let response = send_for_status(&mut connection, provider.request(number)).await;
                    if response != Some(provider.accepted) {
                        return Err(format!("event {number} got the status {response:?}").into());
                    }
                }
                Ok(())
            });
        }
        crate::join_all(senders).await?;
        self.sent = next_number.load(Relaxed).min(end);
        Ok(f64::from(self.sent - first_number) / started.elapsed().as_secs_f64())
    }

    /// Sends events at a fixed rate, and returns the latencies of the responses.
    pub async fn open_loop(&mut self, rate: u32, duration: Duration) -> Result<Latencies> {
        let pace = Pace {
            address: self.address,
            rate,
            duration,
            connections: OPEN_CONNECTIONS,
            accepted: self.accepted,
        };
        let provider = self.clone();
        self.sent += u32::try_from(pace.total())?;
        if self.sent > self.events.count {
            return Err("too few events were signed".into());
        }
        let request = move |index: u64| {
            provider.request(provider.sent + u32::try_from(index).expect("less than the total"))
        };
        Ok(open_loop::send(pace, Box::new(request)).await?)
    }
}
