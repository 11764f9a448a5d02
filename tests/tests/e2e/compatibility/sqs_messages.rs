//! Counts, saves and loads the messages of an SQS queue.

use std::collections::BTreeMap;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::{Credentials, Region};
use aws_sdk_sqs::types::{
    Message, MessageAttributeValue, MessageSystemAttributeName, QueueAttributeName,
};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub struct SavedMessage {
    sequence: u64,
    group: String,
    deduplication_id: String,
    attributes: BTreeMap<String, String>,
    body: String,
}

impl From<Message> for SavedMessage {
    fn from(message: Message) -> Self {
        let system = message.attributes.unwrap();
        let attributes = message.message_attributes.into_iter().flatten();
        Self {
            sequence: system[&MessageSystemAttributeName::SequenceNumber]
                .parse()
                .unwrap(),
            group: system[&MessageSystemAttributeName::MessageGroupId].clone(),
            deduplication_id: system[&MessageSystemAttributeName::MessageDeduplicationId].clone(),
            attributes: attributes
                .map(|(name, value)| (name, value.string_value.unwrap()))
                .collect(),
            body: message.body.unwrap(),
        }
    }
}

pub struct Queue {
    client: Client,
    pub url: String,
}

impl Queue {
    pub fn new(endpoint: &str, account: &str) -> Self {
        let config = aws_sdk_sqs::Config::builder()
            .behavior_version_latest()
            .region(Region::new("eu-central-1"))
            .endpoint_url(endpoint)
            .credentials_provider(Credentials::new(account, "secret", None, None, "tests"))
            .http_client(aws_smithy_http_client::Builder::new().build_http());
        Self {
            client: Client::from_conf(config.build()),
            url: format!("{endpoint}/{account}/events.fifo"),
        }
    }

    /// Returns the number of messages, including those in flight.
    pub async fn count(&self) -> usize {
        let request = self.client.get_queue_attributes().queue_url(&self.url);
        let request = request
            .attribute_names(QueueAttributeName::ApproximateNumberOfMessages)
            .attribute_names(QueueAttributeName::ApproximateNumberOfMessagesNotVisible);
        let counts = request.send().await.unwrap().attributes.unwrap();
        counts.values().map(|n| n.parse::<usize>().unwrap()).sum()
    }

    /// Removes all messages, and returns them in the order of each group.
    pub async fn drain(&self) -> Vec<SavedMessage> {
        let mut messages = Vec::new();
        while self.count().await > 0 {
            let receive = self.client.receive_message().queue_url(&self.url);
            let receive = receive
                .message_attribute_names("All")
                .message_system_attribute_names(MessageSystemAttributeName::All);
            for message in receive.send().await.unwrap().messages.unwrap_or_default() {
                let delete = self.client.delete_message().queue_url(&self.url);
                let delete = delete.receipt_handle(message.receipt_handle().unwrap());
                delete.send().await.unwrap();
                messages.push(message.into());
            }
        }
        messages
    }

    /// Sends the messages with sequence numbers that are not below their earlier ones, which backlogs have stored.
    pub async fn fill(&self, messages: Vec<SavedMessage>) {
        // The emulator numbers each queue's messages from 1.
        for number in 1..messages
            .iter()
            .map(|message| message.sequence)
            .min()
            .unwrap()
        {
            let send = self.client.send_message().queue_url(&self.url);
            let send = send.message_group_id("filler").message_body("filler");
            let send = send.message_deduplication_id(number.to_string());
            send.send().await.unwrap();
        }
        self.drain().await;
        for message in messages {
            let mut send = (self.client.send_message().queue_url(&self.url))
                .message_group_id(message.group)
                .message_deduplication_id(message.deduplication_id)
                .message_body(message.body);
            for (name, value) in message.attributes {
                let attribute = MessageAttributeValue::builder().data_type("String");
                send =
                    send.message_attributes(name, attribute.string_value(value).build().unwrap());
            }
            send.send().await.unwrap();
        }
    }
}
