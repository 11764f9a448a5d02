//! Which text a queue carries.

/// The characters that can stand in a header and are valid UTF-8, but that a queue refuses.
pub const NONCHARACTERS: [char; 2] = ['\u{fffe}', '\u{ffff}'];

/// Returns whether SQS carries these bytes as text: UTF-8 of #x9, #xA, #xD, #x20-#xD7FF, #xE000-#xFFFD, #x10000-#x10FFFF
/// (SQS API reference, SendMessage, `MessageBody`).
pub fn is_queue_text(bytes: &[u8]) -> bool {
    let refused =
        |c: char| (c < ' ' && !matches!(c, '\t' | '\n' | '\r')) || NONCHARACTERS.contains(&c);
    // One pass without a way out of the middle, so that it is done many bytes at once: nearly every body is good.
    let is_plain = |b: u8| matches!(b, b' '..=0x7f | b'\t' | b'\n' | b'\r');
    if bytes.iter().fold(true, |all, b| all & is_plain(*b)) {
        return true;
    }
    std::str::from_utf8(bytes).is_ok_and(|text| !text.contains(refused))
}
