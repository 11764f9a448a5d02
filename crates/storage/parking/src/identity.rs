//! A parking store's id, and its record of the stores that it belongs to.
//!
//! The values are settings of the store.

use std::collections::BTreeSet;
use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_backlog::settings::STORE_ID;
use hookgate_policy::log_target;

use crate::any::AnyParking;

const QUEUE_SETTING: &str = "identity:queue";
const PROGRESS_SETTING: &str = "identity:progress";
/// The setting that records the control store.
pub const CONTROL_SETTING: &str = "identity:control";

/// The prefix of one setting for each queue that is reached with the SQS protocol, or is in PostgreSQL.
const QUEUE_URL_PREFIX: &str = "identity:url:";

/// The time between attempts to record the queues in an unreachable store.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// The identity of a parking store. All fields are empty until a worker has used the store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ParkingIdentity {
    /// The store's random id.
    pub id: Option<String>,
    /// The id of its embedded queue.
    pub queue: Option<String>,
    /// The URLs of its other queues.
    pub urls: BTreeSet<String>,
    /// The id of its control store.
    pub control: Option<String>,
    /// A counter that the embedded queue records too. It is lower in an older copy of this store.
    pub generation: u64,
    /// The embedded queue's last sequence number when `generation` was written.
    pub sequence: u64,
}

impl AnyParking {
    /// Reads the identity, which is empty if the table or schema does not exist.
    pub async fn identity(&self) -> Result<ParkingIdentity, ParkingError> {
        let mut settings = match self.backlog_store().overview().await {
            Err(error) if error.is_missing_store() => return Ok(ParkingIdentity::default()),
            overview => overview?.settings,
        };
        let (generation, sequence) = settings
            .get(PROGRESS_SETTING)
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default();
        let url = |name: &String| Some(name.strip_prefix(QUEUE_URL_PREFIX)?.to_owned());
        Ok(ParkingIdentity {
            id: settings.remove(STORE_ID),
            queue: settings.remove(QUEUE_SETTING),
            control: settings.remove(CONTROL_SETTING),
            urls: settings.keys().filter_map(url).collect(),
            generation,
            sequence,
        })
    }

    /// Writes a setting unless it exists, and returns the stored value. Concurrent callers get the same result.
    pub async fn setting_or_insert(&self, name: &str, value: &str) -> Result<String, ParkingError> {
        match self {
            Self::File(store) => store.setting_or_insert(name, value).await,
            Self::Table(store) => Box::pin(store.setting_or_insert(name, value)).await,
            Self::Database(store) => Box::pin(store.setting_or_insert(name, value)).await,
        }
    }

    /// Returns the store's id, which becomes `known_id` or else a new one if the store has none.
    pub async fn assign_id(&self, known_id: Option<String>) -> Result<String, ParkingError> {
        let id = known_id.unwrap_or_else(|| uuid::Uuid::new_v4().to_string());
        self.setting_or_insert(STORE_ID, &id).await
    }

    /// Records the queue's id unless one is recorded already. Returns the recorded id.
    pub async fn adopt_queue(&self, id: &str) -> Result<String, ParkingError> {
        self.setting_or_insert(QUEUE_SETTING, id).await
    }

    /// Replaces the recorded id of the queue.
    pub async fn set_queue(&self, id: &str) -> Result<(), ParkingError> {
        self.backlog_store().put_setting(QUEUE_SETTING, id).await
    }

    /// Records the queue's generation and sequence number.
    pub async fn set_generation(&self, generation: u64, sequence: u64) -> Result<(), ParkingError> {
        let value = serde_json::to_string(&(generation, sequence))?;
        self.backlog_store()
            .put_setting(PROGRESS_SETTING, &value)
            .await
    }

    /// Returns the position that sorts last among those of all stored events, or `None` without events.
    pub async fn last_position(&self) -> Result<Option<String>, ParkingError> {
        match self {
            Self::File(store) => store.last_position().await,
            Self::Table(store) => Box::pin(store.last_position()).await,
            Self::Database(store) => Box::pin(store.last_position()).await,
        }
    }

    /// Records a worker's queues as soon as the store is reachable. Returns [`ParkingIdentity::changed_queue`].
    pub async fn record_urls(&self, urls: &[String]) -> Option<String> {
        loop {
            match self.try_record_urls(urls).await {
                Ok(found) => return found.changed_queue(urls),
                // The worker reports a failing store.
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    async fn try_record_urls(&self, urls: &[String]) -> Result<ParkingIdentity, ParkingError> {
        let identity = self.identity().await?;
        if identity.id.is_none() {
            self.assign_id(None).await?;
            if !matches!(self, Self::File(_)) {
                tracing::warn!(
                    target: log_target::WORKER,
                    "the parking store had no id, so it is new, was emptied, or has just been upgraded\n\
                     hint: unless this is the first start or an upgrade, its backlogs, parked events and pauses are \
                     lost; check [parking], or restore it from the database's backup"
                );
            }
        }
        let store = self.backlog_store();
        for url in urls.iter().filter(|url| !identity.urls.contains(*url)) {
            store
                .put_setting(&format!("{QUEUE_URL_PREFIX}{url}"), "true")
                .await?;
        }
        Ok(identity)
    }
}

impl ParkingIdentity {
    /// Returns a warning if the store has recorded only other queues than these. One queue can have several URLs, so this
    /// is never an error.
    pub fn changed_queue(&self, urls: &[String]) -> Option<String> {
        if urls.iter().any(|url| self.urls.contains(url)) {
            return None;
        }
        let (before, now) = self.urls.first().zip(urls.first())?;
        let hint = if before.starts_with("postgres:") && now.starts_with("postgres:") {
            "the queue's tables are new or belong to another installation, so the events in the previous ones are not \
             delivered; check `queue.database`, or restore it from the database's backup"
        } else {
            "unless the queue has moved, give it a parking store of its own, or events can be reordered"
        };
        Some(format!(
            "the parking store was used with the queue {before}, and not yet with {now}\nhint: {hint}"
        ))
    }
}
