//! What a body says once its content coding is undone, and the fields of a form with files.
//!
//! Both come from whoever sends, before anything is verified: what is decoded is bounded in size and ratio, and
//! charged as a body of its own. What cannot be decoded is nobody's event id; the bytes as sent stay what they are.

use std::io::Read;

use bytes::Bytes;
use futures_util::FutureExt as _;
use http::HeaderMap;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use multer::{Constraints, Multipart, SizeLimit};

/// How many bytes one byte of a coded body may stand for. JSON of a few hundred like items comes to 30.
const MAX_RATIO: usize = 200;
/// From this size on the ratio counts: smaller bodies cost nothing, however little they were coded as.
const RATIO_FROM: usize = 64 << 10;
/// The most fields and files of a form.
const MAX_PARTS: usize = 1000;

/// Why a coded body is not read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(in crate::plugin) enum Undecodable {
    /// It stands for more than may be read.
    #[error("its content coding stands for more than {limit} bytes, which is what is read of it")]
    TooLarge {
        /// The bound.
        limit: usize,
    },
    /// It is not what the header says.
    #[error("its Content-Encoding is {coding}, and it is not coded so")]
    Malformed {
        /// The coding.
        coding: &'static str,
    },
    /// A coding that is not read, or several.
    #[error("its Content-Encoding is none of gzip, deflate and br")]
    Unknown,
}

/// Returns the body without its content coding; `None` where it has none.
pub(in crate::plugin) fn decoded(
    headers: &HeaderMap,
    body: &Bytes,
    most: usize,
) -> Option<Result<Bytes, Undecodable>> {
    let mut named = headers.get_all(CONTENT_ENCODING).iter();
    let named_once = named.next()?;
    // An empty body is coded as nothing, whatever its headers say.
    if body.is_empty() {
        return None;
    }
    let coding = named_once.to_str().unwrap_or("?").trim();
    if named.next().is_some() {
        return Some(Err(Undecodable::Unknown));
    }
    let limit = most.min((body.len().saturating_mul(MAX_RATIO)).max(RATIO_FROM));
    let is = |name: &str| coding.eq_ignore_ascii_case(name);
    let read = |coding, reader: &mut dyn Read| Some(read_within(coding, reader, limit));
    let coded = &**body;
    match coding {
        "" => None,
        _ if is("identity") => None,
        _ if is("gzip") || is("x-gzip") => {
            read("gzip", &mut flate2::read::MultiGzDecoder::new(coded))
        }
        _ if is("deflate") => read(
            "deflate",
            &mut Whole(flate2::bufread::ZlibDecoder::new(coded)),
        ),
        _ if is("br") => read(
            "br",
            &mut brotli_decompressor::Decompressor::new(coded, 4096),
        ),
        _ => Some(Err(Undecodable::Unknown)),
    }
}

/// Returns what gzip stands for; `None` where it is no gzip, or stands for more than `limit` bytes.
pub(in crate::plugin) fn gunzipped(coded: &[u8], limit: usize) -> Option<Bytes> {
    read_within("gzip", &mut flate2::read::MultiGzDecoder::new(coded), limit).ok()
}

fn read_within(
    coding: &'static str,
    reader: &mut dyn Read,
    limit: usize,
) -> Result<Bytes, Undecodable> {
    let mut decoded = Vec::new();
    let most = limit as u64 + 1;
    let read = Read::take(reader, most).read_to_end(&mut decoded);
    if decoded.len() > limit {
        return Err(Undecodable::TooLarge { limit });
    }
    match read {
        Ok(_) => Ok(decoded.into()),
        Err(_) => Err(Undecodable::Malformed { coding }),
    }
}

/// A zlib stream with nothing after it: what follows would be in the body and in nobody's reading of it.
struct Whole<'b>(flate2::bufread::ZlibDecoder<&'b [u8]>);

impl Read for Whole<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let read = self.0.read(buffer)?;
        if read == 0 && !buffer.is_empty() && !self.0.get_ref().is_empty() {
            return Err(std::io::ErrorKind::InvalidData.into());
        }
        Ok(read)
    }
}

/// Returns whether the body is a form with files, by its content type.
pub(super) fn is_multipart(headers: &HeaderMap) -> bool {
    boundary(headers).is_some()
}

fn boundary(headers: &HeaderMap) -> Option<String> {
    let content_type = headers.get(CONTENT_TYPE)?.to_str().ok()?;
    multer::parse_boundary(content_type).ok()
}

/// Returns the names and values of the fields that are no files, in their order; `None` where the body is no such form, is
/// malformed anywhere, or has too many parts. Parts within a part are that part's bytes.
pub(super) fn fields(headers: &HeaderMap, body: &Bytes) -> Option<Vec<(Vec<u8>, Vec<u8>)>> {
    let whole = SizeLimit::new().whole_stream(body.len() as u64);
    let pieces = futures_util::stream::iter([Ok::<_, std::convert::Infallible>(body.clone())]);
    let constraints = Constraints::new().size_limit(whole);
    let mut form = Multipart::with_constraints(pieces, boundary(headers)?, constraints);
    let mut fields = Vec::new();
    let mut parts = 0;
    // All of the body is here, so that nothing of this ever waits.
    while let Some(field) = form.next_field().now_or_never()?.ok()? {
        parts += 1;
        if parts > MAX_PARTS {
            return None;
        }
        let name = field.name().map(|name| name.as_bytes().to_vec());
        let is_file = field.file_name().is_some();
        let value = field.bytes().now_or_never()?.ok()?;
        if let Some(name) = name.filter(|_| !is_file) {
            fields.push((name, value.to_vec()));
        }
    }
    Some(fields)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::{GzEncoder, ZlibEncoder};

    use super::*;

    const TEXT: &[u8] = br#"{"id":"e1"}"#;

    fn coded(coding: &str) -> HeaderMap {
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

    fn read(coding: &str, body: &Bytes) -> Option<Result<Bytes, Undecodable>> {
        decoded(&coded(coding), body, 1 << 20)
    }

    /// `{"id":"e1"}` as Brotli without compression: a header, a length, the bytes, and the end.
    const BROTLI: &[u8] = b"\x0b\x05\x80{\"id\":\"e1\"}\x03";

    #[test]
    fn every_coding_is_read() {
        for (coding, body) in [
            ("gzip", gzip(TEXT)),
            ("GZIP", gzip(TEXT)),
            ("x-gzip", gzip(TEXT)),
            ("deflate", zlib(TEXT)),
            ("br", Bytes::from_static(BROTLI)),
        ] {
            assert_eq!(
                read(coding, &body),
                Some(Ok(Bytes::from_static(TEXT))),
                "{coding}"
            );
        }
    }

    #[test]
    fn what_is_not_coded_is_read_as_it_is() {
        let body = Bytes::from_static(TEXT);
        assert_eq!(decoded(&HeaderMap::new(), &body, 100), None);
        assert_eq!(read("identity", &body), None);
        assert_eq!(read("gzip", &Bytes::new()), None);
    }

    #[test]
    fn what_is_not_what_it_says_is_not_read() {
        let cut = |body: Bytes| body.slice(..body.len() - 3);
        let longer = |body: Bytes| Bytes::from([&*body, b"more"].concat());
        for (coding, body) in [
            ("gzip", Bytes::from_static(TEXT)),
            ("gzip", zlib(TEXT)),
            ("gzip", cut(gzip(TEXT))),
            ("gzip", longer(gzip(TEXT))),
            ("deflate", gzip(TEXT)),
            ("deflate", longer(zlib(TEXT))),
            ("br", gzip(TEXT)),
            ("br", Bytes::from_static(&BROTLI[..8])),
        ] {
            let read = read(coding, &body);
            let is_malformed = matches!(read, Some(Err(Undecodable::Malformed { .. })));
            assert!(is_malformed, "{coding} {body:?}: {read:?}");
        }
        for coding in ["zstd", "gzip, br", "gzip, identity", "gzip;q=1"] {
            assert_eq!(
                read(coding, &gzip(TEXT)),
                Some(Err(Undecodable::Unknown)),
                "{coding}"
            );
        }
        let mut twice = coded("gzip");
        twice.append(CONTENT_ENCODING, http::HeaderValue::from_static("gzip"));
        assert_eq!(
            decoded(&twice, &gzip(TEXT), 100),
            Some(Err(Undecodable::Unknown))
        );
    }

    #[test]
    fn a_bomb_is_read_up_to_its_bound() {
        let zeros = vec![0; 4 << 20];
        for body in [gzip(&zeros), gzip(&gzip(&zeros))] {
            let read = read("gzip", &body);
            let bounded = match &read {
                Some(Ok(decoded)) => decoded.len() <= body.len() * MAX_RATIO,
                Some(Err(Undecodable::TooLarge { limit })) => *limit <= 1 << 20,
                _ => false,
            };
            assert!(bounded, "{read:?}");
        }
        let exact = gzip(&zeros[..64 << 10]);
        assert_eq!(
            decoded(&coded("gzip"), &exact, 64 << 10)
                .unwrap()
                .unwrap()
                .len(),
            64 << 10
        );
        let beyond = Undecodable::TooLarge { limit: 65_535 };
        assert_eq!(decoded(&coded("gzip"), &exact, 65_535), Some(Err(beyond)));
    }

    fn form(content_type: &str) -> HeaderMap {
        let content_type = http::HeaderValue::from_str(content_type).unwrap();
        [(CONTENT_TYPE, content_type)].into_iter().collect()
    }

    fn part(head: &str, value: &str) -> String {
        format!("--x\r\nContent-Disposition: form-data; {head}\r\n\r\n{value}\r\n")
    }

    fn texts(body: String) -> Option<Vec<(String, String)>> {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let fields = fields(&form("multipart/form-data; boundary=\"x\""), &body.into())?;
        Some(
            fields
                .into_iter()
                .map(|(name, value)| (text(name), text(value)))
                .collect(),
        )
    }

    #[test]
    fn fields_are_read_and_files_are_passed_over() {
        let body = [
            part("name=\"a\"", "1\r\n2"),
            part("name=\"file\"; filename=\"a.txt\"", "--not the boundary"),
            part("name=b", ""),
        ];
        let expected = [("a", "1\r\n2"), ("b", "")];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(texts(body.concat() + "--x--\r\n").unwrap(), expected);
    }

    #[test]
    fn a_malformed_form_has_no_fields_at_all() {
        let good = part("name=a", "1");
        for body in [
            String::new(),
            good.clone(),
            good.clone() + "--y--\r\n",
            format!("{good}--x\r\nno header\r\n\r\n--x--"),
            good.repeat(MAX_PARTS + 1) + "--x--",
        ] {
            assert_eq!(texts(body.clone()), None, "{}", &body[..body.len().min(99)]);
        }
        let whole = Bytes::from(good + "--x--");
        for content_type in [
            "multipart/form-data",
            "multipart/form-data; boundary=",
            "text/plain",
        ] {
            assert_eq!(fields(&form(content_type), &whole), None, "{content_type}");
        }
    }

    #[test]
    fn nested_parts_are_bytes_of_the_outer_one() {
        let nested = "Content-Type: multipart/mixed; boundary=y\r\n\r\n--y\r\n".repeat(10_000);
        let body = part("name=a", &nested) + &part("name=b", "2") + "--x--";
        let read = texts(body).unwrap();
        assert_eq!((read.len(), read[1].1.as_str()), (2, "2"));
    }
}
