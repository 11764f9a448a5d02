//! The result of a command on parked keys, in the form that `--json` prints.

use hookgate_message::attribute;
use serde::{Deserialize, Serialize};

use crate::item::ItemPosition;
use crate::parking::backlog::parked::ParkedParts;
use crate::parking::change::CommandKind;
use crate::parking::{Key, KeyState, ParkedEvent};

/// The keys that a command selected, in their state before the command ran.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// The selected keys, sorted by name.
    pub keys: Vec<Row>,
    /// Whether the command changed the parking store.
    pub changed: bool,
    /// The last key that was examined, if more keys follow. Pass it as `after` to get the next page.
    pub next: Option<String>,
    /// The keys that `skip` did not change, because their first event had not failed or did not have the given id,
    /// or because its failed item had already been skipped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spared: Vec<Row>,
}

impl Report {
    /// Appends the next page to this report.
    pub fn extend(&mut self, page: Self) {
        self.keys.extend(page.keys);
        self.spared.extend(page.spared);
        self.changed |= page.changed;
        self.next = page.next;
    }

    /// Returns the total number of events in the selected keys.
    pub fn events(&self) -> u64 {
        self.keys.iter().map(|row| row.events).sum()
    }
}

/// A [`Report`] with the details of skipped items.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct DetailedReport {
    /// The selected keys.
    #[serde(flatten)]
    pub report: Report,
    /// The parts that `skip` removed from events with a failed item. Any other selected key lost its whole first event.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<SkippedPart>,
}

impl DetailedReport {
    /// Appends the report of the next page.
    pub fn extend(&mut self, page: Self) {
        self.report.extend(page.report);
        self.skipped.extend(page.skipped);
    }
}

/// The part of an event that `skip` removed at one destination.
#[derive(Debug, Serialize, Deserialize)]
pub struct SkippedPart {
    /// The key's name.
    pub key: String,
    /// The event's id.
    pub id: String,
    /// The destination, or `None` for a copy of the event that was parked for all destinations.
    pub destination: Option<String>,
    /// The item, or `None` if the event failed as a whole at this destination.
    pub item: Option<ItemPosition>,
}

/// A summary of a parked key and its first event.
#[derive(Debug, Serialize, Deserialize)]
pub struct Row {
    /// The key's name.
    pub key: String,
    /// Whether the parked key waits for an operator or is marked for retry.
    pub state: KeyState,
    /// The time at which the key was parked, in milliseconds since the Unix epoch.
    pub since: u64,
    /// The number of parked events of the key.
    pub events: u64,
    /// The first event's source, as `/tenant/source`.
    pub source: String,
    /// The first event's type.
    #[serde(rename = "type")]
    pub kind: String,
    /// The first event's id.
    pub first: String,
    /// The first event's sequence number, which determines its position in the key.
    pub sequence: String,
    /// The first event's error, or `None` if that event has not failed.
    pub error: Option<String>,
    /// The destination at which the first event failed.
    pub destination: Option<String>,
    /// The number of attempts made for the first event.
    pub attempts: Option<u32>,
    /// The key's events. Only `show` fills this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub all: Vec<ParkedEvent>,
    /// The destinations for which the key is parked alone.
    #[serde(skip)]
    pub parked_at: Vec<String>,
    /// The first event's `ce-subject`, which is the percent-encoded ordering key.
    #[serde(skip)]
    pub subject: Option<String>,
}

impl Row {
    pub(super) fn new(key: &Key, parts: &ParkedParts, first: &ParkedEvent) -> Self {
        let event = &first.event;
        let failed = first.failed.as_ref();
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
            parked_at: (parts
                .records
                .iter()
                .map(|record| record.id.destination.clone()))
            .collect(),
            subject: event.attribute(attribute::SUBJECT).map(str::to_owned),
        }
    }

    /// Identifies the events of this key on which a command acts. It changes if the command would remove any others.
    pub fn target(&self, command: CommandKind) -> String {
        let Self {
            key,
            sequence,
            parked_at,
            ..
        } = self;
        match command {
            CommandKind::Skip => {
                let item = self
                    .error
                    .as_deref()
                    .and_then(ItemPosition::parse_from_error);
                let item = item.map(|item| item.number);
                serde_json::json!([key, sequence, parked_at, self.destination, item]).to_string()
            }
            CommandKind::Drop => {
                serde_json::json!([key, sequence, parked_at, self.events]).to_string()
            }
            CommandKind::List
            | CommandKind::Show
            | CommandKind::Retry
            | CommandKind::Replay
            | CommandKind::Stop => key.clone(),
        }
    }
}
