//! Watches the sources that have `expect_every`.
//!
//! An event costs nothing here, because the watcher reads the sources' counters. It uses the parking store only to add a newer
//! event now and then, and when a source seems to be silent.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use hookgate_engine::notify::silence::{Observation, SourceActivity};
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::{SilentSource, Source, Tenants};
use hookgate_listeners::admin::WorkerSlot;
use hookgate_process::clock::millis;
use hookgate_process::outage::OutageLog;
use hookgate_telemetry::{OutcomeLabel, target};
use hookgate_worker::hosted::ParkingHandle;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::backends::Backends;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The pause after a failure of the store. With [`POLL_INTERVAL`], it is within [`GRACE_PERIOD_MS`].
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The time for which a shutdown waits for the store.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// The milliseconds that another gateway has to record an event that it accepted at the last moment.
const GRACE_PERIOD_MS: u64 = 2000;

/// The longest time in milliseconds for which a gateway keeps an event to itself, or misses the end of a silence.
const MAX_INTERVAL: u64 = 60_000;

/// The number of sources that use the store at once.
const CONCURRENCY: usize = 16;

type Failure = Box<dyn std::error::Error + Send + Sync>;

struct WatchedSource {
    source: Arc<Source>,
    /// The number of events that this gateway has accepted.
    accepted: u64,
    /// The time at which that number last grew, or 0.
    last_event_at: u64,
    /// The fleet's state, as of `checked_at`.
    activity: Option<SourceActivity>,
    checked_at: u64,
    /// The time of the latest failure of the store, or 0.
    failed_at: u64,
}

impl WatchedSource {
    fn expect_every(&self) -> u64 {
        self.source.policy.expect_every.map_or(u64::MAX, millis)
    }

    fn observation(&self, now: u64) -> Observation {
        // Other gateways may have events that they could not store.
        let is_uncertain = now.abs_diff(self.failed_at) < millis(RETRY_DELAY) + GRACE_PERIOD_MS;
        Observation {
            last_event_at: self.last_event_at.min(now),
            limit: if is_uncertain {
                u64::MAX
            } else {
                self.expect_every().saturating_add(GRACE_PERIOD_MS)
            },
            now,
        }
    }

    fn update_last_event_time(&mut self, now: u64) {
        let accepted = self.source.metrics.count(OutcomeLabel::Accepted);
        if std::mem::replace(&mut self.accepted, accepted) != accepted && accepted > 0 {
            self.last_event_at = now;
        }
    }

    /// Returns whether this gateway has news for the fleet, or the fleet may have news for it.
    fn is_due(&self, now: u64, is_stopping: bool) -> bool {
        let Some(known) = self.activity else {
            return true;
        };
        let next_activity = SourceActivity::after(Some(known), self.observation(now));
        let interval = (self.expect_every() / 10).min(MAX_INTERVAL);
        let has_new_event = next_activity.last_event_at != known.last_event_at;
        next_activity.is_silent != known.is_silent
            || (has_new_event && (is_stopping || now.abs_diff(known.last_event_at) >= interval))
            || (known.is_silent && now.abs_diff(self.checked_at) >= interval)
    }

    async fn check(&mut self, store: Option<&ParkingHandle>, now: u64) -> Result<(), Failure> {
        let observation = self.observation(now);
        let activity = match store {
            Some(store) => {
                store
                    .record_activity(self.source.names(), observation)
                    .await?
            }
            None => Some(SourceActivity::after(self.activity, observation)),
        };
        let Some(activity) = activity else {
            return Ok(());
        };
        let (tenant, source) = self.source.names();
        match (
            self.activity.is_some_and(|known| known.is_silent),
            activity.is_silent,
        ) {
            (false, true) => {
                tracing::warn!(target: target::MONITOR, tenant, source, "a source has accepted no event for its `expect_every`");
            }
            (true, false) => {
                tracing::info!(target: target::MONITOR, tenant, source, "a silent source accepts events again");
            }
            _ => {}
        }
        (self.activity, self.checked_at) = (Some(activity), now);
        Ok(())
    }

    /// A source whose `expect_every` has been raised is not shown as silent, although its incident lasts until the next event.
    fn silence(&self, now: u64) -> Option<SilentSource> {
        let last_event_at = self.activity.filter(|known| known.is_silent)?.last_event_at;
        (now.saturating_sub(last_event_at) >= self.expect_every()).then(|| SilentSource {
            tenant: self.source.tenant.clone(),
            name: self.source.name.clone(),
            since: last_event_at,
        })
    }
}

struct SilenceWatcher<'a> {
    gateway: &'a Gateway<Backends>,
    /// The snapshot from which `watched` is.
    tenants: Arc<Tenants>,
    /// The sources by `TENANT/SOURCE`.
    watched: HashMap<String, WatchedSource>,
    /// The sources whose records have yet to be removed from the store.
    unwatched: Vec<String>,
    /// Whether the store has been searched for the records of sources that an earlier process watched.
    has_listed: bool,
}

impl SilenceWatcher<'_> {
    fn follow_sources(&mut self) {
        let tenants = self.gateway.tenants.load_full();
        if Arc::ptr_eq(&tenants, &self.tenants) {
            return;
        }
        let mut previously_watched = std::mem::take(&mut self.watched);
        for source in tenants
            .sources()
            .filter(|source| source.policy.expect_every.is_some())
        {
            let name = format!("{}/{}", source.tenant, source.name);
            let source = Arc::clone(source);
            let watched_source = match previously_watched.remove(&name) {
                Some(known) => WatchedSource { source, ..known },
                None => WatchedSource {
                    source,
                    accepted: 0,
                    last_event_at: 0,
                    activity: None,
                    checked_at: 0,
                    failed_at: 0,
                },
            };
            self.watched.insert(name, watched_source);
        }
        for (name, removed) in previously_watched {
            self.gateway
                .telemetry
                .set_source_silent(&removed.source.metrics, None);
            self.unwatched.push(name);
        }
        self.tenants = tenants;
    }

    /// Removes the records of the sources that have lost their `expect_every`, so that setting it again starts the time again.
    async fn forget_unwatched(&mut self, store: &ParkingHandle) -> Result<(), Failure> {
        // A failure is not retried, because a gateway that watches no source need not have access to the store.
        if self.tenants.sources().next().is_some() && !std::mem::replace(&mut self.has_listed, true)
        {
            // A tenant of the API may not have been loaded yet, and an unknown one may be another gateway's.
            let is_known = |name: &String| {
                let (tenant, source) = name.split_once('/').unwrap_or_default();
                self.tenants.is_in_file(tenant) || self.tenants.find(tenant, source).is_some()
            };
            let recorded_sources = store.watched_sources().await?;
            self.unwatched
                .extend(recorded_sources.into_iter().filter(is_known));
        }
        while let Some(name) = self.unwatched.last() {
            if !self.watched.contains_key(name) {
                store.forget_activity(name).await?;
            }
            self.unwatched.pop();
        }
        Ok(())
    }

    /// Stops at the first failure, after which the sources keep their last known state.
    async fn check_sources(
        &mut self,
        store: Option<&ParkingHandle>,
        is_stopping: bool,
    ) -> Result<(), Failure> {
        let now = self.gateway.clock.wall_ms();
        let mut due_checks = Vec::new();
        for watched in self.watched.values_mut() {
            watched.update_last_event_time(now);
            if watched.is_due(now, is_stopping) {
                due_checks.push(watched.check(store, now));
            }
        }
        let mut checks = stream::iter(due_checks).buffer_unordered(CONCURRENCY);
        while let Some(checked) = checks.next().await {
            checked?;
        }
        Ok(())
    }

    fn publish(&self) {
        let now = self.gateway.clock.wall_ms();
        let mut silent_sources = Vec::new();
        for watched in self.watched.values() {
            let silence = watched.silence(now);
            self.gateway
                .telemetry
                .set_source_silent(&watched.source.metrics, Some(silence.is_some()));
            silent_sources.extend(silence);
        }
        silent_sources.sort_unstable();
        self.gateway.silent_sources.store(Arc::new(silent_sources));
    }

    /// Never returns.
    async fn watch(&mut self, find_store: impl Fn() -> Option<ParkingHandle>) {
        let outage = OutageLog::new(Arc::clone(&self.gateway.clock));
        let mut had_store = false;
        loop {
            self.follow_sources();
            let store = find_store();
            if store.is_some() && !std::mem::replace(&mut had_store, true) {
                // A worker can start at a reload, and its store may know of an earlier silence.
                for watched in self.watched.values_mut() {
                    watched.activity = None;
                }
            }
            let mut result = self.check_sources(store.as_ref(), false).await;
            self.publish();
            match &store {
                Some(store) if result.is_ok() => result = self.forget_unwatched(store).await,
                Some(_) => {}
                None => self.unwatched.clear(),
            }
            if let Err(error) = &result {
                let now = self.gateway.clock.wall_ms();
                for watched in self.watched.values_mut() {
                    watched.failed_at = now;
                }
                if !self.watched.is_empty()
                    && let Some(line) = outage.failed("silence")
                {
                    tracing::warn!(target: target::MONITOR, %error, left_out = line.suppressed, "silent sources are not noticed until the parking store can be used");
                }
            }
            sleep(if result.is_ok() {
                POLL_INTERVAL
            } else {
                RETRY_DELAY
            })
            .await;
        }
    }
}

/// The task that watches a gateway's sources.
pub(super) struct SilenceTask {
    stop: oneshot::Sender<()>,
    task: AbortOnDropHandle<()>,
}

impl SilenceTask {
    /// Uses the parking store of the worker in this process, or else `remote`.
    pub fn start(
        gateway: Arc<Gateway<Backends>>,
        worker: WorkerSlot,
        remote: Option<ParkingHandle>,
    ) -> Self {
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(async move {
            let store = || {
                worker
                    .get()
                    .map(ParkingHandle::from_worker)
                    .or_else(|| remote.clone())
            };
            let mut watcher = SilenceWatcher {
                gateway: &gateway,
                tenants: Arc::default(),
                watched: HashMap::new(),
                unwatched: Vec::new(),
                has_listed: false,
            };
            tokio::select! {
                () = watcher.watch(&store) => {}
                _ = stopped => {}
            }
            let _ = watcher.check_sources(store().as_ref(), true).await;
        });
        Self {
            stop,
            task: AbortOnDropHandle::new(task),
        }
    }

    /// Stores the time of the events that only this gateway knows of.
    pub async fn stop(self) {
        drop(self.stop);
        let _ = timeout(FLUSH_TIMEOUT, self.task).await;
    }
}
