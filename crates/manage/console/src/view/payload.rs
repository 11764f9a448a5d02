//! Shows the start of a payload: JSON with indentation, other text as it is, and binary data as a hex dump.

use hookgate_body::display::{hex_lines, json_tokens};

use maud::{Markup, Render as _, html};
use serde::de::IgnoredAny;

/// The maximum number of bytes of text, and of binary data, that are shown.
const MAX_TEXT_BYTES: usize = 64 << 10;
const MAX_BINARY_BYTES: usize = 1 << 10;

pub(crate) fn show(body: &[u8]) -> Markup {
    let text = str::from_utf8(body)
        .ok()
        .filter(|text| !text.contains('\0'));
    let (content, is_complete) = match text {
        Some(text) if serde_json::from_str::<IgnoredAny>(text).is_ok() => indent_json(text),
        Some(text) => (
            text[..text.floor_char_boundary(MAX_TEXT_BYTES)].render(),
            text.len() <= MAX_TEXT_BYTES,
        ),
        None => (
            hex_dump(&body[..body.len().min(MAX_BINARY_BYTES)]).render(),
            body.len() <= MAX_BINARY_BYTES,
        ),
    };
    html! {
        // A browser drops a line break that directly follows this tag.
        pre.payload tabindex="0" role="region" aria-label="Content of the payload" { "\n" (content) }
        @if text.is_none() { p.muted { "The payload is not text, so it is shown in hexadecimal." } }
        @if !is_complete { p.muted { "Only the start is shown. The download has all of it." } }
    }
}

/// Indents valid JSON. Also returns whether all of it is included.
fn indent_json(json: &str) -> (Markup, bool) {
    let mut output = Markup::default();
    let mut remaining_bytes = MAX_TEXT_BYTES;
    for (whitespace, range) in json_tokens(json.as_bytes()) {
        if remaining_bytes == 0 {
            return (output, false);
        }
        let is_key = json[range.end..].trim_start().starts_with(':');
        let token = &json[range];
        let visible_part = &token[..token.floor_char_boundary(remaining_bytes)];
        remaining_bytes = remaining_bytes.saturating_sub(whitespace.as_str().len() + token.len());
        html! { (whitespace.as_str()) @if is_key { span.key { (visible_part) } } @else { (visible_part) } }
            .render_to(&mut output.0);
        if visible_part.len() < token.len() {
            return (output, false);
        }
    }
    (output, true)
}

fn hex_dump(bytes: &[u8]) -> String {
    hex_lines(bytes)
        .enumerate()
        .map(|(index, line)| format!("{:04x}  {line}", index * 16))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_indented_and_otherwise_unchanged() {
        let (markup, is_complete) = indent_json(
            r#" {"b" :1.10,"b":[ ],"é":["\\","\",<"  ,{"x":12345678901234567890123}]}"#,
        );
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
        let half_size = 25 << 19;
        for body in [
            format!("\"{}\"", "é".repeat(half_size)).into_bytes(),
            ("[".repeat(half_size) + &"]".repeat(half_size)).into_bytes(),
            format!("{{{}\"\":0}}", "\"\":0,".repeat(half_size / 2)).into_bytes(),
            "<".repeat(2 * half_size).into_bytes(),
            vec![0xff; 2 * half_size],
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
