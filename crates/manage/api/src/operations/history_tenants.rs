//! Remembers which tenants have events in the history, so that other names can be given to new tenants while it is down.

use std::collections::BTreeSet;

use hookgate_history::{HistoryError, HistoryStore};

use super::{Control, HISTORY_TIMEOUT, lock};

/// The tenants that had events when this process read the history.
pub(super) struct HistoryTenants {
    /// The version of the history's settings.
    version: u64,
    names: BTreeSet<String>,
}

impl Control {
    /// Reads the names, unless that has succeeded before. The control store records the file's later tenants. An empty history
    /// is read again, because it may be waiting for its restore.
    pub fn read_history_tenants(&self) {
        let (version, location) = self.host.history();
        let is_up_to_date = lock(&self.history_tenants)
            .as_ref()
            .is_some_and(|read| read.version == version && !read.names.is_empty());
        let Some(location) = location.filter(|_| !is_up_to_date) else {
            return;
        };
        let store = HistoryStore::open_with_timeout(&location, HISTORY_TIMEOUT);
        let names = match store.and_then(|mut store| store.tenant_names()) {
            Ok(names) => names,
            Err(HistoryError::Missing(_)) => BTreeSet::new(),
            // The recorder reports a failing history.
            Err(_) => return,
        };
        *lock(&self.history_tenants) = Some(HistoryTenants { version, names });
    }

    /// Returns `false` if the history is off, or had no events of this tenant when it was read. This method does not block.
    pub fn history_may_have(&self, tenant: &str) -> bool {
        let (version, location) = self.host.history();
        location.is_some()
            && lock(&self.history_tenants)
                .as_ref()
                .is_none_or(|read| read.version != version || read.names.contains(tenant))
    }
}
