//! Formats a payload for display: JSON is indented, other text is unchanged, and binary data becomes a hex dump.

use std::fmt::Write as _;

use serde::de::IgnoredAny;

/// The maximum indentation depth. Without a limit, the output would grow quadratically with the nesting depth.
const DEEPEST: usize = 16;

/// The number of bytes shown of a payload that is not UTF-8.
const BYTES: usize = 256;

/// Returns a description of the payload's format, and the formatted text. Control characters are not escaped.
pub fn readable(body: &[u8]) -> (&'static str, String) {
    match str::from_utf8(body) {
        Ok(text) if serde_json::from_str::<IgnoredAny>(text).is_ok() => {
            ("JSON, indented here", indented(text))
        }
        Ok(text) => ("text", text.to_owned()),
        Err(_) if body.len() <= BYTES => ("not UTF-8", hexadecimal(body)),
        Err(_) => (
            "not UTF-8; truncated here, --json prints all of it",
            hexadecimal(&body[..BYTES]),
        ),
    }
}

/// Indents valid JSON by changing only whitespace. Parsing and serializing would round numbers and merge duplicate
/// keys, which could hide the reason why the event failed.
fn indented(json: &str) -> String {
    let (mut out, mut depth) = (String::new(), 0);
    let (mut in_string, mut is_escaped, mut previous) = (false, false, ' ');
    for character in json.chars() {
        if in_string {
            in_string = is_escaped || character != '"';
            is_escaped = !is_escaped && character == '\\';
        } else if character.is_ascii_whitespace() {
            continue;
        } else {
            let (opened, closes) = (
                matches!(previous, '{' | '['),
                matches!(character, '}' | ']'),
            );
            depth = depth + usize::from(opened) - usize::from(closes);
            if opened != closes || previous == ',' {
                let _ = write!(out, "\n{:1$}", "", 2 * depth.min(DEEPEST));
            } else if previous == ':' {
                out.push(' ');
            }
            (in_string, previous) = (character == '"', character);
        }
        out.push(character);
    }
    out
}

fn hexadecimal(bytes: &[u8]) -> String {
    let rows = bytes.chunks(16).map(|row| {
        let digits: String = row.iter().map(|byte| format!("{byte:02x} ")).collect();
        let letter = |byte: &u8| {
            if byte.is_ascii_graphic() {
                char::from(*byte)
            } else {
                '.'
            }
        };
        format!(
            "{digits:49}{}\n",
            row.iter().map(letter).collect::<String>()
        )
    });
    rows.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_indented_with_its_numbers_names_and_escapes_as_they_came() {
        let (_, text) = readable(br#" {"z":1.10,"z" :[ ],"a":["\\","\",{ ",1e400]}"#);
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
    fn the_text_of_deep_json_grows_with_its_length() {
        let deep = "[".repeat(10_000) + &"]".repeat(10_000);
        assert!(readable(deep.as_bytes()).1.len() < 40 * deep.len());
    }

    #[test]
    fn broken_json_is_text_and_other_bytes_are_hexadecimal() {
        assert_eq!(readable(b"}{"), ("text", "}{".into()));
        assert_eq!(readable(b"\xffa\x1b").1, format!("{:49}.a.\n", "ff 61 1b"));
        let (form, text) = readable(&[0xff; 999]);
        assert!(form.contains("--json prints all") && text.lines().count() == 16);
    }
}
