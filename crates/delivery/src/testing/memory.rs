//! A parking store in memory. It passes the contract tests of the real stores.

mod backlog;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;

use crate::clock::milliseconds;
use crate::event::Event;
use crate::parking::backlog::record::{BacklogId, KeyRecord, PlacedEntry};
use crate::parking::command::{Audit, Change};
use crate::parking::store::ParkedStore;
use crate::parking::{
    COLLISION_SUFFIX, FINISHED, Key, KeyState, LEASE_DURATION, ParkedEvent, ParkingError,
};

/// A key that is parked for all destinations.
pub struct ParkedKey {
    key: Key,
    events: BTreeMap<String, ParkedEvent>,
    /// The process that holds the lease, and the end of the lease.
    lease: Option<(usize, u64)>,
}

/// The data that all processes of a store share.
#[derive(Default)]
pub struct Contents {
    /// The keys that are parked for all destinations.
    pub parked: BTreeMap<String, ParkedKey>,
    /// The key records of the backlogs.
    pub records: BTreeMap<BacklogId, KeyRecord>,
    /// The entries of each key, by position.
    pub entries: BTreeMap<BacklogId, BTreeMap<String, PlacedEntry>>,
    totals: BTreeMap<(String, String), u64>,
    progress: BTreeMap<String, Vec<String>>,
    settings: BTreeMap<String, String>,
    audit: Vec<Audit>,
}

/// One process's access to a store in memory.
#[derive(Clone)]
pub struct MemoryParking {
    contents: Arc<Mutex<Contents>>,
    link: Arc<dyn StoreLink>,
    process: usize,
    is_local: bool,
}

impl Default for MemoryParking {
    fn default() -> Self {
        Self {
            contents: Arc::default(),
            link: Arc::new(ReliableLink),
            process: 0,
            is_local: false,
        }
    }
}

/// A change to the store. Events are identified by their ids.
pub enum StoreChange<'a> {
    /// An event was stored for a destination, or for all destinations if the name is empty.
    Stored(&'a str, &'a str),
    /// An event was removed for a destination, or for all destinations if the name is empty.
    Removed(&'a str, &'a str),
    /// An audit record lists an event as removed.
    Audited(&'a str),
    /// A write left the store inconsistent.
    Invalid(String),
}

/// One process's connection to the store, through which a test injects faults and observes changes.
#[async_trait]
pub trait StoreLink: Send + Sync + 'static {
    /// Returns the number of the process.
    fn process(&self) -> usize {
        0
    }

    /// Delays a request or a response.
    async fn delay(&self) {
        tokio::task::yield_now().await;
    }

    /// Decides whether a request or a response is lost.
    fn is_lost(&self) -> bool {
        false
    }

    /// Observes a change.
    fn changed(&self, _change: StoreChange<'_>) {}
}

struct ReliableLink;

impl StoreLink for ReliableLink {}

impl ParkedKey {
    /// Returns the position at which an event is stored, or would be.
    fn position(&self, event: &Event) -> String {
        let mut position = event.sequence.clone();
        while (self.events.get(&position)).is_some_and(|other| other.event.effect != event.effect) {
            position.push(COLLISION_SUFFIX);
        }
        position
    }
}

impl Contents {
    fn done_destinations(&self, idempotency_key: &str) -> Vec<String> {
        self.progress
            .get(idempotency_key)
            .cloned()
            .unwrap_or_default()
    }

    /// Adds an event to its key. Returns the key unless the event is already there.
    fn add(&mut self, mut parked: ParkedEvent, link: &dyn StoreLink) -> Option<&mut Key> {
        let stored_key = self.parked.get_mut(parked.event.group())?;
        parked.event.sequence = stored_key.position(&parked.event);
        if stored_key.events.contains_key(&parked.event.sequence) {
            return None;
        }
        let event = parked.event.id();
        link.changed(StoreChange::Stored(event, ""));
        self.progress.remove(&parked.event.effect);
        stored_key
            .events
            .insert(parked.event.sequence.clone(), parked);
        stored_key.key.events += 1;
        Some(&mut stored_key.key)
    }

    fn finish(&mut self, group: &str, sequence: &str, link: &dyn StoreLink) -> bool {
        if let Some(stored) = self.parked.get_mut(group)
            && let Some(parked) = stored.events.remove(sequence)
        {
            let event = parked.event.id();
            link.changed(StoreChange::Removed(event, ""));
            stored.key.events -= 1;
            self.progress.remove(&parked.event.effect);
            if !parked.acknowledged {
                self.progress
                    .insert(parked.event.effect, vec![FINISHED.into()]);
            }
        }
        self.parked.retain(|_, stored| stored.key.events > 0);
        !self.parked.contains_key(group)
    }
}

impl MemoryParking {
    /// Returns another process's access to the same store. A local store serves one worker at a time.
    #[must_use]
    pub fn with_link(&self, link: impl StoreLink, is_local: bool) -> Self {
        Self {
            contents: Arc::clone(&self.contents),
            process: link.process(),
            link: Arc::new(link),
            is_local,
        }
    }

    /// Returns access to the same store for a process with the next number.
    #[must_use]
    pub fn for_another_worker(&self) -> Self {
        let mut other_worker = self.clone();
        other_worker.process += 1;
        other_worker
    }

    /// Locks the data, without delays or faults.
    pub fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap()
    }

    async fn call<T>(&self, operation: impl FnOnce(&mut Contents) -> T) -> Result<T, ParkingError> {
        self.link.delay().await;
        let result = (!self.link.is_lost()).then(|| operation(&mut self.contents()));
        self.link.delay().await;
        let result = result.filter(|_| !self.link.is_lost());
        result.ok_or_else(|| ParkingError::Database("a simulated failure".into()))
    }
}

#[async_trait]
impl ParkedStore for MemoryParking {
    async fn park_event(&self, parked: &ParkedEvent, now: u64) -> Result<(), ParkingError> {
        let new_key = ParkedKey {
            key: Key {
                state: KeyState::Parked,
                since: now,
                rate: 0,
                shares_rate: false,
                events: 0,
            },
            events: BTreeMap::new(),
            lease: None,
        };
        self.call(|contents| {
            let group = parked.event.group().to_owned();
            contents.parked.entry(group).or_insert(new_key);
            if let Some(key) = contents.add(parked.clone(), &*self.link) {
                key.state = KeyState::Parked;
            }
        })
        .await
    }

    async fn append_if_parked(&self, event: &Event, now: u64) -> Result<bool, ParkingError> {
        self.call(|contents| {
            let done = contents.done_destinations(&event.effect);
            let parked = ParkedEvent::waiting(event.clone(), done, now);
            contents.add(parked, &*self.link);
            contents.parked.contains_key(event.group())
        })
        .await
    }

    async fn lease_key(&self, group: &str, now: u64) -> Result<Option<Key>, ParkingError> {
        let length = milliseconds(LEASE_DURATION);
        self.call(|contents| {
            let stored = contents.parked.get_mut(group)?;
            let is_leased_elsewhere = stored.lease.is_some_and(|(process, until)| {
                process != self.process && (now..=now + 2 * length).contains(&until)
            });
            if stored.key.state != KeyState::Retry || (is_leased_elsewhere && !self.is_local) {
                return None;
            }
            stored.lease = Some((self.process, now + length));
            Some(stored.key.clone())
        })
        .await
    }

    async fn remove_event(&self, group: &str, sequence: &str) -> Result<bool, ParkingError> {
        self.call(|contents| contents.finish(group, sequence, &*self.link))
            .await
    }

    async fn mark_acknowledged(&self, event: &Event) -> Result<(), ParkingError> {
        self.call(|contents| {
            let stored = contents.parked.get_mut(event.group());
            match stored.and_then(|stored| stored.events.get_mut(&stored.position(event))) {
                Some(parked) => parked.acknowledged = true,
                None => _ = contents.progress.remove(&event.effect),
            }
        })
        .await
    }

    async fn record_failure(&self, parked: &ParkedEvent) -> Result<(), ParkingError> {
        let event = &parked.event;
        self.call(|contents| {
            if let Some(stored) = contents.parked.get_mut(event.group())
                && let Some(before) = stored.events.get_mut(&event.sequence)
            {
                before.failed.clone_from(&parked.failed);
                before.done.clone_from(&parked.done);
                contents.progress.remove(&event.effect);
                if stored.events.keys().next() == Some(&event.sequence) {
                    stored.key.state = KeyState::Parked;
                    stored.lease = None;
                }
            }
        })
        .await
    }

    async fn read_progress(&self, idempotency_key: &str) -> Result<Vec<String>, ParkingError> {
        self.call(|contents| contents.done_destinations(idempotency_key))
            .await
    }

    async fn write_progress(
        &self,
        idempotency_key: &str,
        done: &[String],
    ) -> Result<(), ParkingError> {
        self.call(|contents| {
            _ = contents
                .progress
                .insert(idempotency_key.into(), done.into());
        })
        .await
    }

    async fn delete_progress(&self, idempotency_key: &str) -> Result<(), ParkingError> {
        self.call(|contents| _ = contents.progress.remove(idempotency_key))
            .await
    }

    async fn audit_records(&self, limit: usize) -> Result<Vec<Audit>, ParkingError> {
        self.call(|contents| contents.audit.iter().rev().take(limit).cloned().collect())
            .await
    }

    async fn key_for_all(&self, group: &str) -> Result<Option<Key>, ParkingError> {
        self.call(|contents| Some(contents.parked.get(group)?.key.clone()))
            .await
    }

    async fn keys_for_all(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Key)>, ParkingError> {
        self.call(|contents| {
            let keys = contents.parked.iter();
            keys.filter(|(group, _)| Some(group.as_str()) > after)
                .take(limit)
                .map(|(group, stored)| (group.clone(), stored.key.clone()))
                .collect()
        })
        .await
    }

    async fn events_for_all(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ParkedEvent>, ParkingError> {
        self.call(|contents| {
            let key = contents.parked.get(group).into_iter();
            key.flat_map(|stored| stored.events.values())
                .filter(|parked| Some(&*parked.event.sequence) > after)
                .take(limit)
                .cloned()
                .collect()
        })
        .await
    }

    async fn change_for_all(&self, change: &Change) -> Result<(), ParkingError> {
        self.call(|contents| {
            contents.audit.push(change.audit.clone());
            for id in &change.audit.removed {
                self.link.changed(StoreChange::Audited(id));
            }
            for step in &change.steps {
                for sequence in &step.remove {
                    contents.finish(&step.group, sequence, &*self.link);
                }
                if let Some(stored) = contents.parked.get_mut(&step.group) {
                    stored.key.state = step.state;
                    stored.key.rate = change.audit.rate;
                    stored.key.shares_rate = change.shares_rate();
                }
            }
        })
        .await
    }
}
