//! Parses PostgreSQL connection URLs in the format that `psql` accepts, and validates the names that are inserted into
//! SQL.
//!
//! Error messages never include the URL, which may contain a password. TLS connections always verify the server's
//! certificate.

use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_config::problem::io_reason;
use hookgate_net::address::is_local_host;
use hookgate_net::tls;
use percent_encoding::percent_decode_str;
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};

use super::processed::Horizon;
use crate::outcome::chain;

/// The default Unix socket directories: the one that Debian and Red Hat use, and PostgreSQL's built-in default.
const SOCKETS: [&str; 2] = ["/var/run/postgresql", "/tmp"];

/// The maximum length of a PostgreSQL identifier in bytes. PostgreSQL truncates longer names.
const MAX_NAME: usize = 63;

/// The settings for a PostgreSQL database. Create them with [`Self::from_url`]. The `Debug` output omits the password.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DatabaseSettings {
    /// The schema that contains Hookgate's tables. Defaults to `hookgate`.
    pub schema: String,
    /// The maximum size of the connection pool. Each destination and the parking store have separate pools. Defaults to
    /// 10.
    pub max_connections: usize,
    /// The timeout for connecting to one host. Defaults to 5 seconds.
    pub connect_timeout: Duration,
    /// The age at which rows of `processed_events` are deleted. It must be longer than the total of `horizon`. Defaults
    /// to 90 days.
    pub processed_ttl: Duration,
    /// How long after processing an event can be redelivered.
    pub horizon: Horizon,
    /// One configuration for each host, in the URL's order.
    pub(super) hosts: Vec<Config>,
    /// The trusted certificate authorities. If empty, the system's authorities are used.
    roots: Vec<CertificateDer<'static>>,
}

/// The error returned when a database URL is invalid.
#[derive(Debug, thiserror::Error)]
pub enum UrlError {
    /// The scheme is neither `postgres` nor `postgresql`.
    #[error(
        "the URL must start with postgres://\nhint: use the form postgres://USER@HOST:5432/DATABASE"
    )]
    Scheme,
    /// The URL contains more than one `@`, so part of the password would be mistaken for the host.
    #[error(
        "the URL contains more than one `@`\nhint: write `@` in a user name or a password as %40"
    )]
    At,
    /// The PostgreSQL driver rejected the URL. Contains the driver's message.
    #[error("{0}\nhint: use the form postgres://USER@HOST:5432/DATABASE?sslmode=verify-full")]
    Invalid(String),
    /// The `sslrootcert` file is unreadable or contains no valid certificates.
    #[error("cannot use the `sslrootcert` file {}: {reason}\n\
        hint: specify a file that contains certificates in PEM format", path.display())]
    Roots {
        /// The path of the file.
        path: PathBuf,
        /// A description of the problem.
        reason: String,
    },
}

impl DatabaseSettings {
    /// The default of [`Self::schema`].
    pub(crate) const SCHEMA: &str = "hookgate";
    /// The default of [`Self::max_connections`].
    pub(crate) const MAX_CONNECTIONS: usize = 10;
    /// The default of [`Self::processed_ttl`].
    pub(crate) const PROCESSED_TTL: Duration = Duration::from_hours(90 * 24);

    /// Parses a URL of the form `postgres://USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE?PARAMETERS`. If the URL has no
    /// `sslmode`, TLS is required for all hosts except the local host.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        Self::below(url, Path::new(""))
    }

    /// Parses a URL, resolving a relative `sslrootcert` path against `directory`.
    pub(crate) fn below(url: &str, directory: &Path) -> Result<Self, UrlError> {
        let rest = after_scheme(url).ok_or(UrlError::Scheme)?;
        let (user, rest) = rest.split_at(rest.find('@').map_or(0, |at| at + 1));
        if rest.contains('@') {
            return Err(UrlError::At);
        }
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (hosts, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (mut parameters, mut roots) = (Vec::new(), Vec::new());
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            match parameter.split_once('=') {
                Some(("sslmode", "verify-ca" | "verify-full")) => {
                    parameters.push("sslmode=require");
                }
                Some(("sslrootcert", "system")) => {}
                Some(("sslrootcert", file)) => {
                    let file = percent_decode_str(file).decode_utf8_lossy();
                    roots = certificates(directory.join(&*file))?;
                }
                _ => parameters.push(parameter),
            }
        }
        let has_mode = parameters.iter().any(|said| said.starts_with("sslmode="));
        let (query, has_roots) = (parameters.join("&"), !roots.is_empty());
        let hosts = hosts.split(',').map(|host| {
            let mut config = host_config(&format!("postgres://{user}{host}/{database}?{query}"))?;
            if !has_mode {
                config.ssl_mode(match is_local(&config) && !has_roots {
                    true => SslMode::Disable,
                    false => SslMode::Require,
                });
            }
            Ok(config)
        });
        let hosts = hosts.collect::<Result<Vec<_>, _>>()?;
        let connect_timeout = hosts.first().and_then(Config::get_connect_timeout);
        Ok(Self {
            schema: Self::SCHEMA.into(),
            max_connections: Self::MAX_CONNECTIONS,
            connect_timeout: connect_timeout.copied().unwrap_or(Duration::from_secs(5)),
            processed_ttl: Self::PROCESSED_TTL,
            horizon: Horizon::default(),
            hosts,
            roots,
        })
    }

    /// Sets the password, replacing any password in the URL.
    pub fn set_password(&mut self, password: &[u8]) {
        for host in &mut self.hosts {
            host.password(password);
        }
    }

    pub(crate) fn has_password(&self) -> bool {
        self.hosts.iter().any(|host| host.get_password().is_some())
    }

    pub(super) fn tls(&self) -> ClientConfig {
        let is_off = |host: &Config| host.get_ssl_mode() == SslMode::Disable;
        tls::client_config(
            match self.roots.is_empty() && !self.hosts.iter().all(is_off) {
                true => tls::system_roots(),
                false => tls::roots(self.roots.clone()),
            },
        )
    }
}

/// Returns whether a URL has a PostgreSQL scheme.
pub(crate) fn is_url(url: &str) -> bool {
    after_scheme(url).is_some()
}

fn after_scheme(url: &str) -> Option<&str> {
    let url = url.trim_start_matches('\u{feff}').trim();
    let (scheme, rest) = url.split_once("://")?;
    matches!(&*scheme.to_ascii_lowercase(), "postgres" | "postgresql").then_some(rest)
}

fn host_config(url: &str) -> Result<Config, UrlError> {
    let mut config: Config = url
        .parse()
        .map_err(|error| UrlError::Invalid(chain(&error)))?;
    if config.get_hosts().is_empty() && config.get_hostaddrs().is_empty() {
        for directory in SOCKETS {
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
    let is_named_so = config.get_hosts().iter().all(|host| match host {
        Host::Tcp(name) => is_local_host(name),
        Host::Unix(_) => true,
    });
    is_named_so
        && config
            .get_hostaddrs()
            .iter()
            .all(std::net::IpAddr::is_loopback)
}

fn certificates(path: PathBuf) -> Result<Vec<CertificateDer<'static>>, UrlError> {
    let reason = match std::fs::read(&path) {
        Ok(text) => {
            let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&text);
            match CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>() {
                Ok(found) if !found.is_empty() => return Ok(found),
                _ => "the file contains no valid certificates".to_owned(),
            }
        }
        Err(error) => io_reason(&error),
    };
    Err(UrlError::Roots { path, reason })
}

/// Formats a host as `host:port` for error messages.
pub(super) fn place(config: &Config) -> String {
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

pub(crate) fn is_plain(name: &str) -> bool {
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    (1..=MAX_NAME).contains(&name.len())
        && name.chars().all(is_of_name)
        && !name.starts_with(|c: char| c.is_ascii_digit())
}

/// Validates a schema name and converts it to lowercase, as SQL does for unquoted names.
pub(crate) fn schema_name(written: &str) -> Result<String, &'static str> {
    let name = written.trim();
    is_plain(name).then(|| name.to_ascii_lowercase()).ok_or(
        "the value is not a valid schema name\n\
         hint: use up to 63 letters, digits and `_`, and do not start with a digit",
    )
}

/// Validates a function name and returns it quoted and schema-qualified. Without a schema, a name such as `count` or
/// `body` would resolve to an aggregate or a column, and the call would succeed without doing anything.
pub(crate) fn function_name(written: &str) -> Result<String, &'static str> {
    let written = written.trim().trim_end_matches("()");
    let (schema, name) = written.split_once('.').unwrap_or(("public", written));
    let quoted = |part: &str| match part.strip_prefix('"').and_then(|p| p.strip_suffix('"')) {
        Some(exact) => is_plain(exact).then(|| part.to_owned()),
        None => is_plain(part).then(|| format!("\"{}\"", part.to_ascii_lowercase())),
    };
    let (schema, name) = quoted(schema).zip(quoted(name)).ok_or(
        "the value is not a valid function name\nhint: write NAME or SCHEMA.NAME, without arguments",
    )?;
    Ok(format!("{schema}.{name}"))
}
