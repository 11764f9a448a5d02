//! The order of each group's undecided events. They are in one lane per account, but several accounts can have one tenant.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use uuid::Uuid;

use super::{Lane, LaneTask, SpillEntry};

/// The lane of each undecided event, by its shared source, its group and its position.
#[derive(Default)]
pub(super) struct UndecidedOrder(HashMap<(Lane, u64), BTreeMap<Uuid, Arc<LaneTask>>>);

/// Returns `None` for a lane of decided events.
fn group_key(lane: &Lane, group: u64) -> Option<(Lane, u64)> {
    lane.account
        .map(|_| (Lane::new((&lane.tenant, &lane.source)), group))
}

impl UndecidedOrder {
    pub fn add(&mut self, task: &Arc<LaneTask>, entry: SpillEntry) {
        if let Some(key) = group_key(&task.lane, entry.group) {
            self.0
                .entry(key)
                .or_default()
                .insert(entry.delivery, Arc::clone(task));
        }
    }

    /// Removes an event, and wakes the lane of the group's next one.
    pub fn remove(&mut self, lane: &Lane, entry: SpillEntry) {
        let Some(key) = group_key(lane, entry.group) else {
            return;
        };
        let Some(events) = self.0.get_mut(&key) else {
            return;
        };
        events.remove(&entry.delivery);
        if let Some((_, next)) = events.range(entry.delivery..).next() {
            next.wake.notify_one();
        }
        if events.is_empty() {
            self.0.remove(&key);
        }
    }

    /// Returns the other lanes that have events of a group before a position, once for each event, with the latest first.
    pub fn earlier_lanes(
        &self,
        lane: &Lane,
        group: u64,
        position: Uuid,
    ) -> impl Iterator<Item = &LaneTask> {
        let events = group_key(lane, group).and_then(|key| self.0.get(&key));
        let earlier = events
            .into_iter()
            .flat_map(move |events| events.range(..position).rev());
        earlier
            .map(|(_, task)| &**task)
            .filter(move |task| task.lane != *lane)
    }
}
