//! Parses the fields of a `multipart/form-data` body. This happens before the delivery is authenticated.

use bytes::Bytes;
use futures_util::FutureExt as _;
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use multer::{Constraints, Multipart, SizeLimit};

/// Maximum number of fields and files in a form. The plugin SDK repeats this number in its rejection message.
const MAX_PARTS: usize = 1000;

/// Returns whether the content type is `multipart/form-data` with a boundary.
pub fn is_multipart(headers: &HeaderMap) -> bool {
    boundary(headers).is_some()
}

fn boundary(headers: &HeaderMap) -> Option<String> {
    let content_type = headers.get(CONTENT_TYPE)?.to_str().ok()?;
    multer::parse_boundary(content_type).ok()
}

/// Returns the names and values of all fields except files, in order. Returns `None` if the body is not a multipart
/// form, is malformed anywhere, or has too many parts. Nested parts are not parsed.
pub fn fields(headers: &HeaderMap, body: &Bytes) -> Option<Vec<(Vec<u8>, Vec<u8>)>> {
    let fields = typed_fields(headers, body)?.into_iter();
    Some(fields.map(|(name, value, _)| (name, value)).collect())
}

/// A field's name, value and content type. The type is empty if the field declares none.
pub type TypedField = (Vec<u8>, Vec<u8>, String);

/// Like [`fields`], but also returns the content types.
pub fn typed_fields(headers: &HeaderMap, body: &Bytes) -> Option<Vec<TypedField>> {
    let size_limit = SizeLimit::new().whole_stream(body.len() as u64);
    let body_stream = futures_util::stream::iter([Ok::<_, std::convert::Infallible>(body.clone())]);
    let constraints = Constraints::new().size_limit(size_limit);
    let mut form = Multipart::with_constraints(body_stream, boundary(headers)?, constraints);
    let mut fields = Vec::new();
    let mut parts = 0;
    // The whole body is in memory, so these futures are always ready.
    while let Some(field) = form.next_field().now_or_never()?.ok()? {
        parts += 1;
        if parts > MAX_PARTS {
            return None;
        }
        let name = field.name().map(|name| name.as_bytes().to_vec());
        let content_type = field.content_type().map(ToString::to_string);
        let is_file = field.file_name().is_some();
        let value = field.bytes().now_or_never()?.ok()?;
        if let Some(name) = name.filter(|_| !is_file) {
            fields.push((name, value.to_vec(), content_type.unwrap_or_default()));
        }
    }
    Some(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn form_headers(content_type: &str) -> HeaderMap {
        let content_type = http::HeaderValue::from_str(content_type).unwrap();
        [(CONTENT_TYPE, content_type)].into_iter().collect()
    }

    fn form_part(head: &str, value: &str) -> String {
        format!("--x\r\nContent-Disposition: form-data; {head}\r\n\r\n{value}\r\n")
    }

    fn text_fields(body: String) -> Option<Vec<(String, String)>> {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let fields = fields(
            &form_headers("multipart/form-data; boundary=\"x\""),
            &body.into(),
        )?;
        Some(
            fields
                .into_iter()
                .map(|(name, value)| (text(name), text(value)))
                .collect(),
        )
    }

    #[test]
    fn fields_are_read_and_files_are_skipped() {
        let body = [
            form_part("name=\"a\"", "1\r\n2"),
            form_part("name=\"file\"; filename=\"a.txt\"", "--not the boundary"),
            form_part("name=b", ""),
        ];
        let expected = [("a", "1\r\n2"), ("b", "")];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(text_fields(body.concat() + "--x--\r\n").unwrap(), expected);
    }

    #[test]
    fn a_malformed_form_has_no_fields_at_all() {
        let valid_part = form_part("name=a", "1");
        for body in [
            String::new(),
            valid_part.clone(),
            valid_part.clone() + "--y--\r\n",
            format!("{valid_part}--x\r\nno header\r\n\r\n--x--"),
            valid_part.repeat(MAX_PARTS + 1) + "--x--",
        ] {
            assert_eq!(
                text_fields(body.clone()),
                None,
                "{}",
                &body[..body.len().min(99)]
            );
        }
        let complete_form = Bytes::from(valid_part + "--x--");
        for content_type in [
            "multipart/form-data",
            "multipart/form-data; boundary=",
            "text/plain",
        ] {
            assert_eq!(
                fields(&form_headers(content_type), &complete_form),
                None,
                "{content_type}"
            );
        }
    }

    #[test]
    fn nested_parts_are_bytes_of_the_outer_one() {
        let nested_multipart =
            "Content-Type: multipart/mixed; boundary=y\r\n\r\n--y\r\n".repeat(10_000);
        let body = form_part("name=a", &nested_multipart) + &form_part("name=b", "2") + "--x--";
        let parsed_fields = text_fields(body).unwrap();
        assert_eq!((parsed_fields.len(), parsed_fields[1].1.as_str()), (2, "2"));
    }
}
