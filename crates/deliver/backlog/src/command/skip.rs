//! Skips the failed item of an event that a transform has split. The event stays stored until its other items are delivered.

use hookgate_interfaces::history::StepKind;
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_policy::event::Event;
use hookgate_policy::item::ItemPosition;
use serde::{Deserialize, Serialize};

use super::removals::{RelatedStores, Removals, removal_reason};
use super::{Change, Command, Report, Row, SkippedPart};
use crate::items::finished_digest;
use crate::parked::ParkedScope;
use crate::record::destination_of;
use crate::view::ParkedView;
use crate::{KeyState, ParkedEvent, Parking, ParkingError};

/// The part of a split event that `skip` removes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SkipUnit {
    /// Only the failed item of an event that a transform has split.
    Item,
    /// The whole event.
    Event,
}

struct FailedItem {
    event: Event,
    destination: String,
    position: ItemPosition,
    /// The new record of skipped items.
    marks: Vec<String>,
    is_already_skipped: bool,
}

impl FailedItem {
    async fn read(
        parking: &Parking,
        event: Event,
        destination: String,
        position: ItemPosition,
    ) -> Result<Self, ParkingError> {
        let idempotency_key = event.idempotency_key();
        let sent_items = parking
            .read_progress(&ReservedKey::SentItems(None, &destination, idempotency_key).encode())
            .await?;
        let mut marks = parking
            .read_progress(&ReservedKey::SkippedItems(&destination, idempotency_key).encode())
            .await?;
        let exact_mark = position.mark_in(&sent_items);
        let is_already_skipped = match exact_mark {
            Some(mark) => marks.contains(mark),
            None => position.mark_in(&marks).is_some(),
        };
        let mark = exact_mark.cloned().unwrap_or_else(|| {
            let previous_digest = finished_digest(&sent_items).filter(|_| position.number > 1);
            position.mark(previous_digest.map_or("", String::as_str))
        });
        if !marks.contains(&mark) {
            marks.push(mark);
        }
        Ok(Self {
            event,
            destination,
            position,
            marks,
            is_already_skipped,
        })
    }
}

/// The plan for a key whose first event has a failed item.
#[derive(Default)]
pub(super) struct ItemSkip {
    key: String,
    items: Vec<FailedItem>,
    /// The copies of the event that have failed as a whole, each with the name of its backlog.
    whole: Vec<(String, ParkedEvent)>,
}

impl ItemSkip {
    /// Returns `None` if no item of the key's first event has failed.
    async fn read(view: &ParkedView<'_>, row: &Row) -> Result<Option<Self>, ParkingError> {
        let mut plan = Self {
            key: row.key.clone(),
            ..Self::default()
        };
        // A retry may move the event while it is read. The key is then spared.
        let mut is_split = row
            .error
            .as_deref()
            .and_then(ItemPosition::parse_from_error)
            .is_some();
        for (location, mut parked) in view.events_with_destination(&row.key, None, 1).await? {
            parked.event.body = String::new();
            let is_first = parked.event.sequence == row.sequence;
            let Some(failed) = parked.failed.clone().filter(|_| is_first) else {
                continue;
            };
            let Some(position) = ItemPosition::parse_from_error(&failed.error) else {
                plan.whole.push((location, parked));
                continue;
            };
            is_split = true;
            // The retry of an event that was parked for all destinations copies its failure to each of them.
            if destination_of(&location).is_some_and(|name| name != failed.destination) {
                continue;
            }
            let item =
                FailedItem::read(view.parking, parked.event, failed.destination, position).await?;
            // If the key is not being retried, the earlier command may have been interrupted.
            if !item.is_already_skipped || row.state == KeyState::Parked {
                plan.items.push(item);
            }
        }
        Ok(is_split.then_some(plan))
    }

    pub fn is_for(&self, row: &Row) -> bool {
        self.key == row.key
    }

    fn is_empty(&self) -> bool {
        self.items.is_empty() && self.whole.is_empty()
    }

    pub fn parts(&self) -> Vec<SkippedPart> {
        let items = self.items.iter().map(|item| SkippedPart {
            key: self.key.clone(),
            id: item.event.id().to_owned(),
            destination: Some(item.destination.clone()),
            item: Some(item.position),
        });
        let whole_events = self.whole.iter().map(|(location, parked)| SkippedPart {
            key: self.key.clone(),
            id: parked.event.id().to_owned(),
            destination: destination_of(location).map(str::to_owned),
            item: None,
        });
        items.chain(whole_events).collect()
    }
}

/// Returns the plans for the selected keys that have a failed item, and spares the keys in which nothing is left to skip.
pub(super) async fn plan_skips(
    view: &ParkedView<'_>,
    report: &mut Report,
) -> Result<Vec<ItemSkip>, ParkingError> {
    let mut plans = Vec::new();
    for row in std::mem::take(&mut report.keys) {
        let plan = ItemSkip::read(view, &row).await?;
        if plan.as_ref().is_some_and(ItemSkip::is_empty) {
            report.spared.push(row);
        } else {
            plans.extend(plan);
            report.keys.push(row);
        }
    }
    Ok(plans)
}

/// Applies the plans. The audit record must precede the marks, and the marks must precede the retry, so the retry is a
/// separate change. After an interruption the keys are still parked, and the command can be repeated.
pub(super) async fn apply(
    command: &Command,
    plans: &[ItemSkip],
    view: &ParkedView<'_>,
    related: &RelatedStores,
    now: u64,
) -> Result<(), ParkingError> {
    let mut skip_change = Change::new(command, now);
    // DynamoDB sorts audit records by their time.
    let mut retry_change = Change::new(command, now + 1);
    for plan in plans {
        skip_change.audit.keys.push(plan.key.clone());
        skip_change
            .audit
            .removed
            .extend(plan.items.iter().map(|item| {
                format!(
                    "{} ({} at {})",
                    item.event.id(),
                    item.position,
                    item.destination
                )
            }));
        retry_change.add(&plan.key, Vec::new(), KeyState::Retry);
    }
    if !skip_change.audit.removed.is_empty() {
        view.change(&skip_change).await?;
    }
    let reason = removal_reason(command);
    let mut removals = Removals::new(command, related);
    for plan in plans {
        for item in &plan.items {
            let key =
                ReservedKey::SkippedItems(&item.destination, item.event.idempotency_key()).encode();
            view.parking.write_progress(&key, &item.marks).await?;
            let detail = format!("for a retry without {}, {reason}", item.position);
            related
                .history
                .step(&item.event, StepKind::Waiting, &item.destination, &detail);
        }
        for (location, parked) in &plan.whole {
            let scope = ParkedScope::Destination(location);
            let removed = (parked.event.sequence.clone(), parked.event.id().to_owned());
            let mut change = Change::new(command, now);
            change.add(&plan.key, vec![removed], KeyState::Parked);
            let removed = ParkedView::new(view.parking, scope).change(&change).await?;
            removals.add([(location.clone(), parked.clone())]);
            removals.record(view.parking, removed).await;
        }
    }
    related.history.flush().await;
    view.change(&retry_change).await.map(drop)
}
