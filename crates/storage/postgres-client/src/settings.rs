//! Parses PostgreSQL connection URLs in the format that `psql` accepts, and validates the names that are inserted into
//! SQL.
//!
//! Error messages never include the URL, which may contain a password.

use std::path::Path;
use std::time::Duration;

use hookgate_config::secret::{Environment, ProcessEnvironment};
use hookgate_interfaces::processed::Horizon;
use hookgate_net::address::is_local_host;
use hookgate_process::error_chain;
use rustls::{ClientConfig, RootCertStore};
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, SslNegotiation, TargetSessionAttrs};

use crate::parameters::Parameters;
use crate::passfile::PasswordFile;
use crate::service;
use crate::tls::TlsSettings;
use crate::url_error::UrlError;

/// The default Unix socket directories: the one that Debian and Red Hat use, and PostgreSQL's built-in default.
const SOCKET_DIRECTORIES: [&str; 2] = ["/var/run/postgresql", "/tmp"];

/// The maximum length of a PostgreSQL identifier in bytes. PostgreSQL truncates longer names.
const MAX_NAME_LENGTH: usize = 63;

/// The settings for a PostgreSQL database. Create them with [`Self::from_url`]. The `Debug` output omits the password.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DatabaseSettings {
    /// The schema that contains Hookgate's tables. Defaults to `hookgate`.
    pub schema: String,
    /// The maximum size of a connection pool. The stores share one, and each destination has its own. Defaults to 7.
    pub max_connections: usize,
    /// The timeout for connecting to one address. Defaults to 5 seconds.
    pub connect_timeout: Duration,
    /// The age at which rows of `processed_events` are deleted. It must be longer than the total of `horizon`. Defaults
    /// to 90 days.
    pub processed_ttl: Duration,
    /// How long after processing an event can be redelivered.
    pub horizon: Horizon,
    /// One configuration for each host, in the URL's order.
    #[doc(hidden)]
    pub hosts: Vec<Config>,
    /// The name in `[databases.NAME]`, by which the stores share a pool.
    #[doc(hidden)]
    pub name: Option<String>,
    pub(crate) tls: TlsSettings,
    has_password: bool,
    /// Whether the URL or its service has a password.
    overrides_variable: bool,
}

impl DatabaseSettings {
    /// The default of [`Self::schema`].
    #[doc(hidden)]
    pub const SCHEMA: &str = "hookgate";
    /// The default of [`Self::max_connections`]. Two processes and a command fit into the 15 of a small managed database.
    #[doc(hidden)]
    pub const MAX_CONNECTIONS: usize = 7;
    /// The default of [`Self::processed_ttl`].
    #[doc(hidden)]
    pub const PROCESSED_TTL: Duration = Duration::from_hours(90 * 24);

    /// Returns the hosts, the database and the schema, for messages and records. The text contains no secret.
    #[doc(hidden)]
    pub fn location(&self) -> String {
        let hosts: Vec<_> = self.hosts.iter().map(format_host).collect();
        let name = self.hosts.first().and_then(Config::get_dbname);
        let name = name.unwrap_or_default();
        format!("postgres://{}/{name}#{}", hosts.join(","), self.schema)
    }

    /// Parses a URL of the form `postgres://USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE?PARAMETERS`. If the URL has no
    /// `sslmode`, TLS is required for all hosts except the local host.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        Self::from_url_relative_to(url, Path::new(""))
    }

    /// Parses a URL, resolving relative paths against `directory`.
    #[doc(hidden)]
    pub fn from_url_relative_to(url: &str, directory: &Path) -> Result<Self, UrlError> {
        Self::parse(url, directory, &ProcessEnvironment)
    }

    /// Like [`Self::from_url_relative_to`], with the environment in which service files, TLS settings and the default user are found.
    pub(crate) fn parse(
        url: &str,
        directory: &Path,
        environment: &dyn Environment,
    ) -> Result<Self, UrlError> {
        let mut parameters = Parameters::from_url(url)?;
        let password = parameters.take_bytes("password");
        let has_password = password.is_some();
        service::expand(&mut parameters, environment)?;
        let password = password.or(parameters.take_bytes("password"));
        let overrides_variable = password.is_some();
        let passfile = parameters.take("passfile").filter(|_| password.is_none());
        let passfile = passfile.map(|file| PasswordFile::read(&directory.join(file)));
        let passfile = passfile.transpose()?;
        let tls = TlsSettings::take(&mut parameters, directory, environment)?;
        let hosts = parameters.take_servers()?.into_iter().map(|server| {
            let mut config = host_config(&parameters.driver_url(&server)?)?;
            if let Some(password) = &password {
                config.password(password);
            } else if let Some(file) = &passfile {
                set_password_from(file, &mut config, environment);
            }
            // PostgreSQL never uses TLS on a Unix socket.
            let is_socket = config.get_hostaddrs().is_empty()
                && config
                    .get_hosts()
                    .iter()
                    .all(|host| matches!(host, Host::Unix(_)));
            config.ssl_mode(if is_socket {
                SslMode::Disable
            } else {
                tls.driver_mode(is_local(&config))
            });
            Ok(config)
        });
        let hosts = hosts.collect::<Result<Vec<_>, UrlError>>()?;
        let connect_timeout = hosts.first().and_then(Config::get_connect_timeout);
        Ok(Self {
            schema: Self::SCHEMA.into(),
            max_connections: Self::MAX_CONNECTIONS,
            connect_timeout: connect_timeout.copied().unwrap_or(Duration::from_secs(5)),
            processed_ttl: Self::PROCESSED_TTL,
            horizon: Horizon::default(),
            hosts,
            name: None,
            tls,
            has_password,
            overrides_variable,
        })
    }

    /// Sets the password, replacing any password in the URL.
    pub fn set_password(&mut self, password: &[u8]) {
        self.has_password = true;
        for host in &mut self.hosts {
            host.password(password);
        }
    }

    /// Sets the password from `PGPASSWORD`. As in libpq, that variable ranks below the URL and its service, and above
    /// a password file.
    #[doc(hidden)]
    pub fn read_password_variable(&mut self, environment: &dyn Environment) {
        if let Some(password) = environment
            .variable("PGPASSWORD")
            .filter(|_| !self.overrides_variable)
        {
            self.set_password(&password);
        }
    }

    /// Returns whether a password is in the URL itself or was set. One from a service or password file does not count.
    #[doc(hidden)]
    pub fn has_password(&self) -> bool {
        self.has_password
    }

    /// Returns whether a host on another machine is reached over TLS without verifying its certificate.
    #[doc(hidden)]
    pub fn is_unverified(&self) -> bool {
        self.tls.is_unverified() && !self.hosts.iter().all(is_local)
    }

    /// Returns whether a running store can take over the `other` settings, which it does for a URL and a password.
    #[doc(hidden)]
    pub fn can_change_to(&self, other: &Self) -> bool {
        (&self.name, &self.schema, self.max_connections)
            == (&other.name, &other.schema, other.max_connections)
    }

    pub(crate) fn connects_like(&self, other: &Self) -> bool {
        self.hosts == other.hosts && self.tls == other.tls
    }

    pub(crate) fn differs_only_in_password(&self, other: &Self) -> bool {
        let [mut one, mut other] = [self.clone(), other.clone()];
        one.set_password(b"");
        other.set_password(b"");
        one.connects_like(&other)
    }

    pub(crate) fn tls(&self) -> ClientConfig {
        // Loading the system's certificates takes time.
        if self
            .hosts
            .iter()
            .all(|host| host.get_ssl_mode() == SslMode::Disable)
        {
            return hookgate_net::tls::client_config(RootCertStore::empty());
        }
        let is_direct = |host: &Config| host.get_ssl_negotiation() == SslNegotiation::Direct;
        self.tls.config(self.hosts.iter().any(is_direct))
    }
}

/// Sets the password that `file` has for this host, if any.
fn set_password_from(file: &PasswordFile, config: &mut Config, environment: &dyn Environment) {
    let login_name = environment.variable("USER").unwrap_or_default();
    let login_name = String::from_utf8_lossy(&login_name);
    let user = config.get_user().unwrap_or(&login_name);
    let database = config.get_dbname().unwrap_or(user);
    let address = format_host(config);
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    // `localhost` also matches the default socket directory.
    let socket_alias = SOCKET_DIRECTORIES.contains(&host).then_some("localhost");
    let mut names = socket_alias.into_iter().chain([host]);
    if let Some(password) = names.find_map(|name| file.find([name, port, database, user])) {
        config.password(password.as_slice());
    }
}

fn host_config(url: &str) -> Result<Config, UrlError> {
    let mut config: Config = url
        .parse()
        .map_err(|error| UrlError::Invalid(error_chain(&error)))?;
    // The driver needs a host name for TLS.
    if config.get_hosts().is_empty() {
        for address in config.get_hostaddrs().to_vec() {
            config.host(address.to_string());
        }
    }
    if config.get_hosts().is_empty() {
        for directory in SOCKET_DIRECTORIES {
            config.host_path(directory);
        }
    }
    if config.get_application_name().is_none() {
        config.application_name("hookgate-worker");
    }
    config.target_session_attrs(TargetSessionAttrs::ReadWrite);
    Ok(config)
}

fn is_local(config: &Config) -> bool {
    let has_local_names = config.get_hosts().iter().all(|host| match host {
        Host::Tcp(name) => is_local_host(name),
        Host::Unix(_) => true,
    });
    has_local_names
        && config
            .get_hostaddrs()
            .iter()
            .all(std::net::IpAddr::is_loopback)
}

/// Formats a host as `host:port` for error messages.
pub(crate) fn format_host(config: &Config) -> String {
    let host = match config.get_hosts().first() {
        Some(Host::Tcp(name)) => name.clone(),
        Some(Host::Unix(directory)) => directory.display().to_string(),
        None => config
            .get_hostaddrs()
            .iter()
            .map(ToString::to_string)
            .collect(),
    };
    format!("{host}:{}", config.get_ports().first().unwrap_or(&5432))
}

/// Returns whether a name is a simple SQL identifier of letters, digits and underscores.
pub fn is_plain_identifier(name: &str) -> bool {
    let is_name_char = |c: char| c.is_ascii_alphanumeric() || c == '_';
    (1..=MAX_NAME_LENGTH).contains(&name.len())
        && name.chars().all(is_name_char)
        && !name.starts_with(|c: char| c.is_ascii_digit())
}

/// Validates a schema name and converts it to lowercase, as SQL does for unquoted names.
pub fn schema_name(written: &str) -> Result<String, &'static str> {
    let name = written.trim();
    is_plain_identifier(name)
        .then(|| name.to_ascii_lowercase())
        .ok_or(
            "the value is not a valid schema name\n\
         hint: use up to 63 letters, digits and `_`, and do not start with a digit",
        )
}

/// Validates a function name and returns it quoted and schema-qualified. Without a schema, a name such as `count` or
/// `body` would resolve to an aggregate or a column, and the call would succeed without doing anything.
pub fn function_name(written: &str) -> Result<String, &'static str> {
    let function_text = written.trim().trim_end_matches("()");
    let (schema, name) = function_text
        .split_once('.')
        .unwrap_or(("public", function_text));
    let quote_identifier =
        |part: &str| match part.strip_prefix('"').and_then(|p| p.strip_suffix('"')) {
            Some(exact) => is_plain_identifier(exact).then(|| part.to_owned()),
            None => is_plain_identifier(part).then(|| format!("\"{}\"", part.to_ascii_lowercase())),
        };
    let (schema, name) = quote_identifier(schema).zip(quote_identifier(name)).ok_or(
        "the value is not a valid function name\nhint: write NAME or SCHEMA.NAME, without arguments",
    )?;
    Ok(format!("{schema}.{name}"))
}
