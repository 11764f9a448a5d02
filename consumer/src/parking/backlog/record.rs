//! The stored records of a backlog. Times are in milliseconds since the Unix epoch.

use serde::{Deserialize, Serialize};

use crate::event::Event;
use crate::parking::{FailureRecord, ParkingError};

/// The number of departures from which a new one covers all event types, which bounds the size of a record.
const MAX_DEPARTURES: usize = 32;

/// Identifies the backlog of one ordering key at one destination.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct BacklogId {
    pub key: String,
    pub destination: String,
}

impl BacklogId {
    pub fn new(key: &str, destination: &str) -> Self {
        Self {
            key: key.to_owned(),
            destination: destination.to_owned(),
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum BacklogState {
    /// Workers deliver the entries when they are due.
    #[default]
    Waiting,
    /// The entries wait for an operator.
    Parked,
    /// The key is parked, and an operator has asked for its entries to be delivered.
    Retry,
}

/// The rate limit of an operator's retry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RetryRate {
    /// The maximum number of events per second, or 0 for no limit.
    pub per_second: u32,
    /// Whether all keys with this flag share the limit.
    pub is_shared: bool,
}

/// The exclusive right to attempt a key's entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaseRecord {
    pub worker: u64,
    /// Distinguishes the tasks of one worker.
    pub token: u64,
    pub until: u64,
}

/// The state of an event's retries, in a form that another worker can continue. Times are in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedRetries {
    pub counted: u32,
    pub failures: u32,
    /// The id of the circuit breaker that counted `deliveries`.
    pub breaker: u64,
    pub deliveries: u64,
    /// The time of the latest failure, since the Unix epoch.
    pub failed_at: u64,
    /// The time of saving, since the Unix epoch.
    pub saved_at: u64,
    /// The event's age at that time.
    pub age: u64,
    /// The destination's total paused time at that time.
    pub paused: u64,
}

/// The failed attempts of one event at one destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailureHistory {
    pub latest: FailureRecord,
    /// `None` if the attempts have ended, so that a retry starts counting again.
    pub retries: Option<SavedRetries>,
}

impl From<FailureRecord> for FailureHistory {
    fn from(latest: FailureRecord) -> Self {
        Self {
            latest,
            retries: None,
        }
    }
}

/// How an event was routed when it became an entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EntryRoute {
    pub tenant: String,
    pub source: String,
    pub kind: String,
    /// The other destinations, each of which has received the event or has an entry of its own.
    pub others: Vec<String>,
    /// Whether the event has passed the destination's filters, which then do not run again. It is false if they had yet to run,
    /// if the entry waits here on behalf of other destinations, and in the entries of earlier releases.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_passed: bool,
    /// The digest of the destination's filters, if they had yet to run when the entry was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_filters: Option<u64>,
    /// With `pending_filters`, the digest of the event's other destinations and their filters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_filters: Option<u64>,
}

impl EntryRoute {
    /// Returns the route as a key's record keeps it. The record has room for few routes, and does not need the filters.
    pub fn without_filters(&self) -> Self {
        Self {
            has_passed: false,
            pending_filters: None,
            other_filters: None,
            ..self.clone()
        }
    }
}

/// States that a change of the routes has kept events from a destination, although their [`EntryRoute::others`] name it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Departure {
    pub destination: String,
    /// The type of the events, or `None` for all types.
    pub kind: Option<String>,
}

/// The record of a key that has entries at a destination.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyRecord {
    pub id: BacklogId,
    /// A random number that every write replaces. A counter could repeat after the record has been deleted.
    pub version: i64,
    pub state: BacklogState,
    pub events: u64,
    /// The position of the first entry.
    pub first: String,
    /// No entry has a higher position than this.
    pub last: String,
    /// No entry is larger than this, in bytes.
    pub largest: usize,
    /// When the first entry was added.
    pub oldest: u64,
    /// The earliest time for the next attempt of a waiting key.
    pub due: u64,
    pub parked_at: u64,
    pub rate: RetryRate,
    pub lease: Option<LeaseRecord>,
    /// The number of leases on the first entry that were never released.
    pub interrupted: u32,
    /// The position and the failures of the entry that failed last.
    pub failure: Option<(String, FailureHistory)>,
    /// The route of the entry that was added last.
    pub route: EntryRoute,
    /// The distinct routes of earlier entries, which may have been removed since.
    pub earlier_routes: Vec<EntryRoute>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub departures: Vec<Departure>,
    /// Set instead of entries in the record of an incident; see `notify::store`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incident: Option<Box<str>>,
}

impl KeyRecord {
    pub fn is_waiting(&self) -> bool {
        self.state == BacklogState::Waiting
    }

    /// Returns the failures of the entry at `position`.
    pub fn failure_at(&self, position: &str) -> Option<&FailureHistory> {
        let (at, history) = self.failure.as_ref()?;
        (at == position).then_some(history)
    }

    /// Returns the routes of the entries, and possibly those of removed ones.
    pub fn routes(&self) -> impl Iterator<Item = &EntryRoute> {
        std::iter::once(&self.route).chain(&self.earlier_routes)
    }

    /// Returns the destinations that events of the type `kind` have departed from.
    pub fn departed_from<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a str> {
        self.departures
            .iter()
            .filter(move |departure| departure.kind.as_ref().is_none_or(|own| own == kind))
            .map(|departure| &*departure.destination)
    }

    /// Returns the other destinations that have received the event of an entry with this route, or will receive it.
    pub fn served<'a>(&self, route: &'a EntryRoute) -> Vec<&'a str> {
        let others = route.others.iter().map(String::as_str);
        others
            .filter(|other| !self.departed_from(&route.kind).any(|name| name == *other))
            .collect()
    }

    /// Records a departure. Returns whether the record has changed.
    pub fn add_departure(&mut self, destination: &str, kind: &str) -> bool {
        let is_new = destination != self.id.destination
            && !self.departed_from(kind).any(|name| name == destination);
        if is_new {
            self.departures.push(Departure {
                destination: destination.to_owned(),
                kind: (self.departures.len() < MAX_DEPARTURES).then(|| kind.to_owned()),
            });
        }
        is_new
    }
}

/// One event in a backlog. The event's `sequence` is its sequence number in the queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BacklogEntry {
    pub event: Event,
    pub added_at: u64,
    pub route: EntryRoute,
    /// The destination from whose backlog a change of the routes has moved the event.
    pub moved_from: Option<String>,
    /// Why the event is parked without an attempt, if it is.
    pub failed: Option<FailureRecord>,
}

impl BacklogEntry {
    /// Serializes the entry as JSON without the event's body, followed by a newline and the body.
    pub fn encode(&mut self) -> Result<Vec<u8>, ParkingError> {
        let body = std::mem::take(&mut self.event.body);
        let head = serde_json::to_vec(self);
        self.event.body = body;
        Ok([&head?[..], b"\n", self.event.body.as_bytes()].concat())
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, ParkingError> {
        let (head, body) = crate::parking::split_body(bytes)?;
        let mut entry: Self = serde_json::from_slice(head)?;
        body.clone_into(&mut entry.event.body);
        Ok(entry)
    }
}

/// An entry that has been read from the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PlacedEntry {
    pub position: String,
    /// The stored size in bytes.
    pub size: usize,
    pub entry: BacklogEntry,
}
