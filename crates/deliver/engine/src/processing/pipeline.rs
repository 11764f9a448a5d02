//! The steps of an event from the queue, in [`EventPipeline::run`].
//!
//! [`crate::queue`] runs them for one event of a key at a time. It then deletes the event's message, and calls
//! [`record_acknowledgement`].

use std::sync::Arc;
use std::time::Duration;

use hookgate_backlog::held::has_been_held;
use hookgate_backlog::key::AddReason;
use hookgate_backlog::store::KeyLookup;
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::log_target;

use super::backlog::dispatch::{DispatchMode, DispatchProgress};
use super::backlog::patience::PendingMessages;
use super::report::skip_unmatched;
use super::{Processor, WorkError, WorkLease, WorkOutcome, owed};
use crate::routing::tenant::TenantMode;

/// The steps that take one event from the queue to its destinations.
pub(crate) struct EventPipeline<'a, D, H> {
    pub work: &'a Arc<Processor<D>>,
    pub event: &'a Event,
    pub lease: &'a Arc<H>,
}

impl<D: Deliver, H: WorkLease + Send + 'static> EventPipeline<'_, D, H> {
    /// Delivers or stores the event, after which its message may be acknowledged. If the queue will not deliver the message
    /// again, the event is stored without an attempt.
    pub async fn run(
        &self,
        is_last_receive: bool,
        pending: PendingMessages,
    ) -> Result<WorkOutcome, WorkError> {
        let Self { work, event, lease } = *self;

        // 1. Read the key's records and the event's progress.
        let store = work.store();
        let lookup = (store.retry(event.group(), &**lease, || store.look_up(event))).await?;

        // 2. Set the event aside if it has been routed before, if it must be held or discarded, or if it is skipped.
        if self.may_be_set_aside(&lookup)
            && let Some(outcome) = Box::pin(self.set_aside(&lookup)).await?
        {
            return Ok(outcome);
        }

        // 3. Route the event. At all of its destinations concurrently, attempt it or add it to the backlog.
        let mode = if is_last_receive {
            DispatchMode::Add(AddReason::Waiting(Duration::ZERO, None))
        } else {
            DispatchMode::Attempt(pending)
        };
        match work
            .backlog_worker()
            .dispatch(event, &lookup, &mode, lease)
            .await?
        {
            Ok(progress) => Ok(self.complete(progress, !lookup.done.is_empty())),
            Err(failed) => Box::pin(self.hold(&lookup, Some(failed))).await,
        }
    }

    /// Returns `false` if [`Self::set_aside`] would certainly do nothing, which saves most events an allocation.
    fn may_be_set_aside(&self, lookup: &KeyLookup) -> bool {
        self.work.routing.refresh.get().is_some()
            || !lookup.done.is_empty()
            || self.event.receives > 1
            || !lookup.records.is_empty()
            || !self.work.routing.has_route(self.event)
    }

    /// Stores, holds, discards or skips an event that is not to be routed now.
    async fn set_aside(&self, lookup: &KeyLookup) -> Result<Option<WorkOutcome>, WorkError> {
        let Self { work, event, .. } = *self;
        let done = &lookup.done;
        let held = lookup.records.iter().find(|record| record.is_held());
        if has_been_held(done) {
            if let Some(record) = held {
                Box::pin(work.backlog_worker().record_again(record, event)).await;
            }
            work.telemetry.event("backlogged");
            let at = done.clone();
            return Ok(Some(WorkOutcome { at, is_noted: true }));
        }
        if held.is_some_and(|record| !record.is_waiting()) {
            return self.hold(lookup, None).await.map(Some);
        }
        if event.receives > 1
            && let Some(outcome) = Box::pin(self.add_if_owed(lookup)).await?
        {
            return Ok(Some(outcome));
        }
        match work.routing.event_mode(event, None).await {
            Some(TenantMode::Deliver) if held.is_none() => Ok((work.routing)
                .should_skip(event, done)
                .then(|| skip_unmatched(&work.telemetry, event))),
            Some(TenantMode::Discard) => {
                work.telemetry.event("dropped");
                Ok(Some(WorkOutcome {
                    at: Vec::new(),
                    is_noted: !done.is_empty(),
                }))
            }
            Some(TenantMode::Deliver | TenantMode::Hold) | None => {
                self.hold(lookup, None).await.map(Some)
            }
        }
    }

    /// Adds the event to the backlogs of the destinations that it is [`owed`] to, if there are any.
    async fn add_if_owed(&self, lookup: &KeyLookup) -> Result<Option<WorkOutcome>, WorkError> {
        let Self { work, event, lease } = *self;
        let backlog = &work.backlog.backlog;
        let read = || owed::read(backlog, event);
        let destinations = work.store().retry(event.group(), &**lease, read).await?;
        if destinations.is_empty() {
            return Ok(None);
        }
        let mode = DispatchMode::Owed(destinations);
        let worker = work.backlog_worker();
        let Ok(progress) = worker.dispatch(event, lookup, &mode, lease).await? else {
            return Ok(None);
        };
        owed::forget(backlog, event).await;
        Ok(Some(self.complete(progress, true)))
    }

    /// Adds the event to the held backlog. With `failed`, it parks its key there.
    async fn hold(
        &self,
        lookup: &KeyLookup,
        failed: Option<FailureRecord>,
    ) -> Result<WorkOutcome, WorkError> {
        let worker = self.work.backlog_worker();
        let at = Box::pin(worker.hold(self.event, lookup, failed, &**self.lease)).await?;
        Ok(WorkOutcome { at, is_noted: true })
    }

    /// Counts an event that has reached its destinations or their backlogs.
    fn complete(&self, progress: DispatchProgress, had_record: bool) -> WorkOutcome {
        let label = progress.label();
        self.work.telemetry.event(label);
        if label == "dropped" {
            self.work.telemetry.history.dropped_by_routes(self.event);
        }
        WorkOutcome {
            at: progress.done,
            is_noted: had_record || progress.is_recorded,
        }
    }
}

/// Updates the parking store after an attempt to delete the event's message. The event's progress record is kept
/// only while the message may still be redelivered.
pub(crate) async fn record_acknowledgement<D: Deliver>(
    work: &Processor<D>,
    event: &Event,
    outcome: WorkOutcome,
    is_deleted: bool,
) {
    if is_deleted && event.is_large() {
        Box::pin(work.large.mark_finished(event)).await;
    }
    let key = event.idempotency_key();
    let result = if !is_deleted {
        work.parking.write_progress(key, &outcome.at).await
    } else if outcome.is_noted {
        work.store().write_progress(key, &[]).await
    } else {
        Ok(())
    };
    if is_deleted || result.is_ok() {
        for name in &outcome.at {
            work.items().finish(event, name).await;
        }
    }
    if let Err(error) = result
        && let Some(line) = work.telemetry.parking_error_permit("progress")
    {
        tracing::warn!(
            target: log_target::EVENTS, %error, left_out = line.suppressed, "an event's delivery progress could not be recorded"
        );
    }
}
