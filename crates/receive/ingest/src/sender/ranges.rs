//! Sets of IP addresses.

use std::net::IpAddr;

use ipnet::IpNet;

/// A set of IPv4 and IPv6 ranges, sorted and without overlaps. An IPv4-mapped address counts as IPv4.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddressRanges(Vec<IpNet>);

impl AddressRanges {
    /// Parses an address or a CIDR range.
    pub fn parse_range(text: &str) -> Option<IpNet> {
        let text = text.trim();
        let range: IpNet = text
            .parse::<IpAddr>()
            .map(IpNet::from)
            .or_else(|_| text.parse())
            .ok()?;
        match range.network().to_canonical() {
            mapped if mapped != range.network() => {
                IpNet::new(mapped, range.prefix_len().checked_sub(96)?).ok()
            }
            _ => Some(range),
        }
    }

    /// Returns whether one of the ranges contains `address`.
    pub fn contains(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let started = self.0.partition_point(|range| range.network() <= address);
        self.0[..started]
            .last()
            .is_some_and(|range| range.contains(&address))
    }
}

impl FromIterator<IpNet> for AddressRanges {
    fn from_iter<I: IntoIterator<Item = IpNet>>(ranges: I) -> Self {
        let mut ranges = Vec::from_iter(ranges);
        ranges.sort_by_key(|range| (range.network(), range.prefix_len()));
        // Two CIDR ranges overlap only if one contains the other.
        ranges.dedup_by(|later, earlier| earlier.contains(&*later));
        Self(ranges)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_mapped_and_single_ranges_contain_their_addresses() {
        let ranges = [
            "10.1.0.0/16",
            " 10.9.9.9/8 ",
            "10.2.0.1",
            "2001:DB8::/32",
            "::ffff:192.0.2.0/120",
            "255.255.255.255",
        ];
        let ranges: AddressRanges = ranges
            .iter()
            .map(|text| AddressRanges::parse_range(text).unwrap())
            .collect();
        for (addresses, expected) in [
            (
                "10.0.0.0 10.255.255.255 ::ffff:10.3.0.1 2001:db8::1 192.0.2.255 255.255.255.255",
                true,
            ),
            (
                "9.255.255.255 11.0.0.0 ::10.0.0.1 2001:db9:: 192.0.3.0",
                false,
            ),
        ] {
            for address in addresses.split(' ') {
                assert_eq!(
                    ranges.contains(address.parse().unwrap()),
                    expected,
                    "{address}"
                );
            }
        }
    }
}
