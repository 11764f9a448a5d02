//! Converts an event into the HTTP request that an application receives. The worker and `hookgate listen` both use this
//! module, so they send the same requests.

pub mod headers;
mod target;

use std::borrow::Cow;

pub use hookgate_config::schema::RequestMode;
use hookgate_message::{Received, attribute, header};
use http::header::USER_AGENT;
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderName, HeaderValue, Method};

/// The `User-Agent` of requests to applications.
pub const USER_AGENT_VALUE: HeaderValue =
    HeaderValue::from_static(concat!("hookgate-worker/", env!("CARGO_PKG_VERSION")));

/// The header that holds the provider's `Content-Type` if [`Forwarding::wrap_cloudevents`] has replaced it.
const ORIGINAL_CONTENT_TYPE: HeaderName = HeaderName::from_static("ce-hookgatecontenttype");

/// The reason why the provider's request cannot be repeated. The messages do not quote the request.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForwardError {
    /// The path has a `..` segment, in any encoding.
    #[error("the event's path contains `..`, which could lead out of the destination's path")]
    Traversal,
    /// The path or the query cannot be part of a URL.
    #[error("the event's path or query is not valid in a URL")]
    Target,
    /// The method is invalid, or is not one that delivers an event.
    #[error("the event's method cannot be forwarded")]
    Method,
}

/// A request without its body, signature and credentials.
#[derive(Debug)]
pub struct RequestHead {
    /// The method.
    pub method: Method,
    /// The path and query.
    pub target: PathAndQuery,
    /// The headers.
    pub headers: HeaderMap,
}

/// The options that determine the requests to one application.
#[derive(Debug, Clone, Copy, Default)]
pub struct Forwarding {
    /// Selects the method and target.
    pub mode: RequestMode,
    /// Whether the caller adds a Standard Webhooks signature, which replaces the provider's.
    pub is_signed: bool,
    /// Whether a structured CloudEvent is sent as the data of Hookgate's event, by replacing its `Content-Type`.
    pub wrap_cloudevents: bool,
}

impl Forwarding {
    /// Builds the request for `event`. `base` is the path and query of the application's URL.
    pub fn request(
        self,
        event: &Received<'_>,
        base: &PathAndQuery,
    ) -> Result<RequestHead, ForwardError> {
        let context = &event.context;
        let (method, target, omitted_headers): (_, _, &[&str]) = match self.mode {
            RequestMode::Post => (Method::POST, base.clone(), &[]),
            RequestMode::Original => {
                let joined_target = target::join(base, &context.path, context.query.as_deref())?;
                let omitted_headers = if joined_target.has_whole_query {
                    &[header::METHOD, header::PATH, header::QUERY][..]
                } else {
                    &[header::METHOD, header::PATH]
                };
                (
                    parse_method(context.method.as_deref())?,
                    joined_target.target,
                    omitted_headers,
                )
            }
        };
        let mut headers = HeaderMap::with_capacity(32);
        for (name, mut value) in event
            .headers()
            .filter(|(name, _)| !omitted_headers.contains(name))
        {
            if self.wrap_cloudevents
                && name == attribute::CONTENT_TYPE
                && let Some(plain) = plain_content_type(&value)
            {
                append(&mut headers, ORIGINAL_CONTENT_TYPE, &header::encode(&value));
                value = Cow::Borrowed(plain);
            }
            append(&mut headers, HeaderName::from_static(name), &value);
        }
        let is_transparent = self.mode == RequestMode::Original && !self.is_signed;
        for (name, value) in &context.headers {
            if let Ok(name) = HeaderName::from_bytes(name.as_bytes())
                && headers::is_forwarded(&name, is_transparent)
            {
                append(&mut headers, name, value);
            }
        }
        headers.entry(USER_AGENT).or_insert(USER_AGENT_VALUE);
        Ok(RequestHead {
            method,
            target,
            headers,
        })
    }
}

/// Appends a path with an optional query to `base`, by the rules for a provider's path and query.
pub fn append_target(base: &PathAndQuery, suffix: &str) -> Result<PathAndQuery, ForwardError> {
    let (path, query) = suffix.split_once('?').unwrap_or((suffix, ""));
    Ok(target::join(base, path, Some(query))?.target)
}

/// The maximum number of headers in a request. It is far more than a gateway puts in a message, and leaves room in the
/// header map for the caller's headers.
const MAX_HEADERS: usize = 4096;

/// Appends a header unless its value is invalid. Values are unmodified text from the sender.
fn append(headers: &mut HeaderMap, name: HeaderName, value: &str) {
    if headers.len() < MAX_HEADERS
        && let Ok(value) = HeaderValue::from_str(value)
    {
        headers.append(name, value);
    }
}

fn parse_method(name: Option<&str>) -> Result<Method, ForwardError> {
    let method = name.map_or(Some(Method::POST), |name| name.parse().ok());
    let method = method.filter(|method| ![Method::CONNECT, Method::TRACE].contains(method));
    method.ok_or(ForwardError::Method)
}

/// Returns the general media type of a structured or batched CloudEvent, or `None` for any other content.
pub fn plain_content_type(content_type: &str) -> Option<&'static str> {
    let media_type = content_type.split(';').next()?.trim().to_ascii_lowercase();
    let format_suffix = media_type.strip_prefix("application/cloudevents")?;
    Some(match format_suffix.rsplit('+').next() {
        Some("json") => "application/json",
        Some("xml") => "application/xml",
        _ => "application/octet-stream",
    })
}

#[cfg(test)]
mod tests;
