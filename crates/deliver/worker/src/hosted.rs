//! The interface through which the `hookgate` program runs a worker in its own process, from its own file.

mod parking;
mod tenants;

use hookgate_engine::processing::backlog::{BacklogRuntime, SpaceCheck};
use hookgate_engine::routing::ActiveDestination;
pub use hookgate_engine::routing::route::source::SourceRules;
use hookgate_parking::any::AnyParking;
use hookgate_parking::file::FileParking;
use hookgate_policy::breaker::state_name;
use hookgate_policy::clock::wall_ms;
use hookgate_process::admin::AdminResponse;
use http::request::Parts;
use hyper::body::Incoming;
pub use parking::{ParkingHandle, StoredDestination};
use serde::{Deserialize, Serialize};
pub use tenants::{KeptParts, TenantPlan};

use crate::admin::AdminRoutes;
pub use crate::assembly::DEFAULT_PARKING_DIRECTORY;
pub use crate::assembly::instance::WorkerInstance;
pub use crate::assembly::plan::{RemoteQueues, WorkerPlan};
pub use crate::credentials::mask_credentials;
pub use crate::error::StartError;
pub use crate::local_stores::LocalStores;
pub use crate::permissions::check_privileges;
pub use crate::store_directories::StoreDirectories;

/// A summary of a running worker.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WorkerStatus {
    /// The destinations, in the order of their names.
    pub destinations: Vec<DestinationStatus>,
    /// The totals of the parking store, which the worker reads twice per second.
    pub parked: ParkedStatus,
}

/// The state of one destination.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DestinationStatus {
    /// The destination's name.
    pub name: String,
    /// `active`, `failing`, `rate-limited`, `circuit-open`, `paused` or `unavailable`.
    pub state: String,
    /// The number of events delivered since the start, or since the destination last changed.
    pub delivered: u64,
    /// The latest error, unless an event has been delivered since.
    pub error: Option<String>,
    /// The destination's backlog, which all workers share.
    #[serde(default)]
    pub backlog: BacklogStatus,
}

/// The size and age of a destination's backlog, without its parked keys.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct BacklogStatus {
    /// The number of events.
    pub events: u64,
    /// How long the oldest event has been in the backlog, in seconds.
    pub oldest_seconds: u64,
}

/// The totals of the parking store.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ParkedStatus {
    /// The number of parked keys.
    pub keys: u64,
    /// The number of parked events.
    pub events: u64,
    /// How long the oldest key has been parked, in seconds.
    pub oldest_seconds: u64,
}

impl DestinationStatus {
    fn new<D>(name: &str, active: &ActiveDestination<D>, runtime: &BacklogRuntime) -> Self {
        let size = runtime
            .backlog
            .snapshot
            .load()
            .sizes
            .get(name)
            .copied()
            .unwrap_or_default();
        let breaker = &active.destination.breaker;
        let config_error = &active.declaration.error;
        let error = config_error.clone().or_else(|| active.current_error());
        let state = match (config_error, &error) {
            (Some(_), _) => "unavailable",
            (None, Some(_)) if !breaker.is_blocking() => "failing",
            (None, _) => state_name(breaker),
        };
        Self {
            name: name.to_owned(),
            state: state.into(),
            delivered: breaker.deliveries(),
            error,
            backlog: BacklogStatus {
                events: size.events,
                oldest_seconds: size.age_seconds(wall_ms()),
            },
        }
    }
}

impl WorkerPlan {
    /// Returns the error of each destination whose secrets cannot be used, unless that is already so in the running worker.
    pub fn newly_unavailable(&self, running: Option<&WorkerInstance>) -> Vec<String> {
        let old_routing = running.map(|worker| worker.work.routing.load_full());
        let unavailable = self
            .routing
            .newly_unavailable(old_routing.as_deref())
            .into_iter();
        unavailable
            .filter_map(|(_, declared)| declared.error.clone())
            .collect()
    }
}

impl WorkerInstance {
    /// Returns whether the last request to receive messages succeeded.
    pub fn is_ready(&self) -> bool {
        self.work.telemetry.is_ready()
    }

    /// Sets the function with which the worker reserves space to route held and parked events. Call this before the worker runs.
    pub fn check_space_with(&self, check: SpaceCheck) {
        self.work.backlog.space.get_or_init(|| check);
    }

    /// Returns whether any route names notifications.
    pub fn has_subscribers(&self) -> bool {
        self.work.routing.load().has_subscribers()
    }

    /// Describes each destination whose secrets cannot be used.
    pub fn unavailable(&self) -> Vec<DestinationStatus> {
        let routing = self.work.routing.load();
        let unavailable_destinations = routing
            .iter()
            .filter(|(_, active)| active.declaration.error.is_some());
        unavailable_destinations
            .map(|(name, active)| DestinationStatus::new(name, active, &self.work.backlog))
            .collect()
    }

    /// Reads the sizes of the backlogs now, for [`Self::status`].
    pub async fn refresh_status(&self) {
        self.work.backlog.current().await;
    }

    /// Returns the states of the destinations and the totals of the parking store.
    pub fn status(&self) -> WorkerStatus {
        let routing = self.work.routing.load();
        let [keys, events, oldest_seconds] = self.work.telemetry.parked_gauges();
        WorkerStatus {
            destinations: routing
                .sorted()
                .into_iter()
                .map(|(name, active)| DestinationStatus::new(name, active, &self.work.backlog))
                .collect(),
            parked: ParkedStatus {
                keys,
                events,
                oldest_seconds,
            },
        }
    }

    /// Returns the parking store if it is a file.
    pub fn parking_file(&self) -> Option<&FileParking> {
        match &*self.store {
            AnyParking::File(file) => Some(file),
            AnyParking::Table(_) | AnyParking::Database(_) => None,
        }
    }

    /// Encodes the worker's metrics in the OpenMetrics text format.
    pub fn metrics(&self) -> String {
        AdminRoutes::new(&self.work, &self.work.routing.load()).metrics()
    }

    /// Like [`Self::metrics`], but creates no series for a destination that has had no attempt and no pause.
    pub fn metrics_without_idle(&self) -> String {
        let routing = self.work.routing.load();
        let mut routes = AdminRoutes::new(&self.work, &routing);
        routes.destinations.retain(|listed| listed.has_activity);
        routes.metrics()
    }

    /// Responds to an admin request for `/destinations` or `/parked`. The caller must have checked access.
    pub async fn command(&self, head: &Parts, body: Incoming) -> AdminResponse {
        let routing = self.work.routing.load_full();
        Box::pin(AdminRoutes::new(&self.work, &routing).handle_command(head, body)).await
    }
}
