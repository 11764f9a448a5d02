//! Encodes a request body for a queue that accepts only non-empty text.

use std::borrow::Cow;

use bytes::Bytes;
use data_encoding::BASE64;
use serde::{Deserialize, Serialize};

use crate::text::is_queue_text;

/// How the webhook request's body is encoded in the body of the queue message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Encoding {
    /// The body is unchanged, because it is already text that the queue accepts.
    Identity,
    /// The body is encoded in base64 (RFC 4648, section 4).
    Base64,
    /// The request had no body. The message contains a single hyphen as a placeholder.
    Empty,
}

/// The error returned when a message declares base64 encoding but its body is not valid base64.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the message declares base64 encoding, but its body is not valid base64")]
pub struct NotBase64;

impl Encoding {
    /// Encodes a request body for the queue. Returns the encoded bytes and the encoding that was chosen.
    pub fn encode(body: Bytes) -> (Bytes, Self) {
        if body.is_empty() {
            (Bytes::from_static(b"-"), Self::Empty)
        } else if is_queue_text(&body) {
            (body, Self::Identity)
        } else {
            (BASE64.encode(&body).into(), Self::Base64)
        }
    }

    /// Decodes a message body that has this encoding, and returns the original request body.
    pub fn decode(self, body: &[u8]) -> Result<Cow<'_, [u8]>, NotBase64> {
        match self {
            Self::Identity => Ok(body.into()),
            Self::Base64 => BASE64.decode(body).map(Cow::from).map_err(|_| NotBase64),
            Self::Empty => Ok(Cow::Borrowed(b"")),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn invalid_base64_is_an_error() {
        assert_eq!(Encoding::Base64.decode(b"a?"), Err(NotBase64));
    }

    proptest! {
        #[test]
        fn body_bytes_round_trip_through_the_encoding(body: Vec<u8>) {
            let (carried, encoding) = Encoding::encode(body.clone().into());
            prop_assert!(!carried.is_empty() && is_queue_text(&carried));
            prop_assert_eq!(encoding.decode(&carried), Ok(Cow::from(body)));
        }
    }
}
