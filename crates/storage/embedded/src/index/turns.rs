//! Chooses the message group that a receive takes next, so that the tenants share the consumers fairly.
//!
//! The turns alternate between two rules. Round robin guarantees every tenant a share. That share is small while many
//! tenants send bursts, so every second turn goes to the tenant with the fewest receivable groups.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_interfaces::queue::TenantId;

use super::map::{lowest_sequence, split};

/// The groups that have a receivable message. Each is identified by the sequence number of the first such message.
#[derive(Default)]
pub(super) struct ReadyGroups {
    /// The sequence numbers of each tenant, as bitmaps that are not empty.
    groups: BTreeMap<(TenantId, u64), u64>,
    /// The number of groups of each tenant that has any.
    counts: BTreeMap<TenantId, usize>,
    by_count: BTreeSet<(usize, TenantId)>,
    /// The tenant that round robin has served last.
    served: TenantId,
    was_round_robin: bool,
}

impl ReadyGroups {
    /// Adds a group, unless it is present.
    pub fn insert(&mut self, tenant: TenantId, first: u64) {
        let (number, bit) = split(first);
        let bits = self.groups.entry((tenant, number)).or_default();
        if *bits & bit == 0 {
            *bits |= bit;
            self.adjust_group_count(tenant, 1);
        }
    }

    /// Removes a group, if it is present.
    pub fn remove(&mut self, tenant: TenantId, first: u64) {
        let (number, bit) = split(first);
        match self.groups.get_mut(&(tenant, number)) {
            Some(bits) if *bits == bit => drop(self.groups.remove(&(tenant, number))),
            Some(bits) if *bits & bit != 0 => *bits &= !bit,
            _ => return,
        }
        self.adjust_group_count(tenant, -1);
    }

    fn adjust_group_count(&mut self, tenant: TenantId, change: isize) {
        let count = self.counts.entry(tenant).or_default();
        self.by_count.remove(&(*count, tenant));
        *count = count.saturating_add_signed(change);
        match *count {
            0 => drop(self.counts.remove(&tenant)),
            count => drop(self.by_count.insert((count, tenant))),
        }
    }

    /// Returns the oldest group of the tenant with the fewest groups, apart from the tenants `skipped`.
    pub fn first_except(&self, skipped: &[TenantId]) -> Option<u64> {
        let (_, tenant) = self
            .by_count
            .iter()
            .find(|(_, tenant)| !skipped.contains(tenant))?;
        let ((_, number), bits) = self.groups.range((*tenant, 0)..).next()?;
        Some(lowest_sequence(*number, *bits))
    }

    /// Returns the oldest group of the tenant whose turn it is, and ends that turn.
    pub fn take_turn(&mut self) -> Option<u64> {
        let shortest = self.first_except(&[])?;
        self.was_round_robin = !self.was_round_robin;
        if !self.was_round_robin {
            return Some(shortest);
        }
        let mut later_groups = self.groups.range((self.served, u64::MAX)..);
        let ((tenant, number), bits) = later_groups.next().or(self.groups.first_key_value())?;
        self.served = *tenant;
        Some(lowest_sequence(*number, *bits))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives each tenant its number of groups, and returns the indexes of the tenants that the first turns serve.
    fn served_tenants(groups: &[u64], turns: usize) -> Vec<usize> {
        let tenant = |index: usize| TenantId::from_name(&index.to_string());
        let mut ready = ReadyGroups::default();
        let mut owners = Vec::new();
        for (index, count) in groups.iter().enumerate() {
            for _ in 0..*count {
                ready.insert(tenant(index), owners.len() as u64);
                owners.push(index);
            }
        }
        let take = || {
            let first = ready.take_turn()?;
            let index = owners[usize::try_from(first).unwrap()];
            ready.remove(tenant(index), first);
            Some(index)
        };
        std::iter::from_fn(take).take(turns).collect()
    }

    #[test]
    fn skipped_tenants_are_not_served() {
        let tenants = ["a", "b"].map(TenantId::from_name);
        let mut ready = ReadyGroups::default();
        for (tenant, first) in [(0, 1), (1, 2), (1, 3)] {
            ready.insert(tenants[tenant], first);
        }
        let first_sequences = [0, 1, 2].map(|count| ready.first_except(&tenants[..count]));
        assert_eq!(first_sequences, [Some(1), Some(2), None]);
    }

    #[test]
    fn a_tenant_with_few_groups_gets_every_second_turn_among_many_bursts() {
        let group_counts = [[10].as_slice(), &[100; 100]].concat();
        let turns = served_tenants(&group_counts, 20);
        assert_eq!(turns.iter().filter(|tenant| **tenant == 0).count(), 10);
    }

    #[test]
    fn the_largest_tenant_is_served_while_smaller_ones_have_groups() {
        let turns = served_tenants(&[1000, 50, 50, 50, 50], 100);
        assert_eq!(turns.iter().filter(|tenant| **tenant == 0).count(), 10);
        assert_eq!(served_tenants(&[3, 1, 2], 100).len(), 6);
    }
}
