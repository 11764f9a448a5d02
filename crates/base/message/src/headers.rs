//! Converts the attributes of an event into HTTP headers.

use std::borrow::Cow;
use std::fmt::Write as _;

use crate::message::attribute;
use crate::received::Received;

/// The names of the headers that describe the provider's request. Each is sent only if it has a value.
pub mod header {
    /// The request method, if it was not POST.
    pub const METHOD: &str = "ce-hookgatemethod";
    /// The part of the request path after the source's name.
    pub const PATH: &str = "ce-hookgatepath";
    /// The query string without the leading `?`.
    pub const QUERY: &str = "ce-hookgatequery";
    /// The marks of the URLs to which Hookgate has sent the event on its way, by which it detects loops.
    pub const VIA: &str = "ce-hookgatevia";
    /// The provider's account that the event belongs to. The gateway stores it among the request's headers, and discards a
    /// header of this name from the sender.
    pub const ACCOUNT: &str = "ce-hookgateaccount";
    /// The event's tenant.
    pub const TENANT: &str = "ce-hookgatetenant";

    /// Percent-encodes the value of a `ce-` header.
    pub fn encode(text: &str) -> String {
        super::header_text(text).into_owned()
    }
}

impl Received<'_> {
    /// Returns the names and values of the HTTP headers that describe this event.
    ///
    /// Values copied from the provider's request are passed through unchanged and may not be valid header values.
    pub fn headers(&self) -> impl Iterator<Item = (&'static str, Cow<'_, str>)> {
        let encode_value = |text| Some(header_text(text));
        let context = &self.context;
        let flags = &self.context.flags;
        let path = Some(&*context.path).filter(|path| !path.is_empty());
        [
            (attribute::SPECVERSION, Some("1.0".into())),
            (attribute::ID, encode_value(self.id)),
            (
                attribute::SOURCE,
                Some(header_text(["/", self.tenant, "/", self.source].concat())),
            ),
            (attribute::TYPE, encode_value(self.kind)),
            (attribute::TIME, encode_value(self.time)),
            (attribute::SUBJECT, self.subject.and_then(encode_value)),
            ("idempotency-key", Some(header_text(self.effect()))),
            (attribute::CONTENT_TYPE, self.content_type.map(Cow::from)),
            (
                "content-encoding",
                context.header("content-encoding").map(Cow::from),
            ),
            (attribute::TRACEPARENT, self.traceparent.map(Cow::from)),
            (
                "ce-hookgateflags",
                (!flags.is_empty()).then(|| flags.join(",").into()),
            ),
            (
                header::METHOD,
                context.method.as_deref().and_then(encode_value),
            ),
            (header::PATH, path.and_then(encode_value)),
            (
                header::QUERY,
                context.query.as_deref().and_then(encode_value),
            ),
            (header::TENANT, encode_value(self.tenant)),
            (header::ACCOUNT, self.account().and_then(encode_value)),
        ]
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
    }

    /// Returns the provider's account that the event belongs to, if its source has the setting `account`.
    pub fn account(&self) -> Option<&str> {
        self.context.header(header::ACCOUNT)
    }

    /// Returns the event's [idempotency key](Self::effect), percent-encoded for use in a header.
    pub fn idempotency_key(&self) -> String {
        header_text(self.effect()).into_owned()
    }
}

/// Percent-encodes text for a header, as the CloudEvents HTTP binding 1.0.2 specifies in section 3.1.3.2. Spaces, `%`,
/// `"` and all bytes outside printable ASCII are encoded.
fn header_text<'a>(text: impl Into<Cow<'a, str>>) -> Cow<'a, str> {
    let text = text.into();
    let is_allowed_byte = |byte: u8| byte.is_ascii_graphic() && byte != b'%' && byte != b'"';
    if text.bytes().all(is_allowed_byte) {
        return text;
    }
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if is_allowed_byte(byte) {
            encoded.push(byte.into());
        } else {
            // Writing to a `String` cannot fail.
            let _ = write!(encoded, "%{byte:02X}");
        }
    }
    encoded.into()
}
