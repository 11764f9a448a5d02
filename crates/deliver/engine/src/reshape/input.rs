//! Converts events to the input of programs, and their items back to events.

use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hookgate_body::{coding, multipart};
use hookgate_message::{MAX_MESSAGE, Received};
use hookgate_policy::destination::TemplatedHead;
use hookgate_template::program::Item;
use hookgate_template::{FORM, Input, InputEvent, charset};
use http::HeaderMap;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};

/// The provider's headers that would be wrong for another body.
const BODY_HEADERS: [&str; 5] = [
    "content-digest",
    "content-encoding",
    "content-md5",
    "digest",
    "repr-digest",
];

/// How long a parsed body is kept for the event's other destinations.
const PARSED_BODY_LIFETIME: Duration = Duration::from_millis(250);

/// The size from which attempts from different backlogs share a body. Copying a smaller one costs less than finding the shared one.
pub(crate) const MIN_SHARED_BYTES: usize = 16 << 10;

/// Lets the filters and templates of one event share its parsed body, and its requests the bytes.
#[derive(Default)]
pub struct InputCache {
    small: Mutex<Option<Input>>,
    /// A body in the payload store. Its cache lasts only for concurrent attempts, during which it counts against the memory limit.
    pub large: OnceLock<Input>,
    /// The buffer from which the event's body may borrow. Requests copy any other body.
    pub(crate) body: Bytes,
}

impl InputCache {
    /// Returns the input, unless its body is too large for a thread of the async runtime, or cannot be decoded.
    pub(super) fn small_input(&self, event: &Received<'_>, keeps_charset: bool) -> Option<Input> {
        let mut input = self.small.lock().unwrap_or_else(PoisonError::into_inner);
        if input.is_none() && event.body.len() <= MAX_MESSAGE {
            *input = decode(copy(event, &event.body), MAX_MESSAGE, keeps_charset).ok();
        }
        input.clone()
    }

    /// Returns the head of a request without templates.
    pub(crate) fn head(&self) -> TemplatedHead {
        TemplatedHead {
            shared_body: self.body.clone(),
            ..TemplatedHead::default()
        }
    }

    /// Periodically frees the parsed form of a shared body, which can be many times its size, while an attempt waits.
    pub(crate) async fn expire_parsed_body(&self) -> ! {
        loop {
            if self.body.len() < MIN_SHARED_BYTES {
                std::future::pending::<()>().await;
            }
            tokio::time::sleep(PARSED_BODY_LIFETIME).await;
            self.clear();
        }
    }

    /// Frees the parsed body, so that it is not held during the requests.
    pub fn clear(&self) {
        self.small
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
    }
}

pub(super) fn copy(event: &Received<'_>, body: &[u8]) -> InputEvent {
    let headers = event.context.headers.iter();
    InputEvent {
        tenant: event.tenant.into(),
        source: event.source.into(),
        kind: event.kind.into(),
        id: event.id.into(),
        key: event.subject.map(Into::into),
        time: event.time.into(),
        content_type: event.content_type.map(Into::into),
        headers: headers
            .map(|(name, value)| (name.to_ascii_lowercase(), value.to_string()))
            .collect(),
        body: body.into(),
    }
}

/// Decompresses the body to at most `limit` bytes, and converts it to UTF-8. A multipart form becomes a URL-encoded one.
pub(super) fn decode(
    mut event: InputEvent,
    limit: usize,
    keeps_charset: bool,
) -> Result<Input, String> {
    let encoding = event
        .headers
        .iter()
        .find(|(name, _)| name == "content-encoding")
        .map(|(_, value)| value);
    let form = event
        .content_type
        .as_ref()
        .filter(|name| name.starts_with(['m', 'M']));
    let headers = [(CONTENT_ENCODING, encoding), (CONTENT_TYPE, form)].into_iter();
    let headers: HeaderMap = headers
        .filter_map(|(name, value)| Some((name, value?.parse().ok()?)))
        .collect();
    let body = Bytes::from(event.body);
    let body = coding::decoded(&headers, &body, limit)
        .unwrap_or(Ok(body))
        .map_err(|error| error.to_string())?;
    let content_type = event.content_type.as_deref().unwrap_or_default();
    event.body = if multipart::is_multipart(&headers) {
        let fields = multipart::typed_fields(&headers, &body)
            .ok_or("the body is not a valid multipart form of at most 1000 parts")?;
        let form = charset::multipart_to_form(content_type, &fields);
        event.content_type = Some(FORM.into());
        form
    } else if keeps_charset {
        body.into()
    } else {
        charset::to_utf8(content_type, &body).unwrap_or_else(|| body.into())
    };
    Ok(event.into())
}

/// Returns the event with an item's body and attributes, or unchanged.
pub(super) fn with_item<'a>(event: &'a Received<'_>, item: Option<&'a Item>) -> Received<'a> {
    let event = Received {
        context: event.context.clone(),
        body: (*event.body).into(),
        ..*event
    };
    item.into_iter().fold(event, apply_item)
}

/// Gives an event an item's body and attributes.
pub(super) fn apply_item<'a>(mut event: Received<'a>, item: &'a Item) -> Received<'a> {
    event.context.headers.retain(|(name, _)| {
        !BODY_HEADERS
            .iter()
            .any(|known| known.eq_ignore_ascii_case(name))
    });
    (event.body, event.content_type) = ((*item.body).into(), item.content_type.as_deref());
    event.kind = item.kind.as_deref().unwrap_or(event.kind);
    if let Some(id) = &item.id {
        (event.id, event.context.id) = (id, Some(id.into()));
    }
    event
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_multipart_form_becomes_a_url_encoded_one() {
        let event = InputEvent {
            content_type: Some("multipart/form-data; boundary=b".into()),
            body: b"--b\r\nContent-Disposition: form-data; name=\"to\"\r\nContent-Type: text/plain; charset=latin1\r\n\r\n\xe1&b\r\n--b--\r\n"
                .into(),
            ..InputEvent::default()
        };
        let input = decode(event, MAX_MESSAGE, false).unwrap();
        assert_eq!(
            (input.event().content_type.as_deref(), &*input.event().body),
            (Some(FORM), &b"to=%C3%A1%26b"[..])
        );
    }
}
