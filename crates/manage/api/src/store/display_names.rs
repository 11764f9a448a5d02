//! The display names of the API's tenants.

use std::collections::BTreeMap;

use hookgate_sql::row;

use super::ControlStore;
use crate::error::Result;

impl ControlStore {
    /// Returns the display names of the tenants from `first` to `last`, by tenant.
    pub(crate) fn display_names(
        &self,
        first: &str,
        last: &str,
    ) -> Result<BTreeMap<String, String>> {
        let sql = "SELECT name, display_name FROM {tenants} WHERE name >= $1 AND name <= $2 AND display_name <> ''";
        let rows = self.database.query(sql, &row![first, last].0)?;
        rows.iter()
            .map(|row| Ok((row.text(0)?.to_owned(), row.text(1)?.to_owned())))
            .collect()
    }

    pub(crate) fn display_name(&self, tenant: &str) -> Result<Option<String>> {
        Ok(self.display_names(tenant, tenant)?.remove(tenant))
    }

    /// Stores or, if it is empty, removes a display name within the caller's transaction.
    pub(super) fn put_display_name(&self, tenant: &str, display_name: &str) -> Result<()> {
        let sql = "UPDATE {tenants} SET display_name = $2 WHERE name = $1";
        self.database
            .query(sql, &row![tenant, display_name].0)
            .map(drop)
    }
}
