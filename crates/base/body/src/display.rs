//! Lays out a body as indented JSON or as a hex dump.
//!
//! Only the whitespace of JSON changes. Parsing and serializing would reorder keys, drop duplicates and round numbers.

use std::ops::Range;

/// A line break with the maximum indentation, which keeps the output proportional to the input.
const MAX_INDENTED_NEWLINE: &str = "\n                                ";

/// The whitespace before a token of indented JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Whitespace {
    /// No whitespace.
    None,
    /// One space.
    Space,
    /// A new line at this nesting depth.
    Line(usize),
}

impl Whitespace {
    /// Returns the text, with two spaces for each of the first 16 levels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Space => " ",
            Self::Line(depth) => MAX_INDENTED_NEWLINE
                .get(..=2 * depth)
                .unwrap_or(MAX_INDENTED_NEWLINE),
        }
    }
}

/// Returns the position of each token, with the whitespace that indents it. The JSON is not validated, but the tokens
/// end before an unterminated string.
pub fn json_tokens(json: &[u8]) -> impl Iterator<Item = (Whitespace, Range<usize>)> {
    let mut end = 0;
    let mut depth = 0_usize;
    let mut previous_byte = 0;
    std::iter::from_fn(move || {
        let rest = json[end..].trim_ascii_start();
        let start = json.len() - rest.len();
        end = start + token_length(rest)?;
        let has_opened = matches!(previous_byte, b'{' | b'[');
        let is_closing = matches!(rest[0], b'}' | b']');
        depth = (depth + usize::from(has_opened)).saturating_sub(usize::from(is_closing));
        let whitespace = match previous_byte {
            _ if previous_byte == b',' || has_opened != is_closing => Whitespace::Line(depth),
            b':' => Whitespace::Space,
            _ => Whitespace::None,
        };
        previous_byte = rest[0];
        Some((whitespace, start..end))
    })
}

fn token_length(json: &[u8]) -> Option<usize> {
    if *json.first()? != b'"' {
        let is_delimiter = |byte: &u8| byte.is_ascii_whitespace() || b"{}[],:\"".contains(byte);
        let length = json.iter().position(is_delimiter);
        return Some(length.unwrap_or(json.len()).max(1));
    }
    let mut index = 1;
    loop {
        index += memchr::memchr2(b'"', b'\\', json.get(index..)?)?;
        if json[index] == b'"' {
            return Some(index + 1);
        }
        index += 2;
    }
}

/// Returns the lines of a hex dump, with 16 bytes and a line break each.
pub fn hex_lines(bytes: &[u8]) -> impl Iterator<Item = String> {
    bytes.chunks(16).map(|line| {
        let digits: String = line.iter().map(|byte| format!("{byte:02x} ")).collect();
        let printable_or_dot = |&byte: &u8| if byte.is_ascii_graphic() { byte } else { b'.' };
        let ascii_column: String = line.iter().map(printable_or_dot).map(char::from).collect();
        format!("{digits:49}{ascii_column}\n")
    })
}
