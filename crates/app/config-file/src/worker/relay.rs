//! Reads `relay.toml`, and builds a relay from it.

pub(super) mod file;
pub mod reloadable;

use std::mem::take;
use std::path::Path;
use std::sync::Arc;

use file::RelayFile;
use hookgate_config::document::{Document, Shape};
use hookgate_config::problem::{KeyPath, Problems};
use hookgate_config::secret::ProcessEnvironment;
use hookgate_config::watch::config_path;
use hookgate_destinations::ConfiguredDestination;
use hookgate_net::proxy;
use hookgate_outbox_relay::{DestinationLimits, FailingRows, Outbox, Relay};
use hookgate_policy::destination::Destinations;
use hookgate_process::admin::{AdminAccess, AdminToken, TokenDirectories};
use hookgate_worker::admin::AdminEndpoint;
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio_util::sync::CancellationToken;

use super::file::ParsedSections;
use super::loader::{Loaded, Loader, SecretSource};
use super::{
    MigrationTargets, NO_DATABASES, database, destination, ignored_proxy_note, read_backoff,
    read_databases, reject_unused,
};

/// The maximum number of outbox rows held in memory per destination. Each row can be up to 1 MiB.
const MAX_CONCURRENCY: usize = 1_000;

/// The section that distinguishes a relay's file from `hookgate.toml`.
#[derive(Default, Deserialize)]
struct OutboxSection {
    outbox: Option<IgnoredAny>,
}

impl Shape for OutboxSection {
    fn is_table(_: &[&str]) -> bool {
        false
    }
}

/// Returns whether the configuration has `[outbox]`. A pipe is not inspected, because it can be read only once.
pub fn is_relay(path: &Path) -> bool {
    config_path(path).is_none_or(|file| file.is_file())
        && Document::read::<OutboxSection>(path, &ProcessEnvironment, &mut Problems::of(path))
            .is_some_and(|(_, file)| file.outbox.is_some())
}

/// Parses a relay's file, and passes it to `make` together with the sections that a worker has too.
fn load_file<T>(
    path: &Path,
    make: impl FnOnce(RelayFile, ParsedSections, &mut Loader<'_>) -> Option<T>,
) -> Result<Loaded<T>, Problems> {
    Loader::load(path, |mut relay: RelayFile, loader| {
        loader.read_aws_proxy(relay.aws.proxy.as_deref());
        let sections = ParsedSections {
            databases: take(&mut relay.databases),
            destinations: take(&mut relay.destinations),
            retry: take(&mut relay.retry),
            horizon: take(&mut relay.horizon),
            queue_database: relay.outbox.database.clone(),
            ..ParsedSections::default()
        };
        make(relay, sections, loader)
    })
}

/// Reads a relay for a command that does not run it. With `offline`, secrets in AWS are skipped.
pub fn load(path: &Path, offline: bool) -> Result<Loaded<Relay>, Problems> {
    load_file(path, |relay, file, loader| {
        if offline {
            loader.secrets = SecretSource::Offline;
        }
        let uses_aws = file.destinations.values().any(|to| to.queue.is_some());
        let aws_note = (uses_aws && relay.aws.proxy.is_none()).then(|| {
            proxy::ignored_variables(KeyPath::new(&["aws", "proxy"]), &ProcessEnvironment)
        });
        for note in ignored_proxy_note(&file)
            .into_iter()
            .chain(aws_note.flatten())
        {
            loader.add(note);
        }
        read(&relay, &file, loader)
    })
}

/// Reads only `[databases]`.
pub fn load_migration_targets(path: &Path) -> Result<MigrationTargets, Problems> {
    let loaded = load_file(path, |_, file, loader| {
        loader.reject(
            KeyPath::new(&["databases"]),
            file.databases.is_empty().then_some(NO_DATABASES),
        );
        Some(MigrationTargets {
            databases: read_databases(&file, loader),
            ..MigrationTargets::default()
        })
    });
    Ok(loaded?.settings)
}

/// Reads how to reach the running relay. The only secret that is read is the token, and only if `with_token` is set.
pub fn load_endpoint(path: &Path, with_token: bool) -> Result<AdminEndpoint, Problems> {
    let loaded = Loader::load(path, |relay: RelayFile, loader| {
        let token = with_token.then(|| {
            loader.read_aws_proxy(relay.aws.proxy.as_deref());
            read_token(&relay, loader).or_else(|| token_directories(loader).worker_token())
        });
        Some(AdminEndpoint {
            admin: relay.admin.listen,
            directory: None,
            token: token.flatten(),
        })
    });
    Ok(loaded?.settings)
}

fn token_directories(loader: &Loader<'_>) -> TokenDirectories {
    TokenDirectories {
        configuration: Some(loader.directory.to_owned()),
        ..TokenDirectories::default()
    }
}

fn read_token(relay: &RelayFile, loader: &mut Loader<'_>) -> Option<AdminToken> {
    let key_path = KeyPath::new(&["admin", "token"]);
    let value = loader.secret(&key_path, relay.admin.token.as_ref()?)?;
    loader.ok_or_report(&key_path, AdminToken::new(value.expose()))
}

fn read(relay: &RelayFile, file: &ParsedSections, loader: &mut Loader<'_>) -> Option<Relay> {
    let outbox = &relay.outbox;
    let key_path = |key| KeyPath::new(&["outbox", key]);
    let no_destinations_message = "no destinations are configured\n\
        hint: add [destinations.NAME] for each value in the outbox's `destination` column";
    loader.reject(
        KeyPath::new(&["destinations"]),
        file.destinations
            .is_empty()
            .then_some(no_destinations_message),
    );
    let is_in_range = (1..=60_000).contains(&outbox.poll.as_millis());
    loader.reject(
        key_path("poll"),
        (!is_in_range).then_some("the value must be between 1 ms and 1 minute"),
    );

    let (destinations, destination_limits) = read_destinations(file, loader);
    let access = AdminAccess::new(relay.admin.hosts.clone(), read_token(relay, loader));
    let backoff = read_backoff(&file.retry, loader);
    let missing_message = "this key is required\n\
        hint: set it to the name of the database in [databases] that contains the outbox";
    let database_name = loader.ok_or_report(
        &key_path("database"),
        outbox.database.as_ref().ok_or(missing_message),
    )?;
    reject_unused(file, loader);
    Some(Relay {
        outbox: Outbox::new(database::read_by_name(
            file,
            database_name,
            key_path("database"),
            loader,
        )?),
        poll: outbox.poll,
        backoff,
        admin: relay.admin.listen,
        access,
        token_directories: token_directories(loader),
        destinations,
        lanes: destination_limits,
        failing: FailingRows::default(),
        telemetry: Arc::default(),
        stop: CancellationToken::new(),
    })
}

fn read_destinations(
    file: &ParsedSections,
    loader: &mut Loader<'_>,
) -> (Destinations<ConfiguredDestination>, Vec<DestinationLimits>) {
    let mut destinations = Destinations::new();
    let mut destination_limits = Vec::new();
    for (name, section) in &file.destinations {
        let key_path = |key: &str| KeyPath::new(&["destinations", name, key]);
        for key in section.engine_keys() {
            loader.error(
                key_path(key),
                "this key applies only to a worker's destinations, not to a relay's",
            );
        }
        let too_many_message =
            "the value must not exceed 1000\nhint: lower the value and run more relays";
        loader.reject(
            key_path("max_concurrent"),
            (section.max_concurrent > MAX_CONCURRENCY).then_some(too_many_message),
        );
        let destination = match (&section.database, &section.queue) {
            (Some(_), _) => {
                let message =
                    "a relay sends only to HTTP and SQS\nhint: set `url` or `queue` instead";
                loader.error(key_path("database"), message);
                None
            }
            (None, Some(url)) => Some(destination::sqs_destination(
                (url, None),
                section,
                file.retry.attempts(),
                key_path,
                loader,
            )),
            (None, None) => super::http::read(section, &file.retry, key_path, loader),
        };
        destinations.extend(destination.map(|destination| (name.clone(), destination)));
        destination_limits.push(DestinationLimits {
            name: name.as_str().into(),
            max_concurrent: section.max_concurrent,
            timeout: section.timeout,
        });
    }
    (destinations, destination_limits)
}
