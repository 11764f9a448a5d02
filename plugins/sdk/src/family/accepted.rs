//! Builds the response to an accepted event, for providers that require a specific status or body.
//!
//! Invalid option values are ignored here so that they cannot cause events to be lost. The gateway warns about them
//! when it loads the source.

use super::options::text;
use crate::{Part, Response};

/// Maximum response body in bytes. The response and its header are stored in the event's deduplication record.
const LONGEST: usize = 4000;

/// Returns the response configured by `accepted_answer` and `accepted_status`. `None` selects the gateway's default.
pub fn response() -> Option<Response> {
    let status = text("accepted_status").and_then(|text| text.parse().ok());
    let status = status.filter(|status| (200..=299).contains(status));
    let Some(response_body) = text("accepted_answer").filter(|text| text.len() <= LONGEST) else {
        return status.map(Response::empty);
    };
    // An XML declaration must come first in the document, and multi-line option values often start with whitespace.
    let document = response_body.trim_ascii_start();
    let (media_type, body) = match document.as_bytes().first() {
        Some(b'{') => ("application/json", document),
        Some(b'<') => ("text/xml; charset=utf-8", document),
        _ => ("text/plain; charset=utf-8", response_body.as_str()),
    };
    Some(Response {
        status: status.unwrap_or(200),
        ..Response::ok(media_type, vec![Part::Bytes(body.into())])
    })
}
