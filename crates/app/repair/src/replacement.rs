//! Replaces the files of several stores together.
//!
//! Everything happens inside each store's own directory, which may be a mount point or contain other stores:
//!
//! 1. The marker `UNFINISHED` is written, with which no process starts.
//! 2. The new files are built in `STORE.staged`, and synced.
//! 3. The markers get the name of the directory for the originals. The first such marker commits the replacement.
//! 4. The originals are moved there, `STORE.staged` becomes `STORE.installing`, and its files are moved up.
//! 5. The markers are removed.
//!
//! After a kill, the next command completes a committed replacement, and discards any other. Only a restore discards a restore.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use hookgate_config_file::Settings;
use hookgate_interfaces::failpoint;
use hookgate_parking::file::layout::UNFINISHED;
use hookgate_payloads::LARGE_PREFIX;
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_process::directory::{STORE_ID_FILE, create_private_directory};
use serde::{Deserialize, Serialize};

use super::lock::StoreLocks;
use super::store::{LocalStore, StoreDirectory, main_file};
use super::{RecoveryError, RecoveryOutput, names_in};

const STAGED_PHASE: &str = "staged";
const INSTALLING_PHASE: &str = "installing";

/// The contents of a marker.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ReplacementPlan {
    /// The arguments of `hookgate` that repeat the command.
    pub command: String,
    /// The backup that is being restored. A repair has none, and replaces only the files that it has staged.
    pub backup: Option<String>,
    /// The name of the directory for the originals, once the replacement is committed.
    pub originals: Option<String>,
}

impl ReplacementPlan {
    fn read(directory: &Path) -> Result<Option<Self>, RecoveryError> {
        let path = directory.join(UNFINISHED);
        let read_plan = || Ok(serde_json::from_slice(&fs::read(&path)?)?);
        path.exists()
            .then(read_plan)
            .transpose()
            .map_err(RecoveryError::at(&path))
    }

    fn write(&self, directory: &Path) -> Result<(), RecoveryError> {
        let path = directory.join(UNFINISHED);
        let temporary_path = path.with_extension("new");
        let write_temporary = || {
            let mut file = File::create(&temporary_path)?;
            file.write_all(&serde_json::to_vec(self)?)?;
            file.sync_all()
        };
        write_temporary().map_err(RecoveryError::at(&path))?;
        rename(&temporary_path, &path)
    }
}

/// Fails while a restore or a repair is running, or after one was interrupted.
pub fn expect_finished(settings: &Settings) -> Result<(), RecoveryError> {
    for StoreDirectory {
        path: directory, ..
    } in StoreDirectory::all(settings)
    {
        if let Some(ReplacementPlan { command, .. }) = ReplacementPlan::read(&directory)? {
            return Err(RecoveryError::Unfinished { command, directory });
        }
    }
    Ok(())
}

/// Returns the directory of a store's new files, which exists only if they have been staged.
pub(super) fn staged_directory(store: &StoreDirectory) -> StoreDirectory {
    work_directory(store, STAGED_PHASE)
}

/// Exclusive access to all local stores. Dropping it discards the files that it has staged but not committed.
pub(super) struct Replacement {
    pub stores: Vec<StoreDirectory>,
    locks: StoreLocks,
    plan: ReplacementPlan,
    has_staged: bool,
    /// Whether the markers of an interrupted command must stay if this one fails.
    keeps_markers: bool,
}

impl Replacement {
    /// Locks the stores that the plan replaces.
    pub fn lock(settings: &Settings, plan: ReplacementPlan) -> Result<Self, RecoveryError> {
        let stores = StoreDirectory::all(settings);
        let mut locks = StoreLocks::default();
        stores.iter().try_for_each(|store| locks.add(store))?;
        Ok(Self {
            stores,
            locks,
            plan,
            has_staged: false,
            keeps_markers: false,
        })
    }

    /// Completes or discards the work of an interrupted command. Returns its plan if it was completed.
    pub fn resume(
        &mut self,
        output: &dyn RecoveryOutput,
    ) -> Result<Option<ReplacementPlan>, RecoveryError> {
        let mut plans = Vec::new();
        for store in &self.stores {
            plans.extend(ReplacementPlan::read(&store.path)?);
        }
        let plan = plans
            .into_iter()
            .max_by_key(|plan| (plan.originals.is_some(), plan.backup.is_some()));
        if let Some(plan) = &plan {
            self.keeps_markers = plan.originals.is_none() && plan.backup.is_some();
            if self.keeps_markers && self.plan.backup.is_none() {
                return Err(RecoveryError::InterruptedRestore(plan.command.clone()));
            }
            let verb = plan
                .originals
                .as_ref()
                .map_or("Discarding", |_| "Completing");
            output.print_line(format!(
                "{verb} the interrupted `hookgate {}`.",
                plan.command
            ));
            self.install(plan, output)?;
        }
        let completed_plan = plan.filter(|plan| plan.originals.is_some());
        // A restore that begins again keeps the markers, so that nothing starts if it is rejected.
        if completed_plan.is_some() || self.plan.backup.is_none() {
            self.clean_up()?;
        }
        self.stores.iter().try_for_each(discard_staged)?;
        Ok(completed_plan)
    }

    /// Keeps processes from starting on a store, after creating its directory if necessary.
    pub fn mark_unfinished(&mut self, store: &StoreDirectory) -> Result<(), RecoveryError> {
        create_directory(&store.path)?;
        self.locks.add(store)?;
        self.has_staged = true;
        self.plan.write(&store.path)
    }

    /// Creates the directory for a store's new files.
    pub fn stage(&mut self, store: &StoreDirectory) -> Result<StoreDirectory, RecoveryError> {
        self.has_staged = true;
        let staged = staged_directory(store);
        create_directory(&staged.path)?;
        Ok(staged)
    }

    /// Puts the staged files in place of the originals.
    pub fn commit(mut self, output: &dyn RecoveryOutput) -> Result<(), RecoveryError> {
        output.start_step("writing the new files to disk".to_owned(), None);
        let mut changed_stores = self.stores.clone();
        changed_stores.retain(|store| staged_directory(store).path.exists());
        for store in &changed_stores {
            expect_one_file_system(store)?;
            make_durable(&staged_directory(store).path)?;
        }
        let prefix = self.plan.backup.as_ref().map_or("damaged", |_| "replaced");
        let now = UNIX_EPOCH + Duration::from_millis(SystemClock.wall_ms());
        let time = humantime::format_rfc3339_seconds(now).to_string();
        let mut name = format!("{prefix}-{}", time.replace(['-', ':'], ""));
        while self
            .stores
            .iter()
            .any(|store| store.path.join(&name).exists())
        {
            name.push('+');
        }
        self.plan.originals = Some(name);
        changed_stores
            .iter()
            .try_for_each(|store| self.plan.write(&store.path))?;
        self.install(&self.plan, output)?;
        self.clean_up()
    }

    /// Performs what is left of step 4, if the plan is committed.
    fn install(
        &self,
        plan: &ReplacementPlan,
        output: &dyn RecoveryOutput,
    ) -> Result<(), RecoveryError> {
        let Some(originals) = &plan.originals else {
            return Ok(());
        };
        if plan.backup.is_some() {
            self.link_bodies(originals)?;
        }
        for store in &self.stores {
            let originals = store.path.join(originals);
            let staged = staged_directory(store);
            let installing = work_directory(store, INSTALLING_PHASE);
            // Objects are added to those of the payload store, because the other stores may still refer to them.
            let is_merged = store.store == LocalStore::Payloads;
            let list_entries = if is_merged {
                StoreDirectory::files
            } else {
                StoreDirectory::names
            };
            if staged.path.exists() {
                let replaces_all = plan.backup.is_some() && !is_merged;
                for name in list_entries(store)? {
                    if replaces_all || staged.path.join(main_file(&name)).exists() {
                        rename(&store.path.join(&name), &originals.join(&name))?;
                    }
                }
                // Without an id, a restored directory gets the one that the queue has recorded.
                let id_file = store.path.join(STORE_ID_FILE);
                if plan.backup.is_some() && id_file.exists() {
                    rename(&id_file, &originals.join(STORE_ID_FILE))?;
                }
                rename(&staged.path, &installing.path)?;
            }
            for name in list_entries(&installing)? {
                rename(&installing.path.join(&name), &store.path.join(&name))?;
            }
            remove(&installing.path)?;
            if originals.exists() {
                output.print_line(format!(
                    "{}: moved the previous files to {}",
                    store.store.name(),
                    originals.display()
                ));
            }
        }
        Ok(())
    }

    /// Adds the large bodies to the originals if the queue is about to be replaced. The gateway would otherwise remove those
    /// that only the previous queue refers to.
    fn link_bodies(&self, originals: &str) -> Result<(), RecoveryError> {
        let find = |store: LocalStore| self.stores.iter().find(|other| other.store == store);
        let replaces_queue =
            find(LocalStore::Data).is_some_and(|data| staged_directory(data).path.exists());
        let Some(payloads) = find(LocalStore::Payloads).filter(|_| replaces_queue) else {
            return Ok(());
        };
        for name in payloads.files()? {
            if name.starts_with(LARGE_PREFIX) {
                let link_path = payloads.path.join(originals).join(&name);
                create_directory(&parent(&link_path))?;
                // The link may exist after a kill, and not every file system has links.
                let _ = fs::hard_link(payloads.path.join(&name), link_path);
            }
        }
        Ok(())
    }

    fn clean_up(&self) -> Result<(), RecoveryError> {
        self.stores.iter().try_for_each(discard_staged)?;
        self.stores
            .iter()
            .try_for_each(|store| remove(&store.path.join(UNFINISHED)))
    }
}

impl Drop for Replacement {
    fn drop(&mut self) {
        if self.has_staged && self.plan.originals.is_none() {
            let _ = if self.keeps_markers {
                self.stores.iter().try_for_each(discard_staged)
            } else {
                self.clean_up()
            };
        }
    }
}

/// Discards the new files of a store.
pub(super) fn discard_staged(store: &StoreDirectory) -> Result<(), RecoveryError> {
    remove(&staged_directory(store).path)
}

/// Fails if step 4 would move a mount point, or a file to another file system. It could then never be completed.
fn expect_one_file_system(store: &StoreDirectory) -> Result<(), RecoveryError> {
    let staged = staged_directory(store);
    let device = staged
        .path
        .metadata()
        .map_err(RecoveryError::at(&staged.path))?
        .dev();
    let is_merged = store.store == LocalStore::Payloads;
    let names = if is_merged {
        staged.files()?
    } else {
        store.names()?
    };
    for name in names.iter().flat_map(|name| name.ancestors()) {
        let path = store.path.join(name);
        // Objects are moved through a link. In other stores, the link itself is moved.
        let metadata = if is_merged {
            path.metadata()
        } else {
            path.symlink_metadata()
        };
        if metadata.is_ok_and(|found| found.is_dir() && found.dev() != device) {
            return Err(RecoveryError::SplitStore(path));
        }
    }
    Ok(())
}

fn work_directory(store: &StoreDirectory, phase: &str) -> StoreDirectory {
    store
        .store
        .at(store.path.join(format!("{}.{phase}", store.store.name())))
}

fn parent(path: &Path) -> PathBuf {
    Path::new(".").join(path.parent().unwrap_or(path))
}

fn sync_path(path: &Path) -> Result<(), RecoveryError> {
    File::open(path)
        .and_then(|file| file.sync_all())
        .map_err(RecoveryError::at(path))
}

/// Gives what root has created to the owner of its directory, who could otherwise not open it.
fn inherit_owner(path: &Path) -> io::Result<()> {
    let directory = parent(path).metadata()?;
    if path.metadata()?.uid() == 0 && directory.uid() != 0 {
        lchown(path, Some(directory.uid()), Some(directory.gid()))?;
    }
    Ok(())
}

fn make_durable(path: &Path) -> Result<(), RecoveryError> {
    inherit_owner(path).map_err(RecoveryError::at(path))?;
    if path.is_dir() {
        names_in(path)?
            .iter()
            .try_for_each(|name| make_durable(&path.join(name)))?;
    }
    sync_path(path)
}

pub(super) fn create_directory(path: &Path) -> Result<(), RecoveryError> {
    if path.as_os_str().is_empty() || path.is_dir() {
        return Ok(());
    }
    if path.is_symlink() {
        return Err(RecoveryError::DanglingLink(path.to_owned()));
    }
    path.parent().map_or(Ok(()), create_directory)?;
    create_private_directory(path)
        .and_then(|()| inherit_owner(path))
        .map_err(RecoveryError::at(path))?;
    sync_path(&parent(path))
}

/// Moves a file or directory durably.
pub(super) fn rename(from: &Path, to: &Path) -> Result<(), RecoveryError> {
    create_directory(&parent(to))?;
    fs::rename(from, to).map_err(RecoveryError::at(from))?;
    sync_path(&parent(to))?;
    sync_path(&parent(from))?;
    failpoint::here(failpoint::INSIDE_REPLACEMENT);
    Ok(())
}

/// Removes a file or directory durably, if it exists.
fn remove(path: &Path) -> Result<(), RecoveryError> {
    if !path.exists() {
        return Ok(());
    }
    failpoint::here(failpoint::INSIDE_REPLACEMENT);
    let remove_result = if path.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    };
    remove_result.map_err(RecoveryError::at(path))?;
    sync_path(&parent(path))
}
