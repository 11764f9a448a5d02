//! The stored form of a message, and its display without the provider's signatures.
//!
//! The stored form is the message without its body as JSON, a line feed, and the request's body. It is compressed as one
//! Zstandard frame, with [`DICTIONARY`] since schema version 3. Version 1 used one LZ4 block instead, after its original
//! length as four little-endian bytes.

use std::io::Read as _;

use data_encoding::BASE64;
use hookgate_mask::{MASK, Masker, is_credential_name};
use hookgate_message::{Encoding, KeptNames, Message, Received, attribute};
use percent_encoding::percent_decode_str;
use serde::ser::{Serialize, SerializeMap as _, Serializer};

use crate::error::{HistoryError, Result};

/// The start of a Zstandard frame. As the length of an LZ4 block, it would be almost 4 GiB.
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// The fastest level that still encodes frequent bytes in fewer bits, which shortens any text.
const ZSTD_LEVEL: i32 = 1;

/// The text that all messages have in common, as a raw-content dictionary. It is part of the format and must not change.
/// A frame that was written without it never refers to it, so one decoder reads both.
const DICTIONARY: &str = concat!(
    r#"{"deduplication_id":"","group_id":"","attributes":[["ce-specversion","1.0"],["ce-id",""],["ce-source","/"],"#,
    r#"["ce-type",""],["ce-time","20Z"],["ce-subject",""],["content-type","application/json"],["traceparent","00-"],"#,
    r#"["hookgate","{\"v\":1,\"encoding\":\"identity\",\"received_at\":1,\"delivery\":\"\",\"plugin\":{\"name\":\"\","#,
    r#"\"version\":\"0.2.0\"},\"generation\":0,\"effect\":\"\",\"id\":\"\",\"headers\":[[\"user-agent\",\"\"],[\"x-\"]]}"]]}"#,
    "\n",
);

/// Converts messages to their stored form. It keeps its buffers between messages.
pub(crate) struct Encoder(zstd::bulk::Compressor<'static>);

impl Encoder {
    pub fn new() -> Result<Self> {
        zstd::bulk::Compressor::with_dictionary(ZSTD_LEVEL, DICTIONARY.as_bytes())
            .and_then(|mut compressor| {
                compressor.include_checksum(true)?;
                Ok(Self(compressor))
            })
            .map_err(HistoryError::Compression)
    }

    pub fn encode(&mut self, message: &Message, body: &[u8]) -> Result<Vec<u8>> {
        let mut uncompressed = Vec::with_capacity(2048 + body.len());
        // Writing strings to a `Vec` cannot fail.
        let _ = serde_json::to_writer(&mut uncompressed, message);
        uncompressed.push(b'\n');
        uncompressed.extend_from_slice(body);
        self.0
            .compress(&uncompressed)
            .map_err(HistoryError::Compression)
    }
}

/// An event's request. The gateway has removed the source's tokens. Other tokens and kept signatures are masked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Payload {
    /// The method, the path after the source's name, and the query.
    pub request: String,
    /// The names and values of the headers.
    pub headers: Vec<(String, String)>,
    /// The message's flags.
    pub flags: Vec<String>,
    /// The body, exactly as it was queued.
    pub body: Vec<u8>,
    /// The sender's address, which the timeline shows.
    pub sender: Option<std::net::IpAddr>,
}

pub(crate) fn decompress(frame: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut decompressed = Vec::new();
    zstd::Decoder::with_dictionary(frame, DICTIONARY.as_bytes())?.read_to_end(&mut decompressed)?;
    Ok(decompressed)
}

/// Returns the message without its body, and the request's body.
pub(crate) fn split(stored: &[u8]) -> Result<(Message, Vec<u8>)> {
    let decompressed = if stored.starts_with(&ZSTD_MAGIC) {
        decompress(stored).ok()
    } else {
        lz4_flex::block::decompress_size_prepended(stored).ok()
    };
    let mut decompressed = decompressed.ok_or(HistoryError::Damaged)?;
    let end = decompressed
        .iter()
        .position(|byte| *byte == b'\n')
        .ok_or(HistoryError::Damaged)?;
    let body = decompressed.split_off(end + 1);
    let message = serde_json::from_slice(&decompressed).map_err(|_| HistoryError::Damaged)?;
    Ok((message, body))
}

/// Returns the message as it was queued.
pub(crate) fn message(stored: &[u8]) -> Result<Message> {
    let (message, body) = split(stored)?;
    let body = match Received::read(&message)
        .map_err(|_| HistoryError::Damaged)?
        .context
        .encoding
    {
        Encoding::Identity => body.into(),
        Encoding::Base64 => BASE64.encode(&body).into(),
        Encoding::Empty => "-".into(),
    };
    Ok(Message { body, ..message })
}

/// Returns whether the value of a header or of a query parameter is never shown.
pub(crate) fn is_masked(kept_names: &KeptNames, name: &str) -> bool {
    kept_names.is_signature(name) || is_credential_name(name)
}

/// Returns the request, and a masker of its credentials for the responses that quote them.
pub(crate) fn decode(stored: &[u8]) -> Result<(Payload, Masker)> {
    let (message, body) = split(stored)?;
    let event = Received::read(&message).map_err(|_| HistoryError::Damaged)?;
    let context = &event.context;
    let kept_names = KeptNames::of(&message);
    let mut signatures = Masker::default();
    // A token can be shorter than a signature.
    let pairs = context.query.as_deref().unwrap_or_default().split('&');
    for (name, value) in pairs.filter_map(|pair| pair.split_once('=')) {
        if is_credential_name(&percent_decode_str(name).decode_utf8_lossy()) {
            signatures.add_possible_secret(value.as_bytes());
        }
    }
    let mut display_header = |name: &str, value: &str| {
        if is_masked(&kept_names, name) {
            signatures.add_signature(value);
            return MASK.to_owned();
        }
        value.to_owned()
    };
    let mut request = format!(
        "{} /in/{}/{}{}",
        context.method.as_deref().unwrap_or("POST"),
        event.tenant,
        event.source,
        context.path
    );
    for (index, pair) in context
        .query
        .iter()
        .flat_map(|query| query.split('&'))
        .enumerate()
    {
        request.push(if index == 0 { '?' } else { '&' });
        match pair.split_once('=') {
            Some((name, value)) => request.extend([
                name,
                "=",
                &display_header(&percent_decode_str(name).decode_utf8_lossy(), value),
            ]),
            None => request.push_str(pair),
        }
    }
    let attribute_names = [attribute::CONTENT_TYPE, attribute::TRACEPARENT]
        .into_iter()
        .filter(|name| context.header(name).is_none());
    let attribute_headers =
        attribute_names.filter_map(|name| Some((name, message.attribute(name)?)));
    // The gateway's own trace is named after the delivery, and was not in the request.
    let attribute_headers = attribute_headers
        .filter(|(_, value)| !value.contains(&context.delivery.simple().to_string()));
    let forwarded_headers = context
        .headers
        .iter()
        .map(|(name, value)| (&**name, &**value));
    let payload = Payload {
        sender: hookgate_message::sender(&message),
        request,
        headers: attribute_headers
            .chain(forwarded_headers)
            .map(|(name, value)| (name.to_owned(), display_header(name, value)))
            .collect(),
        flags: context.flags.iter().map(ToString::to_string).collect(),
        body,
    };
    Ok((payload, signatures))
}

/// The body is written as `body` if it is UTF-8, and otherwise as `body_base64`.
impl Serialize for Payload {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(4))?;
        map.serialize_entry("request", &self.request)?;
        map.serialize_entry("headers", &self.headers)?;
        map.serialize_entry("flags", &self.flags)?;
        match str::from_utf8(&self.body) {
            Ok(text) => map.serialize_entry("body", text)?,
            Err(_) => map.serialize_entry("body_base64", &BASE64.encode(&self.body))?,
        }
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::DICTIONARY;

    #[test]
    fn the_compression_dictionary_matches_schema_version_3() {
        let digest = ring::digest::digest(&ring::digest::SHA256, DICTIONARY.as_bytes());
        assert_eq!(
            data_encoding::HEXLOWER.encode(digest.as_ref()),
            "f49a1aae5befea61527c7c160727484943d20188851e00f68d9eff1521113522"
        );
    }
}
