//! Finds events that wait in a store which the configuration no longer names.
//!
//! A previous store is looked for at its default location, beside the other stores, and in the databases that are still in
//! use. One that is unreachable, or that another process has open, does not prevent a start.

use std::fmt;
use std::path::{Path, PathBuf};

use hookgate_backlog::ParkingError;
use hookgate_config_file::secret::Environment;
use hookgate_config_file::settings::{StoreSettings, WorkerQueue};
use hookgate_config_file::{Role, Settings};
use hookgate_embedded::identity::QueueIdentity;
use hookgate_embedded::loss;
use hookgate_parking::any::ParkingSettings;
use hookgate_parking::file::layout as parking_file;
use hookgate_payloads::PayloadLocation;
use hookgate_postgres::PostgresQueue;
use hookgate_postgres_client::DatabaseSettings;
use hookgate_repair::store::LocalStore;
use hookgate_worker::hosted::ParkingHandle;

use super::pair::{IdentityError, StorePair, TIMEOUT};

/// A store that is no longer configured, and has waiting events or may have some.
pub(super) enum PreviousStore {
    EmbeddedQueue(PathBuf),
    PostgresQueue(String),
    ParkingFile(PathBuf),
    PostgresParking(String),
    /// The embedded queue records this parking store, which cannot be read.
    RecordedParking(String),
    Payloads(PathBuf),
    PostgresPayloads(String),
}

impl fmt::Display for PreviousStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const DRAIN: &str =
            "configure it again until `hookgate status` shows no queued, waiting or parked event";
        match self {
            Self::EmbeddedQueue(directory) => write!(
                f,
                "the queue has changed, but events wait in the embedded queue in {}\n\
                 hint: {DRAIN}, or give them up with `hookgate stores accept-loss queue`",
                directory.display()
            ),
            Self::PostgresQueue(location) => write!(
                f,
                "the queue has changed, but events wait in the one in {location}\n\
                 hint: {DRAIN}; a route with `to = []` drops them"
            ),
            Self::ParkingFile(directory) => write!(
                f,
                "the parking store has changed, but events wait in the parking file in {0}\n\
                 hint: set `parking.path = \"{0}\"` until `hookgate status` shows no waiting or parked event, or give them \
                 up with `hookgate stores accept-loss parking`",
                directory.display()
            ),
            Self::PostgresParking(location) => write!(
                f,
                "the parking store has changed, but events wait in the one in {location}\n\
                 hint: {DRAIN}; `hookgate parked drop` gives them up"
            ),
            Self::RecordedParking(location) => write!(
                f,
                "the parking store has changed from {location}, in which events may still wait\n\
                 hint: {DRAIN}; then, or to give them up, run `hookgate stores accept-loss parking`"
            ),
            Self::Payloads(directory) => write!(
                f,
                "the payload store has changed, but {0} has large or spilled events\n\
                 hint: move its contents to the new store, or set `payloads.directory = \"{0}\"`",
                directory.display()
            ),
            Self::PostgresPayloads(location) => write!(
                f,
                "the payload store has changed, but {location} has large or spilled events\n\
                 hint: configure that queue without [payloads] until `hookgate status` shows no queued, spilled, waiting or parked event, or give \
                 them up by deleting the rows of the table `payload_objects`"
            ),
        }
    }
}

/// Returns the existing directories in which a store may have been, other than its `current` one.
fn candidates(settings: &Settings, names: &[&str], current: Option<&Path>) -> Vec<PathBuf> {
    let other_stores = LocalStore::ALL
        .into_iter()
        .filter_map(|store| store.directory(settings));
    let other_directories =
        other_stores.chain(settings.api.as_ref().map(|api| api.directory.clone()));
    let parents = other_directories.flat_map(|directory| [directory.join(".."), directory]);
    let roots = parents.chain([settings.directory.join(".")]);
    let paths = roots.flat_map(|root| names.iter().map(move |name| root.join(name)));
    let current = current.and_then(|path| path.canonicalize().ok());
    let mut directories: Vec<_> = paths.flat_map(|path| path.canonicalize()).collect();
    directories.retain(|directory| Some(directory) != current.as_ref());
    directories.sort();
    directories.dedup();
    directories
}

/// Returns the database of the parking store or else of the claims, in which the queue may have been.
fn other_stores_database(
    settings: &Settings,
    pair: &StorePair,
    environment: &impl Environment,
) -> Option<DatabaseSettings> {
    match (&pair.parking, &settings.backend.store) {
        (ParkingSettings::Database(database), _) => Some(database.clone()),
        (_, StoreSettings::Postgres(database)) => database.settings(environment).ok(),
        _ => None,
    }
}

/// Returns the previous queues. They are the concern of the process that sends to the queue.
pub(super) async fn queues(
    settings: &Settings,
    pair: &StorePair,
    environment: &impl Environment,
) -> Vec<PreviousStore> {
    let mut found = Vec::new();
    if settings.role == Role::Worker {
        return found;
    }
    if settings.worker_queue.is_remote() {
        let mut directories = candidates(settings, &["", "data"], None);
        directories.retain(|directory| loss::has_messages(directory));
        found.extend(directories.into_iter().map(PreviousStore::EmbeddedQueue));
    }
    if matches!(settings.worker_queue, WorkerQueue::Postgres(_)) {
        return found;
    }
    if let Some(database) = other_stores_database(settings, pair, environment) {
        let location = database.location();
        let queue = PostgresQueue::new(
            database,
            settings.backend.policy.clone(),
            settings.timing.window,
            None,
        );
        if let Ok(Ok(state)) = tokio::time::timeout(TIMEOUT, queue.state()).await
            && state.depth.total() + state.dead_letters > 0
        {
            found.push(PreviousStore::PostgresQueue(location));
        }
    }
    found
}

/// Returns the previous parking stores.
pub(super) async fn parking_stores(
    settings: &Settings,
    pair: &StorePair,
    environment: &impl Environment,
) -> Vec<PreviousStore> {
    let mut found = Vec::new();
    if !settings.worker.sections.delivers() {
        return found;
    }
    let queue = pair.queue.as_deref().and_then(QueueIdentity::read);
    let mut unread = queue.as_ref().and_then(|queue| queue.parking.clone());
    unread.take_if(|recorded| recorded.location == pair.location());

    // The embedded queue already notices a parking file at another path.
    let is_compared = pair.queue.is_some() && pair.parking_directory().is_some();
    let mut stores = Vec::new();
    if pair.has_worker() && !is_compared || unread.is_some() {
        let mut directories = candidates(settings, &["parking"], pair.parking_directory());
        directories.retain(|directory| !parking_file::is_absent(directory));
        stores.extend(directories.into_iter().map(|directory| {
            (
                ParkingSettings::File(directory.clone()),
                PreviousStore::ParkingFile(directory),
            )
        }));
    }
    let database = match (
        &pair.parking,
        &settings.worker_queue,
        &settings.backend.store,
    ) {
        (ParkingSettings::Database(_), ..) => None,
        (_, WorkerQueue::Postgres(queue), _) => Some(&queue.database),
        (.., StoreSettings::Postgres(database)) => Some(database),
        _ => None,
    };
    if let Some(database) = database.and_then(|database| database.settings(environment).ok()) {
        let previous = PreviousStore::PostgresParking(database.location());
        stores.push((ParkingSettings::Database(database), previous));
    }
    for (store, previous) in stores {
        let read = async |store: &ParkingHandle| {
            Ok::<_, ParkingError>((store.identity().await?, store.last_sequence().await?))
        };
        let inspection = Box::pin(ParkingHandle::inspect(&store, None, read));
        let inspection = match store {
            ParkingSettings::File(_) => Ok(inspection.await),
            _ => tokio::time::timeout(TIMEOUT, inspection).await,
        };
        let Ok(Ok(Ok((identity, last_sequence)))) = inspection else {
            continue;
        };
        unread.take_if(|recorded| identity.id.as_ref() == Some(&recorded.id));
        let is_foreign = queue
            .as_ref()
            .zip(identity.queue)
            .is_some_and(|(queue, id)| queue.id != id);
        found.extend((last_sequence.is_some() && !is_foreign).then_some(previous));
    }
    found.extend(unread.map(|recorded| PreviousStore::RecordedParking(recorded.location)));
    found
}

/// Returns the previous payload stores.
async fn payload_stores(
    settings: &Settings,
    pair: &StorePair,
    environment: &impl Environment,
) -> Vec<PreviousStore> {
    let current = settings
        .payloads
        .as_ref()
        .and_then(|store| store.directory());
    let mut directories = candidates(settings, &["payloads", "data/payloads"], current);
    directories.retain(|directory| LocalStore::Payloads.has_contents_in(directory));
    let mut found: Vec<_> = directories
        .into_iter()
        .map(PreviousStore::Payloads)
        .collect();
    if matches!(settings.payloads, Some(PayloadLocation::Postgres { .. })) {
        return found;
    }
    let queue_database = settings
        .worker_queue
        .database()
        .and_then(|database| database.settings(environment).ok());
    if let Some(database) =
        queue_database.or_else(|| other_stores_database(settings, pair, environment))
    {
        let location = PayloadLocation::Postgres {
            name: database.name.clone().unwrap_or_default(),
            database: Some(database.into()),
        };
        if location.has_events_in_database().await {
            found.push(PreviousStore::PostgresPayloads(location.to_string()));
        }
    }
    found
}

/// Fails if a change of a store would leave events behind.
pub(crate) async fn expect_no_stranded_events(
    settings: &Settings,
    pair: &StorePair,
    environment: &impl Environment,
) -> Result<(), IdentityError> {
    let mut found = Box::pin(queues(settings, pair, environment)).await;
    found.extend(Box::pin(parking_stores(settings, pair, environment)).await);
    found.extend(Box::pin(payload_stores(settings, pair, environment)).await);
    let messages: Vec<_> = found.iter().map(ToString::to_string).collect();
    if messages.is_empty() {
        Ok(())
    } else {
        Err(IdentityError::Stranded(messages.join("\n")))
    }
}
