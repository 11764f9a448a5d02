//! The periods that the history may lack, as a token sees them.

use hookgate_config::schema::api::Timestamp;
use hookgate_history::{self as history, Filter, HistoryStore};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::scope::TenantScope;
use crate::problem::{ApiResult, Finding};

/// A period for which the history may be incomplete, because its store was unavailable or its events were removed early.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Gap {
    /// The start of the period.
    pub start: Timestamp,
    /// The end of the period.
    pub end: Timestamp,
    /// True if the events were removed because of the tenant's share or its own retention. Otherwise missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_removed: bool,
    /// The number of records that were lost in an outage. If it is 0, all were only written late. It counts the records of all
    /// tenants, so a tenant token sees at most 1.
    #[serde(default)]
    pub lost: u64,
}

pub(super) fn visible_gaps(gaps: &[history::Gap], scope: &TenantScope) -> Vec<Gap> {
    let max_lost = if scope.is_restricted() { 1 } else { u64::MAX };
    let to_api_gap = |gap: &history::Gap| Gap {
        start: Timestamp(gap.from),
        end: Timestamp(gap.to),
        is_removed: false,
        lost: gap.lost.min(max_lost),
    };
    gaps.iter().map(to_api_gap).collect()
}

/// Returns the gaps of a search or a replay, and a warning if it reaches past the events that are kept.
pub(super) fn gaps_and_warnings(
    outages: &[history::Gap],
    removed: Option<history::RemovedPeriod>,
    filter: &Filter,
    scope: &TenantScope,
) -> (Vec<Gap>, Vec<Finding>) {
    let early_removal_gap = removed.filter(|period| period.is_early).map(|period| Gap {
        start: Timestamp(filter.since.unwrap_or(0)),
        end: Timestamp(period.before),
        is_removed: true,
        lost: 0,
    });
    let warning = removed.map(|period| Finding {
        field: String::new(),
        message: period.describe(filter),
        hint: None,
    });
    (
        early_removal_gap
            .into_iter()
            .chain(visible_gaps(outages, scope))
            .collect(),
        Vec::from_iter(warning),
    )
}

/// The parts of a period that the history may lack.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct GapList {
    /// The gaps, oldest first.
    pub gaps: Vec<Gap>,
    /// The time before which events are no longer kept, if the period reaches past it.
    pub removed_before: Option<Timestamp>,
}

pub(crate) fn gap_list(
    store: &mut HistoryStore,
    scope: &TenantScope,
    filter: &Filter,
) -> ApiResult<GapList> {
    let outages = store.gaps(filter.since.unwrap_or(0), filter.until.unwrap_or(u64::MAX))?;
    let removed = store.removed_period(filter)?;
    Ok(GapList {
        gaps: gaps_and_warnings(&outages, removed, filter, scope).0,
        removed_before: removed.map(|period| Timestamp(period.before)),
    })
}
