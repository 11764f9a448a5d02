//! The display names of the API's tenants.
//!
//! Each is a row of `sessions` that never expires and that no ticket can refer to, which earlier releases ignore. Release
//! 0.3.0 would reject a new field of the document, and could not write to `tenants` with a new column. A new table would make
//! `pg_restore --clean` of an earlier dump fail.
//!
//! `id` is `=` and the tenant's name. `tenant` is `=` and the display name, so that ending a tenant's sessions keeps the row.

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
        let sql = "SELECT substr(id, 2), substr(tenant, 2) FROM {sessions} WHERE id >= '=' || $1 AND id <= '=' || $2";
        let rows = self.database.query(sql, &row![first, last].0)?;
        rows.iter()
            .map(|row| Ok((row.text(0)?.to_owned(), row.text(1)?.to_owned())))
            .collect()
    }

    pub(crate) fn display_name(&self, tenant: &str) -> Result<Option<String>> {
        Ok(self.display_names(tenant, tenant)?.remove(tenant))
    }

    /// Stores a display name within the caller's transaction. An empty one removes the row.
    pub(super) fn put_display_name(&self, tenant: &str, display_name: &str) -> Result<()> {
        let delete = "DELETE FROM {sessions} WHERE id = '=' || $1";
        self.database.query(delete, &row![tenant].0)?;
        if !display_name.is_empty() {
            let insert = "INSERT INTO {sessions} VALUES ('=' || $1, '=' || $2, $3)";
            self.database
                .query(insert, &row![tenant, display_name, i64::MAX].0)?;
        }
        Ok(())
    }
}
