//! Reviews the entries of a key after a change of the routes, and hands them over to the destinations that replace theirs.

use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_backlog::copied_range::CopiedRange;
use hookgate_backlog::cursor::EntryCursor;
use hookgate_backlog::key::{KeyBacklog, Release};
use hookgate_backlog::record::{BacklogState, KeyRecord, PlacedEntry};
use hookgate_backlog::route_check::ReviewResult;
use hookgate_message::Received;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::{failpoint, guard, log_target};

use super::BacklogWorker;
use super::entry::{RoutedEvent, inherited_reason};
use super::route_rules::{Handover, RouteRules};
use crate::routing::Routing;
use crate::routing::changes::without;

impl<D: Deliver> BacklogWorker<D> {
    /// Returns whether `destination` has to give or receive any of a key's entries. It needs no lease, and moves nothing.
    pub(super) async fn is_involved(
        &self,
        key: &mut KeyBacklog,
        rules: &RouteRules<'_, D>,
        destination: &str,
    ) -> Result<bool, ParkingError> {
        if let Some(record) = key
            .record()
            .filter(|record| record.check.is_complete(&rules.routes))
        {
            return Ok(!record.check.is_settled(&rules.routes, destination));
        }
        let ticket = key.begin_review(&rules.routes).await?;
        let Some((ticket, record)) = ticket.zip(key.record().cloned()) else {
            return Ok(false);
        };
        let mut result = ReviewResult::default();
        let mut entries = EntryCursor::new(&record);
        while let Some(entry) = entries.next(key.store()).await? {
            if let Some(handover) = rules.handover(&record, &entry) {
                let names = handover
                    .successors
                    .into_iter()
                    .chain([&*record.id.destination]);
                result.pending.extend(names.map(str::to_owned));
            }
        }
        key.end_review(ticket, &rules.routes, &result, None).await?;
        Ok(result.pending.contains(destination))
    }

    /// Returns whether a record is better left to another worker, which has newer routes.
    pub(super) fn is_outdated(&self, rules: &RouteRules<'_, D>, record: &KeyRecord) -> bool {
        self.runtime.backlog.store.is_shared() && record.check.is_newer_than(&rules.routes)
    }

    /// Hands over all entries of a key that need it. Returns false if that has to be tried again.
    pub(super) async fn hand_over(
        &self,
        key: &mut KeyBacklog,
        rules: &RouteRules<'_, D>,
    ) -> Result<bool, ParkingError> {
        self.resume(key).await?;
        let Some(before) = key.record().cloned() else {
            return Ok(true);
        };
        if !key.lease_for_handover().await? {
            return Ok(false);
        }
        let result = Box::pin(self.hand_over_leased(key, rules)).await;
        // A first entry that stays keeps its backoff delay.
        let delay =
            Duration::from_millis(before.due.saturating_sub(wall_ms().max(before.written_at)));
        key.release(&before.first, &Release::Later(delay, None))
            .await?;
        self.notify_of(key);
        result
    }

    async fn hand_over_leased(
        &self,
        key: &mut KeyBacklog,
        rules: &RouteRules<'_, D>,
    ) -> Result<bool, ParkingError> {
        let ticket = key.begin_review(&rules.routes).await?;
        let Some((ticket, record)) = ticket.zip(key.record().cloned()) else {
            return Ok(true);
        };
        let name = &*record.id.destination;
        let mut has_gap = false;
        let mut has_copied = false;
        let mut range = CopiedRange::new(&rules.routes);
        let mut result = ReviewResult::default();
        let mut entries = EntryCursor::new(&record);
        while let Some(entry) = entries.next(key.store()).await? {
            let is_current = RouteRules::new(&self.work.routing.load(), &record)
                .routes
                .digest
                == rules.routes.digest;
            let is_stopped =
                self.work.stop.is_cancelled() || key.state() == Some(BacklogState::Parked);
            if !is_current || is_stopped || !key.keep_lease().await? {
                return Ok(false);
            }
            range.include(&entry.position, entry.entry.added_at);
            let Some(handover) = rules.handover(&record, &entry) else {
                has_gap |= !rules.is_matched(&entry.entry.route, name)
                    && !record.check.is_copied(&rules.routes, &entry.position);
                continue;
            };
            if !self
                .copy_entry(&record, &entry, rules.routing, &handover)
                .await?
            {
                return Ok(false);
            }
            failpoint::here(failpoint::AFTER_REROUTE);
            let Some(reason) = handover.removal else {
                has_copied = true;
                if !has_gap {
                    result.copied = Some(entry.position);
                }
                continue;
            };
            self.remove_entry(key, &entry, reason, Some(record.state))
                .await?;
        }
        if !key.is_leased() {
            return Ok(key.record().is_none());
        }
        if has_copied {
            tracing::warn!(
                target: log_target::EVENTS, key = record.id.key, destination = name,
                "this worker did not see the routes change: waiting events were copied to their new destinations, and also stay"
            );
        }
        key.end_review(ticket, &rules.routes, &result, has_copied.then_some(&range))
            .await?;
        Ok(true)
    }

    /// Writes an entry to the backlogs of its successors. Returns false if that has to be tried again.
    pub(super) async fn copy_entry(
        &self,
        record: &KeyRecord,
        entry: &PlacedEntry,
        routing: &Routing<D>,
        Handover {
            successors, routed, ..
        }: &Handover<'_>,
    ) -> Result<bool, ParkingError> {
        let stored_entry = &entry.entry;
        let telemetry = &self.work.telemetry;
        let message = stored_entry.event.whole();
        let received = &Received::read_unresolved(&message).map_err(ParkingError::damaged)?;
        let event = RoutedEvent {
            routing,
            received,
            routed,
        };
        let reached_names = [record.served(&stored_entry.route), successors.clone()].concat();
        telemetry.history.event(&stored_entry.event);
        for name in without(successors, &routed.excluded) {
            let Ok(kept_event) = self.work.large.keep(&stored_entry.event).await else {
                return Ok(false);
            };
            let mut new_entry = event.entry(&kept_event, name, inherited_reason(record, None));
            new_entry
                .entry
                .route
                .others
                .retain(|other| reached_names.contains(&other.as_str()));
            // An event that was parked in the provider's sequence has lost its place in the queue's.
            if !new_entry.is_guarded && new_entry.position.starts_with(guard::POSITION_PREFIX) {
                new_entry.position.clone_from(&entry.position);
            }
            new_entry.entry.moved_from = Some(record.id.destination.clone());
            let mut key = self.runtime.backlog.open(&record.id.key, name).await?;
            if !key.accept_handover(&mut new_entry).await? {
                return Ok(false);
            }
            telemetry.history.waiting(&stored_entry.event, name, false);
            self.notify_of(&key);
        }
        telemetry.record_filtered(received, &without(successors, &routed.selected));
        Ok(true)
    }
}
