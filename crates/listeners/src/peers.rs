//! Limits the number of connections per IP address, so that one client cannot use all connections and lock others out.
//!
//! An IPv6 /64 network counts as one address, because a client usually controls the whole network.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use dashmap::DashMap;

/// Counts the open connections of each IP address.
#[derive(Debug)]
pub(super) struct PeerConnections {
    most: usize,
    open: DashMap<IpAddr, usize>,
}

/// A guard that counts one connection towards its address's limit until it is dropped.
#[derive(Default)]
pub(super) struct PeerSlot(Option<(Arc<PeerConnections>, IpAddr)>);

impl PeerConnections {
    /// Creates a counter that allows `most` connections per address. 0 disables the limit.
    pub fn new(most: usize) -> Self {
        let open = DashMap::new();
        Self { most, open }
    }

    /// Counts a new connection from `address`. Returns `None` if the address has reached its limit.
    pub fn place(self: &Arc<Self>, address: IpAddr) -> Option<PeerSlot> {
        if self.most == 0 {
            return Some(PeerSlot(None));
        }
        let address = network(address);
        let mut open = self.open.entry(address).or_default();
        if *open >= self.most {
            return None;
        }
        *open += 1;
        Some(PeerSlot(Some((Arc::clone(self), address))))
    }
}

impl Drop for PeerSlot {
    fn drop(&mut self) {
        let Some((peers, address)) = &self.0 else {
            return;
        };
        peers.open.remove_if_mut(address, |_, open| {
            *open = open.saturating_sub(1);
            *open == 0
        });
    }
}

fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(v4) => v4.into(),
        IpAddr::V6(v6) => {
            let [a, b, c, d, ..] = v6.segments();
            Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0).into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_as_many_places_as_it_may_and_no_more() {
        let peers = Arc::new(PeerConnections::new(2));
        let place = |address: &str| peers.place(address.parse().unwrap());
        let held = [
            place("10.0.0.1").unwrap(),
            place("::ffff:10.0.0.1").unwrap(),
        ];
        assert!(place("10.0.0.1").is_none());
        assert!(place("10.0.0.2").is_some());
        drop(held);
        assert!(place("10.0.0.1").is_some());
        assert!(peers.open.is_empty());
    }

    #[test]
    fn a_network_of_ipv6_is_one_address() {
        let peers = Arc::new(PeerConnections::new(1));
        let place = |address: &str| peers.place(address.parse().unwrap());
        let _held = place("2001:db8:1:2::1").unwrap();
        assert!(place("2001:db8:1:2:ffff::9").is_none());
        assert!(place("2001:db8:1:3::1").is_some());
    }

    #[test]
    fn no_limit_counts_nobody() {
        let peers = Arc::new(PeerConnections::new(0));
        let place = || peers.place("10.0.0.1".parse().unwrap());
        let held: Vec<_> = (0..5000).map(|_| place()).collect();
        assert!(held.iter().all(Option::is_some));
        assert!(peers.open.is_empty());
    }
}
