//! Keeps the control store's record of the file's tenants up to date.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use super::tenants::system_actor;
use super::{Control, lock};
use crate::error::Result;
use crate::host::ControlSettings;
use crate::store::file_tenants::FileNames;

/// The names that this process has last recorded, and the settings from which they came.
#[derive(Default)]
pub(super) struct RecordedNames {
    settings: Weak<ControlSettings>,
    names: Option<BTreeSet<String>>,
}

impl Control {
    pub fn record_file_tenants(&self) -> Result<()> {
        // Otherwise the names from before a reload could be recorded last, which would look like a removal.
        let _recording = lock(&self.recording);
        let settings = self.host.settings();
        let current_names: BTreeSet<_> = settings.file_tenants.keys().cloned().collect();
        let previous_names = lock(&self.recorded).names.clone();
        let names = FileNames {
            current: &current_names,
            before: previous_names.as_ref(),
            is_shared: settings.location.directory().is_none(),
            now: self.clock.wall_ms(),
        };
        let revocation =
            |name: &str| self.audit(&system_actor(), "delete", Some(name), "tokens".into());
        self.with_store(|store| store.put_file_tenants(&names, revocation))?;
        *lock(&self.recorded) = RecordedNames {
            settings: Arc::downgrade(&settings),
            names: Some(current_names),
        };
        Ok(())
    }

    /// Returns whether the file's tenants have been recorded since the last reload.
    pub fn has_recorded_file_tenants(&self) -> bool {
        let current = Arc::downgrade(&self.host.settings());
        lock(&self.recorded).settings.ptr_eq(&current)
    }

    /// Records the file's tenants, unless that has succeeded since the last reload. It may revoke credentials, so it comes
    /// before those of a file's tenant are accepted or created.
    pub fn ensure_file_tenants_recorded(&self) -> Result<()> {
        if self.has_recorded_file_tenants() {
            return Ok(());
        }
        self.record_file_tenants()
    }
}
