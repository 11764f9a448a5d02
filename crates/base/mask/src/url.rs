//! Recognizes the credentials in URLs without knowing their values.

use std::ops::Range;

/// Returns whether the name of a query parameter or header suggests a credential.
pub fn is_credential_name(name: &str) -> bool {
    const CREDENTIAL_WORDS: [&str; 15] = [
        "accesskey",
        "apikey",
        "authkey",
        "authorization",
        "cookie",
        "credential",
        "functionskey",
        "hmac",
        "jwt",
        "passw",
        "privatekey",
        "secret",
        "signature",
        "subscriptionkey",
        "token",
    ];
    let name = name.replace(['-', '_'], "").to_ascii_lowercase();
    matches!(&*name, "auth" | "key" | "pass" | "pwd" | "sig")
        || CREDENTIAL_WORDS.iter().any(|part| name.contains(part))
}

/// Returns the start of `text`, up to the end of the URL or one of `delimiters`.
fn take_until<'a>(text: &'a [u8], delimiters: &[u8]) -> &'a [u8] {
    let is_end = |byte: &u8| {
        byte.is_ascii_whitespace() || b"\"'`<>#\\".contains(byte) || delimiters.contains(byte)
    };
    text.split(is_end).next().unwrap_or_default()
}

/// Returns the position of a password or token that follows the delimiter at the start of `text`.
fn find_credential(text: &[u8]) -> Option<Range<usize>> {
    match text {
        [b':', b'/', b'/', rest @ ..] => {
            let authority = take_until(rest, b"/?");
            let end = authority.iter().rposition(|byte| *byte == b'@')?;
            let colon = authority[..end].iter().position(|byte| *byte == b':')?;
            Some(colon + 4..end + 3)
        }
        [b'?' | b'&', rest @ ..] => {
            let parameter = take_until(rest, b"?&");
            let equals_index = parameter.iter().position(|byte| *byte == b'=')?;
            is_credential_name(str::from_utf8(&parameter[..equals_index]).ok()?)
                .then_some(equals_index + 2..parameter.len() + 1)
        }
        _ => None,
    }
}

/// Returns the positions of the passwords and tokens in all URLs of a text.
pub(crate) fn find_credentials(text: &[u8]) -> impl Iterator<Item = Range<usize>> {
    (0..text.len()).filter_map(|start| {
        let range = find_credential(&text[start..]).filter(|range| !range.is_empty())?;
        Some(start + range.start..start + range.end)
    })
}
