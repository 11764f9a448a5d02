//! A replay job that this worker has taken: its lease, its stored progress, and the selection of its events.

use std::collections::HashSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_engine::processing::Processor;
use hookgate_history::{
    EventSummary, HistoryError, HistoryStore, ItemChanges, LeaseStatus, MAX_PAGE, Order, Recorder,
    Replay, ReplayItem, ReplayLease, ReplayOutcome, ReplayProgress, StoreThread,
};
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::Deliver;
use hookgate_policy::log_target;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::attempt::target_destinations;
use crate::lease_duration;
use crate::queue::EarlierFailures;

/// The interval between renewals of the lease. A renewal also reports a cancellation.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// How long before the end of its lease a worker gives a job up.
const LEASE_MARGIN: Duration = Duration::from_secs(2);

/// The reason why a worker gives a job up. Any worker continues it after the lease has expired.
#[derive(Debug, thiserror::Error)]
pub(super) enum Interruption {
    #[error(transparent)]
    Store(#[from] HistoryError),
    #[error(transparent)]
    Parking(#[from] ParkingError),
    #[error("the lease could not be renewed in time")]
    Expired,
    #[error("another worker has taken the job")]
    LeaseLost,
    #[error("an attempt panicked")]
    Panic,
}

pub(super) struct Job<D> {
    pub work: Arc<Processor<D>>,
    /// The job as it was taken.
    pub replay: Arc<Replay>,
    pub progress: ReplayProgress,
    pub failures: EarlierFailures,
    /// The changes that `progress` counts, but that are not stored yet.
    unsaved: ItemChanges,
    history: Recorder,
    store: StoreThread,
    lease: ReplayLease,
    /// The time just before the latest renewal was sent.
    renewed: Instant,
    is_cancelled: bool,
    stop: CancellationToken,
}

impl<D: Deliver> Job<D> {
    pub fn new(
        work: Arc<Processor<D>>,
        history: Recorder,
        store: StoreThread,
        (lease, renewed): (ReplayLease, Instant),
        replay: Replay,
        stop: CancellationToken,
    ) -> Self {
        Self {
            work,
            progress: replay.progress.clone(),
            is_cancelled: replay.cancelled.is_some(),
            replay: Arc::new(replay),
            failures: EarlierFailures::new(),
            unsaved: ItemChanges::default(),
            history,
            store,
            lease,
            renewed,
            stop,
        }
    }

    /// Ends the job if all items have an outcome or it has been cancelled. Otherwise leaves it to another worker.
    pub async fn close(&mut self, is_sent: bool) -> Result<(), Interruption> {
        let lease = self.lease;
        self.progress.waiting_for.clear();
        self.save().await?;
        if !is_sent && !self.is_cancelled {
            return self
                .call(move |store| store.release_replay(lease))
                .await
                .map(drop);
        }
        loop {
            let started_at = Instant::now();
            match self
                .call(move |store| store.finish_replay(lease, wall_ms()))
                .await?
            {
                None => {
                    self.renewed = started_at;
                    // SQLite's lock is not fair. This leaves it to the recorders for half of the time.
                    sleep(started_at.elapsed().min(RENEWAL_INTERVAL)).await;
                }
                Some(LeaseStatus::Lost) => return Err(Interruption::LeaseLost),
                Some(LeaseStatus::Held | LeaseStatus::Cancelled) => break,
            }
        }
        let counts = self.progress.counts;
        tracing::info!(
            target: log_target::WORKER,
            replay = self.replay.id,
            total = self.progress.total,
            delivered = counts.get(ReplayOutcome::Delivered),
            undelivered = counts.undelivered(),
            cancelled = self.is_cancelled,
            "a replay job has ended"
        );
        Ok(())
    }

    /// Returns whether the job has been cancelled, must make room for another one, or the worker is stopping.
    pub fn must_stop(&self) -> bool {
        self.is_cancelled || self.stop.is_cancelled()
    }

    /// Returns the time until which this worker may act on the job.
    pub fn lease_end(&self) -> Instant {
        self.renewed + lease_duration() - LEASE_MARGIN
    }

    /// Calls the store, for no longer than the lease lasts.
    pub async fn call<T: Send + 'static>(
        &self,
        work: impl FnMut(&mut HistoryStore) -> Result<T, HistoryError> + Send + 'static,
    ) -> Result<T, Interruption> {
        let result = timeout_at(self.lease_end(), self.store.call(work)).await;
        Ok(result.map_err(|_| Interruption::Expired)??)
    }

    fn count_outcome(&mut self, outcome: ReplayOutcome) {
        self.progress.counts.add(outcome);
        self.work.telemetry.replay_event(outcome.name());
    }

    /// Notes the outcome of an item. The next [`Self::save`] stores it.
    pub fn finish_item(&mut self, destination: &str, item: ReplayItem, outcome: ReplayOutcome) {
        self.count_outcome(outcome);
        self.unsaved.removed.push((destination.to_owned(), item));
        if outcome == ReplayOutcome::Failed {
            self.unsaved.failed.push((destination.to_owned(), item));
        }
    }

    pub fn has_unsaved(&self) -> bool {
        !self.unsaved.removed.is_empty()
    }

    pub fn is_renewal_due(&self) -> bool {
        self.renewed.elapsed() >= RENEWAL_INTERVAL
    }

    /// Stores the progress and renews the lease.
    pub async fn save(&mut self) -> Result<(), Interruption> {
        if self.has_unsaved() {
            self.work.telemetry.history.flush().await;
        }
        let lease = self.lease;
        let progress = self.progress.clone();
        let changes = std::mem::take(&mut self.unsaved);
        let started_at = Instant::now();
        match self
            .call(move |store| store.update_replay(lease, &progress, &changes, wall_ms()))
            .await?
        {
            LeaseStatus::Held => {}
            LeaseStatus::Cancelled => self.is_cancelled = true,
            LeaseStatus::Lost => return Err(Interruption::LeaseLost),
        }
        self.renewed = started_at;
        Ok(())
    }

    /// Stores the job's items, one page of its search at a time.
    pub async fn select_items(&mut self) -> Result<(), Interruption> {
        if self.progress.is_selected {
            return Ok(());
        }
        // A search can take longer than a lease, so it must not use the connection that renews the leases.
        let reader = StoreThread::spawn(self.history.clone())?;
        while !self.progress.is_selected && !self.must_stop() {
            let filter = self.replay.request.selection();
            let start_after = self.progress.last_selected;
            let mut search = pin!(reader.call(move |store| store.search(
                &filter,
                Order::OldestFirst,
                start_after,
                MAX_PAGE
            )));
            let page = loop {
                match timeout(RENEWAL_INTERVAL, &mut search).await {
                    Ok(page) => break page?,
                    // The end of a time slice does not interrupt a search, which might otherwise never finish.
                    Err(_) if self.is_cancelled || self.work.stop.is_cancelled() => return Ok(()),
                    Err(_) => self.save().await?,
                }
            };
            let stored_keys = self.stored_keys(&page.events).await?;
            for event in &page.events {
                self.add(event, stored_keys.contains(event.group.as_str()));
            }
            self.progress.is_selected = page.next.is_none();
            self.save().await?;
        }
        Ok(())
    }

    /// Returns the keys of pending events that the parking store has. The history also shows an event as pending if that
    /// store has lost it, and a replay is the way to recover such an event.
    async fn stored_keys<'a>(
        &mut self,
        events: &'a [EventSummary],
    ) -> Result<HashSet<&'a str>, Interruption> {
        let pending = events.iter().filter(|event| event.is_pending(None));
        let mut keys: HashSet<_> = pending.map(|event| event.group.as_str()).collect();
        let backlog = Arc::clone(&self.work.parking);
        for key in keys.clone() {
            let has_backlog = !backlog.records(key).await?.is_empty();
            if !has_backlog && self.work.parking.parked_keys().key(key).await?.is_none() {
                keys.remove(key);
            }
            if self.is_renewal_due() {
                self.save().await?;
            }
        }
        Ok(keys)
    }

    fn add(&mut self, event: &EventSummary, is_key_stored: bool) {
        let routing = self.work.routing.load();
        let replay = Arc::clone(&self.replay);
        let (tenant, source) = event.source.split_once('/').unwrap_or_default();
        let names = target_destinations(&routing, &replay.request, (tenant, source, &event.kind));
        if names.is_empty() {
            self.count_outcome(ReplayOutcome::Unrouted);
        }
        self.progress.total += names.len().max(1) as u64;
        self.progress.last_selected = Some(event.delivery);
        let item = ReplayItem::from(event);
        for name in names {
            if is_key_stored && event.is_pending(Some(name)) {
                self.count_outcome(ReplayOutcome::Pending);
            } else {
                self.unsaved.added.push((name.to_owned(), item));
            }
        }
    }
}
