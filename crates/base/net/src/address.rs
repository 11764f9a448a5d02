//! The private-address filter. It keeps a host name that someone else controls from directing a request into the local
//! network (server-side request forgery).

use std::collections::HashMap;
use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use hyper_util::client::legacy::connect::dns::Name;
use tower_service::Service;

/// Returns whether an address belongs to the public internet.
pub fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => is_public_v6(address),
    }
}

/// Returns the address at which this machine can connect to a listener. An unspecified address, such as `0.0.0.0`,
/// becomes the loopback address.
pub fn connectable(listener: SocketAddr) -> SocketAddr {
    let address = match listener {
        SocketAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        SocketAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    };
    if listener.ip().is_unspecified() {
        SocketAddr::new(address, listener.port())
    } else {
        listener
    }
}

/// Returns the address if the host of a URL is an IP address.
pub fn ip_literal(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

/// Returns whether a host name or IP address refers to this machine, without a DNS lookup (RFC 6761).
pub fn is_local_host(host: &str) -> bool {
    let host = host.trim_matches(['[', ']', '.']);
    match host.parse::<IpAddr>() {
        Ok(address) => address.is_loopback() || address.is_unspecified(),
        Err(_) => host
            .rsplit('.')
            .next()
            .is_some_and(|last| last.eq_ignore_ascii_case("localhost")),
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let [a, b, c, _] = address.octets();
    !(address.is_private()
        || address.is_loopback()
        || address.is_link_local()
        || address.is_multicast()
        || address.is_documentation()
        || a == 0
        || a >= 240
        // Shared address space, protocol assignments, benchmarks (RFC 6598, 6890, 2544).
        || (a == 100 && (64..128).contains(&b))
        || (a, b, c) == (192, 0, 0)
        // 6to4 relays (RFC 7526).
        || (a, b, c) == (192, 88, 99)
        || (a == 198 && (18..20).contains(&b)))
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    if let Some(inner) = address.to_ipv4_mapped() {
        return is_public_v4(inner);
    }
    let segments = address.segments();
    let inner = |high: u16, low: u16| {
        let [a, b] = high.to_be_bytes();
        let [c, d] = low.to_be_bytes();
        is_public_v4(Ipv4Addr::new(a, b, c, d))
    };
    match segments {
        // NAT64 (RFC 6052) and 6to4 (RFC 3056) addresses are public if the IPv4 address that they embed is.
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] | [0x2002, high, low, ..] => inner(high, low),
        // Documentation (RFC 9637).
        [0x3fff, 0..0x1000, ..] => false,
        // Global unicast addresses are public, except for Teredo, documentation and similar special ranges.
        [first, second, ..] => {
            first & 0xe000 == 0x2000 && !(first == 0x2001 && (second < 0x200 || second == 0xdb8))
        }
    }
}

/// The reason why a host has no address that may be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ResolveError {
    #[error(transparent)]
    Lookup(io::Error),
    #[error("{0}")]
    Private(&'static str),
}

impl From<ResolveError> for io::Error {
    fn from(error: ResolveError) -> Self {
        Self::other(error)
    }
}

/// A DNS resolver that returns only public addresses, unless private ones are allowed.
#[derive(Debug, Clone)]
pub struct FilteringResolver {
    allow_private: bool,
    /// The error message for a name that has no public address.
    rejection: &'static str,
    overrides: Arc<HashMap<String, SocketAddr>>,
}

impl FilteringResolver {
    /// Creates a resolver. `rejection` is the error message for a name that has no public address.
    pub fn new(allow_private: bool, rejection: &'static str) -> Self {
        Self {
            allow_private,
            rejection,
            overrides: Arc::default(),
        }
    }

    /// Creates a resolver that returns all addresses.
    pub fn unfiltered() -> Self {
        Self::new(true, "the name has no address")
    }

    pub(crate) fn has_override(&self, host: &str) -> bool {
        self.overrides.contains_key(&host.to_ascii_lowercase())
    }

    /// Applies the filter to a host that a proxy connects to. The proxy chooses the address, so all must be public.
    pub(crate) async fn check_proxied(&self, host: &str) -> Result<(), ResolveError> {
        if self.allow_private {
            return Ok(());
        }
        let resolved_addresses = tokio::net::lookup_host((host.trim_matches(['[', ']']), 0)).await;
        let mut resolved_addresses = resolved_addresses.map_err(ResolveError::Lookup)?;
        let is_allowed = resolved_addresses.all(|at| is_public(at.ip()));
        is_allowed
            .then_some(())
            .ok_or(ResolveError::Private(self.rejection))
    }

    /// Resolves these lower-case host names without DNS. The operator chose their addresses, so they are not filtered.
    #[must_use]
    pub fn with_overrides(self, overrides: HashMap<String, SocketAddr>) -> Self {
        Self {
            overrides: overrides.into(),
            ..self
        }
    }
}

impl Service<Name> for FilteringResolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let override_address = self
            .overrides
            .get(&name.as_str().to_ascii_lowercase())
            .copied();
        let allow_private = self.allow_private;
        let rejection = self.rejection;
        Box::pin(async move {
            if let Some(address) = override_address {
                return Ok(vec![address].into_iter());
            }
            // The connector replaces port 0 with the port of the URL.
            let resolved = tokio::net::lookup_host((name.as_str(), 0)).await;
            let allowed_addresses: Vec<_> = resolved
                .map_err(ResolveError::Lookup)?
                .filter(|at| allow_private || is_public(at.ip()))
                .collect();
            if allowed_addresses.is_empty() {
                return Err(ResolveError::Private(rejection).into());
            }
            Ok(allowed_addresses.into_iter())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_of_the_internet_are_public() {
        for public in [
            "1.1.1.1",
            "100.128.0.1",
            "::ffff:8.8.8.8",
            "203.0.112.1",
            "2606:4700::1111",
            "64:ff9b::101:101",
        ] {
            assert!(is_public(public.parse().unwrap()), "{public}");
        }
        for other in [
            "127.0.0.1",
            "10.1.2.3",
            "172.16.0.1",
            "192.168.1.1",
            "169.254.169.254",
            "100.64.0.1",
            "0.0.0.0",
            "255.255.255.255",
            "198.18.0.1",
            "192.0.0.8",
            "224.0.0.1",
            "::1",
            "::",
            "fe80::1",
            "fd00::1",
            "ff02::1",
            "::ffff:10.0.0.1",
            "64:ff9b::a00:1",
            "2002:a00:1::",
            "2001:db8::1",
            "2001::1",
            "192.88.99.1",
            "3fff::1",
            "::ffff:169.254.169.254",
            "fd00:ec2::254",
        ] {
            assert!(!is_public(other.parse().unwrap()), "{other}");
        }
    }

    #[tokio::test]
    async fn localhost_resolves_only_if_private_addresses_are_allowed() {
        let lookup_result = |allow_private| {
            let name: Name = "localhost".parse().unwrap();
            FilteringResolver::new(allow_private, "").call(name)
        };
        assert!(lookup_result(true).await.is_ok());
        assert!(lookup_result(false).await.is_err());
    }
}
