//! Adds an event from the queue to a backlog, and reports that.

use hookgate_backlog::ParkingError;
use hookgate_backlog::command::Audit;
use hookgate_backlog::held::HeldEvent;
use hookgate_backlog::key::{AddReason, KeyBacklog, NewEntry};
use hookgate_backlog::record::{BacklogId, BacklogState, KeyRecord, PlacedEntry};
use hookgate_backlog::store::KeyLookup;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::{failpoint, guard};

use super::BacklogWorker;
use crate::processing::fair_budget::Demand;
use crate::processing::report::report_parked;
use crate::processing::{WorkError, WorkLease};

/// The state in which an added event waits, from the least to the most serious.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AddOutcome {
    Backlogged,
    Followed,
    Parked,
}

impl AddOutcome {
    /// Returns the value of the `outcome` label.
    pub fn label(self) -> &'static str {
        match self {
            Self::Backlogged => "backlogged",
            Self::Followed => "followed",
            Self::Parked => "parked",
        }
    }
}

impl<D: Deliver> BacklogWorker<D> {
    /// Adds an entry and sets its event's progress to `done`, retrying for as long as the lease lasts.
    pub(super) async fn add_entry(
        &self,
        key: &mut KeyBacklog,
        new: &mut NewEntry,
        done: &[String],
        lease: &impl WorkLease,
    ) -> Result<AddOutcome, ParkingError> {
        let work = &self.work;
        let was_parked = key.state() == Some(BacklogState::Parked);
        let (before, after) = if was_parked || matches!(new.reason, AddReason::Failed(_)) {
            (failpoint::BEFORE_PARK, failpoint::AFTER_PARK)
        } else {
            (failpoint::BEFORE_BACKLOG, failpoint::AFTER_BACKLOG)
        };
        failpoint::here(before);

        // The audit record is written first, so that a crash can repeat it but cannot lose it.
        let is_audited = key.is_released_by(new);
        if is_audited {
            self.audit_retry(&new.entry.event, lease).await?;
        }
        let mut result = key.add(new, Some(done)).await;
        while let Err(error) = result {
            work.store().back_off(&key.id().key, lease, error).await?;
            result = self.add_again(key, new, done).await;
        }
        work.store().record_success();

        let event = &new.entry.event;
        let outcome = if let AddReason::Failed(failed) = &new.reason {
            report_parked(&work.telemetry, event, failed);
            AddOutcome::Parked
        } else {
            let follows = key.record().is_some_and(|record| !record.is_waiting());
            let name = new.entry.name_in_history(key.id());
            work.telemetry.history.waiting(event, name, follows);
            if follows {
                AddOutcome::Followed
            } else {
                AddOutcome::Backlogged
            }
        };
        failpoint::here(after);
        if was_parked && !is_audited && new.is_guarded && key.state() == Some(BacklogState::Retry) {
            self.audit_retry(event, lease).await?;
        }
        self.notify_of(key);
        Ok(outcome)
    }

    /// Repeats a write that failed. The write may have been applied, and its entry may even have been delivered since.
    async fn add_again(
        &self,
        key: &mut KeyBacklog,
        new: &mut NewEntry,
        done: &[String],
    ) -> Result<(), ParkingError> {
        key.refresh().await?;
        let stored_progress = (self.work.parking)
            .read_progress(new.entry.event.idempotency_key())
            .await?;
        if done.iter().all(|name| stored_progress.contains(name)) {
            Ok(())
        } else {
            key.add(new, Some(done)).await
        }
    }

    /// Writes the audit record for a retry that the arrival of an event starts.
    async fn audit_retry(&self, event: &Event, lease: &impl WorkLease) -> Result<(), ParkingError> {
        let audit = Audit::retry_for(event, wall_ms());
        let write = || self.runtime.backlog.store.write_audit(&audit);
        self.work.store().retry(event.group(), lease, write).await
    }

    /// Starts the delivery of a key to which an entry was added, without waiting for the next poll.
    pub(crate) fn notify_of(&self, key: &KeyBacklog) {
        match key
            .state()
            .filter(|_| key.record().is_some_and(|record| record.lease.is_none()))
        {
            Some(BacklogState::Waiting) => self.wake(&key.id().destination),
            // If the channel is full, the next poll finds the key.
            Some(BacklogState::Retry) => drop(self.runtime.retries.0.try_send(key.id().clone())),
            Some(BacklogState::Parked) | None => {}
        }
    }

    /// Adds an event to the held backlog, and returns its new progress. With `failed`, it parks its key there.
    pub(crate) async fn hold(
        &self,
        event: &Event,
        lookup: &KeyLookup,
        failed: Option<FailureRecord>,
        lease: &impl WorkLease,
    ) -> Result<Vec<String>, WorkError> {
        let kept_event = self.work.store().keep_body(event, lease).await?;
        let demand = Demand::unshared(event.size());
        let _memory = (self.runtime.writing)
            .acquire(event.tenant_and_source().0, "", demand)
            .await;
        let mut held = HeldEvent::new(
            kept_event.into_owned(),
            &lookup.records,
            &lookup.done,
            failed,
        );
        if let Some(position) =
            (held.record.as_ref()).and_then(|it| self.guarded_position(it, event))
        {
            (held.new.position, held.new.is_guarded) = (position, true);
        }
        let mut key = self.runtime.backlog.key(held.id, held.record);
        let outcome = self
            .add_entry(&mut key, &mut held.new, &held.done, lease)
            .await?;
        self.work.telemetry.event(outcome.label());
        if held.new.entry.is_parked_for_all {
            self.correct_history(key.id(), &held.new.position, event)
                .await;
        }
        Ok(held.done)
    }

    /// Returns an event's position in a held key that is in the provider's order.
    pub(crate) fn guarded_position(&self, record: &KeyRecord, event: &Event) -> Option<String> {
        let is_guarded = record.first.starts_with(guard::POSITION_PREFIX);
        is_guarded.then(|| self.work.routing.guarded_position(event))?
    }

    /// Records the state of a redelivered event that is parked for all destinations. A crash may have lost that step.
    pub(crate) async fn record_again(&self, record: &KeyRecord, event: &Event) {
        let history = &self.work.telemetry.history;
        let position =
            (self.guarded_position(record, event)).unwrap_or_else(|| event.sequence.clone());
        if history.0.is_enabled()
            && let Ok(Some(stored)) = self.entry_at(&record.id, &position).await
            && stored.entry.is_parked_for_all
        {
            match record.latest_failure(&stored) {
                Some(failed) => history.parked(event, &failed.destination, &failed.error),
                None => history.waiting(event, "", true),
            }
            self.correct_history(&record.id, &position, event).await;
        }
    }

    /// Ends an event's state of being parked for all destinations, if a retry has removed it before that state was recorded.
    pub(crate) async fn correct_history(&self, id: &BacklogId, position: &str, event: &Event) {
        let history = &self.work.telemetry.history;
        if history.0.is_enabled() {
            history.flush().await;
            if matches!(self.entry_at(id, position).await, Ok(None)) {
                history.unparked(event);
            }
        }
    }

    async fn entry_at(
        &self,
        id: &BacklogId,
        position: &str,
    ) -> Result<Option<PlacedEntry>, ParkingError> {
        let mut found = self.runtime.backlog.store.entries(id, position, 1).await?;
        Ok(found.pop().filter(|found| found.position == position))
    }
}
