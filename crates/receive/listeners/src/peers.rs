//! Limits the number of connections per IP address, so that one client cannot use all connections and lock others out.
//!
//! An IPv6 /64 network counts as one address, because a client usually controls the whole network.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use dashmap::DashMap;

/// Counts the open connections of each IP address.
#[derive(Debug)]
pub(super) struct PeerConnections {
    max_per_address: usize,
    open: DashMap<IpAddr, usize>,
}

/// A guard that counts one connection towards its address's limit until it is dropped.
#[derive(Default)]
pub(super) struct PeerSlot(Option<(Arc<PeerConnections>, IpAddr)>);

impl PeerConnections {
    /// Creates a counter that allows `max_per_address` connections per address. 0 disables the limit.
    pub fn new(max_per_address: usize) -> Self {
        let open_connections = DashMap::new();
        Self {
            max_per_address,
            open: open_connections,
        }
    }

    /// Counts a new connection from `address`. Returns `None` if the address has reached its limit.
    pub fn acquire_slot(self: &Arc<Self>, address: IpAddr) -> Option<PeerSlot> {
        if self.max_per_address == 0 {
            return Some(PeerSlot(None));
        }
        let address = peer_network(address);
        let mut open = self.open.entry(address).or_default();
        if *open >= self.max_per_address {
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

fn peer_network(address: IpAddr) -> IpAddr {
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
    fn an_address_gets_slots_only_up_to_its_limit() {
        let peers = Arc::new(PeerConnections::new(2));
        let acquire = |address: &str| peers.acquire_slot(address.parse().unwrap());
        let slots = [
            acquire("10.0.0.1").unwrap(),
            acquire("::ffff:10.0.0.1").unwrap(),
        ];
        assert!(acquire("10.0.0.1").is_none());
        assert!(acquire("10.0.0.2").is_some());
        drop(slots);
        assert!(acquire("10.0.0.1").is_some());
        assert!(peers.open.is_empty());
    }

    #[test]
    fn an_ipv6_network_counts_as_one_address() {
        let peers = Arc::new(PeerConnections::new(1));
        let acquire = |address: &str| peers.acquire_slot(address.parse().unwrap());
        let _guard = acquire("2001:db8:1:2::1").unwrap();
        assert!(acquire("2001:db8:1:2:ffff::9").is_none());
        assert!(acquire("2001:db8:1:3::1").is_some());
    }

    #[test]
    fn connections_are_not_tracked_without_a_limit() {
        let peers = Arc::new(PeerConnections::new(0));
        let acquire = || peers.acquire_slot("10.0.0.1".parse().unwrap());
        let slots: Vec<_> = (0..5000).map(|_| acquire()).collect();
        assert!(slots.iter().all(Option::is_some));
        assert!(peers.open.is_empty());
    }
}
