//! Resumes the keys that were parked because an outage outlasted their retries.
//!
//! Any delivery to the destination resumes them. A destination whose keys are all parked gets no events, so one of these keys
//! at a time also probes it with its first entry. That key stays parked until its probe succeeds.

use std::collections::BTreeMap;
use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_backlog::key::{KeyBacklog, Release};
use hookgate_backlog::record::{BacklogId, KeyRecord, MAX_CLOCK_SKEW, PlacedEntry};
use hookgate_policy::breaker::FIRST_COOLDOWN;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_process::circuit_breaker::grown_interval;
use tokio::time::Instant;

use super::BacklogWorker;
use super::clearance::Clearance;
use super::route_rules::RouteRules;
use super::scheduler::DrainReason;
use super::settle::EntryResult;

/// The longest time between two of a worker's probes of one destination.
const MAX_PROBE_INTERVAL: Duration = Duration::from_mins(1);

/// Chooses one key of each destination at random, so that an event that always fails cannot take every probe.
#[derive(Default)]
pub(crate) struct ProbeChoice(BTreeMap<String, (u64, BacklogId)>);

impl ProbeChoice {
    pub fn offer(&mut self, id: &BacklogId) {
        let (offers, chosen) = self.0.entry(id.destination.clone()).or_default();
        *offers += 1;
        if fastrand::u64(..*offers) == 0 {
            chosen.clone_from(id);
        }
    }

    pub fn into_keys(self) -> impl Iterator<Item = BacklogId> {
        self.0.into_values().map(|(_, id)| id)
    }
}

impl<D: Deliver> BacklogWorker<D> {
    /// Returns whether a key has expired, and needs no probe: its destination has accepted an event since, or its entries
    /// may have to be handed over. After the clock was set back, the times cannot be compared.
    pub(crate) fn has_outage_ended(&self, record: &KeyRecord) -> bool {
        let routing = self.work.routing.load();
        let active = routing.get(&record.id.destination);
        let Some(active) = active.filter(|_| record.is_expired()) else {
            return false;
        };
        let rules = RouteRules::new(&routing, record);
        active.health.delivered_at() > record.parked_at
            || record.parked_at > wall_ms() + MAX_CLOCK_SKEW
            || (rules.needs_review(record) && !self.is_outdated(&rules, record))
    }

    /// Returns whether a key has expired, and its destination is due for a probe.
    pub(crate) fn may_probe(&self, record: &KeyRecord) -> bool {
        let routing = self.work.routing.load();
        record.is_expired()
            && !self.work.routing.is_owner_held(&record.id.destination)
            && routing.get(&record.id.destination).is_some_and(|active| {
                !active.destination.breaker.is_paused()
                    && (active.next_probe.try_lock()).is_ok_and(|at| *at <= Some(Instant::now()))
            })
    }

    pub(super) async fn resume_or_probe(
        &self,
        key: &mut KeyBacklog,
        clearance: Option<Clearance>,
    ) -> Result<(), ParkingError> {
        let Some(record) = key.record() else {
            return Ok(());
        };
        if self.has_outage_ended(record) {
            return self.resume(key).await;
        }
        let active = self
            .work
            .routing
            .load()
            .get(&record.id.destination)
            .cloned();
        let Some(active) = active.filter(|_| self.may_probe(record)) else {
            return Ok(());
        };
        let time_parked = Duration::from_millis(wall_ms().saturating_sub(record.parked_at));
        let interval = grown_interval(FIRST_COOLDOWN, time_parked).min(MAX_PROBE_INTERVAL);
        let mut next_probe = active.next_probe.lock().await;
        let result = self.drain_entries(key, DrainReason::Probe, clearance).await;
        *next_probe = Some(Instant::now() + interval);
        result
    }

    pub(super) async fn store_probe_result(
        &self,
        key: &mut KeyBacklog,
        entry: &PlacedEntry,
        result: EntryResult,
    ) -> Result<(), ParkingError> {
        match &result {
            EntryResult::Kept(Release::Later(..) | Release::Unchanged) => {
                return self.release_key(key, entry, Release::Unchanged).await;
            }
            EntryResult::Kept(Release::Parked(_)) => {}
            // The entry's failure marks the key as expired, so the key must be resumed before that is removed.
            EntryResult::Removed(_)
            | EntryResult::Kept(Release::Suspended(_))
            | EntryResult::Blocked => {
                while let Err(error) = key.resume().await {
                    self.back_off(key.id(), error).await?;
                }
            }
        }
        self.store_result(key, entry, result, None).await?;
        self.notify_of(key);
        Ok(())
    }
}
