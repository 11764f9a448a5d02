//! Validates JSON, and finds the entries of an object or array without copying them.
//!
//! It accepts the same texts as `serde_json`, which provides the error messages. `serde_json` makes several calls for each
//! token, and in the sandbox every call checks the fuel, the time and the stack.
#![expect(clippy::inline_always, reason = "calls are expensive in the sandbox")]

use std::ops::Range;

use serde::de::{Error as _, IgnoredAny};
use serde_json::Error;

/// The position of one member of an object, or of one element of an array.
#[derive(Debug, Default)]
pub struct EntrySpan {
    /// The name with its quotes. It is empty in an array.
    pub name: Range<usize>,
    /// Whether the name contains an escape sequence.
    pub is_escaped: bool,
    /// The value, without surrounding white space.
    pub value: Range<usize>,
}

/// Calls `visit` for each entry of the object or array `text`. It may be called before a syntax error is found.
pub fn for_each_entry(
    text: &str,
    mut visit: impl FnMut(EntrySpan) -> Result<(), Error>,
) -> Result<(), Error> {
    let bytes = text.as_bytes();
    let invalid = || syntax_error(text);
    let mut offset = skip_whitespace(bytes, 0);
    let close = closing_bracket(byte_at(bytes, offset)).ok_or_else(invalid)?;
    offset = skip_whitespace(bytes, offset + 1);
    let mut has_more = byte_at(bytes, offset) != close;
    while has_more {
        let mut entry = EntrySpan::default();
        if close == b'}' {
            let (end, is_escaped) = skip_string(bytes, offset).ok_or_else(invalid)?;
            (entry.name, entry.is_escaped) = (offset..end, is_escaped);
            offset = skip_colon(bytes, end).ok_or_else(invalid)?;
        }
        let end = match byte_at(bytes, offset) {
            b'"' => skip_string(bytes, offset).map(|(end, _)| end),
            _ => skip_value(bytes, offset),
        };
        entry.value = offset..end.ok_or_else(invalid)?;
        offset = skip_whitespace(bytes, entry.value.end);
        visit(entry)?;
        has_more = byte_at(bytes, offset) == b',';
        if has_more {
            offset = skip_whitespace(bytes, offset + 1);
        }
    }
    let is_complete =
        byte_at(bytes, offset) == close && skip_whitespace(bytes, offset + 1) == bytes.len();
    is_complete.then_some(()).ok_or_else(invalid)
}

/// Checks that `text` is one JSON value.
pub(crate) fn validate(text: &str) -> Result<(), Error> {
    let bytes = text.as_bytes();
    match skip_value(bytes, skip_whitespace(bytes, 0)) {
        Some(end) if skip_whitespace(bytes, end) == bytes.len() => Ok(()),
        _ => Err(syntax_error(text)),
    }
}

#[cold]
fn syntax_error(text: &str) -> Error {
    serde_json::from_str::<IgnoredAny>(text)
        .err()
        .unwrap_or_else(|| Error::custom("expected an object or an array"))
}

/// Returns NUL after the end, which is valid nowhere in JSON.
#[inline(always)]
fn byte_at(bytes: &[u8], at: usize) -> u8 {
    bytes.get(at).copied().unwrap_or(0)
}

fn closing_bracket(opening: u8) -> Option<u8> {
    match opening {
        b'{' => Some(b'}'),
        b'[' => Some(b']'),
        _ => None,
    }
}

// Each function below skips the part of the grammar that begins at `at`, and returns the position after it.

#[inline(always)]
fn skip_whitespace(bytes: &[u8], mut at: usize) -> usize {
    // The first test avoids the checks that the sandbox makes at the start of a loop.
    if byte_at(bytes, at) <= b' ' {
        while matches!(byte_at(bytes, at), b' ' | b'\n' | b'\r' | b'\t') {
            at += 1;
        }
    }
    at
}

#[inline(always)]
fn skip_colon(bytes: &[u8], at: usize) -> Option<usize> {
    let offset = skip_whitespace(bytes, at);
    if byte_at(bytes, offset) == b':' {
        Some(skip_whitespace(bytes, offset + 1))
    } else {
        None
    }
}

/// Also returns whether the string contains an escape sequence.
#[inline(always)]
fn skip_string(bytes: &[u8], mut at: usize) -> Option<(usize, bool)> {
    if byte_at(bytes, at) != b'"' {
        return None;
    }
    at += 1;
    let mut is_escaped = false;
    loop {
        if let Some(word) = bytes.get(at..).and_then(<[u8]>::first_chunk) {
            let special_mask = special_bytes(u64::from_le_bytes(*word));
            if special_mask == 0 {
                at += word.len();
                continue;
            }
            at += special_mask.trailing_zeros() as usize / 8;
        }
        match byte_at(bytes, at) {
            b'"' => return Some((at + 1, is_escaped)),
            b'\\' => (at, is_escaped) = (escape(bytes, at)?, true),
            ..b' ' => return None,
            _ => at += 1,
        }
    }
}

/// Returns a word whose lowest set bit is in the first quote, backslash or control character.
#[inline(always)]
fn special_bytes(word: u64) -> u64 {
    let repeat_byte = |byte| u64::from_le_bytes([byte; 8]);
    // Subtracting sets the high bit of an ASCII byte that is smaller. XOR with 2 moves the quote next to the control characters.
    let quote_or_control = (word ^ repeat_byte(2)).wrapping_sub(repeat_byte(0x21));
    let backslash = (word ^ repeat_byte(b'\\')).wrapping_sub(repeat_byte(1));
    (quote_or_control | backslash) & !word & repeat_byte(0x80)
}

fn escape(bytes: &[u8], at: usize) -> Option<usize> {
    match byte_at(bytes, at + 1) {
        b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' => Some(at + 2),
        b'u' if bytes.get(at + 2..at + 6)?.iter().all(u8::is_ascii_hexdigit) => Some(at + 6),
        _ => None,
    }
}

fn skip_digits(bytes: &[u8], at: usize) -> Option<usize> {
    (at..=bytes.len())
        .find(|end| !byte_at(bytes, *end).is_ascii_digit())
        .filter(|end| *end > at)
}

fn skip_number(bytes: &[u8], mut at: usize) -> Option<usize> {
    at += usize::from(byte_at(bytes, at) == b'-');
    at = match byte_at(bytes, at) {
        b'0' => at + 1,
        _ => skip_digits(bytes, at)?,
    };
    if byte_at(bytes, at) == b'.' {
        at = skip_digits(bytes, at + 1)?;
    }
    if matches!(byte_at(bytes, at), b'e' | b'E') {
        let has_sign = matches!(byte_at(bytes, at + 1), b'+' | b'-');
        at = skip_digits(bytes, at + 1 + usize::from(has_sign))?;
    }
    Some(at)
}

/// Does not recurse, so the value may have any depth.
fn skip_value(bytes: &[u8], mut at: usize) -> Option<usize> {
    // The closing brackets of the innermost open container, and of those around it.
    let mut innermost = None;
    let mut outer = Vec::new();
    loop {
        if innermost == Some(b'}') {
            at = skip_colon(bytes, skip_string(bytes, at)?.0)?;
        }
        at = match bytes.get(at..)? {
            [b'"', ..] => skip_string(bytes, at)?.0,
            [opening @ (b'{' | b'['), ..] => {
                let close = closing_bracket(*opening)?;
                at = skip_whitespace(bytes, at + 1);
                if byte_at(bytes, at) != close {
                    outer.extend(innermost.replace(close));
                    continue;
                }
                at + 1
            }
            [b't', b'r', b'u', b'e', ..] | [b'n', b'u', b'l', b'l', ..] => at + 4,
            [b'f', b'a', b'l', b's', b'e', ..] => at + 5,
            _ => skip_number(bytes, at)?,
        };
        loop {
            let Some(close) = innermost else {
                return Some(at);
            };
            at = skip_whitespace(bytes, at);
            match byte_at(bytes, at) {
                b',' => break,
                found if found == close => (at, innermost) = (at + 1, outer.pop()),
                _ => return None,
            }
        }
        at = skip_whitespace(bytes, at + 1);
    }
}

#[cfg(test)]
mod tests;
