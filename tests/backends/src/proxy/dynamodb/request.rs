//! Finds the items and partition keys that a DynamoDB request concerns.

use serde_json::{Map, Value, json};

use super::units::item_size;
use crate::proxy::Protocol;
use crate::proxy::frame::head_length;

/// The table and the primary key of an item.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct ItemId {
    table: String,
    pub partition: String,
    sort: Option<String>,
}

#[derive(Clone, Copy)]
pub(super) enum Action {
    /// Stores an item of this many bytes.
    Put(usize),
    Delete,
    /// An update or a condition check, whose request does not show the item's size.
    Update,
}

pub(super) struct ItemWrite {
    pub id: ItemId,
    pub action: Action,
}

pub(super) struct Request {
    pub bytes: Vec<u8>,
    operation: String,
    pub partitions: Vec<String>,
    pub writes: Vec<ItemWrite>,
}

/// Returns the body of an HTTP message, or null if it is not JSON.
pub(super) fn json_body(message: &[u8]) -> Value {
    let start = head_length(message).unwrap_or_default();
    serde_json::from_slice(&message[start..]).unwrap_or_default()
}

fn text(attribute: &Value) -> Option<String> {
    attribute["S"].as_str().map(str::to_owned)
}

impl ItemWrite {
    /// Parses a single call, or one action of a transaction.
    fn parse(name: &str, parameters: &Value) -> Self {
        let (action, key) = match name {
            "Put" | "PutItem" => (Action::Put(item_size(&parameters["Item"])), "Item"),
            "Delete" | "DeleteItem" => (Action::Delete, "Key"),
            _ => (Action::Update, "Key"),
        };
        let table = parameters["TableName"].as_str().unwrap_or_default();
        let id = ItemId {
            table: table.to_owned(),
            partition: text(&parameters[key]["pk"]).unwrap_or_default(),
            sort: text(&parameters[key]["sk"]),
        };
        Self { id, action }
    }

    /// Returns the size of the item in the request, or 0 if it has none.
    pub fn requested_size(&self) -> usize {
        match self.action {
            Action::Put(size) => size,
            Action::Delete | Action::Update => 0,
        }
    }
}

impl Request {
    pub fn parse(bytes: Vec<u8>) -> Self {
        let operation = Protocol::Http.operation(&bytes);
        let body = json_body(&bytes);
        let mut writes = Vec::new();
        let mut partitions = Vec::new();
        match operation.as_str() {
            "GetItem" => partitions.extend(text(&body["Key"]["pk"])),
            "Query" => partitions.extend(text(&body["ExpressionAttributeValues"][":pk"])),
            "PutItem" | "UpdateItem" | "DeleteItem" => {
                writes.push(ItemWrite::parse(&operation, &body));
            }
            "TransactWriteItems" => {
                let items = body["TransactItems"].as_array().into_iter().flatten();
                for (name, parameters) in items.filter_map(Value::as_object).flat_map(Map::iter) {
                    writes.push(ItemWrite::parse(name, parameters));
                }
            }
            _ => {}
        }
        partitions.extend(writes.iter().map(|write| write.id.partition.clone()));
        Self {
            bytes,
            operation,
            partitions,
            writes,
        }
    }

    pub fn is_transaction(&self) -> bool {
        self.operation == "TransactWriteItems"
    }

    pub fn is_read(&self) -> bool {
        matches!(self.operation.as_str(), "GetItem" | "Query" | "Scan")
    }

    /// Builds a request that reads a written item. It has this request's signature, which an emulator does not verify.
    pub fn get_item(&self, write: &ItemWrite) -> Vec<u8> {
        let mut key = json!({ "pk": { "S": write.id.partition } });
        if let Some(sort) = &write.id.sort {
            key["sk"] = json!({ "S": sort });
        }
        let body = json!({ "TableName": write.id.table, "Key": key }).to_string();
        let end = head_length(&self.bytes).unwrap_or_default();
        let original_head = String::from_utf8_lossy(&self.bytes[..end]);
        let keeps_header = |line: &&str| {
            let line = line.to_ascii_lowercase();
            !line.starts_with("content-length:") && !line.starts_with("x-amz-target:")
        };
        let kept_lines: Vec<&str> = original_head
            .trim_end()
            .lines()
            .filter(keeps_header)
            .collect();
        let request = format!(
            "{}\r\nx-amz-target: DynamoDB_20120810.GetItem\r\ncontent-length: {}\r\n\r\n{body}",
            kept_lines.join("\r\n"),
            body.len()
        );
        request.into_bytes()
    }
}
