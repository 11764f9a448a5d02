//! Saves deliveries as files. Each file is a JSON array with one test vector, which contains the request's path and
//! query instead of secrets.
//!
//! Files are numbered, so their names sort in order of arrival. An existing file is never overwritten.

use std::fs::{DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use data_encoding::BASE64;
use hookgate_ingest::outcome::Outcome;
use hookgate_listeners::recorder::Exchange;
use hookgate_message::escape;
use hookgate_net::client::endpoint::BufferedResponse;
use hookgate_plugin_host::delivery::RejectKind;
use http::HeaderMap;
use serde::{Serialize, Serializer};

use super::vectors::{Expectation, VectorKind};

/// A directory of recordings.
#[derive(Debug)]
pub struct Recordings {
    directory: PathBuf,
    /// The highest file number that is known to be in use.
    last: u64,
}

impl Recordings {
    /// Opens a directory. If it does not exist, it is created with access for its owner only.
    pub fn open(directory: &Path) -> io::Result<Self> {
        let mut builder = DirBuilder::new();
        builder.recursive(true).mode(0o700).create(directory)?;
        rustix::fs::access(directory, rustix::fs::Access::WRITE_OK)?;
        let file_numbers = directory.read_dir()?.filter_map(|entry| {
            let name = entry.ok()?.file_name();
            name.to_str()?.split_once('-')?.0.parse::<u32>().ok()
        });
        Ok(Self {
            directory: directory.into(),
            last: file_numbers.max().unwrap_or(0).into(),
        })
    }

    /// Saves a delivery to `source` (`TENANT/SOURCE`) and returns the file's path. Only the owner can read the file,
    /// because it contains the secret if the source authenticates with a token.
    pub fn write(
        &mut self,
        source: &str,
        provider: &str,
        exchange: &Exchange,
    ) -> io::Result<PathBuf> {
        let text = serde_json::to_string_pretty(&[RecordingFile::new(provider, exchange)])?;
        let text = escape::lines(&text) + "\n";
        let mut options = File::options();
        options.write(true).create_new(true).mode(0o600);
        loop {
            self.last += 1;
            let name = format!("{:06}-{}.json", self.last, source.replace('/', "."));
            let path = self.directory.join(name);
            let write_result = match options.open(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
                file => file?.write_all(text.as_bytes()),
            };
            write_result.inspect_err(|_| drop(std::fs::remove_file(&path)))?;
            return Ok(path);
        }
    }
}

#[derive(Serialize)]
struct RecordingFile<'a> {
    provider: &'a str,
    scheme: &'a str,
    kind: VectorKind,
    expect: Expectation,
    timestamp_now: u64,
    method: &'a str,
    hookgate_target: &'a str,
    #[serde(serialize_with = "pairs")]
    headers: &'a HeaderMap,
    #[serde(flatten)]
    body: RecordedBody<'a>,
}

#[derive(Serialize)]
enum RecordedBody<'a> {
    #[serde(rename = "body")]
    Text(&'a str),
    #[serde(rename = "body_base64")]
    Bytes(String),
}

impl<'a> RecordingFile<'a> {
    fn new(provider: &'a str, exchange: &'a Exchange) -> Self {
        let reply = exchange.reply.as_ref().ok();
        let (kind, expect) = reply.map_or((VectorKind::Webhook, Expectation::Valid), infer_verdict);
        Self {
            provider,
            scheme: provider,
            kind,
            expect,
            timestamp_now: exchange.received_at / 1000,
            method: exchange.method.as_str(),
            hookgate_target: &exchange.target,
            headers: &exchange.headers,
            body: match std::str::from_utf8(&exchange.body) {
                Ok(text) => RecordedBody::Text(text),
                Err(_) => RecordedBody::Bytes(BASE64.encode(&exchange.body)),
            },
        }
    }
}

/// Infers the plugin's verdict from the gateway's response. A delivery counts as valid unless the plugin rejected it.
fn infer_verdict(reply: &BufferedResponse) -> (VectorKind, Expectation) {
    // Only responses to handshakes have this header.
    if reply.headers.contains_key("x-content-type-options") {
        return (VectorKind::Handshake, Expectation::Valid);
    }
    // A missing event id is rejected by the source, after the plugin has accepted the delivery as authentic.
    let without_id = Outcome::Rejected(RejectKind::NoEventId).into_response(None);
    // Detect a missing signature by the response body, because some providers get a status that makes them retry.
    let missing_signature_response =
        Outcome::Rejected(RejectKind::MissingSignature).into_response(None);
    match reply.status.as_u16() {
        _ if reply.body == missing_signature_response.body => {
            (VectorKind::Webhook, Expectation::Invalid)
        }
        400 | 401 | 405 | 415 if reply.body != without_id.body => {
            (VectorKind::Webhook, Expectation::Invalid)
        }
        _ => (VectorKind::Webhook, Expectation::Valid),
    }
}

/// Serializes headers as a JSON object. A repeated header produces a repeated key.
fn pairs<S: Serializer>(headers: &HeaderMap, to: S) -> Result<S::Ok, S::Error> {
    let entries = headers.iter();
    to.collect_map(
        entries.map(|(name, it)| (name.as_str(), String::from_utf8_lossy(it.as_bytes()))),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_deliveries_rejected_by_the_plugin_are_invalid() {
        let make_response = || hookgate_message::Response {
            status: None,
            headers: Vec::new(),
            body: "{}".into(),
        };
        let event = VectorKind::Webhook;
        let invalid = (VectorKind::Webhook, Expectation::Invalid);
        for (outcome, expected) in [
            (
                Outcome::Accepted(make_response()),
                (event, Expectation::Valid),
            ),
            (
                Outcome::Handshake(make_response()),
                (VectorKind::Handshake, Expectation::Valid),
            ),
            (Outcome::Unavailable, (event, Expectation::Valid)),
            (
                Outcome::Rejected(RejectKind::NoEventId),
                (event, Expectation::Valid),
            ),
            (Outcome::Rejected(RejectKind::Malformed), invalid),
            (Outcome::Rejected(RejectKind::Stale), invalid),
            (Outcome::Rejected(RejectKind::Media), invalid),
        ] {
            let response = outcome.into_response(None);
            let headers = response.headers.iter();
            let headers = headers.map(|(name, it)| (name.parse().unwrap(), it.parse().unwrap()));
            let reply = BufferedResponse {
                status: response.status.try_into().unwrap(),
                headers: headers.collect(),
                body: response.body,
            };
            assert_eq!(infer_verdict(&reply), expected, "{reply:?}");
        }
    }
}
