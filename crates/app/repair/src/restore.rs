//! Verifies a backup, and puts its stores in place together. The backup is only read.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use hookgate_api::{ControlStore, EncryptionKey, Keyring, Location};
use hookgate_backup::store::BackupStore;
use hookgate_backup::target::STAGING_DIRECTORY;
use hookgate_config_file::Settings;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::secret::SecretRef;
use hookgate_payloads::LARGE_PREFIX;

use super::manifest::{BackupManifest, digest};
use super::replacement::{Replacement, ReplacementPlan, create_directory};
use super::store::{LocalStore, StoreDirectory};
use super::{RecoveryError, RecoveryOutput, damage, redb_file};

/// The source, target and options of a restore.
pub struct RestoreRequest<'a> {
    /// The settings that locate the stores.
    pub settings: &'a Settings,
    /// The backup's directory.
    pub backup: &'a Path,
    /// The stores to restore, or none for all.
    pub only: &'a [LocalStore],
    /// Whether existing files may be moved aside.
    pub force: bool,
    /// Receives progress and results.
    pub output: &'a dyn RecoveryOutput,
}

fn join_store_names(stores: impl IntoIterator<Item = LocalStore>) -> String {
    stores
        .into_iter()
        .map(LocalStore::name)
        .collect::<Vec<_>>()
        .join(",")
}

impl RestoreRequest<'_> {
    /// Checks the backup, and replaces the selected stores with its copies.
    pub fn run(&self) -> Result<(), RecoveryError> {
        let plan = self.plan();
        let mut replacement = Replacement::lock(self.settings, plan.clone())?;
        let completed_plan = replacement.resume(self.output)?;
        if completed_plan.is_none_or(|completed_plan| completed_plan.command != plan.command) {
            let manifest = BackupManifest::read(self.backup)?;
            let selected_stores = self.select(&manifest)?;
            self.expect_empty_targets(&selected_stores)?;
            selected_stores
                .iter()
                .try_for_each(|store| replacement.mark_unfinished(store))?;
            // The control store is first, so that a missing key is noticed early.
            for store in selected_stores.iter().rev() {
                let staged_directory = replacement.stage(store)?;
                self.copy(&staged_directory)?;
                let contents_description = self.verify(&staged_directory, store, &manifest)?;
                self.output.print_line(format!(
                    "{}: verified {contents_description}",
                    store.store.name()
                ));
            }
            // An empty directory would count as lost, even if the backup has no objects.
            if let Some(payloads) = selected_stores
                .iter()
                .find(|directory| directory.store == LocalStore::Payloads)
            {
                create_directory(&payloads.path.join(LARGE_PREFIX))?;
            }
            replacement.commit(self.output)?;
        }
        self.report_key_files();
        Ok(())
    }

    fn plan(&self) -> ReplacementPlan {
        let backup = self
            .backup
            .canonicalize()
            .unwrap_or_else(|_| self.backup.to_owned());
        let backup = backup.display().to_string();
        let only_flag = if self.only.is_empty() { "" } else { " --only " };
        let force = if self.force { " --force" } else { "" };
        ReplacementPlan {
            command: format!(
                "restore {backup}{only_flag}{}{force}",
                join_store_names(self.only.iter().copied())
            ),
            backup: Some(backup),
            originals: None,
        }
    }

    fn source(&self, store: LocalStore) -> StoreDirectory {
        store.at(self.backup.join(store.name()))
    }

    /// Returns the stores to restore, and reports those that are left out.
    fn select(&self, manifest: &BackupManifest) -> Result<Vec<StoreDirectory>, RecoveryError> {
        if self.backup.join(STAGING_DIRECTORY).exists() {
            return Err(RecoveryError::IncompleteBackup(self.backup.to_owned()));
        }
        // The events of these stores refer to their large bodies.
        let needs_payloads =
            self.only.contains(&LocalStore::Data) || self.only.contains(&LocalStore::Parking);
        let mut selected = Vec::new();
        let mut omissions = Vec::new();
        for store in LocalStore::ALL {
            let is_in_only_flag = self.only.contains(&store);
            let is_selected = is_in_only_flag
                || self.only.is_empty()
                || (store == LocalStore::Payloads && needs_payloads);
            let is_in_backup = manifest.contains_store(store) || self.source(store).path.is_dir();
            let reason = match (store.directory(self.settings), is_in_backup) {
                (None, false) if !is_in_only_flag => continue,
                (None, _) => "this configuration has no such store on this machine",
                (Some(_), false) => "the backup does not have it",
                (Some(_), true) if !is_selected => "`--only` does not name it",
                (Some(path), true) => {
                    selected.push(store.at(path));
                    continue;
                }
            };
            if is_in_only_flag {
                return Err(RecoveryError::Unavailable {
                    store: store.name(),
                    reason,
                });
            }
            omissions.push(format!("{}: not restored, because {reason}", store.name()));
        }
        if selected.is_empty() {
            return Err(RecoveryError::NoBackup(self.backup.to_owned()));
        }
        for line in omissions {
            self.output.print_line(line);
        }
        Ok(selected)
    }

    fn expect_empty_targets(&self, selected: &[StoreDirectory]) -> Result<(), RecoveryError> {
        let mut occupied_stores = Vec::new();
        let mut lost_stores = Vec::new();
        for directory in selected
            .iter()
            .filter(|directory| directory.store != LocalStore::Payloads)
        {
            if directory.has_contents()? {
                occupied_stores.push(directory.store);
            } else {
                lost_stores.push(directory.store);
            }
        }
        if self.force || occupied_stores.is_empty() {
            return Ok(());
        }
        let lost_store_names = if lost_stores.is_empty() {
            "STORE".to_owned()
        } else {
            join_store_names(lost_stores)
        };
        Err(RecoveryError::Occupied(
            join_store_names(occupied_stores).replace(',', ", "),
            lost_store_names,
        ))
    }

    fn copy(&self, staged: &StoreDirectory) -> Result<(), RecoveryError> {
        self.output.start_step(
            format!("copying {}", staged.store.name()),
            Some(&staged.path),
        );
        let source = self.source(staged.store);
        for name in source.files()? {
            let source_path = source.path.join(&name);
            let target_path = staged.path.join(&name);
            let mut source_file =
                File::open(&source_path).map_err(RecoveryError::at(&source_path))?;
            create_directory(target_path.parent().unwrap_or(&staged.path))?;
            // The copy must be writable even if the backup is not.
            let target_file = File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(&target_path);
            target_file
                .and_then(|mut target_file| io::copy(&mut source_file, &mut target_file))
                .map_err(RecoveryError::at(&target_path))?;
        }
        Ok(())
    }

    /// Checks the copy of a store, and describes its contents.
    fn verify(
        &self,
        staged: &StoreDirectory,
        current: &StoreDirectory,
        manifest: &BackupManifest,
    ) -> Result<String, RecoveryError> {
        let store = staged.store.name();
        self.output.start_step(format!("verifying {store}"), None);
        let (different, reasons): (BTreeSet<_>, Vec<_>) =
            manifest.differences(staged).into_iter().unzip();
        // Payloads cannot be left out of a restore of the queue, so one damaged object must not prevent that.
        let is_implied = !self.only.is_empty() && !self.only.contains(&staged.store);
        let damage_reason = match reasons.into_iter().next().filter(|_| !is_implied) {
            None if staged.store == LocalStore::Payloads => None,
            None if staged.has_contents()? => damage::find(staged)?,
            None => Some("its files are missing or empty".to_owned()),
            difference => difference,
        };
        if let Some(reason) = damage_reason {
            let reason = reason.replace(&*staged.path.to_string_lossy(), store);
            return Err(RecoveryError::DamagedBackup { store, reason });
        }
        Ok(match staged.store {
            LocalStore::Data => BackupStore::Data.check_copy(&staged.path)?,
            LocalStore::Parking => {
                redb_file::keep_parking_id(self.settings, &staged.path)?;
                BackupStore::Parking.check_copy(&staged.path)?
            }
            LocalStore::Payloads => count_with_noun(
                self.keep_new_objects(staged, current, different)?,
                "new object",
            ),
            LocalStore::History => {
                hookgate_migrate::HISTORY.migrate(&Location::Directory(staged.path.clone()))?;
                count_with_noun(staged.names()?.len() as u64 - 1, "partition")
            }
            LocalStore::Control => {
                hookgate_migrate::CONTROL.migrate(&Location::Directory(staged.path.clone()))?;
                self.verify_keys(&staged.path)?
            }
        })
    }

    /// Discards the staged objects that are damaged or not needed, and returns the number of the others.
    fn keep_new_objects(
        &self,
        staged: &StoreDirectory,
        current: &StoreDirectory,
        mut damaged: BTreeSet<PathBuf>,
    ) -> Result<u64, RecoveryError> {
        damaged.extend(damage::damaged_objects(&staged.path)?);
        for name in &damaged {
            self.output.print_line(format!(
                "payloads: left out {}, which is damaged or missing",
                name.display()
            ));
        }
        let mut kept_count = 0;
        for name in staged.files()? {
            let staged_path = staged.path.join(&name);
            let current_path = current.path.join(&name);
            let is_needed = !current_path.exists()
                || (self.force && digest(&current_path).ok() != digest(&staged_path).ok());
            if is_needed && !damaged.contains(&name) {
                kept_count += 1;
                continue;
            }
            fs::remove_file(&staged_path).map_err(RecoveryError::at(&staged_path))?;
        }
        Ok(kept_count)
    }

    /// Fails unless the configuration has the keys of all tenants in a control store. Describes the tenants and their keys.
    fn verify_keys(&self, directory: &Path) -> Result<String, RecoveryError> {
        let references = self
            .settings
            .api
            .as_ref()
            .map_or(&[][..], |api| &api.encryption_keys);
        let mut environment = AwsEnvironment::default();
        environment.fetch_secrets(self.settings, references);
        let id_of = |reference: &SecretRef| {
            let key = EncryptionKey::new(reference.read(&environment).ok()?.expose()).ok()?;
            Keyring::new(vec![key])?.ids().next().map(str::to_owned)
        };
        let store = ControlStore::open_existing(&Location::Directory(directory.to_owned()))?;
        let mut descriptions = Vec::new();
        for (id, tenants) in store
            .map(|store| store.tenants_by_key())
            .transpose()?
            .unwrap_or_default()
        {
            let Some(reference) = references
                .iter()
                .find(|reference| id_of(reference).as_ref() == Some(&id))
            else {
                let references = references
                    .iter()
                    .map(ToString::to_string)
                    .collect::<Vec<_>>()
                    .join(" or ");
                return Err(RecoveryError::MissingKey { id, references });
            };
            descriptions.push(format!(
                "{} with the key in {reference}",
                count_with_noun(tenants, "tenant")
            ));
        }
        Ok(if descriptions.is_empty() {
            count_with_noun(0, "tenant")
        } else {
            descriptions.join(", ")
        })
    }

    fn report_key_files(&self) {
        let files: BTreeSet<_> = (self.settings.secrets())
            .filter_map(|secret| match secret {
                SecretRef::File(path) => Some(path),
                _ => None,
            })
            .collect();
        if !files.is_empty() {
            self.output.print_line(
                "A backup has no secrets. The configuration needs these files:".to_owned(),
            );
        }
        for file in files {
            let state = if file.exists() { "present" } else { "MISSING" };
            self.output
                .print_line(format!("  {} ({state})", file.display()));
        }
    }
}

/// Returns a number with its noun.
pub fn count_with_noun(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
