//! Converts between claims and human-readable Redis hashes, and parses the replies of the Lua scripts.
//!
//! Each field of [`Claim`] is one field of the hash. The response is stored as JSON.

use std::borrow::Cow;
use std::time::Duration;

use hookgate_interfaces::store::{Claim, ClaimResult, ClaimToken, Grant};
use redis::Value;
use serde_json::Value as Json;

/// The numeric fields. All other fields are plain text, except for the response.
const NUMERIC_FIELDS: &[&str] = &[
    "version",
    "lease_until",
    "first_at",
    "accepted_at",
    "generation",
    "expires_at",
];

/// A reply or record that does not have the expected format.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnexpectedReply(pub String);

impl UnexpectedReply {
    pub fn new(reply: &impl std::fmt::Debug) -> Self {
        Self(format!(
            "unexpected record or reply from Redis: {reply:.300?}"
        ))
    }
}

/// Formats a token as it is stored in a record.
pub(super) fn token_text(token: ClaimToken) -> String {
    match serde_json::to_value(token) {
        Ok(Json::String(text)) => text,
        other => unreachable!("a token must serialize as a string, not {other:?}"),
    }
}

fn parse_token(text: &str) -> Result<ClaimToken, UnexpectedReply> {
    serde_json::from_value(Json::from(text)).map_err(|_| UnexpectedReply::new(&text))
}

/// Returns the hash fields and values for a claim.
pub(super) fn fields(claim: &Claim) -> Vec<(&'static str, Cow<'_, str>)> {
    // Destructure without `..`, so that adding a field to `Claim` causes a compile error here.
    let Claim {
        version,
        state,
        token,
        lease_until,
        first_at,
        accepted_at,
        generation,
        group,
        queue,
        body_sha256,
        response,
        expires_at,
    } = claim;
    let mut fields: Vec<(&str, Cow<'_, str>)> = Vec::with_capacity(12);
    fields.extend([
        ("version", version.to_string().into()),
        ("state", state.name().into()),
        ("token", token_text(*token).into()),
        ("lease_until", lease_until.to_string().into()),
        ("first_at", first_at.to_string().into()),
        ("generation", generation.to_string().into()),
        ("group", group.into()),
        ("queue", queue.into()),
        ("body_sha256", body_sha256.into()),
        ("expires_at", expires_at.to_string().into()),
    ]);
    let accepted_at = accepted_at.map(|at| at.to_string());
    fields.extend(accepted_at.map(|at| ("accepted_at", at.into())));
    // A response contains only strings and numbers, so serializing it cannot fail.
    let response = response
        .as_ref()
        .map(|response| serde_json::to_string(response).unwrap_or_default());
    fields.extend(response.map(|response| ("response", response.into())));
    fields
}

/// Parses the reply of `HGETALL` as a claim.
pub(super) fn parse_claim(hash: &Value) -> Result<Claim, UnexpectedReply> {
    let unexpected_reply = || UnexpectedReply::new(hash);
    let Value::Array(flat) = hash else {
        return Err(unexpected_reply());
    };
    let mut record = serde_json::Map::new();
    for pair in flat.chunks_exact(2) {
        let field = parse_text(&pair[0])?;
        let value = parse_text(&pair[1])?;
        let value = match field {
            "response" => serde_json::from_str(value).map_err(|_| unexpected_reply())?,
            number if NUMERIC_FIELDS.contains(&number) => {
                Json::from(value.parse::<u64>().map_err(|_| unexpected_reply())?)
            }
            _ => Json::from(value),
        };
        record.insert(field.to_owned(), value);
    }
    serde_json::from_value(Json::Object(record)).map_err(|_| unexpected_reply())
}

/// Parses the elements of the claim script's reply that follow the server time.
pub(super) fn parse_claim_result(reply: &[Value]) -> Result<ClaimResult, UnexpectedReply> {
    let unexpected_reply = || UnexpectedReply::new(&reply);
    let (outcome, rest) = reply.split_first().ok_or_else(unexpected_reply)?;
    match (parse_text(outcome)?, rest) {
        ("owner", [generation, group, queue, first_at, taken_over]) => {
            Ok(ClaimResult::Owner(Grant {
                generation: parse_number(generation)?,
                group: parse_text(group)?.to_owned(),
                queue: parse_text(queue)?.to_owned(),
                first_at: parse_number(first_at)?,
                taken_over: parse_text(taken_over)? == "1",
            }))
        }
        ("duplicate", [hash]) => Ok(ClaimResult::Duplicate(Box::new(parse_claim(hash)?))),
        ("other event", []) => Ok(ClaimResult::OtherEvent),
        ("in flight", [left, owner]) => Ok(ClaimResult::InFlight {
            lease_left: Duration::from_millis(parse_number(left)?),
            owner: parse_token(parse_text(owner)?)?,
        }),
        _ => Err(unexpected_reply()),
    }
}

/// Splits a script's reply into its first element, which is the server time in milliseconds since the Unix epoch, and
/// the remaining elements.
pub(super) fn split_server_time(reply: &Value) -> Result<(u64, &[Value]), UnexpectedReply> {
    match reply {
        Value::Array(parts) => match parts.split_first() {
            Some((time, rest)) => Ok((parse_number(time)?, rest)),
            None => Err(UnexpectedReply::new(reply)),
        },
        _ => Err(UnexpectedReply::new(reply)),
    }
}

pub(super) fn parse_text(value: &Value) -> Result<&str, UnexpectedReply> {
    match value {
        Value::BulkString(bytes) => {
            std::str::from_utf8(bytes).map_err(|_| UnexpectedReply::new(value))
        }
        Value::SimpleString(text) => Ok(text),
        _ => Err(UnexpectedReply::new(value)),
    }
}

fn parse_number<N: std::str::FromStr>(value: &Value) -> Result<N, UnexpectedReply> {
    parse_text(value)?
        .parse()
        .map_err(|_| UnexpectedReply::new(value))
}

#[cfg(test)]
mod tests {
    use hookgate_interfaces::store::{ClaimState, RECORD_VERSION};
    use hookgate_message::Response;

    use super::*;

    fn claim_with_all_fields() -> Claim {
        Claim {
            version: RECORD_VERSION,
            state: ClaimState::Accepted,
            token: ClaimToken::new(),
            lease_until: 1_700_000_000_200,
            first_at: 1_700_000_000_000,
            accepted_at: Some(1_700_000_000_100),
            generation: 3,
            group: "7".into(),
            queue: "ünïcode".into(),
            body_sha256: "00".repeat(32),
            response: Some(Response {
                status: Some(204),
                headers: vec![("x-a".into(), "b".into())],
                body: vec![0xff, 0, b'\n'].into(),
            }),
            expires_at: 1_700_000_060,
        }
    }

    fn to_redis_hash(claim: &Claim) -> Value {
        let hash_values = fields(claim).into_iter().flat_map(|(field, value)| {
            let field_and_value = [field.to_owned(), value.into_owned()];
            field_and_value.map(|text| Value::BulkString(text.into_bytes()))
        });
        Value::Array(hash_values.collect())
    }

    #[test]
    fn a_record_round_trips() {
        let unsettled_claim = Claim {
            accepted_at: None,
            response: None,
            state: ClaimState::Processing,
            ..claim_with_all_fields()
        };
        for record in [claim_with_all_fields(), unsettled_claim] {
            assert_eq!(parse_claim(&to_redis_hash(&record)), Ok(record));
        }
    }

    #[test]
    fn a_record_is_readable_by_a_person() {
        let full_claim = claim_with_all_fields();
        let record = fields(&full_claim);
        let value = |name: &str| {
            let entry = record.iter().find(|(field, _)| *field == name);
            entry.map(|(_, value)| &**value)
        };
        assert_eq!(value("state"), Some("accepted"));
        assert_eq!(value("first_at"), Some("1700000000000"));
        assert_eq!(value("group"), Some("7"));
    }

    #[test]
    fn an_active_lease_reports_its_owner_and_remaining_time() {
        let owner_token = ClaimToken::new();
        let reply = ["in flight", "150", &token_text(owner_token)];
        let reply = reply.map(|text| Value::BulkString(text.into()));
        assert_eq!(
            parse_claim_result(&reply),
            Ok(ClaimResult::InFlight {
                lease_left: Duration::from_millis(150),
                owner: owner_token,
            })
        );
    }

    #[test]
    fn a_malformed_record_is_an_error() {
        let malformed_reply = Value::Array(vec![Value::BulkString(b"state".to_vec()), Value::Nil]);
        assert!(parse_claim(&malformed_reply).is_err());
        assert!(parse_claim(&Value::Array(Vec::new())).is_err());
        assert!(split_server_time(&Value::Nil).is_err());
        assert!(parse_claim_result(&[Value::BulkString(b"owner".to_vec())]).is_err());
    }

    #[test]
    fn the_server_time_is_parsed_from_the_reply() {
        let reply = Value::Array(vec![
            Value::BulkString(b"1700000000123".to_vec()),
            Value::BulkString(b"kept".to_vec()),
        ]);
        let (time, rest) = split_server_time(&reply).unwrap();
        assert_eq!((time, rest.len()), (1_700_000_000_123, 1));
    }
}
