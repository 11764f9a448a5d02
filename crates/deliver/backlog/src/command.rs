//! Runs operator commands on parked keys, one page of keys at a time. The same code runs against a stopped worker's
//! file, against a shared store, and in a running worker's admin listener. Every change writes an audit record.

pub mod filter;
mod removals;
pub mod report;
pub mod rerouting;
mod selected;
mod skip;

use std::collections::BTreeSet;

pub use filter::KeyFilter;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hookgate_policy::clock::milliseconds;
use hookgate_policy::event::Event;
use hookgate_policy::log_target;
pub use removals::RelatedStores;
use removals::Removals;
pub use report::{DetailedReport, Report, Row, SkippedPart};
use serde::{Deserialize, Serialize};
use skip::ItemSkip;
pub use skip::SkipUnit;
use tokio::time::Instant;

pub use crate::change::{Audit, Change, CommandKind, Step};
use crate::parked::{ParkedParts, ParkedScope};
use crate::record::is_suspension;
use crate::view::ParkedView;
use crate::{EVENTS_PAGE_SIZE, KeyState, Parking, ParkingError};

/// The number of keys that are examined per page.
const PAGE_SIZE: usize = 100;

/// The number of keys whose events are read concurrently.
const CONCURRENT_READS: usize = 16;

/// The default number of events per key that `show` returns.
const DEFAULT_SHOW_LIMIT: usize = 100;

/// An operator's command to inspect or change parked keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// The operation to perform.
    pub what: CommandKind,
    /// The filter that selects the keys.
    pub which: KeyFilter,
    /// If set, selects only keys that contain the event with this id.
    pub id: Option<String>,
    /// The key after which the page starts.
    pub after: Option<String>,
    /// The maximum number of keys per page.
    pub limit: Option<usize>,
    /// The maximum number of events per key that `show` returns.
    pub events: Option<usize>,
    /// Whether to report the affected keys without changing them.
    #[serde(default)]
    pub dry_run: bool,
    /// The maximum number of events per second during a retry, or 0 for no limit.
    #[serde(default)]
    pub rate: u32,
    /// The operator's name, for the audit record.
    #[serde(default)]
    pub who: String,
    /// The reason for the change, for the audit record.
    #[serde(default)]
    pub reason: String,
    /// If set, selects only the keys whose [`Row::target`] is one of these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmed: Option<BTreeSet<String>>,
}

impl Command {
    /// Returns whether the command modifies the parking store.
    pub fn changes(&self) -> bool {
        !self.dry_run && !matches!(self.what, CommandKind::List | CommandKind::Show)
    }

    /// Returns whether the command removes events without delivering them.
    pub fn removes(&self) -> bool {
        !self.dry_run && matches!(self.what, CommandKind::Skip | CommandKind::Drop)
    }

    /// Returns whether the command is the dry run of a retry or a skip, which reports the events that the routes would drop or move.
    pub fn previews_retry(&self) -> bool {
        self.dry_run
            && matches!(
                self.what,
                CommandKind::Retry | CommandKind::Replay | CommandKind::Skip
            )
    }

    /// Runs the command on all pages and returns the combined report.
    pub async fn run(&self, parking: &Parking, now: u64) -> Result<Report, ParkingError> {
        self.run_recorded(parking, &RelatedStores::default(), now)
            .await
    }

    /// Runs the command, and applies its removals to the related stores.
    pub async fn run_recorded(
        &self,
        parking: &Parking,
        related: &RelatedStores,
        now: u64,
    ) -> Result<Report, ParkingError> {
        let started = Instant::now();
        let mut report = self.page_at(parking, None, related, now).await?;
        while let after @ Some(_) = report.next.take() {
            // An idle worker notices a page only if its audit record is later than those of the earlier pages.
            let now = now + milliseconds(started.elapsed());
            report.extend(
                Self {
                    after,
                    ..self.clone()
                }
                .page_at(parking, None, related, now)
                .await?,
            );
        }
        Ok(report)
    }

    /// Runs the command on one page. A page may have no matching keys even if more pages follow.
    pub async fn page(&self, parking: &Parking, now: u64) -> Result<Report, ParkingError> {
        self.page_at(parking, None, &RelatedStores::default(), now)
            .await
    }

    /// Like [`Self::page`]. With a `destination`, selects only the events that are parked for that destination alone.
    pub async fn page_at(
        &self,
        parking: &Parking,
        destination: Option<&str>,
        related: &RelatedStores,
        now: u64,
    ) -> Result<Report, ParkingError> {
        let page = self.page_in(parking, scope_of(destination), SkipUnit::Item, related, now);
        Ok(Box::pin(page).await?.report)
    }

    /// Like [`Self::page`], within a scope.
    pub async fn page_in(
        &self,
        parking: &Parking,
        scope: ParkedScope<'_>,
        unit: SkipUnit,
        related: &RelatedStores,
        now: u64,
    ) -> Result<DetailedReport, ParkingError> {
        let parking = &ParkedView::new(parking, scope);
        let mut keys = if let Some(group) = &self.which.key {
            vec![(group.clone(), parking.parts(group).await?)]
        } else {
            parking
                .parked_parts(self.after.as_deref(), PAGE_SIZE + 1)
                .await?
        };
        let mut report = Report::default();
        if keys.len() > PAGE_SIZE {
            keys.pop();
            report.next = keys.last().map(|(group, _)| group.clone());
        }
        let mut rows = stream::iter(keys)
            .map(|(group, parts)| self.report_row(parking, group, parts))
            .buffered(CONCURRENT_READS);
        while let Some(row) = rows.try_next().await? {
            let Some(row) = row else { continue };
            if Some(report.keys.len()) == self.limit {
                report.next = report.keys.last().map(|row| row.key.clone());
                break;
            }
            if self.spares(&row) {
                report.spared.push(row);
            } else {
                report.keys.push(row);
            }
        }
        // Reads that are no longer polled would keep their connections.
        drop(rows);
        if let Some(rules) = related.rules.as_ref().filter(|_| self.previews_retry()) {
            Box::pin(rerouting::examine(
                parking,
                &mut report.keys,
                self.what == CommandKind::Skip,
                rules,
            ))
            .await?;
        }
        let mut plans = Vec::new();
        if self.what == CommandKind::Skip && unit == SkipUnit::Item {
            plans = Box::pin(skip::plan_skips(parking, &mut report)).await?;
        }
        if self.changes() && !report.keys.is_empty() {
            self.apply_changes(parking, &report.keys, &plans, related, now)
                .await?;
            report.changed = true;
        }
        let skipped = plans.iter().flat_map(ItemSkip::parts).collect();
        Ok(DetailedReport {
            report,
            skipped,
            plan: None,
        })
    }

    /// Returns a key's report row, or `None` if the command does not select the key.
    async fn report_row(
        &self,
        parking: &ParkedView<'_>,
        group: String,
        parts: ParkedParts,
    ) -> Result<Option<Row>, ParkingError> {
        let Some(key) = parts.combined() else {
            return Ok(None);
        };
        let selection = &self.which;
        let is_replay = self.what == CommandKind::Replay;
        let is_stopped = self.what == CommandKind::Stop && key.state == KeyState::Parked;
        if is_stopped
            || !selection.may_have_source(&parts)
            || !(is_replay || selection.has_time(key.since))
        {
            return Ok(None);
        }
        let first = parking.first(&group).await?;
        let Some(first) = first.filter(|first| {
            selection.has_source(first.event.source())
                && (is_replay || selection.has_kind(&first.event))
        }) else {
            return Ok(None);
        };
        let mut row = Row::new(&key, &parts, &first);
        let confirmed = self.confirmed.as_ref();
        if confirmed.is_some_and(|targets| !targets.contains(&row.target(self.what))) {
            return Ok(None);
        }
        let is_match = |event: &Event| {
            if is_replay {
                selection.has_kind(event)
                    && selection.has_time(event.received_at().unwrap_or(key.since))
            } else {
                self.id.as_deref().is_none_or(|id| id == event.id())
            }
        };
        let matching_event = match is_match(&first.event) {
            true => Some(first),
            false if key.events == 1 => None,
            false => {
                parking
                    .find(&group, Some(first.event.sequence), is_match)
                    .await?
            }
        };
        let Some(matching_event) = matching_event else {
            return Ok(None);
        };
        if self.what == CommandKind::Show {
            row.all = match self.id {
                Some(_) => vec![matching_event],
                None => {
                    parking
                        .events(&group, None, self.events.unwrap_or(DEFAULT_SHOW_LIMIT))
                        .await?
                }
            };
        }
        Ok(Some(row))
    }

    /// Returns whether `skip` must leave this key unchanged, because its first event is not the one selected by `id`
    /// or, without an id, has not failed. This makes it safe to run `skip` twice.
    pub fn spares(&self, row: &Row) -> bool {
        self.what == CommandKind::Skip
            && self
                .id
                .as_ref()
                .map_or(row.error.as_deref().is_none_or(is_suspension), |id| {
                    *id != row.first
                })
    }

    async fn apply_changes(
        &self,
        parking: &ParkedView<'_>,
        rows: &[Row],
        plans: &[ItemSkip],
        related: &RelatedStores,
        now: u64,
    ) -> Result<(), ParkingError> {
        let mut change = Change::new(self, now);
        let mut removals = Removals::new(self, related);
        for row in rows {
            if plans.iter().any(|plan| plan.is_for(row)) {
                continue;
            }
            if self.what == CommandKind::Skip {
                let first_event_copies = parking
                    .events_with_destination(&row.key, None, 1)
                    .await?
                    .into_iter();
                removals.add(
                    first_event_copies.filter(|(_, parked)| parked.event.sequence == row.sequence),
                );
            }
            match self.what {
                CommandKind::List | CommandKind::Show => {}
                CommandKind::Retry | CommandKind::Replay => {
                    change.add(&row.key, vec![], KeyState::Retry);
                }
                CommandKind::Stop => change.add(&row.key, vec![], KeyState::Parked),
                CommandKind::Skip => change.add(
                    &row.key,
                    vec![(row.sequence.clone(), row.first.clone())],
                    KeyState::Retry,
                ),
                CommandKind::Drop => {
                    self.drop_events(parking, row, &mut change, &mut removals)
                        .await?;
                }
            }
        }
        if !change.steps.is_empty() {
            let removed_entries = parking.change(&change).await?;
            removals.record(parking.parking, removed_entries).await;
        }
        if !plans.is_empty() {
            Box::pin(skip::apply(self, plans, parking, related, now)).await?;
        }
        tracing::warn!(target: log_target::WORKER, who = self.who, what = ?self.what, keys = rows.len(), "an operator changed the parked events");
        Ok(())
    }

    /// Adds the removal of a key's events to `change`, and applies the change whenever it is full. Events that arrive
    /// in the meantime are delivered, not dropped.
    async fn drop_events(
        &self,
        parking: &ParkedView<'_>,
        row: &Row,
        change: &mut Change,
        removals: &mut Removals<'_>,
    ) -> Result<(), ParkingError> {
        let mut remaining_events = usize::try_from(row.events).unwrap_or(usize::MAX);
        while remaining_events > 0 {
            let page = parking
                .events_with_destination(&row.key, None, remaining_events.min(EVENTS_PAGE_SIZE))
                .await?;
            remaining_events = if page.len() < EVENTS_PAGE_SIZE {
                0
            } else {
                remaining_events.saturating_sub(page.len())
            };
            let events = page
                .iter()
                .map(|(_, parked)| (parked.event.sequence.clone(), parked.event.id().to_owned()));
            let state = if remaining_events == 0 {
                KeyState::Retry
            } else {
                KeyState::Parked
            };
            change.add(&row.key, events.collect(), state);
            removals.add(page);
            if change.audit.removed.len() >= EVENTS_PAGE_SIZE {
                let removed = parking.change(change).await?;
                removals.record(parking.parking, removed).await;
                *change = Change::new(self, change.audit.at);
            }
        }
        Ok(())
    }
}

/// Returns the scope of a command that may be limited to one destination.
pub fn scope_of(destination: Option<&str>) -> ParkedScope<'_> {
    destination.map_or(ParkedScope::Everything, ParkedScope::Destination)
}

impl Change {
    /// Creates a command's change, without any steps.
    pub(super) fn new(command: &Command, now: u64) -> Self {
        let audit = Audit {
            at: now,
            who: command.who.clone(),
            what: command.what,
            keys: Vec::new(),
            removed: Vec::new(),
            rate: command.rate,
            reason: command.reason.clone(),
        };
        Self {
            audit,
            steps: Vec::new(),
        }
    }
}
