//! A `relay.toml` that can be loaded again, with the files and secrets in AWS that it depends on.

use std::mem::{swap, take};
use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_aws_client::AwsSettings;
use hookgate_aws_client::secret_cache::SecretCache;
use hookgate_config::problem::Problems;
use hookgate_config::secret::SecretRef;
use hookgate_config::watch::{ReloadIntervals, WatchedFiles, config_path, read_regular};
use hookgate_outbox_relay::Relay;

use super::file::RelayFile;
use super::{load_file, read};
use crate::worker::loader::Loaded;

/// The default of `aws.secret_refresh`.
const DEFAULT_SECRET_REFRESH: Duration = Duration::from_mins(1);

/// A configuration file, and the state of its last load.
pub struct ReloadableFile {
    /// The file's path.
    pub path: PathBuf,
    /// The files as they were just before the last load, whether it succeeded or not.
    pub files: WatchedFiles,
    secrets: SecretCache,
    active: Option<ActiveFile>,
}

/// The result of the last successful load.
struct ActiveFile {
    file: RelayFile,
    /// The secrets of the destinations and databases.
    references: Vec<SecretRef>,
    aws: AwsSettings,
}

impl ReloadableFile {
    /// Does not read the file yet.
    pub fn new(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            files: WatchedFiles::default(),
            secrets: SecretCache::default(),
            active: None,
        }
    }

    /// Loads the file and its secrets. Blocks while secrets are fetched from AWS.
    pub fn load(&mut self) -> Result<Loaded<Relay>, Problems> {
        // Each file's state is recorded before it is read, so that the next poll detects a change during the load.
        let old_files = take(&mut self.files);
        self.files =
            WatchedFiles::default().with(config_path(&self.path), &old_files, read_regular);
        let loaded = load_file(&self.path, |file, sections, loader| {
            let references = sections.references(loader.directory);
            let paths = references
                .iter()
                .filter_map(|secret| Some(secret.path()?.to_owned()));
            self.files = take(&mut self.files).with(paths, &old_files, read_regular);
            if let Some(active) = &self.active {
                // Other settings would discard the values that cannot be fetched again during an outage.
                loader.aws.clone_from(&active.aws);
            }
            self.secrets.fetch(&loader.aws, None, &references);
            swap(&mut self.secrets, &mut loader.aws_secrets);
            let relay = read(&file, &sections, loader);
            swap(&mut self.secrets, &mut loader.aws_secrets);
            let active = ActiveFile {
                file,
                references,
                aws: loader.aws.clone(),
            };
            Some((relay?, active))
        })?;
        Ok(loaded.map(|(relay, active)| {
            self.secrets.take_changed();
            self.active = Some(active);
            relay
        }))
    }

    /// Returns the current state of the watched files, or `None` if they are unchanged since the last load.
    pub fn changes(&self) -> Option<WatchedFiles> {
        let now =
            WatchedFiles::default().with(self.files.paths().cloned(), &self.files, read_regular);
        (now != self.files).then_some(now)
    }

    /// Returns the intervals for polling the files and for refreshing the secrets in AWS.
    pub fn intervals(&self) -> ReloadIntervals {
        let file = self.active.as_ref().map(|active| &active.file);
        let intervals = [
            file.map(|file| file.reload.watch),
            file.map(|file| file.aws.secret_refresh.unwrap_or(DEFAULT_SECRET_REFRESH)),
        ];
        let [poll, refresh] =
            intervals.map(|interval| interval.filter(|interval| !interval.is_zero()));
        ReloadIntervals {
            poll,
            refresh,
            idle: None,
        }
    }

    /// Fetches the destinations' secrets from AWS again, and returns whether one has changed.
    pub fn refresh_secrets(&mut self) -> bool {
        let Some(active) = &self.active else {
            return false;
        };
        self.secrets.fetch(&active.aws, None, &active.references);
        self.secrets
            .keep(active.references.iter().chain(&active.file.admin.token));
        !self.secrets.take_changed().is_empty()
    }

    /// Describes each secret in AWS whose last fetch failed.
    pub fn failures(&self) -> Vec<String> {
        self.secrets.failures().collect()
    }
}
