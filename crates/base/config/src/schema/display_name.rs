//! The rule for the names that people read, such as `Acme Corp`.

/// The maximum number of characters.
const MAX_NAME_CHARS: usize = 100;

/// Returns whether a character breaks the line, or changes the direction of the text after it.
fn affects_layout(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns a display name without the blanks around it, or `None` if it is empty. The error is a message for the user.
pub fn parse_display_name(text: &str) -> Result<Option<&str>, String> {
    let name = text.trim_start_matches('\u{feff}').trim();
    if name.chars().count() > MAX_NAME_CHARS || name.contains(affects_layout) {
        return Err(format!(
            "the name must be one line of at most {MAX_NAME_CHARS} characters, without control characters"
        ));
    }
    Ok((!name.is_empty()).then_some(name))
}
