//! The stored records of a backlog. Times are in milliseconds since the Unix epoch.

use hookgate_message::Received;
use hookgate_policy::clock::{milliseconds, wall_ms};
use hookgate_policy::damaged;
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::retries::SavedRetries;
use hookgate_policy::unrouted::WITHOUT_ROUTE_PREFIX;
use serde::{Deserialize, Serialize};

use crate::copied_range::CopiedRange;
use crate::route_check::RouteCheck;
use crate::usage::KeyUsage;
use crate::{ParkingError, checksum, lease_duration};

/// The maximum length of [`KeyRecord::earlier_routes`], which bounds the size of a record.
const MAX_EARLIER_ROUTES: usize = 15;

/// The difference between the clocks of two workers, in milliseconds, that does not count as a step.
pub const MAX_CLOCK_SKEW: u64 = 5000;

/// The start of the error of a key that waits for entries which are parked at another destination.
pub const BEHIND_PARKED_PREFIX: &str = "this event has to wait for the key's parked events at";

/// The start of a failure that release 0.4.0 stored with entries that had not failed. Entries never change, so it is removed
/// whenever one is read.
pub const BEHIND_HANDOVER_PREFIX: &str = "this event arrived while earlier ones were moving here:";

/// Returns whether an error is that of a suspended key.
pub(crate) fn is_suspension(error: &str) -> bool {
    error.starts_with(WITHOUT_ROUTE_PREFIX) || error.starts_with(BEHIND_PARKED_PREFIX)
}

/// Returns whether `name` is that of a [held backlog](super::held).
pub fn is_held_backlog(name: &str) -> bool {
    name.ends_with("/(held)")
}

/// Returns the destination of a backlog, or `None` if it stands for all destinations.
pub fn destination_of(backlog: &str) -> Option<&str> {
    (!is_held_backlog(backlog)).then_some(backlog)
}

/// Identifies the backlog of one ordering key at one destination.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BacklogId {
    /// The ordering key.
    pub key: String,
    /// The destination's name.
    pub destination: String,
}

impl BacklogId {
    /// Identifies a key at a destination.
    pub fn new(key: &str, destination: &str) -> Self {
        Self {
            key: key.to_owned(),
            destination: destination.to_owned(),
        }
    }
}

/// The state of a key at one destination.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BacklogState {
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
pub struct RetryRate {
    /// The maximum number of events per second, or 0 for no limit.
    pub per_second: u32,
    /// Whether all keys with this flag share the limit.
    pub is_shared: bool,
}

/// The exclusive right to attempt a key's entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRecord {
    /// The id of the worker that holds the lease.
    pub worker: u64,
    /// Distinguishes the tasks of one worker.
    pub token: u64,
    /// The end of the lease, in milliseconds since the Unix epoch.
    pub until: u64,
}

/// The failed attempts of one event at one destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureHistory {
    /// The most recent failure.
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
pub struct EntryRoute {
    /// The tenant's name.
    pub tenant: String,
    /// The source's name.
    pub source: String,
    /// The event's type.
    pub kind: String,
    /// The other destinations, each of which has received the event or has an entry of its own.
    pub others: Vec<String>,
    /// All destinations whose routes matched, whatever their filters said, sorted. `None` in the entries of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub matched: Option<Vec<String>>,
    /// Whether the event has passed the destination's filters, which then do not run again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_passed: bool,
    /// The digest of the destination's filters, if they had yet to run when the entry was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_filters: Option<u64>,
    /// With `pending_filters`, the digest of the event's other destinations and their filters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_filters: Option<u64>,
    /// With `pending_filters`, a digest of each undecided destination and its filters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undecided: Vec<u64>,
}

impl EntryRoute {
    /// Copies the attributes by which an event is routed.
    pub fn of(event: &Received<'_>) -> Self {
        Self {
            tenant: event.tenant.to_owned(),
            source: event.source.to_owned(),
            kind: event.kind.to_owned(),
            ..Self::default()
        }
    }

    /// Returns the route as a key's record keeps it. The record has room for few routes, and does not need the details.
    #[must_use]
    pub fn summary(&self) -> Self {
        Self {
            tenant: self.tenant.clone(),
            source: self.source.clone(),
            kind: self.kind.clone(),
            others: self.others.clone(),
            ..Self::default()
        }
    }

    /// Returns whether the entry may be the only copy for all destinations that `others` lacks. Releases up to 0.3.0 store
    /// a new event like that, behind a backlog that is moving.
    pub fn may_stand_for_others(&self) -> bool {
        self.matched.is_none() && !self.has_passed && self.pending_filters.is_none()
    }
}

/// States that a change of the routes has kept events from a destination, although their [`EntryRoute::others`] name it.
/// Only releases up to 0.3.0 added departures.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    /// The destination's name.
    pub destination: String,
    /// The type of the events, or `None` for all types.
    pub kind: Option<String>,
}

/// The record of a key that has entries at a destination.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRecord {
    /// The ordering key and the destination.
    pub id: BacklogId,
    /// A random number that every write replaces. A counter could repeat after the record has been deleted.
    pub version: i64,
    /// Whether the entries are delivered or parked.
    pub state: BacklogState,
    /// The number of entries.
    pub events: u64,
    /// The entries that count against the tenant's limits.
    #[serde(default, skip_serializing_if = "KeyUsage::is_empty")]
    pub usage: KeyUsage,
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
    /// When the key was parked, in milliseconds since the Unix epoch.
    pub parked_at: u64,
    /// The rate limit of an operator's retry.
    pub rate: RetryRate,
    /// The lease of the worker that is processing the key.
    pub lease: Option<LeaseRecord>,
    /// The number of leases on the first entry that were never released.
    pub interrupted: u32,
    /// The position and the failures of the entry that failed last.
    pub failure: Option<(String, FailureHistory)>,
    /// In a held record, the route of the entry that has `failure`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_route: Option<Box<EntryRoute>>,
    /// The route of the entry that was added last.
    pub route: EntryRoute,
    /// The distinct routes of earlier entries, which may have been removed since.
    pub earlier_routes: Vec<EntryRoute>,
    /// The handovers of entries to other destinations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub departures: Vec<Departure>,
    /// The entries that the latest handover has copied, and that also stay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied: Option<CopiedRange>,
    /// The routes with which the entries agree.
    #[serde(default)]
    pub check: RouteCheck,
    /// When an operator asked for a retry with the current routes. Other causes of a retry, such as `skip`, do not set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retried_at: Option<u64>,
    /// The time of the latest write, or 0 if it is unknown.
    #[serde(default)]
    pub written_at: u64,
    /// Set instead of entries in the record of an incident; see `notify::store`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incident: Option<Box<str>>,
}

impl KeyRecord {
    /// Returns whether the key's state is [`BacklogState::Waiting`].
    pub fn is_waiting(&self) -> bool {
        self.state == BacklogState::Waiting
    }

    /// Returns whether the key is parked because of a change of the routes, and continues by itself.
    pub fn is_suspended(&self) -> bool {
        self.failure_at_destination()
            .is_some_and(|failed| failed.attempts == 0 && is_suspension(&failed.error))
    }

    /// Returns whether the key is parked because an outage outlasted its retries. It continues when the outage ends.
    pub fn is_expired(&self) -> bool {
        self.failure_at_destination()
            .is_some_and(FailureRecord::is_expiry)
    }

    /// Returns the failure of a key that is parked at a single destination.
    fn failure_at_destination(&self) -> Option<&FailureRecord> {
        let (_, history) = self.failure.as_ref()?;
        (self.state == BacklogState::Parked && !self.is_held()).then_some(&history.latest)
    }

    /// Returns whether the entries have yet to be routed.
    pub fn is_held(&self) -> bool {
        is_held_backlog(&self.id.destination)
    }

    /// Returns false if [`Self::routes`] may lack the route of an entry.
    pub fn lists_all_routes(&self) -> bool {
        self.earlier_routes.len() < MAX_EARLIER_ROUTES
    }

    /// Returns the failures of the entry at `position`.
    pub fn failure_at(&self, position: &str) -> Option<&FailureHistory> {
        let (at, history) = self.failure.as_ref()?;
        (at == position).then_some(history)
    }

    /// Returns the latest failure of one of the record's entries.
    pub fn latest_failure<'a>(&'a self, entry: &'a PlacedEntry) -> Option<&'a FailureRecord> {
        let history = self.failure_at(&entry.position);
        (history.map(|history| &history.latest)).or(entry.entry.failed.as_ref())
    }

    /// Returns the routes of the entries, and possibly those of removed ones.
    pub fn routes(&self) -> impl Iterator<Item = &EntryRoute> {
        std::iter::once(&self.route).chain(&self.earlier_routes)
    }

    /// Returns the destinations that events of the type `kind` have departed from.
    fn departed_from<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a str> {
        self.departures
            .iter()
            .filter(move |departure| {
                departure
                    .kind
                    .as_ref()
                    .is_none_or(|departure_kind| departure_kind == kind)
            })
            .map(|departure| &*departure.destination)
    }

    /// Returns the other destinations that have received the event of an entry with this route, or will receive it.
    pub fn served<'a>(&self, route: &'a EntryRoute) -> Vec<&'a str> {
        let other_destinations = route.others.iter().map(String::as_str);
        other_destinations
            .filter(|other| !self.departed_from(&route.kind).any(|name| name == *other))
            .collect()
    }

    /// Moves the times back if the record was written in the future, which means that a clock has been set back.
    pub fn correct_times(&mut self, now: u64) {
        let lease_length = milliseconds(lease_duration());
        let written_at = if self.written_at == 0 {
            let failed_at = self
                .failure
                .as_ref()
                .map(|(_, history)| history.latest.last_at);
            let leased_at = self
                .lease
                .map(|lease| lease.until.saturating_sub(lease_length));
            failed_at
                .max(leased_at)
                .unwrap_or_default()
                .max(self.oldest)
        } else {
            self.written_at
        };
        if written_at > now + MAX_CLOCK_SKEW {
            self.due = now + self.due.saturating_sub(written_at);
            self.oldest = self.oldest.saturating_sub(written_at - now);
            self.parked_at = self.parked_at.min(now);
            self.retried_at = None;
            if let Some(lease) = &mut self.lease {
                lease.until = lease.until.min(now + lease_length);
            }
        }
    }
}

/// One event in a backlog. The event's `sequence` is its sequence number in the queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BacklogEntry {
    /// The stored event.
    pub event: Event,
    /// When the entry was added, in milliseconds since the Unix epoch.
    pub added_at: u64,
    /// The attributes by which the event was routed.
    pub route: EntryRoute,
    /// The destination from whose backlog a change of the routes has moved the event.
    pub moved_from: Option<String>,
    /// Why the event is parked without an attempt, if it is.
    pub failed: Option<FailureRecord>,
    /// Whether the event parked its key in the held backlog, or was added behind one that had.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_parked_for_all: bool,
}

impl BacklogEntry {
    /// Returns the name under which the history has the entry's state. The empty name stands for all destinations.
    pub fn name_in_history<'a>(&self, id: &'a BacklogId) -> &'a str {
        if self.is_parked_for_all {
            ""
        } else {
            &id.destination
        }
    }

    /// Serializes the entry as JSON without the event's body, followed by a newline and the body.
    pub fn encode(&mut self) -> Result<Vec<u8>, ParkingError> {
        let body = std::mem::take(&mut self.event.body);
        let json = checksum::encode(self, Some(&body));
        self.event.body = body;
        json.map(String::into_bytes)
    }

    /// Verifies and parses a stored entry.
    pub fn decode(bytes: &[u8]) -> Result<Self, ParkingError> {
        let (head, body) = crate::split_body(checksum::verified(bytes)?)?;
        let mut entry: Self = serde_json::from_slice(head)?;
        body.clone_into(&mut entry.event.body);
        entry
            .failed
            .take_if(|failed| failed.error.starts_with(BEHIND_HANDOVER_PREFIX));
        Ok(entry)
    }

    /// Returns the placeholder of an entry that cannot be decoded.
    pub(super) fn damaged_placeholder(key: &str, position: &str, bytes: &[u8]) -> Self {
        let salvaged_entry = damaged::salvage::<Self>(bytes);
        Self {
            added_at: salvaged_entry
                .as_ref()
                .map_or_else(wall_ms, |entry| entry.added_at),
            route: salvaged_entry
                .as_ref()
                .map(|entry| entry.route.clone())
                .unwrap_or_default(),
            is_parked_for_all: (salvaged_entry.as_ref()).is_some_and(|it| it.is_parked_for_all),
            event: damaged::placeholder(salvaged_entry.map(|entry| entry.event), key, position),
            moved_from: None,
            failed: Some(damaged::failure()),
        }
    }
}

/// An entry that has been read from the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacedEntry {
    /// The entry's sort key within its ordering key.
    pub position: String,
    /// The stored size in bytes.
    pub size: usize,
    /// The stored entry.
    pub entry: BacklogEntry,
}
