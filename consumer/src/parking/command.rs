//! An operator's commands on parked keys, a page of keys at a time. They run the same on a stopped worker's file, on a
//! table, and in the admin listener of a running worker. Every change leaves an audit record.

mod change;
mod filter;
mod report;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};

use super::{EVENTS_PAGE, Key, KeyState, Parking, ParkingError, find, first};
use crate::event::Event;
pub use change::{Audit, Change, Step};
pub use filter::KeyFilter;
pub use report::{Report, Row};

/// The keys that one page looks at.
const PAGE: usize = 100;

/// The keys whose events are read at once.
const AT_ONCE: usize = 16;

/// The events of each key that `show` tells by default.
const SHOWN: usize = 100;

/// The kind of a command.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CommandKind {
    /// Tell the keys.
    #[default]
    List,
    /// Tell the keys with their events.
    Show,
    /// Try all events of the keys again, in order.
    Retry,
    /// The same for keys in which any event fits, at one rate for all of them.
    Replay,
    /// End the retry of the keys.
    Stop,
    /// Remove the event that failed from each key, and try the others again.
    Skip,
    /// Remove all events of the keys.
    Drop,
}

/// A command.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Its kind.
    pub what: CommandKind,
    /// The filters.
    pub which: KeyFilter,
    /// The id of an event that the key must hold.
    pub id: Option<String>,
    /// The key after which to begin.
    pub after: Option<String>,
    /// The most keys of a page.
    pub limit: Option<usize>,
    /// The most events that `show` tells of each key.
    pub events: Option<usize>,
    /// Set where it only tells what it would do.
    #[serde(default)]
    pub dry_run: bool,
    /// Events a second of a retry; 0 for no limit.
    #[serde(default)]
    pub rate: u32,
    /// The operator, for the audit.
    #[serde(default)]
    pub who: String,
    /// The reason, for the audit.
    #[serde(default)]
    pub reason: String,
}

impl Command {
    /// Returns whether it writes.
    pub fn changes(&self) -> bool {
        !self.dry_run && !matches!(self.what, CommandKind::List | CommandKind::Show)
    }

    /// Runs on all pages.
    pub async fn run(&self, parking: &impl Parking, now: u64) -> Result<Report, ParkingError> {
        let mut report = self.page(parking, now).await?;
        while let after @ Some(_) = report.next.take() {
            report.extend(
                Self {
                    after,
                    ..self.clone()
                }
                .page(parking, now)
                .await?,
            );
        }
        Ok(report)
    }

    /// Runs on one page, in which perhaps no key fits.
    pub async fn page(&self, parking: &impl Parking, now: u64) -> Result<Report, ParkingError> {
        let mut keys = match &self.which.key {
            Some(group) => {
                Vec::from_iter(parking.key(group).await?.map(|key| (group.clone(), key)))
            }
            None => parking.keys(self.after.as_deref(), PAGE + 1).await?,
        };
        let mut report = Report::default();
        if keys.len() > PAGE {
            keys.pop();
            report.next = keys.last().map(|(group, _)| group.clone());
        }
        let mut rows = stream::iter(keys)
            .map(|(group, key)| self.row(parking, group, key))
            .buffered(AT_ONCE);
        while let Some(row) = rows.try_next().await? {
            let Some(row) = row else { continue };
            if Some(report.keys.len()) == self.limit {
                report.next = report.keys.last().map(|row| row.key.clone());
                break;
            }
            match self.spares(&row) {
                true => report.spared.push(row),
                false => report.keys.push(row),
            }
        }
        if self.changes() && !report.keys.is_empty() {
            self.change(parking, &report.keys, now).await?;
            report.changed = true;
        }
        Ok(report)
    }

    /// Returns a key's row, or `None` if the key is not meant.
    async fn row(
        &self,
        parking: &impl Parking,
        group: String,
        key: Key,
    ) -> Result<Option<Row>, ParkingError> {
        let (which, is_replay) = (&self.which, self.what == CommandKind::Replay);
        let is_stopped = self.what == CommandKind::Stop && key.state == KeyState::Parked;
        if is_stopped || !(is_replay || which.has_time(key.since)) {
            return Ok(None);
        }
        let first = first(parking, &group).await?;
        let Some(first) = first.filter(|first| {
            which.has_source(&first.event) && (is_replay || which.has_kind(&first.event))
        }) else {
            return Ok(None);
        };
        let mut row = Row::new(&key, &first);
        let is_sought = |event: &Event| match is_replay {
            true => {
                which.has_kind(event) && which.has_time(event.received_at().unwrap_or(key.since))
            }
            false => self.id.as_deref().is_none_or(|id| id == event.id()),
        };
        let sought = match is_sought(&first.event) {
            true => Some(first),
            false if key.events == 1 => None,
            false => find(parking, &group, Some(first.event.sequence), is_sought).await?,
        };
        let Some(sought) = sought else {
            return Ok(None);
        };
        if self.what == CommandKind::Show {
            row.all = match self.id {
                Some(_) => vec![sought],
                None => {
                    parking
                        .events(&group, None, self.events.unwrap_or(SHOWN))
                        .await?
                }
            };
        }
        Ok(Some(row))
    }

    /// Returns whether `skip` would remove an event that neither failed nor is named, as when it is run twice.
    fn spares(&self, row: &Row) -> bool {
        self.what == CommandKind::Skip
            && self
                .id
                .as_ref()
                .map_or(row.error.is_none(), |id| *id != row.first)
    }

    async fn change(
        &self,
        parking: &impl Parking,
        rows: &[Row],
        now: u64,
    ) -> Result<(), ParkingError> {
        let mut change = Change::new(self, now);
        for row in rows {
            match self.what {
                CommandKind::List | CommandKind::Show => {}
                CommandKind::Retry | CommandKind::Replay => {
                    change.add(&row.key, vec![], KeyState::Retry)
                }
                CommandKind::Stop => change.add(&row.key, vec![], KeyState::Parked),
                CommandKind::Skip => change.add(
                    &row.key,
                    vec![(row.sequence.clone(), row.first.clone())],
                    KeyState::Retry,
                ),
                CommandKind::Drop => self.drop_events(parking, row, &mut change).await?,
            }
        }
        if !change.steps.is_empty() {
            parking.change(&change).await?;
        }
        tracing::warn!(who = self.who, what = ?self.what, keys = rows.len(), "an operator changed what is parked");
        Ok(())
    }

    /// Adds a key's events to a change, which is made whenever it is full. Events that arrive meanwhile are delivered.
    async fn drop_events(
        &self,
        parking: &impl Parking,
        row: &Row,
        change: &mut Change,
    ) -> Result<(), ParkingError> {
        let mut left = usize::try_from(row.events).unwrap_or(usize::MAX);
        while left > 0 {
            let page = parking
                .events(&row.key, None, left.min(EVENTS_PAGE))
                .await?;
            left = if page.len() < EVENTS_PAGE {
                0
            } else {
                left - EVENTS_PAGE
            };
            let events = page
                .iter()
                .map(|parked| (parked.event.sequence.clone(), parked.event.id().to_owned()));
            let state = if left == 0 {
                KeyState::Retry
            } else {
                KeyState::Parked
            };
            change.add(&row.key, events.collect(), state);
            if change.audit.removed.len() >= EVENTS_PAGE {
                parking.change(change).await?;
                *change = Change::new(self, change.audit.at);
            }
        }
        Ok(())
    }
}

/// Former name of [`KeyFilter`].
#[deprecated(note = "renamed to `KeyFilter`")]
pub type Which = KeyFilter;

/// Former name of [`CommandKind`].
#[deprecated(note = "renamed to `CommandKind`")]
pub use CommandKind as What;
