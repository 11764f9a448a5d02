//! Shares a number of bytes and slots between tenants first, and then between each tenant's destinations.
//!
//! Anyone may use what is free. An attempt cannot be interrupted to make room, so a full budget is exceeded instead for those
//! that use less than their share. What is released goes to the smallest user, until the budget is met again.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

/// A destination that holds nothing always gets this many bytes.
const SMALL_DEMAND_BYTES: usize = 64 << 10;

/// A destination may exceed its tenant's share only up to its own share of the bytes divided by this number. Even 100
/// destinations that start one after another then add only half of the tenant's share.
const DESTINATION_DIVISOR: usize = 8;

/// How far a full budget may be exceeded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Excess {
    /// Nothing large is granted once twice the bytes are in use.
    Bounded,
    /// Each destination may always hold one grant, of any size.
    OnePerDestination,
}

/// The memory that one slot needs.
#[derive(Clone, Copy, Default)]
pub(crate) struct Demand {
    /// The bytes that nothing else shares.
    pub own: usize,
    /// The address and size of a body that counts once, however many of the tenant's grants name it.
    pub shared: Option<(usize, usize)>,
}

impl Demand {
    pub fn unshared(own: usize) -> Self {
        Self { own, shared: None }
    }

    fn bytes(self) -> usize {
        self.own + self.shared.map_or(0, |(_, size)| size)
    }
}

/// Hashes of the names, so that a grant needs no allocation.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct User {
    tenant: u64,
    destination: u64,
}

#[derive(Clone, Copy, Default)]
struct Usage {
    slots: usize,
    bytes: usize,
}

impl Usage {
    fn add(&mut self, bytes: usize) {
        self.slots += 1;
        self.bytes += bytes;
    }

    fn subtract(&mut self, bytes: usize) {
        self.slots -= 1;
        self.bytes -= bytes;
    }
}

/// The usage of everyone who holds a grant.
struct UsageMap<K>(HashMap<K, Usage>);

impl<K: Eq + Hash + Copy> UsageMap<K> {
    fn get(&self, key: K) -> Usage {
        self.0.get(&key).copied().unwrap_or_default()
    }

    /// Returns whether this is the key's first slot.
    fn add(&mut self, key: K, bytes: usize) -> bool {
        let usage = self.0.entry(key).or_default();
        usage.add(bytes);
        usage.slots == 1
    }

    /// Returns whether this was the key's last slot.
    fn subtract(&mut self, key: K, bytes: usize) -> bool {
        let Entry::Occupied(mut usage) = self.0.entry(key) else {
            return false;
        };
        usage.get_mut().subtract(bytes);
        let is_last = usage.get().slots == 0;
        if is_last {
            usage.remove();
        }
        is_last
    }
}

impl<K> Default for UsageMap<K> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

type Waiters = VecDeque<(Demand, oneshot::Sender<Grant>)>;

#[derive(Default)]
struct Ledger {
    total: Usage,
    tenants: UsageMap<u64>,
    destinations: UsageMap<User>,
    /// For each tenant, one slot per destination that holds a grant.
    destination_counts: UsageMap<u64>,
    /// For each tenant and shared body, one slot per grant.
    bodies: UsageMap<(u64, usize)>,
    waiting: Vec<(User, Waiters)>,
}

impl Ledger {
    /// Returns the bytes of a demand that no other grant holds.
    fn exclusive_bytes(&self, user: User, demand: Demand) -> usize {
        match demand.shared {
            Some((body, _)) if self.bodies.get((user.tenant, body)).slots > 0 => demand.own,
            _ => demand.bytes(),
        }
    }

    fn add(&mut self, user: User, demand: Demand) {
        let bytes = self.exclusive_bytes(user, demand);
        if let Some((body, _)) = demand.shared {
            self.bodies.add((user.tenant, body), 0);
        }
        self.total.add(bytes);
        self.tenants.add(user.tenant, bytes);
        if self.destinations.add(user, demand.bytes()) {
            self.destination_counts.add(user.tenant, 0);
        }
    }

    fn subtract(&mut self, user: User, demand: Demand) {
        if let Some((body, _)) = demand.shared {
            self.bodies.subtract((user.tenant, body), 0);
        }
        let bytes = self.exclusive_bytes(user, demand);
        self.total.subtract(bytes);
        self.tenants.subtract(user.tenant, bytes);
        if self.destinations.subtract(user, demand.bytes()) {
            self.destination_counts.subtract(user.tenant, 0);
        }
    }

    /// Removes cancelled waiters from the front of each queue, and empty queues.
    fn prune(&mut self) {
        self.waiting.retain_mut(|(_, waiters)| {
            while waiters.front().is_some_and(|(_, reply)| reply.is_closed()) {
                waiters.pop_front();
            }
            !waiters.is_empty()
        });
    }
}

/// Bytes and slots that tenants share.
pub(crate) struct FairBudget {
    limit: Usage,
    excess: Excess,
    names: RandomState,
    ledger: Mutex<Ledger>,
}

/// One slot with its memory, which is released when this value is dropped.
pub(crate) struct Grant {
    budget: Arc<FairBudget>,
    user: User,
    demand: Demand,
}

impl FairBudget {
    pub fn new(bytes: usize, slots: usize, excess: Excess) -> Arc<Self> {
        Arc::new(Self {
            limit: Usage { slots, bytes },
            excess,
            names: RandomState::new(),
            ledger: Mutex::default(),
        })
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn has_waiters(&self) -> bool {
        !self.ledger().waiting.is_empty()
    }

    /// Waits for a grant. The demands of one tenant and destination are served in order. A task that holds a grant must not
    /// wait for another one of the same budget.
    pub async fn acquire(
        self: &Arc<Self>,
        tenant: &str,
        destination: &str,
        demand: Demand,
    ) -> Grant {
        let user = User {
            tenant: self.names.hash_one(tenant),
            destination: self.names.hash_one(destination),
        };
        let grant_receiver = {
            let mut ledger = self.ledger();
            let queue = ledger.waiting.iter().position(|(other, _)| *other == user);
            if queue.is_none() && self.can_grant(&ledger, user, demand) {
                return self.grant(&mut ledger, user, demand);
            }
            let (reply, granted) = oneshot::channel();
            match queue {
                Some(queue) => ledger.waiting[queue].1.push_back((demand, reply)),
                None => ledger.waiting.push((user, [(demand, reply)].into())),
            }
            self.grant_waiting(ledger);
            granted
        };
        grant_receiver
            .await
            .expect("only cancelled waiters are removed")
    }

    fn grant(self: &Arc<Self>, ledger: &mut Ledger, user: User, demand: Demand) -> Grant {
        ledger.add(user, demand);
        Grant {
            budget: Arc::clone(self),
            user,
            demand,
        }
    }

    fn can_grant(&self, ledger: &Ledger, user: User, demand: Demand) -> bool {
        let limit = self.limit;
        let total = ledger.total;
        if total.slots < limit.slots && total.bytes + demand.bytes() <= limit.bytes {
            return true;
        }
        let bytes = ledger.exclusive_bytes(user, demand);
        let tenant = ledger.tenants.get(user.tenant);
        let destination = ledger.destinations.get(user);
        let is_idle = destination.slots == 0;
        let is_bounded = self.excess == Excess::Bounded;
        // Otherwise a stream of small demands could starve a large one.
        let is_first_excess = total.bytes.max(bytes) <= limit.bytes;
        if is_idle && (!is_bounded || bytes <= SMALL_DEMAND_BYTES || is_first_excess) {
            return true;
        }
        let tenants = ledger.tenants.0.len() + usize::from(tenant.slots == 0);
        let destinations = ledger.destination_counts.get(user.tenant).slots + usize::from(is_idle);
        let has_slot = is_idle
            || total.slots < limit.slots
            || tenant.slots < limit.slots / tenants
            || destination.slots < limit.slots / tenants / destinations;
        let tenant_share = limit.bytes / tenants;
        let is_within_share = tenant.slots == 0
            || tenant.bytes + bytes <= tenant_share
            || destination.bytes + bytes <= tenant_share / destinations / DESTINATION_DIVISOR;
        let may_exceed = !is_bounded || total.bytes / 2 <= limit.bytes;
        has_slot
            && (bytes == 0 || total.bytes + bytes <= limit.bytes || (is_within_share && may_exceed))
    }

    /// Returns the larger of the fractions of the bytes and of the slots, multiplied by both limits.
    fn dominant_share(&self, usage: Usage) -> u128 {
        let bytes = usage.bytes as u128 * self.limit.slots as u128;
        bytes.max(usage.slots as u128 * self.limit.bytes as u128)
    }

    /// Grants all demands that are admitted, those of the smallest users first.
    fn grant_waiting(self: &Arc<Self>, mut ledger: MutexGuard<'_, Ledger>) {
        let mut grants = Vec::new();
        loop {
            ledger.prune();
            let next_to_serve = (ledger.waiting.iter().enumerate())
                .filter(|(_, (user, waiters))| self.can_grant(&ledger, *user, waiters[0].0))
                .min_by_key(|(_, (user, _))| {
                    [
                        ledger.tenants.get(user.tenant),
                        ledger.destinations.get(*user),
                    ]
                    .map(|usage| self.dominant_share(usage))
                });
            let Some((queue, _)) = next_to_serve else {
                break;
            };
            // The queue moves to the back, so that equal users take turns.
            let (user, mut waiters) = ledger.waiting.remove(queue);
            if let Some((demand, reply)) = waiters.pop_front() {
                grants.push((reply, self.grant(&mut ledger, user, demand)));
            }
            ledger.waiting.push((user, waiters));
        }
        // The grant of a waiter that was just cancelled is dropped here, which takes the lock.
        drop(ledger);
        for (reply, grant) in grants {
            drop(reply.send(grant));
        }
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        let mut ledger = self.budget.ledger();
        ledger.subtract(self.user, self.demand);
        self.budget.grant_waiting(ledger);
    }
}

/// Counts the destinations that have work, to divide a limit between tenants first. A global destination counts as a tenant.
#[derive(Default)]
pub(crate) struct EqualShares(HashMap<String, usize>);

/// Returns `TENANT/` for a tenant's destination, and otherwise the name itself.
fn owner_prefix(destination: &str) -> &str {
    destination.split_inclusive('/').next().unwrap_or_default()
}

impl EqualShares {
    pub fn add(&mut self, destination: &str) {
        *self
            .0
            .entry(owner_prefix(destination).to_owned())
            .or_default() += 1;
    }

    pub fn remove(&mut self, destination: &str) {
        match self.0.get_mut(owner_prefix(destination)) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(self.0.remove(owner_prefix(destination))),
        }
    }

    /// Returns a destination's part of `limit`, which is at least 1.
    pub fn share(&self, destination: &str, limit: usize) -> usize {
        let sibling_count = self.0.get(owner_prefix(destination)).copied().unwrap_or(1);
        (limit / self.0.len().max(1) / sibling_count).max(1)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    const MIB: usize = 1 << 20;

    /// Takes grants of 1 MiB until the next one would wait.
    fn acquire_until_full(budget: &Arc<FairBudget>, tenant: &str, destination: &str) -> Vec<Grant> {
        let acquire = || budget.acquire(tenant, destination, Demand::unshared(MIB));
        std::iter::from_fn(|| acquire().now_or_never()).collect()
    }

    #[test]
    fn a_single_tenant_gets_the_whole_budget_and_a_second_one_still_gets_half() {
        for (bytes, slots) in [(64 * MIB, 1000), (1000 * MIB, 64)] {
            let budget = FairBudget::new(bytes, slots, Excess::Bounded);
            let mut first = acquire_until_full(&budget, "first", "app");
            let second = acquire_until_full(&budget, "second", "app");
            assert_eq!((first.len(), second.len()), (64, 32));
            first.truncate(30);
            assert_eq!(acquire_until_full(&budget, "first", "app").len(), 2);
            drop((first, second));
            let ledger = budget.ledger();
            assert!(
                ledger.total.bytes == 0 && ledger.tenants.0.is_empty() && ledger.waiting.is_empty()
            );
        }
    }

    #[test]
    fn a_tenant_with_more_destinations_does_not_reduce_another_tenants_budget() {
        let budget = FairBudget::new(64 * MIB, 400, Excess::Bounded);
        let held_grants: Vec<_> = (0..100)
            .flat_map(|n| acquire_until_full(&budget, "wide", &n.to_string()))
            .collect();
        assert!(held_grants.len() < 80, "{}", held_grants.len());
        assert_eq!(acquire_until_full(&budget, "other", "app").len(), 32);

        let mut shares = EqualShares::default();
        for name in ["wide/a", "wide/b", "wide/c", "other/app"] {
            shares.add(name);
        }
        shares.remove("wide/c");
        assert_eq!(
            ["wide/a", "other/app"].map(|name| shares.share(name, 400)),
            [100, 200]
        );
    }

    #[test]
    fn a_shared_body_counts_once_until_its_last_grant_ends() {
        let budget = FairBudget::new(4 * MIB, 400, Excess::Bounded);
        let demand = Demand {
            own: 0,
            shared: Some((1, MIB)),
        };
        let acquire = |n: u32| {
            budget
                .acquire("acme", &n.to_string(), demand)
                .now_or_never()
        };
        let mut held_grants: Vec<_> = (0..100).map(|n| acquire(n).unwrap()).collect();
        for (grants, free) in [(100, 3), (1, 3), (0, 4)] {
            held_grants.drain(..held_grants.len() - grants);
            assert_eq!(acquire_until_full(&budget, "acme", "app").len(), free);
        }
    }

    #[test]
    fn released_memory_goes_to_the_smallest_user() {
        let budget = FairBudget::new(4 * MIB, 400, Excess::Bounded);
        let acquire =
            |destination| Box::pin(budget.acquire("acme", destination, Demand::unshared(MIB)));
        let _small = acquire("small").now_or_never().unwrap();
        let mut large = acquire_until_full(&budget, "acme", "large");
        let mut waiters = ["large", "small"].map(acquire);
        assert!(
            waiters
                .iter_mut()
                .all(|waiter| waiter.now_or_never().is_none())
        );
        large.pop();
        assert_eq!(
            waiters.map(|waiter| waiter.now_or_never().is_some()),
            [false, true]
        );
    }
}
