//! Collects the names of the shared sources of the API's tenants, which a process needs before it applies any tenant.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::Result;
use crate::host::ControlSettings;
use crate::store::ControlStore;
use crate::store::tenants::TenantRow;

#[derive(Default)]
pub(super) struct SharedSources {
    /// The tenants that have changed since the last update.
    pub outdated: BTreeSet<String>,
    /// The result of the last update.
    pub names: BTreeSet<String>,
    /// The names of each tenant that has any.
    by_owner: BTreeMap<String, BTreeSet<String>>,
    /// Corrected copies of the rows whose names differ from those of their documents.
    unrecorded: BTreeMap<String, TenantRow>,
    unreadable: BTreeSet<String>,
    /// The sources to which accounts are bound, as `OWNER/SOURCE`. They show what an unreadable tenant shares if no process has
    /// recorded its names yet.
    bound: BTreeSet<String>,
    is_bound_outdated: bool,
}

impl SharedSources {
    /// Reads the outdated tenants, and returns whether the names have changed.
    pub fn update<'a>(
        &mut self,
        row: impl Fn(&str) -> Option<&'a TenantRow>,
        settings: &ControlSettings,
        store: Option<&ControlStore>,
    ) -> bool {
        let has_changes = !self.outdated.is_empty();
        for tenant in std::mem::take(&mut self.outdated) {
            self.by_owner.remove(&tenant);
            self.unrecorded.remove(&tenant);
            self.unreadable.remove(&tenant);
            let names = row(&tenant).map(|row| self.read(row, settings));
            let names = names.filter(|names| !names.is_empty());
            self.by_owner.extend(names.map(|names| (tenant, names)));
        }
        self.is_bound_outdated =
            (self.is_bound_outdated || has_changes) && !self.unreadable.is_empty();
        let has_read =
            self.is_bound_outdated && store.is_some_and(|store| self.read_bound(store).is_ok());
        if !has_changes && !has_read {
            return false;
        }
        let names = self.collect(settings);
        std::mem::replace(&mut self.names, names) != self.names
    }

    /// Stores the names that rows lack. After a failure, a row is tried again only when it is next read.
    pub fn record(&mut self, store: &ControlStore, now: u64) -> Result<()> {
        while let Some((_, row)) = self.unrecorded.pop_first() {
            store.record_shared_sources(&row, now)?;
        }
        Ok(())
    }

    /// Returns one tenant's names.
    fn read(&mut self, row: &TenantRow, settings: &ControlSettings) -> BTreeSet<String> {
        let Ok(document) = row.decrypt(&settings.keys) else {
            self.unreadable.insert(row.name.clone());
            return row.shared_sources.clone();
        };
        // The store's index may be unreachable, as after a start from the snapshot.
        self.bound.extend(document.accounts.keys().cloned());
        let names = document.shared_sources();
        if names != row.shared_sources {
            let corrected_row = TenantRow {
                shared_sources: names.clone(),
                ..row.clone()
            };
            self.unrecorded.insert(row.name.clone(), corrected_row);
        }
        names
    }

    fn read_bound(&mut self, store: &ControlStore) -> Result<()> {
        self.bound = store.bound_sources()?;
        self.is_bound_outdated = false;
        Ok(())
    }

    fn collect(&self, settings: &ControlSettings) -> BTreeSet<String> {
        let bound_in_file = settings
            .file_tenants
            .values()
            .flat_map(|tenant| tenant.accounts.keys());
        let of_unreadable_owners = (self.bound.iter().chain(bound_in_file))
            .filter_map(|source| source.split_once('/'))
            .filter_map(|(owner, name)| self.unreadable.contains(owner).then_some(name));
        let known = self.by_owner.values().flatten().map(String::as_str);
        known
            .chain(of_unreadable_owners)
            .map(str::to_owned)
            .collect()
    }
}
