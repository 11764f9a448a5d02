//! Reads the claims page by page for a search, with `SCAN` on each primary in turn.
//!
//! A `SCAN` cursor is valid only on the server that returned it, so a failed call is not retried: the next connection
//! might lead to another server. A claim whose hash slot moves to another primary during the scan may be missed.

use std::sync::Arc;

use futures_util::future::try_join_all;
use hookgate_interfaces::store::StoreError;
use hookgate_interfaces::store::search::{HASHED_KEY_PREFIX, ScanClaims, ScanPage, ScannedClaim};
use hookgate_process::clock::Clock as _;
use redis::Value;

use super::connection::RedisRequest;
use super::error::CallError;
use super::node::Node;
use super::record::{self, UnexpectedReply};
use super::{RedisStore, unexpected_reply_error};

/// The approximate number of keys that one `SCAN` visits. It keeps the server from delaying the gateways' calls.
const PAGE_SIZE: u32 = 500;

/// The cursor with which `SCAN` starts, and which it returns when it has finished.
const START_CURSOR: &str = "0";

const PERMISSION_HINT: &str = "a search by a provider's id needs the Redis commands SCAN and HMGET: add `+scan +hmget` \
     to the user's ACL, or use the message's full `ce-id` as the ID";

/// A position in a scan of all primaries.
pub struct RedisCursor {
    /// The primaries that have not been scanned completely. The last one is being scanned.
    primaries: Vec<Arc<Node>>,
    /// The `SCAN` cursor on that primary.
    position: String,
}

impl RedisStore {
    /// Runs one `SCAN`, and returns the next cursor and the keys that it found, including their prefix.
    async fn scan_keys(
        &self,
        node: &Node,
        position: &str,
    ) -> Result<(String, Vec<String>), StoreError> {
        let mut command = redis::cmd("SCAN");
        command.arg(position);
        command
            .arg("MATCH")
            .arg(hashed_keys_glob(&self.settings.key_prefix));
        command.arg("COUNT").arg(PAGE_SIZE);
        let request = RedisRequest {
            command,
            wait: None,
        };
        let reply = node.call(&request, false).await.map_err(with_hint)?;
        parse_page(&reply.value).map_err(unexpected_reply_error)
    }

    /// Reads the claim at a Redis key. Returns `None` if the claim has expired or was deleted after `SCAN` listed it.
    async fn read_scanned(&self, key: &str) -> Result<Option<ScannedClaim>, StoreError> {
        let mut command = redis::cmd("HMGET");
        command.arg(key).arg("body_sha256").arg("expires_at");
        let request = RedisRequest {
            command,
            wait: None,
        };
        let reply = self.route.call(key, &request).await.map_err(with_hint)?;
        let digest = unexpired_digest(&reply.value, self.clock.wall_ms());
        let key = key.strip_prefix(self.settings.key_prefix.as_str());
        Ok(key.zip(digest).map(|(key, digest)| ScannedClaim {
            key: key.to_owned(),
            body_sha256: digest.to_owned(),
        }))
    }
}

impl ScanClaims for RedisStore {
    type Cursor = RedisCursor;

    async fn scan_page(
        &self,
        cursor: Option<RedisCursor>,
    ) -> Result<ScanPage<RedisCursor>, StoreError> {
        let (mut primaries, position) = match cursor {
            Some(cursor) => (cursor.primaries, cursor.position),
            None => (self.route.primaries().await?, START_CURSOR.to_owned()),
        };
        let Some(node) = primaries.last() else {
            return Err(StoreError::Busy("the cluster reported no primary".into()));
        };
        let (position, keys) = self.scan_keys(node, &position).await?;
        if position == START_CURSOR {
            primaries.pop();
        }
        // Concurrent calls are pipelined on the shared connection.
        let reads: Vec<_> = keys.iter().map(|key| self.read_scanned(key)).collect();
        let claims = try_join_all(reads).await?;
        let has_more = !primaries.is_empty();
        Ok(ScanPage {
            claims: claims.into_iter().flatten().collect(),
            records_read: keys.len() as u64,
            next: has_more.then_some(RedisCursor {
                primaries,
                position,
            }),
        })
    }
}

/// Returns the glob pattern for the keys under `prefix` that are digests.
fn hashed_keys_glob(prefix: &str) -> String {
    let mut pattern = String::new();
    for character in prefix.chars() {
        if matches!(character, '*' | '?' | '[' | ']' | '\\') {
            pattern.push('\\');
        }
        pattern.push(character);
    }
    pattern + HASHED_KEY_PREFIX + "*"
}

/// Parses the reply of `SCAN`. A key that is not UTF-8 cannot be a claim's, and is skipped.
fn parse_page(reply: &Value) -> Result<(String, Vec<String>), UnexpectedReply> {
    let Value::Array(parts) = reply else {
        return Err(UnexpectedReply::new(reply));
    };
    let [position, Value::Array(keys)] = parts.as_slice() else {
        return Err(UnexpectedReply::new(reply));
    };
    let keys = keys.iter().filter_map(|key| record::parse_text(key).ok());
    let keys = keys.map(str::to_owned).collect();
    Ok((record::parse_text(position)?.to_owned(), keys))
}

/// Returns the content digest from the reply of `HMGET`, or `None` if the record is absent or has expired.
fn unexpired_digest(reply: &Value, now_ms: u64) -> Option<&str> {
    let Value::Array(fields) = reply else {
        return None;
    };
    let expires_at: u64 = record::parse_text(fields.get(1)?).ok()?.parse().ok()?;
    let digest = record::parse_text(fields.first()?).ok()?;
    (expires_at > now_ms / 1000).then_some(digest)
}

fn with_hint(error: CallError) -> StoreError {
    if error.text.contains("NOPERM") {
        return StoreError::Refused(format!("{}\nhint: {PERMISSION_HINT}", error.text));
    }
    error.into()
}
