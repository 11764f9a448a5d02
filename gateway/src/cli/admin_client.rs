//! Shared code for commands that query a running gateway: locates its admin listener, and sends requests.

use std::io::{self};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use hookgate_config_file::admin::token;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::s3_cache::LastGoodCopy;
use hookgate_config_file::secret::{ProcessEnvironment, SecretRef};
use hookgate_history::HistorySettings;
use hookgate_listeners::client::{self, ClientError};
use hookgate_net::address::connectable;
use hookgate_process::admin::{AdminToken, TokenDirectories};
use http::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::command_error::{CommandError, Result};

/// Timeout for fetching the admin token from AWS during a health check.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);

/// Arguments that locate the admin listener.
#[derive(Debug, clap::Args)]
pub struct AdminAddress {
    /// The admin listener's address
    #[arg(long, value_name = "ADDRESS", conflicts_with = "config")]
    admin: Option<SocketAddr>,
    /// The configuration from which to read the admin listener's address
    #[arg(long, value_name = "FILE", default_value = "hookgate.toml")]
    config: PathBuf,
    /// The admin token, as env:NAME or file:PATH; with --config, the token is taken from the configuration
    #[arg(long, value_name = "WHERE", requires = "admin")]
    admin_token: Option<String>,
}

/// A client for the admin listener of a running gateway.
pub(super) struct AdminClient {
    pub address: SocketAddr,
    pub token: Option<AdminToken>,
    /// Where the gateway keeps its token, unless the token is configured.
    token_directories: Option<TokenDirectories>,
}

impl AdminAddress {
    /// Returns the address in a configuration.
    pub(super) fn from_config(config: &Path) -> Self {
        Self {
            admin: None,
            config: config.into(),
            admin_token: None,
        }
    }

    /// Returns the path of the configuration, unless `--admin` was given.
    pub(super) fn config(&self) -> Option<&Path> {
        self.admin.is_none().then_some(&*self.config)
    }

    pub(super) fn resolve(&self) -> Result<AdminClient, CommandError> {
        let Some(address) = self.admin else {
            return self.client_from_config(&self.load()?, AwsEnvironment::default());
        };
        // The error does not quote the argument, which may be the token itself.
        let invalid_reference = || "`--admin-token` is neither env:NAME nor file:PATH".to_owned();
        let read_admin_token = |text: &String| {
            let secret_ref = SecretRef::parse(text).ok_or_else(invalid_reference)?;
            token(&secret_ref, &ProcessEnvironment)
        };
        let token = self.admin_token.as_ref().map(read_admin_token);
        let token = token.transpose().map_err(CommandError::Token)?;
        Ok(AdminClient::new(address, token, || {
            self.local_token_directories(address)
        }))
    }

    /// Returns where a process in the current directory or container keeps its token, which never leaves this machine.
    fn local_token_directories(&self, address: SocketAddr) -> Option<TokenDirectories> {
        if !connectable(address).ip().is_loopback() {
            return None;
        }
        let directories = match hookgate_config_file::read(&self.config, &AwsEnvironment::default())
        {
            Ok(loaded) => loaded.settings.admin_token_directories,
            Err(_) => TokenDirectories {
                configuration: Some(".".into()),
                ..TokenDirectories::default()
            },
        };
        Some(directories)
    }

    /// Like `resolve`, but also works while the gateway is rejecting a change to its tenants, destinations or routes.
    pub(super) fn resolve_despite_errors(&self) -> Result<AdminClient, CommandError> {
        if self.admin.is_some() {
            return self.resolve();
        }
        let (loaded, fetched) = load_running_config(&self.config)?;
        self.client_from_config(&loaded, fetched)
    }

    /// Returns a client with the configuration's token, for a worker that runs the same configuration.
    pub(super) fn resolve_at(&self, address: SocketAddr) -> Result<AdminClient, CommandError> {
        let (mut loaded, fetched) = load_running_config(&self.config)?;
        loaded.settings.admin_listen = address;
        // The worker may have no access to the queue's directory.
        loaded.settings.admin_token_directories.queue = None;
        self.client_from_config(&loaded, fetched)
    }

    /// Loads the settings despite errors in tenants, destinations or routes. Returns `None` if `--admin` was given.
    pub(super) fn running_settings(
        &self,
    ) -> Result<Option<hookgate_config_file::Settings>, CommandError> {
        if self.admin.is_some() {
            return Ok(None);
        }
        let (loaded, _) = load_running_config(&self.config)?;
        Ok(Some(loaded.settings))
    }

    /// Reads `[history]`. Returns `None` if `--admin` was given.
    pub(super) fn history(&self) -> Result<Option<HistorySettings>, CommandError> {
        match self.admin {
            Some(_) => Ok(None),
            None => load_history_settings(&self.config).map_err(CommandError::Config),
        }
    }

    /// Like `resolve`, but continues without the token if it is stored in AWS and cannot be fetched quickly. `/readyz`
    /// reports ready or not ready without a token, and an AWS outage must not cause healthy gateways to be replaced.
    pub(super) fn resolve_for_health(&self) -> Result<AdminClient, CommandError> {
        let Some(mut loaded) = self.configuration()? else {
            return self.resolve();
        };
        let with_token =
            self.client_from_config(&loaded, AwsEnvironment::with_timeout(HEALTH_TIMEOUT));
        let token = &mut loaded.settings.admin_token;
        match (with_token, token.take_if(|at| at.at_aws().is_some())) {
            (Err(_), Some(_)) => self.client_from_config(&loaded, AwsEnvironment::default()),
            (operator, _) => operator,
        }
    }

    /// Loads the gateway's configuration. Returns `None` if `--admin` was given instead.
    pub(super) fn configuration(
        &self,
    ) -> Result<Option<hookgate_config_file::LoadedConfig>, CommandError> {
        self.admin.is_none().then(|| self.load()).transpose()
    }

    fn load(&self) -> Result<hookgate_config_file::LoadedConfig, CommandError> {
        hookgate_config_file::load(&self.config, &running_environment(&self.config))
            .map_err(CommandError::Config)
    }

    fn client_from_config(
        &self,
        loaded: &hookgate_config_file::LoadedConfig,
        mut fetched: AwsEnvironment,
    ) -> Result<AdminClient, CommandError> {
        fetched.fetch_secrets(&loaded.settings, &loaded.settings.admin_token);
        let (token, problems) = loaded.admin_token(&fetched);
        if problems.has_errors() {
            return Err(CommandError::Config(problems));
        }
        match loaded.settings.admin_listen {
            address if address.port() == 0 => Err(CommandError::AnyPort(self.config.clone())),
            address => Ok(AdminClient::new(connectable(address), token, || {
                Some(loaded.settings.admin_token_directories.clone())
            })),
        }
    }
}

/// Returns the environment from which to load the configuration of a running process. For a configuration in S3, this
/// prefers the local last good copy, because the process runs on that copy even if the object has changed since.
fn running_environment(config: &Path) -> AwsEnvironment {
    let mut aws_environment = AwsEnvironment::default();
    match LastGoodCopy::for_file(config).and_then(|copy| copy.read()) {
        Some(text) => aws_environment.set_text(text),
        None => aws_environment.fetch_text(config),
    }
    aws_environment
}

/// Loads the configuration of a running process. Errors in tenants, destinations and routes are ignored, because an
/// operator needs to reach the process while it rejects a change.
pub(super) fn load_running_config(
    file: &Path,
) -> Result<(hookgate_config_file::LoadedConfig, AwsEnvironment), hookgate_config_file::Problems> {
    let fetched = running_environment(file);
    let loaded = hookgate_config_file::read(file, &fetched)?;
    let is_relevant = |problem: &hookgate_config_file::Problem| {
        let section = problem.path.keys().first().map(String::as_str);
        problem.severity == hookgate_config_file::Severity::Error
            && !matches!(section, Some("tenants" | "destinations" | "routes"))
    };
    if loaded.problems.iter().any(is_relevant) {
        return Err(loaded.problems);
    }
    Ok((loaded, fetched))
}

/// Reads `[history]` from the configuration of a running process, with the secrets of its database.
pub(super) fn load_history_settings(
    file: &Path,
) -> Result<Option<HistorySettings>, hookgate_config_file::Problems> {
    let (loaded, mut fetched) = load_running_config(file)?;
    fetched.fetch_secrets(&loaded.settings, &loaded.settings.worker.history_secrets);
    loaded.history(&fetched)
}

pub(super) fn runtime() -> io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
}

impl AdminClient {
    fn new(
        address: SocketAddr,
        configured_token: Option<AdminToken>,
        directories: impl FnOnce() -> Option<TokenDirectories>,
    ) -> Self {
        let token_directories = configured_token.is_none().then(directories).flatten();
        Self {
            address,
            token: configured_token.or_else(|| token_directories.as_ref()?.gateway_token()),
            token_directories,
        }
    }

    /// Sends a `GET` request. A generated token is read each time, because a gateway whose data was removed has a new one.
    pub(super) async fn get_bytes(&self, target: &str) -> Result<(StatusCode, Bytes), ClientError> {
        let latest_token = self
            .token_directories
            .as_ref()
            .and_then(TokenDirectories::gateway_token);
        let token = latest_token.as_ref().or(self.token.as_ref());
        client::get_as(token, self.address, target).await
    }

    /// Sends a `GET` request and parses the JSON response. If the listener responds with an error, returns its message.
    pub(super) async fn get<T: DeserializeOwned>(&self, target: &str) -> Result<T, CommandError> {
        let (status, body) = self.get_bytes(target).await?;
        if let (true, Ok(found)) = (status.is_success(), serde_json::from_slice(&body)) {
            return Ok(found);
        }
        let response_body: Value = serde_json::from_slice(&body).unwrap_or_default();
        Err(CommandError::Refused(
            match response_body["error"].as_str() {
                Some(error) => error.to_owned(),
                // The listener responds in plain text when it denies access.
                None => format!("{status}: {}", String::from_utf8_lossy(&body).trim_end()),
            },
        ))
    }
}
