//! Records the names of shared sources, and finds the tenants' sources that have the same names.

use std::collections::BTreeSet;

use super::ControlStore;
use super::tenants::TenantRow;
use crate::error::Result;
use crate::host::ControlSettings;
use crate::keys::Keyring;
use crate::model::document::TenantDocument;

impl ControlStore {
    /// Stores the names that a row lacks, unless the tenant has changed. A new version makes the other processes read them.
    pub(crate) fn record_shared_sources(&self, row: &TenantRow, now: u64) -> Result<()> {
        self.database.write(|| {
            if self.tenant(&row.name)?.version != row.version {
                return Ok(());
            }
            let mut head = self.head()?.0;
            head.replace(row.version, now.max(head.version + 1));
            self.upsert(row, head.version)?;
            self.put_head(head)
        })
    }

    /// Returns each `TENANT/SOURCE` that a tenant token could change, and that is named like any shared source.
    pub fn namesakes(&self, control: &ControlSettings) -> Result<Vec<String>> {
        let file_tenants = control.file_tenants.values();
        let mut names: BTreeSet<_> = file_tenants
            .flat_map(TenantDocument::shared_sources)
            .collect();
        self.for_each_document(&control.keys, |_, document| {
            names.extend(document.shared_sources());
        })?;
        self.changeable_sources(&control.keys, &names)
    }

    /// Returns each `TENANT/SOURCE` that a tenant token could change, and that has one of these names.
    pub(crate) fn changeable_sources(
        &self,
        keys: &Keyring,
        names: &BTreeSet<String>,
    ) -> Result<Vec<String>> {
        let mut sources = Vec::new();
        if !names.is_empty() {
            self.for_each_document(keys, |tenant, document| {
                let names = names.iter();
                let names = names.filter(|name| document.tenant_may_change_source(name));
                sources.extend(names.map(|name| format!("{tenant}/{name}")));
            })?;
        }
        Ok(sources)
    }
}
