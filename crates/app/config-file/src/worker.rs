//! Validates the worker's sections of `hookgate.toml` and a relay's file, and reports all problems together.
//!
//! Unknown keys are errors, and durations and sizes include a unit. Secrets are given as references (`env:`, `file:`,
//! `secretsmanager:` or `ssm:`), never inline. Relative paths are resolved against the file's directory.

pub(crate) mod coverage;
pub mod database;
mod destination;
mod destinations;
pub(crate) mod file;
pub mod history;
mod http;
mod kafka;
pub(crate) mod loader;
mod merge;
mod pattern_lint;
pub(crate) mod preview;
#[cfg(test)]
mod reference;
pub mod relay;
mod reshape;
mod route_change;
mod routes;
pub mod sections;
pub(crate) mod tenant;
#[cfg(test)]
mod tests;

use std::collections::HashSet;

use file::{ParsedSections, Retry, WorkerTable};
use hookgate_aws_client::client::AccessKey;
use hookgate_config::problem::{KeyPath, Problem};
use hookgate_config::secret::{ProcessEnvironment, SecretRef};
use hookgate_engine::limits::Limits;
use hookgate_history::Location;
use hookgate_net::proxy;
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::ParkingSettings;
use hookgate_parking::dynamodb::TableSettings;
use hookgate_policy::backoff::Backoff;
use hookgate_postgres_client::{DatabaseSettings, Purpose};
use hookgate_worker::bounds;
use loader::Loader;

const NO_DATABASES: &str = "no databases are configured\n\
    hint: add [databases.NAME] with a `url`, or specify a database with `--to URL`";

/// Returns a note if an HTTP destination ignores a proxy in the environment.
fn ignored_proxy_note(file: &ParsedSections) -> Option<Problem> {
    let direct_destination = file
        .all_destinations()
        .find(|to| to.section.url.is_some() && to.section.proxy.is_none())?;
    proxy::ignored_variables(direct_destination.at.then("proxy"), &ProcessEnvironment)
}

fn read_limits(worker: &WorkerTable, loader: &mut Loader<'_>) -> Limits {
    let limits = Limits {
        max_in_flight: worker.max_in_flight,
        max_bytes: worker.max_bytes.0,
        visibility: worker.visibility,
        drain: worker.drain,
    };
    for (key, message) in bounds::limits(&limits) {
        loader.reject(KeyPath::new(&["worker", key]), message);
    }
    limits
}

fn read_backoff(retry: &Retry, loader: &mut Loader<'_>) -> Backoff {
    loader.reject(
        KeyPath::new(&["retry", "attempts"]),
        bounds::check_not_zero(&retry.attempts()),
    );
    loader.reject(
        KeyPath::new(&["retry", "max_age"]),
        retry.max_age.as_ref().and_then(bounds::check_not_zero),
    );
    Backoff {
        attempts: retry.attempts(),
        first: retry.first,
        most: retry.most,
    }
}

/// What a configuration gives `migrate` to work on.
#[derive(Default)]
pub struct MigrationTargets {
    /// The databases with their names.
    pub databases: Vec<(String, DatabaseSettings)>,
    /// The parking store. A relay has none.
    pub parking: Option<ParkingSettings>,
    /// The control store, if it is in a database.
    pub control: Option<Location>,
    /// The history, if it is in a database.
    pub history: Option<Location>,
    /// The value of `aws.proxy`.
    pub proxy: Option<Proxy>,
}

fn migration_targets(file: &ParsedSections, loader: &mut Loader<'_>) -> Option<MigrationTargets> {
    if file.databases.is_empty() && file.parking.table.is_none() {
        loader.error(KeyPath::new(&["databases"]), NO_DATABASES);
    }
    let mut databases = read_databases(file, loader);
    let parking = if databases.len() == file.databases.len() {
        Some(read_parking(file, loader)?)
    } else {
        None
    };
    // The history and the control store create their own schemas, and their roles may not be allowed to create another.
    let history_database = file
        .history
        .as_ref()
        .and_then(|history| history.database.as_ref());
    let api_database = file.api.as_ref().and_then(|api| api.database.as_ref());
    databases.retain(|(name, _)| {
        ![history_database, api_database].contains(&Some(name))
            || databases_with_schema(file).any(|used| used == name)
    });
    // An unusable database has been reported.
    let mut location = |name: Option<&String>, suffix, section| {
        let name = name.filter(|_| parking.is_some())?;
        let at = KeyPath::new(&[section, "database"]);
        database::store_location(file, name, (suffix, Purpose::Other), &at, loader)
    };
    Some(MigrationTargets {
        control: location(api_database, "control", "api"),
        history: location(history_database, "history", "history"),
        databases,
        parking,
        proxy: loader.aws.proxy.clone(),
    })
}

fn read_databases(
    file: &ParsedSections,
    loader: &mut Loader<'_>,
) -> Vec<(String, DatabaseSettings)> {
    let databases = file.databases.iter().filter_map(|(name, section)| {
        Some((
            name.clone(),
            database::read(name, section, &file.horizon, loader)?,
        ))
    });
    databases.collect()
}

/// Returns the names of the databases in which the schema of `migrate` is used.
fn databases_with_schema(file: &ParsedSections) -> impl Iterator<Item = &String> {
    let destination_databases = file.all_destinations().map(|to| &to.section.database);
    destination_databases
        .chain([
            &file.parking.database,
            &file.claims_database,
            &file.queue_database,
        ])
        .flatten()
}

fn reject_unused(file: &ParsedSections, loader: &mut Loader<'_>) {
    let history_database = file
        .history
        .as_ref()
        .and_then(|history| history.database.as_ref());
    let api_database = file.api.as_ref().and_then(|api| api.database.as_ref());
    let used_databases: HashSet<_> = databases_with_schema(file)
        .chain(history_database)
        .chain(api_database)
        .collect();
    // If a database name is misspelled, do not also report the intended database as unused.
    if used_databases
        .iter()
        .all(|name| file.databases.contains_key(*name))
    {
        for name in file
            .databases
            .keys()
            .filter(|name| !used_databases.contains(name))
        {
            let message = "this database is not used\n\
                hint: refer to it with `database` in another section, or remove it";
            loader.error(KeyPath::new(&["databases", name]), message);
        }
    }
}

fn read_parking(file: &ParsedSections, loader: &mut Loader<'_>) -> Option<ParkingSettings> {
    let section = &file.parking;
    let key_path = |key| KeyPath::new(&["parking", key]);
    if section.database.is_some() && (section.path.is_some() || section.table.is_some()) {
        let message = "this key cannot be combined with `parking.path` or `parking.table`\n\
            hint: set only one of the three keys";
        loader.error(key_path("database"), message);
    }
    let Some(table) = &section.table else {
        for (key, value) in [("region", &section.region), ("endpoint", &section.endpoint)] {
            if value.is_some() {
                loader.error(key_path(key), "this key requires `parking.table`");
            }
        }
        if let Some(name) = &section.database {
            return database::read_by_name(file, name, key_path("database"), loader)
                .map(ParkingSettings::Database);
        }
        return section
            .directory(loader.directory)
            .map(ParkingSettings::File);
    };
    if section.path.is_some() {
        let message = "this key cannot be combined with `parking.path`\n\
            hint: keep `path` for a single worker, or `table` for a store that several workers share";
        loader.error(key_path("table"), message);
    }
    if table.is_empty() {
        loader.error(key_path("table"), "the table name must not be empty");
    }
    Some(ParkingSettings::Table(TableSettings {
        table: table.clone(),
        region: section.region.clone(),
        endpoint: section.endpoint.clone(),
    }))
}

/// Reads the `access_key` and `secret` keys of a TOML table.
fn read_access_key(
    table: &KeyPath,
    id: Option<&str>,
    secret: Option<&SecretRef>,
    loader: &mut Loader<'_>,
) -> Option<AccessKey> {
    let key_path = |key| table.then(key);
    let (missing, provided) = match (id, secret) {
        (None, None) => return None,
        (Some(id), Some(secret)) => return loader.access_key(&key_path("secret"), id, secret),
        (Some(_), None) => ("secret", "access_key"),
        (None, Some(_)) => ("access_key", "secret"),
    };
    loader.error(
        key_path(missing),
        format!("this key is required when `{provided}` is set"),
    );
    None
}
