//! Converts between messages and the rows of `queue_messages`.

use hookgate_backlog::split_body;
use hookgate_interfaces::queue::TenantId;
use hookgate_message::Message;
use hookgate_policy::damaged::{placeholder, salvage};
use hookgate_policy::event::Event;
use tokio_postgres::types::Type;

use crate::client::{Parameter, parameter};

/// The maximum number of messages that `queue_send` takes.
pub(crate) const MAX_MESSAGES_PER_SEND: usize = 64;

/// A message in the form in which it is stored.
pub(crate) struct EncodedMessage {
    id: String,
    group: String,
    tenant: String,
    checksum: i64,
    content: Vec<u8>,
}

impl EncodedMessage {
    pub(crate) fn new(message: &Message) -> Self {
        let mut content = Vec::with_capacity(message.size() + 1024);
        serde_json::to_writer(&mut content, message).expect("a message has only strings");
        content.push(b'\n');
        content.extend_from_slice(&message.body);
        Self {
            id: message.deduplication_id.clone(),
            group: message.group_id.clone(),
            tenant: TenantId::tenant_name_of(message).to_owned(),
            checksum: crc32fast::hash(&content).into(),
            content,
        }
    }

    pub(crate) fn size(&self) -> usize {
        self.content.len()
    }
}

/// Returns the first five parameters of `queue_send` and `queue_accept`.
pub(crate) fn parameters<'a>(
    messages: impl Iterator<Item = &'a EncodedMessage> + Clone,
) -> Vec<Parameter<'a>> {
    let texts = |field: fn(&EncodedMessage) -> &str| {
        let texts: Vec<_> = messages.clone().map(field).collect();
        parameter(texts, Type::TEXT_ARRAY)
    };
    let checksums: Vec<_> = messages.clone().map(|message| message.checksum).collect();
    let ids = texts(|message| &message.id);
    let groups = texts(|message| &message.group);
    let tenants = texts(|message| &message.tenant);
    let contents: Vec<_> = messages.map(|message| &*message.content).collect();
    vec![
        ids,
        groups,
        tenants,
        parameter(checksums, Type::INT8_ARRAY),
        parameter(contents, Type::BYTEA_ARRAY),
    ]
}

/// Returns the event in a row. A damaged one becomes a placeholder, which the worker parks instead of delivering it.
pub(super) fn decode(
    content: &[u8],
    checksum: i64,
    group: &str,
    position: u128,
    receives: u32,
) -> Event {
    let event =
        |message, body: &str| Event::new(message, body.into(), &position.to_string(), receives);
    if i64::from(crc32fast::hash(content)) == checksum
        && let Ok((head, body)) = split_body(content)
        && let Ok(message) = serde_json::from_slice(head)
    {
        return event(message, body);
    }
    tracing::error!(
        key = group,
        position,
        "a message is damaged, and cannot be delivered"
    );
    let salvaged_event = salvage(content).map(|message| event(message, ""));
    Event {
        receives,
        ..placeholder(salvaged_event, group, &format!("{position:0>40}"))
    }
}
