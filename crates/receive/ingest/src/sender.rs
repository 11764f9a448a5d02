//! Finds the address of a delivery's sender, which differs from the connection's peer behind a proxy.

mod forwarded;
pub mod proxy_protocol;
mod ranges;

use std::net::IpAddr;

pub use forwarded::ForwardedHeader;
pub use ranges::AddressRanges;

/// The proxies in front of a listener, and how they name the sender.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TrustedProxies {
    /// The addresses from which the proxies connect.
    pub ranges: AddressRanges,
    /// The header that the proxies write. If `None`, either counts.
    pub header: Option<ForwardedHeader>,
    /// Whether the proxies start each connection with a PROXY header.
    pub proxy_protocol: bool,
}

/// The origin of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sender {
    /// The request came from this address.
    Known(IpAddr),
    /// The proxy at this address named no single valid address.
    Behind(IpAddr),
}

impl Sender {
    /// Returns the address that is closest to the sender.
    pub fn address(self) -> IpAddr {
        let (Self::Known(address) | Self::Behind(address)) = self;
        address
    }
}
