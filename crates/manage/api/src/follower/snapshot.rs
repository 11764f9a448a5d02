//! A copy of the tenants on this machine's disk, with which a process starts while PostgreSQL is unreachable. The tenants
//! stay encrypted.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;

use crate::error::{ControlError, Result};
use crate::store::ControlStore;
use crate::store::identity::ControlId;
use crate::store::tenants::TenantRow;

pub(super) struct Snapshot {
    path: PathBuf,
    file: Option<ControlStore>,
    /// The id of the store that the tenants are from.
    pub store_id: ControlId,
    saved_id: ControlId,
    /// The tenants that have changed since the last write.
    pub unsaved: HashSet<String>,
    /// The error of the last write.
    pub error: Option<ControlError>,
}

impl Snapshot {
    pub fn new(path: PathBuf) -> Self {
        Self {
            path,
            file: None,
            store_id: ControlId::default(),
            saved_id: ControlId::default(),
            unsaved: HashSet::new(),
            error: None,
        }
    }

    fn open(&mut self) -> Result<ControlStore> {
        self.file
            .take()
            .map_or_else(|| ControlStore::open_file(&self.path), Ok)
    }

    /// Returns the saved tenants. An unreadable file is removed, so that a new one can be written.
    pub fn load(&mut self) -> Vec<TenantRow> {
        match self
            .open()
            .and_then(|file| Ok((file.header()?.id, file.changes(0)?.1)))
        {
            Ok((id, rows)) => {
                self.store_id.clone_from(&id);
                self.saved_id = id;
                rows
            }
            Err(error) => {
                let path = self.path.display().to_string();
                // A hint would be about the store itself.
                let error = error.to_string();
                let error = error.lines().next().unwrap_or_default();
                tracing::warn!(target: crate::LOG_TARGET, %error, path, "the snapshot of the control store cannot be read");
                for suffix in ["-wal", "-shm", ""] {
                    let _ = std::fs::remove_file(format!("{path}{suffix}"));
                }
                Vec::new()
            }
        }
    }

    /// Writes the tenants that have changed.
    pub fn save(&mut self, rows: &HashMap<String, TenantRow>) {
        if self.unsaved.is_empty() && self.store_id == self.saved_id {
            return;
        }
        let save_result = self.open().and_then(|file| {
            file.copy_tenants(
                &self.store_id.0,
                self.unsaved
                    .iter()
                    .map(|name| (name.as_str(), rows.get(name))),
            )?;
            self.saved_id.clone_from(&self.store_id);
            Ok(file)
        });
        match save_result {
            Ok(file) => (self.file, self.error, self.unsaved) = (Some(file), None, HashSet::new()),
            Err(error) => self.error = Some(error),
        }
    }
}
