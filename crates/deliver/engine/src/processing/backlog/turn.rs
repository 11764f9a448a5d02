//! Decides what happens to the first entry of a key, and attempts it if its tenant and the routes allow that.

use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_backlog::key::{Release, RemovalReason};
use hookgate_backlog::record::{KeyRecord, PlacedEntry};
use hookgate_message::Received;
use hookgate_policy::broker::RETRY_DELAY;
use hookgate_policy::damaged::DAMAGED_ERROR;
use hookgate_policy::destination::Deliver;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::unrouted::{NO_ROUTE_ERROR, unrouted_message};

use super::clearance::Clearance;
use super::lease::EntryLease;
use super::route_rules::{FILTERS_CHANGED_ERROR, RouteRules};
use super::scheduler::DrainReason;
use super::settle::EntryResult;
use super::{BacklogWorker, held};
use crate::processing::WorkLease as _;
use crate::processing::attempts::{Origin, Selection, Undelivered, removal_message};
use crate::processing::rate::RateSchedule;
use crate::processing::report::{unattempted_failure, unattempted_failure_at};
use crate::processing::shared_message::SharedMessage;
use crate::routing::tenant::TenantMode;

/// How long an entry waits before its tenant is checked again.
const TENANT_RECHECK_DELAY: Duration = Duration::from_secs(10);

const UNCHANGED: EntryResult = EntryResult::Kept(Release::Unchanged);

pub(super) struct EntryTurn<'a, D> {
    pub worker: &'a BacklogWorker<D>,
    pub record: &'a KeyRecord,
    /// The entry without its body. Only [`Self::entry_with_body`] may be written to another backlog.
    pub entry: &'a PlacedEntry,
    pub shared: &'a SharedMessage,
    pub lease: &'a EntryLease<'a>,
    pub clearance: Option<&'a Clearance>,
    pub reason: DrainReason<'a>,
    /// The schedule of a retry whose rate is not shared.
    pub own_rate: &'a RateSchedule,
}

impl<D: Deliver> EntryTurn<'_, D> {
    pub async fn run(self) -> Result<EntryResult, ParkingError> {
        let Self {
            worker,
            record,
            entry,
            lease,
            ..
        } = self;
        let work = &worker.work;
        let name = &*record.id.destination;
        let event = &entry.entry.event;
        if event.is_damaged() {
            let result = if work.routing.discards_damaged(&record.route.tenant) {
                EntryResult::Removed(RemovalReason::TenantDeleted)
            } else {
                self.parked_result(unattempted_failure(DAMAGED_ERROR.into()))
            };
            return self.acquire_lease_for(result).await;
        }
        let history = &work.telemetry.history.0;
        if history.is_enabled() && record.failure_at(&entry.position).is_none() {
            history.message(self.shared.message().clone());
        }
        let has_resumed = record.is_held() && record.failure_at(&entry.position).is_some();
        let received = match (self.shared.read(), &entry.entry.failed) {
            (Err(error), _) => {
                return self
                    .acquire_lease_for(self.parked_result(unattempted_failure(error.to_string())))
                    .await;
            }
            (_, Some(failed)) if record.is_waiting() && !failed.is_expiry() && !has_resumed => {
                return self
                    .acquire_lease_for(self.parked_result(failed.clone()))
                    .await;
            }
            (Ok(received), _) => received,
        };
        // The tenant must not change between its check and the routing, so nothing is awaited there.
        if record.is_held() && !lease.is_valid().await {
            return Ok(UNCHANGED);
        }
        match work.routing.event_mode(event, Some(name)).await {
            Some(TenantMode::Deliver) => {}
            Some(TenantMode::Discard) => {
                return self
                    .acquire_lease_for(EntryResult::Removed(RemovalReason::TenantDeleted))
                    .await;
            }
            Some(TenantMode::Hold) | None => {
                return self
                    .acquire_lease_for(EntryResult::Kept(Release::Later(
                        TENANT_RECHECK_DELAY,
                        None,
                    )))
                    .await;
            }
        }
        if record.is_held() {
            let entry = self.entry_with_body();
            return Box::pin(worker.route_held_event(record, &entry, received)).await;
        }
        self.attempt(received).await
    }

    fn entry_with_body(&self) -> PlacedEntry {
        let mut full_entry = self.entry.clone();
        full_entry.entry.event.body = self.shared.message().body_text().into_owned();
        full_entry
    }

    async fn attempt(&self, received: &Received<'_>) -> Result<EntryResult, ParkingError> {
        let Self {
            record,
            entry,
            lease,
            ..
        } = *self;
        let work = &self.worker.work;
        let name = &*record.id.destination;
        let routing = work.routing.load_full();
        if let Some(result) = self.result_for_routes(&RouteRules::new(&routing, record)) {
            return self.acquire_lease_for(result).await;
        }
        // Taking the lease before the destination's turn keeps the destination busy during the write. It is postponed if
        // the wait may be long, or must not count as an interrupted attempt.
        let is_eager = (routing.get(name))
            .map(|active| &active.destination)
            .is_some_and(|to| !to.breaker.blocks(received.tenant) && !to.has_low_rate())
            && record.interrupted == 0
            && record.lease.is_none();
        let selection = Selection {
            name,
            message: self.shared.message(),
            version: routing.version,
            history: record.failure_at(&entry.position),
            cache: &self.shared.cache,
            has_passed: entry.entry.route.has_passed,
        };
        let filters = (!selection.has_passed).then(|| routing.filters_digest(received, name));
        // Holding the old routing during a long wait would keep all of its destinations alive after a reload.
        drop(routing);
        let origin = match self.reason {
            DrainReason::Due(_) if is_eager && !lease.is_valid().await => return Ok(UNCHANGED),
            DrainReason::Due(_) => Origin::Backlog,
            DrainReason::Probe => Origin::Probe,
            DrainReason::Retry(shared) => {
                let schedule = if record.rate.is_shared {
                    shared
                } else {
                    self.own_rate
                };
                lease
                    .cancellation()
                    .run_until_cancelled(schedule.wait_for_turn(record.rate.per_second))
                    .await;
                Origin::Replay
            }
        };
        match Box::pin(selection.deliver(work, received, origin, lease)).await {
            // The event may have expired while it was waiting without the lease.
            Err(Undelivered::Failed(failed)) => {
                self.acquire_lease_for(self.parked_result(failed)).await
            }
            Err(Undelivered::Filtered) => Box::pin(self.exclude(received, filters)).await,
            result => Ok(result.into()),
        }
    }

    /// Acquires the lease that storing `result` needs.
    async fn acquire_lease_for(&self, result: EntryResult) -> Result<EntryResult, ParkingError> {
        let can_store = matches!(result, EntryResult::Blocked) || self.lease.is_acquired().await;
        Ok(if can_store { result } else { UNCHANGED })
    }

    fn parked_result(&self, failed: FailureRecord) -> EntryResult {
        if self.record.is_held() {
            return held::parked_result(self.record, self.entry, failed);
        }
        EntryResult::Kept(Release::Parked(FailureRecord {
            destination: self.record.id.destination.clone(),
            ..failed
        }))
    }

    /// Returns `None` if the routes allow an attempt.
    fn result_for_routes(&self, rules: &RouteRules<'_, D>) -> Option<EntryResult> {
        let Self { record, entry, .. } = *self;
        let name = &*record.id.destination;
        if !record.is_waiting()
            && rules
                .handover_with(record, entry, || self.shared.message().clone())
                .is_some_and(|handover| handover.removal.is_some())
        {
            return Some(EntryResult::Blocked);
        }
        if rules.is_removed(record) {
            let failure_history = record
                .failure_at(&entry.position)
                .filter(|_| record.is_waiting());
            let mut failure_record = failure_history.map_or_else(
                || unattempted_failure(String::new()),
                |failure_history| failure_history.latest.clone(),
            );
            failure_record.error = removal_message(name, &failure_record.error);
            return Some(self.parked_result(failure_record));
        }
        if !self
            .clearance
            .is_some_and(|clearance| clearance.is_valid_for(rules))
        {
            return Some(EntryResult::Blocked);
        }
        let route = &entry.entry.route;
        let is_foreign =
            (&route.tenant, &route.source) != (&record.route.tenant, &record.route.source);
        // The record's routes say nothing about such an entry, which may never have been meant for this destination.
        if (is_foreign || route.may_stand_for_others())
            && rules.routes.names(name)
            && !rules.is_matched(route, name)
        {
            let error = format!("{NO_ROUTE_ERROR}, and then retry the key");
            return Some(self.parked_result(unattempted_failure(error)));
        }
        (!rules.routes.names(name)).then(|| {
            let error = unrouted_message(name)
                + ": they continue when a route returns; `parked retry` sends them to the destinations that were added \
                   since, and `parked drop` removes them";
            EntryResult::Kept(Release::Suspended(unattempted_failure_at(name, error)))
        })
    }

    /// Returns the result for an undecided entry that its destination's filters, with the digest `filters`, have excluded.
    async fn exclude(
        &self,
        received: &Received<'_>,
        filters: Option<u64>,
    ) -> Result<EntryResult, ParkingError> {
        const FILTERED: EntryResult = EntryResult::Removed(RemovalReason::Filtered);
        let Self {
            worker,
            record,
            entry,
            ..
        } = *self;
        let name = &*record.id.destination;
        let routing = worker.work.routing.load_full();
        // The verdict may be that of filters which have been replaced since.
        if !self.lease.is_valid().await || filters != Some(routing.filters_digest(received, name)) {
            return Ok(UNCHANGED);
        }
        let rules = RouteRules::new(&routing, record);
        let Some(handover) = rules.handover_if_excluded(record, entry, received) else {
            return Ok(self.parked_result(unattempted_failure(FILTERS_CHANGED_ERROR.into())));
        };
        if handover.successors.is_empty() {
            return Ok(FILTERED);
        }
        let is_copied = worker
            .copy_entry(record, &self.entry_with_body(), &routing, &handover)
            .await?;
        Ok(if is_copied {
            FILTERED
        } else {
            EntryResult::Kept(Release::Later(RETRY_DELAY, None))
        })
    }
}
