//! The name and the reason that a command stores in an audit record.

/// The maximum length of `--who` and `--reason` in bytes. Both are copied into every audit record.
const MAX_NOTE_BYTES: usize = 1_000;

/// Parses the value of `--who` or `--reason`.
pub fn parse_note(text: &str) -> Result<String, String> {
    if text.len() <= MAX_NOTE_BYTES {
        Ok(text.to_owned())
    } else {
        Err(format!("the text must not exceed {MAX_NOTE_BYTES} bytes"))
    }
}

/// Returns the name for an audit record, given the value of `--who`.
pub fn operator(name: Option<&str>) -> String {
    let name = name
        .map(str::to_owned)
        .or_else(|| std::env::var("USER").ok());
    name.unwrap_or_else(|| "unknown".into())
}
