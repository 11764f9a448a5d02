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
    let mut at = space(bytes, 0);
    let close = closing_bracket(byte(bytes, at)).ok_or_else(invalid)?;
    at = space(bytes, at + 1);
    let mut has_more = byte(bytes, at) != close;
    while has_more {
        let mut entry = EntrySpan::default();
        if close == b'}' {
            let (end, is_escaped) = string(bytes, at).ok_or_else(invalid)?;
            (entry.name, entry.is_escaped) = (at..end, is_escaped);
            at = colon(bytes, end).ok_or_else(invalid)?;
        }
        let end = match byte(bytes, at) {
            b'"' => string(bytes, at).map(|(end, _)| end),
            _ => value(bytes, at),
        };
        entry.value = at..end.ok_or_else(invalid)?;
        at = space(bytes, entry.value.end);
        visit(entry)?;
        has_more = byte(bytes, at) == b',';
        if has_more {
            at = space(bytes, at + 1);
        }
    }
    let is_complete = byte(bytes, at) == close && space(bytes, at + 1) == bytes.len();
    is_complete.then_some(()).ok_or_else(invalid)
}

/// Checks that `text` is one JSON value.
pub(crate) fn validate(text: &str) -> Result<(), Error> {
    let bytes = text.as_bytes();
    match value(bytes, space(bytes, 0)) {
        Some(end) if space(bytes, end) == bytes.len() => Ok(()),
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
fn byte(bytes: &[u8], at: usize) -> u8 {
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
fn space(bytes: &[u8], mut at: usize) -> usize {
    // The first test avoids the checks that the sandbox makes at the start of a loop.
    if byte(bytes, at) <= b' ' {
        while matches!(byte(bytes, at), b' ' | b'\n' | b'\r' | b'\t') {
            at += 1;
        }
    }
    at
}

#[inline(always)]
fn colon(bytes: &[u8], at: usize) -> Option<usize> {
    let at = space(bytes, at);
    if byte(bytes, at) == b':' {
        Some(space(bytes, at + 1))
    } else {
        None
    }
}

/// Also returns whether the string contains an escape sequence.
#[inline(always)]
fn string(bytes: &[u8], mut at: usize) -> Option<(usize, bool)> {
    if byte(bytes, at) != b'"' {
        return None;
    }
    at += 1;
    let mut is_escaped = false;
    loop {
        if let Some(word) = bytes.get(at..).and_then(<[u8]>::first_chunk) {
            let special = special_bytes(u64::from_le_bytes(*word));
            if special == 0 {
                at += word.len();
                continue;
            }
            at += special.trailing_zeros() as usize / 8;
        }
        match byte(bytes, at) {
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
    let each = |byte| u64::from_le_bytes([byte; 8]);
    // Subtracting sets the high bit of an ASCII byte that is smaller. XOR with 2 moves the quote next to the control characters.
    let quote_or_control = (word ^ each(2)).wrapping_sub(each(0x21));
    let backslash = (word ^ each(b'\\')).wrapping_sub(each(1));
    (quote_or_control | backslash) & !word & each(0x80)
}

fn escape(bytes: &[u8], at: usize) -> Option<usize> {
    match byte(bytes, at + 1) {
        b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' => Some(at + 2),
        b'u' if bytes.get(at + 2..at + 6)?.iter().all(u8::is_ascii_hexdigit) => Some(at + 6),
        _ => None,
    }
}

fn digits(bytes: &[u8], at: usize) -> Option<usize> {
    (at..=bytes.len())
        .find(|end| !byte(bytes, *end).is_ascii_digit())
        .filter(|end| *end > at)
}

fn number(bytes: &[u8], mut at: usize) -> Option<usize> {
    at += usize::from(byte(bytes, at) == b'-');
    at = match byte(bytes, at) {
        b'0' => at + 1,
        _ => digits(bytes, at)?,
    };
    if byte(bytes, at) == b'.' {
        at = digits(bytes, at + 1)?;
    }
    if matches!(byte(bytes, at), b'e' | b'E') {
        let has_sign = matches!(byte(bytes, at + 1), b'+' | b'-');
        at = digits(bytes, at + 1 + usize::from(has_sign))?;
    }
    Some(at)
}

/// Does not recurse, so the value may have any depth.
fn value(bytes: &[u8], mut at: usize) -> Option<usize> {
    // The closing brackets of the innermost open container, and of those around it.
    let mut innermost = None;
    let mut outer = Vec::new();
    loop {
        if innermost == Some(b'}') {
            at = colon(bytes, string(bytes, at)?.0)?;
        }
        at = match bytes.get(at..)? {
            [b'"', ..] => string(bytes, at)?.0,
            [opening @ (b'{' | b'['), ..] => {
                let close = closing_bracket(*opening)?;
                at = space(bytes, at + 1);
                if byte(bytes, at) != close {
                    outer.extend(innermost.replace(close));
                    continue;
                }
                at + 1
            }
            [b't', b'r', b'u', b'e', ..] | [b'n', b'u', b'l', b'l', ..] => at + 4,
            [b'f', b'a', b'l', b's', b'e', ..] => at + 5,
            _ => number(bytes, at)?,
        };
        loop {
            let Some(close) = innermost else {
                return Some(at);
            };
            at = space(bytes, at);
            match byte(bytes, at) {
                b',' => break,
                found if found == close => (at, innermost) = (at + 1, outer.pop()),
                _ => return None,
            }
        }
        at = space(bytes, at + 1);
    }
}

#[cfg(test)]
mod tests;
