//! Counts the parked keys for the operator's alarms, which leave out those that a tenant of the management API can retry itself.

use hookgate_delivery::destination::Deliver;
use hookgate_delivery::parking::backlog::parked::ParkedParts;
use hookgate_delivery::parking::{Key, ParkedTotals};

use crate::processing::without_backlog::unrouted::ParkingCauses;
use crate::routing::Routing;

/// The keys of one scan.
#[derive(Default)]
pub(super) struct OperatorKeys {
    totals: ParkedTotals,
    /// The keys that are parked only for all destinations. Their causes are read after the scan.
    undecided: Vec<(String, Key)>,
}

impl OperatorKeys {
    pub fn add<D: Deliver>(&mut self, group: String, mut parts: ParkedParts, routing: &Routing<D>) {
        parts
            .records
            .retain(|record| routing.owning_tenant(&record.id.destination).is_none());
        match parts.combined() {
            Some(key) if parts.records.is_empty() => self.undecided.push((group, key)),
            Some(key) => self.totals = self.totals.with(&key),
            None => {}
        }
    }

    /// A key whose cause is unknown counts only if reading the causes `has_failed`. Otherwise a later scan decides.
    pub fn totals(self, causes: &ParkingCauses, has_failed: bool) -> ParkedTotals {
        let mut totals = self.totals;
        for (group, key) in self.undecided {
            if causes
                .needs_operator(&(group, key.since))
                .unwrap_or(has_failed)
            {
                totals = totals.with(&key);
            }
        }
        totals
    }
}
