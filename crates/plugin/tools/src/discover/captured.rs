//! Parses a captured request from a file, which has HTTP/1.1 or a `curl` command.

use bytes::Bytes;
use percent_encoding::percent_decode_str;

use super::curl::{self, CurlError};

/// Maximum number of headers, and of query parameters, that are parsed.
const MAX_PARSED_FIELDS: usize = 200;

/// An HTTP request that was read from a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CapturedRequest {
    /// The HTTP method.
    pub method: String,
    /// Path and query.
    pub target: String,
    /// The request headers, in their original order.
    pub headers: Vec<(String, String)>,
    /// The request body.
    pub body: Bytes,
}

/// The reason why a file cannot be parsed as an HTTP request.
#[derive(Debug, thiserror::Error)]
pub enum CapturedError {
    /// The request line or a header is malformed.
    #[error("the file is not an HTTP request: {0}")]
    Http(#[from] httparse::Error),
    /// The file ends before the empty line that terminates the headers.
    #[error("the headers do not end: there is no empty line before the body")]
    Cut,
    /// The value of the named header is not UTF-8.
    #[error("the value of the header {0} is not UTF-8")]
    NoText(String),
    /// The file is a `curl` command whose request is unknown.
    #[error("the curl command cannot be read: {0}")]
    Curl(#[from] CurlError),
}

impl CapturedRequest {
    /// Parses a `curl` command, or else HTTP/1.1.
    pub fn parse(bytes: &[u8]) -> Result<Self, CapturedError> {
        match curl::arguments(bytes) {
            Some(arguments) => Self::parse_http(&curl::to_http(arguments)?),
            None => Self::parse_http(bytes),
        }
    }

    /// Parses a request line such as `POST /path HTTP/1.1`, the headers and an empty line. The rest of the input is the
    /// body. Lines before the body may end with LF or CRLF.
    fn parse_http(bytes: &[u8]) -> Result<Self, CapturedError> {
        let mut headers = [httparse::EMPTY_HEADER; MAX_PARSED_FIELDS];
        let mut request = httparse::Request::new(&mut headers);
        let httparse::Status::Complete(length) = request.parse(bytes)? else {
            return Err(CapturedError::Cut);
        };
        let headers = request.headers.iter().map(|header| {
            let value = std::str::from_utf8(header.value);
            let value = value.map_err(|_| CapturedError::NoText(header.name.to_owned()))?;
            Ok((header.name.to_owned(), value.to_owned()))
        });
        Ok(Self {
            method: request.method.unwrap_or_default().to_owned(),
            target: request.path.unwrap_or_default().to_owned(),
            headers: headers.collect::<Result<_, CapturedError>>()?,
            body: Bytes::copy_from_slice(&bytes[length..]),
        })
    }

    /// Returns up to `MAX_PARSED_FIELDS` query parameters as pairs of `query:NAME` and value. A `+` is not decoded as a space,
    /// because it occurs in base64.
    pub(super) fn parameters(&self) -> Vec<(String, String)> {
        let (_, query) = self.target.split_once('?').unwrap_or_default();
        let text = |part| percent_decode_str(part).decode_utf8_lossy().into_owned();
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let pairs = pairs.map(|(name, value)| (format!("query:{}", text(name)), text(value)));
        pairs.take(MAX_PARSED_FIELDS).collect()
    }

    /// Returns a copy without the body's trailing newline, which editors often add to a file. Returns `None` if there
    /// is no trailing newline.
    pub fn without_last_line_break(&self) -> Option<Self> {
        let body = self.body.strip_suffix(b"\n")?;
        let body = body.strip_suffix(b"\r").unwrap_or(body);
        Some(Self {
            body: self.body.slice_ref(body),
            ..self.clone()
        })
    }
}
