//! Shows the start of a payload: JSON with indentation, other text as it is, and binary data as a hex dump.

use std::fmt::Write as _;

use maud::{Markup, Render as _, html};
use serde::de::IgnoredAny;

/// The maximum number of bytes of text, and of binary data, that are shown.
const MAX_TEXT: usize = 64 << 10;
const MAX_BINARY: usize = 1 << 10;

/// Deeper levels are not indented further, so that the output stays proportional to the input.
const MAX_DEPTH: usize = 16;

pub(crate) fn show(body: &[u8]) -> Markup {
    let text = str::from_utf8(body)
        .ok()
        .filter(|text| !text.contains('\0'));
    let (content, is_complete) = match text {
        Some(text) if serde_json::from_str::<IgnoredAny>(text).is_ok() => indent(text),
        Some(text) => (
            text[..text.floor_char_boundary(MAX_TEXT)].render(),
            text.len() <= MAX_TEXT,
        ),
        None => (
            hex_dump(&body[..body.len().min(MAX_BINARY)]).render(),
            body.len() <= MAX_BINARY,
        ),
    };
    html! {
        // A browser drops a line break that directly follows this tag.
        pre.payload tabindex="0" role="region" aria-label="Content of the payload" { "\n" (content) }
        @if text.is_none() { p.muted { "The payload is not text, so it is shown in hexadecimal." } }
        @if !is_complete { p.muted { "Only the start is shown. The download has all of it." } }
    }
}

/// Returns the length of the token at the start of valid JSON.
fn token_length(json: &[u8]) -> usize {
    let mut is_escaped = false;
    match json[0] {
        b'"' => {
            let is_end = |byte: &u8| {
                !std::mem::replace(&mut is_escaped, false) && {
                    is_escaped = *byte == b'\\';
                    *byte == b'"'
                }
            };
            json[1..]
                .iter()
                .position(is_end)
                .map_or(json.len(), |end| end + 2)
        }
        b'{' | b'[' | b'}' | b']' | b',' | b':' => 1,
        _ => json
            .iter()
            .position(|byte| b",]} \t\r\n".contains(byte))
            .unwrap_or(json.len()),
    }
}

/// Indents valid JSON. Parsing it instead would reorder keys, drop duplicates and round numbers. Also returns whether all
/// of it is included.
fn indent(json: &str) -> (Markup, bool) {
    let (mut rest, mut output, mut depth, mut room) = (json.trim(), Markup::default(), 0, MAX_TEXT);
    let mut previous = "";
    while !rest.is_empty() && room > 0 {
        let (token, after) = rest.split_at(token_length(rest.as_bytes()));
        let (has_opened, closes) = (matches!(previous, "{" | "["), matches!(token, "}" | "]"));
        depth = depth + usize::from(has_opened) - usize::from(closes);
        let space = match previous {
            ":" => " ".to_owned(),
            _ if previous == "," || has_opened != closes => {
                format!("\n{}", "  ".repeat(depth.min(MAX_DEPTH)))
            }
            _ => String::new(),
        };
        let shown = &token[..token.floor_char_boundary(room)];
        (rest, previous, room) = (
            after.trim_start(),
            token,
            room.saturating_sub(space.len() + token.len()),
        );
        html! { (space) @if rest.starts_with(':') { span.key { (shown) } } @else { (shown) } }
            .render_to(&mut output.0);
        if shown.len() < token.len() {
            return (output, false);
        }
    }
    (output, rest.is_empty())
}

fn hex_dump(bytes: &[u8]) -> String {
    let mut dump = String::new();
    for (index, line) in bytes.chunks(16).enumerate() {
        let digits: String = line.iter().map(|byte| format!("{byte:02x} ")).collect();
        let letters: String = line
            .iter()
            .map(|byte| {
                if byte.is_ascii_graphic() {
                    char::from(*byte)
                } else {
                    '.'
                }
            })
            .collect();
        let _ = writeln!(dump, "{:04x}  {digits:48} {letters}", index * 16);
    }
    dump
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_indented_and_otherwise_unchanged() {
        let (markup, is_complete) =
            indent(r#" {"b" :1.10,"b":[ ],"é":["\\","\",<"  ,{"x":12345678901234567890123}]}"#);
        let text = markup
            .0
            .replace("<span class=\"key\">", "")
            .replace("</span>", "")
            .replace("&quot;", "'");
        let expected = "{\n  'b': 1.10,\n  'b': [],\n  'é': [\n    '\\\\',\n    '\\',&lt;',\n    {\n      'x': 12345678901234567890123\n    }\n  ]\n}";
        assert_eq!((&*text, is_complete), (expected, true));
    }

    #[test]
    fn any_payload_of_25_megabytes_gives_a_small_page() {
        let half = 25 << 19;
        for body in [
            format!("\"{}\"", "é".repeat(half)).into_bytes(),
            ("[".repeat(half) + &"]".repeat(half)).into_bytes(),
            format!("{{{}\"\":0}}", "\"\":0,".repeat(half / 2)).into_bytes(),
            "<".repeat(2 * half).into_bytes(),
            vec![0xff; 2 * half],
        ] {
            let page = show(&body).into_string();
            assert!(
                page.len() < 512 << 10 && page.contains("Only the start"),
                "{} bytes",
                page.len()
            );
        }
    }
}
