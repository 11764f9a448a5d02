//! Matches URLs against the host patterns in the `key_hosts` of manifests and sources.

use std::fmt;

use http::Uri;

/// Maximum length of a URL to fetch, in bytes. Senders choose these URLs, and the cache stores them.
const MAX_URL_BYTES: usize = 2048;

/// A host name pattern, in which `*` matches exactly one label. A path and query may follow. In the path, `*` matches
/// any text without `/` or `?`. In the query, `*` matches any text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPattern {
    labels: Vec<String>,
    /// The path and query pattern, including the leading `/`. `None` matches any path.
    path: Option<String>,
}

impl fmt::Display for HostPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.labels.join("."))?;
        f.write_str(self.path.as_deref().unwrap_or_default())
    }
}

impl HostPattern {
    /// Parses a pattern. Returns `None` if it is not a valid host name. IP addresses, single labels, and a `*` in
    /// either of the last two labels are not allowed.
    pub fn new(text: &str) -> Option<Self> {
        let (host, path) = text.split_at(text.find('/').unwrap_or(text.len()));
        let labels: Vec<_> = host.split('.').map(str::to_ascii_lowercase).collect();
        let is_label = |label: &String| {
            let is_label_byte = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
            label == "*" || (!label.is_empty() && label.bytes().all(is_label_byte))
        };
        let [.., second, top] = labels.as_slice() else {
            return None;
        };
        let is_name = top.bytes().any(|b| b.is_ascii_alphabetic());
        let is_valid_pattern = labels.iter().all(is_label) && second != "*" && top != "*";
        let is_path = path.bytes().all(|b| b.is_ascii_graphic() && b != b'#');
        let path = Some(path.to_owned()).filter(|path| !path.is_empty());
        (is_name && is_valid_pattern && is_path).then_some(Self { labels, path })
    }

    /// Returns whether `host` matches this pattern, ignoring the pattern's path.
    pub fn matches(&self, host: &str) -> bool {
        let mut labels = host.split('.');
        let labels_match = self.labels.iter().all(|pattern| {
            labels.next().is_some_and(|label| {
                !label.is_empty() && (pattern == "*" || pattern.eq_ignore_ascii_case(label))
            })
        });
        labels_match && labels.next().is_none()
    }

    /// Returns whether a URL's host, path and query match this pattern.
    pub(super) fn matches_location(&self, location: &HostAndPath) -> bool {
        let path = self.path.as_ref();
        self.matches(&location.host)
            && path.is_none_or(|path| matches_pattern(path, &location.path))
    }

    /// Returns whether this pattern matches everything that `other` matches. Paths are compared only if both patterns
    /// have one, because a host that the operator approves without a path is still restricted to the manifest's paths.
    pub fn covers(&self, other: &Self) -> bool {
        let mut pairs = self.labels.iter().zip(&other.labels);
        let hosts =
            self.labels.len() == other.labels.len() && pairs.all(|(a, b)| a == "*" || a == b);
        match (&self.path, &other.path) {
            (Some(path), Some(other)) => hosts && matches_pattern(path, other),
            _ => hosts,
        }
    }
}

/// Matches a path and query against a pattern. Each `*` first matches as little as possible, and only the most recent
/// `*` is backtracked. The run time is linear in practice, and at worst the product of the two lengths.
fn matches_pattern(pattern: &str, text: &str) -> bool {
    let pattern = pattern.as_bytes();
    let text = text.as_bytes();
    let query = pattern.iter().position(|b| *b == b'?');
    let mut pattern_index = 0;
    let mut text_index = 0;
    let mut last_star: Option<(usize, usize)> = None;
    while text_index < text.len() || pattern_index < pattern.len() {
        if pattern_index < pattern.len() && pattern[pattern_index] == b'*' {
            last_star = Some((pattern_index, text_index));
            pattern_index += 1;
        } else if pattern_index < pattern.len()
            && text_index < text.len()
            && pattern[pattern_index] == text[text_index]
        {
            (pattern_index, text_index) = (pattern_index + 1, text_index + 1);
        } else {
            // Backtrack: extend the most recent `*` by one byte, if it may match that byte.
            let Some((star, end)) = last_star.filter(|(_, end)| *end < text.len()) else {
                return false;
            };
            let is_in_query = query.is_some_and(|query| star > query);
            if !is_in_query && [b'/', b'?'].contains(&text[end]) {
                return false;
            }
            last_star = Some((star, end + 1));
            (pattern_index, text_index) = (star + 1, end + 1);
        }
    }
    true
}

/// The host and path of a URL.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct HostAndPath {
    pub host: String,
    /// The path, including the query.
    pub path: String,
}

/// Extracts the host and path of a URL. Fails with a reason if the URL is not of a form that may be fetched.
pub(super) fn parse_url(url: &str) -> Result<HostAndPath, &'static str> {
    if url.len() > MAX_URL_BYTES {
        return Err("the URL is longer than 2048 bytes");
    }
    let uri: Uri = url.parse().map_err(|_| "the URL is invalid")?;
    if uri.scheme_str() != Some("https") {
        return Err("the URL is not https");
    }
    let authority = uri.authority().ok_or("the URL has no host")?;
    if authority.as_str().contains('@') {
        return Err("the URL contains a user name");
    }
    if uri.port_u16().is_some_and(|port| port != 443) || authority.as_str().ends_with(':') {
        return Err("the URL has a port other than 443");
    }
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    Ok(HostAndPath {
        host: authority.host().to_owned(),
        path: path.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_matches_exactly_one_label() {
        let sns = HostPattern::new("sns.*.amazonaws.com").unwrap();
        assert!(sns.matches("sns.us-east-1.amazonaws.com"));
        assert!(sns.matches("SNS.eu-west-1.AmazonAWS.com"));
        for host in [
            "sns.amazonaws.com",
            "sns.a.b.amazonaws.com",
            "sns.us-east-1.amazonaws.com.evil.example",
            "sns..amazonaws.com",
            "sns.us-east-1.amazonaws.com.",
            "evil.example",
            "",
        ] {
            assert!(!sns.matches(host), "{host}");
        }
    }

    #[test]
    fn an_invalid_host_pattern_is_rejected() {
        for text in [
            "",
            "*",
            "localhost",
            "*.com",
            "127.0.0.1",
            "a..example",
            "a.*",
            "[::1]",
            "a b.example",
        ] {
            assert!(HostPattern::new(text).is_none(), "{text}");
        }
    }

    #[test]
    fn a_pattern_covers_those_that_are_narrower() {
        let covers = |a: &str, b: &str| {
            HostPattern::new(a)
                .unwrap()
                .covers(&HostPattern::new(b).unwrap())
        };
        assert!(covers("sns.*.amazonaws.com", "sns.eu-west-1.amazonaws.com"));
        assert!(covers("sns.*.amazonaws.com", "sns.*.amazonaws.com"));
        assert!(!covers(
            "sns.eu-west-1.amazonaws.com",
            "sns.*.amazonaws.com"
        ));
        assert!(!covers("api.paypal.com", "paypal.com"));
    }

    #[test]
    fn only_plain_https_urls_are_fetched() {
        let location = |url: &str| parse_url(url).map(|location| (location.host, location.path));
        let expected_location = |path: &str| Ok(("a.example".to_owned(), path.to_owned()));
        assert_eq!(
            location("https://a.example/x.pem?y=1"),
            expected_location("/x.pem?y=1")
        );
        assert_eq!(location("https://a.example:443/"), expected_location("/"));
        let long_url = format!("https://a.example/{}", "x".repeat(MAX_URL_BYTES));
        assert!(parse_url(&long_url).is_err());
        for url in [
            "http://a.example/",
            "https://a.example:8443/",
            "https://good.example@evil.example/",
            "https://good.example:443@evil.example/",
            "//a.example/",
            "/x",
            "",
            "https:///x",
        ] {
            assert!(parse_url(url).is_err(), "{url}");
        }
    }

    #[test]
    fn a_path_pattern_restricts_urls_and_its_wildcard_stops_at_a_slash() {
        let matches = |pattern: &str, url: &str| {
            let pattern = HostPattern::new(pattern).unwrap();
            pattern.matches_location(&parse_url(url).unwrap())
        };
        let pem = "sns.*.amazonaws.com/SimpleNotificationService-*.pem";
        let confirm = "sns.*.amazonaws.com/?Action=ConfirmSubscription&*";
        for (pattern, path, expected) in [
            (pem, "/SimpleNotificationService-7ff5.pem", true),
            (pem, "/SimpleNotificationService-a.pem.pem", true),
            (pem, "/SimpleNotificationService-7ff5.pem?x=1", false),
            (pem, "/SimpleNotificationService-?x=.pem", false),
            (pem, "/SimpleNotificationService-a/b.pem", false),
            (pem, "/x/SimpleNotificationService-a.pem", false),
            (pem, "/SimpleNotificationService-7ff5.txt", false),
            (pem, "/", false),
            (pem, "", false),
            (confirm, "/?Action=ConfirmSubscription&Token=a/b?c", true),
            (
                confirm,
                "/?Action=DeleteTopic&Action=ConfirmSubscription&a",
                false,
            ),
            (confirm, "/?Action=ConfirmSubscription", false),
            ("sns.*.amazonaws.com", "/anything?at=all", true),
            ("sns.*.amazonaws.com/", "", true),
            ("sns.*.amazonaws.com/", "/x", false),
        ] {
            let url = format!("https://sns.eu-west-1.amazonaws.com{path}");
            assert_eq!(matches(pattern, &url), expected, "{pattern} {path}");
        }
        assert!(!matches(
            pem,
            "https://evil.example/SimpleNotificationService-a.pem"
        ));
        for text in ["a.example/x y", "a.example/#x", "a.example/\u{e9}"] {
            assert!(HostPattern::new(text).is_none(), "{text}");
        }
    }

    #[test]
    fn a_path_pattern_covers_matching_paths_and_hosts_without_a_path() {
        let covers = |a: &str, b: &str| {
            HostPattern::new(a)
                .unwrap()
                .covers(&HostPattern::new(b).unwrap())
        };
        assert!(covers("a.example/certs/*", "a.example"));
        assert!(covers("a.example", "a.example/certs/*"));
        assert!(covers("a.example/certs/*", "a.example/certs/CERT-*"));
        assert!(!covers("a.example/certs/CERT-*", "a.example/certs/*"));
        assert!(!covers("a.example/certs/*", "a.example/other"));
        assert!(!covers("a.example/certs/*", "b.example/certs/*"));
    }
}
