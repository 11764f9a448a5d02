//! The ranges of keys whose records have been erased or trimmed, and must not be stored again.

use std::collections::{BTreeSet, HashMap};
use std::ops::RangeInclusive;

use uuid::Uuid;

use crate::database::{Database, Scope, row};
use crate::error::Result;
use crate::key;

pub(super) const ADD_ERASURE: &str = "INSERT INTO {erasures} {values} ON CONFLICT DO NOTHING";

/// Returns the name under which an account's erased range is stored. `account` is `SOURCE/ACCOUNT`.
pub(super) fn account_marker(owner: &str, account: &str) -> String {
    format!(
        ":{:x}",
        key::field_term("account", &format!("{owner}/{account}"))
    )
}

/// Takes keys out of a tenant's erased ranges, for records that those erasures did not concern.
pub(super) fn exempt(
    database: &mut dyn Database,
    tenant: &str,
    keys: &BTreeSet<Uuid>,
) -> Result<()> {
    let Some((lowest, highest)) = keys.first().zip(keys.last()) else {
        return Ok(());
    };
    let sql = "DELETE FROM {erasures} WHERE last_key >= $1 AND first_key <= $2 AND tenant = $3 AND erased_at <> 0
        RETURNING first_key, last_key, erased_at";
    let mut parts = Vec::new();
    for range in database.query(Scope::Catalog, sql, &row![*lowest, *highest, tenant].0)? {
        let (first, last, erased_at) = (range.key(0)?, range.key(1)?, range.int(2)?);
        let mut start = first.as_u128();
        // No event has the highest key.
        let ends = keys.range(first..=last).map(Uuid::as_u128);
        for end in ends.chain([last.as_u128() + 1]) {
            if start < end {
                parts.push(row![
                    Uuid::from_u128(end - 1),
                    Uuid::from_u128(start),
                    tenant,
                    erased_at
                ]);
            }
            start = end + 1;
        }
    }
    database.write(Scope::Catalog, &[(ADD_ERASURE, parts)])
}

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

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether trimming has removed a tenant's records of this age.
    pub fn is_trimmed(&self, tenant: &str, key: Uuid) -> bool {
        let mut ranges = self.0.get(tenant).into_iter().flatten();
        ranges.any(|range| !range.is_requested && range.keys.contains(&key))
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
