//! Polls the store, so that a pause applies to all workers and any worker drains any backlog.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hookgate_backlog::settings::BacklogSettings;
use hookgate_backlog::{BacklogSize, BacklogSnapshot, ParkingError};
use hookgate_policy::broker::RETRY_DELAY;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::log_target;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::{BacklogRuntime, BacklogWorker};

/// How often the age of each backlog is read, and its due keys are searched without a local reason.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The number of destinations whose ages are read concurrently.
const CONCURRENT_READS: usize = 16;

/// How long a command waits for a new reading before it uses the previous one.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

impl BacklogRuntime {
    /// Returns a snapshot that is no older than this call, unless the store is slow or failing.
    pub async fn current(&self) -> Arc<BacklogSnapshot> {
        let (request, receiver) = oneshot::channel();
        let mut requests = self.poll_requests.lock().await;
        requests.retain(|request| !request.is_closed());
        requests.push(request);
        drop(requests);
        self.refresh.notify_one();
        let _ = timeout(READ_TIMEOUT, receiver).await;
        self.backlog.snapshot.load_full()
    }
}

impl<D: Deliver> BacklogWorker<D> {
    /// Polls the store until the future is dropped.
    pub(crate) async fn monitor(&self) {
        // A handover has to release its lease at shutdown, so it must outlive this future.
        let worker = self.clone();
        self.runtime.spawn(async move {
            let sweeps = Box::pin(worker.sweep_until_stopped());
            worker
                .runtime
                .grace_expired
                .run_until_cancelled(sweeps)
                .await;
        });
        let cleanup_loop = async {
            loop {
                sleep(SLOW_POLL_INTERVAL).await;
                // The polls log a failure of the store.
                let _ = Box::pin(self.remove_deleted_pauses()).await;
            }
        };
        tokio::join!(self.poll_forever(), cleanup_loop);
    }

    async fn poll_forever(&self) {
        let mut last_full = Instant::now();
        loop {
            let is_full = last_full.elapsed() >= SLOW_POLL_INTERVAL;
            if is_full {
                last_full = Instant::now();
            }
            let requests = std::mem::take(&mut *self.runtime.poll_requests.lock().await);
            if let Err(error) = self.poll(is_full || !requests.is_empty()).await {
                if let Some(line) = self.work.telemetry.parking_error_permit("overview") {
                    tracing::error!(
                        target: log_target::EVENTS, %error, left_out = line.suppressed,
                        "the parking store failed: backlogs and pauses cannot be read"
                    );
                }
                sleep(RETRY_DELAY).await;
            }
            drop(requests);
            let interval = self.runtime.backlog.store.poll_interval();
            let _ = timeout(interval, self.runtime.refresh.notified()).await;
        }
    }

    /// Reads the settings and totals. Reads the ages only of new backlogs, unless `is_full`.
    pub(crate) async fn poll(&self, is_full: bool) -> Result<(), ParkingError> {
        let backlog = &self.runtime.backlog;
        let _refreshing = self.runtime.refreshing.lock().await;
        let overview = backlog.store.overview().await?;
        let old_snapshot = backlog.snapshot.load_full();
        let mut settings = BacklogSettings::of(&overview)?;
        self.work.routing.switches.load(&overview.settings);
        self.synchronize_pauses(&mut settings).await;
        let mut events = BTreeMap::<String, u64>::new();
        for ((destination, _), count) in overview.totals {
            *events.entry(destination).or_default() += count;
        }
        let is_paused_and_unchanged = |name: &str, events| {
            self.is_paused_and_unchanged(name, events, &old_snapshot, &settings)
        };
        let sizes = stream::iter(events).map(|(name, events)| {
            let known_oldest = old_snapshot
                .sizes
                .get(&name)
                .and_then(|size| size.oldest)
                .filter(|oldest| {
                    !is_full || (*oldest <= wall_ms() && is_paused_and_unchanged(&name, events))
                });
            async move {
                let oldest = match known_oldest {
                    Some(oldest) => Some(oldest),
                    None => backlog.store.oldest(&name).await?,
                };
                Ok::<_, ParkingError>((name, BacklogSize { events, oldest }))
            }
        });
        let sizes: BTreeMap<_, _> = sizes
            .buffer_unordered(CONCURRENT_READS)
            .try_collect()
            .await?;
        let snapshot = Arc::new(BacklogSnapshot { settings, sizes });
        backlog.snapshot.store(Arc::clone(&snapshot));
        self.work
            .telemetry
            .set_backlog_gauges(&snapshot, &old_snapshot, wall_ms());
        self.runtime.loaded.cancel();
        if is_full && backlog.store.is_shared() {
            self.close_idle_circuits(&snapshot);
        }
        for (name, size) in &snapshot.sizes {
            if (is_full
                && !self.is_paused_and_unchanged(
                    name,
                    size.events,
                    &old_snapshot,
                    &snapshot.settings,
                ))
                || old_snapshot
                    .sizes
                    .get(name)
                    .is_none_or(|before| before.events != size.events)
            {
                self.wake(name);
            }
        }
        Ok(())
    }

    /// Returns whether a backlog has been paused, and has kept its size, since the previous poll. Reading it would find
    /// nothing new.
    fn is_paused_and_unchanged(
        &self,
        name: &str,
        events: u64,
        before: &BacklogSnapshot,
        settings: &BacklogSettings,
    ) -> bool {
        let pause = settings.pause(name);
        // The backlog of a removed destination has to be parked, even during a pause.
        let is_paused = pause.since.is_some()
            && pause == before.settings.pause(name)
            && self.work.routing.load().get(name).is_some();
        (is_paused || self.work.routing.is_owner_held(name))
            && before.sizes.get(name).map(|size| size.events) == Some(events)
    }

    /// Closes the open circuits of destinations whose backlog is empty. Another worker may have drained it, which leaves
    /// this one without an event with which to probe.
    fn close_idle_circuits(&self, snapshot: &BacklogSnapshot) {
        for (name, active) in self.work.routing.load().iter() {
            let breaker = &active.destination.breaker;
            if breaker.is_open()
                && !breaker.is_paused()
                && !snapshot.sizes.contains_key(name)
                && breaker
                    .time_open()
                    .is_some_and(|open| open >= SLOW_POLL_INTERVAL)
            {
                breaker.close_circuit();
            }
        }
    }
}
