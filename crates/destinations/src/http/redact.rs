//! Removes a destination's credentials from its error responses, which are logged and stored with parked events. Debug
//! pages and proxies often quote the request.

use std::cmp::Reverse;

use data_encoding::BASE64;
use http::{HeaderValue, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use zeroize::Zeroizing;

/// All but the unreserved characters of RFC 3986.
pub(super) const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// The minimum length of a part of a value that is treated as a credential by itself.
const MIN_PART: usize = 8;

/// The credentials to remove, longest first, so that no part of one survives because it contains another.
#[derive(Default)]
pub struct Redactor(Vec<Zeroizing<String>>);

impl Redactor {
    /// Adds a credential, with the spellings that it has in JSON, HTML and URLs. Of a value such as `Bearer TOKEN`,
    /// the token alone is added too.
    pub fn add(&mut self, secret: &[u8]) {
        let secret = Zeroizing::new(String::from_utf8_lossy(secret).into_owned());
        let parts = secret
            .split(' ')
            .skip(1)
            .filter(|part| part.len() >= MIN_PART);
        for text in parts.chain([secret.trim()]).filter(|text| !text.is_empty()) {
            let json = text.replace('\\', r"\\").replace('"', "\\\"");
            let html = text
                .replace('&', "&amp;")
                .replace('<', "&lt;")
                .replace('>', "&gt;");
            self.0.extend(
                [
                    text.to_owned(),
                    json.replace('/', r"\/"),
                    json,
                    html.replace('"', "&quot;"),
                    utf8_percent_encode(text, RESERVED).to_string(),
                ]
                .map(Zeroizing::new),
            );
        }
        self.0
            .sort_by(|a, b| (Reverse(a.len()), &**a).cmp(&(Reverse(b.len()), &**b)));
        self.0.dedup();
    }

    /// Adds a header value of the form `Basic BASE64`, and the password in it.
    pub fn add_basic_auth(&mut self, header: &HeaderValue) {
        let encoded = header
            .as_bytes()
            .strip_prefix(b"Basic ")
            .unwrap_or_default();
        let pair = Zeroizing::new(BASE64.decode(encoded).unwrap_or_default());
        self.add(encoded);
        self.add(
            pair.splitn(2, |byte| *byte == b':')
                .nth(1)
                .unwrap_or_default(),
        );
    }

    /// Adds the values in a URL's query that are long enough to be tokens.
    pub(crate) fn add_query(&mut self, url: &Uri) {
        self.add_query_values(url.query().unwrap_or_default());
    }

    pub(crate) fn add_query_values(&mut self, query: &str) {
        let pairs = query.split('&');
        let values = pairs.filter_map(|pair| Some(pair.split_once('=')?.1));
        for value in values.filter(|value| value.len() >= 2 * MIN_PART) {
            self.add(value.as_bytes());
            self.add(&percent_decode_str(value).collect::<Vec<_>>());
        }
    }

    /// Adds the segments of a URL's path that are long enough to be tokens.
    pub fn add_path(&mut self, url: &Uri) {
        for segment in url
            .path()
            .split('/')
            .filter(|segment| segment.len() > MIN_PART)
        {
            self.add(segment.as_bytes());
        }
    }

    /// Replaces each credential in `text` with asterisks.
    pub(crate) fn apply(&self, text: String) -> String {
        self.0
            .iter()
            .fold(text, |text, secret| text.replace(secret.as_str(), "***"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_credential_is_redacted_in_every_encoding() {
        let mut redactor = Redactor::default();
        redactor.add(b"");
        redactor.add(b"a/b");
        redactor.add(br#"Key a/b+c&"d"-e"#);
        redactor.add_query(&Uri::from_static("/?v=2&code=0123456789abcdef%3D"));
        let text = r#"a/b+c&"d"-e a\/b+c&\"d\"-e a/b+c&amp;&quot;d&quot;-e a%2Fb%2Bc%26%22d%22-e 0123456789abcdef= v=2"#;
        assert_eq!(redactor.apply(text.into()), "*** *** *** *** *** v=2");
    }
}
