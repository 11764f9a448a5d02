//! Removes the escapes of JSON, HTML and URLs, and remembers where each byte came from.

use std::ops::Range;

/// The maximum depth of nested escapes, as for a URL in JSON on an HTML page.
const MAX_ESCAPE_DEPTH: usize = 3;

const HTML_ENTITIES: [(&str, char); 8] = [
    ("amp;", '&'),
    ("apos;", '\''),
    ("equals;", '='),
    ("gt;", '>'),
    ("lt;", '<'),
    ("plus;", '+'),
    ("quot;", '"'),
    ("sol;", '/'),
];

/// A text from which some levels of escapes have been removed.
#[derive(Default)]
pub(crate) struct Unescaped {
    pub bytes: Vec<u8>,
    /// The original position of each byte and of the end. Empty if the text is the original.
    positions: Vec<usize>,
}

/// Returns the text itself, and then the text with one more level of escapes removed each time.
pub(crate) fn unescape_levels(text: &[u8]) -> impl Iterator<Item = Unescaped> {
    let original = Unescaped {
        bytes: text.to_vec(),
        positions: Vec::new(),
    };
    std::iter::successors(Some(original), Unescaped::next_level).take(MAX_ESCAPE_DEPTH + 1)
}

impl Unescaped {
    fn position(&self, index: usize) -> usize {
        self.positions.get(index).copied().unwrap_or(index)
    }

    /// Converts a range of these bytes to one of the original text.
    pub fn original_range(&self, range: Range<usize>) -> Range<usize> {
        self.position(range.start)..self.position(range.end)
    }

    fn next_level(&self) -> Option<Self> {
        self.bytes
            .iter()
            .find(|byte| matches!(byte, b'%' | b'\\' | b'&'))?;
        let mut next_level = Self::default();
        let mut rest = &self.bytes[..];
        while !rest.is_empty() {
            let position = self.position(self.bytes.len() - rest.len());
            if let Some((character, after)) = escaped_character(rest) {
                next_level
                    .bytes
                    .extend(character.encode_utf8(&mut [0; 4]).bytes());
                rest = after;
            } else {
                let (byte, after) = escaped_byte(rest).unwrap_or((rest[0], &rest[1..]));
                next_level.bytes.push(byte);
                rest = after;
            }
            next_level
                .positions
                .resize(next_level.bytes.len(), position);
        }
        next_level.positions.push(self.position(self.bytes.len()));
        (next_level.bytes.len() < self.bytes.len()).then_some(next_level)
    }
}

/// Parses the first `digits` bytes as a number, and returns it with the rest.
fn parse_number(text: &[u8], digits: usize, radix: u32) -> Option<(u32, &[u8])> {
    let (digits, rest) = text.split_at_checked(digits)?;
    Some((
        u32::from_str_radix(str::from_utf8(digits).ok()?, radix).ok()?,
        rest,
    ))
}

fn escaped_byte(text: &[u8]) -> Option<(u8, &[u8])> {
    match text {
        [b'%', rest @ ..] | [b'\\', b'x', rest @ ..] => {
            let (byte, rest) = parse_number(rest, 2, 16)?;
            Some((byte.try_into().ok()?, rest))
        }
        [b'\\', byte, rest @ ..] if byte.is_ascii_punctuation() => Some((*byte, rest)),
        _ => None,
    }
}

fn escaped_character(text: &[u8]) -> Option<(char, &[u8])> {
    let (code, rest) = match text {
        [b'\\', b'u', rest @ ..] => match parse_number(rest, 4, 16)? {
            (high @ 0xD800..0xDC00, [b'\\', b'u', rest @ ..]) => {
                let (low, rest) = parse_number(rest, 4, 16)?;
                (0x1_0000 + ((high & 0x3FF) << 10) + (low & 0x3FF), rest)
            }
            single => single,
        },
        [b'&', b'#', b'x' | b'X', rest @ ..] => character_reference(rest, 16)?,
        [b'&', b'#', rest @ ..] => character_reference(rest, 10)?,
        [b'&', rest @ ..] => HTML_ENTITIES.iter().find_map(|(name, character)| {
            Some((u32::from(*character), rest.strip_prefix(name.as_bytes())?))
        })?,
        _ => return None,
    };
    Some((char::from_u32(code)?, rest))
}

fn character_reference(text: &[u8], radix: u32) -> Option<(u32, &[u8])> {
    let digit_count = text.iter().take(8).position(|byte| *byte == b';')?;
    parse_number(text, digit_count, radix).map(|(code, rest)| (code, &rest[1..]))
}
