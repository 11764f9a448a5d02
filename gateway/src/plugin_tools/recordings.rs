//! Deliveries as files: each is a list of one vector, which has the path that it came to in the place of secrets.
//!
//! Files are numbered, so their names sort as the deliveries came. None is ever overwritten.

use std::fs::{DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use data_encoding::BASE64;
use hookgate_message::escape;
use http::HeaderMap;
use serde::{Serialize, Serializer};

use super::vectors::{Expectation, VectorKind};
use crate::delivery::RejectKind;
use crate::http::client::BufferedResponse;
use crate::http::recorder::Exchange;
use crate::outcome::Outcome;

/// A directory of recordings.
#[derive(Debug)]
pub struct Recordings {
    directory: PathBuf,
    /// The highest number that is known to be taken.
    last: u64,
}

impl Recordings {
    /// Opens a directory, or makes it for its owner alone.
    pub fn open(directory: &Path) -> io::Result<Self> {
        let mut builder = DirBuilder::new();
        builder.recursive(true).mode(0o700).create(directory)?;
        rustix::fs::access(directory, rustix::fs::Access::WRITE_OK)?;
        let numbers = directory.read_dir()?.filter_map(|entry| {
            let name = entry.ok()?.file_name();
            name.to_str()?.split_once('-')?.0.parse::<u32>().ok()
        });
        Ok(Self {
            directory: directory.into(),
            last: numbers.max().unwrap_or(0).into(),
        })
    }

    /// Writes a delivery to a source, TENANT/SOURCE, of this provider. Only the owner can read the file: the token of
    /// a source that has one stands in it.
    pub fn write(&mut self, source: &str, provider: &str, of: &Exchange) -> io::Result<PathBuf> {
        let text = serde_json::to_string_pretty(&[RecordingFile::of(provider, of)])?;
        let text = escape::lines(&text) + "\n";
        let mut options = File::options();
        options.write(true).create_new(true).mode(0o600);
        loop {
            self.last += 1;
            let name = format!("{:06}-{}.json", self.last, source.replace('/', "."));
            let path = self.directory.join(name);
            let written = match options.open(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
                file => file?.write_all(text.as_bytes()),
            };
            written.inspect_err(|_| drop(std::fs::remove_file(&path)))?;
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
    fn of(provider: &'a str, exchange: &'a Exchange) -> Self {
        let reply = exchange.reply.as_ref().ok();
        let (kind, expect) = reply.map_or((VectorKind::Webhook, Expectation::Valid), verdict);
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

/// Returns what the plugin made of a delivery, as far as the answer tells. What it did not refuse counts as valid.
fn verdict(reply: &BufferedResponse) -> (VectorKind, Expectation) {
    // Only answers to handshakes have it.
    if reply.headers.contains_key("x-content-type-options") {
        return (VectorKind::Handshake, Expectation::Valid);
    }
    // That refusal is the source's own, of a delivery that is authentic.
    let without_id = Outcome::Rejected(RejectKind::NoEventId).answer(None);
    // Whatever its status: some providers are asked to come again with a signature.
    let unsigned = Outcome::Rejected(RejectKind::MissingSignature).answer(None);
    match reply.status.as_u16() {
        _ if reply.body == unsigned.body => (VectorKind::Webhook, Expectation::Invalid),
        400 | 401 | 405 | 415 if reply.body != without_id.body => {
            (VectorKind::Webhook, Expectation::Invalid)
        }
        _ => (VectorKind::Webhook, Expectation::Valid),
    }
}

/// Writes headers as an object, a name as often as it came.
fn pairs<S: Serializer>(headers: &HeaderMap, to: S) -> Result<S::Ok, S::Error> {
    let all = headers.iter();
    to.collect_map(all.map(|(name, it)| (name.as_str(), String::from_utf8_lossy(it.as_bytes()))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_plugin_refuses_is_invalid() {
        let answered = || crate::delivery::Response {
            status: None,
            headers: Vec::new(),
            body: "{}".into(),
        };
        let (event, invalid) = (
            VectorKind::Webhook,
            (VectorKind::Webhook, Expectation::Invalid),
        );
        for (outcome, expected) in [
            (Outcome::Accepted(answered()), (event, Expectation::Valid)),
            (
                Outcome::Handshake(answered()),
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
            let answer = outcome.answer(None);
            let headers = answer.headers.iter();
            let headers = headers.map(|(name, it)| (name.parse().unwrap(), it.parse().unwrap()));
            let reply = BufferedResponse {
                status: answer.status.try_into().unwrap(),
                headers: headers.collect(),
                body: answer.body,
            };
            assert_eq!(verdict(&reply), expected, "{reply:?}");
        }
    }
}
