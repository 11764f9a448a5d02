//! The `[api]` section: its keys, its validation and its secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hookgate_api::{
    Brand, ControlSettings, EncryptionKey, Keyring, Location, SingleSignOn, TenantDocument,
    TokenDigest,
};
use hookgate_config::document::Shape;
use hookgate_config::schema::{LimitsTable, parse_display_name};
use hookgate_net::address::is_local_host;
use hookgate_process::admin::AdminToken;
use serde::Deserialize;

use super::logo;
use super::problem::{KeyPath, Problem, Problems};
use super::secret::{Environment, SecretRef, SecretRefs};
use super::sso::Sso;
use super::units::Time;

/// The [management API](../guides/management-api.md), through which tenants are added while the gateway runs. It is off
/// without this section.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Api {
    /// The IP address and port to listen on. Default `"127.0.0.1:8082"`.
    pub listen: String,
    /// As `server.tls_certificate`, for this listener. Default: no TLS.
    pub tls_certificate: Option<String>,
    /// As `server.tls_key`. Required with `tls_certificate`.
    pub tls_key: Option<String>,
    /// A secret reference to an admin token of at least 16 characters, with which you create the other tokens. Default:
    /// none, so only the tokens in the control store work.
    pub admin_token: Option<SecretRef>,
    /// A list of secret references to keys of at least 32 random characters. The first key encrypts the tenants in the
    /// control store, and all of them decrypt. Required.
    pub encryption_keys: SecretRefs,
    /// The directory of the embedded control store, or with `database`, of this machine's snapshot. Default `"control"`.
    pub path: PathBuf,
    /// The name of a database in `[databases]` for a control store that several machines share. Default: none.
    pub database: Option<String>,
    /// The URL at which providers reach the gateway, without `/in`. The URL of each source starts with it. Default: the
    /// address of `server.listen`.
    pub ingress_url: Option<String>,
    /// The URL at which browsers reach this listener, without a path. Links to the
    /// [portal](../guides/console.md#the-portal) start with it. Default: the address of `listen`.
    pub console_url: Option<String>,
    /// The name that [the portal](../guides/console.md#the-portal) and the sign-in page show, of at most 100 characters.
    /// Default `"Hookgate"`.
    pub portal_name: Option<String>,
    /// A PNG, JPEG, WebP or SVG file of at most 256 KiB, which is shown beside `portal_name`. Default: Hookgate's logo, or
    /// none if `portal_name` is set.
    pub portal_logo: Option<PathBuf>,
    /// Single sign-on for the console.
    pub sso: Option<Sso>,
    /// Whether the API's tenants may have destinations and routes, for which `hookgate serve` runs its worker. Beside
    /// `[queue.listen]`, the worker receives events only once a route exists. Set it to `false` if your own consumers, or
    /// workers whose file has no `[api]`, read a queue in SQS, or to keep tenants from adding a route. Default `true`.
    pub destinations: bool,
    /// How long the audit log keeps a change. Default `"365days"`.
    pub audit_retention: Time,
}

impl Default for Api {
    fn default() -> Self {
        Self {
            listen: "127.0.0.1:8082".into(),
            tls_certificate: None,
            tls_key: None,
            admin_token: None,
            encryption_keys: SecretRefs::default(),
            path: "control".into(),
            database: None,
            ingress_url: None,
            console_url: None,
            portal_name: None,
            portal_logo: None,
            sso: None,
            destinations: true,
            audit_retention: Time(Duration::from_hours(365 * 24)),
        }
    }
}

/// The settings of the management API, before its secrets are read.
#[derive(Debug, Clone)]
pub struct ApiSettings {
    /// The listener's address.
    pub listen: SocketAddr,
    /// Whether the listener uses TLS.
    pub is_tls: bool,
    /// The directory of the embedded store or of the snapshot.
    pub directory: PathBuf,
    /// Whether the store is in PostgreSQL.
    pub is_shared: bool,
    /// The URL at which providers reach the gateway, without a trailing slash.
    pub ingress_url: Option<String>,
    /// The URL at which browsers reach the listener, without a trailing slash.
    pub console_url: Option<String>,
    pub(super) portal_name: Option<String>,
    /// The file of the portal's logo.
    pub portal_logo: Option<PathBuf>,
    pub(super) single_sign_on: Option<SingleSignOn>,
    pub(super) admin_token: Option<SecretRef>,
    /// The locations of the keys that encrypt tenants' secrets.
    pub encryption_keys: Vec<SecretRef>,
    pub(super) database_secrets: Vec<SecretRef>,
    pub(super) global_destinations: BTreeSet<String>,
    pub(super) allows_destinations: bool,
    pub(super) audit_retention: Duration,
    /// The `[limits]` section, and the directory of the file. The API's tenants use both.
    pub(super) default_limits: LimitsTable,
    pub(super) base: PathBuf,
    pub(super) file_tenants: Arc<FileTenants>,
}

/// The `[tenants]` and `[limits]` of the file as they are written, which the API shows.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct FileTenants {
    /// The sections, by tenant.
    pub tenants: BTreeMap<String, toml::Value>,
    /// The defaults of all tenants.
    pub limits: toml::Table,
}

impl Shape for FileTenants {
    fn is_table(_: &[&str]) -> bool {
        false
    }
}

/// Omits the tenants, because a URL may contain a token.
impl std::fmt::Debug for FileTenants {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FileTenants").finish_non_exhaustive()
    }
}

fn key_path(key: &str) -> KeyPath {
    KeyPath::new(&["api", key])
}

impl Api {
    /// Adds the problems that concern only this section. Returns `ingress_url` without a trailing slash.
    pub(super) fn validate(&self, problems: &mut Problems) -> Option<String> {
        if self.encryption_keys.0.is_empty() {
            let hint = "write encryption_keys = [\"file:encryption.key\"], and create that file with `openssl rand -hex 32`";
            problems.add_new(
                Problem::error(key_path("encryption_keys"), "this key is required").hint(hint),
            );
        }
        if self.path == Path::new("") {
            problems.add_new(Problem::error(
                key_path("path"),
                "the path must not be empty",
            ));
        }
        if self.audit_retention.0.is_zero() {
            problems.add_new(Problem::error(
                key_path("audit_retention"),
                "the value must be greater than zero",
            ));
        }
        let url = self.ingress_url.as_deref()?.trim().trim_end_matches('/');
        let uri = url.parse::<http::Uri>().unwrap_or_default();
        if !matches!(uri.scheme_str(), Some("http" | "https")) || url.contains(['?', '#']) {
            let problem = Problem::error(
                key_path("ingress_url"),
                "the value is not an http:// or https:// URL without a query",
            );
            problems.add_new(problem.hint("write it as \"https://hooks.example.com\""));
        }
        Some(url.to_owned())
    }

    /// Checks `portal_name`, and returns it without the blanks around it.
    pub(super) fn portal_name(&self, problems: &mut Problems) -> Option<String> {
        match parse_display_name(self.portal_name.as_deref()?) {
            Ok(name) => name.map(str::to_owned),
            Err(message) => {
                problems.add_new(Problem::error(key_path("portal_name"), message));
                None
            }
        }
    }

    /// Checks `console_url`, and returns it without a trailing slash.
    pub(super) fn console_url(&self, problems: &mut Problems) -> Option<String> {
        let url = self.console_url.as_deref()?.trim().trim_end_matches('/');
        let parsed = url.parse::<http::Uri>().unwrap_or_default();
        let host = parsed.host().unwrap_or_default().to_ascii_lowercase();
        if !matches!(parsed.scheme_str(), Some("http" | "https"))
            || parsed.path() != "/"
            || url.contains(['?', '#', '@'])
        {
            let problem = Problem::error(
                key_path("console_url"),
                "the value is not an http:// or https:// URL without a path",
            );
            problems.add_new(problem.hint(
                "write it as \"https://webhooks.example.com\", to which Hookgate adds /console",
            ));
        } else if parsed.scheme_str() == Some("http") && !is_local_host(&host) {
            let problem = Problem::warning(
                key_path("console_url"),
                "the portal's links, sessions and secrets are sent without encryption",
            );
            problems.add_new(problem.hint("use an https:// URL"));
        }
        Some(url.to_owned())
    }
}

/// Reads a token of the API, without a byte order mark or blanks. Returns it for a client and for the server.
pub fn read_token(
    reference: &SecretRef,
    environment: &impl Environment,
) -> Result<(AdminToken, TokenDigest), String> {
    let value = reference.read(environment)?;
    let text = value.expose().strip_prefix("\u{feff}".as_bytes());
    let text = text.unwrap_or(value.expose()).trim_ascii();
    let token = AdminToken::new(text).map_err(|error| format!("{reference}: {error}"))?;
    Ok((token, TokenDigest::new(text)))
}

impl ApiSettings {
    /// Returns the references to the keys, the token and the secrets of the store's database.
    pub fn secrets(&self) -> impl Iterator<Item = &SecretRef> {
        self.encryption_keys
            .iter()
            .chain(&self.admin_token)
            .chain(&self.database_secrets)
    }

    /// Returns `limits.history_retention`.
    pub fn default_history_retention(&self) -> Option<Duration> {
        self.default_limits.history_retention.map(|time| time.0)
    }

    /// Returns `[limits]` as the API shows it.
    pub(super) fn written_limits(&self) -> hookgate_config::schema::Limits {
        let mut limits = self.file_tenants.limits.clone();
        limits.remove("scope");
        let section = toml::Table::from_iter([("limits".to_owned(), limits.into())]);
        TenantDocument::from_file(&section.into()).limits
    }

    /// Returns the reference to the admin token.
    pub fn admin_token(&self) -> Option<&SecretRef> {
        self.admin_token.as_ref()
    }

    /// Returns the directory of the store, or `None` if the store is not on this machine.
    pub fn store_directory(&self) -> Option<&Path> {
        (!self.is_shared).then_some(&self.directory)
    }

    /// Reads the keys and the token. Returns `None` and adds an error if one is unusable.
    pub(super) fn read(
        &self,
        database: Option<Location>,
        environment: &impl Environment,
        problems: &mut Problems,
    ) -> Option<ControlSettings> {
        let mut keys = Vec::new();
        for reference in &self.encryption_keys {
            let key = reference.read(environment).and_then(|value| {
                EncryptionKey::new(value.expose()).map_err(|error| format!("{reference}: {error}"))
            });
            keys.extend(key.map_err(|message| {
                problems.add(Problem::error(key_path("encryption_keys"), message));
            }));
        }
        let token = self
            .admin_token
            .as_ref()
            .map(|reference| read_token(reference, environment).map(|(_, digest)| digest));
        let admin_token = token
            .transpose()
            .map_err(|message: String| {
                problems.add(Problem::error(key_path("admin_token"), message));
            })
            .ok()?;
        let brand = Brand {
            name: self.portal_name.clone(),
            logo: self
                .portal_logo
                .as_deref()
                .and_then(|path| logo::read(path, environment, problems)),
        };
        let file_tenants = self.file_tenants.tenants.iter();
        Some(ControlSettings {
            location: database.unwrap_or_else(|| Location::Directory(self.directory.clone())),
            keys: Keyring::new(keys).filter(|_| !problems.has_errors())?,
            admin_token,
            file_tenants: file_tenants
                .map(|(name, tenant)| (name.clone(), TenantDocument::from_file(tenant)))
                .collect(),
            global_destinations: self.global_destinations.clone(),
            allows_destinations: self.allows_destinations,
            single_sign_on: self.single_sign_on.clone(),
            brand: Arc::new(brand),
            audit_retention: self.audit_retention,
        })
    }
}
