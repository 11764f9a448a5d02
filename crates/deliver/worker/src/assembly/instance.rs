//! A worker whose parking store is open. It runs the engine and applies reloads, but has no listener of its own.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hookgate_backlog::ParkingError;
use hookgate_config::schema::LimitScope;
use hookgate_destinations::ConfiguredDestination;
use hookgate_engine::limits::Limits;
use hookgate_engine::pending_reload::PendingReload;
use hookgate_engine::processing::Processor;
use hookgate_engine::processing::large::LargeBodies;
use hookgate_engine::queue::Engine;
use hookgate_engine::telemetry::Telemetry;
use hookgate_history::Recorder;
use hookgate_parking::any::{AnyParking, ParkingSettings};
use hookgate_parking::file::layout::ADMIN_FILE;
use hookgate_payloads::{PayloadLocation, PayloadStore};
use hookgate_policy::broker::Broker;
use hookgate_policy::destination::Deliver;
use hookgate_policy::log_target;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::plan::{RemoteQueues, WorkerPlan};
use super::trace::start_span;
use super::{lost_stores, parking_format};

/// A queue and its dead-letter queue.
type QueuePair = (Arc<dyn Broker>, Option<Arc<dyn Broker>>);

/// A worker that has been opened from a [`WorkerPlan`].
pub struct WorkerInstance<D = ConfiguredDestination> {
    pub(crate) work: Arc<Processor<D>>,
    pub(crate) store: Arc<AnyParking>,
    history: Recorder,
    payloads: Option<Arc<PayloadStore>>,
    limits: Limits,
    parking: ParkingSettings,
    awaits_migration: AtomicBool,
    /// Held while the routing is replaced.
    change_lock: Mutex<()>,
}

impl<D: Deliver> WorkerInstance<D> {
    /// Opens the parking store. Cancelling `stop` starts the worker's shutdown.
    pub async fn open(
        plan: WorkerPlan<D>,
        stop: CancellationToken,
        history: Recorder,
    ) -> Result<Self, ParkingError> {
        let mut telemetry = Telemetry::with_history(Arc::new(history.clone()));
        telemetry.start_span = start_span;
        telemetry.unavailable_destinations(plan.routing.newly_unavailable(None).len());
        let store = AnyParking::open(&plan.parking, plan.aws_proxy).await?;
        let payloads = plan
            .payloads
            .map(|location| PayloadStore::new(location, telemetry.payload_errors.clone()));
        let mut processor = Processor::new(
            plan.routing,
            store.backlog_store(),
            Arc::new(telemetry),
            stop,
            &plan.limits,
        );
        processor.share_rates(plan.limit_scope == LimitScope::Fleet);
        if let Some(store) = payloads.clone() {
            let parking = Arc::clone(&processor.parking);
            let is_in_database = matches!(store.location(), PayloadLocation::Postgres { .. });
            processor.large = LargeBodies::new(store, parking, plan.limits.max_bytes);
            processor.large.marks_finished = is_in_database;
        }
        Ok(Self {
            work: Arc::new(processor),
            store: Arc::new(store),
            history,
            payloads,
            limits: plan.limits,
            parking: plan.parking,
            awaits_migration: AtomicBool::new(false),
            change_lock: Mutex::default(),
        })
    }

    /// Makes events without a route wait for a pending reload.
    pub fn wait_for_reloads(&self, pending: &Arc<PendingReload>) {
        self.work
            .routing
            .pending_reload
            .get_or_init(|| Arc::clone(pending));
    }

    /// Leaves the queue to its other consumers until a route exists. Call this before the worker runs.
    pub fn share_queue(&self) {
        self.work.routing.shares_queue.store(true, Relaxed);
    }

    /// Returns the limits on in-flight messages.
    pub fn limits(&self) -> Limits {
        self.limits.clone()
    }

    pub(crate) fn history(&self) -> &Recorder {
        &self.history
    }

    fn admin_file(&self) -> Option<PathBuf> {
        Some(self.parking.directory()?.join(ADMIN_FILE))
    }

    /// Records the admin listener's address beside a parking file, until the worker stops.
    pub fn record_admin_address(&self, address: SocketAddr) {
        if let Some(Err(error)) = self
            .admin_file()
            .map(|file| std::fs::write(file, address.to_string()))
        {
            tracing::warn!(target: log_target::WORKER, %error, "the admin listener's address cannot be saved");
        }
    }

    /// Processes the events of `queue` until the worker is stopped, then drains.
    pub async fn run(&self, queue: Arc<dyn Broker>, dead_letters: Option<Arc<dyn Broker>>) {
        self.run_all(vec![(queue, dead_letters)], &[]).await;
    }

    /// `queues` has the shared queue, followed by the separate queues with these `names`.
    async fn run_all(&self, queues: Vec<QueuePair>, names: &[&String]) {
        let mut queues = queues.into_iter();
        let Some((queue, dead_letters)) = queues.next() else {
            return;
        };
        let is_current =
            parking_format::wait(&self.store, &self.work.telemetry, &self.awaits_migration);
        if (self.work.stop.run_until_cancelled(is_current).await).is_some() {
            self.deliver((queue, dead_letters), queues.zip(names.iter().copied()))
                .await;
        }
        // The store is still locked, so the file cannot belong to the next worker.
        let _ = self.admin_file().map(std::fs::remove_file);
    }

    async fn deliver(
        &self,
        (queue, dead_letters): QueuePair,
        separate_queues: impl Iterator<Item = (QueuePair, &String)>,
    ) {
        let engine = Engine::new(
            queue,
            dead_letters,
            Arc::clone(&self.work),
            self.limits.clone(),
        );
        let other_engines: Vec<_> = separate_queues
            .map(|((queue, dead), name)| engine.for_queue(name, queue, dead))
            .collect();
        let mut background_tasks = JoinSet::new();
        background_tasks.spawn(Arc::clone(&engine).prune(other_engines.clone()));
        let store = Arc::clone(&self.work.parking);
        background_tasks.spawn(async move { store.reclaim_space().await });
        if let Some(kept_bodies) = self.work.kept_bodies() {
            background_tasks.spawn(kept_bodies.clean_up());
        }
        if let Some(store) = &self.payloads {
            background_tasks.spawn(self.history().clone().copy_large_bodies(Arc::clone(store)));
        }
        self.watch_stores(&mut background_tasks);
        let mut replay_tasks = JoinSet::new();
        replay_tasks.spawn(hookgate_replay::run(
            Arc::clone(&self.work),
            self.history.clone(),
            self.limits.drain,
        ));
        engine.run_with(&other_engines).await;
        replay_tasks.join_next().await;
        background_tasks.shutdown().await;
    }

    fn watch_stores(&self, tasks: &mut JoinSet<()>) {
        let parking = || Arc::clone(&self.store);
        if self.parking.directory().is_none() {
            tasks.spawn(parking_format::watch(parking()));
            tasks.spawn(lost_stores::watch_parking(
                parking(),
                Arc::clone(&self.work.telemetry),
            ));
        }
        tasks.spawn(lost_stores::watch_history(parking(), self.history.clone()));
        let payloads = self.payloads.as_deref().map(PayloadStore::location);
        if let Some(location) = payloads.filter(|location| location.directory().is_none()) {
            tasks.spawn(lost_stores::watch_payloads(parking(), location.clone()));
        }
    }

    /// Describes why the parking store cannot be used, if it needs a migration or is not the one that this worker started with.
    pub fn parking_problem(&self) -> Option<&'static str> {
        if self.awaits_migration.load(Relaxed) {
            return Some(parking_format::MIGRATION_MESSAGE);
        }
        (self.work.telemetry.parking_lost.get() > 0).then_some(lost_stores::PARKING_LOST_MESSAGE)
    }

    /// Like [`Self::run`], for queues that are reached with the SQS protocol.
    pub async fn run_remote(&self, queues: &RemoteQueues) {
        let mut warning = JoinSet::new();
        let parking = Arc::clone(&self.store);
        let urls = queues.urls();
        warning.spawn(async move {
            if let Some(changed) = parking.record_urls(&urls).await {
                tracing::warn!(target: log_target::WORKER, "{changed}");
            }
        });
        let names: Vec<_> = queues.separate.keys().collect();
        let broker = |client| -> Arc<dyn Broker> { Arc::new(client) };
        let clients = queues.clients().await.into_iter();
        let brokers = clients.map(|(queue, dead)| (broker(queue), dead.map(broker)));
        self.run_all(brokers.collect(), &names).await;
        // The tasks keep the parking store open.
        warning.shutdown().await;
    }

    /// Returns whether the limits of `plan`, and whether its parking store, differ from those of this worker. Neither
    /// can be reloaded.
    pub fn fixed_changes(&self, plan: &WorkerPlan<D>) -> (bool, bool) {
        (
            self.limits != plan.limits,
            !self.parking.can_change_to(&plan.parking),
        )
    }

    /// Applies the destinations, routes and retry policy of `plan`.
    pub fn reload(&self, plan: WorkerPlan<D>) {
        let _changing = self.lock_routing();
        self.work.share_rates(plan.limit_scope == LimitScope::Fleet);
        self.work.reload(plan.routing);
    }

    pub(crate) fn lock_routing(&self) -> MutexGuard<'_, ()> {
        self.change_lock
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts an attempt to reload the configuration.
    pub fn count_reload(&self, is_applied: bool) {
        self.work.telemetry.reloaded(is_applied);
    }
}
