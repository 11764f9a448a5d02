//! Parses and validates `worker.toml`, and reports all problems together.
//!
//! Unknown keys are errors, and durations and sizes include a unit. Secrets are given as references (`env:`, `file:`,
//! `secretsmanager:` or `ssm:`), never inline. Relative paths are resolved against the file's directory.

pub(crate) mod admin;
pub mod bounds;
pub(crate) mod coverage;
pub(crate) mod database;
mod destination;
mod destinations;
pub(crate) mod file;
pub mod gateway;
pub(crate) mod history;
mod http;
mod kafka;
mod loader;
mod merge;
mod pattern_lint;
pub(crate) mod preview;
#[cfg(test)]
mod reference;
mod relay;
pub(crate) mod reloadable;
mod reshape;
mod route_change;
mod routes;
pub(crate) mod sections;
pub(crate) mod tenant;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashSet};
use std::path::Path;

use file::{File, Queue, Retry};
use hookgate_aws::{AwsSettings, queue_region};
use hookgate_config::document::Document;
use hookgate_config::problem::{KeyPath, Problem, Problems};
use hookgate_config::secret::{ProcessEnvironment, SecretRef};
use hookgate_delivery::backoff::Backoff;
use hookgate_destinations::ConfiguredDestination;
use hookgate_engine::limits::Limits;
use hookgate_engine::routing::Declaration;
use hookgate_engine::routing::route::RouteIndex;
use hookgate_net::proxy;
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::ParkingSettings;
use hookgate_parking::dynamodb::TableSettings;
use hookgate_payloads::PayloadLocation;
use hookgate_postgres::DatabaseSettings;
use hookgate_worker_aws::client::AccessKey;
use hookgate_worker_aws::sqs::QueueSettings;
use loader::{Loader, SecretSource};

use crate::assembly::{StandaloneWorker, Worker, WorkerOptions};
use crate::relay::Relay;

/// A configuration that was loaded without errors.
pub struct Loaded<T = Worker<ConfiguredDestination>> {
    /// The validated settings.
    pub settings: T,
    /// The warnings found while loading.
    pub problems: Problems,
    /// The parsed document, which maps keys to line numbers.
    pub document: Document,
}

impl<T> Loaded<T> {
    pub(crate) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Loaded<U> {
        Loaded {
            settings: convert(self.settings),
            problems: self.problems,
            document: self.document,
        }
    }
}

/// The program that a configuration file describes: a worker or an outbox relay.
pub(crate) enum Program {
    Worker(Box<StandaloneWorker<ConfiguredDestination>>),
    Relay(Box<Relay>),
}

/// Reads a worker's configuration file, or the environment variable that `env:NAME` names. Blocks while secrets are
/// fetched from AWS.
pub(crate) fn load_worker(
    path: &Path,
) -> Result<Loaded<StandaloneWorker<ConfiguredDestination>>, Problems> {
    load_file(path, |file, loader| read_standalone_worker(&file, loader))
}

/// Loads a file, and applies `aws.proxy` before `make` reads any secret.
fn load_file<T>(
    path: &Path,
    make: impl FnOnce(File, &mut Loader<'_>) -> Option<T>,
) -> Result<Loaded<T>, Problems> {
    Loader::load(path, |file: File, loader| {
        loader.read_aws_proxy(file.aws.proxy.as_deref());
        make(file, loader)
    })
}

fn read_standalone_worker(
    file: &File,
    loader: &mut Loader<'_>,
) -> Option<StandaloneWorker<ConfiguredDestination>> {
    let access = admin::read_access(&file.admin, loader);
    let (worker, declarations, routes) = read_worker_only(file, loader)?;
    // Only the embedded queue takes an access key instead of the credentials of AWS.
    if file.queue.access_key.is_none() && !file.parking.is_chosen() {
        loader.add(file::Parking::missing_choice());
    }
    Some(worker.with_options(WorkerOptions {
        access,
        directory: Some(loader.directory.to_owned()),
        aws_proxy: loader.aws.proxy.clone(),
        declarations,
        routes: Some(routes),
        separate_queues: read_separate_queues(&file.queue, loader),
        limit_scope: file.limits.scope,
        payloads: read_payloads(file, loader),
        history: history::read_or_unavailable(file, loader),
    }))
}

fn read_payloads(file: &File, loader: &mut Loader<'_>) -> Option<PayloadLocation> {
    let region = file
        .queue
        .region
        .as_deref()
        .or(file.queue.url.as_deref().and_then(queue_region));
    let aws = AwsSettings {
        region: region.map(str::to_owned).or(loader.aws.region.clone()),
        ..loader.aws.clone()
    };
    let location = file.payloads.as_ref()?.location(loader.directory, aws);
    location.map_err(|problem| loader.add(problem)).ok()
}

/// Reads the keys `url` and `dead_letters` of the table `at`.
fn read_queue_pair(
    queue: &Queue,
    at: &KeyPath,
    [url, dead_letters]: [&Option<String>; 2],
    loader: &mut Loader<'_>,
) -> [Option<QueueSettings>; 2] {
    [("url", url), ("dead_letters", dead_letters)].map(|(key, url)| {
        let url = url.as_deref()?;
        loader.reject(at.then(key), bounds::check_queue_url(url));
        Some(
            QueueSettings::at(url, queue.visibility)
                .with(queue.region.clone(), queue.endpoint.clone()),
        )
    })
}

fn read_separate_queues(
    queue: &Queue,
    loader: &mut Loader<'_>,
) -> BTreeMap<String, (QueueSettings, Option<QueueSettings>)> {
    let mut urls = HashSet::from([&queue.url]);
    let separate_queues = queue.separate.iter().filter_map(|(name, section)| {
        let key_path = KeyPath::new(&["queue", "separate", name]);
        let message = match section.url {
            Some(_) => (!urls.insert(&section.url)).then_some("this queue is already configured"),
            None => Some("this key is required"),
        };
        loader.reject(key_path.then("url"), message);
        let [events, dead_letters] = read_queue_pair(
            queue,
            &key_path,
            [&section.url, &section.dead_letters],
            loader,
        );
        Some((name.clone(), (events?, dead_letters)))
    });
    separate_queues.collect()
}

/// Adds a note for each kind of request that ignores a proxy in the environment.
fn note_ignored_proxies(file: &File, loader: &mut Loader<'_>) {
    let uses_aws = file.parking.table.is_some()
        || file.queue.url.as_deref().and_then(queue_region).is_some()
        || file
            .destinations
            .values()
            .any(|section| section.queue.is_some());
    let aws = (uses_aws && file.aws.proxy.is_none()).then(|| KeyPath::new(&["aws", "proxy"]));
    let aws = aws.and_then(|at| proxy::ignored_variables(at, &ProcessEnvironment));
    for note in ignored_proxy_note(file).into_iter().chain(aws) {
        loader.add(note);
    }
}

/// Returns a note if an HTTP destination ignores a proxy in the environment.
fn ignored_proxy_note(file: &File) -> Option<Problem> {
    let direct_destination = file
        .all_destinations()
        .find(|to| to.section.url.is_some() && to.section.proxy.is_none())?;
    proxy::ignored_variables(direct_destination.at.then("proxy"), &ProcessEnvironment)
}

/// A worker, the declarations of its destinations, and its routes with their filters.
type DeclaredWorker = (
    Worker<ConfiguredDestination>,
    BTreeMap<String, Declaration>,
    RouteIndex,
);

fn read_worker_only(file: &File, loader: &mut Loader<'_>) -> Option<DeclaredWorker> {
    if file.outbox.is_some() {
        let message = "a file with this section configures a relay, not a worker\n\
            hint: run `hookgate-worker relay` with this file, and use a separate file for the worker";
        loader.error(KeyPath::new(&["outbox"]), message);
        return None;
    }
    read_worker(file, loader)
}

fn read_relay(file: &File, loader: &mut Loader<'_>) -> Option<Relay> {
    let missing_message = "this section is required for a relay\n\
        hint: give the relay a separate file that has an [outbox] section with `database`";
    let outbox = loader.ok_or_report(
        &KeyPath::new(&["outbox"]),
        file.outbox.as_ref().ok_or(missing_message),
    )?;
    relay::read(file, outbox, loader)
}

/// Reads a configuration file that may describe either a worker or a relay.
pub(crate) fn load_either(path: &Path, offline: bool) -> Result<Loaded<Program>, Problems> {
    load_file(path, |file, loader| {
        if offline {
            loader.secrets = SecretSource::Offline;
        }
        note_ignored_proxies(&file, loader);
        if let Some(outbox) = &file.outbox {
            return Some(Program::Relay(relay::read(&file, outbox, loader)?.into()));
        }
        Some(Program::Worker(
            read_standalone_worker(&file, loader)?.into(),
        ))
    })
}

fn read_worker(file: &File, loader: &mut Loader<'_>) -> Option<DeclaredWorker> {
    let (queue, at) = (&file.queue, KeyPath::new(&["queue"]));
    let limits = read_limits(queue, &at, loader);
    if queue.url.is_none() {
        loader.error(
            at.then("url"),
            "this key is required\nhint: `hookgate queue keys new` prints the URL as QUEUE_URL",
        );
    }
    let [events, dead_letters] =
        read_queue_pair(queue, &at, [&queue.url, &queue.dead_letters], loader);
    let (destinations, declarations) = destinations::read(file, loader);
    let routes = if file.routes.is_empty()
        && file
            .tenants
            .values()
            .all(|tenant_section| tenant_section.routes.is_empty())
    {
        let message = "no routes are configured, so every event would be parked\n\
                hint: add [[routes]] with to = [\"NAME\"]";
        loader.error(KeyPath::new(&["routes"]), message);
        Vec::new()
    } else {
        routes::read(file, loader)
    };
    let index = routes::build_index(file, &routes);
    let worker = Worker {
        destinations,
        routes: routes.iter().map(|(_, (route, _))| route.clone()).collect(),
        key: read_access_key(
            &at,
            queue.access_key.as_deref(),
            queue.secret.as_ref(),
            loader,
        ),
        backoff: read_backoff(&file.retry, loader),
        admin: Some(file.admin.listen),
        limits,
        dead_letters,
        parking: read_parking(file, loader)?,
        queue: events?,
    };
    Some((worker, declarations, index))
}

/// Reads the limits from the table `at`.
fn read_limits(queue: &Queue, at: &KeyPath, loader: &mut Loader<'_>) -> Limits {
    let limits = Limits {
        max_in_flight: queue.max_in_flight,
        max_bytes: queue.max_bytes.0,
        visibility: queue.visibility,
        drain: queue.drain,
    };
    for (key, message) in bounds::limits(&limits) {
        loader.reject(at.then(key), message);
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

/// Reads only the parking settings and `aws.proxy`. No secrets are resolved except those of the parking database.
pub(crate) fn load_parking(path: &Path) -> Result<(ParkingSettings, Option<Proxy>), Problems> {
    let load_result = load_file(path, |file, loader| {
        let message = "a relay has no parking store\nhint: query the table `outbox` for rows whose `due_at` is null";
        loader.reject(
            KeyPath::new(&["outbox"]),
            file.outbox.as_ref().map(|_| message),
        );
        Some((read_parking(&file, loader)?, loader.aws.proxy.clone()))
    });
    Ok(load_result?.settings)
}

/// Reads only the names of the destinations.
pub(crate) fn load_destination_names(path: &Path) -> Result<Vec<String>, Problems> {
    Ok(load_file(path, |file, _| Some(file.destination_names()))?.settings)
}

/// What a configuration gives `migrate` to work on.
pub struct MigrationTargets {
    /// The databases with their names.
    pub databases: Vec<(String, DatabaseSettings)>,
    /// The parking store. A relay has none.
    pub parking: Option<ParkingSettings>,
    /// The value of `aws.proxy`.
    pub proxy: Option<Proxy>,
}

/// Reads only the `[databases]` and `[parking]` sections.
pub(crate) fn load_migration_targets(
    path: &Path,
    is_revert: bool,
) -> Result<MigrationTargets, Problems> {
    Ok(load_file(path, |file, loader| {
        migration_targets(&file, is_revert, loader)
    })?
    .settings)
}

fn migration_targets(
    file: &File,
    is_revert: bool,
    loader: &mut Loader<'_>,
) -> Option<MigrationTargets> {
    if file.databases.is_empty() && file.parking.table.is_none() && !is_revert {
        let message = "no databases are configured\n\
                hint: add [databases.NAME] with a `url`, or specify a database with `--to URL`";
        loader.error(KeyPath::new(&["databases"]), message);
    }
    let mut databases = read_databases(file, loader);
    let parking = if file.outbox.is_none() && databases.len() == file.databases.len() {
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
    Some(MigrationTargets {
        databases,
        parking,
        proxy: loader.aws.proxy.clone(),
    })
}

fn read_databases(file: &File, loader: &mut Loader<'_>) -> Vec<(String, DatabaseSettings)> {
    let databases = file.databases.iter().filter_map(|(name, section)| {
        Some((
            name.clone(),
            database::read(name, section, &file.horizon, loader)?,
        ))
    });
    databases.collect()
}

/// Returns the names of the databases in which the schema of `migrate` is used.
fn databases_with_schema(file: &File) -> impl Iterator<Item = &String> {
    let destination_databases = file.all_destinations().map(|to| &to.section.database);
    destination_databases
        .chain([
            &file.parking.database,
            &file.claims_database,
            &file.queue_database,
        ])
        .chain(file.outbox.iter().map(|outbox| &outbox.database))
        .flatten()
}

fn reject_unused(file: &File, loader: &mut Loader<'_>) {
    let is_unused = file.outbox.is_some() && file.payloads.is_some();
    loader.reject(
        KeyPath::new(&["payloads"]),
        is_unused.then_some("a relay has no payload store\nhint: remove this section"),
    );
    if file.outbox.is_some() && file.history.is_some() {
        loader.error(
            KeyPath::new(&["history"]),
            "a relay records no history\nhint: remove this section",
        );
    }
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
                hint: refer to it with `database` in a destination, [parking] or [history], or remove it";
            loader.error(KeyPath::new(&["databases", name]), message);
        }
    }
}

fn read_parking(file: &File, loader: &mut Loader<'_>) -> Option<ParkingSettings> {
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
