//! Finds and describes the part of a filter's period that the history no longer has.

use std::time::{Duration, UNIX_EPOCH};

use super::Filter;
use crate::database::{Access, Database};
use crate::error::Result;
use crate::store::partitions::Partitions;
use crate::store::{HistoryStore, usage};

/// The part of a search's period that the history no longer has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub struct RemovedPeriod {
    /// The end of that part, in milliseconds since the Unix epoch.
    pub before: u64,
    /// Whether the cause is a tenant's share or its own retention.
    pub is_early: bool,
}

impl RemovedPeriod {
    /// Returns the warning for a search or a replay with this filter.
    pub fn describe(self, filter: &Filter) -> String {
        let tenant_qualifier = if self.is_early && filter.tenant.is_none() {
            "some tenants' "
        } else {
            ""
        };
        let cause = if self.is_early {
            ", because it was full or because of `history_retention`"
        } else {
            ""
        };
        // RFC 3339 ends with the year 9999.
        let cutoff = UNIX_EPOCH + Duration::from_millis(self.before.min(253_402_300_799_999));
        let cutoff = humantime::format_rfc3339_millis(cutoff);
        format!(
            "{tenant_qualifier}events that arrived before {cutoff} have been removed from the history{cause}"
        )
    }
}

/// Returns the removed period of the filter's tenant, or of any tenant, if it ends after `since`.
pub(super) fn removed_period(
    database: &mut dyn Database,
    partitions: &Partitions,
    filter: &Filter,
    since: u64,
) -> Result<Option<RemovedPeriod>> {
    let retained_since = usage::kept_since(database, partitions, filter.tenant.as_deref())?;
    let is_early = retained_since > partitions.start();
    Ok((since < retained_since).then_some(RemovedPeriod {
        before: retained_since,
        is_early,
    }))
}

impl HistoryStore {
    /// Returns the part of a filter's period whose records have been removed.
    pub fn removed_period(&mut self, filter: &Filter) -> Result<Option<RemovedPeriod>> {
        self.transact(Access::Read, |database, partitions| {
            removed_period(database, partitions, filter, filter.since.unwrap_or(0))
        })
    }
}
