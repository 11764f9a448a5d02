//! Compares a plugin's verdict with the one that a test vector expects.

use std::time::Duration;

use hookgate_message::Response;
use hookgate_plugin_host::delivery::{Event, RejectKind, Rejection, Verdict};

use super::format::{Expectation, Vector, VectorKind};

/// The maximum difference between the signed timestamp and the vector's time, unless a configured source specifies it.
const DEFAULT_TOLERANCE: Duration = Duration::from_secs(300);
/// Turns an accepted event into a rejection if its signed timestamp is too far from the vector's time, as the ingest
/// pipeline does.
pub(super) fn apply_tolerance(vector: &Vector, verdict: Verdict) -> Verdict {
    let (Verdict::Accept(event), Some(now)) = (&verdict, vector.timestamp_now) else {
        return verdict;
    };
    let now = now.saturating_mul(1000);
    let signed = event.signed_at.unwrap_or(now);
    let source = vector.configured_source();
    let (max, direction) = if signed > now {
        (source.map(|it| it.max_future), "ahead")
    } else {
        (source.map(|it| it.max_age), "ago")
    };
    let offset = Duration::from_millis(signed.abs_diff(now));
    if offset <= max.unwrap_or(DEFAULT_TOLERANCE) {
        return verdict;
    }
    let reason = format!("signed {} s {direction}", offset.as_secs());
    Verdict::Reject(Rejection::new(RejectKind::Stale, reason))
}

pub(super) fn describe(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Accept(Event { id: Some(id), .. }) => format!("accepted {id}"),
        Verdict::Accept(_) => "accepted, without an id".into(),
        Verdict::Respond(response) => format!("responded with {} bytes", response.body.len()),
        Verdict::Reject(rejection) => {
            format!(
                "rejected as {}: {}",
                rejection.kind.as_str(),
                rejection.reason
            )
        }
    }
}

/// Describes how the verdict differs from the vector's expectation. Returns `None` if they match.
pub(super) fn describe_mismatch(
    vector: &Vector,
    verdict: &Verdict,
    is_batch: bool,
) -> Option<String> {
    match (vector.expect, verdict) {
        (Expectation::Invalid, Verdict::Reject(_)) => None,
        (Expectation::Invalid, _) => Some("the request should have been rejected".into()),
        (Expectation::Valid, Verdict::Reject(_)) => {
            Some("the request should have been accepted".into())
        }
        (Expectation::Valid, Verdict::Accept(event)) => accept_mismatch(vector, event, is_batch),
        (Expectation::Valid, Verdict::Respond(response)) => response_mismatch(vector, response),
    }
}

/// Describes how an accepted event differs from the vector's expectation. The id of a batch is a comma-separated list
/// of its items' ids, and the vector may specify any one of them.
fn accept_mismatch(vector: &Vector, event: &Event, is_batch: bool) -> Option<String> {
    if vector.kind == VectorKind::Handshake {
        return Some("the request should have been treated as a handshake".into());
    }
    let expected = vector.event_id.as_ref()?;
    let is_match =
        |id: &String| id == expected || (is_batch && id.split(',').any(|one| one == expected));
    (!event.id.as_ref().is_some_and(is_match))
        .then(|| format!("the id should have been {expected}"))
}

fn response_mismatch(vector: &Vector, response: &Response) -> Option<String> {
    if let Some(id) = &vector.event_id {
        return Some(format!("the event {id} should have been accepted"));
    }
    let expected = vector.expected_response.as_ref()?;
    (response.body != expected.as_bytes())
        .then(|| format!("the response should have been {expected}"))
}
