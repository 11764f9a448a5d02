//! Reproduces the URL that HubSpot signs, in which some percent-escapes are decoded and all other bytes are unchanged.

/// The percent-escapes that HubSpot decodes, and their characters.
const DECODED: [(&str, &str); 12] = [
    ("3A", ":"),
    ("2F", "/"),
    ("3F", "?"),
    ("40", "@"),
    ("21", "!"),
    ("24", "$"),
    ("27", "'"),
    ("28", "("),
    ("29", ")"),
    ("2A", "*"),
    ("2C", ","),
    ("3B", ";"),
];

/// Returns the URL with the escapes in `DECODED` replaced by their characters.
pub(crate) fn decoded(url: &str) -> String {
    let mut pieces = url.split('%');
    let mut decoded = String::from(pieces.next().unwrap_or_default());
    for piece in pieces {
        let escape = DECODED.iter().find(|(digits, _)| {
            let found = piece.get(..2);
            found.is_some_and(|found| found.eq_ignore_ascii_case(digits))
        });
        if let Some((_, character)) = escape {
            decoded.push_str(character);
            decoded.push_str(piece.get(2..).unwrap_or_default());
        } else {
            decoded.push('%');
            decoded.push_str(piece);
        }
    }
    decoded
}

#[cfg(test)]
mod tests {
    use super::decoded;

    #[test]
    fn only_the_listed_escapes_are_decoded() {
        let cases = [
            ("https://a.example/b?c=d", "https://a.example/b?c=d"),
            (
                "https://a.example/?u=x%3a%2Fy%20z%",
                "https://a.example/?u=x:/y%20z%",
            ),
            ("%2é%3", "%2é%3"),
            ("%252F", "%252F"),
        ];
        for (url, expected) in cases {
            assert_eq!(decoded(url), expected, "{url}");
        }
    }
}
