//! Collects the names of the shared sources of the API's tenants, which a worker needs before it routes any tenant's events.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::Result;
use crate::host::ControlSettings;
use crate::model::document::is_shared;
use crate::store::ControlStore;
use crate::store::tenants::TenantRow;

#[derive(Default)]
pub(super) struct SharedSources {
    /// The tenants that have changed since the last update.
    pub outdated: BTreeSet<String>,
    /// The names that were last read from each tenant that has any.
    by_owner: BTreeMap<String, BTreeSet<String>>,
    unreadable: BTreeSet<String>,
    /// The sources to which accounts are bound, as `OWNER/SOURCE`. They show what an unreadable tenant shares.
    bound: BTreeSet<String>,
    is_bound_outdated: bool,
}

impl SharedSources {
    /// Reads the outdated tenants, and returns all names if they may have changed.
    pub fn update<'a>(
        &mut self,
        row: impl Fn(&str) -> Option<&'a TenantRow>,
        settings: &ControlSettings,
        store: Option<&ControlStore>,
    ) -> Option<BTreeSet<String>> {
        let has_changes = !self.outdated.is_empty();
        for name in std::mem::take(&mut self.outdated) {
            let Ok(document) = row(&name)
                .map(|row| row.decrypt(&settings.keys))
                .transpose()
            else {
                self.unreadable.insert(name);
                continue;
            };
            self.unreadable.remove(&name);
            // The store's index may be unreachable, as after a start from the snapshot.
            self.bound.extend(
                document
                    .iter()
                    .flat_map(|document| document.accounts.keys())
                    .cloned(),
            );
            let sources = document.into_iter().flat_map(|document| document.sources);
            let names = sources.filter_map(|(name, source)| is_shared(&source).then_some(name));
            match names.collect::<BTreeSet<_>>() {
                names if names.is_empty() => self.by_owner.remove(&name),
                names => self.by_owner.insert(name, names),
            };
        }
        self.is_bound_outdated =
            (self.is_bound_outdated || has_changes) && !self.unreadable.is_empty();
        let has_read =
            self.is_bound_outdated && store.is_some_and(|store| self.read_bound(store).is_ok());
        (has_changes || has_read).then(|| self.names(settings))
    }

    fn read_bound(&mut self, store: &ControlStore) -> Result<()> {
        self.bound = store.bound_sources()?;
        self.is_bound_outdated = false;
        Ok(())
    }

    fn names(&self, settings: &ControlSettings) -> BTreeSet<String> {
        let bound_in_file = settings
            .file_tenants
            .values()
            .flat_map(|tenant| tenant.accounts.keys());
        let of_unreadable_owners = (self.bound.iter().chain(bound_in_file))
            .filter_map(|source| source.split_once('/'))
            .filter_map(|(owner, name)| self.unreadable.contains(owner).then_some(name));
        let readable = self.by_owner.values().flatten().map(String::as_str);
        readable
            .chain(of_unreadable_owners)
            .map(str::to_owned)
            .collect()
    }
}
