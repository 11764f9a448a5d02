//! Hosts as manifests and operators name them, and the host of a URL.

use std::fmt;

use http::Uri;

/// The longest URL that is asked, in bytes: a sender may name at will, and what it names is kept for a while.
const MAX_URL: usize = 2048;

/// A host's name, in which a label may be `*`: any one label. A path may follow, with a query: a `*` in it is any
/// text without `/` and `?`, and in the query any text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPattern {
    labels: Vec<String>,
    /// From its `/` on. Without it, any path.
    path: Option<String>,
}

impl fmt::Display for HostPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.labels.join("."))?;
        f.write_str(self.path.as_deref().unwrap_or_default())
    }
}

impl HostPattern {
    /// Reads a pattern; `None` where it is no name of a host: an address is not one, nor is a single label or one
    /// whose last two labels are not both given.
    pub fn new(text: &str) -> Option<Self> {
        let (host, path) = text.split_at(text.find('/').unwrap_or(text.len()));
        let labels: Vec<_> = host.split('.').map(str::to_ascii_lowercase).collect();
        let is_label = |label: &String| {
            let is_plain = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
            label == "*" || (!label.is_empty() && label.bytes().all(is_plain))
        };
        let [.., second, top] = labels.as_slice() else {
            return None;
        };
        let is_name = top.bytes().any(|b| b.is_ascii_alphabetic());
        let is_whole = labels.iter().all(is_label) && second != "*" && top != "*";
        let is_path = path.bytes().all(|b| b.is_ascii_graphic() && b != b'#');
        let path = Some(path.to_owned()).filter(|path| !path.is_empty());
        (is_name && is_whole && is_path).then_some(Self { labels, path })
    }

    /// Returns whether the host is one of these, whatever the path.
    pub fn matches(&self, host: &str) -> bool {
        let mut labels = host.split('.');
        let fit = self.labels.iter().all(|pattern| {
            labels.next().is_some_and(|label| {
                !label.is_empty() && (pattern == "*" || pattern.eq_ignore_ascii_case(label))
            })
        });
        fit && labels.next().is_none()
    }

    /// Returns whether a URL of this host, path and query is one of these.
    pub(super) fn is_of(&self, place: &HostAndPath) -> bool {
        let path = self.path.as_ref();
        self.matches(&place.host) && path.is_none_or(|path| fits(path, &place.path))
    }

    /// Returns whether the other names nothing that this one does not. What the other leaves open counts as given by this
    /// one: a host that is approved of without a path is approved of with the manifest's paths alone.
    pub fn covers(&self, other: &Self) -> bool {
        let mut pairs = self.labels.iter().zip(&other.labels);
        let hosts =
            self.labels.len() == other.labels.len() && pairs.all(|(a, b)| a == "*" || a == b);
        match (&self.path, &other.path) {
            (Some(path), Some(other)) => hosts && fits(path, other),
            _ => hosts,
        }
    }
}

/// Returns whether a path with its query fits a pattern. Tries the shortest text for each `*` first, and only the last one
/// again: linear in practice, and never worse than the product of both lengths.
fn fits(pattern: &str, text: &str) -> bool {
    let (pattern, text) = (pattern.as_bytes(), text.as_bytes());
    let query = pattern.iter().position(|b| *b == b'?');
    let (mut p, mut t) = (0, 0);
    let mut last: Option<(usize, usize)> = None;
    while t < text.len() || p < pattern.len() {
        if p < pattern.len() && pattern[p] == b'*' {
            last = Some((p, t));
            p += 1;
        } else if p < pattern.len() && t < text.len() && pattern[p] == text[t] {
            (p, t) = (p + 1, t + 1);
        } else {
            // The last `*` takes one byte more, where it may.
            let Some((star, end)) = last.filter(|(_, end)| *end < text.len()) else {
                return false;
            };
            let is_in_query = query.is_some_and(|query| star > query);
            if !is_in_query && [b'/', b'?'].contains(&text[end]) {
                return false;
            }
            last = Some((star, end + 1));
            (p, t) = (star + 1, end + 1);
        }
    }
    true
}

/// Where a URL leads.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct HostAndPath {
    pub host: String,
    /// With its query.
    pub path: String,
}

/// Returns where a URL leads that may be asked; the error says why it may not.
pub(super) fn of_url(url: &str) -> Result<HostAndPath, &'static str> {
    if url.len() > MAX_URL {
        return Err("its URL is longer than 2048 bytes");
    }
    let uri: Uri = url.parse().map_err(|_| "its URL is none")?;
    if uri.scheme_str() != Some("https") {
        return Err("its URL is not https");
    }
    let authority = uri.authority().ok_or("its URL has no host")?;
    if authority.as_str().contains('@') {
        return Err("its URL names a user");
    }
    if uri.port_u16().is_some_and(|port| port != 443) || authority.as_str().ends_with(':') {
        return Err("its URL names a port other than 443");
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
    fn a_star_is_one_label_and_no_more() {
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
    fn what_is_no_host_is_no_pattern() {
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
    fn only_plain_https_urls_are_asked() {
        let place = |url: &str| of_url(url).map(|place| (place.host, place.path));
        let at = |path: &str| Ok(("a.example".to_owned(), path.to_owned()));
        assert_eq!(place("https://a.example/x.pem?y=1"), at("/x.pem?y=1"));
        assert_eq!(place("https://a.example:443/"), at("/"));
        let long = format!("https://a.example/{}", "x".repeat(MAX_URL));
        assert!(of_url(&long).is_err());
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
            assert!(of_url(url).is_err(), "{url}");
        }
    }

    #[test]
    fn a_path_holds_urls_to_it_and_its_star_crosses_no_slash() {
        let is_of = |pattern: &str, url: &str| {
            let pattern = HostPattern::new(pattern).unwrap();
            pattern.is_of(&of_url(url).unwrap())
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
            assert_eq!(is_of(pattern, &url), expected, "{pattern} {path}");
        }
        assert!(!is_of(
            pem,
            "https://evil.example/SimpleNotificationService-a.pem"
        ));
        for text in ["a.example/x y", "a.example/#x", "a.example/\u{e9}"] {
            assert!(HostPattern::new(text).is_none(), "{text}");
        }
    }

    #[test]
    fn a_path_covers_what_it_fits_and_hosts_without_any() {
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
