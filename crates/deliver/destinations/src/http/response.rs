//! Reads a destination's HTTP response. Its status decides the result, and its body is used only in the error message and
//! the history.

use std::borrow::Cow;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use hookgate_interfaces::failure::Failure;
use hookgate_mask::Masker;
use hookgate_policy::outcome::{FailedAttempt, FailureCause, ResponseCapture};
use http::header::{DATE, HeaderName, LOCATION, RETRY_AFTER};
use http::{HeaderMap, Response, StatusCode};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use hyper::body::Incoming;
use tokio::time::{Instant, timeout, timeout_at};

use super::status::StatusRules;

/// The maximum number of bytes of the body that are included in an error message.
const MAX_BODY_BYTES: usize = 4 << 10;

/// The maximum number of bytes of the body that are read. A connection can be reused only if the body was read
/// completely.
const MAX_READ_BYTES: usize = 64 << 10;

/// The timeout for reading the body after the headers have arrived.
const BODY_TIMEOUT: Duration = Duration::from_millis(500);

/// Converts a response to the result of the attempt. `masker` knows the credentials of the request.
pub(super) async fn classify_response<'a>(
    response: Response<Incoming>,
    rules: &StatusRules,
    masker: impl Fn() -> Cow<'a, Masker>,
    now: SystemTime,
    capture: &mut ResponseCapture,
) -> Result<StatusCode, FailedAttempt> {
    let (head, body) = response.into_parts();
    let status = head.status;
    let bytes = read(body).await;
    capture.status = Some(status);
    let mask = |bytes: &[u8]| masker().mask_start(&String::from_utf8_lossy(bytes), MAX_BODY_BYTES);
    if capture.wants_body && !bytes.is_empty() {
        capture.body = mask(&bytes);
    }
    if status.is_success() {
        return Ok(status);
    }
    let masked_text = |bytes: &[u8]| printable_excerpt(&mask(bytes));
    let reason = if status.is_redirection() {
        // Omit the query string, which may contain a token.
        let location = header_text(&head.headers, LOCATION).and_then(|to| to.split('?').next());
        let location = masked_text(location.unwrap_or("an unspecified location").as_bytes());
        format!("{status} to {location}: redirects are not followed; configure the final URL")
    } else {
        match masked_text(&bytes) {
            bytes if bytes.is_empty() => status.to_string(),
            bytes => format!("{status}: {bytes}"),
        }
    };
    Err(rules.classify(status, reason, retry_after(&head.headers, now)))
}

/// Reads the whole body of a refetched resource.
pub(super) async fn read_whole(
    response: Response<Incoming>,
    limit: usize,
    deadline: Instant,
    rules: &StatusRules,
) -> Result<Response<Bytes>, FailedAttempt> {
    let (head, body) = response.into_parts();
    match timeout_at(deadline, Limited::new(body, limit).collect()).await {
        Ok(Ok(body)) => Ok(Response::from_parts(head, body.to_bytes())),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(Failure::Permanent(format!(
            "the response exceeds the limit of {limit} bytes (`refetch.max_body`)"
        ))
        .into()),
        Ok(Err(error)) => Err(rules.without_response(FailureCause::Closed, error.to_string())),
        Err(_) => Err(rules.without_response(
            FailureCause::Timeout,
            "the response did not end within the timeout".into(),
        )),
    }
}

/// Reads a body until it ends or reaches the size or time limit.
async fn read(mut body: Incoming) -> Vec<u8> {
    let mut bytes = Vec::new();
    let read_body = async {
        while bytes.len() < MAX_READ_BYTES
            && let Some(Ok(frame)) = body.frame().await
        {
            bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
    };
    let _ = timeout(BODY_TIMEOUT, read_body).await;
    bytes
}

fn printable_excerpt(text: &str) -> String {
    text[..text.floor_char_boundary(MAX_BODY_BYTES)]
        .trim()
        .replace(char::is_control, " ")
}

fn header_text(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

/// Parses `Retry-After`, which is a number of seconds, possibly with a fraction, or a date. A date is compared with the
/// response's `Date` header if there is one, and otherwise with `now`.
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    if let Ok(seconds) = header_text(headers, RETRY_AFTER)?.parse::<f64>() {
        return (seconds.is_finite() && seconds >= 0.0)
            .then(|| Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX));
    }
    let date = |name| httpdate::parse_http_date(header_text(headers, name)?).ok();
    date(RETRY_AFTER)?
        .duration_since(date(DATE).unwrap_or(now))
        .ok()
}
