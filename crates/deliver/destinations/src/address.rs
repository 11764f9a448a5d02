//! Restricts the IP addresses of destinations. Private, loopback and special-purpose addresses are rejected unless the
//! destination allows them.

use std::io;
use std::net::IpAddr;
use std::task::{Context, Poll};

use hookgate_net::address::{FilteringResolver, is_local_host};
use hyper_util::client::legacy::connect::dns::Name;
use tower_service::Service;

/// Returns whether an address belongs to the public internet.
pub fn is_public(address: IpAddr) -> bool {
    hookgate_net::address::is_public(address)
}

/// Returns whether a URL refers to the local host. No DNS lookup is made, because RFC 6761 reserves `localhost` names.
pub fn is_local(url: &http::Uri) -> bool {
    is_local_host(url.host().unwrap_or_default())
}

/// A DNS resolver that returns only the addresses that are allowed for a destination.
#[derive(Debug, Clone)]
pub struct Resolver {
    /// Whether private addresses are returned too.
    pub allows_private: bool,
}

impl Service<Name> for Resolver {
    type Response = <FilteringResolver as Service<Name>>::Response;
    type Error = io::Error;
    type Future = <FilteringResolver as Service<Name>>::Future;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        resolver(self.allows_private).call(name)
    }
}

pub(crate) fn resolver(allow_private: bool) -> FilteringResolver {
    let rejection = "the name has no public address, and `allow_private` is not set";
    FilteringResolver::new(allow_private, rejection)
}
