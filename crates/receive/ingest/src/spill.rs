//! The index of the spill: the events that have been accepted, but wait in the payload store until they can be queued.
//!
//! The store is the source of truth. The index has this gateway's writes at once, and those of others after the next listing.
//! It does no I/O.

pub mod by_source;
mod undecided;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use hookgate_message::Name;
use hookgate_payloads::{ListedObject, SPILL_PREFIX};
use hookgate_plugin_host::crypto::sha256;
use hookgate_telemetry::Telemetry;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use undecided::UndecidedOrder;
use uuid::Uuid;

/// The ending of an object that cannot be read and has been set aside.
pub const DAMAGED_SUFFIX: &str = ".damaged";

/// The minimum size with which an event counts against `max_spill`, which therefore also bounds the index.
const MIN_CHARGED_BYTES: u64 = 4 << 10;

/// The age of a lane's oldest event, in milliseconds, below which its drain has caught up.
const CAUGHT_UP_AGE_MS: u64 = 1000;

/// The time in milliseconds after which a listed object is added even if its time of receipt is still in the future, as it is
/// after the clock was set back.
const MAX_DEFERRAL_MS: u64 = 30_000;

/// The ending of an undecided event's object.
const UNDECIDED_SUFFIX: &str = ".undecided";

/// A sequence of spilled events, which drains independently of the others.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Lane {
    /// The tenant against whose limits the events count.
    pub tenant: Name,
    /// The tenant's source, which may be another tenant's shared source.
    pub source: Name,
    /// For the undecided events of a shared source: a digest of their account. Each account has a lane of its own, so that
    /// a tenant that is unreadable or over its limits delays no other.
    account: Option<u64>,
}

impl Lane {
    /// Returns the lane of a tenant's events from a source.
    pub fn new((tenant, source): (&Name, &Name)) -> Self {
        Self {
            tenant: tenant.clone(),
            source: source.clone(),
            account: None,
        }
    }

    /// Returns the lane of an account's undecided events at a shared source.
    pub fn undecided(source: (&Name, &Name), account: &str) -> Self {
        Self {
            account: Some(key_digest(account)),
            ..Self::new(source)
        }
    }
}

/// The state of the task that drains a lane.
pub struct LaneTask {
    /// The lane.
    pub lane: Lane,
    /// The account of a lane of undecided events, once one of them has been read.
    pub account: OnceLock<String>,
    /// Signals that an event is gone behind which one of this lane may have waited.
    pub wake: Notify,
}

/// A spilled event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpillEntry {
    /// The delivery's id, which sorts by the time of receipt, or its replacement from [`SpillIndex::position`].
    pub delivery: Uuid,
    /// A digest of the message group.
    pub group: u64,
    /// The size of the object in bytes.
    pub size: u64,
}

/// Returns the digest of a group or an account, as it appears in an object's key.
pub fn key_digest(text: &str) -> u64 {
    u64::from_be_bytes(
        sha256(text.as_bytes())
            .first_chunk()
            .copied()
            .unwrap_or_default(),
    )
}

impl SpillEntry {
    /// Returns the object's key.
    pub fn key(&self, lane: &Lane) -> String {
        let Lane {
            tenant,
            source,
            account,
        } = lane;
        let account = account.map(|account| format!(".{account:016x}{UNDECIDED_SUFFIX}"));
        format!(
            "{SPILL_PREFIX}{tenant}/{source}/{}.{:016x}{}",
            self.delivery,
            self.group,
            account.unwrap_or_default()
        )
    }

    fn parse(object: &ListedObject) -> Option<(Lane, Self)> {
        let parse_digest = |text: &str| u64::from_str_radix(text, 16).ok();
        let mut key_parts = object.key.strip_prefix(SPILL_PREFIX)?.split(['/', '.']);
        let tenant = Name::new(key_parts.next()?)?;
        let source = Name::of_source(key_parts.next()?)?;
        let entry = Self {
            delivery: key_parts.next()?.parse().ok()?,
            group: parse_digest(key_parts.next()?)?,
            size: object.size,
        };
        let account = key_parts.next().and_then(parse_digest);
        let lane = Lane {
            tenant,
            source,
            account,
        };
        (entry.key(&lane) == object.key).then_some((lane, entry))
    }

    /// Returns the time of receipt in milliseconds since the Unix epoch, which is the first 48 bits of a version 7 UUID.
    fn received_at(&self) -> u64 {
        self.delivery.as_u64_pair().0 >> 16
    }

    fn charged_bytes(&self) -> u64 {
        self.size.max(MIN_CHARGED_BYTES)
    }
}

/// The totals of the spill, as far as this gateway knows them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpillStatus {
    /// The number of events.
    pub events: u64,
    /// Their size, as it counts against `max_spill`.
    pub bytes: u64,
    /// The age of the oldest.
    pub oldest_seconds: u64,
    /// The number of objects that have been set aside.
    pub damaged: u64,
}

impl SpillStatus {
    /// Updates the gauges.
    pub fn export(self, telemetry: &Telemetry) {
        let metrics = &telemetry.payloads;
        metrics.events.set(self.events.cast_signed());
        metrics.bytes.set(self.bytes.cast_signed());
        metrics
            .oldest_seconds
            .set(self.oldest_seconds.cast_signed());
        metrics.damaged.set(self.damaged.cast_signed());
    }
}

struct LaneState {
    task: Arc<LaneTask>,
    /// Each entry, and whether this gateway's later events must stay behind it.
    entries: BTreeMap<Uuid, (SpillEntry, bool)>,
    /// The number of such entries in each group.
    own_groups: HashMap<u64, usize>,
    /// The size of the entries, as it counts against `max_spill`.
    bytes: u64,
    /// Whether the latest attempts to queue its events succeeded.
    is_draining: bool,
}

impl LaneState {
    fn oldest_age_ms(&self, now: u64) -> u64 {
        self.entries
            .values()
            .next()
            .map_or(0, |(oldest, _)| now.saturating_sub(oldest.received_at()))
    }
}

#[derive(Default)]
struct IndexState {
    /// A lane stays until its task has found it empty, so that it never has two tasks.
    lanes: HashMap<Lane, LaneState>,
    /// The lanes that have no task yet.
    new_lanes: Vec<Arc<LaneTask>>,
    undecided: UndecidedOrder,
    /// The bytes of each tenant, including those that are being written.
    used: HashMap<Name, u64>,
    /// The newest delivery that a listing has left out, and the time limit of that listing.
    deferred: Option<(Uuid, u64)>,
    /// The highest id that was found at the start, or that has replaced a lower one since.
    inherited: Uuid,
    damaged: u64,
}

impl IndexState {
    fn release(&mut self, tenant: &Name, entry: SpillEntry) {
        if let Some(left @ 1..) = self
            .used
            .remove(tenant)
            .map(|used| used - entry.charged_bytes())
        {
            self.used.insert(tenant.clone(), left);
        }
    }
}

/// The spilled events that this gateway knows of.
#[derive(Default)]
pub struct SpillIndex {
    state: Mutex<IndexState>,
    /// The number of this gateway's own entries.
    local_count: AtomicUsize,
    added: Notify,
}

impl SpillIndex {
    fn state(&self) -> MutexGuard<'_, IndexState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether any event is in the spill that this gateway's later events may have to stay behind. Takes no lock.
    pub fn has_own_entries(&self) -> bool {
        self.local_count.load(SeqCst) > 0
    }

    /// Returns whether a new event must go behind the events that this gateway has spilled to its lane.
    ///
    /// Under steady load some event is always in the spill, which would therefore never end. Once the drain has caught up,
    /// an event waits only behind those of its own group.
    pub fn must_spill(&self, lane: &Lane, group: &str, now: u64) -> bool {
        self.state().lanes.get(lane).is_some_and(|spill| {
            !spill.own_groups.is_empty()
                && (!spill.is_draining
                    || spill.oldest_age_ms(now) >= CAUGHT_UP_AGE_MS
                    || spill.own_groups.contains_key(&key_digest(group)))
        })
    }

    /// Returns whether a lane has an event of this group that later ones must stay behind.
    pub fn has_group(&self, lane: &Lane, group: &str) -> bool {
        let state = self.state();
        let spill = state.lanes.get(lane);
        spill.is_some_and(|spill| spill.own_groups.contains_key(&key_digest(group)))
    }

    /// Returns whether a lane has an event from before this position.
    pub fn has_earlier(&self, lane: &Lane, position: Uuid) -> bool {
        let state = self.state();
        let spill = state.lanes.get(lane);
        spill.is_some_and(|spill| spill.entries.range(..position).next().is_some())
    }

    /// Returns whether a group has an undecided event before `position`, in the lane of another account that is selected or has
    /// not been read yet.
    pub fn has_earlier_of_accounts(
        &self,
        (lane, group): (&Lane, &str),
        position: Uuid,
        is_selected: impl Fn(&str) -> bool,
    ) -> bool {
        let state = self.state();
        let mut lanes = state
            .undecided
            .earlier_lanes(lane, key_digest(group), position);
        lanes.any(|task| {
            task.account
                .get()
                .is_none_or(|account| is_selected(account))
        })
    }

    /// Returns the id under which a delivery is spilled. It sorts after the events of earlier processes, even if the clock
    /// has been set back since.
    pub fn position(&self, delivery: Uuid) -> Uuid {
        let inherited = &mut self.state().inherited;
        if delivery > *inherited {
            return delivery;
        }
        // The step is random, because other gateways may continue from the same id.
        let step = fastrand::u128(1..1 << 60);
        *inherited = Uuid::from_u128(inherited.as_u128().saturating_add(step));
        *inherited
    }

    /// Reserves room for an entry unless its tenant would exceed `limit` bytes. [`Self::finish_write`] must follow.
    ///
    /// The undecided events of an account must leave as much room as they take, so that one account cannot shut out the others.
    pub fn reserve(&self, lane: &Lane, entry: SpillEntry, limit: u64) -> bool {
        let mut state = self.state();
        let used = state.used.get(&lane.tenant).unwrap_or(&0) + entry.charged_bytes();
        let undecided = lane.account.and_then(|_| state.lanes.get(lane));
        let has_room = used + undecided.map_or(0, |spill| spill.bytes) <= limit;
        if has_room {
            state.used.insert(lane.tenant.clone(), used);
        }
        has_room
    }

    /// Ends a reservation, and adds the entry if it `is_written`.
    pub fn finish_write(&self, lane: Lane, entry: SpillEntry, is_written: bool) {
        let mut state = self.state();
        state.release(&lane.tenant, entry);
        if is_written {
            self.add(&mut state, lane, entry, true);
        }
    }

    fn add(&self, state: &mut IndexState, lane: Lane, entry: SpillEntry, is_own: bool) {
        let spill = state.lanes.entry(lane.clone()).or_insert_with(|| {
            let task = Arc::new(LaneTask {
                lane: lane.clone(),
                account: OnceLock::new(),
                wake: Notify::new(),
            });
            state.new_lanes.push(Arc::clone(&task));
            self.added.notify_one();
            LaneState {
                task,
                entries: BTreeMap::new(),
                own_groups: HashMap::new(),
                bytes: 0,
                is_draining: false,
            }
        });
        let (_, was_own) = spill.entries.entry(entry.delivery).or_insert_with(|| {
            *state.used.entry(lane.tenant).or_default() += entry.charged_bytes();
            spill.bytes += entry.charged_bytes();
            state.undecided.add(&spill.task, entry);
            (entry, false)
        });
        if is_own && !std::mem::replace(was_own, true) {
            *spill.own_groups.entry(entry.group).or_default() += 1;
            self.local_count.fetch_add(1, SeqCst);
        }
    }

    /// Adds the objects of a listing that were received before the time `before`, or that have been left out for too long.
    /// This may take long.
    pub fn add_listed(&self, objects: &[ListedObject], before: u64, is_own: bool) {
        let overdue_deferral = self
            .state()
            .deferred
            .take_if(|(_, since)| before.abs_diff(*since) >= MAX_DEFERRAL_MS);
        let (mut entries, later): (Vec<_>, Vec<_>) = objects
            .iter()
            .filter_map(SpillEntry::parse)
            .partition(|(_, entry)| {
                entry.received_at() < before
                    || overdue_deferral.is_some_and(|(newest, _)| entry.delivery <= newest)
            });
        if let Some(newest) = later.iter().map(|(_, entry)| entry.delivery).max() {
            self.state().deferred.get_or_insert((newest, before));
        }
        // A lane's task may take an entry as soon as it has been added.
        entries.sort_unstable_by_key(|(_, entry)| entry.delivery);
        if let Some((_, newest)) = entries.last().filter(|_| is_own) {
            self.state().inherited = newest.delivery;
        }
        for (lane, entry) in entries {
            self.add(&mut self.state(), lane, entry, is_own);
        }
        self.state().damaged = objects
            .iter()
            .filter(|object| object.key.ends_with(DAMAGED_SUFFIX))
            .count() as u64;
    }

    /// Removes an entry whose object no longer exists.
    pub fn remove(&self, lane: &Lane, delivery: Uuid) {
        let mut state = self.state();
        let Some(spill) = state.lanes.get_mut(lane) else {
            return;
        };
        let Some((entry, is_own)) = spill.entries.remove(&delivery) else {
            return;
        };
        spill.bytes -= entry.charged_bytes();
        if is_own {
            if let Some(count @ 2..) = spill.own_groups.remove(&entry.group) {
                spill.own_groups.insert(entry.group, count - 1);
            }
            self.local_count.fetch_sub(1, SeqCst);
        }
        state.undecided.remove(lane, entry);
        state.release(&lane.tenant, entry);
    }

    /// Waits for lanes that need a task to drain them. This method is cancel safe.
    pub async fn new_lanes(&self) -> Vec<Arc<LaneTask>> {
        self.added.notified().await;
        std::mem::take(&mut self.state().new_lanes)
    }

    /// Returns up to `limit` of a lane's oldest entries. If there are none, the lane's task must end.
    ///
    /// `stuck` has entries that keep failing. Those behind them in their groups are left out, to make room for other groups.
    pub fn oldest_entries(
        &self,
        lane: &Lane,
        limit: usize,
        stuck: &[SpillEntry],
    ) -> Vec<SpillEntry> {
        let mut state = self.state();
        let Some(LaneState { entries, .. }) = state.lanes.get(lane) else {
            return Vec::new();
        };
        let stuck: Vec<_> = stuck
            .iter()
            .filter(|entry| entries.contains_key(&entry.delivery))
            .collect();
        let can_move = |entry: &SpillEntry| {
            stuck
                .iter()
                .all(|first| first.group != entry.group || first.delivery >= entry.delivery)
        };
        let movable_entries: Vec<_> = entries
            .values()
            .map(|(entry, _)| *entry)
            .filter(can_move)
            .take(limit)
            .collect();
        if movable_entries.is_empty() {
            state.lanes.remove(lane);
        }
        movable_entries
    }

    /// Records whether the latest attempts to queue a lane's events succeeded.
    pub fn set_draining(&self, lane: &Lane, is_draining: bool) {
        if let Some(spill) = self.state().lanes.get_mut(lane) {
            spill.is_draining = is_draining;
        }
    }

    /// Returns the bytes of each tenant that has any.
    pub fn bytes_by_tenant(&self) -> HashMap<Name, u64> {
        self.state().used.clone()
    }

    /// Returns the totals at the time `now`.
    pub fn status(&self, now: u64) -> SpillStatus {
        let state = self.state();
        SpillStatus {
            events: state
                .lanes
                .values()
                .map(|spill| spill.entries.len() as u64)
                .sum(),
            bytes: state.used.values().sum(),
            oldest_seconds: state
                .lanes
                .values()
                .map(|spill| spill.oldest_age_ms(now))
                .max()
                .unwrap_or(0)
                / 1000,
            damaged: state.damaged,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lane_of(tenant: &str) -> Lane {
        Lane::new((&Name::new(tenant).unwrap(), &Name::new("s").unwrap()))
    }

    fn entry(at: u64, group: &str) -> SpillEntry {
        SpillEntry {
            delivery: uuid::Builder::from_unix_timestamp_millis(at, &[0; 10]).into_uuid(),
            group: key_digest(group),
            size: 1,
        }
    }

    fn write(index: &SpillIndex, tenant: &str, entry: SpillEntry) -> bool {
        let has_capacity = index.reserve(&lane_of(tenant), entry, 2 * MIN_CHARGED_BYTES);
        if has_capacity {
            index.finish_write(lane_of(tenant), entry, true);
        }
        has_capacity
    }

    #[test]
    fn a_source_spills_until_its_drain_has_caught_up_and_a_group_until_it_is_empty() {
        let index = SpillIndex::default();
        let lane = lane_of("t");
        let must_spill_at = |now| ["a", "b"].map(|group| index.must_spill(&lane, group, now));
        assert!(write(&index, "other", entry(1, "a")));
        assert_eq!(must_spill_at(10), [false, false]);
        assert!(write(&index, "t", entry(10, "a")));
        assert_eq!(must_spill_at(10), [true, true]);
        index.set_draining(&lane, true);
        assert_eq!(
            [must_spill_at(1009), must_spill_at(1010)],
            [[true, false], [true, true]]
        );
        index.remove(&lane, entry(10, "a").delivery);
        assert_eq!(must_spill_at(1010), [false, false]);
    }

    #[test]
    fn a_stuck_group_leaves_capacity_for_the_others_until_its_first_entry_is_gone() {
        let index = SpillIndex::default();
        let lane = lane_of("t");
        let entries = [entry(1, "a"), entry(2, "a"), entry(3, "a"), entry(4, "b")];
        let listed_objects = entries.map(|entry| ListedObject {
            key: entry.key(&lane),
            size: 1,
        });
        index.add_listed(&listed_objects, 9, true);
        assert_eq!(
            index.oldest_entries(&lane, 2, &entries[..1]),
            [entries[0], entries[3]]
        );
        index.remove(&lane, entries[0].delivery);
        assert_eq!(index.oldest_entries(&lane, 2, &entries[..1]), entries[1..3]);
    }

    #[test]
    fn the_entries_of_other_gateways_count_once_against_the_limit_and_block_nothing() {
        let index = SpillIndex::default();
        let lane = lane_of("t");
        let keys = [20, 10, 30]
            .map(|at| entry(at, "a").key(&lane))
            .into_iter()
            .chain([
                entry(5, "a").key(&lane) + DAMAGED_SUFFIX,
                "spill/check".into(),
            ]);
        let listed_objects: Vec<_> = keys.map(|key| ListedObject { key, size: 1 }).collect();
        for _ in 0..2 {
            index.add_listed(&listed_objects, 30, false);
        }
        assert_eq!(
            index.oldest_entries(&lane, 9, &[]),
            [entry(10, "a"), entry(20, "a")]
        );
        assert_eq!(
            index.status(2010),
            SpillStatus {
                events: 2,
                bytes: 2 * MIN_CHARGED_BYTES,
                oldest_seconds: 2,
                damaged: 1
            }
        );
        assert!(write(&index, "other", entry(40, "a")) && !write(&index, "t", entry(40, "a")));
        assert!(!index.must_spill(&lane, "a", 2010));
        index.remove(&lane, entry(10, "a").delivery);
        assert!(write(&index, "t", entry(40, "a")));
    }

    #[test]
    fn new_entries_follow_those_of_an_earlier_process_after_the_clock_was_set_back() {
        let index = SpillIndex::default();
        let source = lane_of("t");
        let earlier = entry(3_600_000, "a");
        let key = earlier.key(&source);
        index.add_listed(&[ListedObject { key, size: 1 }], u64::MAX, true);
        let mut expected = vec![earlier];
        for at in [10, 20, 3_600_001] {
            let mut new = entry(at, "a");
            new.delivery = index.position(new.delivery);
            assert!(index.reserve(&source, new, u64::MAX));
            index.finish_write(source.clone(), new, true);
            expected.push(new);
        }
        assert_eq!(index.oldest_entries(&source, 9, &[]), expected);
    }

    #[test]
    fn the_entries_of_other_gateways_are_found_after_the_clock_was_set_back() {
        let index = SpillIndex::default();
        let source = lane_of("t");
        let entries = [entry(3_600_000, "a"), entry(3_600_001, "a")];
        let listed_objects = entries.map(|entry| ListedObject {
            key: entry.key(&source),
            size: 1,
        });
        index.add_listed(&listed_objects[..1], 0, false);
        index.add_listed(&listed_objects, MAX_DEFERRAL_MS - 1, false);
        assert!(index.oldest_entries(&source, 9, &[]).is_empty());
        index.add_listed(&listed_objects, MAX_DEFERRAL_MS, false);
        assert_eq!(index.oldest_entries(&source, 9, &[]), entries[..1]);
        index.add_listed(&listed_objects, 2 * MAX_DEFERRAL_MS, false);
        assert_eq!(index.oldest_entries(&source, 9, &[]), entries);
    }
}
