//! Tests a consumer's permissions with invalid requests, so that no message is received or changed.

use aws_sdk_sqs::types::{
    ChangeMessageVisibilityBatchRequestEntry, DeleteMessageBatchRequestEntry,
};
use hookgate_aws_client::probe::Probes;

use super::Sqs;

const FAKE_RECEIPT: &str = "hookgate-check";

/// One more than SQS allows.
const INVALID_MESSAGE_COUNT: i32 = 11;

/// The error codes for such requests. The last one is that of some compatible servers.
const EXPECTED_ERRORS: [&str; 3] = [
    "InvalidParameterValue",
    "ReceiptHandleIsInvalid",
    "ReadCountOutOfRange",
];

impl Sqs {
    /// Tries each action that a worker needs.
    pub async fn probe(&self) -> Probes {
        let url = &self.settings.url;
        let get_attributes = self.client.get_queue_attributes().queue_url(url);
        let receive = self.client.receive_message().queue_url(url);
        // If a compatible server accepts the number, its messages stay visible.
        let receive = receive
            .max_number_of_messages(INVALID_MESSAGE_COUNT)
            .visibility_timeout(0)
            .wait_time_seconds(0);
        let entry = ChangeMessageVisibilityBatchRequestEntry::builder().id("0");
        let entry = entry
            .receipt_handle(FAKE_RECEIPT)
            .visibility_timeout(0)
            .build();
        let change_visibility = self.client.change_message_visibility_batch().queue_url(url);
        let hide = change_visibility.set_entries(Some(Vec::from_iter(entry)));
        let entry = DeleteMessageBatchRequestEntry::builder().id("0");
        let entry = entry.receipt_handle(FAKE_RECEIPT).build();
        let delete = self.client.delete_message_batch().queue_url(url);
        let delete = delete.set_entries(Some(Vec::from_iter(entry)));
        let (get_attributes, receive, hide, delete) = tokio::join!(
            get_attributes.send(),
            receive.send(),
            hide.send(),
            delete.send()
        );
        let mut probes = Probes::new(url);
        probes.add_call("sqs:GetQueueAttributes", get_attributes, &[]);
        probes.add_call("sqs:ReceiveMessage", receive, &EXPECTED_ERRORS);
        probes.add_call("sqs:ChangeMessageVisibility", hide, &EXPECTED_ERRORS);
        probes.add_call("sqs:DeleteMessage", delete, &EXPECTED_ERRORS);
        probes
    }
}
