//! The command-line arguments that locate a command's configuration.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use hookgate_config::problem::Problems;
use hookgate_delivery::parking::command::rerouting::TenantRules;
use hookgate_delivery::parking::command::{Audit, Command, DetailedReport, Row, SkipUnit};
use hookgate_destinations::ConfiguredDestination;
use hookgate_history::HistorySettings;
use hookgate_net::forward::RequestMode;
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::ParkingSettings;
use hookgate_process::admin::TokenDirectories;

use super::{CONFIG, CommandError};
use crate::assembly::{DEFAULT_PARKING_DIRECTORY, StandaloneWorker};
use crate::config::admin::AdminEndpoint;
use crate::config::gateway::{self, DestinationFlags};
use crate::config::reloadable::ReloadableFile;
use crate::config::{self, Loaded, Program};

pub(super) const WORKER_FILE: &str = "worker.toml";
pub(super) const GATEWAY_FILE: &str = "hookgate.toml";

type LoadedWorker = Loaded<StandaloneWorker<ConfiguredDestination>>;

/// The configuration arguments of `run` and `check`.
#[derive(Args)]
pub(super) struct ConfigSource {
    /// The configuration file, or env:NAME to read the configuration from an environment variable. Default:
    /// worker.toml, or the gateway's hookgate.toml with --to
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Deliver every event in the gateway's queue to this HTTP URL or postgres:// database. No worker.toml is needed
    #[arg(long, value_name = "URL")]
    pub to: Option<String>,
    /// With --to postgres://…: call this SQL function for each event instead of inserting the event into the inbox
    /// table
    #[arg(long, requires = "to", value_name = "NAME")]
    function: Option<String>,
    /// With --to: sign requests (Standard Webhooks) with this secret, given as env:NAME, file:PATH, secretsmanager:NAME
    /// or ssm:NAME
    #[arg(long, requires = "to")]
    secret: Vec<String>,
    /// With --to: `post` (default), or `original` for the provider's method, path and query
    #[arg(long, requires = "to", value_name = "MODE")]
    request: Option<RequestMode>,
    /// With --to: allow private network addresses. Loopback addresses are always allowed
    #[arg(long, requires = "to")]
    allow_private: bool,
}

impl ConfigSource {
    fn path(&self) -> Result<&Path, CommandError> {
        let (default, hint) = match self.to {
            Some(_) => (
                GATEWAY_FILE,
                "run this command in the directory of the hookgate.toml that has [queue.listen]",
            ),
            None => (
                WORKER_FILE,
                "create one with `hookgate-worker init`, or use `--to URL` in a directory that has a hookgate.toml",
            ),
        };
        let path = self.config.as_deref().unwrap_or(Path::new(default));
        if self.config.is_none() && !path.exists() {
            let message = format!(
                "error: there is no {default} here\nhint: {hint}; use `--config` to specify another file"
            );
            return Err((CONFIG, message));
        }
        Ok(path)
    }

    /// Reads a worker's or a relay's configuration for `check`. The inner error lists its problems.
    pub fn load_either(
        &self,
        offline: bool,
    ) -> Result<Result<Loaded<Program>, Problems>, CommandError> {
        let path = self.path()?;
        Ok(match self.flags() {
            Some(flags) => {
                let load_result = self.load_flags(path, &flags, offline);
                load_result.map(|loaded| loaded.map(|worker| Program::Worker(worker.into())))
            }
            None => config::load_either(path, offline),
        })
    }

    /// Reads a worker's configuration for `run`. Also returns the file, unless the worker is configured by `--to`.
    pub fn load(&self) -> Result<(LoadedWorker, Option<ReloadableFile>), CommandError> {
        let path = self.path()?;
        let mut file = ReloadableFile::new(path);
        let loaded = match self.flags() {
            Some(flags) => self
                .load_flags(path, &flags, false)
                .map(|loaded| (loaded, None)),
            None => file.load().map(|loaded| (loaded, Some(file))),
        };
        loaded.map_err(|problems| (CONFIG, problems.to_string()))
    }

    fn load_flags(
        &self,
        path: &Path,
        flags: &DestinationFlags<'_>,
        offline: bool,
    ) -> Result<LoadedWorker, Problems> {
        let loaded = gateway::load_with(path, flags, self.request.unwrap_or_default(), offline)?;
        Ok(loaded.map(|(worker, options)| worker.with_options(options)))
    }

    fn flags(&self) -> Option<DestinationFlags<'_>> {
        Some(DestinationFlags {
            url: self.to.as_deref()?,
            function: self.function.as_deref(),
            secrets: &self.secret,
            allow_private: self.allow_private,
        })
    }
}

/// A parking store that another machine operates. The methods block.
pub trait RemoteParking: Send + Sync {
    /// Runs a command on one page of keys. The report's `next` need not be a key. `plan` is that of the page's dry run.
    fn page(
        &self,
        command: &Command,
        destination: Option<&str>,
        unit: SkipUnit,
        plan: Option<&str>,
    ) -> Result<DetailedReport, CommandError>;

    /// Returns the newest audit records.
    fn audit(&self, limit: usize) -> Result<Vec<Audit>, CommandError>;
}

/// The arguments with which a command finds a worker's parking store and admin listener. Each program has its own.
pub trait WorkerLocator: Args + Sync {
    /// Returns the parking store of a remote fleet, if the arguments ask for one.
    fn remote_parking(&self) -> Result<Option<Arc<dyn RemoteParking>>, CommandError> {
        Ok(None)
    }

    /// Returns the location of the parking store, and `aws.proxy`.
    fn parking(&self) -> Result<(ParkingSettings, Option<Proxy>), CommandError>;

    /// Returns how to reach the running worker. The token is read only if `with_token` is set.
    fn endpoint(&self, with_token: bool) -> Result<AdminEndpoint, CommandError>;

    /// Returns the settings of the history, if there is one.
    fn history(&self) -> Result<Option<HistorySettings>, CommandError>;

    /// Returns the names of the configured destinations, or `None` if they cannot be read.
    fn destination_names(&self) -> Option<Vec<String>>;

    /// Returns the routes with which the workers would retry events, unless one handler takes all events.
    fn retry_rules(&self) -> Option<TenantRules>;

    /// Is called after a command has changed these parked keys.
    fn record(&self, _command: &Command, _keys: &[Row], _err: &mut dyn std::io::Write) {}
}

/// The configuration argument of commands that inspect or control an existing worker.
#[derive(Debug, Args)]
pub(super) struct ConfigFile {
    /// The configuration file. Only its `[admin]` and `[parking]` sections are used. Default: worker.toml, or if that
    /// does not exist, the worker whose parking store is in the current directory
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl ConfigFile {
    /// Returns the path of the configuration file, or `None` if there is no such file but the current directory
    /// contains a worker's parking directory.
    fn path(&self) -> Result<Option<&Path>, CommandError> {
        let path = self.config.as_deref().unwrap_or(Path::new(WORKER_FILE));
        if self.config.is_some() || path.exists() {
            return Ok(Some(path));
        }
        if Path::new(DEFAULT_PARKING_DIRECTORY).is_dir() {
            return Ok(None);
        }
        let message = format!(
            "error: there is neither a {WORKER_FILE} nor a worker's {DEFAULT_PARKING_DIRECTORY}/ here\n\
             hint: run this in the directory where the worker was started, or specify its configuration with \
             `--config`"
        );
        Err((CONFIG, message))
    }
}

impl WorkerLocator for ConfigFile {
    /// The routes of the file are not read, so no event can be examined. Without a file, one route takes all events.
    fn retry_rules(&self) -> Option<TenantRules> {
        self.path().ok()??;
        Some(Arc::new(|_| None))
    }

    fn parking(&self) -> Result<(ParkingSettings, Option<Proxy>), CommandError> {
        let Some(path) = self.path()? else {
            return Ok((
                ParkingSettings::File(DEFAULT_PARKING_DIRECTORY.into()),
                None,
            ));
        };
        config::load_parking(path).map_err(|problems| (CONFIG, problems.to_string()))
    }

    fn history(&self) -> Result<Option<HistorySettings>, CommandError> {
        let loaded = match self.path()? {
            Some(path) => config::history::load(path),
            None if Path::new(GATEWAY_FILE).exists() => {
                gateway::load_history(Path::new(GATEWAY_FILE))
            }
            None => Ok(None),
        };
        loaded.map_err(|problems| (CONFIG, problems.to_string()))
    }

    fn destination_names(&self) -> Option<Vec<String>> {
        config::load_destination_names(self.path().ok()??).ok()
    }

    fn endpoint(&self, with_token: bool) -> Result<AdminEndpoint, CommandError> {
        let Some(path) = self.path()? else {
            let directories = TokenDirectories {
                parking: Some(DEFAULT_PARKING_DIRECTORY.into()),
                ..TokenDirectories::default()
            };
            return Ok(AdminEndpoint {
                admin: gateway::ADMIN_ADDRESS,
                token: directories.worker_token(),
                directory: directories.parking,
            });
        };
        config::admin::load_endpoint(path, with_token)
            .map_err(|problems| (CONFIG, problems.to_string()))
    }
}
