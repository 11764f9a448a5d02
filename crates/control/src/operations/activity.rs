//! The counts of deliveries and attempts over time, and the latest results at sources and destinations.

use std::collections::BTreeMap;

use hookgate_history::{self as history, Counts, Endpoint, EndpointHealth, HistoryStore};
use hookgate_schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Control;
use super::events::{Gap, visible_gaps};
use super::scope::TenantScope;
use crate::problem::ApiResult;

/// The maximum number of tenants' sources, destinations or backlogs in a list for all tenants.
pub(crate) const MAX_LISTED_ITEMS: usize = 50;

/// The time for which a failure keeps a source or a destination in the list for all tenants, in milliseconds.
const RECENT_FAILURE_MS: u64 = 24 * 60 * 60 * 1000;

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
    /// Whether the latest delivery or attempt failed.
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
pub(crate) fn global_conditions(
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

impl Control {
    /// The history also has the results of objects that have since been deleted, which are left out.
    pub fn health(&self, store: &mut HistoryStore, scope: &TenantScope) -> ApiResult<Health> {
        let mut sources = store.health(scope.tenant_name(), Endpoint::Source)?;
        let mut destinations = store.health(scope.tenant_name(), Endpoint::Destination)?;
        let listed_names = scope.listed_destinations();
        sources.retain(|source| {
            scope.has_source(&source.name) || scope.has_shared_source(&source.name)
        });
        destinations.retain(|destination| listed_names.contains(&destination.name));
        if scope.tenant_name().is_none() {
            let since = self.clock.wall_ms().saturating_sub(RECENT_FAILURE_MS);
            let owner =
                |found: &EndpointHealth| self.scope(scope.actor.clone(), found.tenant.clone());
            let failing_sources = store
                .failing_endpoints(Endpoint::Source, since, MAX_LISTED_ITEMS)?
                .into_iter();
            sources.extend(
                failing_sources
                    .filter(|found| owner(found).is_ok_and(|owner| owner.has_source(&found.name))),
            );
            let failing_destinations = store
                .failing_endpoints(Endpoint::Destination, since, MAX_LISTED_ITEMS)?
                .into_iter();
            destinations.extend(failing_destinations.filter(|found| {
                owner(found).is_ok_and(|owner| owner.destinations.contains(&found.name))
            }));
        }
        let convert = |all: Vec<EndpointHealth>| all.into_iter().map(LatestResults::from).collect();
        Ok(Health {
            sources: convert(sources),
            destinations: convert(destinations),
        })
    }
}
