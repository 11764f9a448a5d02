//! A `worker.toml` that can be loaded again, with the files and secrets in AWS that it depends on.

use std::io;
use std::mem::swap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_aws::AwsSettings;
use hookgate_aws::secret_cache::SecretCache;
use hookgate_config::problem::{Problem, Problems};
use hookgate_config::secret::{AwsSecret, Environment, ProcessEnvironment, SecretRef, SecretValue};
use hookgate_config::watch::{WatchedFiles, config_path, read_regular};
use hookgate_destinations::ConfiguredDestination;
use hookgate_history::HistorySettings;

use super::file::File;
use super::loader::Loader;
use super::sections::WorkerSections;
use super::{Loaded, load_file, read_relay, read_standalone_worker};
use crate::assembly::StandaloneWorker;
use crate::assembly::plan::WorkerPlan;
use crate::relay::Relay;
use crate::watcher::ReloadIntervals;

/// The default of `aws.secret_refresh`.
const DEFAULT_SECRET_REFRESH: Duration = Duration::from_mins(1);

/// A configuration file, and the state of its last load.
pub(crate) struct ReloadableFile {
    pub path: PathBuf,
    /// The files as they were just before the last load, whether it succeeded or not.
    pub files: WatchedFiles,
    secrets: SecretCache,
    /// The sections of the last successful load.
    active: Option<WorkerSections>,
}

impl ReloadableFile {
    pub fn new(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            files: WatchedFiles::default(),
            secrets: SecretCache::default(),
            active: None,
        }
    }

    /// Loads a worker's file.
    pub fn load(&mut self) -> Result<Loaded<StandaloneWorker<ConfiguredDestination>>, Problems> {
        self.load_with(read_standalone_worker)
    }

    /// Loads a relay's file.
    pub fn load_relay(&mut self) -> Result<Loaded<Relay>, Problems> {
        self.load_with(read_relay)
    }

    /// Loads the file and its secrets. Blocks while secrets are fetched from AWS.
    fn load_with<T>(
        &mut self,
        read: fn(&File, &mut Loader<'_>) -> Option<T>,
    ) -> Result<Loaded<T>, Problems> {
        // Each file's state is recorded before it is read, so that the next poll detects a change during the load.
        let old_files = std::mem::take(&mut self.files);
        self.files =
            WatchedFiles::default().with(config_path(&self.path), &old_files, read_regular);
        let loaded = load_file(&self.path, |file, loader| {
            let references = file.references(loader.directory);
            let paths = references
                .iter()
                .filter_map(|secret| Some(secret.path()?.to_owned()));
            self.files = std::mem::take(&mut self.files).with(paths, &old_files, read_regular);
            if let Some(active) = &self.active {
                // Other settings would discard the values that cannot be fetched again during an outage.
                loader.aws.proxy.clone_from(&active.aws_proxy);
            }
            self.secrets.fetch(&loader.aws, None, &references);
            swap(&mut self.secrets, &mut loader.aws_secrets);
            let program = read(&file, loader);
            swap(&mut self.secrets, &mut loader.aws_secrets);
            let sections = WorkerSections {
                file,
                directory: loader.directory.to_owned(),
                aws_proxy: loader.aws.proxy.clone(),
            };
            Some((program?, sections))
        })?;
        Ok(loaded.map(|(program, sections)| {
            self.secrets.take_changed();
            self.active = Some(sections);
            program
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
        let aws = AwsSettings {
            proxy: active.aws_proxy.clone(),
            ..AwsSettings::default()
        };
        let references: Vec<SecretRef> = active.references();
        self.secrets.fetch(&aws, None, &references);
        let fixed_secrets = active
            .file
            .queue
            .secret
            .iter()
            .chain(&active.file.admin.token);
        self.secrets.keep(references.iter().chain(fixed_secrets));
        !self.secrets.take_changed().is_empty()
    }

    /// Builds a plan from the active sections and the current secrets, so that an error in the file does not hold back a
    /// rotation.
    pub fn plan(&self) -> Option<(WorkerPlan, Vec<Problem>)> {
        let (plan, problems) = self.active.as_ref()?.plan(&Fetched(&self.secrets));
        Some((plan?, problems))
    }

    /// Passes the current URLs and passwords on to the running stores, and describes each that is unusable.
    pub fn apply_databases(&self) -> Vec<String> {
        let results =
            (self.active.iter()).flat_map(|active| active.apply_databases(&Fetched(&self.secrets)));
        let describe = |name, reason| {
            format!("the stores keep their former connection to the database `{name}`: {reason}")
        };
        results
            .filter_map(|(name, result)| Some(describe(name, result.err()?)))
            .collect()
    }

    /// Returns the active `[history]` with the current secrets, if it exists and they are usable.
    pub fn history(&self) -> Option<HistorySettings> {
        self.active
            .as_ref()?
            .history(&Fetched(&self.secrets))
            .ok()?
    }

    /// Describes each secret in AWS whose last fetch failed.
    pub fn failures(&self) -> Vec<String> {
        self.secrets.failures().collect()
    }
}

/// This process's environment, with the secrets that have been fetched from AWS.
struct Fetched<'a>(&'a SecretCache);

impl Environment for Fetched<'_> {
    fn variable(&self, name: &str) -> Option<Vec<u8>> {
        ProcessEnvironment.variable(name)
    }

    fn file(&self, path: &Path) -> io::Result<Vec<u8>> {
        ProcessEnvironment.file(path)
    }

    fn aws_secret(&self, secret: &AwsSecret) -> Result<SecretValue, String> {
        self.0.get(secret).ok_or("it has not been fetched")?
    }
}
