//! Builds and parses HTTP/2 frames (RFC 9113) manually, because no client library sends the sequences that these tests
//! need.

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;

const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

const CANCEL: u32 = 8;
/// The error code that tells a client that it is generating excessive load.
pub const ENHANCE_YOUR_CALM: u32 = 11;

/// A frame received from the gateway.
pub struct Frame {
    kind: u8,
    flags: u8,
    payload: Vec<u8>,
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("a short payload");
    let mut bytes = length.to_be_bytes()[1..].to_vec();
    bytes.extend([kind, flags]);
    bytes.extend(stream.to_be_bytes());
    bytes.extend(payload);
    bytes
}

/// Returns the client's connection preface and its initial SETTINGS frame.
pub fn connection_preface() -> Vec<u8> {
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    bytes.extend(frame(SETTINGS, 0, 0, &[]));
    bytes
}

/// Encodes a header with HPACK (RFC 7541), using a name from the static table and a literal value, without indexing.
fn hpack_literal(name: u8, value: &str) -> Vec<u8> {
    // A name index above 14 continues in a second byte.
    let mut bytes = match name.checked_sub(15) {
        None => vec![name],
        Some(rest) => vec![15, rest],
    };
    bytes.push(u8::try_from(value.len()).expect("a short value"));
    bytes.extend(value.bytes());
    bytes
}

fn post(path: &str) -> Vec<u8> {
    // `:method: POST` and `:scheme: http` are static table entries. `:path` and `:authority` have indexed names and
    // literal values.
    [
        vec![0x83, 0x86],
        hpack_literal(4, path),
        hpack_literal(1, "gateway"),
    ]
    .concat()
}

/// Returns a request without a body.
pub fn request(stream: u32, path: &str) -> Vec<u8> {
    frame(HEADERS, END_HEADERS | END_STREAM, stream, &post(path))
}

/// Returns the headers of a request that declares a body of `length` bytes, followed by the first byte of that body.
pub fn upload(stream: u32, path: &str, length: usize) -> Vec<u8> {
    let head = [post(path), hpack_literal(28, &length.to_string())].concat();
    [
        frame(HEADERS, END_HEADERS, stream, &head),
        frame(DATA, 0, stream, b"{"),
    ]
    .concat()
}

/// Returns a RST_STREAM frame that cancels the stream.
pub fn reset(stream: u32) -> Vec<u8> {
    frame(RST_STREAM, 0, stream, &CANCEL.to_be_bytes())
}

/// Parses all complete frames in `bytes`.
pub fn parse_frames(mut bytes: &[u8]) -> Vec<Frame> {
    let mut frames = Vec::new();
    while let Some((head, rest)) = bytes.split_first_chunk::<9>() {
        let Some((payload, rest)) = rest.split_at_checked(length(*head)) else {
            break;
        };
        frames.push(Frame {
            kind: head[3],
            flags: head[4],
            payload: payload.to_vec(),
        });
        bytes = rest;
    }
    frames
}

fn length(head: [u8; 9]) -> usize {
    head[..3]
        .iter()
        .fold(0, |length, byte| length << 8 | usize::from(*byte))
}

impl Frame {
    /// Returns the last stream id and the error code if this is a GOAWAY frame.
    pub fn goaway(&self) -> Option<(u32, u32)> {
        let number = |at: usize| {
            let bytes = self.payload.get(at..at + 4)?.try_into().ok()?;
            Some(u32::from_be_bytes(bytes))
        };
        let is_goaway = (self.kind, self.flags) == (GOAWAY, 0);
        Some((number(0)?, number(4)?)).filter(|_| is_goaway)
    }
}
