//! What the commands share that ask a running gateway's admin listener: where it is, and how they end.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use hookgate_net::address::connectable;
use hookgate_process::admin::AdminToken;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{CONFIG, FAILED, OK};
use crate::config;
use crate::config::admin::token;
use crate::config::aws_environment::AwsEnvironment;
use crate::config::s3_cache::LastGoodCopy;
use crate::config::secret::{ProcessEnvironment, SecretRef};
use crate::http::client::{self, ClientError};

/// The time that a health check gives AWS for the admin token.
const HEALTH_PATIENCE: Duration = Duration::from_secs(1);

/// Where the admin listener is.
#[derive(Debug, clap::Args)]
pub struct AdminAddress {
    /// The admin listener's address
    #[arg(long, value_name = "ADDRESS", conflicts_with = "config")]
    admin: Option<SocketAddr>,
    /// A configuration file that says where the admin listener is
    #[arg(long, value_name = "FILE", default_value = "hookgate.toml")]
    config: PathBuf,
    /// Where the admin listener's token is, as env:NAME or file:PATH; with --config that file says it
    #[arg(long, value_name = "WHERE", requires = "admin")]
    admin_token: Option<String>,
}

/// An admin listener that can be asked.
pub(super) struct AdminClient {
    pub address: SocketAddr,
    pub token: Option<AdminToken>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum AdminClientError {
    #[error("{0}")]
    Config(config::Problems),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(
        "the admin listener's port is 0 in {}: the system chose one when the gateway was started\n\
         hint: `serve` printed its address then; name it with `--admin`",
        _0.display()
    )]
    AnyPort(PathBuf),
    #[error("there is no token: {0}")]
    Token(String),
    #[error("the gateway says: {0}")]
    Refused(String),
    #[error("{0}")]
    Absent(String),
    #[error("cannot write: {0}")]
    Output(#[from] io::Error),
}

impl AdminAddress {
    pub(super) fn resolve(&self) -> Result<AdminClient, AdminClientError> {
        let Some(address) = self.admin else {
            return self.configured(&self.load()?, AwsEnvironment::default());
        };
        // The text may be the token itself: it is not repeated.
        let neither = || "`--admin-token` is neither env:NAME nor file:PATH".to_owned();
        let read = |text: &String| {
            let at = SecretRef::parse(text).ok_or_else(neither)?;
            token(&at, &ProcessEnvironment)
        };
        let token = self.admin_token.as_ref().map(read);
        let token = token.transpose().map_err(AdminClientError::Token)?;
        Ok(AdminClient { address, token })
    }

    /// Returns the same, but goes without a token that AWS does not hand out at once: `/readyz` says yes or no to
    /// anybody, and an outage there must not have healthy gateways replaced.
    pub(super) fn resolve_for_health(&self) -> Result<AdminClient, AdminClientError> {
        let Some(mut loaded) = self.configuration()? else {
            return self.resolve();
        };
        let with_token = self.configured(&loaded, AwsEnvironment::within(HEALTH_PATIENCE));
        let token = &mut loaded.settings.admin_token;
        match (with_token, token.take_if(|at| at.at_aws().is_some())) {
            (Err(_), Some(_)) => self.configured(&loaded, AwsEnvironment::default()),
            (operator, _) => operator,
        }
    }

    /// Returns the gateway's configuration; `None` where only its address is named.
    pub(super) fn configuration(&self) -> Result<Option<config::LoadedConfig>, AdminClientError> {
        self.admin.is_none().then(|| self.load()).transpose()
    }

    /// Loads the configuration. Of one in S3 a gateway runs on the last good copy, whatever the object holds now.
    fn load(&self) -> Result<config::LoadedConfig, AdminClientError> {
        let mut fetched = AwsEnvironment::default();
        match LastGoodCopy::of(&self.config).and_then(|copy| copy.read()) {
            Some(text) => fetched.hold(text),
            None => fetched.fetch_text(&self.config),
        }
        config::load(&self.config, &fetched).map_err(AdminClientError::Config)
    }

    fn configured(
        &self,
        loaded: &config::LoadedConfig,
        mut fetched: AwsEnvironment,
    ) -> Result<AdminClient, AdminClientError> {
        fetched.fetch_secrets(&loaded.settings, &loaded.settings.admin_token);
        let (token, problems) = loaded.admin_token(&fetched);
        if problems.has_errors() {
            return Err(AdminClientError::Config(problems));
        }
        match loaded.settings.admin_listen {
            address if address.port() == 0 => Err(AdminClientError::AnyPort(self.config.clone())),
            address => Ok(AdminClient {
                address: connectable(address),
                token,
            }),
        }
    }
}

pub(super) fn runtime() -> io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
}

impl AdminClient {
    /// Returns the JSON that a `GET` is answered with, or what the listener says in its place.
    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        target: &str,
    ) -> Result<T, AdminClientError> {
        let (status, body) = client::get_as(self.token.as_ref(), self.address, target).await?;
        if let (true, Ok(found)) = (status.is_success(), serde_json::from_slice(&body)) {
            return Ok(found);
        }
        let says: Value = serde_json::from_slice(&body).unwrap_or_default();
        Err(AdminClientError::Refused(match says["error"].as_str() {
            Some(error) => error.to_owned(),
            // In plain words where the listener refuses who asks.
            None => format!("{status}: {}", String::from_utf8_lossy(&body).trim_end()),
        }))
    }
}

/// Tells what went wrong, if anything did, and returns the exit code.
pub(super) fn exit_code(result: Result<(), AdminClientError>, err: &mut dyn Write) -> u8 {
    match result {
        // Whoever reads the output has seen enough: the only way that `tail` and `listen` end well.
        Err(AdminClientError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => OK,
        Ok(()) => OK,
        // As `check` and `serve` report it.
        Err(AdminClientError::Config(problems)) => {
            let _ = writeln!(err, "{problems}");
            CONFIG
        }
        Err(error) => {
            let _ = writeln!(err, "error: {error}");
            FAILED
        }
    }
}
