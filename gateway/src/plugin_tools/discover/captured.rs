//! A request as it was captured: HTTP/1.1 in a file, the body after an empty line.

use bytes::Bytes;
use percent_encoding::percent_decode_str;

/// The most headers, and parameters of the query, that are read.
const MOST: usize = 200;

/// A request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CapturedRequest {
    /// The method.
    pub method: String,
    /// Path and query.
    pub target: String,
    /// The headers, in their order.
    pub headers: Vec<(String, String)>,
    /// The body.
    pub body: Bytes,
}

/// Why a file is no request.
#[derive(Debug, thiserror::Error)]
pub enum CapturedError {
    /// It is not HTTP.
    #[error("it is no HTTP request: {0}")]
    Http(#[from] httparse::Error),
    /// It ends within its head.
    #[error("its head does not end: there is no empty line before the body")]
    Cut,
    /// A header's value is no text.
    #[error("the value of its header {0} is no text")]
    NoText(String),
}

impl CapturedRequest {
    /// Reads `POST /path HTTP/1.1`, headers, an empty line, and the body as it is. Lines of the head end with LF or CR LF.
    pub fn parse(bytes: &[u8]) -> Result<Self, CapturedError> {
        let mut headers = [httparse::EMPTY_HEADER; MOST];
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

    /// Returns the query's first parameters, each as `query:NAME` and its value. A plus stays one, as base64 has it.
    pub(super) fn parameters(&self) -> Vec<(String, String)> {
        let (_, query) = self.target.split_once('?').unwrap_or_default();
        let text = |part| percent_decode_str(part).decode_utf8_lossy().into_owned();
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let pairs = pairs.map(|(name, value)| (format!("query:{}", text(name)), text(value)));
        pairs.take(MOST).collect()
    }

    /// Returns it without the line break that an editor puts at a file's end; `None` where there is none.
    pub fn without_last_line_break(&self) -> Option<Self> {
        let body = self.body.strip_suffix(b"\n")?;
        let body = body.strip_suffix(b"\r").unwrap_or(body);
        Some(Self {
            body: self.body.slice_ref(body),
            ..self.clone()
        })
    }
}
