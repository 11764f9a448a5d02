//! Lists the variants of a URL that Twilio may have signed: with or without the port, and with or without escapes for
//! some query characters. The URL is not otherwise parsed or normalized, because the signature covers its exact text.
//!
//! Twilio's Node.js library tries the same variants (twilio/twilio-node, src/webhooks). The affected characters, `@`,
//! `:` and `'`, are not query delimiters, so two different requests never map to the same URL.

/// Returns each distinct variant of the URL that Twilio may have signed, starting with the original.
pub(crate) fn spellings(url: &str) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for query in [None, Some(unescaped as fn(&str) -> String), Some(escaped)] {
        let spelled = match (query, url.split_once('?')) {
            (None, _) => url.into(),
            (Some(spell), Some((before, query))) => [before, "?", &spell(query)].concat(),
            (Some(_), None) => continue,
        };
        let other = with_port_changed(&spelled);
        for spelling in [Some(spelled), other].into_iter().flatten() {
            if !all.contains(&spelling) {
                all.push(spelling);
            }
        }
    }
    all
}

/// Returns the query with the percent-escapes of `:`, `@` and `'` decoded.
fn unescaped(query: &str) -> String {
    let mut pieces = query.split('%');
    let mut text = String::from(pieces.next().unwrap_or_default());
    for piece in pieces {
        let character = match piece.as_bytes() {
            [b'3', b'A' | b'a', ..] => ":",
            [b'4', b'0', ..] => "@",
            [b'2', b'7', ..] => "'",
            _ => "%",
        };
        let from = if character == "%" { 0 } else { 2 };
        text.push_str(character);
        text.push_str(piece.get(from..).unwrap_or_default());
    }
    text
}

/// The query with `'` escaped.
fn escaped(query: &str) -> String {
    query.replace('\'', "%27")
}

/// Removes the URL's port, or adds the scheme's default port if there is none. Returns `None` unless the scheme is HTTP
/// or HTTPS.
fn with_port_changed(url: &str) -> Option<String> {
    let (scheme, port) = [("https://", ":443"), ("http://", ":80")]
        .into_iter()
        .find(|(scheme, _)| url.starts_with(scheme))?;
    let rest = url.as_bytes().get(scheme.len()..)?;
    let ends = |byte: &u8| matches!(byte, b'/' | b'?' | b'#');
    let authority = rest.iter().position(ends).unwrap_or(rest.len());
    let host = rest.get(..authority)?;
    let after_user = host
        .iter()
        .rposition(|byte| *byte == b'@')
        .map_or(0, |at| at + 1);
    let digits = host
        .iter()
        .rev()
        .take_while(|byte| byte.is_ascii_digit())
        .count();
    let colon = host.len().checked_sub(digits + 1);
    let (kept, added) = match colon.filter(|at| *at >= after_user && host.get(*at) == Some(&b':')) {
        Some(colon) => (colon, ""),
        None => (authority, port),
    };
    let before = url.get(..scheme.len() + kept)?;
    let after = url.get(scheme.len() + authority..)?;
    Some([before, added, after].concat())
}

#[cfg(test)]
mod tests {
    use super::{spellings, with_port_changed};

    #[test]
    fn escaping_is_optional_for_non_delimiters() {
        let spelled = |url: &str| spellings(url).into_iter().step_by(2).collect::<Vec<_>>();
        let called = "https://a.example/%3Ab?c=sip%3A1%40h&d=%26e%3D%25&f='%27%3a";
        let expected = [
            called,
            "https://a.example/%3Ab?c=sip:1@h&d=%26e%3D%25&f='':",
            "https://a.example/%3Ab?c=sip%3A1%40h&d=%26e%3D%25&f=%27%27%3a",
        ];
        assert_eq!(spelled(called), expected);
        assert_eq!(spellings("https://a.example/b'").len(), 2);
        assert_eq!(spellings("https://a.example/b?c=d").len(), 2);
        assert_eq!(spelled("https://a.example/?%"), ["https://a.example/?%"]);
        assert_eq!(
            spelled("https://a.example/?%3\u{e9}"),
            ["https://a.example/?%3\u{e9}"]
        );
    }

    #[test]
    fn an_explicit_port_is_removed_and_a_missing_one_is_added() {
        let cases = [
            ("https://a.example/b?c=1:2", "https://a.example:443/b?c=1:2"),
            ("http://a.example", "http://a.example:80"),
            ("https://a.example:8443/b", "https://a.example/b"),
            ("https://u:1@a.example/", "https://u:1@a.example:443/"),
            ("https://u:1@a.example:443/", "https://u:1@a.example/"),
            ("https://[::1]/", "https://[::1]:443/"),
            ("https://[::1]:443?x", "https://[::1]?x"),
        ];
        for (url, changed) in cases {
            assert_eq!(with_port_changed(url).as_deref(), Some(changed), "{url}");
        }
        assert_eq!(with_port_changed("ftp://a.example/"), None);
    }
}
