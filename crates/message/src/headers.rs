//! Converts an event into the HTTP headers of a request to an application. The worker and `hookgate listen` both use
//! this conversion, so they send the same headers.

use std::borrow::Cow;
use std::fmt::Write as _;

use crate::message::attribute;
use crate::received::Received;

impl Received<'_> {
    /// Returns the names and values of the HTTP headers that describe this event.
    ///
    /// Values copied from the provider's request are passed through unchanged and may not be valid header values.
    pub fn headers(&self) -> impl Iterator<Item = (&'static str, Cow<'_, str>)> {
        let encoded = |text: &str| Some(header_text(text).into());
        let mut sent = self.context.headers.iter();
        let coding = sent.find(|(name, _)| name == "content-encoding");
        let flags = &self.context.flags;
        [
            (attribute::SPECVERSION, Some("1.0".into())),
            (attribute::ID, encoded(self.id)),
            (
                attribute::SOURCE,
                encoded(&format!("/{}/{}", self.tenant, self.source)),
            ),
            (attribute::TYPE, encoded(self.kind)),
            (attribute::TIME, encoded(self.time)),
            (attribute::SUBJECT, self.subject.and_then(encoded)),
            ("idempotency-key", Some(self.idempotency_key().into())),
            (attribute::CONTENT_TYPE, self.content_type.map(Cow::from)),
            ("content-encoding", coding.map(|(_, it)| Cow::from(&**it))),
            (attribute::TRACEPARENT, self.traceparent.map(Cow::from)),
            (
                "ce-hookgateflags",
                (!flags.is_empty()).then(|| flags.join(",").into()),
            ),
        ]
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
    }

    /// Returns the event's [idempotency key](Self::effect), percent-encoded for use in a header.
    pub fn idempotency_key(&self) -> String {
        header_text(&self.effect())
    }
}

/// Percent-encodes text for a header, as the CloudEvents HTTP binding 1.0.2 specifies in section 3.1.3.2. Spaces, `%`,
/// `"` and all bytes outside printable ASCII are encoded.
fn header_text(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_graphic() && byte != b'%' && byte != b'"' {
            encoded.push(byte.into());
        } else {
            // Writing to a `String` cannot fail.
            let _ = write!(encoded, "%{byte:02X}");
        }
    }
    encoded
}
