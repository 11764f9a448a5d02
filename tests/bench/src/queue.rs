//! Measures how fast the AWS SDK can receive and delete messages from the embedded queue, in batches of 10.
//!
//! A queue of 1,000 messages and a deep queue are measured in alternating rounds of 1,000 messages, and the table shows
//! the medians. The deep queue is then drained. Each message has a 2 KiB body and its own message group, which is the
//! most expensive case for the queue.

use std::sync::Arc;
use std::time::{Duration, Instant};

use aws_sdk_sqs::config::{BehaviorVersion, Credentials, Region};
use aws_sdk_sqs::types::DeleteMessageBatchRequestEntry;
use aws_sdk_sqs::{Client, Config};
use hookgate_embedded::Embedded;
use hookgate_interfaces::queue::EventQueue as _;
use hookgate_message::Message;
use hookgate_process::clock::{Deadline, SharedClock, SystemClock};
use tempfile::TempDir;
use tokio::task::JoinSet;

use crate::decision::SECRET;
use crate::program::{Program, disk_use};
use crate::provider::{BODY_LENGTH, text};

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const ROUND_EVENTS: u32 = 1_000;
const ROUNDS: u32 = 15;
const SENDERS: u32 = 256;
const CONFIG: &str = "server.listen = '127.0.0.1:0'\nadmin.listen = '127.0.0.1:0'\nplugins.directory = '.'\n\
    queue.listen = { address = '127.0.0.1:0', access_keys.ladder = 'env:SECRET' }\n";

/// A gateway whose embedded queue was filled before it started.
pub struct Queue {
    pub gateway: Program,
    sqs: Client,
    pub url: String,
    /// The address on which the gateway accepts webhooks.
    pub ingress: std::net::SocketAddr,
    pub directory: TempDir,
    start: Duration,
}

pub fn message(number: u32, keys: u32) -> Message {
    let context = serde_json::json!({
        "v": 1, "encoding": "identity", "received_at": 1, "delivery": uuid::Uuid::nil(), "generation": 0,
        "plugin": { "name": "github", "version": "0.1.0" }, "headers": [["x-fill", "a".repeat(350)]],
    });
    let attributes = [
        ("ce-id", number.to_string()),
        ("ce-source", "/t/gh".into()),
        ("ce-type", "github.push".into()),
        ("ce-time", "2026-01-01T00:00:00Z".into()),
        ("hookgate", context.to_string()),
    ];
    Message {
        deduplication_id: format!("t.gh.{number}"),
        group_id: format!("t.gh.{}", number % keys),
        attributes: attributes.map(|(name, value)| (name.into(), value)).into(),
        body: text(number, BODY_LENGTH).into(),
    }
}

pub async fn filled_queue_directory(depth: u32, keys: u32) -> Result<TempDir> {
    let directory = tempfile::tempdir()?;
    let clock: SharedClock = Arc::new(SystemClock);
    let lease = Deadline::start(&clock, Duration::from_hours(1));
    let queue = Arc::new(Embedded::open(
        &directory.path().join("data"),
        clock,
        Duration::ZERO,
    )?);
    let mut senders = JoinSet::new();
    for first in 0..SENDERS {
        let queue = Arc::clone(&queue);
        let lease = lease.clone();
        senders.spawn(async move {
            for number in (first..depth).step_by(SENDERS as usize) {
                queue.send(&message(number, keys), &lease).await?;
            }
            Ok(())
        });
    }
    crate::join_all(senders).await?;
    Ok(directory)
}

impl Queue {
    pub async fn start(program: &str, depth: u32, keys: u32) -> Result<Self> {
        Self::serve(program, filled_queue_directory(depth, keys).await?, "")
    }

    /// Starts a gateway in `directory`, with `extra_config` appended to its configuration.
    pub fn serve(program: &str, directory: TempDir, extra_config: &str) -> Result<Self> {
        let config = directory.path().join("hookgate.toml");
        std::fs::write(&config, format!("{CONFIG}{extra_config}"))?;
        let started = Instant::now();
        let gateway = Program::spawn(&mut Program::command(program, "serve", &config))?;
        let start = started.elapsed();
        let [ingress, _, listener] = gateway.addresses[..] else {
            return Err("the gateway has no queue listener".into());
        };
        let endpoint = format!("http://{listener}");
        let config = Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new("us-east-1"))
            .endpoint_url(&endpoint)
            .credentials_provider(Credentials::new("ladder", SECRET, None, None, "ladder"))
            .http_client(aws_smithy_http_client::Builder::new().build_http());
        let sqs = Client::from_conf(config.build());
        Ok(Self {
            gateway,
            sqs,
            url: format!("{endpoint}/000000000000/events.fifo"),
            ingress,
            directory,
            start,
        })
    }

    /// Receives and deletes `messages` messages with `clients` concurrent clients, and returns the elapsed time.
    pub async fn consume(&self, messages: u32, clients: u32) -> Result<Duration> {
        let mut tasks = JoinSet::new();
        let started = Instant::now();
        for first in 0..clients {
            let sqs = self.sqs.clone();
            tasks.spawn(async move {
                for _ in (first..messages / 10).step_by(clients as usize) {
                    consume_ten(&sqs).await?;
                }
                Ok(())
            });
        }
        crate::join_all(tasks).await?;
        Ok(started.elapsed())
    }

    /// Returns an error unless every message has been deleted.
    pub async fn expect_empty(&self) -> Result<()> {
        let request = self.sqs.get_queue_attributes().queue_url(&self.url);
        let names = [
            "ApproximateNumberOfMessages",
            "ApproximateNumberOfMessagesNotVisible",
        ];
        let response = request
            .set_attribute_names(Some(names.map(Into::into).into()))
            .send()
            .await?;
        match response.attributes.ok_or("no attributes")? {
            counts if counts.values().all(|count| count == "0") => Ok(()),
            counts => Err(format!("messages are left: {counts:?}").into()),
        }
    }

    /// Returns the database's size on disk and the gateway's memory use, formatted as text.
    fn sizes(&self) -> Result<String> {
        Ok(format!(
            "{} MiB on disk, {} MiB in memory",
            disk_use(&self.directory.path().join("data")) >> 20,
            self.gateway.memory()?
        ))
    }
}

async fn consume_ten(sqs: &Client) -> Result<()> {
    let receive = sqs.receive_message().queue_url("events.fifo");
    let receive = receive
        .max_number_of_messages(10)
        .message_attribute_names("All");
    let mut delete = sqs.delete_message_batch().queue_url("events.fifo");
    for message in receive.send().await?.messages.unwrap_or_default() {
        let entry = DeleteMessageBatchRequestEntry::builder().set_id(message.message_id);
        delete = delete.entries(entry.set_receipt_handle(message.receipt_handle).build()?);
    }
    match delete.send().await?.successful.len() {
        10 => Ok(()),
        deleted => Err(format!("{deleted} of 10 were deleted").into()),
    }
}

/// Benchmarks the gateway binary at the path `program` and prints the results as Markdown.
#[tokio::main]
pub async fn measure(program: &str, depth: u32) -> Result<()> {
    eprintln!("filling a queue with {depth} messages");
    let deep_queue = Queue::start(program, depth + 2 * ROUNDS * ROUND_EVENTS, u32::MAX).await?;
    println!(
        "{depth} messages: a start of {:.1?}, {}\n",
        deep_queue.start,
        deep_queue.sizes()?
    );
    println!(
        "| clients | messages/s from {ROUND_EVENTS} | from {depth} | ratio |\n|---|---|---|---|"
    );
    for clients in [1, 8] {
        let mut shallow_results = Vec::new();
        let mut deep_results = Vec::new();
        for _ in 0..ROUNDS {
            shallow_results.push(
                Queue::start(program, ROUND_EVENTS, ROUND_EVENTS)
                    .await?
                    .consume(ROUND_EVENTS, clients)
                    .await?,
            );
            deep_results.push(deep_queue.consume(ROUND_EVENTS, clients).await?);
        }
        let [shallow, deep_queue] = [shallow_results, deep_results]
            .map(|times| f64::from(ROUND_EVENTS) / crate::median(times).as_secs_f64());
        println!(
            "| {clients} | {shallow:.0} | {deep_queue:.0} | {:.2} |",
            deep_queue / shallow
        );
    }
    eprintln!("emptying it");
    let rate = f64::from(depth) / deep_queue.consume(depth, 8).await?.as_secs_f64();
    tokio::time::sleep(Duration::from_secs(15)).await;
    println!(
        "\nemptied by 8 clients at {rate:.0} messages/s; 15 s later {}",
        deep_queue.sizes()?
    );
    Ok(())
}
