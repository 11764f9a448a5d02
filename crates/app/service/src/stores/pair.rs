//! Reads and compares the embedded queue and the parking store of a configuration, without changing their records.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_api::{Location, ParkingRecord};
use hookgate_backlog::ParkingError;
use hookgate_config_file::secret::Environment;
use hookgate_config_file::settings::WorkerQueue;
use hookgate_config_file::{Role, Settings};
use hookgate_embedded::identity::QueueIdentity;
use hookgate_embedded::{DatabaseOpenError, loss};
use hookgate_interfaces::store::StoreError;
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::ParkingSettings;
use hookgate_parking::file::layout as parking_file;
use hookgate_parking::identity::ParkingIdentity;
use hookgate_worker::hosted::ParkingHandle;

use super::comparison::{StoreComparison, StoreMismatch};
use super::control_record::ControlRecord;

/// The time after which a shared parking store counts as unreachable.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);

/// The time limit for reading all keys of a shared parking store that has just responded.
const SCAN_TIMEOUT: Duration = Duration::from_secs(30);

/// An empty file beside the parking file of a separate worker. It shows that the store belongs to an embedded queue,
/// which a gateway cannot read from the store while the worker has it open.
pub(super) const QUEUE_MARKER_FILE: &str = "HAS-QUEUE";

/// The reason why the stores do not belong together, or why their records cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The stores do not belong together.
    #[error("{message}")]
    Mismatch {
        /// How they differ.
        kind: StoreMismatch,
        /// The explanation for the operator.
        message: String,
    },
    /// Events wait in a store that is no longer configured.
    #[error("{0}")]
    Stranded(String),
    /// The parking store did not respond in time.
    #[error("the parking store did not respond in time")]
    Timeout,
    /// The parking store failed.
    #[error(transparent)]
    Parking(#[from] ParkingError),
    /// The embedded queue could not be opened.
    #[error(transparent)]
    Queue(#[from] DatabaseOpenError),
    /// The queue's sequence numbers could not be advanced.
    #[error("cannot advance the embedded queue's sequence numbers: {0}")]
    Sequence(#[from] StoreError),
    /// A file or the runtime could not be used.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The locations of the queue and the parking store.
#[derive(Clone)]
pub struct StorePair {
    /// The directory of the embedded queue, or `None` for another kind of queue.
    pub(super) queue: Option<PathBuf>,
    pub(super) parking: ParkingSettings,
    pub(super) proxy: Option<Proxy>,
    pub(super) role: Role,
    /// The URL of a queue in SQS or PostgreSQL, and the control store that keeps its record.
    remote: Option<(String, Location)>,
    delivers: bool,
    has_listener: bool,
}

pub(super) fn block_on<T>(
    work: impl Future<Output = Result<T, IdentityError>>,
) -> Result<T, IdentityError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(Box::pin(work))
}

impl StorePair {
    /// Locates the configured stores without opening them.
    pub fn new(settings: &Settings, parking: ParkingSettings) -> Self {
        Self {
            queue: settings.embedded_queue().map(Path::to_owned),
            parking,
            proxy: settings.secrets_at.proxy.clone(),
            role: settings.role,
            remote: None,
            delivers: settings.worker.sections.delivers(),
            has_listener: settings.consumers.is_some(),
        }
    }

    /// Returns `None` if the secrets of the parking store are unusable.
    pub fn from_settings(settings: &Settings, environment: &impl Environment) -> Option<Self> {
        let sections = &settings.worker.sections;
        let control_location = settings
            .api
            .as_ref()
            .and_then(|api| match api.store_directory() {
                Some(directory) => Some(Location::Directory(directory.to_owned())),
                None => sections.control_location(environment).ok().flatten(),
            });
        Some(
            Self::new(settings, sections.parking(environment).ok()?).with_control(
                settings,
                environment,
                control_location,
            ),
        )
    }

    /// Uses the record in `control` if the queue is in SQS or PostgreSQL.
    #[must_use]
    pub fn with_control(
        mut self,
        settings: &Settings,
        environment: &impl Environment,
        control: Option<Location>,
    ) -> Self {
        let url = match &settings.worker_queue {
            WorkerQueue::Sqs { url, .. } => Some(url.clone()),
            WorkerQueue::Postgres(queue) => {
                let database = queue.database.settings(environment).ok();
                database.map(|database| database.location())
            }
            WorkerQueue::Local | WorkerQueue::Listener { .. } => None,
        };
        self.remote = url.zip(control);
        self
    }

    /// Returns `None` for a parking file, because each worker has its own.
    pub(super) fn control_record(&self) -> Option<ControlRecord> {
        let (url, control) = self.remote.as_ref()?;
        self.parking_directory().is_none().then(|| ControlRecord {
            control: control.clone(),
            name: format!("{url} {}", self.location()),
        })
    }

    /// Fails if the control store records another parking store. With `may_adopt`, it records this one if it has none.
    /// Returns the record, if there is one, with the state of the parking store.
    pub(super) async fn compare_with_control(
        &self,
        record: &ControlRecord,
        store: &ParkingHandle,
        may_adopt: bool,
    ) -> Result<Option<(ParkingRecord, ParkingIdentity)>, IdentityError> {
        // The record is read first, because other processes write it last.
        let mut recorded_parking = record.get().await?;
        let mut parking_identity = self.with_timeout(TIMEOUT, store.identity()).await?;
        if may_adopt
            && recorded_parking.is_none()
            && let Some(id) = parking_identity.id.clone()
        {
            record
                .replace(
                    None,
                    Some(ParkingRecord {
                        id,
                        ..ParkingRecord::default()
                    }),
                )
                .await?;
            recorded_parking = record.get().await?;
            parking_identity = self.with_timeout(TIMEOUT, store.identity()).await?;
        }
        match (recorded_parking, &parking_identity.id) {
            (None, _) => Ok(None),
            (Some(_), None) => Err(self.error(StoreMismatch::ParkingLost)),
            (Some(recorded_parking), Some(id)) if recorded_parking.id == *id => {
                Ok(Some((recorded_parking, parking_identity)))
            }
            _ => Err(self.error(StoreMismatch::OtherParking)),
        }
    }

    pub(super) fn has_worker(&self) -> bool {
        self.delivers && self.role != Role::Gateway
    }

    pub(super) fn parking_directory(&self) -> Option<&Path> {
        match &self.parking {
            ParkingSettings::File(directory) => Some(directory),
            ParkingSettings::Table(_) | ParkingSettings::Database(_) => None,
        }
    }

    /// Returns the text that the queue records. It omits a file's path, because a wrong path is a mistake to detect.
    pub(super) fn location(&self) -> String {
        match &self.parking {
            ParkingSettings::File(_) => "a file".into(),
            ParkingSettings::Table(table) => format!("the DynamoDB table `{}`", table.table),
            ParkingSettings::Database(database) => {
                format!("the PostgreSQL schema `{}`", database.schema)
            }
        }
    }

    pub(super) fn error(&self, kind: StoreMismatch) -> IdentityError {
        let queue = self.queue.as_deref().unwrap_or(Path::new("")).display();
        let restore_files = "restore a backup with `hookgate restore DIR`";
        let (parking, restore) = match self.parking_directory() {
            Some(directory) => (
                directory.join(parking_file::FILE).display().to_string(),
                restore_files,
            ),
            None => (self.location(), "restore it from the database's backup"),
        };
        let queue_description = match &self.remote {
            Some((url, _)) => format!("the queue {url}"),
            None => format!("the embedded queue in {queue}"),
        };
        // The sequence numbers of SQS do not show whether events are from before the upgrade.
        let early_copy = self.control_record().map_or("", |_| {
            "\nhint: a backup made with release 0.3.0 has no id; that command accepts it, and keeps its events"
        });
        let shared_schema = match (&self.remote, &self.parking) {
            (Some((url, _)), ParkingSettings::Database(database))
                if *url == database.location() =>
            {
                "\nhint: the queue is in the same schema, so its events are probably lost too"
            }
            _ => "",
        };
        let message = match kind {
            StoreMismatch::QueueLost => format!(
                "the embedded queue in {queue} is missing or empty, but the parking store in {parking} belongs to one\n\
                 hint: if that queue is on another machine, give this one its own parking store; otherwise check the \
                 path, {restore_files}, or give up the queued events with `hookgate stores accept-loss queue`"
            ),
            StoreMismatch::ParkingLost => format!(
                "the parking store in {parking} is missing or empty, although it was used before\n\
                 hint: check [parking], {restore}, or give up its backlogs, parked events and pauses with \
                 `hookgate stores accept-loss parking`{shared_schema}{early_copy}"
            ),
            StoreMismatch::OtherQueue => format!(
                "the parking store in {parking} belongs to another queue than the embedded queue in {queue}\n\
                 hint: each queue needs its own parking store; check where both are, or {restore_files}; if the right \
                 one is lost, run `hookgate stores accept-loss queue` or `hookgate stores accept-loss parking`"
            ),
            StoreMismatch::OtherParking => format!(
                "the parking store in {parking} is not the one that {queue_description} was used with\n\
                 hint: check [parking], {restore}, or give up the previous store's events with \
                 `hookgate stores accept-loss parking`"
            ),
        };
        IdentityError::Mismatch { kind, message }
    }

    /// Limits the time of a call to a shared store.
    pub(super) async fn with_timeout<T>(
        &self,
        limit: Duration,
        call: impl Future<Output = Result<T, ParkingError>>,
    ) -> Result<T, IdentityError> {
        if self.parking_directory().is_some() {
            return Ok(call.await?);
        }
        let result = tokio::time::timeout(limit, call).await;
        Ok(result.map_err(|_| IdentityError::Timeout)??)
    }

    /// Returns whether the queue records a parking store at the configured location.
    fn is_recorded(&self) -> bool {
        let queue = self.queue.as_deref().and_then(QueueIdentity::read);
        let recorded = queue.and_then(|queue| queue.parking);
        recorded.is_some_and(|recorded| recorded.location == self.location())
    }

    /// Fails if a worker would create a parking file in place of a lost one.
    pub(super) fn expect_parking_file(&self) -> Result<(), IdentityError> {
        let is_lost = |directory| {
            parking_file::is_lost(directory)
                || (parking_file::is_absent(directory) && self.is_recorded())
        };
        if self.parking_directory().is_some_and(is_lost) {
            return Err(self.error(StoreMismatch::ParkingLost));
        }
        Ok(())
    }

    /// Fails if the parking store is known to be lost, so that a command neither reports it as empty nor creates it.
    /// Call this outside a runtime.
    pub fn expect_parking(&self) -> Result<(), IdentityError> {
        match self.parking_directory() {
            // The file may have moved to another machine with its worker.
            Some(directory) if !self.delivers || (self.has_listener && !directory.exists()) => {
                Ok(())
            }
            Some(_) => self.expect_parking_file(),
            None if self.is_recorded() || self.remote.is_some() => {
                match block_on(self.inspect(false)) {
                    Err(
                        lost @ IdentityError::Mismatch {
                            kind: StoreMismatch::ParkingLost,
                            ..
                        },
                    ) => Err(lost),
                    _ => Ok(()),
                }
            }
            None => Ok(()),
        }
    }

    /// Fails if opening the queue would create a database in place of a lost one.
    pub async fn expect_queue(&self) -> Result<(), IdentityError> {
        if !self.queue.as_deref().is_some_and(loss::is_unused) {
            return Ok(());
        }
        let is_marked = self.role != Role::Worker
            && self
                .parking_directory()
                .is_some_and(|directory| directory.join(QUEUE_MARKER_FILE).exists());
        match Box::pin(self.inspect(false)).await {
            Err(lost @ IdentityError::Mismatch { .. }) => Err(lost),
            Err(IdentityError::Parking(ParkingError::InUse(_))) if is_marked => {
                Err(self.error(StoreMismatch::QueueLost))
            }
            _ => Ok(()),
        }
    }

    /// Reads the records of both stores, and with `scans` the positions of the stored events. Returns `None` if there
    /// is no embedded queue to compare.
    pub(super) async fn read(
        &self,
        store: &ParkingHandle,
        scans: bool,
    ) -> Result<Option<StoreComparison>, IdentityError> {
        let Some(directory) = &self.queue else {
            return Ok(None);
        };
        // Each value is read before the one that a running process keeps ahead of it.
        let queue = QueueIdentity::read(directory);
        if queue.is_none() && (self.role == Role::Worker || !loss::is_unused(directory)) {
            return Ok(None);
        }
        let parking_identity = self.with_timeout(TIMEOUT, store.identity()).await?;
        let mut found = StoreComparison {
            queue,
            parking: parking_identity,
            location: self.location(),
            ..StoreComparison::default()
        };
        if found
            .mismatch()
            .map_or(scans, |kind| kind == StoreMismatch::ParkingLost)
        {
            found.stored_sequence = self
                .with_timeout(SCAN_TIMEOUT, store.last_sequence())
                .await?;
        }
        found.sequence = hookgate_embedded::last_sequence(directory).unwrap_or(0);
        Ok(Some(found))
    }

    /// Like [`Self::read`], for a parking store that this process does not have open. A mismatch is an error.
    pub(super) async fn inspect(
        &self,
        scans: bool,
    ) -> Result<Option<StoreComparison>, IdentityError> {
        if let Some(record) = self.control_record() {
            let store = ParkingHandle::open_for_command(&self.parking, self.proxy.clone(), false);
            let store = Box::pin(store).await?;
            Box::pin(self.compare_with_control(&record, &store, false)).await?;
        }
        if self.queue.is_none()
            || self
                .parking_directory()
                .is_some_and(parking_file::is_absent)
        {
            return Ok(None);
        }
        let read_store = async |store: &ParkingHandle| self.read(store, scans).await;
        let found = ParkingHandle::inspect(&self.parking, self.proxy.clone(), read_store).await??;
        match found.as_ref().and_then(StoreComparison::mismatch) {
            // A gateway does not depend on the file of a separate worker.
            Some(StoreMismatch::ParkingLost | StoreMismatch::OtherParking)
                if !self.has_worker() && self.parking_directory().is_some() =>
            {
                Ok(None)
            }
            Some(kind) => Err(self.error(kind)),
            None => Ok(found),
        }
    }

    /// Describes what a start would fail with or log. Other checks report a store that cannot be read.
    pub(super) fn findings(&self) -> Vec<String> {
        if self.has_worker()
            && let Err(lost) = self.expect_parking_file()
        {
            return vec![lost.to_string()];
        }
        match block_on(self.inspect(true)) {
            Ok(Some(found)) => found.warnings(),
            Err(IdentityError::Mismatch { message, .. }) => vec![message],
            Ok(None) | Err(_) => Vec::new(),
        }
    }
}
