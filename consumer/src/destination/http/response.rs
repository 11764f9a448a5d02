//! The meaning of a destination's answer. The status decides; the body is only for the record.

use std::time::{Duration, SystemTime};

use http::header::{DATE, HeaderName, LOCATION, RETRY_AFTER};
use http::{HeaderMap, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use tokio::time::timeout;

use crate::outcome::Failure;

/// The bytes that are kept of a body.
const KEPT: usize = 4 << 10;

/// The bytes that are read of it: a connection is used again only after the body's end.
const READ: usize = 64 << 10;

/// The time that a body may take after its head.
const BODY: Duration = Duration::from_millis(500);

/// Returns what an answer means.
pub(super) async fn judge(answer: Response<Incoming>, now: SystemTime) -> Result<(), Failure> {
    let (head, body) = answer.into_parts();
    let (status, said) = (head.status, read(body).await);
    if status.is_success() {
        return Ok(());
    }
    let reason = match printable(&said) {
        said if said.is_empty() => status.to_string(),
        said => format!("{status}: {said}"),
    };
    let after = retry_after(&head.headers, now);
    Err(match status.as_u16() {
        429 | 503 => Failure::Unavailable { reason, after },
        408 | 425 | 500..=599 => Failure::Transient { reason, after },
        410 => Failure::Gone(reason),
        300..=399 => {
            // The query may hold a token.
            let to = text(&head.headers, LOCATION).and_then(|to| to.split('?').next());
            let to = printable(to.unwrap_or("nowhere").as_bytes());
            Failure::Permanent(format!(
                "{status} to {to}: redirects are not followed; name the final URL"
            ))
        }
        _ => Failure::Permanent(reason),
    })
}

/// Reads a body to its end, or as far as the limits go.
async fn read(mut body: Incoming) -> Vec<u8> {
    let mut said = Vec::new();
    let reading = async {
        while said.len() < READ
            && let Some(Ok(frame)) = body.frame().await
        {
            said.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
    };
    let _ = timeout(BODY, reading).await;
    said
}

fn printable(said: &[u8]) -> String {
    let text = String::from_utf8_lossy(said);
    text[..text.floor_char_boundary(KEPT)]
        .trim()
        .replace(char::is_control, " ")
}

fn text(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

/// Reads `Retry-After`: seconds, or a date by the destination's own clock where it tells that.
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    if let Ok(seconds) = text(headers, RETRY_AFTER)?.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = |name| httpdate::parse_http_date(text(headers, name)?).ok();
    date(RETRY_AFTER)?
        .duration_since(date(DATE).unwrap_or(now))
        .ok()
}
