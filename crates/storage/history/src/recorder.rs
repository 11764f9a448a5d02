//! Buffers records for the thread that writes them.
//!
//! Recording never waits for the store. If the buffer is full, the record is discarded and counted in a gap. Only
//! [`Recorder::flush`] waits, and only while the store keeps up.

mod buffer;
mod counters;
mod pointers;
mod recent;
mod sampler;
mod trimmer;
mod writer;

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use buffer::{Buffer, Change, Target};
pub use counters::RecorderCounters;
use hookgate_interfaces::history::HistorySink;
use hookgate_message::{Message, Received};
use hookgate_process::clock::{SharedClock, SystemClock, millis};
use hookgate_process::outage::OutageLog;
use recent::RecentEvents;
use sampler::Sampler;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use trimmer::TenantRetentions;

use crate::activity::Tally;
use crate::key;
use crate::record::{DeliveryRecord, EventRecord, Record, Step, tenant_of};
use crate::settings::{HistorySettings, Location};

/// The maximum time that [`Recorder::flush`] waits.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum time that [`Recorder::close`] waits.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// A smaller body is copied, because it may be part of a much larger read buffer, which it would keep alive.
const MIN_SHARED_BODY_SIZE: usize = 64 << 10;

/// How far the writer has come.
#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    /// The number of records that have been written or given up.
    finished: u64,
    /// Set from a failure or a timeout until the store responds quickly again.
    is_behind: bool,
    /// The number of times that all counts have been stored on request, or given up.
    count_flushes: u64,
}

/// The state that a recorder shares with its writer.
struct Shared {
    buffer: Mutex<Buffer>,
    recent: RecentEvents,
    tally: Mutex<Tally>,
    retentions: Mutex<TenantRetentions>,
    /// Wakes the writer.
    wake: Condvar,
    progress: watch::Sender<Progress>,
    metrics: RecorderCounters,
    /// Whether the writer has opened the store. It then does not create it again in PostgreSQL, so that it can be restored.
    has_opened: AtomicBool,
    awaits_restore: AtomicBool,
    outage: OutageLog,
    clock: SharedClock,
}

impl Shared {
    fn buffer(&self) -> MutexGuard<'_, Buffer> {
        self.buffer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn retentions(&self) -> MutexGuard<'_, TenantRetentions> {
        self.retentions
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Stops the waits of [`Recorder::flush`], and counts a gap from `since`.
    fn mark_behind(&self, since: u64) {
        self.recent.forget_all();
        self.buffer().extend_gap(since, self.clock.wall_ms(), 0);
        self.progress.send_modify(|progress| {
            progress.is_behind = true;
            self.metrics.behind.set(1);
        });
        self.wake.notify_one();
    }
}

struct RecorderState {
    shared: Arc<Shared>,
    is_enabled: AtomicBool,
    has_writer: AtomicBool,
    /// The number of times that the settings have been set, and their store.
    location: Mutex<(u64, Option<Location>)>,
    serial: AtomicU32,
    duplicates: Sampler,
    rejections: Sampler,
    /// Set once a task copies the bodies of `pointers`.
    copies_bodies: OnceLock<()>,
    pointers: watch::Sender<pointers::Pointers>,
}

impl Drop for RecorderState {
    fn drop(&mut self) {
        self.shared.buffer().is_closed = true;
        self.shared.wake.notify_one();
    }
}

/// A handle through which a process records its history. It does nothing until it is [configured](Self::configure).
#[derive(Clone)]
pub struct Recorder(Arc<RecorderState>);

impl Default for Recorder {
    fn default() -> Self {
        Self::new(Arc::new(SystemClock), RecorderCounters::default())
    }
}

impl Recorder {
    /// Creates a recorder that is off.
    pub fn new(clock: SharedClock, metrics: RecorderCounters) -> Self {
        Self(Arc::new(RecorderState {
            shared: Arc::new(Shared {
                buffer: Mutex::default(),
                recent: RecentEvents::default(),
                tally: Mutex::default(),
                retentions: Mutex::default(),
                wake: Condvar::new(),
                progress: watch::Sender::default(),
                metrics,
                has_opened: AtomicBool::new(false),
                awaits_restore: AtomicBool::new(false),
                outage: OutageLog::new(Arc::clone(&clock)),
                clock,
            }),
            is_enabled: AtomicBool::new(false),
            has_writer: AtomicBool::new(false),
            location: Mutex::default(),
            // Half of the range is left, so that the numbers rarely wrap.
            serial: AtomicU32::new(fastrand::u32(..1 << 31)),
            duplicates: Sampler::new(u32::MAX),
            rejections: Sampler::new(sampler::REJECTIONS_IN_TOTAL),
            copies_bodies: OnceLock::new(),
            pointers: watch::Sender::default(),
        }))
    }

    /// Turns recording on or off, or changes its settings. The writer opens the store, and logs any error.
    pub fn configure(&self, settings: Option<HistorySettings>) {
        if let Some(HistorySettings { retention, .. }) = settings {
            self.0.duplicates.set_retention(retention);
            self.0.rejections.set_retention(retention);
        }
        self.set_target(settings.map(|settings| (settings.location, Some(settings.retention))));
    }

    /// Replaces the retentions of the configuration file's tenants. One that exceeds the history's own has no effect.
    pub fn set_file_retentions(&self, retentions: HashMap<String, Duration>) {
        self.0.shared.retentions().in_file = retentions;
    }

    /// Sets or removes the retention of a tenant of the management API.
    pub fn set_tenant_retention(&self, tenant: &str, retention: Option<Duration>) {
        let api_retentions = &mut self.0.shared.retentions().in_api;
        match retention {
            Some(retention) => api_retentions.insert(tenant.to_owned(), retention),
            None => api_retentions.remove(tenant),
        };
    }

    /// Sets whether a missing store in PostgreSQL must be left to a restore. It is created when that wait ends.
    pub fn await_restore(&self, is_awaited: bool) {
        let shared = &self.0.shared;
        if shared.awaits_restore.swap(is_awaited, Relaxed) && !is_awaited {
            shared.has_opened.store(false, Relaxed);
        }
    }

    /// Returns whether the store is about to be opened or created. This ends with the writer's first success or failure.
    pub fn is_opening(&self) -> bool {
        let shared = &self.0.shared;
        self.0.is_enabled.load(Relaxed)
            && !shared.has_opened.load(Relaxed)
            && !shared.progress.borrow().is_behind
    }

    /// Returns whether the store fails or is slow, so that it may lack the latest records.
    pub fn is_behind(&self) -> bool {
        self.0.shared.progress.borrow().is_behind
    }

    /// Waits up to a second until [`Self::is_opening`] ends, so that a command finds the store of a process that is ready.
    pub async fn wait_until_open(&self) {
        let mut progress = self.0.shared.progress.subscribe();
        let opening_finished =
            async { while self.is_opening() && progress.changed().await.is_ok() {} };
        let _ = timeout(FLUSH_TIMEOUT, opening_finished).await;
    }

    /// Records to an existing store without creating anything in it. This is for commands, which may run as another user.
    pub fn attach(&self, location: Location) {
        self.set_target(Some((location, None)));
    }

    fn set_target(&self, target: Option<Target>) {
        let state = &*self.0;
        let shared = &self.0.shared;
        if target.is_some() && !state.has_writer.swap(true, Relaxed) {
            let writer = writer::Writer::new(Arc::clone(shared));
            if let Err(error) = std::thread::Builder::new()
                .name("history".into())
                .spawn(|| writer.run())
            {
                state.has_writer.store(false, Relaxed);
                return tracing::error!(%error, "the history cannot be recorded");
            }
        }
        let mut location = state
            .location
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        *location = (
            location.0 + 1,
            target.as_ref().map(|(location, _)| location.clone()),
        );
        state.is_enabled.store(target.is_some(), Relaxed);
        shared.recent.forget_all();
        shared.buffer().change = Some(Change(target));
        shared.wake.notify_one();
    }

    /// Returns a number that changes with the settings, and the store unless the history is off.
    pub fn location(&self) -> (u64, Option<Location>) {
        self.0
            .location
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Returns whether records are stored. Callers check this before they build a record.
    pub fn is_enabled(&self) -> bool {
        self.0.is_enabled.load(Relaxed)
    }

    /// Buffers a record. Returns false if it was discarded.
    fn push(&self, record: Record) -> bool {
        let shared = &self.0.shared;
        let push_result = shared.buffer().push(record);
        match &push_result {
            Ok(true) => shared.wake.notify_one(),
            Ok(false) => {}
            Err(record) => self.count_lost(record.time()),
        }
        push_result.is_ok()
    }

    /// Adds a record of the time `at` to the gap.
    fn count_lost(&self, at: Option<u64>) {
        let shared = &self.0.shared;
        let now = self.0.shared.clock.wall_ms();
        shared.buffer().extend_gap(at.unwrap_or(now), now, 1);
        shared.metrics.lost.inc();
    }

    /// Records an event.
    pub fn record_event(&self, mut record: EventRecord) {
        if record.message.body.len() < MIN_SHARED_BODY_SIZE && !record.message.body.is_unique() {
            record.message.body = record.message.body.to_vec().into();
        }
        let pointer = record.message.object().map(|_| record.message.clone());
        let recent = &self.0.shared.recent;
        let hash = recent.hash(&record.message);
        if self.push(Record::Event(record))
            && let Some(hash) = hash
        {
            recent.insert(hash);
        }
        if let Some(pointer) = pointer {
            self.add_pointer(pointer);
        }
    }

    /// Records what has just happened to an event.
    pub fn record_step(&self, event: &Received<'_>, step: Step) {
        self.push(Record::Step {
            event: key::from_context(&event.context),
            tenant: event.tenant.to_owned(),
            at: self.0.shared.clock.wall_ms(),
            serial: self.0.serial.fetch_add(1, Relaxed),
            step,
        });
    }

    /// Counts a duplicate of an event, and returns whether to record it. Anyone who has captured a delivery can repeat it.
    pub fn should_sample_duplicate(&self, source: (&str, &str), id: &str) -> bool {
        self.should_sample(&self.0.duplicates, source.0, (source, id), |tally, now| {
            tally.count_duplicate(source.0, now);
        })
    }

    /// Notes that a source accepted a request of its provider at the time `at`, although that queued no event.
    pub fn record_source_success(&self, source: (&str, &str), at: u64) {
        if self.is_enabled() {
            self.0.shared.tally().record_source_success(source, at);
        }
    }

    /// Counts a rejection, and returns whether to record another one of this kind for the source.
    pub fn should_sample_rejection(&self, source: &str, kind: &str) -> bool {
        self.should_sample(
            &self.0.rejections,
            tenant_of(source),
            (source, kind),
            |tally, now| {
                tally.count_rejected(source, kind, now);
            },
        )
    }

    fn should_sample(
        &self,
        sampler: &Sampler,
        tenant: &str,
        class: impl std::hash::Hash,
        count: impl FnOnce(&mut Tally, u64),
    ) -> bool {
        if !self.is_enabled() {
            return false;
        }
        let now = self.0.shared.clock.wall_ms();
        count(&mut self.0.shared.tally(), now);
        let is_sampled = sampler.admits(tenant, class, self.0.shared.clock.monotonic());
        if !is_sampled {
            self.0.shared.metrics.unsampled.inc();
        }
        is_sampled
    }

    /// Records a duplicate or a rejection that has been sampled.
    pub fn record_delivery(&self, record: DeliveryRecord) {
        let sampler = if record.status == 0 {
            &self.0.duplicates
        } else {
            &self.0.rejections
        };
        let record = Record::Delivery(record);
        sampler.count_bytes(record.tenant(), record.size() as u64);
        self.push(record);
    }

    /// Has the buffered records written now, and returns the number of records that they complete.
    fn request_flush(&self) -> u64 {
        let (target, is_news) = self.0.shared.buffer().request_flush();
        if is_news {
            self.0.shared.wake.notify_one();
        }
        target
    }

    /// Waits up to a second for the earlier records to be stored. After a timeout or a failure, calls return at once
    /// until the store keeps up again.
    pub async fn flush(&self) {
        let shared = &self.0.shared;
        if !self.is_enabled() || shared.progress.borrow().is_behind {
            return;
        }
        let flush_target = self.request_flush();
        let mut progress = shared.progress.subscribe();
        let flush_finished =
            progress.wait_for(|progress| progress.finished >= flush_target || progress.is_behind);
        if timeout(FLUSH_TIMEOUT, flush_finished).await.is_err() {
            shared.mark_behind(shared.clock.wall_ms().saturating_sub(millis(FLUSH_TIMEOUT)));
            if let Some(line) = shared.outage.failed("slow") {
                tracing::warn!(
                    left_out = line.suppressed,
                    "the history store is too slow: events no longer wait for it"
                );
            }
        }
    }

    /// Waits a few seconds for the remaining records and counts at shutdown, and logs what is lost.
    pub async fn close(&self) {
        if !self.is_enabled() {
            return;
        }
        self.close_pointers().await;
        let shared = &self.0.shared;
        let target = self.request_flush();
        let mut progress = shared.progress.subscribe();
        let flushes = progress.borrow().count_flushes;
        let deadline = Instant::now() + CLOSE_TIMEOUT;
        shared.buffer().are_counts_due = true;
        shared.wake.notify_one();
        let stored =
            progress.wait_for(|progress| progress.finished >= target && !progress.is_behind);
        if timeout_at(deadline, stored).await.is_ok() {
            let counts_flushed = progress.wait_for(|progress| progress.count_flushes > flushes);
            if timeout_at(deadline, counts_flushed).await.is_err() {
                tracing::warn!(
                    "the counts of the last seconds were not written to the history in time"
                );
            }
        } else {
            let unwritten_count = target.saturating_sub(shared.progress.borrow().finished);
            let gap = shared.buffer().unstored_gap().map(|(_, gap)| gap);
            let lost = unwritten_count + gap.map_or(0, |gap| gap.lost);
            let since_ms = gap.map(|gap| gap.from);
            tracing::error!(
                lost,
                since_ms,
                "the history is incomplete, and searches will not report this gap"
            );
        }
    }
}

#[async_trait]
impl HistorySink for Recorder {
    fn is_enabled(&self) -> bool {
        Self::is_enabled(self)
    }

    fn has_recorded(&self, message: &Message) -> bool {
        let recent = &self.0.shared.recent;
        recent
            .hash(message)
            .is_some_and(|hash| recent.contains(hash))
    }

    fn message(&self, message: Message) {
        self.record_event(EventRecord {
            message,
            queued_at: 0,
            fields: Vec::new(),
        });
    }

    fn step(&self, event: &Received<'_>, step: Step) {
        Self::record_step(self, event, step);
    }

    async fn flush(&self, message: Option<&Message>) {
        match message {
            Some(message) => self.flush_event(message).await,
            None => Self::flush(self).await,
        }
    }
}
