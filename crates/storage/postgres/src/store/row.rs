//! Converts between claims and the JSON form of the rows of `claims`.

use std::borrow::Cow;

use hookgate_interfaces::store::{Claim, ClaimRequest, ClaimState, ClaimToken, StoreError, rules};
use serde::{Deserialize, Serialize};
use tokio_postgres::Row;

/// The result of a batched statement for one key.
pub(crate) struct Reply {
    /// The database's time, in milliseconds since the Unix epoch.
    pub now: u64,
    pub is_inserted: bool,
    /// The record as it was before the statement.
    pub found: Option<Claim>,
}

impl Reply {
    pub(crate) fn from_row(row: &Row) -> Result<Self, StoreError> {
        Ok(Self {
            now: row.get::<_, i64>(0).unsigned_abs(),
            is_inserted: row.get(1),
            found: decode_column(row, 2)?,
        })
    }
}

/// Reads a column that contains a record as JSON, or null.
pub(crate) fn decode_column(row: &Row, column: usize) -> Result<Option<Claim>, StoreError> {
    let decode_result = row.get::<_, Option<&str>>(column).map(decode).transpose();
    decode_result
        .map_err(|error| StoreError::Refused(format!("a row of `claims` is damaged: {error}")))
}

#[derive(Serialize, Deserialize)]
struct ClaimRow<'a> {
    key: Cow<'a, str>,
    version: u32,
    state: ClaimState,
    token: ClaimToken,
    lease_until: u64,
    first_at: u64,
    accepted_at: Option<u64>,
    generation: u32,
    group_id: Cow<'a, str>,
    queue: Cow<'a, str>,
    body_sha256: Cow<'a, str>,
    /// JSON within a string, because PostgreSQL rejects the character U+0000 in any JSON that it parses.
    response: Option<String>,
    expires_at: u64,
}

fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("a claim has only strings, numbers and lists")
}

pub(crate) fn encode(key: &str, claim: &Claim) -> String {
    to_json(&ClaimRow {
        key: key.into(),
        version: claim.version,
        state: claim.state,
        token: claim.token,
        lease_until: claim.lease_until,
        first_at: claim.first_at,
        accepted_at: claim.accepted_at,
        generation: claim.generation,
        group_id: claim.group.as_str().into(),
        queue: claim.queue.as_str().into(),
        body_sha256: claim.body_sha256.as_str().into(),
        response: claim.response.as_ref().map(to_json),
        expires_at: claim.expires_at,
    })
}

/// Encodes the record of a new event as if it were claimed at time 0. The database adds its own time.
pub(crate) fn encode_request(request: &ClaimRequest) -> String {
    let (_, claim) = rules::claim(None, request, 0);
    encode(
        &request.key,
        &claim.expect("a claim of an absent record writes one"),
    )
}

fn decode(text: &str) -> Result<Claim, serde_json::Error> {
    let row: ClaimRow<'_> = serde_json::from_str(text)?;
    let response = row.response.as_deref().map(serde_json::from_str);
    Ok(Claim {
        version: row.version,
        state: row.state,
        token: row.token,
        lease_until: row.lease_until,
        first_at: row.first_at,
        accepted_at: row.accepted_at,
        generation: row.generation,
        group: row.group_id.into_owned(),
        queue: row.queue.into_owned(),
        body_sha256: row.body_sha256.into_owned(),
        response: response.transpose()?,
        expires_at: row.expires_at,
    })
}
