//! Reads `X-Forwarded-For` and `Forwarded` (RFC 7239).
//!
//! Each proxy appends its peer, and everything to the left of that entry may be forged. The headers are therefore parsed from
//! the right, and only up to the first address that is not a trusted proxy.

use std::net::IpAddr;

use http::{HeaderMap, HeaderName};
use serde::Deserialize;

use super::{Sender, TrustedProxies};

/// A header in which proxies name the sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum ForwardedHeader {
    /// `X-Forwarded-For`.
    XForwardedFor,
    /// `Forwarded`.
    Forwarded,
}

impl TryFrom<String> for ForwardedHeader {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        let matching_header = [Self::XForwardedFor, Self::Forwarded]
            .into_iter()
            .find(|header| header.name() == name.trim());
        matching_header.ok_or("the value must be \"x-forwarded-for\" or \"forwarded\"")
    }
}

impl ForwardedHeader {
    fn name(self) -> HeaderName {
        match self {
            Self::XForwardedFor => const { HeaderName::from_static("x-forwarded-for") },
            Self::Forwarded => http::header::FORWARDED,
        }
    }

    /// Returns the address in one entry of the list.
    fn address(self, entry: &[u8]) -> Option<IpAddr> {
        match self {
            Self::XForwardedFor => parse_node(entry),
            // An escaped quote makes it impossible to split the entry from the right.
            Self::Forwarded if entry.contains(&b'\\') => None,
            Self::Forwarded => {
                let pairs = split_from_right(entry, b';')
                    .filter_map(|pair| pair.split_at_checked("for=".len()));
                let mut values = pairs.filter(|(name, _)| name.eq_ignore_ascii_case(b"for="));
                parse_node(values.next()?.1).filter(|_| values.next().is_none())
            }
        }
    }
}

/// Splits at each separator outside quotes. Empty parts are skipped.
fn split_from_right(text: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    let mut is_quoted = false;
    let parts = text.rsplit(move |byte| {
        is_quoted ^= *byte == b'"';
        *byte == separator && !is_quoted
    });
    parts
        .map(<[u8]>::trim_ascii)
        .filter(|part| !part.is_empty())
}

/// Parses an address, which may have quotes, brackets and a port.
fn parse_node(text: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(text).ok()?.trim_matches('"');
    let host = match (text.strip_prefix('['), text.split_once(':')) {
        (Some(bracketed), _) => bracketed.split_once(']')?.0,
        (None, Some((host, port))) if !port.contains(':') => host,
        _ => text,
    };
    Some(host.parse::<IpAddr>().ok()?.to_canonical())
}

impl TrustedProxies {
    /// Returns the sender of a request that came from the trusted proxy `peer`.
    pub fn sender(&self, peer: IpAddr, headers: &HeaderMap) -> Sender {
        let read_header = |header| {
            self.header
                .is_none_or(|only| only == header)
                .then(|| self.read(header, peer, headers))?
        };
        match (
            read_header(ForwardedHeader::XForwardedFor),
            read_header(ForwardedHeader::Forwarded),
        ) {
            // Most proxies write one of the headers, and pass on whatever the sender put in the other.
            (Some(one), Some(other)) if one != other => Sender::Behind(peer),
            (one, other) => one.or(other).unwrap_or(Sender::Known(peer)),
        }
    }

    fn read(&self, header: ForwardedHeader, peer: IpAddr, headers: &HeaderMap) -> Option<Sender> {
        let mut last_proxy = None;
        for entry in headers
            .get_all(header.name())
            .iter()
            .rev()
            .flat_map(|line| split_from_right(line.as_bytes(), b','))
        {
            match header.address(entry) {
                Some(address) if self.ranges.contains(address) => last_proxy = Some(address),
                Some(address) => return Some(Sender::Known(address)),
                None => return Some(Sender::Behind(last_proxy.unwrap_or(peer))),
            }
        }
        last_proxy.map(Sender::Known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `lines` has the headers, separated by `|`. One with `=` is `Forwarded`.
    fn sender(header: Option<ForwardedHeader>, lines: &str) -> String {
        let proxies = TrustedProxies {
            ranges: "10.0.0.0/8".parse().into_iter().collect(),
            header,
            proxy_protocol: false,
        };
        let headers = lines.split('|').map(|line| {
            let name = if line.contains('=') {
                "forwarded"
            } else {
                "x-forwarded-for"
            };
            (
                HeaderName::from_static(name),
                line.as_bytes().try_into().unwrap(),
            )
        });
        format!(
            "{:?}",
            proxies.sender([10, 0, 0, 1].into(), &headers.collect())
        )
    }

    #[test]
    fn the_sender_is_the_rightmost_untrusted_address() {
        for lines in [
            "192.0.2.66, 192.0.2.1",
            "192.0.2.66|192.0.2.1:4711|10.0.0.2,,",
            "é\", ::ffff:192.0.2.1",
            "[::FFFF:c000:201]:80",
            "for=192.0.2.66, proto=https;For=\"192.0.2.1:_port\";by=10.0.0.1, for=10.0.0.2",
            "for=192.0.2.66;x=\"\\, for=192.0.2.1",
            "for=192.0.2.1;host=\"a,for=192.0.2.66;for=192.0.2.66\"",
            "192.0.2.1|for=192.0.2.1",
        ] {
            assert_eq!(sender(None, lines), "Known(192.0.2.1)", "{lines}");
        }
        assert_eq!(sender(None, "for=\"[2001:db8::1]\""), "Known(2001:db8::1)");
        assert_eq!(sender(None, "10.0.0.3, 10.0.0.2"), "Known(10.0.0.3)");
        assert_eq!(sender(None, ""), "Known(10.0.0.1)");
    }

    #[test]
    fn an_invalid_or_ambiguous_entry_leaves_the_sender_unknown() {
        for lines in [
            "192.0.2.66, unknown",
            "for=192.0.2.66, proto=https",
            "for=192.0.2.1;for=192.0.2.66",
            "for=192.0.2.1;host=\"a,for=192.0.2.66;x=\\\"\"",
            "192.0.2.1|for=192.0.2.66",
        ] {
            assert_eq!(sender(None, lines), "Behind(10.0.0.1)", "{lines}");
        }
    }

    #[test]
    fn only_the_configured_header_counts() {
        for (name, expected) in [
            ("X-Forwarded-For", "Known(192.0.2.1)"),
            ("forwarded", "Known(192.0.2.2)"),
        ] {
            assert_eq!(
                sender(name.to_owned().try_into().ok(), "192.0.2.1|for=192.0.2.2"),
                expected
            );
        }
    }
}
