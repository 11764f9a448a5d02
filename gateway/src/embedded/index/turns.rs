//! Chooses the message group that a receive takes next, so that the tenants share the consumers fairly.
//!
//! The turns alternate between two rules. Round robin guarantees every tenant a share. That share is small while many
//! tenants send bursts, so every second turn goes to the tenant with the fewest receivable groups.

use std::collections::{BTreeSet, HashMap};

use crate::queue::TenantId;

/// The groups that have a receivable message. Each is identified by the sequence number of the first such message.
#[derive(Default)]
pub(super) struct ReadyGroups {
    groups: BTreeSet<(TenantId, u64)>,
    /// The number of groups of each tenant that has any.
    counts: HashMap<TenantId, usize>,
    by_count: BTreeSet<(usize, TenantId)>,
    /// The tenant that round robin has served last.
    served: TenantId,
    was_round_robin: bool,
}

impl ReadyGroups {
    /// Records that the first receivable message of a tenant's group has changed from `before` to `after`.
    pub fn update(&mut self, tenant: TenantId, before: Option<u64>, after: Option<u64>) {
        if before == after {
            return;
        }
        if let Some(first) = before {
            self.groups.remove(&(tenant, first));
        }
        self.groups.extend(after.map(|first| (tenant, first)));
        if before.is_some() == after.is_some() {
            return;
        }
        let count = self.counts.entry(tenant).or_default();
        self.by_count.remove(&(*count, tenant));
        *count = if after.is_some() {
            *count + 1
        } else {
            *count - 1
        };
        match *count {
            0 => drop(self.counts.remove(&tenant)),
            count => drop(self.by_count.insert((count, tenant))),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Returns the oldest group of the tenant whose turn it is, and ends that turn.
    pub fn take_turn(&mut self) -> Option<u64> {
        let (_, shortest) = *self.by_count.first()?;
        self.was_round_robin = !self.was_round_robin;
        if !self.was_round_robin {
            return Some(self.groups.range((shortest, 0)..).next()?.1);
        }
        let mut later = self.groups.range((self.served, u64::MAX)..);
        let (tenant, first) = *later.next().or(self.groups.first())?;
        self.served = tenant;
        Some(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives each tenant its number of groups, and returns the indexes of the tenants that the first turns serve.
    fn served(groups: &[u64], turns: usize) -> Vec<usize> {
        let tenant = |index: usize| TenantId::named(&index.to_string());
        let (mut ready, mut owners) = (ReadyGroups::default(), Vec::new());
        for (index, count) in groups.iter().enumerate() {
            for _ in 0..*count {
                ready.update(tenant(index), None, Some(owners.len() as u64));
                owners.push(index);
            }
        }
        let take = || {
            let first = ready.take_turn()?;
            let index = owners[usize::try_from(first).unwrap()];
            ready.update(tenant(index), Some(first), None);
            Some(index)
        };
        std::iter::from_fn(take).take(turns).collect()
    }

    #[test]
    fn a_tenant_with_few_groups_gets_every_second_turn_among_many_bursts() {
        let groups = [[10].as_slice(), &[100; 100]].concat();
        let turns = served(&groups, 20);
        assert_eq!(turns.iter().filter(|tenant| **tenant == 0).count(), 10);
    }

    #[test]
    fn the_largest_tenant_is_served_while_smaller_ones_have_groups() {
        let turns = served(&[1000, 50, 50, 50, 50], 100);
        assert_eq!(turns.iter().filter(|tenant| **tenant == 0).count(), 10);
        assert_eq!(served(&[3, 1, 2], 100).len(), 6);
    }
}
