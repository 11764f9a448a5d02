//! Backends for benchmarking the real gateway, run in a separate process: a real Redis, an in-memory DynamoDB emulator,
//! and a fake SQS endpoint.
//!
//! The fake SQS stores nothing. It reads a batch, responds to each entry with the digest that SQS would return, and
//! discards it, so that only the gateway is measured. Each backend can add a simulated network delay to every call
//! without limiting the number of concurrent calls.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use hookgate_aws::dynamodb::{DynamoSettings, DynamoStore};
use hookgate_aws_client as aws;
use hookgate_aws_client::AwsSettings;
use hookgate_backends::redis::Redis;
use hookgate_process::clock::SystemClock;
use hookgate_process::clock::skew::ClockSkew;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use md5::{Digest, Md5};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

/// The name of the DynamoDB claims table.
const TABLE: &str = "claims";

/// Runs Redis behind a delaying proxy until the process is killed. Prints the proxy's address.
#[tokio::main(flavor = "current_thread")]
pub async fn redis(delay: Duration) {
    let redis = Redis::start(&[]).expect("a server");
    let address = delay_proxy(redis.address(), delay).await.expect("a port");
    println!("ready: redis://{address}");
    std::future::pending::<()>().await;
}

/// Runs the DynamoDB emulator and the fake SQS until the process is killed. Prints their addresses.
#[tokio::main]
pub async fn aws(delay: Duration) {
    let dynamodb = start_dynamodb().await.expect("a port");
    let dynamodb = delay_proxy(dynamodb, delay).await.expect("a port");
    let sqs = start_fake_sqs(delay).await.expect("a port");
    println!("ready: http://{dynamodb} http://{sqs}");
    std::future::pending::<()>().await;
}

async fn listen() -> io::Result<(TcpListener, SocketAddr)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    Ok((listener, address))
}

/// Starts a proxy that forwards data to `upstream` after `delay`, and returns its address.
async fn delay_proxy(upstream: SocketAddr, delay: Duration) -> io::Result<SocketAddr> {
    if delay.is_zero() {
        return Ok(upstream);
    }
    let (listener, address) = listen().await?;
    tokio::spawn(async move {
        while let Ok((from, _)) = listener.accept().await {
            tokio::spawn(async move {
                let Ok(to) = TcpStream::connect(upstream).await else {
                    return;
                };
                let _ = (from.set_nodelay(true), to.set_nodelay(true));
                let (from, client_writer) = from.into_split();
                let (mut responses, to) = to.into_split();
                let mut client_writer = client_writer;
                tokio::spawn(
                    async move { tokio::io::copy(&mut responses, &mut client_writer).await },
                );
                copy_delayed(from, to, delay).await;
            });
        }
    });
    Ok(address)
}

/// Copies data with a delay. Reading continues while earlier chunks are still being delayed.
async fn copy_delayed(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) {
    let (send, mut in_transit) = mpsc::unbounded_channel::<(Instant, Bytes)>();
    tokio::spawn(async move {
        let mut chunk = vec![0; 64 << 10];
        while let Ok(length @ 1..) = from.read(&mut chunk).await {
            let chunk = Bytes::copy_from_slice(&chunk[..length]);
            if send.send((Instant::now() + delay, chunk)).is_err() {
                return;
            }
        }
    });
    while let Some((due, chunk)) = in_transit.recv().await {
        sleep_until(due).await;
        if to.write_all(&chunk).await.is_err() {
            return;
        }
    }
}

/// Starts an in-process DynamoDB emulator, creates the claims table, and returns the address.
async fn start_dynamodb() -> io::Result<SocketAddr> {
    let database = dynoxide::Database::memory().map_err(io::Error::other)?;
    let (listener, address) = listen().await?;
    tokio::spawn(dynoxide::server::serve_on(listener, database));
    let timeout = Duration::from_secs(5);
    let aws_settings = AwsSettings {
        region: Some("eu-central-1".into()),
        endpoint: Some(format!("http://{address}")),
        proxy: None,
    };
    let sdk_config = aws::configuration(&aws_settings, timeout).await;
    let settings = DynamoSettings {
        aws: aws_settings,
        table: TABLE.into(),
        timeout,
    };
    let skew_monitor = (
        Arc::new(ClockSkew::new("dynamodb")),
        Arc::new(SystemClock) as _,
    );
    let store = DynamoStore::new(&sdk_config, &settings, skew_monitor);
    store.create_table().await.map_err(io::Error::other)?;
    Ok(address)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Batch {
    entries: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    id: String,
    message_body: String,
}

/// Starts a server that responds like an SQS FIFO queue, and returns its address.
async fn start_fake_sqs(delay: Duration) -> io::Result<SocketAddr> {
    let (listener, address) = listen().await?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let _ = stream.set_nodelay(true);
            let service = service_fn(move |request| async move {
                let response = respond(request).await;
                sleep(delay).await;
                Ok::<_, Infallible>(response)
            });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    Ok(address)
}

async fn respond(request: Request<Incoming>) -> Response<Full<Bytes>> {
    let target = request.headers().get("x-amz-target").cloned();
    let body = request.into_body().collect().await;
    let body = body.map(http_body_util::Collected::to_bytes);
    let target = target.as_ref().and_then(|target| target.to_str().ok());
    let (status, reply) = match target.and_then(|target| target.strip_prefix("AmazonSQS.")) {
        Some("SendMessageBatch") => batch_response(&body.unwrap_or_default()),
        Some("GetQueueAttributes") => (200, queue_attributes()),
        _ => (
            400,
            json!({ "__type": "com.amazonaws.sqs#UnsupportedOperation" }),
        ),
    };
    let mut response = Response::new(Full::from(reply.to_string()));
    *response.status_mut() = http::StatusCode::from_u16(status).expect("a status");
    let content_type = http::HeaderValue::from_static("application/x-amz-json-1.0");
    response.headers_mut().insert("content-type", content_type);
    response
}

/// Responds to a batch of messages. Like SQS, it rejects the gateway's probe message, whose body is deliberately
/// invalid.
fn batch_response(body: &[u8]) -> (u16, Value) {
    let batch: Batch = serde_json::from_slice(body).expect("a batch");
    if batch
        .entries
        .iter()
        .any(|entry| entry.message_body == "\u{1}")
    {
        let rejection = json!({ "__type": "com.amazonaws.sqs#InvalidMessageContents" });
        return (400, rejection);
    }
    let entries = batch.entries.iter().map(|entry| {
        let digest = HEXLOWER.encode(&Md5::digest(&entry.message_body));
        json!({ "Id": entry.id, "MessageId": entry.id, "MD5OfMessageBody": digest, "SequenceNumber": "1" })
    });
    let entries: Vec<_> = entries.collect();
    (200, json!({ "Successful": entries, "Failed": [] }))
}

fn queue_attributes() -> Value {
    json!({ "Attributes": {
        "FifoQueue": "true",
        "DeduplicationScope": "messageGroup",
        "FifoThroughputLimit": "perMessageGroupId",
        "MaximumMessageSize": "1048576",
        "MessageRetentionPeriod": "345600",
        "ApproximateNumberOfMessages": "0",
    } })
}
