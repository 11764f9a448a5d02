//! Test fixtures for DynamoDB (an in-process emulator with one database per test) and SQS (one shared emulator process
//! with one account per test).

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use aws_config::SdkConfig;
use aws_sdk_sqs::config::{Credentials, SharedCredentialsProvider};
use aws_sdk_sqs::types::{MessageSystemAttributeName, QueueAttributeName};
use hookgate_aws::dynamodb::{DynamoSettings, DynamoStore};
use hookgate_aws::sqs::{SqsQueue, SqsSettings};
use hookgate_aws_client as aws;
use hookgate_aws_client::{AwsSettings, SkewMonitor};
use hookgate_backends::aws::Aws;
use hookgate_backends::proxy::dynamodb::DynamoProxy;
use hookgate_interfaces::identity::EventKey;
use hookgate_interfaces::queue::SendResult;
use hookgate_message::Message;
use hookgate_process::clock::skew::ClockSkew;
use hookgate_process::clock::{SharedClock, SystemClock};
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use crate::contract::{QueueBench, StoreBench, Time, scanned_ids};

/// The timeout for one call. It is generous so that a busy machine does not fail a test.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(10);

pub fn skew_monitor() -> SkewMonitor {
    (Arc::new(ClockSkew::new("aws")), Arc::new(SystemClock))
}

/// Builds the same SDK configuration as a gateway does, with the credentials of `account`.
pub async fn sdk_config(endpoint: &str, account: &str) -> SdkConfig {
    let credentials = Credentials::new(account, "secret", None, None, "test");
    let base_config = aws::configuration(&aws_settings(endpoint), CALL_TIMEOUT).await;
    base_config
        .into_builder()
        .credentials_provider(SharedCredentialsProvider::new(credentials))
        .build()
}

pub fn aws_settings(endpoint: &str) -> AwsSettings {
    AwsSettings {
        region: Some("eu-central-1".into()),
        endpoint: Some(endpoint.into()),
        proxy: None,
    }
}

/// A DynamoDB emulator that belongs to one test, behind a proxy that applies DynamoDB's limits.
pub struct Dynamo {
    pub store: DynamoStore,
    pub endpoint: String,
    pub proxy: DynamoProxy,
    _stop: oneshot::Sender<()>,
}

impl Dynamo {
    /// Starts the emulator without creating a table.
    pub async fn without_table() -> Self {
        let database = dynoxide::Database::memory().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = DynamoProxy::start(listener.local_addr().unwrap())
            .await
            .unwrap();
        let endpoint = proxy.endpoint();
        let (stop, stopped) = oneshot::channel::<()>();
        tokio::spawn(async move {
            let stopped = async {
                let _ = stopped.await;
            };
            dynoxide::server::serve_with_shutdown(listener, database, stopped).await
        });
        Self {
            store: store(&endpoint, "claims").await,
            endpoint,
            proxy,
            _stop: stop,
        }
    }
}

pub async fn store(endpoint: &str, table: &str) -> DynamoStore {
    let settings = DynamoSettings {
        aws: aws_settings(endpoint),
        table: table.into(),
        timeout: CALL_TIMEOUT,
    };
    DynamoStore::new(
        &sdk_config(endpoint, "test").await,
        &settings,
        skew_monitor(),
    )
}

pub async fn dynamodb() -> Dynamo {
    let dynamo = Dynamo::without_table().await;
    dynamo.store.create_table().await.unwrap();
    dynamo
}

/// Implements `Time` with the real clock, which all remote backends use.
macro_rules! real_time {
    ($($bench:ty),*) => {$(
        impl Time for $bench {
            fn clock(&self) -> SharedClock {
                Arc::new(SystemClock)
            }

            async fn advance_time(&self, time: Duration) {
                tokio::time::sleep(time).await;
            }
        }
    )*};
}

real_time!(Dynamo, Fifo);

impl StoreBench for Dynamo {
    type Store = DynamoStore;

    fn store(&self) -> &DynamoStore {
        &self.store
    }

    async fn search(&self, event: &EventKey) -> Vec<String> {
        scanned_ids(self.store(), event).await
    }
}

/// A FIFO queue in an emulator account that belongs to one test.
pub struct Fifo {
    pub queue: SqsQueue,
    pub client: aws_sdk_sqs::Client,
    pub url: String,
    /// The messages that have been received from the queue so far.
    received: Mutex<Vec<Message>>,
}

/// Returns the AWS emulator that all tests share.
pub fn shared_emulator() -> &'static Aws {
    static AWS: OnceLock<Aws> = OnceLock::new();
    AWS.get_or_init(|| Aws::start().unwrap_or_else(|error| panic!("{error}")))
}

pub fn settings(endpoint: &str, url: &str) -> SqsSettings {
    SqsSettings {
        separate: Vec::new(),
        aws: aws_settings(endpoint),
        url: url.into(),
        timeout: CALL_TIMEOUT,
        linger: Duration::from_millis(2),
        batches: 16,
        max_bytes: 1 << 20,
    }
}

/// The attributes that the gateway requires of its queue.
pub const FIFO_ATTRIBUTES: [(QueueAttributeName, &str); 3] = [
    (QueueAttributeName::FifoQueue, "true"),
    (QueueAttributeName::DeduplicationScope, "messageGroup"),
    (QueueAttributeName::FifoThroughputLimit, "perMessageGroupId"),
];

/// Creates a queue with the given name and attributes. Messages are sent to it through the endpoint `through`.
pub async fn queue(name: &str, attributes: &[(QueueAttributeName, &str)], through: &str) -> Fifo {
    let shared = sdk_config(&shared_emulator().endpoint(), &Aws::account()).await;
    let client = aws_sdk_sqs::Client::new(&shared);
    let mut create = client.create_queue().queue_name(name);
    for (name, value) in attributes {
        create = create.attributes(name.clone(), *value);
    }
    let url = create.send().await.unwrap().queue_url.unwrap();
    let proxied_config = shared.into_builder().endpoint_url(through).build();
    Fifo {
        queue: SqsQueue::new(
            &proxied_config,
            &settings(proxied_config.endpoint_url().unwrap(), &url),
            skew_monitor(),
        ),
        client,
        url,
        received: Mutex::default(),
    }
}

pub async fn sqs() -> Fifo {
    queue(
        "events.fifo",
        &FIFO_ATTRIBUTES,
        &shared_emulator().endpoint(),
    )
    .await
}

impl QueueBench for Fifo {
    type Queue = SqsQueue;

    fn queue(&self) -> &SqsQueue {
        &self.queue
    }

    fn expected_result(&self, _: SendResult) -> SendResult {
        SendResult::Held
    }

    async fn queued_messages(&self, groups: &[&str]) -> Vec<Message> {
        let received = self.receive_all().await;
        let mut received_so_far = self.received.lock().unwrap();
        received_so_far.extend(received);
        let in_groups = received_so_far
            .iter()
            .filter(|message| groups.contains(&message.group_id.as_str()));
        in_groups.cloned().collect()
    }
}

impl Fifo {
    /// Removes all messages from the queue and returns them in order.
    pub async fn receive_all(&self) -> Vec<Message> {
        let mut messages = Vec::new();
        loop {
            let received = self
                .client
                .receive_message()
                .queue_url(&self.url)
                .max_number_of_messages(10)
                .message_attribute_names("All")
                .message_system_attribute_names(MessageSystemAttributeName::All)
                .send()
                .await
                .unwrap()
                .messages
                .unwrap_or_default();
            if received.is_empty() {
                return messages;
            }
            for message in received {
                messages.push(from_sqs_message(&message));
                let handle = message.receipt_handle.unwrap();
                let delete = self.client.delete_message().queue_url(&self.url);
                delete.receipt_handle(handle).send().await.unwrap();
            }
        }
    }
}

fn from_sqs_message(message: &aws_sdk_sqs::types::Message) -> Message {
    let system_attributes = message.attributes.as_ref().unwrap();
    let system_attribute = |name: MessageSystemAttributeName| system_attributes[&name].clone();
    let mut attributes: Vec<_> = message.message_attributes.iter().flatten().collect();
    attributes.sort_by_key(|(name, _)| *name);
    Message {
        deduplication_id: system_attribute(MessageSystemAttributeName::MessageDeduplicationId),
        group_id: system_attribute(MessageSystemAttributeName::MessageGroupId),
        attributes: attributes
            .into_iter()
            .map(|(name, value)| (name.clone().into(), value.string_value.clone().unwrap()))
            .collect(),
        body: message.body.clone().unwrap().into(),
    }
}

/// A DynamoDB claim store and an SQS queue, used together.
pub struct Both {
    dynamo: Dynamo,
    fifo: Fifo,
}

pub async fn store_and_queue() -> Both {
    Both {
        dynamo: dynamodb().await,
        fifo: sqs().await,
    }
}

real_time!(Both);

impl StoreBench for Both {
    type Store = DynamoStore;

    fn store(&self) -> &DynamoStore {
        &self.dynamo.store
    }
}

impl QueueBench for Both {
    type Queue = SqsQueue;

    fn queue(&self) -> &SqsQueue {
        &self.fifo.queue
    }

    fn expected_result(&self, sent: SendResult) -> SendResult {
        self.fifo.expected_result(sent)
    }

    async fn queued_messages(&self, groups: &[&str]) -> Vec<Message> {
        self.fifo.queued_messages(groups).await
    }
}
