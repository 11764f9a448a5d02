//! Stores the result of an entry's turn, and reports it.

use hookgate_backlog::ParkingError;
use hookgate_backlog::held::progress_key;
use hookgate_backlog::items::{forget_items, log_deletion};
use hookgate_backlog::key::{KeyBacklog, Release, RemovalReason};
use hookgate_backlog::record::{BacklogId, BacklogState, KeyRecord, PlacedEntry};
use hookgate_interfaces::history::StepKind;
use hookgate_message::Received;
use hookgate_policy::broker::RETRY_DELAY;
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use hookgate_policy::{failpoint, log_target};

use super::BacklogWorker;
use crate::processing::attempts::{AttemptResult, Undelivered};
use crate::processing::report::{report_failed_again, report_parked};

/// The result of an entry's turn.
pub(super) enum EntryResult {
    Removed(RemovalReason),
    Kept(Release),
    /// Entries may have to be handed over from or to the destination first.
    Blocked,
}

impl From<AttemptResult> for EntryResult {
    fn from(result: AttemptResult) -> Self {
        match result {
            Ok(()) => Self::Removed(RemovalReason::Delivered),
            Err(Undelivered::Failed(failed)) => Self::Kept(Release::Parked(failed)),
            Err(Undelivered::Deferred(delay, history)) => {
                Self::Kept(Release::Later(delay, history))
            }
            Err(Undelivered::RoutesChanged) => Self::Blocked,
            Err(Undelivered::Cancelled | Undelivered::Filtered) => Self::Kept(Release::Unchanged),
        }
    }
}

impl<D: Deliver> BacklogWorker<D> {
    pub(super) fn log_failure(&self, id: &BacklogId, error: &ParkingError) {
        if let Some(line) = self.work.telemetry.parking_error_permit("backlog") {
            tracing::error!(
                target: log_target::EVENTS, %error, key = id.key, destination = id.destination, left_out = line.suppressed,
                "the parking store failed: this key's backlog waits until it recovers"
            );
        }
    }

    /// Logs a failure and waits. Returns the error if the worker stops.
    pub(super) async fn back_off(
        &self,
        id: &BacklogId,
        error: ParkingError,
    ) -> Result<(), ParkingError> {
        self.log_failure(id, &error);
        self.work.sleep(RETRY_DELAY).await.ok_or(error)
    }

    /// Stores an entry's result, retrying until the worker stops. Returns the next entry if the lease was kept for it.
    pub(super) async fn store_result(
        &self,
        key: &mut KeyBacklog,
        entry: &PlacedEntry,
        result: EntryResult,
        continues_in: Option<BacklogState>,
    ) -> Result<Option<PlacedEntry>, ParkingError> {
        let release = match result {
            EntryResult::Removed(reason) => {
                match self.remove_entry(key, entry, reason, continues_in).await? {
                    Some(next) => return Ok(Some(next)),
                    None => Release::Unchanged,
                }
            }
            EntryResult::Kept(release) => release,
            EntryResult::Blocked => Release::Unchanged,
        };
        self.release_key(key, entry, release).await.map(|()| None)
    }

    pub(super) async fn release_key(
        &self,
        key: &mut KeyBacklog,
        entry: &PlacedEntry,
        mut release: Release,
    ) -> Result<(), ParkingError> {
        let Some(record) = key.record().filter(|_| key.is_leased()) else {
            return Ok(());
        };
        let is_retry = !record.is_waiting();
        let is_held = record.is_held();
        if is_retry && let Release::Parked(failed) = &mut release {
            *failed = failed.clone().after(record.latest_failure(entry));
        }
        match release {
            Release::Unchanged => {}
            _ if is_retry => failpoint::here(failpoint::BEFORE_FAIL_AGAIN),
            _ => failpoint::here(failpoint::BEFORE_RELEASE),
        }
        while let Err(error) = key.release(&entry.position, &release).await {
            self.back_off(key.id(), error).await?;
        }
        self.work.store().record_success();
        let event = &entry.entry.event;
        let telemetry = &self.work.telemetry;
        let is_parked = key.state() == Some(BacklogState::Parked);
        match &release {
            Release::Parked(failed) if is_retry => report_failed_again(telemetry, event, failed),
            Release::Parked(failed) if is_parked => {
                report_parked(telemetry, event, failed);
                telemetry.event("parked");
            }
            Release::Suspended(failed) if is_parked => {
                telemetry.notifications.record_parked_key(event, failed);
                telemetry
                    .history
                    .parked(event, &failed.destination, &failed.error);
                tracing::warn!(
                    target: log_target::EVENTS, key = event.group(), destination = failed.destination,
                    events = key.record().map(|record| record.events), reason = failed.error,
                    "a change of the routes leaves events waiting"
                );
            }
            _ => {}
        }
        if is_held && matches!(release, Release::Parked(_)) {
            Box::pin(self.correct_history(key.id(), &entry.position, event)).await;
        }
        Ok(())
    }

    /// Records why a destination is no longer owed an event. The empty name stands for all destinations.
    fn record_removal(&self, event: &Event, destination: &str, reason: RemovalReason) {
        let telemetry = &self.work.telemetry;
        let history = &telemetry.history;
        match reason {
            // The attempt and the command have their own steps. A deleted tenant has no history.
            RemovalReason::Delivered
            | RemovalReason::DroppedByOperator
            | RemovalReason::TenantDeleted => {}
            RemovalReason::Filtered => {
                if let Ok(received) = Received::read_unresolved(&event.message) {
                    telemetry.record_filtered(&received, &[destination]);
                }
            }
            RemovalReason::Unmatched => history.unmatched(event, destination),
            RemovalReason::HandedOver => history.rerouted(event, destination),
            RemovalReason::Routed if destination.is_empty() => {}
            RemovalReason::Routed => history.step(
                event,
                StepKind::Rerouted,
                destination,
                "the event is no longer held",
            ),
            RemovalReason::DroppedByRoutes if destination.is_empty() => {
                history.dropped_by_routes(event);
            }
            RemovalReason::DroppedByRoutes => history.dropped_at(event, destination),
        }
    }

    /// Removes an entry and its data, retrying until the worker stops. A worker removes entries nowhere else. See
    /// [`KeyBacklog::remove`] for the lease and the result.
    pub(super) async fn remove_entry(
        &self,
        key: &mut KeyBacklog,
        entry: &PlacedEntry,
        reason: RemovalReason,
        continues_in: Option<BacklogState>,
    ) -> Result<Option<PlacedEntry>, ParkingError> {
        let work = &self.work;
        let event = &entry.entry.event;
        let is_delivered = reason == RemovalReason::Delivered;
        let is_retry = key.record().is_some_and(|record| !record.is_waiting());
        let is_held = key.record().is_some_and(KeyRecord::is_held);
        let has_failed =
            (key.record()).is_some_and(|record| record.failure_at(&entry.position).is_some());
        // A worker that has lost the lease must not delete the progress of the entry's new owner.
        let may_be_partial = (has_failed || !is_delivered) && key.is_leased();
        let by_state = |waiting, retry| if is_retry { retry } else { waiting };

        self.record_removal(event, entry.entry.name_in_history(key.id()), reason);
        work.telemetry.history.flush_event(event).await;
        failpoint::here(by_state(failpoint::AFTER_DRAIN, failpoint::AFTER_RETRY));
        let next_entry = loop {
            match key.remove(entry, reason, continues_in).await {
                Ok(next_entry) => break next_entry,
                Err(error) => self.back_off(key.id(), error).await?,
            }
        };
        work.store().record_success();

        let name = &*key.id().destination;
        work.large.delete_kept(event, (name, &entry.position)).await;
        work.items().finish(event, name).await;
        if may_be_partial && is_held {
            let progress = progress_key(event);
            log_deletion(self.runtime.backlog.progress(&progress, &[]).await);
        } else if may_be_partial {
            Box::pin(forget_items(&work.parking, name, event.idempotency_key())).await;
        }
        match reason {
            RemovalReason::Delivered => {
                failpoint::here(by_state(failpoint::AFTER_REMOVE, failpoint::AFTER_FINISH));
                work.telemetry.event(by_state("drained", "retried"));
            }
            RemovalReason::Filtered | RemovalReason::Unmatched => work.telemetry.event("filtered"),
            RemovalReason::DroppedByRoutes | RemovalReason::TenantDeleted => {
                work.telemetry.event("dropped");
            }
            RemovalReason::HandedOver
            | RemovalReason::Routed
            | RemovalReason::DroppedByOperator => {}
        }
        Ok(next_entry)
    }
}
