//! Reads the number of events that each tenant has in the backlog, for the gateway's `max_backlog`.

use std::collections::HashMap;
use std::sync::Arc;

use hookgate_net::proxy::Proxy;

use crate::parking::ParkingError;
use crate::parking::any::{AnyParking, ParkingSettings};
use crate::parking::backlog::store::BacklogStore;
use crate::worker::instance::WorkerInstance;

/// Read access to the totals of a parking store.
#[derive(Clone)]
pub struct BacklogCounts(Arc<dyn BacklogStore>);

impl BacklogCounts {
    /// Opens a store that several processes can share. Returns `None` for a file, which only its worker can open.
    pub async fn open(settings: &ParkingSettings, aws_proxy: Option<Proxy>) -> Option<Self> {
        if settings.directory().is_some() {
            return None;
        }
        Some(Self(
            AnyParking::open(settings, aws_proxy)
                .await
                .ok()?
                .backlog_store(),
        ))
    }

    /// Uses the store of a worker in this process.
    pub fn of(worker: &WorkerInstance) -> Self {
        Self(worker.work.parking.backlog_store())
    }

    /// Returns the number of waiting events by tenant. An event counts once for each of its destinations.
    pub async fn read(&self) -> Result<HashMap<String, u64>, ParkingError> {
        let mut counts = HashMap::new();
        for ((_, tenant), events) in self.0.overview().await?.totals {
            *counts.entry(tenant).or_default() += events;
        }
        Ok(counts)
    }
}
