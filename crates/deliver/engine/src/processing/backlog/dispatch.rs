//! Passes an event to all of its destinations concurrently. Each of them receives the event, or gets an entry in its
//! backlog.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use hookgate_backlog::key::{AddReason, KeyBacklog, NewEntry};
use hookgate_backlog::record::{BacklogId, KeyRecord, PlacedEntry};
use hookgate_backlog::route_check::RouteCheck;
use hookgate_backlog::store::KeyLookup;
use hookgate_message::Received;
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use hookgate_policy::failpoint;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::unrouted::NO_ROUTE_ERROR;
use tokio::sync::Mutex;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::BacklogWorker;
use super::add::AddOutcome;
use super::entry::RoutedEvent;
use super::patience::{MovableLease, Patience, PendingMessages};
use super::route_rules::RouteRules;
use crate::processing::attempts::{AttemptResult, Origin, Selection, Undelivered};
use crate::processing::fair_budget::{Demand, Grant};
use crate::processing::report::{done_label, unattempted_failure, unreadable_failure};
use crate::processing::shared_message::SharedMessage;
use crate::processing::{WorkError, WorkLease};
use crate::routing::changes::without;
use crate::routing::filter::FilterResult;
use crate::routing::{ActiveDestination, Routing};

/// What happens at the destinations at which an event's key has no backlog yet.
#[derive(Debug, Clone)]
pub(crate) enum DispatchMode {
    /// The event is attempted, and moves if it waits too long.
    Attempt(PendingMessages),
    /// The event is added without an attempt.
    Add(AddReason),
    /// Earlier routes have selected these destinations. The event is added to their backlogs, where the rules for a change of
    /// the routes apply.
    Owed(Vec<(String, AddReason)>),
}

impl DispatchMode {
    /// Returns the reason for an entry that is added without an attempt.
    fn reason_for(&self, destination: &str) -> AddReason {
        let reason = match self {
            Self::Add(reason) => Some(reason),
            Self::Owed(owed) => owed
                .iter()
                .find(|(name, _)| name == destination)
                .map(|(_, reason)| reason),
            Self::Attempt(_) => None,
        };
        reason
            .cloned()
            .unwrap_or(AddReason::Waiting(Duration::ZERO, None))
    }
}

/// The progress of an event at its destinations.
#[derive(Debug, Default)]
pub(crate) struct DispatchProgress {
    /// The destinations that have received the event or have an entry for it.
    pub done: Vec<String>,
    /// Whether a progress record was written.
    pub is_recorded: bool,
    /// Whether filters have excluded any destination.
    pub is_filtered: bool,
    /// The most serious outcome at the destinations whose backlogs have the event.
    pub outcome: Option<AddOutcome>,
    /// The number of destinations that are not done.
    remaining: usize,
}

impl DispatchProgress {
    /// Returns the value of the `outcome` label.
    pub fn label(&self) -> &'static str {
        (self.outcome).map_or_else(
            || done_label(&self.done, self.is_filtered),
            AddOutcome::label,
        )
    }
}

/// One destination of the event.
struct Target<'a> {
    destination: &'a str,
    record: Option<&'a KeyRecord>,
    /// Whether earlier events of the key are in the destination's backlog, or may have yet to be handed over to it.
    must_wait: bool,
}

/// Returns a target for each of the destinations `selected` that does not have the event yet.
fn targets<'a, D: Deliver>(
    routing: &Routing<D>,
    selected: &[&'a str],
    lookup: &'a KeyLookup,
) -> Vec<Target<'a>> {
    let records = &lookup.records;
    let rules = records
        .first()
        .map(|record| RouteRules::new(routing, record));
    let pending_destinations = selected
        .iter()
        .filter(|name| !lookup.done.iter().any(|done| done == *name));
    let targets = pending_destinations.map(|&destination| {
        let record = records
            .iter()
            .find(|record| record.id.destination == destination);
        let is_preceded = |rules: &RouteRules<'_, D>| {
            records
                .iter()
                .any(|other| rules.may_precede(other, destination))
        };
        Target {
            destination,
            record,
            must_wait: record.is_some() || rules.as_ref().is_some_and(is_preceded),
        }
    });
    targets.collect()
}

/// The dispatch of one event.
struct Dispatch<'a, D, H> {
    worker: &'a BacklogWorker<D>,
    routing: &'a Routing<D>,
    event: &'a Event,
    message: &'a Arc<SharedMessage>,
    received: &'a Received<'a>,
    routed: &'a FilterResult<'a>,
    /// Whether `routed` is from earlier routes than `routing`.
    is_owed: bool,
    lease: &'a H,
    /// Held while the progress record is written, because each write replaces the whole record.
    progress: Mutex<DispatchProgress>,
}

impl<D: Deliver> BacklogWorker<D> {
    /// Passes an event to each of its destinations that is not in `lookup.done`. The inner error is the reason why the
    /// event has no destination.
    pub(crate) async fn dispatch<H: WorkLease + Send + 'static>(
        &self,
        event: &Event,
        lookup: &KeyLookup,
        mode: &DispatchMode,
        lease: &Arc<H>,
    ) -> Result<Result<DispatchProgress, FailureRecord>, WorkError> {
        let message = self.runtime.messages.share(event);
        let routing = self.work.routing.load_full();
        let received = match message.read() {
            Ok(received) => received,
            Err(error) => return Ok(Err(unreadable_failure(event, error))),
        };
        let result = match mode {
            DispatchMode::Owed(owed) => {
                let names = owed.iter().map(|(name, _)| name).chain(&lookup.done);
                Some(routing.selected_earlier(received, names))
            }
            DispatchMode::Attempt(_) | DispatchMode::Add(_) => {
                routing.filter(received, (!event.is_large()).then_some(&message.cache))
            }
        };
        let Some(routed) = result else {
            return Ok(Err(unattempted_failure(NO_ROUTE_ERROR.into())));
        };
        let targets = targets(&routing, &routed.selected, lookup);
        self.work
            .telemetry
            .record_filtered(received, &without(&routed.excluded, &lookup.done));
        let dispatch = Dispatch {
            worker: self,
            routing: &routing,
            event,
            message: &message,
            received,
            routed: &routed,
            is_owed: matches!(mode, DispatchMode::Owed(_)),
            lease,
            progress: Mutex::new(DispatchProgress {
                done: lookup.done.clone(),
                remaining: targets.len(),
                is_filtered: !routed.excluded.is_empty(),
                ..DispatchProgress::default()
            }),
        };
        // Every attempt runs to its end, even if another destination has been cancelled.
        let results = join_all(targets.iter().map(|target| dispatch.run(target, mode))).await;
        results.into_iter().collect::<Result<(), _>>()?;
        Ok(Ok(dispatch.progress.into_inner()))
    }
}

impl<D: Deliver, H: WorkLease + Send + 'static> Dispatch<'_, D, Arc<H>> {
    async fn run(&self, target: &Target<'_>, mode: &DispatchMode) -> Result<(), WorkError> {
        let active_destination = self
            .routing
            .get(target.destination)
            .filter(|_| !target.must_wait);
        let reason = match (mode, active_destination) {
            (DispatchMode::Attempt(pending), Some(active_destination))
                if self.may_attempt(active_destination) =>
            {
                match self.attempt(target, active_destination, *pending).await? {
                    Some(reason) => reason,
                    None => return Ok(()),
                }
            }
            _ => mode.reason_for(target.destination),
        };
        Box::pin(self.add(target, reason)).await?;
        Ok(())
    }

    /// Returns whether to attempt the event straight from the queue.
    fn may_attempt(&self, active: &ActiveDestination<D>) -> bool {
        let breaker = &active.destination.breaker;
        // In the backlog, a probe could wait behind all keys of the limited tenant.
        (!active.load.is_slow() && !breaker.blocks(self.received.tenant))
            || breaker.throttle.awaits_probe_of(self.received.tenant)
    }

    /// Waits for the slot and the memory of an attempt, so that it can always continue after its message has made room for
    /// others. Returns `None` if the event is to wait in the backlog instead.
    async fn reserve(
        &self,
        target: &Target<'_>,
        active: &ActiveDestination<D>,
        patience: &mut Patience<'_, D>,
    ) -> Option<Grant> {
        let demand = Demand {
            own: active.unshared_bytes(self.received.body.len()),
            shared: Some((Arc::as_ptr(self.message).addr(), self.message.size())),
        };
        let budget = &self.worker.runtime.attempting;
        let mut grant = pin!(budget.acquire(self.received.tenant, target.destination, demand));
        loop {
            if let Ok(grant) = timeout(patience.check_interval(), &mut grant).await {
                return Some(grant);
            }
            if self.routing.has_several_destinations()
                && patience.has_ended()
                && self.lease.is_valid().await
            {
                return None;
            }
        }
    }

    /// Attempts the event until it is delivered or must move. Returns the reason if it has yet to be added.
    async fn attempt(
        &self,
        target: &Target<'_>,
        active: &ActiveDestination<D>,
        pending: PendingMessages,
    ) -> Result<Option<AddReason>, WorkError> {
        let runtime = &self.worker.runtime;
        let lease = Arc::new(MovableLease::new(
            Arc::clone(self.lease),
            runtime.load.is_crowded(),
        ));
        let mut wait_policy = Patience::new(
            active,
            &runtime.load,
            pending,
            self.received.context.received_at,
        );
        let Some(grant) = self.reserve(target, active, &mut wait_policy).await else {
            return Ok(Some(AddReason::Waiting(Duration::ZERO, None)));
        };
        let mut attempts = self.attempts_future(target.destination, Arc::clone(&lease), grant);
        let breaker = &active.destination.breaker;
        let tenant = self.received.tenant;
        let result = loop {
            if let Ok(result) = timeout(wait_policy.check_interval(), &mut attempts).await {
                break result;
            }
            // A slow destination that is the worker's only one delays nobody else, but a low rate can outlast the queue's limits.
            let is_slow = !lease.has_failed() && !breaker.blocks(tenant);
            let may_move = !is_slow
                || active.destination.has_low_rate()
                || active.is_refetch_suspended() == Some(true)
                || self.worker.work.routing.load().has_several_destinations();
            // Another tenant's hold may end with the next probe.
            let is_due = breaker.is_open()
                || breaker.throttle.has_limited(tenant)
                || wait_policy.has_ended();
            if !(may_move && is_due && self.lease.is_valid().await) {
                continue;
            }
            if is_slow {
                active.load.set_slow(true);
            }
            lease.moving.cancel();
            if let Some(result) = (&mut attempts).now_or_never() {
                break result;
            }
            return Box::pin(self.detach(target, attempts)).await.map(|()| None);
        };
        drop(wait_policy);
        match result {
            Ok(()) => self
                .record_delivery(target.destination)
                .await
                .map(|()| None),
            Err(Undelivered::Cancelled) => Err(WorkError::Stopping),
            Err(Undelivered::Failed(failed)) => Ok(Some(AddReason::Failed(failed))),
            Err(Undelivered::Deferred(delay, history)) => {
                Ok(Some(AddReason::Waiting(delay, history)))
            }
            // The entry's turn applies the current routes and filters.
            Err(Undelivered::RoutesChanged | Undelivered::Filtered) => {
                Ok(Some(AddReason::Waiting(Duration::ZERO, None)))
            }
        }
    }

    /// Returns the attempts as a future that borrows nothing, so that it can outlast the message.
    fn attempts_future(
        &self,
        name: &str,
        lease: Arc<MovableLease<H>>,
        grant: Grant,
    ) -> BoxFuture<'static, AttemptResult> {
        let work = Arc::clone(&self.worker.work);
        let message = Arc::clone(self.message);
        let has_passed = !self.routed.undecided.contains(&name);
        let name = name.to_owned();
        let version = self.routing.version;
        Box::pin(async move {
            let _grant = grant;
            let received = message.read();
            let received = received
                .map_err(|error| Undelivered::Failed(unattempted_failure(error.to_string())))?;
            let selection = Selection {
                name: &name,
                message: message.message(),
                cache: &message.cache,
                has_passed,
                version,
                history: None,
            };
            selection
                .deliver(&work, received, Origin::Queue, &*lease)
                .await
        })
    }

    /// Adds an event whose attempt is in progress, and passes the attempt on to the backlog's tasks.
    async fn detach(
        &self,
        target: &Target<'_>,
        attempts: BoxFuture<'static, AttemptResult>,
    ) -> Result<(), WorkError> {
        let attempt = AbortOnDropHandle::new(tokio::spawn(attempts));
        let add_result = self.add(target, AddReason::InAttempt).await;
        match add_result {
            Ok((key, mut new)) if key.is_leased() => {
                let size = new.entry.encode()?.len();
                new.entry.event.body = String::new();
                let position = new.position;
                self.worker.adopt_attempt(
                    key,
                    PlacedEntry {
                        position,
                        size,
                        entry: new.entry,
                    },
                    attempt,
                );
                Ok(())
            }
            // Without the lease, only the message keeps the key's next event from starting during the attempt.
            added => {
                let add_result = added.map(drop);
                let _ = attempt.await;
                add_result
            }
        }
    }

    async fn record_delivery(&self, name: &str) -> Result<(), WorkError> {
        failpoint::here(failpoint::AFTER_EFFECT);
        self.worker.runtime.load.count_delivery();
        // Once a progress record names the destination, no redelivery would record this step again.
        if self.routed.selected.len() > 1 {
            self.worker.work.telemetry.history.flush().await;
        }
        let mut progress = self.progress.lock().await;
        progress.done.push(name.to_owned());
        progress.remaining -= 1;
        // The last destination needs no progress record, because the message is acknowledged next.
        if progress.remaining > 0 {
            let work = &self.worker.work;
            let backlog = &self.worker.runtime.backlog;
            let write_progress = || backlog.progress(self.event.idempotency_key(), &progress.done);
            Box::pin(
                work.store()
                    .retry(self.event.group(), &**self.lease, write_progress),
            )
            .await?;
            progress.is_recorded = true;
            failpoint::here(failpoint::AFTER_PROGRESS);
            work.items().finish(self.event, name).await;
        }
        Ok(())
    }

    /// Adds the event to the target's backlog.
    async fn add(
        &self,
        target: &Target<'_>,
        reason: AddReason,
    ) -> Result<(KeyBacklog, NewEntry), WorkError> {
        let BacklogWorker { work, runtime } = self.worker;
        let event = work.store().keep_body(self.event, &**self.lease).await?;
        // The entry copies the body, so it is built only when it can be written.
        let mut progress = self.progress.lock().await;
        let demand = Demand::unshared(event.size());
        let _memory = runtime
            .writing
            .acquire(self.received.tenant, "", demand)
            .await;
        let routed_event = RoutedEvent {
            routing: self.routing,
            received: self.received,
            routed: self.routed,
        };
        let mut new_entry = routed_event.entry(&event, target.destination, reason);
        if self.is_owed {
            new_entry.check = RouteCheck::default();
        }
        let id = BacklogId::new(self.event.group(), target.destination);
        let mut key = runtime.backlog.key(id, target.record.cloned());
        let mut done = progress.done.clone();
        done.push(target.destination.to_owned());
        let add = (self.worker).add_entry(&mut key, &mut new_entry, &done, &**self.lease);
        progress.outcome = progress.outcome.max(Some(add.await?));
        (progress.done, progress.is_recorded) = (done, true);
        progress.remaining -= 1;
        Ok((key, new_entry))
    }
}
