//! Keeps a destination from attempting a key's events while earlier ones have yet to be handed over to it.

use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_backlog::command::Audit;
use hookgate_backlog::key::{KeyBacklog, Release};
use hookgate_backlog::record::{BEHIND_PARKED_PREFIX, BacklogState, KeyRecord, RetryRate};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use hookgate_policy::guard;

use super::BacklogWorker;
use super::route_rules::RouteRules;
use crate::processing::report::unattempted_failure_at;
use crate::routing::tenant::TenantMode;

/// The longest delay before a handover is tried again. The delay is random, because two handovers can block each other.
const MAX_HANDOVER_DELAY: Duration = Duration::from_secs(1);

/// The delay while the backlog of a removed destination has yet to be parked, which can take minutes.
const PARKING_DELAY: Duration = Duration::from_secs(10);

/// States that no handover precedes the entries of a record up to a position, as long as the routes stay the same.
pub(super) struct Clearance {
    routes: u64,
    last: String,
}

impl Clearance {
    fn new<D>(rules: &RouteRules<'_, D>, record: &KeyRecord) -> Self {
        Self {
            routes: rules.routes.digest,
            last: record.last.clone(),
        }
    }

    pub fn covers_position(&self, position: &str) -> bool {
        *position <= *self.last
    }

    pub fn is_valid_for<D>(&self, rules: &RouteRules<'_, D>) -> bool {
        self.routes == rules.routes.digest
    }
}

/// The result of [`BacklogWorker::perform_handovers`].
pub(super) enum Way {
    /// The handovers are done. Without a clearance, the key's records have to be read again.
    Free(Option<Clearance>),
    /// The key has to be released like this.
    Blocked(Release),
}

impl<D: Deliver> BacklogWorker<D> {
    /// Refreshes `key`, and returns its clearance if the key's records alone show that no handover is pending.
    pub(super) async fn clearance(
        &self,
        key: &mut KeyBacklog,
    ) -> Result<Option<Clearance>, ParkingError> {
        let records = key.refresh_all().await?;
        let routing = self.work.routing.load();
        Ok(key.record().and_then(|own_record| {
            let rules = RouteRules::new(&routing, own_record);
            let is_blocked =
                (records.iter()).any(|record| rules.blocks(record, &own_record.id.destination));
            (!is_blocked).then(|| Clearance::new(&rules, own_record))
        }))
    }

    /// Performs the handovers from and to the destination of `key`, which must not be leased. `event` is one of its entries.
    pub(super) async fn perform_handovers(
        &self,
        key: &mut KeyBacklog,
        event: &Event,
    ) -> Result<Way, ParkingError> {
        let mut records = key.refresh_all().await?;
        let Some(own_record) = key.record().cloned() else {
            return Ok(Way::Free(None));
        };
        let name = &*own_record.id.destination;
        if self.work.routing.tenant_mode(event, Some(name)).await != Some(TenantMode::Deliver) {
            return Ok(Way::Free(None));
        }
        let routing = self.work.routing.load_full();
        let rules = RouteRules::new(&routing, &own_record);
        // An operator's retry can move entries that a review has left in place.
        let is_retried = |record: &KeyRecord| {
            record.id == own_record.id && own_record.state == BacklogState::Retry
        };
        records.retain(|record| rules.blocks(record, name) || is_retried(record));
        // The key's own entries leave even if it then has to wait for others.
        records.sort_by_key(|record| record.id != own_record.id);
        let mut is_recorded = true;
        for record in &records {
            if self.is_outdated(&rules, record) {
                // Postponing the key would keep it from the other worker too.
                self.work.sleep(MAX_HANDOVER_DELAY).await;
                return Ok(Way::Blocked(Release::Unchanged));
            }
            let mut source = self
                .runtime
                .backlog
                .key(record.id.clone(), Some(record.clone()));
            if (is_retried(record) || self.is_involved(&mut source, &rules, name).await?)
                && let Some(release) = self
                    .take_entries(&mut source, &own_record, event, &rules)
                    .await?
            {
                return Ok(Way::Blocked(release));
            }
            is_recorded &=
                (source.record()).is_none_or(|record| record.check.is_complete(&rules.routes));
        }
        // Workers with other routes can keep a review from being recorded, but their entries are later events.
        Ok(Way::Free(
            (!is_recorded).then(|| Clearance::new(&rules, &own_record)),
        ))
    }

    /// Performs the handover of `source` for which `event` waits in `own_record`. Returns how it waits if that is not possible yet.
    async fn take_entries(
        &self,
        source: &mut KeyBacklog,
        own_record: &KeyRecord,
        event: &Event,
        rules: &RouteRules<'_, D>,
    ) -> Result<Option<Release>, ParkingError> {
        let Some(record) = source.record() else {
            return Ok(None);
        };
        if record.is_waiting() && rules.is_removed(record) {
            return Ok(Some(Release::Later(PARKING_DELAY, None)));
        }
        if rules.needs_operator(record) {
            let fills_gap =
                record.first.starts_with(guard::POSITION_PREFIX) && own_record.first < record.first;
            if !fills_gap {
                let error = format!(
                    "{BEHIND_PARKED_PREFIX} `{}`, which the routes now send here: it continues when they are retried or dropped",
                    record.id.destination
                );
                return Ok(Some(Release::Suspended(unattempted_failure_at(
                    &own_record.id.destination,
                    error,
                ))));
            }
            let audit = Audit::retry_for(event, wall_ms());
            source.store().write_audit(&audit).await?;
            source
                .change_parked(&[], BacklogState::Retry, RetryRate::default(), None)
                .await?;
        }
        let is_done = self.hand_over(source, rules).await?;
        Ok((!is_done).then(|| Release::Later(MAX_HANDOVER_DELAY.mul_f64(fastrand::f64()), None)))
    }

    /// Ends a key's suspension if it has a route, or entries to hand over.
    pub(super) async fn end_suspension_if_routed(
        &self,
        key: &mut KeyBacklog,
    ) -> Result<(), ParkingError> {
        let records = key.refresh_all().await?;
        let record = key
            .record()
            .filter(|record| self.may_resume(record, &records));
        let Some((record, first)) = record.cloned().zip(key.first().await?) else {
            return Ok(());
        };
        let name = &*record.id.destination;
        let tenant_mode = self
            .work
            .routing
            .tenant_mode(&first.entry.event, Some(name))
            .await;
        let routing = self.work.routing.load_full();
        let rules = RouteRules::new(&routing, &record);
        if tenant_mode != Some(TenantMode::Deliver)
            || rules.routes.names(name)
            || self.is_involved(key, &rules, name).await?
        {
            self.resume(key).await?;
        }
        Ok(())
    }

    /// Returns whether a record is suspended, and the reason may have ended. `records` include its key's parked records.
    pub(crate) fn may_resume(&self, record: &KeyRecord, records: &[KeyRecord]) -> bool {
        if !record.is_suspended() {
            return false;
        }
        let routing = self.work.routing.load();
        let rules = RouteRules::new(&routing, record);
        !self.is_outdated(&rules, record) && rules.may_resume(record, records)
    }

    /// Lets a key wait for its destination again, if it is suspended or has expired.
    pub(super) async fn resume(&self, key: &mut KeyBacklog) -> Result<(), ParkingError> {
        if (key.record()).is_some_and(|record| record.is_suspended() || record.is_expired())
            && let Some(first) = key.first().await?
        {
            let history = &self.work.telemetry.history;
            history.waiting(&first.entry.event, &key.id().destination, false);
            key.resume().await?;
            self.notify_of(key);
        }
        Ok(())
    }
}
