//! Keeps a missing, emptied or foreign control store from being mistaken for a new one.
//!
//! Snapshots, the embedded queue and the parking store record the store's id, from its first change on. Before that there is
//! nothing to lose, and a process that has created a store by accident must still follow a restore. A process uses a store only
//! if it matches all of its records. An accepted loss is noted in the store itself, so that all processes follow.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hookgate_config::schema::api::Timestamp;
use hookgate_process::clock::SharedClock;
use hookgate_sql::Location;
use tokio::sync::watch;

use crate::error::{ControlError, ControlLoss, Result};
use crate::store::audit::AuditRecord;
use crate::store::identity::{ControlId, StoreHeader};
use crate::store::{ControlStore, move_aside};

/// The records that other stores have of the control store.
#[derive(Debug, Clone, Default)]
pub struct ExpectedStore {
    ids: BTreeSet<ControlId>,
    /// The known tenants, including the deleted ones.
    pub(crate) tenants: HashSet<String>,
    /// The latest recorded version of an embedded store.
    version: u64,
    /// Whether the parking store's record has yet to be read. No store is created in PostgreSQL meanwhile, because the
    /// database of both may be waiting for a restore.
    pub awaits_parking: bool,
}

/// The result of [`ExpectedStore::accept_loss`].
#[derive(Debug)]
pub struct ReplacementStore {
    /// The number of tenants in the store that is now used.
    pub tenants: usize,
    /// The new path of a damaged file.
    pub damaged_file: Option<PathBuf>,
}

impl ExpectedStore {
    /// Adds a value of [`Follower::record`](crate::Follower::record).
    pub fn add_record(&mut self, record: &str) {
        let (id, version) = record.split_once('@').unwrap_or((record, ""));
        self.ids.insert(ControlId(id.to_owned()));
        self.version = self.version.max(version.parse().unwrap_or(0));
    }

    /// Adds the record of a snapshot, if it can be read.
    pub fn add_snapshot(&mut self, path: &Path) {
        let Ok(Some(file)) = ControlStore::open_existing_file(path) else {
            return;
        };
        if let (Ok(header), Ok(tenants)) = (file.header(), file.tenant_versions())
            && !(header.id.is_empty() && tenants.is_empty())
        {
            self.ids.insert(header.id);
            self.tenants
                .extend(tenants.into_iter().map(|(name, _)| name));
        }
    }

    /// Fails if the store is lost or unreachable. This method blocks, and changes nothing.
    pub fn check(&self, location: &Location) -> Result<()> {
        self.find(location)?
            .map_or(Ok(()), |store| store.check_integrity())
    }

    /// Makes all processes use the store that is there now, or else a new one. Returns `None`, and changes nothing, if the store
    /// matches the records. This method blocks.
    pub fn accept_loss(&self, location: &Location, now: u64) -> Result<Option<ReplacementStore>> {
        let damaged_file = match (self.check(location), location.directory()) {
            (Ok(()), _) if !self.ids.is_empty() => return Ok(None),
            (Err(ControlError::Lost(ControlLoss::Damaged)), Some(directory)) => {
                Some(move_aside(directory, now)?)
            }
            (Err(error @ ControlError::Lost(ControlLoss::Restoring)), _) => return Err(error),
            (Ok(()) | Err(ControlError::Lost(_)), _) => None,
            (Err(error), _) => return Err(error),
        };
        let audit = AuditRecord {
            id: 0,
            at: Timestamp(now),
            token: "hookgate".into(),
            token_name: "hookgate".into(),
            action: "accept-loss".into(),
            tenant: None,
            object: "tenants".into(),
            fields: Vec::new(),
            detail: String::new(),
            keeps_since: 0,
        };
        let lost_ids: Vec<_> = self.assigned_ids().map(|id| id.0.as_str()).collect();
        let store = ControlStore::open(location)?;
        store.replace_lost(&lost_ids, &audit)?;
        Ok(Some(ReplacementStore {
            tenants: store.tenant_names()?.len(),
            damaged_file,
        }))
    }

    fn assigned_ids(&self) -> impl Iterator<Item = &ControlId> {
        self.ids.iter().filter(|id| !id.is_empty())
    }

    /// Opens the expected store without changing it. Returns `None` if there is none, and none is expected.
    fn find(&self, location: &Location) -> Result<Option<ControlStore>> {
        match ControlStore::open_existing(location)? {
            Some(store) => self.verify(&store).map(|_| Some(store)),
            None if self.ids.is_empty() => Ok(None),
            None => Err(ControlLoss::Missing.into()),
        }
    }

    fn verify(&self, store: &ControlStore) -> Result<StoreHeader> {
        store.check_unmoved()?;
        let header = store.consistent_header()?;
        let is_empty = header.head.version == 0;
        let mut is_replacement = false;
        for id in self.ids.iter().filter(|id| **id != header.id) {
            if header.replaces(id) {
                is_replacement = true;
            } else if is_empty {
                return Err(ControlLoss::Empty.into());
            } else if !id.is_empty() && !self.is_early_copy(id, store, &header.id)? {
                return Err(ControlLoss::Foreign.into());
            }
        }
        let had_tenants = !self.tenants.is_empty() || self.version > 0;
        if is_empty && had_tenants && !is_replacement {
            return Err(ControlLoss::Empty.into());
        }
        Ok(header)
    }

    /// Returns whether a store was restored from a backup that is older than the `expected` id. A store that was created again
    /// may have no id either, but it has no tenant from that time.
    fn is_early_copy(
        &self,
        expected: &ControlId,
        store: &ControlStore,
        found: &ControlId,
    ) -> Result<bool> {
        // A process without records may have been the first to find the copy, and have given it another id.
        let is_adopted_again = !self.tenants.is_empty()
            && found.adopted_version() > 0
            && found.created_at() > expected.created_at();
        if !found.is_empty() && !is_adopted_again {
            return Ok(false);
        }
        let mut tenant_versions = store.tenant_versions()?;
        tenant_versions.retain(|(_, version)| *version <= expected.adopted_version());
        let is_known = |name| self.tenants.is_empty() || self.tenants.contains(name);
        Ok(!tenant_versions.is_empty() && tenant_versions.iter().all(|(name, _)| is_known(name)))
    }
}

/// Opens and verifies the connections of one process.
pub(crate) struct ControlGuard {
    expected: Mutex<Arc<ExpectedStore>>,
    clock: SharedClock,
    pub record: watch::Sender<Option<String>>,
}

impl ControlGuard {
    pub fn new(expected: ExpectedStore, clock: SharedClock) -> Self {
        Self {
            expected: Mutex::new(Arc::new(expected)),
            clock,
            record: watch::Sender::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Arc<ExpectedStore>> {
        self.expected.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn expected_store(&self) -> Arc<ExpectedStore> {
        Arc::clone(&self.lock())
    }

    /// Changes the expectation. Only the follower's thread does this, so it cannot happen during one of its checks.
    pub fn update<T>(&self, change: impl FnOnce(&mut ExpectedStore) -> T) -> T {
        change(Arc::make_mut(&mut self.lock()))
    }

    /// Opens the expected store. Creates a store only if none is expected.
    pub fn open(&self, location: &Location) -> Result<ControlStore> {
        let expected = self.expected_store();
        let store = match expected.find(location)? {
            Some(store) => store.into_writable()?,
            None if expected.awaits_parking && location.directory().is_none() => {
                return Err(ControlError::AwaitsParking);
            }
            None => ControlStore::open(location)?,
        };
        self.verify(&store)?;
        Ok(store)
    }

    /// Fails unless a connection still leads to the expected store. Gives the store an id if it has none.
    pub fn verify(&self, store: &ControlStore) -> Result<StoreHeader> {
        let expected = self.expected_store();
        let header = expected.verify(store)?;
        if !header.id.is_empty() {
            return Ok(header);
        }
        let new = ControlId::new(self.clock.wall_ms(), header.head.version)?;
        store.assign_id(expected.assigned_ids().next().unwrap_or(&new))?;
        expected.verify(store)
    }

    /// Expects only this store from now on. Returns whether it is older than its records.
    pub fn confirm(&self, header: &StoreHeader, location: &Location) -> bool {
        // With PostgreSQL, the snapshot reveals an older copy, which saves each process a write for each change.
        let version = location.directory().map_or(0, |_| header.head.version);
        let record = format!("{}@{version}", header.id.0);
        if self.record.borrow().as_ref() == Some(&record) {
            return false;
        }
        self.record.send_replace(Some(record));
        self.update(|expected| {
            let is_older = expected.ids.contains(&header.id) && version < expected.version;
            expected.ids = [header.id.clone()].into();
            expected.version = version;
            is_older
        })
    }
}
