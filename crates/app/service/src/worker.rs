//! Runs the worker in the gateway's process: starts it, passes reloads to it and stops it.
//!
//! The worker starts with the first configuration that has destinations or routes, and then runs until the process
//! stops. If a reload removes all routes, it parks the events.

mod broker;
mod postgres;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use broker::LocalBroker;
use hookgate_api::Follower;
use hookgate_config::watch::WatchedFiles;
use hookgate_config_file::{WorkerDatabaseQueue, WorkerParts};
use hookgate_embedded::Embedded;
use hookgate_engine::pending_reload::PendingReload;
use hookgate_engine::processing::backlog::SpaceCheck;
use hookgate_history::Recorder;
use hookgate_interfaces::queue::consume::QueueId;
use hookgate_interfaces::queue::{Browse, LimitsStatus};
use hookgate_listeners::admin::WorkerSlot;
use hookgate_telemetry::target;
use hookgate_worker::hosted::{ParkingHandle, RemoteQueues, WorkerInstance, WorkerPlan};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::stores::StoreGuard;

/// The place of the worker in a process, whether or not the configuration has one yet.
pub(super) struct WorkerHost {
    pub slot: WorkerSlot,
    pub stores: StoreGuard,
    /// Set once the tenants' usage is known. Until then, no held or parked event is copied to several backlogs.
    pub space: Arc<OnceLock<SpaceCheck>>,
    /// Set if the worker reaches its queue with the SQS protocol.
    remote: OnceLock<RemoteQueues>,
    /// Set if the worker's queue is in PostgreSQL.
    database: OnceLock<WorkerDatabaseQueue>,
    embedded: Option<Arc<Embedded>>,
    history: Recorder,
    /// Set if the management API defines tenants.
    follower: OnceLock<Follower>,
    pending_reload: OnceLock<Arc<PendingReload>>,
    runtime: Handle,
    /// The admin listener's address, which is set once the process serves.
    admin: OnceLock<SocketAddr>,
    stop: CancellationToken,
    /// Cancelled when the worker's task has ended.
    stopped: CancellationToken,
}

impl WorkerHost {
    /// Creates a host without a worker. `embedded` is the queue, if it is in this process.
    pub fn new(
        embedded: Option<Arc<Embedded>>,
        stores: StoreGuard,
        history: Recorder,
        runtime: Handle,
    ) -> Self {
        Self {
            slot: WorkerSlot::default(),
            stores,
            space: Arc::default(),
            remote: OnceLock::new(),
            database: OnceLock::new(),
            embedded,
            history,
            follower: OnceLock::new(),
            pending_reload: OnceLock::new(),
            runtime,
            admin: OnceLock::new(),
            stop: CancellationToken::new(),
            stopped: CancellationToken::new(),
        }
    }

    /// Reloads the worker, or opens it if there is none yet. After an error, nothing has changed. This method blocks,
    /// and calls must not overlap.
    pub fn apply(&self, parts: WorkerParts) -> Result<(), String> {
        let WorkerParts {
            plan,
            queues,
            database_queue,
            shares_queue,
        } = parts;
        if let Some(worker) = self.slot.get() {
            let (limits, parking) = worker.fixed_changes(&plan);
            for (section, _) in [("[worker]", limits), ("[parking]", parking)]
                .iter()
                .filter(|(_, differs)| *differs)
            {
                tracing::warn!(target: target::RELOAD, "changes in {section} take effect at the next start");
            }
            worker.reload(plan);
            return Ok(());
        }
        if queues.is_none() && database_queue.is_none() && self.embedded.is_none() {
            return Err("the worker cannot read an in-memory queue".into());
        }
        let parking = plan.parking().clone();
        self.stores
            .expect_parking_file(&parking)
            .map_err(|error| error.to_string())?;
        self.warn_of_new_parking_store(&plan);
        let open_result = self.runtime.block_on(WorkerInstance::open(
            plan,
            self.stop.clone(),
            self.history.clone(),
        ));
        let worker = open_result.map_err(|error| error.to_string())?;
        let attach_future = self
            .stores
            .attach(&parking, ParkingHandle::from_worker(&worker));
        self.runtime
            .block_on(attach_future)
            .map_err(|error| error.to_string())?;
        if shares_queue {
            worker.share_queue();
        }
        let _ = self.slot.set(worker);
        if let Some(queues) = queues {
            self.remote.get_or_init(|| queues);
        }
        if let Some(queue) = database_queue {
            self.database.get_or_init(|| queue);
        }
        if let Some(admin) = self.admin.get() {
            // The new worker has none of the API's tenants yet.
            self.follower.get().inspect(|follower| follower.rebuild());
            self.spawn(*admin);
        }
        Ok(())
    }

    /// Warns if the queue has had a consumer but the parking store is new. With a wrong
    /// `parking.path`, new events would overtake the parked events of their keys.
    fn warn_of_new_parking_store(&self, plan: &WorkerPlan) {
        let summary = self.embedded.as_deref().and_then(Browse::summary);
        if summary.is_some_and(|queue| queue.limits == LimitsStatus::On)
            && let Some(directory) = plan
                .parking_directory()
                .filter(|directory| !directory.exists())
        {
            tracing::warn!(
                target: target::SERVE,
                path = %directory.display(),
                hint = "if another worker has parked events of this queue, stop and set `parking.path` to its directory",
                "creating an empty parking store for a queue that has been consumed before"
            );
        }
    }

    /// Makes the worker refresh the API's tenants through `follower`. Call this before [`Self::start`].
    pub fn set_follower(&self, follower: Follower) {
        self.follower.get_or_init(|| follower);
    }

    /// Makes the worker wait for reloads of the configuration at `path`. Call this before [`Self::start`].
    pub fn wait_for_reloads_of(&self, path: &Path, applied: &WatchedFiles) -> Arc<PendingReload> {
        Arc::clone(
            self.pending_reload
                .get_or_init(|| PendingReload::new(path, applied).into()),
        )
    }

    /// Starts delivering, now or as soon as a reload adds a worker. Call this before the first reload.
    pub fn start(&self, admin: SocketAddr) {
        let _ = self.admin.set(admin);
        if self.slot.get().is_some() {
            self.spawn(admin);
        }
    }

    fn spawn(&self, admin: SocketAddr) {
        if let Some(worker) = self.slot.get() {
            let space = Arc::clone(&self.space);
            worker.check_space_with(Box::new(move |tenant: &str, bytes: u64| {
                space.get().and_then(|check| check(tenant, bytes))
            }));
        }
        if let Some((worker, pending)) = self.slot.get().zip(self.pending_reload.get()) {
            worker.wait_for_reloads(pending);
        }
        if let Some((worker, follower)) = self.slot.get().zip(self.follower.get().cloned()) {
            worker.follow_tenants(Box::new(move |tenant| {
                let follower = follower.clone();
                Box::pin(async move { follower.refresh(&tenant).await })
            }));
        }
        let slot = Arc::clone(&self.slot);
        let remote = self.remote.get().cloned();
        let database = self.database.get().cloned();
        let embedded = self.embedded.clone();
        let stop_guard = self.stopped.clone().drop_guard();
        self.runtime.spawn(async move {
            let _ended = stop_guard;
            let Some(worker) = slot.get() else {
                return;
            };
            worker.record_admin_address(admin);
            tracing::info!(target: target::SERVE, "the worker is delivering events");
            match (remote, database, embedded) {
                (Some(queues), _, _) => Box::pin(worker.run_remote(&queues)).await,
                (None, Some(queue), _) => Box::pin(postgres::run(worker, &queue)).await,
                (None, None, Some(queues)) => {
                    let broker =
                        |queue| LocalBroker::new(Arc::clone(&queues), queue, worker.limits());
                    worker
                        .run(
                            Arc::new(broker(QueueId::Events)),
                            Some(Arc::new(broker(QueueId::Dead))),
                        )
                        .await;
                }
                (None, None, None) => {}
            }
        });
    }

    /// Completes if the worker's task ends, which before [`Self::stop`] means that it has panicked.
    pub async fn stopped(&self) {
        self.stopped.cancelled().await;
    }

    /// Stops receiving events, and waits until those in flight are finished or released.
    pub async fn stop(&self) {
        self.stop.cancel();
        if self.slot.get().is_some() {
            self.stopped().await;
        }
        self.stores.stop().await;
    }
}
