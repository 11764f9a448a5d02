//! The counts of deliveries and attempts over time, and the latest results at sources and destinations.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_config::schema::api::Timestamp;
use hookgate_history::{self as history, Counts, Endpoint, EndpointHealth, HistoryStore, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Control;
use super::failures::{RECENT_FAILURE_MS, has_undelivered_events};
use super::gaps::{Gap, visible_gaps};
use super::scope::TenantScope;
use crate::host::worker::BacklogStatus;
use crate::problem::ApiResult;

/// The maximum number of tenants' sources, destinations or backlogs in a list for all tenants.
pub(crate) const MAX_LISTED_ITEMS: usize = 50;

/// The last 60 minutes, 24 hours or 7 days, in steps of a minute, an hour or four hours.
#[derive(Clone, Copy, Default, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Period {
    #[default]
    Hour,
    Day,
    Week,
}

/// The counts from one time on. An event is delivered once for each of its destinations. Replays do not count.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ActivityCounts {
    /// The start of the period.
    pub start: Timestamp,
    /// The number of accepted events.
    pub accepted: u64,
    /// The number of duplicates.
    pub duplicate: u64,
    /// The number of rejected deliveries.
    pub rejected: u64,
    /// The number of successful attempts.
    pub delivered: u64,
    /// The number of attempts that failed.
    pub failed: u64,
    /// The median time from arrival to delivery. It is an estimate, within a factor of two.
    pub latency_p50_ms: Option<u64>,
    /// The 95th percentile of that time.
    pub latency_p95_ms: Option<u64>,
}

/// The counts of a period. Each process adds its own every 5 seconds.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Activity {
    /// The counts of the whole period.
    pub total: ActivityCounts,
    /// The steps of the period, oldest first. The last has not ended.
    pub steps: Vec<ActivityCounts>,
    /// The periods for which the history may be incomplete.
    pub gaps: Vec<Gap>,
}

/// The latest results at a source or a destination.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct LatestResults {
    /// Missing for a global destination, unless its name is `TENANT/(global)`.
    pub tenant: Option<String>,
    /// A source's name, or a destination's full name.
    pub name: String,
    /// Whether the latest delivery or attempt failed. A destination is no longer failing once it has no backlog, and the
    /// event that failed has been skipped or dropped.
    pub failing: bool,
    /// Whether the latest attempt left the circuit open at its worker, which then only sends probes.
    pub circuit_open: bool,
    /// The time of the latest success.
    pub succeeded_at: Option<Timestamp>,
    /// The time of the latest failure.
    pub failed_at: Option<Timestamp>,
    /// For a source: the `kind` of the latest rejection.
    pub cause: Option<String>,
    /// For a destination: the HTTP status of the latest failure.
    pub status: Option<u16>,
    /// For a destination: the `delivery` of the event that failed last.
    pub delivery: Option<String>,
}

/// The sources and destinations that have had a delivery or an attempt.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Health {
    /// The results of the sources.
    pub sources: Vec<LatestResults>,
    /// The results of the destinations.
    pub destinations: Vec<LatestResults>,
    /// In the results for all tenants: true if further sources or destinations may be failing. Otherwise missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_more: bool,
}

impl From<EndpointHealth> for LatestResults {
    fn from(
        EndpointHealth {
            tenant,
            name,
            health,
        }: EndpointHealth,
    ) -> Self {
        Self {
            tenant: Some(tenant).filter(|name| !name.is_empty()),
            name,
            failing: health.is_failing(),
            circuit_open: health.is_failing() && health.is_circuit_open,
            succeeded_at: Timestamp::optional(health.succeeded_at),
            failed_at: Timestamp::optional(health.failed_at),
            status: Some(health.status).filter(|status| *status != 0),
            delivery: (!health.event.is_nil()).then(|| health.event.to_string()),
            cause: Some(health.cause).filter(|cause| !cause.is_empty()),
        }
    }
}

pub(crate) fn activity(
    store: &mut HistoryStore,
    scope: &TenantScope,
    period: Period,
    now: u64,
) -> ApiResult<Activity> {
    let period = match period {
        Period::Hour => history::Period::Hour,
        Period::Day => history::Period::Day,
        Period::Week => history::Period::Week,
    };
    let stored_activity =
        store.activity(scope.tenant_name(), !scope.is_restricted(), period, now)?;
    let to_activity_counts = |(index, counts): (u64, &Counts)| ActivityCounts {
        start: Timestamp(stored_activity.start + index * stored_activity.step),
        accepted: counts.accepted,
        duplicate: counts.duplicate,
        rejected: counts.rejected,
        delivered: counts.delivered(),
        failed: counts.failed,
        latency_p50_ms: counts.latency(50),
        latency_p95_ms: counts.latency(95),
    };
    Ok(Activity {
        total: to_activity_counts((0, &stored_activity.total)),
        steps: (0..)
            .zip(&stored_activity.steps)
            .map(to_activity_counts)
            .collect(),
        gaps: visible_gaps(&store.gaps(stored_activity.start, now)?, scope),
    })
}

/// Returns the condition of the global destinations in [`TenantScope::global_backlogs`]. Their latest results may be those
/// of other tenants' events, so only a current failure is shown, without its event.
fn global_conditions(
    store: &mut HistoryStore,
    scope: &TenantScope,
    groups: BTreeMap<String, Vec<String>>,
) -> ApiResult<Vec<LatestResults>> {
    if groups.is_empty() {
        return Ok(Vec::new());
    }
    let mut failing = store.health(None, Endpoint::Destination)?;
    failing.retain(|found| found.health.is_failing());
    let condition = |(name, members): (String, Vec<String>)| {
        let failure = failing.iter().find(|found| members.contains(&found.name));
        LatestResults {
            tenant: scope.owner_of(&name),
            name,
            succeeded_at: None,
            delivery: None,
            ..failure.cloned().map(Into::into).unwrap_or_default()
        }
    };
    Ok(groups.into_iter().map(condition).collect())
}

/// Returns the results at the tenants' destinations that the list of all backlogs has, so that both lists describe them fully.
fn results_with_backlogs(
    store: &mut HistoryStore,
    scope: &TenantScope,
    backlogs: &BTreeMap<String, BacklogStatus>,
) -> ApiResult<Vec<EndpointHealth>> {
    let mut names = scope.tenants_backlogs(backlogs);
    names.truncate(MAX_LISTED_ITEMS);
    let owners: BTreeSet<_> = names.iter().filter_map(|it| scope.owner_of(it)).collect();
    let mut results = Vec::new();
    for owner in owners {
        results.extend(store.health(Some(&owner), Endpoint::Destination)?);
    }
    results.retain(|found| names.contains(&&found.name));
    Ok(results)
}

fn destination_results(
    store: &mut HistoryStore,
    found: EndpointHealth,
    backlogs: Option<&BTreeMap<String, BacklogStatus>>,
) -> ApiResult<LatestResults> {
    let is_undelivered = |state: State| !state.is_final();
    let failing = found.health.is_failing()
        && has_undelivered_events(store, &found, backlogs, is_undelivered)?;
    Ok(LatestResults {
        failing,
        circuit_open: failing && found.health.is_circuit_open,
        ..found.into()
    })
}

impl Control {
    /// The history also has the results of objects that have since been deleted, which are left out. `backlogs` is `None`
    /// while the parking store cannot be read.
    pub fn health(
        &self,
        store: &mut HistoryStore,
        scope: &TenantScope,
        backlogs: Option<&BTreeMap<String, BacklogStatus>>,
    ) -> ApiResult<Health> {
        let mut sources = store.health(scope.tenant_name(), Endpoint::Source)?;
        let mut listed = store.health(scope.tenant_name(), Endpoint::Destination)?;
        let listed_names = scope.listed_destinations();
        sources.retain(|source| {
            scope.has_source(&source.name) || scope.has_shared_source(&source.name)
        });
        listed.retain(|destination| listed_names.contains(&destination.name));
        let mut failed = Vec::new();
        let mut has_more = false;
        if scope.tenant_name().is_none() {
            if let Some(backlogs) = backlogs {
                listed.extend(results_with_backlogs(store, scope, backlogs)?);
            }
            let since = self.clock.wall_ms().saturating_sub(RECENT_FAILURE_MS);
            let mut read_failing = |endpoint| -> ApiResult<_> {
                let mut found = store.failing_endpoints(endpoint, since, MAX_LISTED_ITEMS + 1)?;
                has_more |= found.len() > MAX_LISTED_ITEMS;
                found.truncate(MAX_LISTED_ITEMS);
                Ok(found)
            };
            let owner =
                |found: &EndpointHealth| self.scope(scope.actor.clone(), found.tenant.clone());
            sources.extend(
                (read_failing(Endpoint::Source)?.into_iter())
                    .filter(|found| owner(found).is_ok_and(|owner| owner.has_source(&found.name))),
            );
            failed = read_failing(Endpoint::Destination)?;
            failed.retain(|found| {
                listed.iter().all(|other| other.name != found.name)
                    && owner(found).is_ok_and(|owner| owner.destinations.contains(&found.name))
            });
        }
        let mut destinations = Vec::new();
        for found in listed {
            destinations.push(destination_results(store, found, backlogs)?);
        }
        for found in failed {
            let results = destination_results(store, found, backlogs)?;
            destinations.extend(results.failing.then_some(results));
        }
        let global = backlogs.map(|all| scope.global_backlogs(all));
        destinations.extend(global_conditions(store, scope, global.unwrap_or_default())?);
        Ok(Health {
            sources: sources.into_iter().map(LatestResults::from).collect(),
            destinations,
            has_more,
        })
    }
}
