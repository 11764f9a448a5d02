//! Compares the embedded queue with the parking store at the start, periodically and at the stop, and updates their records.
//!
//! The parking store is written before the queue. After a kill in between, the queue therefore expects nothing that the
//! parking store lacks.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use hookgate_api::Location;
use hookgate_config_file::Role;
use hookgate_embedded::Embedded;
use hookgate_embedded::identity::{QueueIdentity, RecordedParking};
use hookgate_listeners::readiness::Readiness;
use hookgate_parking::any::ParkingSettings;
use hookgate_telemetry::target;
use hookgate_worker::hosted::ParkingHandle;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::comparison::{OLDER_PARKING_WARNING, StoreComparison, StoreMismatch};
use super::pair::{IdentityError, QUEUE_MARKER_FILE, StorePair, TIMEOUT};

/// The time between attempts at the first comparison.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The time between later comparisons.
const COMPARISON_INTERVAL: Duration = Duration::from_mins(1);

/// The stores of a running process.
pub(crate) struct StoreGuard {
    pair: Option<StorePair>,
    embedded: Option<Arc<Embedded>>,
    attached: Mutex<Option<AttachedStore>>,
    /// The control store with its current secrets, if they have been read again since the start.
    control: ArcSwapOption<Location>,
}

/// An open parking store whose record this process maintains.
struct AttachedStore {
    pair: StorePair,
    store: ParkingHandle,
    /// When the stores were last found to belong together.
    compared_at: Option<Instant>,
    has_reported_mismatch: bool,
}

impl StoreGuard {
    /// `embedded` is the queue, if it is in this process.
    pub fn new(pair: Option<StorePair>, embedded: Option<Arc<Embedded>>) -> Self {
        Self {
            pair,
            embedded,
            attached: Mutex::default(),
            control: ArcSwapOption::empty(),
        }
    }

    /// Makes later comparisons connect to the control store with the secrets of `location`.
    pub fn set_control(&self, location: Location) {
        self.control.store(Some(Arc::new(location)));
    }

    /// The reload that adds the first route can also select another parking store.
    fn pair_with(&self, parking: &ParkingSettings) -> Option<StorePair> {
        let mut pair = self.pair.clone()?;
        pair.parking = parking.clone();
        Some(pair)
    }

    /// Fails if the worker would create its parking file in place of a lost one.
    pub fn expect_parking_file(&self, parking: &ParkingSettings) -> Result<(), IdentityError> {
        self.pair_with(parking)
            .map_or(Ok(()), |pair| pair.expect_parking_file())
    }

    /// Compares the queue with an open parking store. Fails only if they do not belong together.
    pub async fn attach(
        &self,
        parking: &ParkingSettings,
        store: ParkingHandle,
    ) -> Result<(), IdentityError> {
        let Some(pair) = self.pair_with(parking) else {
            return Ok(());
        };
        let mut attached_slot = self.attached.lock().await;
        let mut attached = AttachedStore {
            pair,
            store,
            compared_at: None,
            has_reported_mismatch: false,
        };
        match Box::pin(self.compare(&mut attached, true)).await {
            Err(mismatch @ IdentityError::Mismatch { .. }) => return Err(mismatch),
            Err(error) => tracing::warn!(
                target: target::SERVE, %error, "the identity of the parking store cannot be checked or recorded yet"
            ),
            Ok(()) => {}
        }
        *attached_slot = Some(attached);
        Ok(())
    }

    /// Like [`Self::attach`], for a gateway whose workers are other processes. `shared` is their store, unless it is a file.
    pub async fn start_without_worker(
        &self,
        shared: Option<ParkingHandle>,
    ) -> Result<(), IdentityError> {
        let Some(pair) = &self.pair else {
            return Ok(());
        };
        if let Some(store) = shared {
            return self.attach(&pair.parking, store).await;
        }
        match Box::pin(pair.inspect(true)).await {
            Err(mismatch @ IdentityError::Mismatch { .. }) => Err(mismatch),
            Ok(Some(found)) => self.continue_from(&found).await,
            // A worker that has the file open has compared the stores itself.
            Ok(None) | Err(_) => self.follow_worker().await,
        }
    }

    /// Continues after the sequence number that a worker in another process has found in its file.
    async fn follow_worker(&self) -> Result<(), IdentityError> {
        let pair = self.pair.as_ref().filter(|pair| pair.role == Role::Gateway);
        let identity = pair.and_then(|pair| QueueIdentity::read_file_only(pair.queue.as_ref()?));
        if let Some((queue, identity)) = self.embedded.as_ref().zip(identity) {
            queue.continue_after(identity.used_sequence).await?;
        }
        Ok(())
    }

    /// Logs the differences between the stores, and makes new messages follow the stored events.
    async fn continue_from(&self, found: &StoreComparison) -> Result<(), IdentityError> {
        for warning in found.warnings() {
            tracing::warn!(target: target::SERVE, "{warning}");
        }
        if let Some(queue) = &self.embedded {
            queue.continue_after(found.used_sequence()).await?;
        }
        Ok(())
    }

    /// Compares the stores, and updates their records if something has changed or `always_records` is set.
    async fn compare(
        &self,
        attached: &mut AttachedStore,
        always_records: bool,
    ) -> Result<(), IdentityError> {
        let AttachedStore {
            pair,
            store,
            compared_at,
            ..
        } = attached;
        if let Some(mut record) = pair.control_record() {
            if let Some(current) = self.control.load_full() {
                record.control = Arc::unwrap_or_clone(current);
            }
            if let Some((recorded, found)) = pair.compare_with_control(&record, store, true).await?
            {
                *compared_at = Some(Instant::now());
                if found.generation < recorded.generation {
                    tracing::warn!(target: target::SERVE, "{OLDER_PARKING_WARNING}");
                }
                if pair.has_worker() {
                    let generation = recorded.generation.max(found.generation) + 1;
                    let write_generation = pair
                        .with_timeout(TIMEOUT, store.set_generation(generation, found.sequence));
                    record
                        .advance(recorded, generation, Box::pin(write_generation))
                        .await?;
                }
            }
            return Ok(());
        }
        let Some(found) = pair.read(store, compared_at.is_none()).await? else {
            return Ok(());
        };
        if let Some(kind) = found.mismatch() {
            return Err(pair.error(kind));
        }
        self.continue_from(&found).await?;
        *compared_at = Some(Instant::now());
        let is_current = found.parking.sequence == found.sequence
            && found
                .recorded_parking()
                .is_some_and(|recorded| recorded.generation == found.parking.generation);
        // Each record has one writer, which for a shared store is the gateway.
        let is_writer = pair.role != Role::Worker || pair.parking_directory().is_some();
        if is_writer && (always_records || !is_current) {
            record(pair, store, found).await?;
        }
        Ok(())
    }

    /// Repeats the comparison, because a shared store can be unreachable at the start, or be replaced later.
    /// Returns only if the first comparison finds a foreign store, with which the start would have failed.
    pub async fn watch(&self, readiness: &Readiness) -> IdentityError {
        loop {
            sleep(RETRY_DELAY).await;
            // The queue and the worker log their own failures.
            let _ = self.follow_worker().await;
            let mut slot = self.attached.lock().await;
            if let Some(attached) = slot.as_mut()
                && attached
                    .compared_at
                    .is_none_or(|at| at.elapsed() >= COMPARISON_INTERVAL)
            {
                match Box::pin(self.compare(attached, false)).await {
                    Ok(()) => {
                        attached.has_reported_mismatch = false;
                        readiness.set_parking_loss(None);
                    }
                    // An empty store may be waiting for its restore.
                    Err(
                        foreign @ IdentityError::Mismatch {
                            kind: StoreMismatch::OtherQueue | StoreMismatch::OtherParking,
                            ..
                        },
                    ) if attached.compared_at.is_none() && !attached.has_reported_mismatch => {
                        return foreign;
                    }
                    Err(IdentityError::Mismatch { message, .. })
                        if !attached.has_reported_mismatch =>
                    {
                        attached.has_reported_mismatch = true;
                        attached.compared_at = None;
                        tracing::error!(target: target::MONITOR, "the next start will fail: {message}");
                        readiness.set_parking_loss(Some(message));
                    }
                    Err(_) => {}
                }
            }
        }
    }

    /// Updates the records once more, so that every copy taken during this run counts as older.
    pub async fn stop(&self) {
        let attached = self.attached.lock().await.take();
        if let Some(mut attached) = attached.filter(|attached| {
            attached.compared_at.is_some() || attached.pair.control_record().is_some()
        }) {
            let _ = Box::pin(self.compare(&mut attached, true)).await;
        }
    }
}

/// Records each store in the other, with a new generation.
async fn record(
    pair: &StorePair,
    store: &ParkingHandle,
    found: StoreComparison,
) -> Result<(), IdentityError> {
    let (Some(directory), Some(queue)) = (pair.queue.clone(), &found.queue) else {
        return Ok(());
    };
    if found.parking.queue.is_none()
        && pair
            .with_timeout(TIMEOUT, store.adopt_queue(&queue.id))
            .await?
            != queue.id
    {
        return Err(pair.error(StoreMismatch::OtherQueue));
    }
    // A copy from before the upgrade gets the id that the queue expects.
    let recorded_id = found.recorded_parking().map(|recorded| recorded.id.clone());
    let id = match &found.parking.id {
        Some(id) => id.clone(),
        None => {
            pair.with_timeout(TIMEOUT, store.assign_id(recorded_id))
                .await?
        }
    };
    let recorded = found
        .recorded_parking()
        .map_or(0, |recorded| recorded.generation);
    let generation = recorded.max(found.parking.generation) + 1;
    let sequence = found.used_sequence();
    pair.with_timeout(TIMEOUT, store.set_generation(generation, sequence))
        .await?;
    let is_adopted = found.recorded_parking().is_none();
    let is_shared = pair.parking_directory().is_none();
    let marker_path = pair
        .parking_directory()
        .filter(|_| pair.role == Role::Worker)
        .map(|parking| parking.join(QUEUE_MARKER_FILE));
    let update_task = tokio::task::spawn_blocking(move || {
        if let Some(marker_path) = marker_path {
            // A failure must not prevent the queue's record, and the next record tries again.
            let _ = std::fs::write(marker_path, "");
        }
        QueueIdentity::update(&directory, |queue| {
            if is_adopted {
                queue.adopted_sequence = is_shared.then_some(sequence);
            }
            queue.used_sequence = sequence;
            queue.parking = Some(RecordedParking {
                id,
                location: found.location,
                generation,
            });
        })
    });
    Ok(update_task.await.map_err(io::Error::other)??)
}
