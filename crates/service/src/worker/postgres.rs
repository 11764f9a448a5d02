//! Runs the worker on a queue in PostgreSQL, and records that queue in the parking store.

use std::sync::Arc;
use std::time::Duration;

use hookgate_backend::queue::consume::QueueId;
use hookgate_postgres_backend::{PostgresBroker, PostgresQueue};
use hookgate_settings::WorkerDatabaseQueue;
use hookgate_telemetry::target;
use hookgate_worker::hosted::{ParkingHandle, WorkerInstance};
use tokio::time::sleep;

/// The time between attempts to read the id of an unreachable queue.
const RETRY: Duration = Duration::from_secs(10);

/// Processes events until the worker is stopped, then drains.
pub(super) async fn run(worker: &WorkerInstance, settings: &WorkerDatabaseQueue) {
    let queue = Arc::new(settings.open());
    let broker = |id| PostgresBroker::new(Arc::clone(&queue), id, worker.limits().visibility);
    let parking = ParkingHandle::from_worker(worker);
    let record = async {
        record_queue(&queue, &parking).await;
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = worker.run(broker(QueueId::Events), Some(broker(QueueId::Dead))) => {}
        () = record => {}
    }
}

async fn record_queue(queue: &PostgresQueue, parking: &ParkingHandle) {
    let name = loop {
        match queue.identity().await {
            Ok(name) => break name,
            // The engine reports a failing queue.
            Err(_) => sleep(RETRY).await,
        }
    };
    if let Some(changed) = parking.record_urls(&[name]).await {
        tracing::warn!(target: target::SERVE, "{changed}");
    }
}
