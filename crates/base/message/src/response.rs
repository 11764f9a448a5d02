//! The response to a provider, which a plugin chooses and a claim stores.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// An HTTP response to a provider. It is small enough to be stored in the event's claim (its deduplication record).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The required status code. If `None`, the gateway uses the default status for the outcome.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub status: Option<u16>,
    /// Headers to send in addition to the gateway's own.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub headers: Vec<(String, String)>,
    /// The response body.
    #[serde(with = "body_text")]
    pub body: Bytes,
}

/// Serializes a body as a string if it is UTF-8, so that stored records are human-readable, and as base64 otherwise.
mod body_text {
    use bytes::Bytes;
    use serde::{Deserialize, Deserializer, Serializer};

    #[derive(serde::Serialize, Deserialize)]
    #[serde(untagged)]
    enum Body<'a> {
        Text(std::borrow::Cow<'a, str>),
        Base64 { base64: String },
    }

    pub fn serialize<S: Serializer>(body: &Bytes, to: S) -> Result<S::Ok, S::Error> {
        let body = match std::str::from_utf8(body) {
            Ok(text) => Body::Text(text.into()),
            Err(_) => Body::Base64 {
                base64: data_encoding::BASE64.encode(body),
            },
        };
        serde::Serialize::serialize(&body, to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Bytes, D::Error> {
        match Body::deserialize(from)? {
            Body::Text(text) => Ok(text.into_owned().into()),
            Body::Base64 { base64 } => data_encoding::BASE64
                .decode(base64.as_bytes())
                .map(Bytes::from)
                .map_err(serde::de::Error::custom),
        }
    }
}
