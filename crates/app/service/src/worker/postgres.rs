//! Runs the worker on a queue in PostgreSQL, and records that queue in the parking store.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hookgate_backlog::ParkingError;
use hookgate_config_file::WorkerDatabaseQueue;
use hookgate_interfaces::queue::consume::QueueId;
use hookgate_postgres::{PostgresBroker, PostgresQueue, StoredPositions};
use hookgate_telemetry::target;
use hookgate_worker::hosted::{ParkingHandle, WorkerInstance};
use tokio::time::sleep;

/// The time between readings of the queue's id.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Processes events until the worker is stopped, then drains.
pub(super) async fn run(worker: &WorkerInstance, settings: &WorkerDatabaseQueue) {
    let parking = ParkingHandle::from_worker(worker);
    let queue = Arc::new(settings.open().following(Parking(parking.clone())));
    let broker = |id| PostgresBroker::new(Arc::clone(&queue), id, worker.limits().visibility);
    tokio::select! {
        () = worker.run(Arc::new(broker(QueueId::Events)), Some(Arc::new(broker(QueueId::Dead)))) => {}
        () = record_queue(&queue, &parking) => {}
    }
}

/// Records the queue's id, and again whenever its tables are replaced. Never returns.
async fn record_queue(queue: &PostgresQueue, parking: &ParkingHandle) {
    let mut recorded_name = None;
    loop {
        // The engine reports a failing queue.
        if let Ok(name) = queue.identity().await
            && recorded_name.as_ref() != Some(&name)
        {
            recorded_name = Some(name);
            if let Some(changed) = parking.record_urls(recorded_name.as_slice()).await {
                tracing::warn!(target: target::SERVE, "{changed}");
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

struct Parking(ParkingHandle);

impl StoredPositions for Parking {
    fn highest(&self) -> BoxFuture<'_, Result<Option<u128>, ParkingError>> {
        Box::pin(self.0.last_sequence())
    }
}
