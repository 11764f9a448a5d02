//! Decodes bodies in other charsets than UTF-8. The host does this before a template runs, so the engine needs no tables.

use std::borrow::Cow;

use encoding_rs::{Encoding, ISO_2022_JP, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use percent_encoding::percent_decode;

use crate::input::is_form;

/// The charset of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Charset(&'static Encoding);

fn encoding_for_label(label: &[u8]) -> Option<&'static Encoding> {
    match label.to_ascii_lowercase().as_slice() {
        b"latin-1" => Some(WINDOWS_1252),
        label => Encoding::for_label_no_replacement(label),
    }
}

/// Reads a parameter such as `charset="utf-8"`.
fn charset_in_parameters<'a>(
    parameters: impl Iterator<Item = &'a str>,
    wanted: &str,
) -> Option<&'static Encoding> {
    let (_, label) = parameters
        .filter_map(|parameter| parameter.split_once('='))
        .find(|(name, _)| name.trim().eq_ignore_ascii_case(wanted))?;
    encoding_for_label(label.trim_matches([' ', '"', '\'']).as_bytes())
}

fn charset_in_content_type(content_type: &str) -> Option<&'static Encoding> {
    charset_in_parameters(content_type.split(';'), "charset")
}

/// PayPal uses the first of these fields, and HTML forms the second.
fn charset_in_field(name: &[u8], value: &[u8]) -> Option<&'static Encoding> {
    matches!(name, b"charset" | b"_charset_").then(|| encoding_for_label(value))?
}

fn charset_in_xml(body: &[u8]) -> Option<&'static Encoding> {
    let declaration = body
        .strip_prefix(b"<?xml")?
        .split(|byte| *byte == b'?')
        .next()?;
    charset_in_parameters(
        std::str::from_utf8(declaration).ok()?.split_whitespace(),
        "encoding",
    )
}

/// Splits one field of a URL-encoded form into its name and value.
pub fn split_field(field: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = field.splitn(2, |byte| *byte == b'=');
    (
        parts.next().unwrap_or_default(),
        parts.next().unwrap_or_default(),
    )
}

fn fields(form: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    form.trim_ascii_end()
        .split(|byte| *byte == b'&')
        .filter(|field| !field.is_empty())
        .map(split_field)
}

/// Returns the bytes of a name or value in a URL-encoded form.
pub fn unescape(text: &[u8]) -> Vec<u8> {
    let with_spaces: Vec<_> = text
        .iter()
        .map(|byte| if *byte == b'+' { b' ' } else { *byte })
        .collect();
    percent_decode(&with_spaces).collect()
}

impl Charset {
    /// Returns the charset that a byte order mark, the content type, a form's field or an XML declaration names, or UTF-8.
    pub fn detect(content_type: &str, body: &[u8]) -> Self {
        let declared_charset = Encoding::for_bom(body)
            .map(|(encoding, _)| encoding)
            .or_else(|| charset_in_content_type(content_type));
        if !is_form(content_type, body) {
            return Self::from_declared(declared_charset.or_else(|| charset_in_xml(body)), body);
        }
        let declared = declared_charset.filter(|encoding| *encoding != UTF_8);
        match declared
            .or_else(|| fields(body).find_map(|(name, value)| charset_in_field(name, value)))
        {
            None => Self(UTF_8),
            declared => Self::from_declared(declared, &unescape(body)),
        }
    }

    /// Some HTTP libraries declare ISO-8859-1 for any body. Text in another charset is rarely valid UTF-8 by chance.
    fn from_declared(declared: Option<&'static Encoding>, text: &[u8]) -> Self {
        const ESCAPE: u8 = 0x1b;
        Self(match declared.unwrap_or(UTF_8) {
            encoding if encoding == UTF_8 => UTF_8,
            encoding if encoding == ISO_2022_JP && text.contains(&ESCAPE) => encoding,
            // The label `utf-16` leaves the byte order open.
            encoding if encoding == UTF_16LE && matches!(text, [0, b'{' | b'[' | b'<', ..]) => {
                UTF_16BE
            }
            encoding if Self(encoding).is_utf16() && text.contains(&0) => encoding,
            encoding if std::str::from_utf8(text).is_err() => encoding,
            _ => UTF_8,
        })
    }

    /// Decodes text, and replaces invalid bytes.
    pub fn decode(self, text: &[u8]) -> Cow<'_, str> {
        self.0.decode_without_bom_handling(text).0
    }

    /// Decodes text, unless it has invalid bytes.
    pub fn decode_strictly(self, text: &[u8]) -> Option<Cow<'_, str>> {
        self.0
            .decode_without_bom_handling_and_without_replacement(text)
    }

    /// Returns whether even ASCII characters take two bytes.
    pub fn is_utf16(self) -> bool {
        [UTF_16BE, UTF_16LE].contains(&self.0)
    }

    /// Decodes a name or value of a URL-encoded form.
    pub fn decode_field(self, text: &[u8]) -> String {
        let bytes = unescape(text);
        self.preserving(&bytes).decode(&bytes).into_owned()
    }

    /// Returns a charset in which decoding and encoding `text` keeps its bytes, even if they should be UTF-8 and are not.
    #[must_use]
    pub fn preserving(self, text: &[u8]) -> Self {
        if self.0 == UTF_8 && std::str::from_utf8(text).is_err() {
            Self(WINDOWS_1252)
        } else {
            self
        }
    }

    /// Encodes text.
    pub fn encode(self, text: String) -> Vec<u8> {
        match self.0 {
            encoding if encoding == UTF_8 => text.into(),
            encoding if encoding == UTF_16BE => {
                text.encode_utf16().flat_map(u16::to_be_bytes).collect()
            }
            encoding if encoding == UTF_16LE => {
                text.encode_utf16().flat_map(u16::to_le_bytes).collect()
            }
            encoding => encoding.encode(&text).0.into_owned(),
        }
    }
}

fn url_encode(fields: impl Iterator<Item = (impl AsRef<str>, impl AsRef<str>)>) -> Vec<u8> {
    form_urlencoded::Serializer::new(String::new())
        .extend_pairs(fields)
        .finish()
        .into()
}

/// Converts a body to UTF-8. Returns `None` if it needs no conversion.
pub fn to_utf8(content_type: &str, body: &[u8]) -> Option<Vec<u8>> {
    let charset = Charset::detect(content_type, body);
    if charset.0 == UTF_8 {
        None
    } else if is_form(content_type, body) {
        Some(url_encode(fields(body).map(|(name, value)| {
            (charset.decode_field(name), charset.decode_field(value))
        })))
    } else {
        Some(charset.decode(body).into_owned().into())
    }
}

/// Builds a URL-encoded form in UTF-8 from the name, value and content type of each field of a multipart form.
pub fn multipart_to_form(content_type: &str, parts: &[(Vec<u8>, Vec<u8>, String)]) -> Vec<u8> {
    let default = parts
        .iter()
        .find_map(|(name, value, _)| charset_in_field(name, value))
        .or_else(|| charset_in_content_type(content_type));
    url_encode(parts.iter().map(|(name, value, content_type)| {
        let charset =
            Charset::from_declared(charset_in_content_type(content_type).or(default), value);
        (String::from_utf8_lossy(name), charset.decode(value))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::FORM;

    #[test]
    fn declared_charsets_are_decoded() {
        let latin_form = format!("{FORM}; Charset=\"ISO-8859-1\"");
        for (content_type, body, expected) in [
            (
                &*latin_form,
                &b"a=%E1+%2B&\xe9=\n"[..],
                "a=%C3%A1+%2B&%C3%A9=",
            ),
            (&latin_form, b"[\"\xe1 %41\"]", "[\"á %41\"]"),
            (
                FORM,
                b"a=%80&charset=windows-1252",
                "a=%E2%82%AC&charset=windows-1252",
            ),
            (
                "application/json;charset=Shift_JIS",
                b"\"\x95\\\"",
                "\"表\"",
            ),
            ("application/json; charset=utf-16", b"\0[\0]", "[]"),
            ("application/json", b"\xff\xfe[\0]\0", "\u{feff}[]"),
            (
                "text/xml",
                b"<?xml encoding='latin1'?>\xe1",
                "<?xml encoding='latin1'?>á",
            ),
        ] {
            assert_eq!(
                to_utf8(content_type, body),
                Some(expected.into()),
                "{expected}"
            );
            let charset = Charset::detect(content_type, body);
            assert_eq!(charset.encode(charset.decode(body).into()), body);
        }
    }

    #[test]
    fn a_name_in_undeclared_latin_1_is_recognized() {
        let charset = Charset::detect(FORM, b"tel%E9fono=1");
        assert_eq!(charset.decode_field(b"tel%E9fono"), "teléfono");
    }

    #[test]
    fn utf8_under_another_label_is_unchanged() {
        for label in ["iso-8859-1", "us-ascii", "utf-16", "iso-2022-jp", "unknown"] {
            assert_eq!(
                to_utf8(&format!("text/plain; charset={label}"), "á".as_bytes()),
                None
            );
            assert_eq!(
                to_utf8(&format!("{FORM}; charset={label}"), b"a=%C3%A1"),
                None
            );
        }
    }
}
