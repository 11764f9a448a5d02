//! Decompresses a request body according to its `Content-Encoding`.
//!
//! Decompression happens before authentication, so the output size and the compression ratio are limited, and the work
//! is charged as fuel. No event id can be read from a body that fails to decompress. The received bytes are never
//! modified.

use std::io::Read;

use bytes::Bytes;
use flate2::bufread::{MultiGzDecoder, ZlibDecoder};
use http::HeaderMap;
use http::header::CONTENT_ENCODING;

/// Maximum compression ratio. JSON with a few hundred similar items reaches a ratio of about 30.
const MAX_COMPRESSION_RATIO: usize = 200;
/// The decompressed size above which the ratio limit applies. Smaller bodies are cheap at any ratio.
const RATIO_CHECK_THRESHOLD: usize = 64 << 10;

/// The reason why a body cannot be decompressed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The decompressed body exceeds the size or ratio limit.
    #[error(
        "decoding the Content-Encoding produces more than {limit} bytes; the limits are `server.max_body` \
         and {MAX_COMPRESSION_RATIO} times the compressed size"
    )]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// The body is not valid in the encoding that the header specifies.
    #[error("the Content-Encoding is {coding}, but the body is not valid {coding} data")]
    Malformed {
        /// The name of the encoding.
        coding: &'static str,
    },
    /// The header specifies an unsupported encoding, or more than one.
    #[error("the Content-Encoding is not exactly one of gzip, deflate and br")]
    Unknown,
}

/// Decompresses the body to at most `max` bytes. Returns `None` if the body is not compressed.
pub fn decoded(
    headers: &HeaderMap,
    body: &Bytes,
    max: usize,
) -> Option<Result<Bytes, DecodeError>> {
    let mut encodings = headers.get_all(CONTENT_ENCODING).iter();
    let named_once = encodings.next()?;
    // An empty body counts as uncompressed, regardless of its headers.
    if body.is_empty() {
        return None;
    }
    let coding = named_once.to_str().unwrap_or("?").trim();
    if encodings.next().is_some() {
        return Some(Err(DecodeError::Unknown));
    }
    let limit =
        max.min((body.len().saturating_mul(MAX_COMPRESSION_RATIO)).max(RATIO_CHECK_THRESHOLD));
    let is_coding = |name: &str| coding.eq_ignore_ascii_case(name);
    let read = |coding, reader: &mut dyn Read| Some(read_within(coding, reader, limit));
    let encoded_body = &**body;
    match coding {
        "" => None,
        _ if is_coding("identity") => None,
        _ if is_coding("gzip") || is_coding("x-gzip") => {
            read("gzip", &mut MultiGzDecoder::new(encoded_body))
        }
        _ if is_coding("deflate") => read(
            "deflate",
            &mut ExactZlibStream(ZlibDecoder::new(encoded_body)),
        ),
        _ if is_coding("br") => Some(decode_brotli(encoded_body, limit)),
        _ => Some(Err(DecodeError::Unknown)),
    }
}

/// Decompresses gzip data. Returns `None` if the data is invalid or expands to more than `limit` bytes.
pub fn decompress_gzip(coded: &[u8], limit: usize) -> Option<Bytes> {
    read_within("gzip", &mut MultiGzDecoder::new(coded), limit).ok()
}

fn decode_brotli(coded: &[u8], limit: usize) -> Result<Bytes, DecodeError> {
    let malformed = || DecodeError::Malformed { coding: "br" };
    let (first, rest) = coded.split_first().ok_or_else(malformed)?;
    let first = [shrink_brotli_window(*first, limit).ok_or_else(malformed)?];
    let mut reader = brotli_decompressor::Decompressor::new(first.chain(rest), 4096);
    read_within("br", &mut reader, limit)
}

/// Rewrites the first byte of a Brotli stream so that the window is no larger than `limit` requires (RFC 7932, 9.1).
///
/// The sender chooses the window size, and the decoder fills the window before it produces any output. Data that is
/// smaller than both windows decodes identically with either. Returns `None` for the large-window extension (up to 1
/// GiB), which HTTP's `br` does not allow.
fn shrink_brotli_window(first: u8, limit: usize) -> Option<u8> {
    if first & 0x7f == 0x11 {
        return None;
    }
    // If the lowest bit is set, the next three bits n > 0 specify a window of 2^(17 + n) - 16 bytes. All other windows
    // are smaller.
    let window_code = if first & 1 == 1 { first >> 1 & 7 } else { 0 };
    let sufficient_code = (1..window_code).find(|n| (1 << (17 + n)) - 16 > limit);
    Some(sufficient_code.map_or(first, |n| first & 0xf1 | n << 1))
}

fn read_within(
    coding: &'static str,
    reader: &mut dyn Read,
    limit: usize,
) -> Result<Bytes, DecodeError> {
    let mut decoded_body = Vec::new();
    let read_limit = limit as u64 + 1;
    let read = Read::take(reader, read_limit).read_to_end(&mut decoded_body);
    if decoded_body.len() > limit {
        return Err(DecodeError::TooLarge { limit });
    }
    match read {
        Ok(_) => Ok(decoded_body.into()),
        Err(_) => Err(DecodeError::Malformed { coding }),
    }
}

/// A zlib decoder that rejects trailing data, which would otherwise be in the body but invisible to anyone who
/// decompresses it.
struct ExactZlibStream<'b>(ZlibDecoder<&'b [u8]>);

impl Read for ExactZlibStream<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let read = self.0.read(buffer)?;
        if read == 0 && !buffer.is_empty() && !self.0.get_ref().is_empty() {
            return Err(std::io::ErrorKind::InvalidData.into());
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::{GzEncoder, ZlibEncoder};

    use super::*;

    const PLAIN_BODY: &[u8] = br#"{"id":"e1"}"#;

    fn encoding_headers(coding: &str) -> HeaderMap {
        let coding = http::HeaderValue::from_str(coding).unwrap();
        [(CONTENT_ENCODING, coding)].into_iter().collect()
    }

    fn gzip(bytes: &[u8]) -> Bytes {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap().into()
    }

    fn zlib(bytes: &[u8]) -> Bytes {
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::best());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap().into()
    }

    fn read(coding: &str, body: &Bytes) -> Option<Result<Bytes, DecodeError>> {
        decoded(&encoding_headers(coding), body, 1 << 20)
    }

    /// `{"id":"e1"}` as an uncompressed Brotli stream: header, length, data and end marker.
    const BROTLI_BODY: &[u8] = b"\x0b\x05\x80{\"id\":\"e1\"}\x03";

    #[test]
    fn every_content_encoding_is_decoded() {
        for (coding, body) in [
            ("gzip", gzip(PLAIN_BODY)),
            ("GZIP", gzip(PLAIN_BODY)),
            ("x-gzip", gzip(PLAIN_BODY)),
            ("deflate", zlib(PLAIN_BODY)),
            ("br", Bytes::from_static(BROTLI_BODY)),
        ] {
            assert_eq!(
                read(coding, &body),
                Some(Ok(Bytes::from_static(PLAIN_BODY))),
                "{coding}"
            );
        }
    }

    #[test]
    fn an_unencoded_body_is_unchanged() {
        let body = Bytes::from_static(PLAIN_BODY);
        assert_eq!(decoded(&HeaderMap::new(), &body, 100), None);
        assert_eq!(read("identity", &body), None);
        assert_eq!(read("gzip", &Bytes::new()), None);
    }

    #[test]
    fn a_body_that_does_not_match_its_encoding_is_rejected() {
        let truncate = |body: Bytes| body.slice(..body.len() - 3);
        let add_trailing_bytes = |body: Bytes| Bytes::from([&*body, b"more"].concat());
        for (coding, body) in [
            ("gzip", Bytes::from_static(PLAIN_BODY)),
            ("gzip", zlib(PLAIN_BODY)),
            ("gzip", truncate(gzip(PLAIN_BODY))),
            ("gzip", add_trailing_bytes(gzip(PLAIN_BODY))),
            ("deflate", gzip(PLAIN_BODY)),
            ("deflate", add_trailing_bytes(zlib(PLAIN_BODY))),
            ("br", gzip(PLAIN_BODY)),
            ("br", Bytes::from_static(&BROTLI_BODY[..8])),
        ] {
            let read = read(coding, &body);
            let is_malformed = matches!(read, Some(Err(DecodeError::Malformed { .. })));
            assert!(is_malformed, "{coding} {body:?}: {read:?}");
        }
        for coding in ["zstd", "gzip, br", "gzip, identity", "gzip;q=1"] {
            assert_eq!(
                read(coding, &gzip(PLAIN_BODY)),
                Some(Err(DecodeError::Unknown)),
                "{coding}"
            );
        }
        let mut double_encoding = encoding_headers("gzip");
        double_encoding.append(CONTENT_ENCODING, http::HeaderValue::from_static("gzip"));
        assert_eq!(
            decoded(&double_encoding, &gzip(PLAIN_BODY), 100),
            Some(Err(DecodeError::Unknown))
        );
    }

    #[test]
    fn a_decompression_bomb_stops_at_the_limit() {
        let zeros = vec![0; 4 << 20];
        for body in [gzip(&zeros), gzip(&gzip(&zeros))] {
            let read = read("gzip", &body);
            let is_bounded = match &read {
                Some(Ok(decoded)) => decoded.len() <= body.len() * MAX_COMPRESSION_RATIO,
                Some(Err(DecodeError::TooLarge { limit })) => *limit <= 1 << 20,
                _ => false,
            };
            assert!(is_bounded, "{read:?}");
        }
        let body_at_limit = gzip(&zeros[..64 << 10]);
        assert_eq!(
            decoded(&encoding_headers("gzip"), &body_at_limit, 64 << 10)
                .unwrap()
                .unwrap()
                .len(),
            64 << 10
        );
        let too_large = DecodeError::TooLarge { limit: 65_535 };
        assert_eq!(
            decoded(&encoding_headers("gzip"), &body_at_limit, 65_535),
            Some(Err(too_large))
        );
    }

    #[test]
    fn the_brotli_window_is_bounded_by_the_read_limit() {
        // The low four bits specify windows of 2^24, 2^21 and 2^18 bytes.
        for (first, limit, narrow) in [
            (0xaf, 64 << 10, 0xa3),
            (0xaf, (1 << 18) - 16, 0xa5),
            (0xaf, 1 << 20, 0xa9),
            (0xaf, 64 << 20, 0xaf),
            (0xa3, 1 << 20, 0xa3),
            // Windows of 2^16 and 2^17 bytes are encoded differently.
            (0xae, 1, 0xae),
            (0x81, 1, 0x81),
        ] {
            assert_eq!(
                shrink_brotli_window(first, limit),
                Some(narrow),
                "{first:x} {limit}"
            );
        }
        assert_eq!(shrink_brotli_window(0x11, 1 << 20), None);
    }
}
