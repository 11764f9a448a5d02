//! The result of a command on parked keys, in the form that `--json` prints.

use data_encoding::HEXLOWER;
use hookgate_message::attribute;
use hookgate_policy::event::Event;
use hookgate_policy::item::ItemPosition;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use crate::change::CommandKind;
use crate::parked::ParkedParts;
use crate::{Key, KeyState, ParkedEvent};

/// Returns a short text that changes whenever `value` does.
pub fn fingerprint(value: &impl Serialize) -> String {
    let digest = digest(&SHA256, serde_json::json!(value).to_string().as_bytes());
    HEXLOWER.encode(&digest.as_ref()[..12])
}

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
    /// Identifies the events that a dry run has found to be affected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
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
    #[serde(default, rename = "destinations")]
    pub parked_at: Vec<String>,
    /// In the dry run of a retry or a skip, the events that the current routes drop or move, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rerouting: Option<Rerouting>,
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
                .filter(|record| !record.is_held())
                .map(|record| record.id.destination.clone()))
            .collect(),
            rerouting: None,
            subject: event.attribute(attribute::SUBJECT).map(str::to_owned),
        }
    }

    /// Returns the name of the key's tenant.
    pub fn tenant(&self) -> &str {
        self.source.split('/').nth(1).unwrap_or_default()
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
                fingerprint(&(key, sequence, parked_at, &self.destination, item))
            }
            CommandKind::Drop => fingerprint(&(key, sequence, parked_at, self.events)),
            CommandKind::List
            | CommandKind::Show
            | CommandKind::Retry
            | CommandKind::Replay
            | CommandKind::Stop => key.clone(),
        }
    }
}

/// The effect of the current routes on the events of a key that is retried.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rerouting {
    /// The events that are dropped or moved.
    pub events: Vec<ReroutedEvents>,
    /// The number of further events that may be.
    pub unexamined: u64,
}

/// Events of one type that are dropped or moved together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReroutedEvents {
    /// The type of the events.
    #[serde(rename = "type")]
    pub kind: String,
    /// The destination that they leave, or `None` if they have never been routed.
    pub from: Option<String>,
    /// The destinations that get them instead, or `None` if they are dropped.
    pub to: Option<Vec<String>>,
    /// Their number.
    pub count: u64,
    /// The id of the first one.
    pub first: String,
}

impl Rerouting {
    pub(super) fn add(&mut self, event: &Event, from: Option<&str>, to: Vec<String>) {
        let to = Some(to).filter(|names| !names.is_empty());
        let is_same = |known: &&mut ReroutedEvents| {
            known.kind == event.kind() && known.from.as_deref() == from && known.to == to
        };
        match self.events.iter_mut().find(is_same) {
            Some(known) => known.count += 1,
            None => self.events.push(ReroutedEvents {
                kind: event.kind().to_owned(),
                from: from.map(str::to_owned),
                to,
                count: 1,
                first: event.id().to_owned(),
            }),
        }
    }

    /// Returns the number of events that are dropped.
    pub fn dropped(&self) -> u64 {
        let dropped = self.events.iter().filter(|events| events.to.is_none());
        dropped.map(|events| events.count).sum()
    }
}
