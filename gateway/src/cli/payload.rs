//! Formats a payload for display: JSON is indented, other text is unchanged, and binary data becomes a hex dump.

use hookgate_net::body::display::{hex_lines, json_tokens};
use serde::de::IgnoredAny;

/// The number of bytes shown of a payload that is not UTF-8.
const MAX_SHOWN_BYTES: usize = 256;

/// Returns a description of the payload's format, and the formatted text. Control characters are not escaped.
pub fn format_payload(body: &[u8]) -> (&'static str, String) {
    match str::from_utf8(body) {
        Ok(text) if serde_json::from_str::<IgnoredAny>(text).is_ok() => {
            ("JSON, indented here", indent_json(text))
        }
        Ok(text) => ("text", text.to_owned()),
        Err(_) if body.len() <= MAX_SHOWN_BYTES => ("not UTF-8", hex_lines(body).collect()),
        Err(_) => (
            "not UTF-8; truncated here, --json prints all of it",
            hex_lines(&body[..MAX_SHOWN_BYTES]).collect(),
        ),
    }
}

fn indent_json(json: &str) -> String {
    json_tokens(json.as_bytes())
        .flat_map(|(whitespace, token)| [whitespace.as_str(), &json[token]])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indenting_json_preserves_numbers_names_and_escapes() {
        let (_, text) = format_payload(br#" {"z":1.10,"z" :[ ],"a":["\\","\",{ ",1e400]}"#);
        let expected = r#"{
  "z": 1.10,
  "z": [],
  "a": [
    "\\",
    "\",{ ",
    1e400
  ]
}"#;
        assert_eq!(text, expected);
    }

    #[test]
    fn output_for_deeply_nested_json_grows_linearly() {
        let nested_json = "[".repeat(10_000) + &"]".repeat(10_000);
        assert!(format_payload(nested_json.as_bytes()).1.len() < 40 * nested_json.len());
    }

    #[test]
    fn broken_json_is_text_and_other_bytes_are_hexadecimal() {
        assert_eq!(format_payload(b"}{"), ("text", "}{".into()));
        assert_eq!(
            format_payload(b"\xffa\x1b").1,
            format!("{:49}.a.\n", "ff 61 1b")
        );
        let (form, text) = format_payload(&[0xff; 999]);
        assert!(form.contains("--json prints all") && text.lines().count() == 16);
    }
}
