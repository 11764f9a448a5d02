//! The ranges of keys whose records have been erased or trimmed, and must not be stored again.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use uuid::Uuid;

use crate::database::{Database, Scope, row};
use crate::error::Result;

pub(super) const ADD_ERASURE: &str = "INSERT INTO {erasures} {values} ON CONFLICT DO NOTHING";

/// The ranges of keys that have been erased, by tenant.
pub(super) struct Erasures(HashMap<String, Vec<ErasedRange>>);

struct ErasedRange {
    keys: RangeInclusive<Uuid>,
    /// False if trimming has removed the records.
    is_requested: bool,
}

impl Erasures {
    /// Reads the ranges that overlap the keys from `lowest` to `highest`.
    pub fn read(database: &mut dyn Database, lowest: Uuid, highest: Uuid) -> Result<Self> {
        let sql = "SELECT tenant, first_key, last_key, erased_at FROM {erasures} WHERE last_key >= $1 AND first_key <= $2";
        let mut ranges = HashMap::<_, Vec<_>>::new();
        for row in database.query(Scope::Catalog, sql, &row![lowest, highest].0)? {
            ranges
                .entry(row.text(0)?.to_owned())
                .or_default()
                .push(ErasedRange {
                    keys: row.key(1)?..=row.key(2)?,
                    is_requested: row.int(3)? != 0,
                });
        }
        Ok(Self(ranges))
    }

    pub fn add(&mut self, tenant: &str, keys: RangeInclusive<Uuid>) {
        let range = ErasedRange {
            keys,
            is_requested: true,
        };
        self.0.entry(tenant.to_owned()).or_default().push(range);
    }

    pub fn covers(&self, tenant: &str, key: Uuid) -> bool {
        let mut ranges = self.0.get(tenant).into_iter().flatten();
        ranges.any(|range| range.keys.contains(&key))
    }

    /// Like [`Self::covers`], without the ranges that trimming has removed.
    pub fn covers_on_request(&self, tenant: &str, key: Uuid) -> bool {
        let mut ranges = self.0.get(tenant).into_iter().flatten();
        ranges.any(|range| range.is_requested && range.keys.contains(&key))
    }
}
