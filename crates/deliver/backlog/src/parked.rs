//! Presents a key that is parked in several backlogs as one parked key. An event that is parked for several destinations
//! appears, and counts, once for each.

use std::collections::BTreeMap;
use std::sync::Arc;

use hookgate_policy::clock::wall_ms;
use hookgate_policy::event::Event;

use crate::change::{Change, CommandKind};
use crate::record::{BacklogId, BacklogState, KeyRecord, PlacedEntry, RetryRate, destination_of};
use crate::store::{BacklogStore, after_position};
use crate::{Backlog, KEYS_PAGE_SIZE, Key, KeyState, ParkedEvent, ParkingError};

/// Selects among the events of a parked key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParkedScope<'a> {
    /// All parked events.
    Everything,
    /// The events that are parked in the backlog of this name.
    Destination(&'a str),
    /// The keys that start with `prefix`. With `destinations`, only the events that are parked for one of them alone.
    /// The empty name adds the keys that are parked for all destinations and concern only these.
    Range {
        /// The common start of the keys.
        prefix: &'a str,
        /// The destinations to include, or `None` for all.
        destinations: Option<&'a [String]>,
    },
}

impl ParkedScope<'_> {
    /// Returns whether a key that does not sort before the scope's first key is in the scope.
    fn includes_key(self, key: &str) -> bool {
        match self {
            Self::Range { prefix, .. } => key.starts_with(prefix),
            Self::Everything | Self::Destination(_) => true,
        }
    }

    fn includes(self, record: &KeyRecord) -> bool {
        let is_selected = match self {
            Self::Everything => true,
            Self::Destination(name) => record.id.destination == name,
            Self::Range { destinations, .. } => destinations.is_none_or(|names| {
                if record.is_held() {
                    names.iter().any(String::is_empty) && record.concerns_only(names)
                } else {
                    names.contains(&record.id.destination)
                }
            }),
        };
        is_selected && !record.is_waiting()
    }
}

/// The records that make up a parked key.
#[derive(Debug, Default)]
pub struct ParkedParts {
    /// One record for each backlog.
    pub records: Vec<KeyRecord>,
}

impl ParkedParts {
    /// Returns the combined record. The key is being retried while any part of it is.
    pub fn combined(&self) -> Option<Key> {
        let parts = self.records.iter().map(|record| Key {
            state: match record.state {
                BacklogState::Retry => KeyState::Retry,
                BacklogState::Parked | BacklogState::Waiting => KeyState::Parked,
            },
            since: record.parked_at,
            rate: record.rate.per_second,
            shares_rate: record.rate.is_shared,
            events: record.events,
        });
        parts.reduce(|one, other| Key {
            since: one.since.min(other.since),
            events: one.events + other.events,
            ..if one.state == KeyState::Retry {
                one
            } else {
                other
            }
        })
    }
}

/// The parked keys of a store, within a scope.
#[derive(Clone, Copy)]
pub struct ParkedKeys<'a> {
    pub(crate) store: &'a dyn BacklogStore,
    pub(crate) scope: ParkedScope<'a>,
}

impl dyn BacklogStore {
    /// Selects all parked events.
    pub fn parked_keys(&self) -> ParkedKeys<'_> {
        ParkedKeys {
            store: self,
            scope: ParkedScope::Everything,
        }
    }
}

impl ParkedKeys<'_> {
    /// Returns the combined state of a key's parked parts.
    pub async fn key(self, group: &str) -> Result<Option<Key>, ParkingError> {
        Ok(self.parts(group).await?.combined())
    }

    pub(crate) async fn parts(self, group: &str) -> Result<ParkedParts, ParkingError> {
        let mut records = self.store.records(group).await?;
        records.retain(|record| self.scope.includes(record));
        Ok(ParkedParts { records })
    }

    /// In a range, the result includes the keys that have no part in the scope, which limits the work of one call.
    pub(crate) async fn parked_parts(
        self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, ParkedParts)>, ParkingError> {
        let mut keys = BTreeMap::<String, ParkedParts>::new();
        let mut cursor = BacklogId::new(after.unwrap_or_default(), &char::MAX.to_string());
        // Read beyond `limit` keys, so that the last of them has all of its records.
        let page_size = limit.saturating_add(1).min(KEYS_PAGE_SIZE + 1);
        while keys.len() <= limit {
            let page = self.store.parked(&cursor, page_size).await?;
            let next_cursor = page.get(page_size - 1).map(|last| last.id.clone());
            for record in page {
                if self.scope.includes(&record) {
                    keys.entry(record.id.key.clone())
                        .or_default()
                        .records
                        .push(record);
                } else if matches!(self.scope, ParkedScope::Range { .. }) {
                    keys.entry(record.id.key).or_default();
                }
            }
            let Some(next_cursor) =
                next_cursor.filter(|next_cursor| self.scope.includes_key(&next_cursor.key))
            else {
                break;
            };
            cursor = next_cursor;
        }
        let keys = keys.into_iter().take(limit);
        Ok(keys
            .take_while(|(key, _)| self.scope.includes_key(key))
            .collect())
    }

    /// Returns up to `limit` parked keys that sort after `after`.
    pub async fn keys(
        self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Key)>, ParkingError> {
        let parts = self.parked_parts(after, limit).await?.into_iter();
        Ok(parts
            .filter_map(|(group, parts)| Some((group, parts.combined()?)))
            .collect())
    }

    /// A page exceeds `limit` if it would otherwise end between two copies of an event. The scope of one destination
    /// also includes the entries of a key that is waiting.
    pub async fn events(
        self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ParkedEvent>, ParkingError> {
        let located_events = self.events_with_destination(group, after, limit).await?;
        Ok(located_events
            .into_iter()
            .map(|(_, parked)| parked)
            .collect())
    }

    /// Like [`Self::events`]. Each event comes with the name of its backlog.
    pub(crate) async fn events_with_destination(
        self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, ParkedEvent)>, ParkingError> {
        let mut events = Vec::new();
        let records = self.store.records(group).await?;
        let start_position = after.map(after_position).unwrap_or_default();
        let selected_records = records.iter().filter(|record| {
            self.scope.includes(record)
                || self.scope == ParkedScope::Destination(&record.id.destination)
        });
        for record in selected_records {
            let entries = self
                .store
                .entries(&record.id, &start_position, limit)
                .await?;
            events.extend(entries.into_iter().map(|entry| {
                (
                    record.id.destination.clone(),
                    parked_event(entry, record, &records),
                )
            }));
        }
        events.sort_by(|(_, one), (_, other)| sort_key(one).cmp(&sort_key(other)));
        let last = events
            .get(limit.saturating_sub(1))
            .map(|(_, last)| last.event.sequence.clone());
        events.retain(|(_, parked)| {
            last.as_ref()
                .is_none_or(|last| parked.event.sequence <= *last)
        });
        Ok(events)
    }
}

/// Sorts by position. Among the copies of an event, one that has failed comes first.
fn sort_key(parked: &ParkedEvent) -> (&str, bool) {
    (&parked.event.sequence, parked.failed.is_none())
}

/// Converts an entry of `record`. `records` are all records of its key.
fn parked_event(
    placed_entry: PlacedEntry,
    record: &KeyRecord,
    records: &[KeyRecord],
) -> ParkedEvent {
    let PlacedEntry {
        position,
        mut entry,
        ..
    } = placed_entry;
    let is_pending_at = |name: &String| {
        records
            .iter()
            .any(|other| other.id.destination == *name && other.first <= position)
    };
    entry.route.others.retain(|name| !is_pending_at(name));
    let latest_failure = record
        .failure_at(&position)
        .map(|history| history.latest.clone());
    entry.event.sequence = position;
    ParkedEvent {
        event: entry.event,
        parked_at: entry.added_at.max(record.parked_at),
        failed: latest_failure.or(entry.failed),
        done: entry.route.others,
        acknowledged: true,
    }
}

/// The events that a change has removed from backlogs, without their bodies. Each comes with the name of its backlog.
pub type RemovedEntries = Vec<(String, Event)>;

/// Applies an operator's change within a scope.
pub async fn change(
    store: Arc<dyn BacklogStore>,
    scope: ParkedScope<'_>,
    change: &Change,
) -> Result<RemovedEntries, ParkingError> {
    let mut audit = change.audit.clone();
    let only_destination = match scope {
        ParkedScope::Destination(name) => Some(name),
        ParkedScope::Range { destinations, .. } => destinations.map(|names| match names {
            [name] => name.as_str(),
            _ => "the tenant's destinations",
        }),
        ParkedScope::Everything => None,
    };
    if let Some(name) = only_destination.and_then(destination_of) {
        let reason = format!("(only at {name}) {}", change.audit.reason);
        reason.trim_end().clone_into(&mut audit.reason);
    }
    // The audit record must be durable before anything else changes.
    store.write_audit(&audit).await?;
    let backlog = Backlog::new(store);
    let rate = RetryRate {
        per_second: change.audit.rate,
        is_shared: change.shares_rate(),
    };
    let mut steps_by_key = BTreeMap::<&str, Vec<_>>::new();
    for step in &change.steps {
        steps_by_key.entry(&step.group).or_default().push(step);
    }
    let backlog = &backlog;
    let retried_at =
        matches!(change.audit.what, CommandKind::Retry | CommandKind::Replay).then(wall_ms);
    let keys = steps_by_key.into_iter().map(|(group, steps)| async move {
        let records = backlog.store.records(group).await?;
        let mut removed_entries = RemovedEntries::new();
        for record in records.into_iter().filter(|record| scope.includes(record)) {
            let destination = record.id.destination.clone();
            let mut key = backlog.key(record.id.clone(), Some(record));
            for step in &steps {
                let state = match step.state {
                    KeyState::Parked => BacklogState::Parked,
                    KeyState::Retry => BacklogState::Retry,
                };
                let mut positions = step.remove.clone();
                positions.dedup();
                let events = key
                    .change_parked(&positions, state, rate, retried_at)
                    .await?;
                removed_entries
                    .extend(events.into_iter().map(|event| (destination.clone(), event)));
            }
        }
        Ok::<_, ParkingError>(removed_entries)
    });
    let removed_entries = futures_util::future::try_join_all(keys).await?;
    Ok(removed_entries.into_iter().flatten().collect())
}
