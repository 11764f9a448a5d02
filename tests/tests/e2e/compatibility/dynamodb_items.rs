//! Converts DynamoDB items to and from the JSON of DynamoDB's API.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::AttributeValue;
use data_encoding::BASE64;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub type Item = HashMap<String, AttributeValue>;

/// The attribute types that the tables use.
#[derive(Serialize, Deserialize)]
enum Attribute {
    S(String),
    N(String),
    B(String),
    #[serde(rename = "BOOL")]
    Bool(bool),
}

pub fn to_json(item: &Item) -> Value {
    let to_attribute = |value: &AttributeValue| match value.clone() {
        AttributeValue::S(text) => Attribute::S(text),
        AttributeValue::N(number) => Attribute::N(number),
        AttributeValue::B(bytes) => Attribute::B(BASE64.encode(bytes.as_ref())),
        AttributeValue::Bool(flag) => Attribute::Bool(flag),
        other => panic!("add the type of {other:?} to `Attribute`"),
    };
    let attributes = item.iter();
    attributes
        .map(|(name, value)| (name, json!(to_attribute(value))))
        .collect()
}

pub fn from_json(item: &Value) -> Item {
    let convert = |value| match value {
        Attribute::S(text) => AttributeValue::S(text),
        Attribute::N(number) => AttributeValue::N(number),
        Attribute::B(text) => {
            AttributeValue::B(BASE64.decode(text.as_bytes()).expect("base64").into())
        }
        Attribute::Bool(flag) => AttributeValue::Bool(flag),
    };
    let attributes = HashMap::<String, Attribute>::deserialize(item)
        .expect("an item")
        .into_iter();
    attributes
        .map(|(name, value)| (name, convert(value)))
        .collect()
}
