//! A client for an SQS FIFO queue. It works with Amazon SQS and with the gateway's embedded queue, which speaks the
//! same protocol.

mod batch;
mod probe;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use aws_config::SdkConfig;
use aws_config::retry::RetryConfig;
use aws_sdk_sqs::Client;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_sqs::types::{
    BatchResultErrorEntry, ChangeMessageVisibilityBatchRequestEntry,
    DeleteMessageBatchRequestEntry, Message as SqsMessage, MessageSystemAttributeName as System,
    QueueAttributeName,
};
use bytes::Bytes;
use data_encoding::BASE64;
use hookgate_aws_client::client::{AccessKey, ClientSettings};
use hookgate_aws_client::{CachingSigner, queue_region};
use hookgate_message::Message;
use hookgate_net::proxy::Proxy;
use hookgate_policy::broker::{BATCH_SIZE, Broker, BrokerError, Pulled, Receipt};
use hookgate_policy::event::Event;
use hookgate_process::error_chain;
use tokio::sync::Semaphore;

use crate::broker::batch::{BatchedOperation, EntryResult};

/// The long polling time in seconds. This is the maximum that `ReceiveMessage` allows.
const LONG_POLL_SECONDS: i32 = 20;
/// The time that a response may take in addition to the long polling time.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The location and visibility timeout of a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueSettings {
    /// The queue's URL.
    pub url: String,
    /// The AWS region. `None` uses the region from the environment.
    pub region: Option<String>,
    /// The endpoint URL. `None` uses the default AWS endpoint.
    pub endpoint: Option<String>,
    /// The visibility timeout of received messages.
    pub visibility: Duration,
}

impl QueueSettings {
    /// Creates settings whose region and endpoint are derived from the URL. A queue outside AWS gets the region
    /// `us-east-1`.
    pub fn at(url: &str, visibility: Duration) -> Self {
        let endpoint = url.parse::<http::Uri>().ok().and_then(|uri| {
            let host = uri.host()?;
            let scheme = uri.scheme()?;
            let authority = uri.authority()?;
            let is_aws = host.ends_with(".amazonaws.com") || host.ends_with(".amazonaws.com.cn");
            (!is_aws).then(|| format!("{scheme}://{authority}"))
        });
        let region = url_region(url).or_else(|| endpoint.as_ref().map(|_| "us-east-1"));
        Self {
            url: url.to_owned(),
            region: region.map(str::to_owned),
            endpoint,
            visibility,
        }
    }

    /// Overrides the region and the endpoint. `None` keeps the current value.
    #[must_use]
    pub fn with(self, region: Option<String>, endpoint: Option<String>) -> Self {
        Self {
            region: region.or(self.region),
            endpoint: endpoint.or(self.endpoint),
            ..self
        }
    }

    /// Returns the value of `AWS_REGION`, unless the URL contains a region.
    pub fn ambient_region(url: &str) -> Option<String> {
        std::env::var("AWS_REGION")
            .ok()
            .filter(|_| url_region(url).is_none())
    }

    /// Returns the configuration of the queue's client. The SDK rejects a custom endpoint if the environment selects
    /// FIPS or dual-stack endpoints, so only one of the two is kept.
    pub fn client_config(&self, shared: &SdkConfig) -> aws_sdk_sqs::Config {
        let mut config = aws_sdk_sqs::config::Builder::from(shared);
        let is_selected = shared.use_fips() == Some(true) || shared.use_dual_stack() == Some(true);
        if is_selected && self.endpoint.is_some() {
            if self.has_derived_aws_endpoint() {
                config.set_endpoint_url(None);
            } else {
                config = config.use_fips(false).use_dual_stack(false);
            }
        }
        config.push_auth_scheme(CachingSigner::default()).build()
    }

    /// Returns whether the queue is at AWS and its endpoint is the one that [`Self::at`] derives from the URL.
    fn has_derived_aws_endpoint(&self) -> bool {
        queue_region(&self.url).is_some()
            && self.endpoint == Self::at(&self.url, self.visibility).endpoint
    }
}

/// Returns the region in a queue's URL. Compatible services also use hosts of the form `sqs.REGION.DOMAIN`.
fn url_region(url: &str) -> Option<&str> {
    queue_region(url).or_else(|| url.strip_prefix("https://sqs.")?.split('.').next())
}

/// A queue's redrive policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Redrive {
    /// The number of receives after which a message is moved to the dead-letter queue.
    pub max_receives: u64,
}

/// A client for one SQS FIFO queue.
pub struct Sqs {
    deletions: BatchedOperation<Receipt>,
    visibility_changes: BatchedOperation<(Receipt, Duration)>,
    /// Whether the last pull succeeded. While this is false, pulls do not use long polling, so that the worker learns
    /// immediately when it is ready.
    last_pull_succeeded: AtomicBool,
    /// Allows only one long poll at a time. SQS continues a long poll after the worker has exited, and increases the
    /// receive count of any messages that the poll returns.
    long_poll: Semaphore,
    client: Client,
    settings: QueueSettings,
}

impl Sqs {
    /// Creates a client. Without an access key, the client uses the default AWS credential chain.
    pub async fn new(settings: QueueSettings, key: Option<AccessKey>) -> Self {
        Self::with_proxy(settings, key, None).await
    }

    /// Like [`Self::new`], with `aws.proxy`.
    pub async fn with_proxy(
        settings: QueueSettings,
        key: Option<AccessKey>,
        proxy: Option<Proxy>,
    ) -> Self {
        let calls = ClientSettings {
            region: settings.region.as_deref(),
            endpoint: settings.endpoint.as_deref(),
            key,
            timeout: Duration::from_secs(LONG_POLL_SECONDS.unsigned_abs().into())
                + RESPONSE_TIMEOUT,
            // The engine retries failed calls itself.
            retry: RetryConfig::disabled(),
        };
        let client =
            Client::from_conf(settings.client_config(&calls.config_with_proxy(proxy).await));
        let sqs = client.clone();
        let url = settings.url.clone();
        let delete_batcher =
            BatchedOperation::start(move |entries| delete(sqs.clone(), url.clone(), entries));
        let sqs = client.clone();
        let url = settings.url.clone();
        let visibility_changes = BatchedOperation::start(move |entries| {
            change_visibility(sqs.clone(), url.clone(), entries)
        });
        Self {
            deletions: delete_batcher,
            visibility_changes,
            last_pull_succeeded: AtomicBool::new(false),
            long_poll: Semaphore::new(1),
            client,
            settings,
        }
    }

    async fn attributes(&self) -> Result<HashMap<QueueAttributeName, String>, BrokerError> {
        let request = self
            .client
            .get_queue_attributes()
            .queue_url(&self.settings.url);
        let response = request
            .attribute_names(QueueAttributeName::All)
            .send()
            .await;
        let attributes = response.map_err(|error| failed(&error))?.attributes;
        Ok(attributes.unwrap_or_default())
    }

    /// Checks that the queue is accessible, and returns its redrive policy if it has one.
    pub async fn check(&self) -> Result<Option<Redrive>, BrokerError> {
        Ok(parse_redrive(&self.attributes().await?))
    }
}

fn retention(attributes: &HashMap<QueueAttributeName, String>) -> Option<Duration> {
    let seconds = attributes.get(&QueueAttributeName::MessageRetentionPeriod)?;
    seconds.parse().ok().map(Duration::from_secs)
}

fn parse_redrive(attributes: &HashMap<QueueAttributeName, String>) -> Option<Redrive> {
    let policy = attributes.get(&QueueAttributeName::RedrivePolicy)?;
    let policy: serde_json::Value = policy.parse().ok()?;
    let count = &policy["maxReceiveCount"];
    Some(Redrive {
        max_receives: count.as_u64().or_else(|| count.as_str()?.parse().ok())?,
    })
}

/// Converts a duration to seconds. Rounds up, so that a message stays invisible at least as long as the engine assumes.
fn seconds_rounded_up(hidden: Duration) -> i32 {
    i32::try_from(hidden.as_millis().div_ceil(1_000)).unwrap_or(i32::MAX)
}

async fn delete(sqs: Client, url: String, receipts: Vec<Receipt>) -> Vec<EntryResult> {
    let count = receipts.len();
    let entries = receipts.into_iter().enumerate().flat_map(|(n, receipt)| {
        DeleteMessageBatchRequestEntry::builder()
            .id(n.to_string())
            .receipt_handle(receipt)
            .build()
    });
    let request = sqs.delete_message_batch().queue_url(url);
    match request.set_entries(Some(entries.collect())).send().await {
        Ok(response) => entry_results(
            count,
            response.successful.iter().map(|entry| &entry.id),
            &response.failed,
        ),
        Err(error) => vec![Err(failed(&error)); count],
    }
}

async fn change_visibility(
    sqs: Client,
    url: String,
    receipts: Vec<(Receipt, Duration)>,
) -> Vec<EntryResult> {
    let count = receipts.len();
    let entries = receipts
        .into_iter()
        .enumerate()
        .flat_map(|(n, (receipt, hidden))| {
            let entry = ChangeMessageVisibilityBatchRequestEntry::builder().id(n.to_string());
            entry
                .receipt_handle(receipt)
                .visibility_timeout(seconds_rounded_up(hidden))
                .build()
        });
    let request = sqs.change_message_visibility_batch().queue_url(url);
    match request.set_entries(Some(entries.collect())).send().await {
        Ok(response) => entry_results(
            count,
            response.successful.iter().map(|entry| &entry.id),
            &response.failed,
        ),
        Err(error) => vec![Err(failed(&error)); count],
    }
}

/// Returns the result for each entry of a batch. Errors include only the error code, because the error message may
/// contain the receipt handle.
fn entry_results<'a>(
    count: usize,
    done: impl Iterator<Item = &'a String>,
    rejected: &[BatchResultErrorEntry],
) -> Vec<EntryResult> {
    let done: Vec<usize> = done.flat_map(|id| id.parse()).collect();
    let result_for = |n: usize| {
        if done.contains(&n) {
            return Ok(());
        }
        let error = rejected.iter().find(|entry| entry.id.parse() == Ok(n));
        let code = error.map_or("no response", |entry| &entry.code).to_owned();
        let lost_receipt_codes = [
            "ReceiptHandleIsInvalid",
            "InvalidParameterValue",
            "MessageNotInflight",
        ];
        Err(
            if lost_receipt_codes.iter().any(|lost| code.ends_with(lost)) {
                BrokerError::Lost(code)
            } else {
                BrokerError::Unavailable(code)
            },
        )
    };
    (0..count).map(result_for).collect()
}

/// Converts an SDK error. The result includes nothing from the request, because a receipt handle is as sensitive as a
/// credential.
pub fn failed<E, R>(error: &SdkError<E, R>) -> BrokerError
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
    R: std::fmt::Debug,
{
    let code = error.code().unwrap_or_default();
    BrokerError::Unavailable(match error.as_service_error() {
        Some(_) => format!("{code}: {}", error.message().unwrap_or("no error message")),
        None => error_chain(error),
    })
}

fn read(message: SqsMessage) -> Option<Pulled> {
    let receipt = message.receipt_handle?;
    let system_attributes = message.attributes.unwrap_or_default();
    let text = |name: System| system_attributes.get(&name).cloned().unwrap_or_default();
    let attributes = message.message_attributes.unwrap_or_default();
    let attributes = attributes.into_iter().filter_map(|(name, value)| {
        // The gateway never writes binary attributes, but a message from another producer must be parked with all of
        // its data.
        let binary = value
            .binary_value
            .map(|bytes| BASE64.encode(bytes.as_ref()));
        Some((name.into(), value.string_value.or(binary)?))
    });
    let body = message.body.unwrap_or_default();
    let group = text(System::MessageGroupId);
    let message_without_body = Message {
        deduplication_id: text(System::MessageDeduplicationId),
        group_id: group,
        attributes: attributes.collect(),
        body: Bytes::new(),
    };
    let receives = text(System::ApproximateReceiveCount).parse().unwrap_or(1);
    let sequence = text(System::SequenceNumber);
    Some(Pulled {
        event: Event::new(message_without_body, body, &sequence, receives),
        receipt,
    })
}

#[async_trait]
impl Broker for Sqs {
    async fn pull(&self, max: usize) -> Result<Vec<Pulled>, BrokerError> {
        let long_poll = self.long_poll.try_acquire();
        let may_wait = long_poll.is_ok() && self.last_pull_succeeded.load(Ordering::Relaxed);
        let request = self
            .client
            .receive_message()
            .queue_url(&self.settings.url)
            .max_number_of_messages(i32::try_from(max.clamp(1, BATCH_SIZE)).unwrap_or(1))
            .visibility_timeout(seconds_rounded_up(self.settings.visibility))
            .wait_time_seconds(if may_wait { LONG_POLL_SECONDS } else { 0 })
            .message_attribute_names("All")
            .message_system_attribute_names(System::All);
        let response = request.send().await;
        self.last_pull_succeeded
            .store(response.is_ok(), Ordering::Relaxed);
        let response = response.map_err(|error| failed(&error))?;
        let messages = response.messages.unwrap_or_default();
        Ok(messages.into_iter().filter_map(read).collect())
    }

    async fn hide(&self, receipt: &str, hidden: Duration) -> Result<(), BrokerError> {
        self.visibility_changes
            .call((receipt.to_owned(), hidden))
            .await
    }

    async fn query_retention(&self) -> Result<Duration, BrokerError> {
        Ok(retention(&self.attributes().await?).unwrap_or_default())
    }

    async fn max_receives(&self) -> Option<u64> {
        Some(Box::pin(self.check()).await.ok()??.max_receives)
    }

    async fn delete(&self, receipt: &str) -> Result<(), BrokerError> {
        self.deletions.call(receipt.to_owned()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_batch_entry_that_sqs_confirms_succeeds() {
        let failed_entries = [
            ("3", "InternalError"),
            ("0", "AWS.SimpleQueueService.MessageNotInflight"),
        ];
        let failed_entries = failed_entries.map(|(id, code)| {
            BatchResultErrorEntry::builder()
                .id(id)
                .code(code)
                .build()
                .unwrap()
        });
        let results = entry_results(4, ["2".to_owned()].iter(), &failed_entries);
        assert!(matches!(
            results[..],
            [
                Err(BrokerError::Lost(_)),
                Err(BrokerError::Unavailable(_)),
                Ok(()),
                Err(BrokerError::Unavailable(_))
            ]
        ));
    }

    #[test]
    fn a_queue_in_any_partition_is_signed_for_its_own_region() {
        for (host, region, is_derived) in [
            ("sqs.cn-north-1.amazonaws.com.cn", "cn-north-1", true),
            ("sqs.eusc-de-east-1.amazonaws.eu", "eusc-de-east-1", true),
            ("sqs-fips.us-east-2.amazonaws.com", "us-east-2", true),
            ("sqs-fips.us-gov-west-1.api.aws", "us-gov-west-1", true),
            ("eu-west-1.queue.amazonaws.com", "eu-west-1", true),
            ("sqs.north.example", "north", false),
            ("gateway.example", "us-east-1", false),
        ] {
            let queue = QueueSettings::at(&format!("https://{host}/1/a.fifo"), Duration::ZERO);
            assert_eq!(queue.region.as_deref(), Some(region), "{host}");
            assert_eq!(queue.has_derived_aws_endpoint(), is_derived, "{host}");
            let custom_settings = queue.with(None, Some("https://own.example".into()));
            assert!(!custom_settings.has_derived_aws_endpoint(), "{host}");
        }
    }
}
