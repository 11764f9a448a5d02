//! Drops some of the events of a source, wherever the parking store has them.

use std::collections::BTreeSet;
use std::sync::Arc;

use hookgate_policy::event::Event;

use super::{Change, Command, CommandKind, RelatedStores, Removals};
use crate::items::forget_items;
use crate::key::{KeyBacklog, RemovalReason};
use crate::parked::ParkedScope;
use crate::record::KeyRecord;
use crate::store::{after_position, waiting_keys};
use crate::view::ParkedView;
use crate::{Backlog, EVENTS_PAGE_SIZE, KeyState, Parking, ParkingError};

/// The removal of selected events. The other events of their keys keep their order.
struct Selection<'a, F> {
    command: &'a Command,
    parking: &'a Parking,
    related: &'a RelatedStores,
    is_selected: F,
}

impl<F: Fn(&Event) -> bool> Selection<'_, F> {
    async fn drop_waiting(&self, mut key: KeyBacklog) -> Result<(), ParkingError> {
        let destination = key.id().destination.clone();
        let mut start_position = String::new();
        loop {
            let page = key
                .store()
                .entries(key.id(), &start_position, EVENTS_PAGE_SIZE)
                .await?;
            let Some(last) = page.last() else {
                return Ok(());
            };
            start_position = after_position(&last.position);
            for placed in &page {
                let event = &placed.entry.event;
                // A key that has been parked meanwhile is left to `drop_parked`, which lets it continue.
                if !key.record().is_some_and(KeyRecord::is_waiting) {
                    return Ok(());
                }
                if !(self.is_selected)(event) {
                    continue;
                }
                key.remove(placed, RemovalReason::TenantDeleted, None)
                    .await?;
                if let Some(kept) = &self.related.kept {
                    kept.delete(event, (&destination, &placed.position)).await;
                }
                forget_items(self.parking, &destination, event.idempotency_key()).await;
            }
        }
    }

    /// As after `parked skip`, a key continues if the event that has stopped it is removed.
    async fn drop_parked(&self, group: &str, now: u64) -> Result<(), ParkingError> {
        let view = ParkedView::new(self.parking, ParkedScope::Everything);
        let Some(key) = view.key(group).await? else {
            return Ok(());
        };
        let mut change = Change::new(self.command, now);
        change.audit.rate = key.rate;
        let mut is_retrying = key.state == KeyState::Retry;
        let mut has_changed = false;
        let mut cursor = None;
        loop {
            let mut page = view
                .events_with_destination(group, cursor.as_deref(), EVENTS_PAGE_SIZE)
                .await?;
            let Some((_, last)) = page.last() else { break };
            is_retrying |= cursor.is_none() && (self.is_selected)(&page[0].1.event);
            cursor = Some(last.event.sequence.clone());
            page.retain(|(_, parked)| (self.is_selected)(&parked.event));
            if page.is_empty() {
                continue;
            }
            let events = page
                .iter()
                .map(|(_, parked)| (parked.event.sequence.clone(), parked.event.id().to_owned()));
            // Until the last removal, a retry could deliver the events that are about to be removed.
            let mut removal_change = change.clone();
            removal_change.add(group, events.collect(), KeyState::Parked);
            let removed_entries = view.change(&removal_change).await?;
            has_changed = true;
            let mut removals = Removals::new(self.command, self.related);
            removals.add(page);
            removals.record(self.parking, removed_entries).await;
        }
        if has_changed && is_retrying && view.key(group).await?.is_some() {
            change.audit.what = CommandKind::Retry;
            change.add(group, Vec::new(), KeyState::Retry);
            view.change(&change).await?;
        }
        Ok(())
    }
}

impl Command {
    /// Runs a `drop` on only the selected events of `tenant`, whether they are parked or wait in a backlog.
    pub async fn drop_selected(
        &self,
        parking: &Parking,
        related: &RelatedStores,
        tenant: &str,
        is_selected: impl Fn(&Event) -> bool,
        now: u64,
    ) -> Result<(), ParkingError> {
        let selection = Selection {
            command: self,
            parking,
            related,
            is_selected,
        };
        // The waiting keys are first, because one may be parked meanwhile.
        let backlog = Backlog::new(Arc::clone(parking));
        for id in waiting_keys(&*backlog.store, tenant).await? {
            let key = backlog.open(&id.key, &id.destination).await?;
            if key.record().is_some_and(|it| it.route.tenant == tenant) {
                selection.drop_waiting(key).await?;
            }
        }
        let list = Self {
            what: CommandKind::List,
            ..self.clone()
        };
        let rows = list.run(parking, now).await?.keys.into_iter();
        for group in rows.map(|row| row.key).collect::<BTreeSet<_>>() {
            selection.drop_parked(&group, now).await?;
        }
        Ok(())
    }
}
