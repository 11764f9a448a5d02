//! The answer to a command, as `--json` prints it.

use serde::{Deserialize, Serialize};

use crate::parking::{Key, KeyState, ParkedEvent};

/// The keys that a command found, as they were before it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// The keys, by name.
    pub keys: Vec<Row>,
    /// Set where something was changed.
    pub changed: bool,
    /// The last key that was looked at, where more stand after it.
    pub next: Option<String>,
    /// The keys that `skip` left alone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spared: Vec<Row>,
}

impl Report {
    /// Adds the next page.
    pub fn extend(&mut self, page: Self) {
        self.keys.extend(page.keys);
        self.spared.extend(page.spared);
        self.changed |= page.changed;
        self.next = page.next;
    }

    /// Returns the number of events in its keys.
    pub fn events(&self) -> u64 {
        self.keys.iter().map(|row| row.events).sum()
    }
}

/// A key and its first event.
#[derive(Debug, Serialize, Deserialize)]
pub struct Row {
    /// The key's name.
    pub key: String,
    /// The key's state.
    pub state: KeyState,
    /// The time at which it was parked, in ms since 1970.
    pub since: u64,
    /// The number of its events.
    pub events: u64,
    /// The source, as `/tenant/source`.
    pub source: String,
    /// The first event's type.
    #[serde(rename = "type")]
    pub kind: String,
    /// The first event's id.
    pub first: String,
    /// The first event's place in the key.
    pub sequence: String,
    /// The first event's error; `None` if it has not failed.
    pub error: Option<String>,
    /// The destination at which it failed.
    pub destination: Option<String>,
    /// Its attempts.
    pub attempts: Option<u32>,
    /// The events that `show` was asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub all: Vec<ParkedEvent>,
}

impl Row {
    pub(super) fn new(key: &Key, first: &ParkedEvent) -> Self {
        let (event, failed) = (&first.event, first.failed.as_ref());
        Self {
            key: event.group().to_owned(),
            state: key.state,
            since: key.since,
            events: key.events,
            source: event.source().to_owned(),
            kind: event.kind().to_owned(),
            first: event.id().to_owned(),
            sequence: event.sequence.clone(),
            error: failed.map(|failed| failed.error.clone()),
            destination: failed.map(|failed| failed.destination.clone()),
            attempts: failed.map(|failed| failed.attempts),
            all: Vec::new(),
        }
    }
}
