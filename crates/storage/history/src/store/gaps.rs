//! Stores the periods in which a process could not write its records.

use serde::Serialize;

use super::HistoryStore;
use crate::database::{Access, Database, Scope, row};
use crate::error::Result;

/// A period for which the history may be incomplete. Times are milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Gap {
    /// The start of the outage, or the arrival of the earliest event that lost a record.
    pub from: u64,
    /// The end of the outage.
    pub to: u64,
    /// The number of records that were discarded. If it is 0, all records were only written late.
    pub lost: u64,
}

/// Returns the gaps that overlap a period, oldest first.
pub(super) fn overlapping_gaps(
    database: &mut dyn Database,
    from: u64,
    to: u64,
) -> Result<Vec<Gap>> {
    let sql = "SELECT first_at, last_at, lost FROM {gaps} WHERE last_at >= $1 AND first_at <= $2";
    let rows = database.query(Scope::Catalog, sql, &row![from, to].0)?;
    let gaps = rows.iter().map(|row| {
        Ok(Gap {
            from: row.unsigned(0)?,
            to: row.unsigned(1)?,
            lost: row.unsigned(2)?,
        })
    });
    let mut gaps = gaps.collect::<Result<Vec<_>>>()?;
    gaps.sort_by_key(|gap| gap.from);
    Ok(gaps)
}

impl HistoryStore {
    /// Stores a gap, or replaces the one with the same id.
    pub(crate) fn write_gap(&mut self, id: i64, gap: Gap) -> Result<()> {
        let sql = "INSERT INTO {gaps} {values}
            ON CONFLICT (id) DO UPDATE SET first_at = excluded.first_at, last_at = excluded.last_at, lost = excluded.lost";
        self.transact(Access::Write, |database, _| {
            database.write(
                Scope::Catalog,
                &[(sql, vec![row![id, gap.from, gap.to, gap.lost]])],
            )
        })
    }

    /// Returns the gaps that overlap a period, oldest first.
    pub fn gaps(&mut self, from: u64, to: u64) -> Result<Vec<Gap>> {
        self.transact(Access::Read, |database, _| {
            overlapping_gaps(database, from, to)
        })
    }
}
