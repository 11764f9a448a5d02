//! Records the shared parking store of each SQS queue.

use std::collections::BTreeMap;

use hookgate_sql::row;
use serde::{Deserialize, Serialize};

use super::ControlStore;
use crate::error::{ControlLoss, Result};

/// The last known state of a parking store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParkingRecord {
    /// The store's id.
    pub id: String,
    /// A store with a lower generation is an older copy.
    pub generation: u64,
    /// When a process began to write the next generation, in Unix milliseconds, or 0.
    pub leased_at: u64,
}

impl ControlStore {
    /// Returns the record with this name.
    pub fn parking_record(&self, name: &str) -> Result<Option<ParkingRecord>> {
        Ok(self.parking_records()?.remove(name))
    }

    /// Replaces or removes a record if it is still `expected`, and returns whether it was.
    pub fn replace_parking_record(
        &self,
        name: &str,
        expected: Option<&ParkingRecord>,
        new: Option<ParkingRecord>,
    ) -> Result<bool> {
        self.database.write(|| {
            let mut records = self.parking_records()?;
            if records.remove(name).as_ref() != expected {
                return Ok(false);
            }
            records.extend(new.map(|record| (name.to_owned(), record)));
            let text = serde_json::json!(records).to_string();
            self.database
                .query("UPDATE {head} SET parking_ids = $1", &row![&*text].0)?;
            Ok(true)
        })
    }

    /// Like the embedded queue's record, damaged records count as missing.
    fn parking_records(&self) -> Result<BTreeMap<String, ParkingRecord>> {
        let mut rows = self.database.query("SELECT parking_ids FROM {head}", &[])?;
        let row = rows.pop().ok_or(ControlLoss::Incomplete)?;
        Ok(serde_json::from_str(row.text(0)?).unwrap_or_default())
    }
}
