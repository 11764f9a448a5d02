//! Finds the boundaries of HTTP and RESP messages, and extracts the operation name from a request.

/// The protocol that a proxy parses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.1, with one request at a time per connection.
    Http,
    /// The Redis protocol, RESP2 or RESP3, without push messages.
    Redis,
}

impl Protocol {
    /// Returns the length of the first request in `bytes`, or `None` if it is incomplete.
    pub(super) fn request_length(self, bytes: &[u8]) -> Option<usize> {
        match self {
            Self::Http => http_message_length(bytes, Body::None, false),
            Self::Redis => resp_length(bytes),
        }
    }

    /// Returns the length of the first response in `bytes`, or `None` if it is incomplete. `is_eof` means that the
    /// server will send no more data.
    pub(super) fn reply_length(self, request: &[u8], bytes: &[u8], is_eof: bool) -> Option<usize> {
        match self {
            Self::Redis => resp_length(bytes),
            Self::Http if request.starts_with(b"HEAD ") || is_bodiless(bytes) => head_length(bytes),
            Self::Http => http_message_length(bytes, Body::UntilEnd, is_eof),
        }
    }

    /// Returns the name of the request's Redis command or AWS operation.
    pub(super) fn operation(self, request: &[u8]) -> String {
        let text = String::from_utf8_lossy(request);
        match self {
            Self::Redis => text.lines().nth(2).unwrap_or_default().to_uppercase(),
            Self::Http => {
                let target = header(request, "x-amz-target");
                let operation = target
                    .as_deref()
                    .and_then(|target| target.rsplit('.').next());
                let method = text.split(' ').next().unwrap_or_default();
                operation.unwrap_or(method).to_owned()
            }
        }
    }
}

/// How to interpret an HTTP message whose headers give no body length.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Body {
    None,
    UntilEnd,
}

/// Returns the length of the HTTP header section, including the blank line that ends it.
pub(super) fn head_length(bytes: &[u8]) -> Option<usize> {
    let end = bytes.windows(4).position(|four| four == b"\r\n\r\n")?;
    Some(end + 4)
}

fn is_bodiless(reply: &[u8]) -> bool {
    let status = reply.get(9..12);
    matches!(status, Some(b"204" | b"304"))
}

fn http_message_length(bytes: &[u8], without_length: Body, is_eof: bool) -> Option<usize> {
    let head = head_length(bytes)?;
    let length = header(bytes, "content-length").and_then(|length| length.parse::<usize>().ok());
    let chunked = header(bytes, "transfer-encoding").is_some_and(|coding| coding == "chunked");
    match (length, without_length) {
        _ if chunked => chunked_body_end(bytes, head),
        (Some(length), _) => (bytes.len() >= head + length).then_some(head + length),
        (None, Body::None) => Some(head),
        (None, Body::UntilEnd) => is_eof.then_some(bytes.len()),
    }
}

/// Returns the offset of the end of a chunked body, including its trailers.
fn chunked_body_end(bytes: &[u8], mut at: usize) -> Option<usize> {
    loop {
        let (line, next) = read_line(bytes, at)?;
        let size = line.split(';').next().unwrap_or_default().trim();
        let size = usize::from_str_radix(size, 16).ok()?;
        if size == 0 {
            return trailers_end(bytes, next);
        }
        at = next + size + 2;
    }
}

fn trailers_end(bytes: &[u8], mut at: usize) -> Option<usize> {
    loop {
        let (line, next) = read_line(bytes, at)?;
        at = next;
        if line.is_empty() {
            return Some(at);
        }
    }
}

/// Returns a header's value.
fn header(bytes: &[u8], name: &str) -> Option<String> {
    let head = String::from_utf8_lossy(&bytes[..head_length(bytes)?]).into_owned();
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = headers.find(|(key, _)| key.eq_ignore_ascii_case(name))?;
    Some(value.trim().to_owned())
}

/// Returns the line that starts at offset `at`, and the offset of the next line.
fn read_line(bytes: &[u8], at: usize) -> Option<(&str, usize)> {
    let rest = bytes.get(at..)?;
    let end = rest.windows(2).position(|two| two == b"\r\n")?;
    let line = std::str::from_utf8(&rest[..end]).ok()?;
    Some((line, at + end + 2))
}

/// Returns the length of the first RESP value in `bytes`.
fn resp_length(bytes: &[u8]) -> Option<usize> {
    resp_value_end(bytes, 0)
}

/// Returns the end offset of the RESP value that starts at offset `at`.
fn resp_value_end(bytes: &[u8], at: usize) -> Option<usize> {
    let (line, next) = read_line(bytes, at)?;
    let (mark, rest) = line.split_at_checked(1)?;
    let count = rest.parse::<usize>().ok();
    let parts = match (mark, count) {
        ("$" | "=" | "!", Some(length)) => {
            let end = next + length + 2;
            return (bytes.len() >= end).then_some(end);
        }
        ("*" | "~" | ">", Some(count)) => count,
        ("%" | "|", Some(count)) => 2 * count,
        // Simple values and null values have no nested parts.
        _ => 0,
    };
    (0..parts).try_fold(next, |at, _| resp_value_end(bytes, at))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asserts that the response is recognized as complete at its last byte and not earlier.
    fn assert_frame_boundary(protocol: Protocol, whole: &[u8]) {
        let length = |bytes| protocol.reply_length(b"POST / HTTP/1.1", bytes, false);
        for end in 0..whole.len() {
            assert_eq!(length(&whole[..end]), None, "{end}");
        }
        let extended = [whole, b"+more\r\n"].concat();
        assert_eq!(length(&extended), Some(whole.len()));
    }

    #[test]
    fn a_resp_frame_is_complete_only_after_its_last_element() {
        for value in [
            "+OK\r\n",
            "-ERR no\r\n",
            ":7\r\n",
            "$-1\r\n",
            "*-1\r\n",
            "$4\r\na\r\nb\r\n",
            "*3\r\n$1\r\na\r\n*2\r\n:1\r\n$0\r\n\r\n*0\r\n",
            "%1\r\n+key\r\n*1\r\n_\r\n",
        ] {
            assert_frame_boundary(Protocol::Redis, value.as_bytes());
        }
    }

    #[test]
    fn an_http_response_ends_with_its_body() {
        for response in [
            "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc",
            "HTTP/1.1 204 No Content\r\n\r\n",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\nx: y\r\n\r\n",
        ] {
            assert_frame_boundary(Protocol::Http, response.as_bytes());
        }
    }

    #[test]
    fn an_http_response_without_a_length_ends_with_its_connection() {
        let response = b"HTTP/1.0 200 OK\r\n\r\nabc";
        assert_eq!(Protocol::Http.reply_length(b"GET /", response, false), None);
        assert_eq!(
            Protocol::Http.reply_length(b"GET /", response, true),
            Some(response.len())
        );
        let head = b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n";
        assert_eq!(
            Protocol::Http.reply_length(b"HEAD /", head, false),
            Some(head.len())
        );
    }

    #[test]
    fn the_operation_name_is_parsed_from_a_request() {
        let redis = b"*2\r\n$7\r\nevalsha\r\n$1\r\nx\r\n";
        assert_eq!(Protocol::Redis.operation(redis), "EVALSHA");
        let aws = b"POST / HTTP/1.1\r\nX-Amz-Target: DynamoDB_20120810.PutItem\r\n\r\n";
        assert_eq!(Protocol::Http.operation(aws), "PutItem");
        assert_eq!(Protocol::Http.operation(b"GET / HTTP/1.1\r\n\r\n"), "GET");
    }
}
