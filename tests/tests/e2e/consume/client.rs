//! An AWS SDK client for one queue. Retries are disabled so that a test sees every response.

use std::net::SocketAddr;

use aws_sdk_sqs::config::retry::RetryConfig;
use aws_sdk_sqs::config::{BehaviorVersion, Credentials, Region};
use aws_sdk_sqs::error::ProvideErrorMetadata;
use aws_sdk_sqs::operation::receive_message::builders::ReceiveMessageFluentBuilder;
use aws_sdk_sqs::types::{DeleteMessageBatchRequestEntry, Message, MessageSystemAttributeName};
use aws_sdk_sqs::{Client, Config, Error};

/// A consumer of one queue.
#[derive(Clone)]
pub struct Consumer {
    pub sqs: Client,
    pub url: String,
}

impl Consumer {
    /// Creates a consumer of `events.fifo`.
    pub fn new(at: SocketAddr, id: &str, secret: &str) -> Self {
        let config = Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new("eu-central-1"))
            .endpoint_url(format!("http://{at}"))
            .credentials_provider(Credentials::new(id, secret, None, None, "test"))
            .retry_config(RetryConfig::disabled())
            .http_client(aws_smithy_http_client::Builder::new().build_http());
        Self {
            sqs: Client::from_conf(config.build()),
            url: format!("http://{at}/000000000000/events.fifo"),
        }
    }

    /// Returns a consumer of the dead-letter queue.
    pub fn dead_letter_consumer(&self) -> Self {
        Self {
            sqs: self.sqs.clone(),
            url: self.url.replace("events.fifo", "events-dead.fifo"),
        }
    }

    /// Sets the `maxReceiveCount` that the Terraform in infra/ sets for a worker. The long poll of a killed worker uses a receive.
    pub async fn raise_receive_limit(&self) {
        let policy = serde_json::json!({ "deadLetterTargetArn": self.dead_letter_consumer().arn().await, "maxReceiveCount": 100 });
        let set = self.sqs.set_queue_attributes().queue_url(&self.url);
        set.attributes("RedrivePolicy".into(), policy.to_string())
            .send()
            .await
            .unwrap();
    }

    /// Prepares a receive request that asks for all attributes and uses a visibility timeout longer than any test.
    pub fn receive_request(&self, max: i32) -> ReceiveMessageFluentBuilder {
        let receive = self.sqs.receive_message().queue_url(&self.url);
        receive
            .max_number_of_messages(max)
            .visibility_timeout(600)
            .message_attribute_names("All")
            .message_system_attribute_names(MessageSystemAttributeName::All)
    }

    /// Receives up to `max` messages without waiting.
    pub async fn receive(&self, max: i32) -> Vec<Message> {
        messages(self.receive_request(max)).await
    }

    /// Receives messages with a long poll.
    pub async fn long_poll(&self) -> Vec<Message> {
        messages(self.receive_request(10).wait_time_seconds(20)).await
    }

    pub async fn delete(&self, message: &Message) -> Result<(), Error> {
        let delete = self.sqs.delete_message().queue_url(&self.url);
        delete.receipt_handle(receipt(message)).send().await?;
        Ok(())
    }

    /// Deletes the messages in one batch, numbering its entries from 0. Returns the failed entries as `ID CODE`.
    pub async fn delete_all(&self, messages: &[Message]) -> Result<Vec<String>, Error> {
        let entries = messages.iter().enumerate();
        let entries = entries.map(|(n, message)| delete_entry(&n.to_string(), receipt(message)));
        let batch = self.sqs.delete_message_batch().queue_url(&self.url);
        let batch_result = batch.set_entries(Some(entries.collect())).send().await?;
        assert_eq!(
            batch_result.successful.len() + batch_result.failed.len(),
            messages.len()
        );
        let failed = batch_result.failed.iter();
        Ok(failed
            .map(|failure| format!("{} {}", failure.id, failure.code))
            .collect())
    }

    pub async fn change_visibility(&self, message: &Message, seconds: i32) -> Result<(), Error> {
        let change = self.sqs.change_message_visibility().queue_url(&self.url);
        let change = change.receipt_handle(receipt(message));
        change.visibility_timeout(seconds).send().await?;
        Ok(())
    }

    /// Receives and deletes messages until none is visible. Returns their event ids in order.
    pub async fn drain(&self) -> Vec<String> {
        let mut all_messages = Vec::new();
        loop {
            let received = self.receive(10).await;
            if received.is_empty() {
                return all_messages;
            }
            let failed_entries = self.delete_all(&received).await.expect("a response");
            assert!(failed_entries.is_empty(), "{failed_entries:?}");
            all_messages.extend(ids(&received).into_iter().map(str::to_owned));
        }
    }

    /// Reads queue attributes in a single call, so that they are consistent with each other.
    async fn attributes<const N: usize>(&self, names: [&str; N]) -> [String; N] {
        let request = self.sqs.get_queue_attributes().queue_url(&self.url);
        let response = request
            .set_attribute_names(Some(names.map(Into::into).into()))
            .send()
            .await;
        let mut attributes = response.expect("a response").attributes.unwrap_or_default();
        names.map(|name| attributes.remove(&name.into()).expect(name))
    }

    pub async fn arn(&self) -> String {
        let [arn] = self.attributes(["QueueArn"]).await;
        arn
    }

    /// Counts the visible messages and those in flight.
    pub async fn depth(&self) -> (usize, usize) {
        let names = [
            "ApproximateNumberOfMessages",
            "ApproximateNumberOfMessagesNotVisible",
        ];
        self.attributes(names)
            .await
            .map(|text| text.parse().expect("a number"))
            .into()
    }
}

pub async fn messages(receive: ReceiveMessageFluentBuilder) -> Vec<Message> {
    let received = receive.send().await.expect("a response");
    received.messages.unwrap_or_default()
}

pub fn delete_entry(id: &str, receipt: &str) -> DeleteMessageBatchRequestEntry {
    let entry = DeleteMessageBatchRequestEntry::builder().id(id);
    entry.receipt_handle(receipt).build().expect("an entry")
}

pub fn receipt(message: &Message) -> &str {
    message.receipt_handle().expect("a receipt handle")
}

/// Returns a message with a receipt handle that no queue issued.
pub fn forged_message() -> Message {
    Message::builder().receipt_handle("AQEB").build()
}

/// Returns the value of one of a message's system attributes.
pub fn system_attribute<'a>(message: &'a Message, name: &str) -> &'a str {
    let attributes = message.attributes().expect("attributes");
    attributes.get(&name.into()).expect(name)
}

/// Returns the ids of the messages' events.
pub fn ids(messages: &[Message]) -> Vec<&str> {
    let all_attributes = messages
        .iter()
        .map(|message| message.message_attributes().expect("attributes"));
    all_attributes
        .map(|attributes| attributes["ce-id"].string_value().expect("text"))
        .collect()
}

/// Returns the AWS error code of a failed call, or `ok`.
pub fn error_code<T>(response: Result<T, impl ProvideErrorMetadata>) -> String {
    match response {
        Ok(_) => "ok".into(),
        Err(error) => error.code().expect("a code").into(),
    }
}
