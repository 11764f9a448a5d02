//! Sends raw HTTP requests, one per connection, to test clients that format HTTP in unusual ways.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A generous timeout that expires only if the gateway never closes the connection.
const DEADLINE: Duration = Duration::from_secs(30);

/// An HTTP response as it was received, with all its headers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RawResponse {
    /// The HTTP status code.
    pub status: u16,
    /// The headers, with their names in lowercase.
    pub headers: Vec<(String, String)>,
    /// The bytes after the header section.
    pub body: Vec<u8>,
}

impl RawResponse {
    /// Parses a response. Fails if the header section is incomplete.
    pub fn parse(bytes: &[u8]) -> io::Result<Self> {
        let incomplete_error = || {
            io::Error::other(format!(
                "incomplete or malformed response: {:?}",
                String::from_utf8_lossy(bytes)
            ))
        };
        let end = bytes.windows(4).position(|four| four == b"\r\n\r\n");
        let (head, body) = bytes.split_at(end.ok_or_else(incomplete_error)?);
        let head = String::from_utf8_lossy(head);
        let mut lines = head.split("\r\n");
        let status = lines
            .next()
            .and_then(|line| line.split(' ').nth(1)?.parse().ok());
        let headers = lines.filter_map(|line| line.split_once(':'));
        let to_owned = |(name, value): (&str, &str)| (name.to_lowercase(), value.trim().to_owned());
        Ok(Self {
            status: status.ok_or_else(incomplete_error)?,
            headers: headers.map(to_owned).collect(),
            body: body[4..].to_vec(),
        })
    }

    /// Returns the value of the first header called `name`, which must be in lowercase.
    pub fn header(&self, name: &str) -> Option<&str> {
        let entry = self.headers.iter().find(|(found, _)| found == name);
        entry.map(|(_, value)| value.as_str())
    }
}

/// Serializes a request with `Connection: close` and a `Content-Length` header.
pub fn request(method: &str, target: &str, headers: &[(&str, &str)], body: &[u8]) -> Vec<u8> {
    let mut bytes =
        format!("{method} {target} HTTP/1.1\r\nHost: hooks.example.test\r\n").into_bytes();
    bytes.extend(b"Connection: close\r\n");
    for (name, value) in headers {
        bytes.extend(format!("{name}: {value}\r\n").bytes());
    }
    bytes.extend(format!("Content-Length: {}\r\n\r\n", body.len()).bytes());
    bytes.extend(body);
    bytes
}

/// Sends `bytes` unchanged and reads the response until the connection closes.
pub async fn exchange(to: SocketAddr, bytes: &[u8]) -> io::Result<RawResponse> {
    exchange_with_pause(to, bytes, b"").await
}

/// Sends `first`, waits for the server to send something, and then sends `second`. An interim `100 Continue` response
/// is omitted from the result.
pub async fn exchange_with_pause(
    to: SocketAddr,
    first: &[u8],
    second: &[u8],
) -> io::Result<RawResponse> {
    let exchange = async {
        let mut stream = TcpStream::connect(to).await?;
        stream.write_all(first).await?;
        let mut output = Vec::new();
        if !second.is_empty() {
            stream.read_buf(&mut output).await?;
            stream.write_all(second).await?;
        }
        stream.read_to_end(&mut output).await?;
        io::Result::Ok(output)
    };
    let output = timeout(DEADLINE, exchange).await??;
    let response = RawResponse::parse(&output)?;
    match response.status {
        100 => RawResponse::parse(&response.body),
        _ => Ok(response),
    }
}
