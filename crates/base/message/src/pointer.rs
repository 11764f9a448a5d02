//! Pointer messages, which stand for an event that is too large for the queue.
//!
//! The body and the size attribute have the format of the Amazon SQS Extended Client. The object holds the text that
//! would have been the message's body. Only the attributes make a message a pointer, never its body.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::context::CONTEXT_VERSION;
use crate::message::{Message, attribute};

/// The version of the `hookgate` attribute in a pointer message. Consumers that cannot resolve pointers reject it.
pub const POINTER_VERSION: u32 = 2;

/// The maximum of a source's `max_body`, in bytes.
pub const MAX_LARGE_BODY: usize = 32 << 20;

const POINTER_CLASS: &str = "software.amazon.payloadoffloading.PayloadS3Pointer";

/// The location of an object, which is the body of a pointer message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectLocation {
    /// The bucket's name.
    #[serde(rename = "s3BucketName")]
    pub bucket: String,
    /// The object's key.
    #[serde(rename = "s3Key")]
    pub key: String,
}

/// The key `object` in the `hookgate` attribute of a pointer message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectDigest {
    /// The object's size in bytes.
    pub size: usize,
    /// The object's SHA-256 digest in lowercase hexadecimal.
    pub sha256: String,
    /// The size of the request's body, which is smaller than the object if the encoding is base64.
    pub body_size: usize,
}

impl Message {
    /// Returns the size and digest of the object if this is a pointer message.
    pub fn object(&self) -> Option<ObjectDigest> {
        #[derive(Deserialize)]
        struct PointerContext {
            v: u32,
            object: ObjectDigest,
        }
        self.attribute(attribute::PAYLOAD_SIZE)?;
        let context: PointerContext =
            serde_json::from_str(self.attribute(attribute::HOOKGATE)?).ok()?;
        (context.v == POINTER_VERSION).then_some(context.object)
    }

    /// Returns the location that a pointer message names. Check it before fetching from it.
    pub fn object_location(&self) -> Option<ObjectLocation> {
        self.object()?;
        let (class, location): (&str, _) = serde_json::from_slice(&self.body).ok()?;
        (class == POINTER_CLASS).then_some(location)
    }

    /// Replaces the body with a pointer to an object that holds it.
    #[must_use]
    pub fn into_pointer(mut self, location: &ObjectLocation, object: &ObjectDigest) -> Self {
        self.edit_context(|context| {
            context.insert("v".into(), POINTER_VERSION.into());
            context.insert("object".into(), json!(object));
        });
        self.attributes
            .push((attribute::PAYLOAD_SIZE.into(), object.size.to_string()));
        self.body = json!([POINTER_CLASS, location]).to_string().into();
        self
    }

    /// Reverses [`Self::into_pointer`]. The caller must have compared `object` with its digest.
    #[must_use]
    pub fn with_object(mut self, object: Bytes) -> Self {
        self.edit_context(|context| {
            context.insert("v".into(), CONTEXT_VERSION.into());
            context.remove("object");
        });
        self.attributes
            .retain(|(name, _)| name != attribute::PAYLOAD_SIZE);
        self.body = object;
        self
    }

    /// Changes keys of the `hookgate` attribute and keeps the others. Does nothing unless it is a JSON object.
    pub fn edit_context(&mut self, edit: impl FnOnce(&mut Map<String, Value>)) {
        if let Some((_, text)) = self
            .attributes
            .iter_mut()
            .find(|(name, _)| name == attribute::HOOKGATE)
            && let Ok(mut context) = serde_json::from_str(text)
        {
            edit(&mut context);
            *text = Value::Object(context).to_string();
        }
    }
}
