//! Converts between claims and DynamoDB items. Attributes are plain numbers and strings, so that items are readable in
//! the AWS console.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::AttributeValue;
use hookgate_interfaces::store::search::ScannedClaim;
use hookgate_interfaces::store::{Claim, ClaimState, ClaimToken, StoreError};

pub(super) type Item = HashMap<String, AttributeValue>;

pub(super) const PROCESSING: &str = "processing";
pub(super) const ACCEPTED: &str = "accepted";

pub(super) fn string_attribute(text: &str) -> AttributeValue {
    AttributeValue::S(text.to_owned())
}

pub(super) fn number_attribute(number: impl Into<u64>) -> AttributeValue {
    AttributeValue::N(number.into().to_string())
}

pub(super) fn token_attribute(token: ClaimToken) -> AttributeValue {
    AttributeValue::S(format!("{token:?}"))
}

/// Returns the item that holds a claim.
pub(super) fn to_item(key: &str, claim: &Claim) -> Item {
    let state = match claim.state {
        ClaimState::Processing => PROCESSING,
        ClaimState::Accepted => ACCEPTED,
    };
    let response = claim.response.as_ref();
    let response = response.and_then(|response| serde_json::to_string(response).ok());
    let fields = [
        ("pk", Some(string_attribute(key))),
        ("version", Some(number_attribute(claim.version))),
        ("state", Some(string_attribute(state))),
        ("token", Some(token_attribute(claim.token))),
        ("lease_until", Some(number_attribute(claim.lease_until))),
        ("first_at", Some(number_attribute(claim.first_at))),
        ("accepted_at", claim.accepted_at.map(number_attribute)),
        ("generation", Some(number_attribute(claim.generation))),
        ("group", Some(string_attribute(&claim.group))),
        ("queue", Some(string_attribute(&claim.queue))),
        ("body_sha256", Some(string_attribute(&claim.body_sha256))),
        ("response", response.map(AttributeValue::S)),
        ("expires_at", Some(number_attribute(claim.expires_at))),
    ];
    let fields = fields.into_iter();
    fields
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect()
}

/// Parses an item as a claim. An invalid item is reported as a store error, because it must not be treated as absent.
pub(super) fn parse_claim(item: &Item) -> Result<Claim, StoreError> {
    try_parse_claim(item).ok_or_else(|| {
        let key = item.get("pk").and_then(|pk| pk.as_s().ok());
        let key = key.map_or("?", String::as_str);
        StoreError::Refused(format!("the item {key} is not a claim"))
    })
}

/// Parses an item that a scan returned. Returns `None` if the item is not a claim, so that it does not stop the search
/// for another event.
pub(super) fn parse_scanned_claim(item: &Item) -> Option<ScannedClaim> {
    Some(ScannedClaim {
        key: item.get("pk")?.as_s().ok()?.clone(),
        body_sha256: item.get("body_sha256")?.as_s().ok()?.clone(),
    })
}

fn try_parse_claim(item: &Item) -> Option<Claim> {
    let text = |name: &str| item.get(name)?.as_s().ok();
    Some(Claim {
        version: parse_integer(item, "version")?,
        state: match text("state")?.as_str() {
            PROCESSING => ClaimState::Processing,
            ACCEPTED => ClaimState::Accepted,
            _ => return None,
        },
        token: ClaimToken::parse(text("token")?)?,
        lease_until: parse_integer(item, "lease_until")?,
        first_at: parse_integer(item, "first_at")?,
        accepted_at: parse_integer(item, "accepted_at"),
        generation: parse_integer(item, "generation")?,
        group: text("group")?.clone(),
        queue: text("queue")?.clone(),
        body_sha256: text("body_sha256")?.clone(),
        response: match text("response") {
            Some(response) => Some(serde_json::from_str(response).ok()?),
            None => None,
        },
        expires_at: parse_integer(item, "expires_at")?,
    })
}

fn parse_integer<N: std::str::FromStr>(item: &Item, name: &str) -> Option<N> {
    item.get(name)?.as_n().ok()?.parse().ok()
}
