//! Escapes untrusted text so that it is safe to print on a terminal.
//!
//! Characters that move the cursor, start an escape sequence, change the writing direction or are invisible are
//! replaced with JSON escapes such as `\u001b`.

use std::fmt::Write as _;

/// Escapes `text` for display on a single line. Line feeds and tabs are escaped too.
pub fn line(text: &str) -> String {
    escape_controls(text, &[])
}

/// Escapes `text` but keeps its line feeds and tabs. JSON written by `serde_json` remains valid and keeps its value.
pub fn lines(text: &str) -> String {
    escape_controls(text, &['\n', '\t'])
}

fn escape_controls(text: &str, kept: &[char]) -> String {
    let mut escaped_text = String::with_capacity(text.len());
    for character in text.chars() {
        let is_unseen = matches!(
            character,
            '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
        );
        if (character.is_control() || is_unseen) && !kept.contains(&character) {
            let _ = write!(escaped_text, "\\u{:04x}", u32::from(character));
        } else {
            escaped_text.push(character);
        }
    }
    escaped_text
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "ü\u{1b}[2J\u{9b}\u{7f}\u{202e}\r\n\t語";

    #[test]
    fn only_terminal_control_characters_are_escaped() {
        let start = r"ü\u001b[2J\u009b\u007f\u202e\u000d";
        assert_eq!(line(TEXT), format!(r"{start}\u000a\u0009語"));
        assert_eq!(lines(TEXT), format!("{start}\n\t語"));
    }

    #[test]
    fn escaping_does_not_change_the_value_of_json() {
        let value = serde_json::json!({ TEXT: ["\\\u{9b}"] });
        let escaped_text = lines(&format!("{value:#}"));
        assert!(!escaped_text.contains('\u{9b}'));
        assert_eq!(escaped_text.parse::<serde_json::Value>().unwrap(), value);
    }
}
