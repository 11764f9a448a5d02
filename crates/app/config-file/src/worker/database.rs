//! Converts a `[databases.NAME]` section to settings. Messages never include the URL, which may contain a password.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hookgate_config::problem::{KeyPath, Problem, nearest_of_few};
use hookgate_config::secret::{Environment, ProcessEnvironment, SecretRef};
use hookgate_history::Location;
use hookgate_interfaces::processed;
use hookgate_postgres_client::{DatabaseSettings, Purpose, schema_name};
use hookgate_worker::bounds;

use super::file::{Database, Horizon, ParsedSections};
use super::loader::{Loader, SecretSource};

/// A `[databases.NAME]` section that the gateway uses, before its secrets are read.
#[derive(Clone, Eq)]
pub struct NamedDatabase {
    name: String,
    section: Database,
    directory: PathBuf,
    references: Vec<SecretRef>,
}

/// Ignores the URL and the password, which a running store takes over.
impl PartialEq for NamedDatabase {
    fn eq(&self, other: &Self) -> bool {
        let [own, others] = [self, other].map(|database| {
            (
                &database.name,
                &database.section.schema,
                database.section.max_connections,
            )
        });
        own == others
    }
}

/// Omits the URL, which may contain a password.
impl fmt::Debug for NamedDatabase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NamedDatabase")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl NamedDatabase {
    pub(super) fn find(file: &ParsedSections, name: &str, directory: &Path) -> Option<Self> {
        let section = file.databases.get(name)?;
        let references = section.references().map(|secret| secret.below(directory));
        Some(Self {
            name: name.to_owned(),
            section: section.clone(),
            directory: directory.to_owned(),
            references: references.collect(),
        })
    }

    /// Returns the name of the section.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the references to the URL and the password.
    pub fn references(&self) -> &[SecretRef] {
        &self.references
    }

    /// Reads the secrets, and returns the settings or the first error.
    pub fn settings(&self, environment: &dyn Environment) -> Result<DatabaseSettings, String> {
        let mut loader = Loader::new(&self.directory, SecretSource::Given(environment));
        let settings = read_connection(&self.name, &self.section, &mut loader);
        let settings = settings.filter(|_| loader.first_error.is_none());
        settings.ok_or_else(|| loader.first_error.unwrap_or_default())
    }
}

/// Reads the database called `name`. `at` is the key that refers to it, for error messages.
pub(super) fn read_by_name(
    file: &ParsedSections,
    name: &str,
    at: KeyPath,
    loader: &mut Loader<'_>,
) -> Option<DatabaseSettings> {
    let Some(section) = file.databases.get(name) else {
        // Do not print the name, because the user may have written a URL with a password here.
        let hint = if file.databases.is_empty() || name.contains(':') {
            "set the URL as `url` in [databases.NAME], and write that NAME here".into()
        } else {
            nearest_of_few(name, "databases", file.databases.keys().map(String::as_str))
        };
        loader.error(at, format!("there is no such database\nhint: {hint}"));
        return None;
    };
    read(name, section, &file.horizon, loader)
}

/// Returns the location of a store that has a schema of its own in the database `name`. The schema's name ends with `suffix`.
pub(super) fn store_location(
    file: &ParsedSections,
    name: &str,
    (suffix, purpose): (&str, Purpose),
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Location> {
    /// The maximum length of a database's `schema` that leaves room for `_history` or `_control`.
    const MAX_SCHEMA_LENGTH: usize = 55;
    let settings = read_by_name(file, name, at.clone(), loader)?;
    let is_long = settings.schema.len() > MAX_SCHEMA_LENGTH;
    loader.reject(
        at.clone(),
        is_long.then_some("the database's `schema` must have at most 55 characters"),
    );
    Some(Location::Postgres {
        schema: format!("{}_{suffix}", settings.schema),
        connect: settings.for_store(purpose),
    })
}

/// Returns the location of a store whose database has unusable secrets. Connecting fails as it does during an outage.
pub(super) fn unavailable_store(schema: String) -> Location {
    let fail_to_connect =
        || Box::pin(async { Err("the secrets of its database cannot be used".to_owned()) }) as _;
    Location::Postgres {
        schema,
        connect: Arc::new(fail_to_connect),
    }
}

/// Reads `[databases.NAME]`.
pub(super) fn read(
    name: &str,
    section: &Database,
    horizon: &Horizon,
    loader: &mut Loader<'_>,
) -> Option<DatabaseSettings> {
    let key_path = |key| KeyPath::new(&["databases", name, key]);
    let horizon = processed::Horizon {
        queue_retention: horizon.queue_retention,
        dead_letter_retention: horizon.dead_letter_retention,
        parking_age: horizon.parking_age,
        retry_window: horizon.retry_window,
    };
    let too_short = horizon.ttl_error(section.processed_ttl);
    loader.reject(key_path("processed_ttl"), too_short.as_deref());
    let mut settings = read_connection(name, section, loader)?;
    (settings.processed_ttl, settings.horizon) = (section.processed_ttl, horizon);
    Some(settings)
}

/// Reads the keys of `[databases.NAME]` that are needed to connect.
fn read_connection(
    name: &str,
    section: &Database,
    loader: &mut Loader<'_>,
) -> Option<DatabaseSettings> {
    let key_path = |key| KeyPath::new(&["databases", name, key]);
    loader.reject(
        key_path("max_connections"),
        bounds::check_connections(section.max_connections),
    );
    let schema = loader.ok_or_report(&key_path("schema"), schema_name(&section.schema));
    let password = section.password.as_ref();
    let password =
        password.and_then(|secret_ref| loader.password(&key_path("password"), secret_ref));
    let mut settings = read_url(section, &key_path("url"), loader)?;
    if settings.is_unverified() {
        let message = "with this `sslmode`, the server's certificate is not verified, so anyone on the network path could \
            pose as the database\n\
            hint: use `sslmode=verify-full`, with `sslrootcert=FILE` for a private certificate authority";
        loader.add(Problem::warning(key_path("url"), message));
    }
    match password {
        Some(password) => settings.set_password(password.expose()),
        None => settings.read_password_variable(&ProcessEnvironment),
    }
    settings.schema = schema?;
    settings.name = Some(name.to_owned());
    settings.max_connections = section.max_connections.min(bounds::MAX_CONNECTIONS);
    Some(settings)
}

fn read_url(section: &Database, at: &KeyPath, loader: &mut Loader<'_>) -> Option<DatabaseSettings> {
    let missing_message = "this key is required\nhint: write \"postgres://USER@HOST/DATABASE\", or \"env:DATABASE_URL\"";
    let text = loader.ok_or_report(at, section.url.as_deref().ok_or(missing_message))?;
    if let Some(secret_ref) = SecretRef::parse(text.trim()) {
        let url = loader.read(at, &secret_ref)?;
        let settings = DatabaseSettings::from_url_relative_to(
            &String::from_utf8_lossy(url.expose()),
            loader.directory,
        );
        let lint_note = url
            .lint_warning()
            .map_or(String::new(), |oddity| format!(" looks wrong ({oddity})"));
        return loader.ok_or_report(
            at,
            settings.map_err(|error| format!("{secret_ref}{lint_note}: {error}")),
        );
    }
    let settings = loader.ok_or_report(
        at,
        DatabaseSettings::from_url_relative_to(text, loader.directory),
    )?;
    if settings.has_password() {
        let message = "the URL contains a password, which must not be stored in this file\n\
            hint: set `password = \"env:NAME\"`, or give the whole URL as \"env:NAME\"";
        loader.error(at.clone(), message);
    }
    Some(settings)
}

/// Parses a database URL from the command line. If the URL has no password, `PGPASSWORD` is used.
pub fn parse_url_flag(url: &str) -> Result<DatabaseSettings, hookgate_postgres_client::UrlError> {
    let mut settings = DatabaseSettings::from_url(url)?;
    settings.read_password_variable(&ProcessEnvironment);
    Ok(settings)
}
