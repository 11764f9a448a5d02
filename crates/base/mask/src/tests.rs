//! Tests the encodings, and the text that must stay.

use data_encoding::{BASE64, BASE64URL, HEXUPPER};

use super::*;

const SECRET: &str = r#"a/b+c&"d"=é😀 e%41\f"#;

fn masker(secret: &str) -> Masker {
    let mut masker = Masker::default();
    masker.add_secret(secret.as_bytes());
    masker
}

/// Escapes everything but letters and digits.
fn escape(text: &str, encoder: fn(char) -> String) -> String {
    let parts = text.chars().map(|character| match character {
        '0'..='9' | 'A'..='Z' | 'a'..='z' => character.to_string(),
        _ => encoder(character),
    });
    parts.collect()
}

#[test]
fn a_secret_is_masked_in_any_two_nested_encodings() {
    let encoders: [fn(char) -> String; 6] = [
        |c| {
            c.to_string()
                .encode_utf16()
                .map(|unit| format!("\\u{unit:04X}"))
                .collect::<Vec<_>>()
                .concat()
        },
        |c| {
            c.to_string()
                .bytes()
                .map(|byte| format!("%{byte:02x}"))
                .collect::<Vec<_>>()
                .concat()
        },
        |c| format!("&#{};", u32::from(c)),
        |c| format!("&#x{:X};", u32::from(c)),
        |c| c.to_string().replace('&', "&amp;").replace('"', "&quot;"),
        |c| {
            c.to_string()
                .replace('\\', r"\\")
                .replace('"', "\\\"")
                .replace('/', r"\/")
        },
    ];
    for inner in encoders {
        let escaped_once = escape(SECRET, inner);
        for spelling in encoders
            .map(|outer| escape(&escaped_once, outer))
            .iter()
            .chain([&escaped_once])
        {
            let masked = masker(SECRET).mask(&format!("100% &lt;{spelling}\\n é"));
            assert_eq!(&*masked, "100% &lt;***\\n é", "{spelling}");
        }
    }
}

#[test]
fn a_token_is_masked_within_base64_and_hexadecimal() {
    let token = "the~token???of>>>a/test";
    for encoding in [BASE64, BASE64URL, HEXUPPER] {
        for prefix in ["", ":", "u:"] {
            let text = encoding.encode(format!("{prefix}{token}!").as_bytes());
            let masked = masker(&format!("Bearer {token}")).mask(&text);
            assert!(masked.len() <= 11, "{masked:?}");
        }
    }
}

#[test]
fn a_token_is_masked_without_its_label_or_padding() {
    for secret in [
        "0123456789abcdef==",
        "session=0123456789abcdef; lang=en",
        "Token token=\"0123456789abcdef\"",
    ] {
        let masked = masker(secret).mask("session 0123456789abcdef has expired");
        assert_eq!(&*masked, "session *** has expired", "{secret}");
    }
}

#[test]
fn overlapping_secrets_and_a_secret_at_the_length_limit_are_fully_masked() {
    let other_masker = masker("cdef");
    let mut masker = masker("abcd");
    masker.add_all(&other_masker);
    masker.add_secret(b"");
    assert_eq!(&*masker.mask("(abcdef)"), "(***)");
    assert_eq!(&*masker.mask_start("(a%62cd) abcd", 3), "(***");
    assert_eq!(&*masker.mask_start("éé", 3), "é");
}

#[test]
fn credentials_in_urls_are_masked_without_being_known() {
    for (text, expected) in [
        ("at https://me:p@ss@host/a@b", "at https://me:***@host/a@b"),
        ("/in?v=2&Api-Key=abc&token=", "/in?v=2&Api-Key=***&token="),
        (r#""\/?a=1\u0026token=x\/y""#, r#""\/?a=1\u0026token=***""#),
        ("to=%2F%3Fsig%3Dabc more", "to=%2F%3Fsig%3D*** more"),
        (
            "http://host:80/?author=a&monkey=b",
            "http://host:80/?author=a&monkey=b",
        ),
    ] {
        assert_eq!(&*MaskedText::new(text), expected);
    }
}
