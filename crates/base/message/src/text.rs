//! Checks whether text contains only characters that SQS accepts.

/// The characters that are valid UTF-8 and may appear in an HTTP header, but that SQS rejects.
pub const NONCHARACTERS: [char; 2] = ['\u{fffe}', '\u{ffff}'];

/// Returns whether SQS accepts these bytes as text.
///
/// SQS accepts UTF-8 with the characters #x9, #xA, #xD, #x20-#xD7FF, #xE000-#xFFFD and #x10000-#x10FFFF (SQS API
/// reference, SendMessage, `MessageBody`).
pub fn is_queue_text(bytes: &[u8]) -> bool {
    let is_forbidden =
        |c: char| (c < ' ' && !matches!(c, '\t' | '\n' | '\r')) || NONCHARACTERS.contains(&c);
    // Fast path for plain ASCII. The loop has no early exit so that the compiler can vectorize it. An early exit would
    // rarely help, because almost every body passes.
    let is_allowed_byte = |b: u8| matches!(b, b' '..=0x7f | b'\t' | b'\n' | b'\r');
    if bytes.iter().fold(true, |all, b| all & is_allowed_byte(*b)) {
        return true;
    }
    std::str::from_utf8(bytes).is_ok_and(|text| !text.contains(is_forbidden))
}
