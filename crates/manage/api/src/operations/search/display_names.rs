//! Collects the display names of all tenants, by which a search finds their events.

use std::collections::BTreeMap;

use crate::error::Result;
use crate::host::ControlSettings;
use crate::store::ControlStore;

impl ControlSettings {
    /// Returns the display names of the file's tenants and of those in `store`, by tenant.
    pub fn display_names(&self, store: Option<&ControlStore>) -> Result<BTreeMap<String, String>> {
        // `~` sorts after every character of a tenant's name.
        let stored = store.map(|store| store.display_names("", "~"));
        let mut names = stored.transpose()?.unwrap_or_default();
        for (tenant, document) in &self.file_tenants {
            names.extend(
                document
                    .display_name
                    .clone()
                    .map(|name| (tenant.clone(), name)),
            );
        }
        Ok(names)
    }
}
