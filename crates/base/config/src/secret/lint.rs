//! Detects text that editors, shells and `.env` files accidentally add to a secret.
//!
//! Nothing is removed, because any byte sequence can be a valid secret. Each finding is reported with a fixed message
//! that contains no part of the value.

/// Returns a description of the first likely mistake in a secret's value.
pub(super) fn check(value: &[u8]) -> Option<&'static str> {
    if is_utf16(value) {
        return Some("the value is encoded as UTF-16, with two bytes per character");
    }
    // A binary secret may start and end with any bytes, so only UTF-8 text is checked.
    let text = std::str::from_utf8(value).ok()?;
    let is_document = text.starts_with("-----BEGIN") || text.starts_with('{');
    Some(if text.starts_with('\u{feff}') {
        "the value begins with a byte order mark"
    } else if text.ends_with('\n') {
        "the value ends in a newline, which is treated as part of the secret"
    } else if text.ends_with('\r') {
        "the value ends in a carriage return (half of a Windows newline), which is treated as part of the secret"
    } else if text.trim() != text {
        "the value begins or ends with white space, which is treated as part of the secret"
    } else if text.contains(is_invisible) {
        "the value contains an invisible character, possibly copied from a web page"
    } else if is_quoted(text) {
        "the value is in quotes, which are treated as part of the secret"
    } else if text.ends_with(r"\n") || (is_document && text.contains(r"-\n")) {
        "the value has a backslash and an n where a line break was probably intended"
    } else if is_document {
        return None;
    } else if text.contains(['\n', '\r']) {
        "the value has several lines, all of which are treated as one secret"
    } else if is_assignment(text) {
        "the value looks like NAME=value, and the whole line is treated as the secret"
    } else if text.contains(" #") {
        "the value seems to end in a comment, which is treated as part of the secret"
    } else {
        return None;
    })
}

/// Returns whether every other byte is zero, as in ASCII text that is encoded as UTF-16.
fn is_utf16(value: &[u8]) -> bool {
    let (text, zero) = match value {
        [0xff, 0xfe, text @ ..] => (text, 1),
        [0xfe, 0xff, text @ ..] => (text, 0),
        // Without a byte order mark, a short value could match the pattern by chance.
        [first, ..] if value.len() >= 8 => (value, usize::from(*first != 0)),
        _ => return false,
    };
    let is_letter = |pair: &[u8]| pair.len() < 2 || (pair[zero] == 0 && pair[1 - zero] != 0);
    !text.is_empty() && text.chunks(2).all(is_letter)
}

fn is_invisible(character: char) -> bool {
    matches!(
        character,
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}'
    )
}

fn is_quoted(text: &str) -> bool {
    let pairs = [('"', '"'), ('\'', '\''), ('`', '`'), ('“', '”'), ('‘', '’')];
    let is_enclosed_by = |(open, close)| {
        text.strip_prefix(open)
            .is_some_and(|rest: &str| rest.ends_with(close))
    };
    pairs.into_iter().any(is_enclosed_by)
}

/// Returns whether the text looks like a variable assignment from a shell script or a container's environment file.
/// Base64 that ends in `=` does not count.
fn is_assignment(text: &str) -> bool {
    let assignment_prefixes = ["export ", "set ", "$env:"];
    let after_command = assignment_prefixes
        .iter()
        .find_map(|command| text.strip_prefix(command));
    let line = after_command.unwrap_or(text);
    let Some((name, value)) = line.split_once(": ").or_else(|| line.split_once('=')) else {
        return false;
    };
    let name = name.trim_end();
    let is_word = name.len() > 1
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
        && !name.starts_with(|c: char| c.is_ascii_digit());
    let is_of_secret = ["secret", "key", "token", "password"]
        .iter()
        .any(|word| name.ends_with(word));
    let is_name = is_word && (is_of_secret || !name.bytes().any(|b| b.is_ascii_lowercase()));
    (is_name || after_command.is_some()) && !value.trim_end_matches('=').is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "an-ordinary-secret-0123456789";

    #[test]
    fn editor_and_shell_artifacts_are_reported_without_the_secret() {
        let encode_as_utf16 = |endian: fn(u16) -> [u8; 2]| -> Vec<u8> {
            format!("\u{feff}{SECRET}")
                .encode_utf16()
                .flat_map(endian)
                .collect()
        };
        let suspicious_secrets: &[(Vec<u8>, &str)] = &[
            (format!("\u{feff}{SECRET}").into(), "byte order mark"),
            (encode_as_utf16(u16::to_le_bytes), "UTF-16"),
            (encode_as_utf16(u16::to_be_bytes), "UTF-16"),
            // Removing the trailing newline from a UTF-16 file can split a two-byte character.
            (
                [encode_as_utf16(u16::to_le_bytes), b"\r\0".to_vec()].concat(),
                "UTF-16",
            ),
            (format!("{SECRET}\n").into(), "newline"),
            (encode_as_utf16(u16::to_le_bytes)[2..].to_vec(), "UTF-16"),
            (encode_as_utf16(u16::to_be_bytes)[2..].to_vec(), "UTF-16"),
            (format!("{SECRET}\r").into(), "carriage return"),
            (format!("{SECRET}\\n").into(), "backslash"),
            (r"-----BEGIN PUBLIC KEY-----\nMCow".into(), "backslash"),
            (format!("{SECRET}\u{a0}").into(), "white space"),
            (format!("{SECRET}\u{200b}").into(), "invisible"),
            (format!("# the secret\n{SECRET}").into(), "several lines"),
            (format!("{SECRET}\r{SECRET}").into(), "several lines"),
            (format!("{SECRET} # of staging").into(), "comment"),
            (format!("“{SECRET}”").into(), "quotes"),
            (format!("webhook_secret={SECRET}").into(), "NAME=value"),
            (format!("SECRET = \"{SECRET}\"").into(), "NAME=value"),
            (format!("WEBHOOK_SECRET: {SECRET}").into(), "NAME=value"),
            (format!("$env:hook='{SECRET}'").into(), "NAME=value"),
            (format!("{SECRET} ").into(), "white space"),
            (format!("\t{SECRET}").into(), "white space"),
            (format!("\"{SECRET}\"").into(), "quotes"),
            (format!("'{SECRET}'").into(), "quotes"),
            (format!("WEBHOOK_SECRET={SECRET}").into(), "NAME=value"),
            (format!("export webhook={SECRET}").into(), "NAME=value"),
        ];
        for (value, expected) in suspicious_secrets {
            let message = check(value).unwrap_or_default();
            assert!(message.contains(expected), "{value:?}: {message}");
            assert!(!message.contains("ordinary"));
        }
    }

    #[test]
    fn typical_secrets_get_no_warning() {
        let typical_secrets: &[&[u8]] = &[
            SECRET.as_bytes(),
            b"",
            b"\"",
            b"QUJDREVGRw==",
            b"ABCDEFGHIJ=",
            b"key:va=lue",
            b"a=b",
            b"aKeyInBase64AAAA==",
            b"KEY1:a-named-secret",
            b"It's a Secret to Everybody",
            b"\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0",
            b"{\n  \"kty\": \"OKP\"\n}",
            b"\xff\xfe\x01\x02\x03\x04 ",
            b"-----BEGIN PUBLIC KEY-----\nMCow\n-----END PUBLIC KEY-----",
        ];
        for value in typical_secrets {
            assert_eq!(check(value), None, "{value:?}");
        }
    }
}
