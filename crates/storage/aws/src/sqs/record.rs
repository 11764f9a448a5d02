//! Converts a message into an SQS batch entry, and verifies the MD5 digests that SQS returns for it.

use aws_sdk_sqs::types::builders::SendMessageBatchRequestEntryBuilder;
use aws_sdk_sqs::types::{
    MessageAttributeValue, SendMessageBatchRequestEntry, SendMessageBatchResultEntry,
};
use data_encoding::HEXLOWER;
use hookgate_message::Message;
use hookgate_message::attribute::data_type;
use md5::{Digest, Md5};

/// The byte that marks a string value in the digest of the attributes (SQS developer guide, "Calculating the MD5
/// message digest for message attributes").
const STRING_TRANSPORT: u8 = 1;

/// A batch entry that has not been assigned its id within a batch yet.
pub(super) struct SendEntry {
    request: SendMessageBatchRequestEntryBuilder,
    /// The size of the message in bytes, as SQS counts it.
    pub(super) size: usize,
    body_md5: String,
    attributes_md5: String,
}

/// Builds the batch entry for a message that has already been validated.
pub(super) fn to_entry(message: &Message) -> SendEntry {
    let mut request = SendMessageBatchRequestEntry::builder()
        .message_deduplication_id(&message.deduplication_id)
        .message_group_id(&message.group_id);
    for (name, value) in &message.attributes {
        let value = MessageAttributeValue::builder()
            .data_type(data_type(name))
            .string_value(value);
        if let Ok(value) = value.build() {
            request = request.message_attributes(name.as_ref(), value);
        }
    }
    SendEntry {
        size: message.size(),
        body_md5: HEXLOWER.encode(&Md5::digest(&message.body)),
        attributes_md5: attributes_md5(message),
        request: request.message_body(message.body_text()),
    }
}

impl SendEntry {
    /// Builds the request entry, using its index in the batch as its id.
    pub(super) fn request(&self, index: usize) -> Option<SendMessageBatchRequestEntry> {
        self.request.clone().id(index.to_string()).build().ok()
    }

    /// Returns whether the MD5 digests that SQS returned match the message that was sent.
    pub(super) fn is_understood(&self, result: &SendMessageBatchResultEntry) -> bool {
        let attributes = result.md5_of_message_attributes();
        result.md5_of_message_body() == self.body_md5
            && attributes.is_none_or(|digest| digest == self.attributes_md5)
    }
}

fn attributes_md5(message: &Message) -> String {
    let mut sorted_attributes: Vec<_> = message.attributes.iter().collect();
    sorted_attributes.sort();
    let mut encoded_attributes = Vec::new();
    for (name, value) in sorted_attributes {
        for part in [name.as_ref(), data_type(name)] {
            append_length_prefixed(&mut encoded_attributes, part);
        }
        encoded_attributes.push(STRING_TRANSPORT);
        append_length_prefixed(&mut encoded_attributes, value);
    }
    HEXLOWER.encode(&Md5::digest(&encoded_attributes))
}

fn append_length_prefixed(framed: &mut Vec<u8>, text: &str) {
    let length = u32::try_from(text.len()).unwrap_or(u32::MAX);
    framed.extend_from_slice(&length.to_be_bytes());
    framed.extend_from_slice(text.as_bytes());
}
