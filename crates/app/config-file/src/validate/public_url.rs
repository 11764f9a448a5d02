//! Detects a `public_url` that cannot be the URL that the provider calls.
//!
//! No finding is an error, because the plugin receives the text unchanged. No message quotes the URL, which may contain
//! a password.

use hookgate_plugin_host::delivery::url::Url;

use crate::problem::{KeyPath, Problem};

/// Checks the `public_url` of the source that is served at `route`, and returns the first problem.
pub(super) fn check(text: &str, route: &str, path: KeyPath) -> Option<Problem> {
    let url = Url::parse(text);
    if let Some(message) = invalid_url_reason(text, &url) {
        let hint = "write the URL exactly as it is registered with the provider";
        return Some(Problem::mistake(path, message).hint(hint));
    }
    if names_another_route(url.path, route) {
        let message =
            format!("the URL's path belongs to another source: this source is served at {route}");
        let hint = "write this source's own URL, unless a proxy changes the path";
        return Some(Problem::warning(path, message).hint(hint));
    }
    let message = "providers do not send the part after `#`, so signatures are verified without it";
    text.contains('#').then(|| Problem::note(path, message))
}

fn invalid_url_reason(text: &str, url: &Url<'_>) -> Option<&'static str> {
    let sent_url = url.text();
    let port = url
        .host
        .rsplit_once(':')
        .filter(|_| !url.host.ends_with(']'));
    Some(
        if text.contains(|c: char| c.is_whitespace() || c.is_control()) {
            "the URL contains white space, which a request URL cannot contain"
        } else if has_placeholder(url) {
            "the URL contains a placeholder that was not replaced"
        } else if !["https://", "http://"].contains(&url.scheme) {
            "the URL does not start with https:// or http://, but providers sign the full URL"
        } else if url.host.is_empty() || url.host.starts_with(':') {
            "the URL has no host"
        } else if port.is_some_and(|(_, port)| port.parse::<u16>().is_err()) {
            "the URL's port is not a number from 0 to 65535"
        } else if !sent_url.is_ascii() || sent_url.contains(['"', '\\']) {
            "the URL contains a quote, a backslash or a non-ASCII character, which most providers escape before \
             signing"
        } else {
            return None;
        },
    )
}

/// Returns whether the URL contains an unexpanded template placeholder. Plain brackets are allowed in the query.
fn has_placeholder(url: &Url<'_>) -> bool {
    let text = url.text();
    url.host.contains(['$', '{', '<'])
        || url.path.contains(['{', '<'])
        || ["${", "$(", "{{"].iter().any(|open| text.contains(open))
}

fn names_another_route(path: &str, route: &str) -> bool {
    let suffix = path.find(route).map(|at| &path[at + route.len()..]);
    let is_own_route = suffix.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    let names = path.split_once("/in/").map_or("", |(_, names)| names);
    !is_own_route && names.trim_end_matches('/').contains('/')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::problem::Severity;

    fn problem_for(url: &str) -> Option<Problem> {
        check(url, "/in/acme/s", KeyPath::default())
    }

    #[test]
    fn an_impossible_public_url_is_reported_without_being_echoed() {
        for (url, expected) in [
            ("", "https://"),
            ("hooks.example/in/acme/s", "https://"),
            ("HTTPS://hooks.example/", "https://"),
            ("\"https://hooks.example/\"", "https://"),
            (" https://hooks.example/", "white space"),
            ("https://hooks.example/\r", "white space"),
            ("https://hooks.example/\u{a0}", "white space"),
            ("https://${HOST}/hooks", "placeholder"),
            ("https://$HOST/hooks", "placeholder"),
            ("https://hooks.example/?key=${KEY}", "placeholder"),
            ("https://hooks.example/<tenant>", "placeholder"),
            ("https:///hooks", "no host"),
            ("https://hooks.example:99999/", "port"),
            ("https://https://hooks.example/", "port"),
            ("https://hooks.example/\u{200b}", "non-ASCII"),
            ("https://hooks.example/in/acme/other", "/in/acme/s"),
            ("https://hooks.example/prod/in/acme/s2/", "/in/acme/s"),
        ] {
            let problem = problem_for(url).unwrap_or_else(|| panic!("{url:?} passes"));
            assert_eq!(problem.severity, Severity::Warning, "{url:?}");
            assert!(problem.what.contains(expected), "{url:?}: {problem}");
            assert!(!problem.what.contains("hooks"), "{problem}");
        }
    }

    #[test]
    fn valid_public_urls_are_accepted() {
        for url in [
            "https://hooks.example",
            "https://hooks.example/in/acme/s/?a=1",
            "https://hooks.example/prod/in/acme/s/more",
            "https://hooks.example/in/square/",
            "https://hooks.example/?a=1&b=<2>",
            "http://user:pa55%40word@hooks.example:8080/$default/square",
            "https://[2001:db8::1]/hooks",
            "https://[2001:db8::1]:8443/hooks",
        ] {
            assert_eq!(problem_for(url), None, "{url}");
        }
        let fragment_problem = problem_for("https://hooks.example/in/acme/s#rc=3&rp=all").unwrap();
        assert_eq!(fragment_problem.severity, Severity::Note);
    }
}
