//! Sends messages to an SQS FIFO queue in batches.
//!
//! Many batches can be in flight concurrently. This is safe because order is guaranteed only between an acknowledged
//! event and events that arrive later, and an event is acknowledged only after its batch has completed. Messages that
//! arrive while a request is in flight are collected into the next batch. If no batch is in flight, a message is sent
//! without delay.
//!
//! Leases are checked when a batch is assembled, and again after its request has been signed. The result of one batch
//! entry affects only that entry's delivery.

mod batch;
mod create;
mod inspect;
mod record;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use aws_config::SdkConfig;
use aws_sdk_sqs::Client;
use batch::{BatchSender, LeasedEntry, MessageBatcher};
use hookgate_aws_client::{AwsHttpClient, AwsSettings, CachingSigner, SkewMonitor};
use hookgate_batch::{BatchRules, Batcher};
use hookgate_interfaces::queue::{EventQueue, QueueError, SendResult};
use hookgate_message::Message;
use hookgate_process::clock::Deadline;

/// Returns whether an error means that the queue does not exist. The two SQS protocols use different codes for this.
fn is_missing_queue_error(error: &str) -> bool {
    error.contains("QueueDoesNotExist") || error.contains("NonExistentQueue")
}

/// The capacity of the channel to the batch sender. When it is full, callers wait in their own tasks.
const MAX_QUEUED_MESSAGES: usize = 4096;

/// The settings for sending to an SQS queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SqsSettings {
    /// The AWS connection settings.
    pub aws: AwsSettings,
    /// The queue's URL.
    pub url: String,
    /// The timeout for one SQS call.
    pub timeout: Duration,
    /// How long an incomplete batch waits for more messages while other batches are in flight.
    pub linger: Duration,
    /// The maximum number of batches in flight.
    pub batches: usize,
    /// The maximum size of a batch in bytes, which is also the maximum size of a message.
    pub max_bytes: usize,
    /// The queues of chosen tenants.
    pub separate: Vec<SeparateQueue>,
}

/// A queue that receives the events of some tenants instead of the shared queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeparateQueue {
    /// The name in the configuration.
    pub name: String,
    /// The queue's URL.
    pub url: String,
    /// The URL of its dead-letter queue, if the worker parks those messages.
    pub dead_letters: Option<String>,
    /// The tenants' names.
    pub tenants: Vec<String>,
}

/// An event queue backed by SQS FIFO.
pub struct SqsQueue {
    client: Client,
    url: String,
    batcher: MessageBatcher,
    settings: SqsSettings,
    /// Batch senders, by URL, for previously configured queues that claim records still refer to.
    recorded: Mutex<HashMap<String, MessageBatcher>>,
    /// The queues of `settings.separate`.
    separate: Vec<SqsQueue>,
}

impl SqsQueue {
    /// Creates the queue client and spawns its batch sender on the current runtime. Makes no network calls.
    pub fn new(shared: &SdkConfig, settings: &SqsSettings, compared: SkewMonitor) -> Self {
        let config = aws_sdk_sqs::config::Builder::from(shared)
            .push_auth_scheme(CachingSigner::default())
            .http_client(AwsHttpClient::client(
                settings.timeout,
                Some(compared),
                settings.aws.proxy.clone(),
            ))
            .build();
        let mut shared = Self::for_url(&Client::from_conf(config), settings, &settings.url);
        for queue in &settings.separate {
            shared
                .separate
                .push(Self::for_url(&shared.client, settings, &queue.url));
        }
        shared
    }

    fn for_url(client: &Client, settings: &SqsSettings, url: &str) -> Self {
        Self {
            batcher: spawn_batcher(client, settings, url),
            client: client.clone(),
            url: url.to_owned(),
            settings: settings.clone(),
            recorded: Mutex::default(),
            separate: Vec::new(),
        }
    }

    /// Returns the shared queue and the separate ones.
    fn all_queues(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.separate)
    }

    fn batcher_for_url(&self, url: &str) -> MessageBatcher {
        let mut recorded = self.recorded.lock().unwrap_or_else(PoisonError::into_inner);
        let batch_sender = recorded
            .entry(url.to_owned())
            .or_insert_with(|| spawn_batcher(&self.client, &self.settings, url));
        batch_sender.clone()
    }
}

/// Spawns a batch sender for the queue at `url`.
fn spawn_batcher(client: &Client, settings: &SqsSettings, url: &str) -> MessageBatcher {
    let sender = Arc::new(BatchSender {
        client: client.clone(),
        url: url.to_owned(),
        timeout: settings.timeout,
    });
    let rules = BatchRules::<LeasedEntry> {
        capacity: MAX_QUEUED_MESSAGES,
        max_calls: hookgate_aws_client::MAX_SQS_BATCH_ENTRIES,
        size: |message| message.entry.size,
        max_bytes: settings.max_bytes,
        max_in_flight: settings.batches,
        linger: settings.linger,
        ends_linger_when_idle: false,
    };
    Batcher::spawn(rules, move |batch| {
        let sender = Arc::clone(&sender);
        async move { sender.send(batch).await }
    })
}

async fn send(
    batcher: &MessageBatcher,
    message: &Message,
    lease: &Deadline,
) -> Result<SendResult, QueueError> {
    let entry = LeasedEntry {
        entry: record::to_entry(message),
        lease: lease.clone(),
    };
    let sender_stopped_error = || {
        Err(QueueError::Ambiguous(
            "the batch sender task has stopped".into(),
        ))
    };
    batcher
        .call(entry)
        .await
        .unwrap_or_else(sender_stopped_error)
}

impl EventQueue for SqsQueue {
    async fn send(&self, message: &Message, lease: &Deadline) -> Result<SendResult, QueueError> {
        send(&self.batcher, message, lease).await
    }

    async fn send_recorded(
        &self,
        queue: &str,
        message: &Message,
        lease: &Deadline,
    ) -> Result<SendResult, QueueError> {
        if let Some(configured) = self.all_queues().find(|configured| configured.url == queue) {
            return configured.send(message, lease).await;
        }
        if !queue.starts_with("http") {
            return Err(QueueError::Gone(
                "the claim refers to a queue that is not an SQS queue".into(),
            ));
        }
        match send(&self.batcher_for_url(queue), message, lease).await {
            // Treat a queue that denies access as gone, so that the caller falls back to the current queue. Otherwise
            // every retry would be rejected and the event would be lost.
            Err(QueueError::Refused(reason))
                if is_missing_queue_error(&reason) || reason.contains("AccessDenied") =>
            {
                Err(QueueError::Gone(reason))
            }
            sent => sent,
        }
    }

    fn name(&self) -> &str {
        &self.url
    }

    fn separate_queue_name(&self, separate: Option<usize>) -> &str {
        let separate = separate.and_then(|index| self.separate.get(index));
        &separate.unwrap_or(self).url
    }
}
