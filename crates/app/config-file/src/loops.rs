//! Warns of destinations whose URL is that of one of the gateway's own sources.

use std::collections::HashSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use hookgate_config::problem::{KeyPath, Problem};
use http::Uri;

use crate::settings::{Settings, SourceSettings};

fn without_query(url: &str) -> &str {
    url.split('?').next().unwrap_or(url).trim_end_matches('/')
}

/// Returns whether a URL names a source at the listener with this address.
fn targets_own_listener(url: &Uri, listener: SocketAddr) -> bool {
    let default_port = if url.scheme_str() == Some("https") {
        443
    } else {
        80
    };
    let address: Option<IpAddr> = match url.host().unwrap_or_default() {
        "localhost" => Some(Ipv4Addr::LOCALHOST.into()),
        host => host.trim_matches(['[', ']']).parse().ok(),
    };
    url.path().starts_with("/in/")
        && url.port_u16().unwrap_or(default_port) == listener.port()
        && address.is_some_and(|address| {
            address == listener.ip() || (address.is_loopback() && listener.ip().is_unspecified())
        })
}

/// Checks destinations, each given by its table and its URL. The result does not reveal whether another tenant's source exists.
pub(super) fn loop_warnings<'a>(
    settings: &Settings,
    sources: &[SourceSettings],
    destinations: impl Iterator<Item = (KeyPath, &'a str)>,
) -> Vec<Problem> {
    let ingress_url = settings
        .api
        .as_ref()
        .and_then(|api| api.ingress_url.as_deref());
    let public_urls = sources
        .iter()
        .filter_map(|source| source.public_url.as_deref());
    let public_urls: HashSet<_> = public_urls.map(without_query).collect();
    let is_own_source = |url: &str| {
        let path = ingress_url.and_then(|ingress_url| url.strip_prefix(ingress_url));
        path.is_some_and(|path| path.starts_with("/in/"))
            || public_urls.contains(without_query(url))
            || url
                .parse()
                .is_ok_and(|url| targets_own_listener(&url, settings.listen))
    };
    let warning = |(at, _): (KeyPath, _)| {
        Problem::warning(at.then("url"), "this URL points at a source of this gateway, so events can loop")
            .hint("make sure that no route sends that source's events back here; events that loop are parked")
    };
    destinations
        .filter(|(_, url)| is_own_source(url))
        .map(warning)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_a_loop_only_if_it_names_a_source_at_the_listeners_address() {
        for (url, listener, is_own) in [
            ("http://127.0.0.1:8080/in/a/b", "127.0.0.1:8080", true),
            ("https://localhost/in/a/b", "0.0.0.0:443", true),
            ("http://[::1]/in/a/b?token=t", "[::]:80", true),
            ("http://127.0.0.1:8081/in/a/b", "127.0.0.1:8080", false),
            ("http://127.0.0.1:8080/hooks", "127.0.0.1:8080", false),
            ("http://example.com/in/a/b", "0.0.0.0:80", false),
        ] {
            assert_eq!(
                targets_own_listener(&url.parse().unwrap(), listener.parse().unwrap()),
                is_own,
                "{url}"
            );
        }
    }
}
