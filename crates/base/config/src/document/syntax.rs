//! Handles the marks that editors and pasting leave in a file: line ends, special characters and code fences.

use std::borrow::Cow;

/// Number of characters after a syntax error that are searched for a likely cause.
const CAUSE_SEARCH_CHARS: usize = 200;

/// Converts a text whose lines end with a lone carriage return, which TOML does not accept.
pub fn with_line_feeds(text: &str) -> Cow<'_, str> {
    if text.contains('\n') {
        text.into()
    } else {
        text.replace('\r', "\n").into()
    }
}

/// Returns whether a line opens or closes a block of code in Markdown.
pub fn is_code_fence(line: &str) -> bool {
    let line = line.trim_start_matches('\u{feff}').trim_start();
    line.starts_with("```") || line.starts_with("~~~")
}

/// Returns the likely cause of a syntax error at a byte offset. It quotes nothing, because the line may have a secret.
pub fn hint(text: &str, offset: usize) -> Option<String> {
    let (before, after) = text.split_at(text.floor_char_boundary(offset));
    let line_start = before.rfind('\n').map_or(0, |end| end + 1);
    if text[line_start..].lines().next().is_some_and(is_code_fence) {
        return Some("this line is a code fence from Markdown: delete it".into());
    }
    after
        .chars()
        .take(CAUSE_SEARCH_CHARS)
        .take_while(|c| *c != '\n')
        .find_map(pasted_character_hint)
}

/// Returns a hint if the character is typical of text pasted from a web page and makes invalid TOML look valid.
fn pasted_character_hint(character: char) -> Option<String> {
    let (message, hint) = match character {
        '‘'..='‟' => ("a typographic quote", "type a plain \" instead"),
        '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
            ("an invisible character", "delete it")
        }
        c if c.is_whitespace() && !c.is_ascii() => (
            "a no-break or other special space",
            "type a plain space instead",
        ),
        _ => return None,
    };
    let code = u32::from(character);
    Some(format!("this line has {message} (U+{code:04X}): {hint}"))
}
