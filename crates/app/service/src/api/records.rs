//! Reads and writes the records that the embedded queue and the parking store have of the control store.

use std::path::PathBuf;
use std::time::Duration;

use hookgate_api::{ExpectedStore, Follower, SNAPSHOT_FILE, WORKER_SNAPSHOT_FILE};
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::{LoadedConfig, Settings};
use hookgate_embedded::identity::QueueIdentity;
use hookgate_telemetry::target;
use hookgate_worker::hosted::ParkingHandle;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

/// The time that a call to the parking store may take.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The stores of this process that record the control store.
pub(super) struct ControlRecords {
    queue: Option<PathBuf>,
    parking: Option<ParkingHandle>,
    awaits_parking: bool,
}

impl ControlRecords {
    pub async fn read(
        settings: &Settings,
        parking: Option<ParkingHandle>,
    ) -> (Self, ExpectedStore) {
        let mut expected = ExpectedStore::default();
        let queue = settings.embedded_queue();
        if let Some(record) = queue.and_then(|queue| QueueIdentity::read(queue)?.control) {
            expected.add_record(&record);
        }
        if let Some(parking) = &parking {
            match timeout(TIMEOUT, parking.control_id()).await {
                Ok(Ok(Some(record))) => expected.add_record(&record),
                Ok(Ok(None)) => {}
                Ok(Err(_)) | Err(_) => expected.awaits_parking = true,
            }
        }
        let records = Self {
            queue: queue.map(PathBuf::from),
            parking,
            awaits_parking: expected.awaits_parking,
        };
        (records, expected)
    }

    /// Keeps the records up to date. An outage of one store does not delay the other.
    pub async fn maintain(&self, follower: &Follower) {
        tokio::join!(
            self.maintain_queue(follower),
            self.maintain_parking(follower)
        );
    }

    async fn maintain_queue(&self, follower: &Follower) {
        let Some(queue) = &self.queue else {
            return;
        };
        write_changes(follower, "queue", async |record| {
            let queue = queue.clone();
            let update =
                move || QueueIdentity::update(&queue, |queue| queue.control = Some(record));
            Ok(spawn_blocking(update).await??)
        })
        .await;
    }

    async fn maintain_parking(&self, follower: &Follower) {
        let Some(parking) = &self.parking else {
            return;
        };
        if self.awaits_parking {
            let record = loop {
                if let Ok(Ok(record)) = timeout(TIMEOUT, parking.control_id()).await {
                    break record;
                }
                sleep(RETRY_DELAY).await;
            };
            follower.add_parking_record(record).await;
        }
        write_changes(follower, "parking", async |record| {
            Ok(timeout(TIMEOUT, parking.set_control_id(&record)).await??)
        })
        .await;
    }
}

/// Writes the follower's record now and after each change.
async fn write_changes(
    follower: &Follower,
    store: &str,
    write: impl AsyncFn(String) -> Result<(), Box<dyn std::error::Error>>,
) {
    let mut records = follower.record();
    let mut has_warned = false;
    loop {
        let record = records.borrow_and_update().clone();
        if let Some(record) = record
            && let Err(error) = write(record).await
        {
            if !std::mem::replace(&mut has_warned, true) {
                tracing::warn!(target: target::SERVE, store, %error, "the id of the control store cannot be recorded yet");
            }
            sleep(RETRY_DELAY).await;
        } else if records.changed().await.is_err() {
            return;
        }
    }
}

/// Returns all records that a command can read. This function blocks, and changes nothing.
pub fn expected_control_store(loaded: &LoadedConfig) -> std::io::Result<ExpectedStore> {
    let settings = &loaded.settings;
    let sections = &settings.worker.sections;
    let parking = sections.parking(&AwsEnvironment::with_secrets(
        settings,
        &sections.parking_references(),
    ));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut expected = runtime.block_on(Box::pin(async {
        let proxy = settings.secrets_at.proxy.clone();
        let read_records = async |parking: &ParkingHandle| {
            ControlRecords::read(settings, Some(parking.clone()))
                .await
                .1
        };
        if let Ok(parking) = &parking
            && let Ok(expected) = ParkingHandle::inspect(parking, proxy, read_records).await
        {
            return expected;
        }
        ControlRecords::read(settings, None).await.1
    }));
    if let Some(api) = settings.api.as_ref().filter(|api| api.is_shared) {
        for name in [SNAPSHOT_FILE, WORKER_SNAPSHOT_FILE] {
            expected.add_snapshot(&api.directory.join(name));
        }
    }
    Ok(expected)
}
