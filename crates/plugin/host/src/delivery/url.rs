//! Reconstructs the URL that a provider called, and redacts it for logging.
//!
//! Providers sign the URL as text. This module therefore never normalizes a URL, and preserves every byte of a source's
//! `public_url`.

use std::borrow::Cow;

use percent_encoding::percent_decode;

use super::Delivery;

/// Maximum length of a URL in a log line, in bytes.
const MAX_LOGGED_URL_BYTES: usize = 256;

/// The unmodified parts of a URL, or of a path and query. The fragment is dropped, because clients never send it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Url<'a> {
    /// The scheme with its separator, such as `https://`. Empty if the URL has no scheme.
    pub scheme: &'a str,
    /// The user name and password, including the `@`. Usually empty.
    pub user: &'a str,
    /// The host, including the port if there is one.
    pub host: &'a str,
    /// The path, including the leading `/`.
    pub path: &'a str,
    /// The query, without its `?`.
    pub query: Option<&'a str>,
}

impl<'a> Url<'a> {
    /// Splits `text` into URL parts. Accepts any string.
    pub fn parse(text: &'a str) -> Self {
        let text = text.split_once('#').map_or(text, |(sent, _)| sent);
        let (text, query) = match text.split_once('?') {
            Some((before, query)) => (before, Some(query)),
            None => (text, None),
        };
        let scheme = text.find("://").filter(|_| !text.starts_with('/'));
        let (scheme, text) = text.split_at(scheme.map_or(0, |at| at + "://".len()));
        let (authority, path) = text.split_at(text.find('/').unwrap_or(text.len()));
        let (user, host) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
        Self {
            scheme,
            user,
            host,
            path,
            query,
        }
    }

    /// Joins the parts into a string.
    pub fn text(&self) -> String {
        let (mark, query) = self.query.map_or(("", ""), |query| ("?", query));
        [self.scheme, self.user, self.host, self.path, mark, query].concat()
    }

    /// Formats the URL for logging. The result is truncated, and the user name, password and query are replaced with
    /// `…` because they may contain secrets.
    pub fn redacted(&self) -> String {
        let mut redacted_url = Url {
            user: if self.user.is_empty() { "" } else { "…@" },
            query: self.query.map(|_| "…"),
            ..*self
        }
        .text();
        if redacted_url.len() > MAX_LOGGED_URL_BYTES {
            redacted_url.truncate(redacted_url.floor_char_boundary(MAX_LOGGED_URL_BYTES));
            redacted_url.push('…');
        }
        redacted_url
    }
}

impl Delivery {
    /// Returns the URL that the provider called: `public_url`, extended by this delivery's additional path segments and
    /// query parameters.
    pub fn external_url(&self, public_url: &str) -> String {
        let configured = Url::parse(public_url);
        let path = [self.without_repeated_suffix(configured.path), &self.rest].concat();
        let query = match (configured.query, self.query()) {
            (Some(configured), Some(received)) => Some(reconstruct_query(configured, received)),
            (configured, received) => received.or(configured).map(Cow::from),
        };
        let query = query.as_deref();
        Url {
            path: &path,
            query,
            ..configured
        }
        .text()
    }

    /// Returns the delivery as it would have been before a proxy merged two slashes. A double slash arises when the
    /// provider appends a path to a `public_url` that ends in `/`. Returns `None` if that cannot have happened.
    pub fn before_merged_slashes(&self, public_url: &str) -> Option<Self> {
        (self.rest.len() > 1 && public_url.ends_with('/')).then(|| Self {
            rest: format!("/{}", self.rest),
            ..self.clone()
        })
    }

    /// Formats the called URL for logging. Returns only the scheme if it is unclear where a password in the URL ends.
    pub fn redacted_url(&self, public_url: &str) -> String {
        let Url {
            scheme, user, host, ..
        } = Url::parse(public_url);
        let (authority, remainder) = public_url[scheme.len()..].split_at(user.len() + host.len());
        // The password may contain an unescaped `/`, `?` or `#`.
        if authority.contains(':') && remainder.contains('@') {
            return format!("{scheme}…");
        }
        Url::parse(&self.external_url(public_url)).redacted()
    }

    /// Returns `configured`, the path of the public URL, without any suffix that `self.rest` repeats.
    fn without_repeated_suffix<'a>(&self, configured: &'a str) -> &'a str {
        if let Some(before) = configured.strip_suffix(&*self.rest) {
            return before;
        }
        let path = Url::parse(&self.target).path;
        let route = path.strip_suffix(&*self.rest).unwrap_or(path);
        let configured = configured.strip_suffix('/').unwrap_or(configured);
        let route_split = configured
            .rfind(route)
            .map(|at| configured.split_at(at + route.len()));
        let is_repeated = |suffix: &str| {
            let remainder = self.rest.strip_prefix(suffix);
            remainder.is_some_and(|remainder| remainder.starts_with('/'))
        };
        route_split
            .filter(|(_, suffix)| is_repeated(suffix))
            .map_or(configured, |(before, _)| before)
    }
}

/// Reconstructs the query that the provider sent from the query of the public URL (`configured`) and the received query
/// (`received`).
fn reconstruct_query<'a>(configured: &'a str, received: &'a str) -> Cow<'a, str> {
    let suffix = received.strip_prefix(configured);
    if suffix.is_some_and(|suffix| suffix.is_empty() || suffix.starts_with('&'))
        || configured.is_empty()
    {
        return received.into();
    }
    match count_extra_parameters(configured, received) {
        // A proxy removed the public URL's parameters, but the provider signed them.
        None => format!("{configured}&{received}").into(),
        // The public URL's parameters were reordered or escaped differently in transit.
        Some(0) => configured.into(),
        // The provider inserted additional parameters among those of the public URL.
        Some(_) => received.into(),
    }
}

/// Returns the public URL's query (`configured`) if the received query (`received`) differs from it only in order or escaping,
/// and `received` otherwise. All such variants pass verification, so they must count as the same content.
pub fn in_configured_order<'a>(configured: Option<&'a str>, received: &'a str) -> &'a str {
    configured
        .filter(|configured| count_extra_parameters(configured, received) == Some(0))
        .unwrap_or(received)
}

/// Counts the parameters of `received` that are not in `configured`. Returns `None` if a parameter of `configured` is missing from
/// `received`.
fn count_extra_parameters(configured: &str, received: &str) -> Option<usize> {
    let mut extra_parameters: Vec<_> = received
        .split('&')
        .map(|it| decode_pair(it.as_bytes()))
        .collect();
    for parameter in configured.split('&').map(|it| decode_pair(it.as_bytes())) {
        let position = extra_parameters
            .iter()
            .position(|other| *other == parameter)?;
        extra_parameters.swap_remove(position);
    }
    Some(extra_parameters.len())
}

/// Decodes the name and value of one query or form parameter.
pub fn decode_pair(text: &[u8]) -> (Cow<'_, [u8]>, Cow<'_, [u8]>) {
    let mut name_and_value = text.splitn(2, |byte| *byte == b'=').map(|half| {
        if !half.contains(&b'+') {
            return percent_decode(half).into();
        }
        let plus_to_space = |byte: &u8| if *byte == b'+' { b' ' } else { *byte };
        let with_spaces: Vec<_> = half.iter().map(plus_to_space).collect();
        percent_decode(&with_spaces).collect::<Cow<'_, [u8]>>()
    });
    (
        name_and_value.next().unwrap_or_default(),
        name_and_value.next().unwrap_or_default(),
    )
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use http::{HeaderMap, Method};

    use super::*;

    fn delivery(rest: &str, query: &str) -> Delivery {
        Delivery {
            id: uuid::Uuid::nil(),
            received_at: 0,
            method: Method::POST,
            target: format!("/in/t/s{rest}{query}"),
            rest: rest.into(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
        }
    }

    fn called_url(configured: &str, rest: &str, query: &str) -> String {
        delivery(rest, query).external_url(configured)
    }

    #[test]
    fn the_called_path_is_the_configured_path_plus_the_received_suffix() {
        for (configured, rest, expected) in [
            ("https://h/p", "", "https://h/p"),
            ("https://h/p", "/a//b", "https://h/p/a//b"),
            ("https://h/p/", "/", "https://h/p/"),
            ("https://h/p/", "/a", "https://h/p/a"),
            // A proxy removed the trailing slash.
            ("https://h/p/", "", "https://h/p/"),
            ("https://h/in/t/s/a", "/a", "https://h/in/t/s/a"),
            ("https://h/in/t/s/a", "/a/b", "https://h/in/t/s/a/b"),
            ("https://h/x/in/t/s/a/", "/a/b", "https://h/x/in/t/s/a/b"),
            ("https://h/in/t/s/a", "/ab", "https://h/in/t/s/a/ab"),
            // A proxy replaced the public URL's path with the source's route.
            ("https://h/a", "/a/b", "https://h/a/a/b"),
            ("https://h", "/h", "https://h/h"),
            ("https://u:p%40@h:8443/p", "", "https://u:p%40@h:8443/p"),
            ("https://h/p#rc=3&rp=all", "", "https://h/p"),
        ] {
            assert_eq!(
                called_url(configured, rest, ""),
                expected,
                "{configured} {rest}"
            );
        }
    }

    #[test]
    fn the_called_query_contains_the_configured_query_once() {
        for (configured, received, expected) in [
            ("", "?c=%2f", "?c=%2f"),
            ("#rc=3", "?step=2", "?step=2"),
            ("?", "?a=1", "?a=1"),
            ("?a=1", "", "?a=1"),
            ("?a=1", "?a=1", "?a=1"),
            ("?a=1", "?a=1&b=2", "?a=1&b=2"),
            ("?a=1", "?b=2&a=1", "?b=2&a=1"),
            ("?a=1", "?a=12", "?a=1&a=12"),
            ("?b=2&a=%2f", "?a=%2f&b=2", "?b=2&a=%2f"),
            ("?to=sip:a@b", "?to=sip%3Aa%40b", "?to=sip:a@b"),
            ("?a=%27%20", "?a='+", "?a=%27%20"),
            ("?to=a@b", "?to=a%40b&c=1", "?to=a%40b&c=1"),
            // A parameter that a consumer would decode to a different value does not match the public URL's parameter.
            ("?a=1%2B2", "?a=1+2", "?a=1%2B2&a=1+2"),
            ("?a=1", "?a%3D1", "?a=1&a%3D1"),
            ("?a=1&a=1", "?a=1", "?a=1&a=1&a=1"),
        ] {
            let url = called_url(&format!("https://h/p{configured}"), "", received);
            assert_eq!(
                url,
                format!("https://h/p{expected}"),
                "{configured} {received}"
            );
        }
    }

    #[test]
    fn a_password_that_is_not_escaped_is_not_shown() {
        let redact = |configured: &str| delivery("", "").redacted_url(configured);
        for password in ["pa/ss", "pa?ss", "pa#ss", "12/ss", "p@a/ss"] {
            assert_eq!(redact(&format!("https://u:{password}@h/p")), "https://…");
        }
        assert_eq!(redact("https://u:p@h:1/p?k=v"), "https://…@h:1/p?…");
        assert_eq!(redact("https://h/a@b"), "https://h/a@b");
    }

    #[test]
    fn a_displayed_url_omits_possible_secrets() {
        let redact = |url: &str| Url::parse(url).redacted();
        assert_eq!(redact("https://h:1/p/"), "https://h:1/p/");
        assert_eq!(redact("https://u:p@w@h/a@b?k=v#f"), "https://…@h/a@b?…");
        assert_eq!(redact("u:p@h/p"), "…@h/p");
        assert_eq!(redact("/in/t/s/http://a?k"), "/in/t/s/http://a?…");
        let long_url = redact(&format!("/{}", "é".repeat(10_000)));
        assert!(
            long_url.len() <= MAX_LOGGED_URL_BYTES + 3 && long_url.ends_with("é…"),
            "{long_url}"
        );
    }
}
