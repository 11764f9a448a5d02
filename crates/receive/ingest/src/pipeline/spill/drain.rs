//! Passes spilled events through the normal claim and enqueue steps, oldest first.
//!
//! Each lane has one task. An object is deleted, and its group's next event taken, only after its claim is accepted.
//! Gateways need no coordination: if two take the same event, its claim lets only one of them send it.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::OptionFuture;
use futures_util::{StreamExt as _, stream};
use hookgate_interfaces::store::{ClaimState, ClaimStore as _};
use hookgate_interfaces::{Backend, failpoint};
use hookgate_payloads::{PayloadError, PayloadStore, SPILL_PREFIX};
use hookgate_process::log::LogContext;
use hookgate_telemetry::target;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::record::{RecordFault, SpillRecord};
use crate::outcome::Outcome;
use crate::pipeline::Gateway;
use crate::pipeline::acceptor::Acceptor;
use crate::pipeline::event::PendingEvent;
use crate::pipeline::offload::run_blocking;
use crate::pipeline::singleflight::{FlightRole, LeaderProgress};
use crate::pipeline::timing::Backoff;
use crate::spill::{DAMAGED_SUFFIX, Lane, LaneTask, SpillEntry};

/// The number of a lane's events in one round.
const EVENTS_PER_ROUND: usize = 256;

/// The number of a lane's groups that are drained concurrently.
const MAX_CONCURRENT_GROUPS: usize = 32;

/// The maximum number of events that are being drained, from all lanes.
const MAX_DRAINING_EVENTS: u32 = 256;

/// After a failure only the oldest event is tried, except in every nth round, so that one group cannot stop the others.
const FULL_ROUND_EVERY: u32 = 8;

/// The first delay after a failure. It is short because the failure may be the tenant's rate.
const FIRST_DELAY: Duration = Duration::from_millis(5);

/// The interval at which a lane of undecided events checks whether their tenant is known.
const DECISION_INTERVAL: Duration = Duration::from_millis(200);

/// A listing may miss an object that is written meanwhile, yet have a later one. Objects are therefore ignored unless they
/// were received this many milliseconds before the listing began.
const LISTING_MARGIN_MS: u64 = 2000;

/// The size above which an object cannot be a spilled event.
const MAX_RECORD_BYTES: u32 = 64 << 20;

struct SpillDrain<B> {
    gateway: Arc<Gateway<B>>,
    store: Arc<PayloadStore>,
    /// One permit for each byte.
    memory: Semaphore,
    max_bytes: u32,
}

struct SpilledObject<'a> {
    _memory: Option<SemaphorePermit<'a>>,
    bytes: Result<Bytes, PayloadError>,
}

enum DrainStep {
    /// The claim is accepted, and the object can be deleted.
    Queued,
    /// Another gateway has drained the object, or it has been set aside.
    Gone,
    Failed,
}

fn split_by_group(entries: &[SpillEntry]) -> Vec<Vec<SpillEntry>> {
    let mut groups = Vec::<Vec<SpillEntry>>::new();
    for entry in entries {
        match groups
            .iter_mut()
            .find(|group| group[0].group == entry.group)
        {
            Some(group) => group.push(*entry),
            None => groups.push(vec![*entry]),
        }
    }
    groups
}

impl<B: Backend> Gateway<B> {
    /// Reads the spill, so that new events stay behind those of an earlier process. Then returns the task that drains it,
    /// which runs until it is dropped.
    pub async fn open_spill(self: Arc<Self>) -> Option<impl Future<Output = ()> + Send> {
        let max_bytes = u32::try_from(self.pressure.limits().memory_budget / 8)
            .unwrap_or(u32::MAX)
            .max(1);
        let drain = Arc::new(SpillDrain {
            store: self.messages.payloads.clone()?,
            gateway: self,
            memory: Semaphore::new(max_bytes as usize),
            max_bytes,
        });
        let is_listed = drain.list(true).await;
        if let events @ 1.. = drain.gateway.spill_status()?.events {
            tracing::info!(target: target::PIPELINE, events, "the spill has events to drain");
        }
        Some(async move {
            tokio::join!(drain.poll(is_listed), drain.start_tasks());
        })
    }
}

impl<B: Backend> Acceptor<B> {
    /// Returns whether the event's claim is known to be accepted afterwards.
    async fn queue_spilled(self: Arc<Self>, mut pending: PendingEvent) -> bool {
        let FlightRole::Leader { guard, outcome } = self.in_flight.enter(&pending.leader_id())
        else {
            return false;
        };
        Box::pin(self.run_as_leader(pending.clone(), guard)).await;
        if !matches!(
            outcome.wait_until(pending.deadline).await,
            Some(LeaderProgress::Finished(
                Outcome::Accepted(_) | Outcome::Duplicate(_)
            ))
        ) {
            return false;
        }
        if pending.is_single || self.backend.atomic().is_some() {
            return true;
        }
        // The settlement may have failed. The claim is under a second key if the id belongs to another event.
        for _ in 0..2 {
            match timeout(
                self.timing.claim_timeout,
                self.backend.store().get_claim(pending.key.claim_key()),
            )
            .await
            {
                Ok(Ok(Some(claim))) if !pending.differs_from_claim(&claim) => {
                    return claim.state == ClaimState::Accepted;
                }
                Ok(Ok(_)) => pending.make_distinct(),
                Ok(Err(_)) | Err(_) => break,
            }
        }
        false
    }
}

impl<B: Backend> SpillDrain<B> {
    /// Adds the stored objects to the index. Those of the first listing may be this gateway's own, from before a restart.
    async fn list(&self, is_first: bool) -> bool {
        let gateway = Arc::clone(&self.gateway);
        let listing_cutoff = if is_first {
            u64::MAX
        } else {
            gateway.clock.wall_ms().saturating_sub(LISTING_MARGIN_MS)
        };
        let Ok(objects) = self.store.list(SPILL_PREFIX).await else {
            return false;
        };
        run_blocking(0, move || {
            gateway
                .spill
                .index
                .add_listed(&objects, listing_cutoff, is_first);
        })
        .await
        .is_ok()
    }

    /// Looks for the events of other gateways, for at most a tenth of the time.
    async fn poll(&self, mut is_listed: bool) {
        let mut elapsed = Duration::ZERO;
        loop {
            sleep(self.gateway.pressure.interval().max(10 * elapsed)).await;
            let started_at = Instant::now();
            if self.list(!is_listed).await {
                (is_listed, elapsed) = (true, started_at.elapsed());
            }
        }
    }

    async fn start_tasks(self: &Arc<Self>) {
        let mut tasks = JoinSet::new();
        loop {
            for task in self.gateway.spill.index.new_lanes().await {
                tasks.spawn(Arc::clone(self).drain_lane(task));
            }
            while tasks.try_join_next().is_some() {}
        }
    }

    async fn drain_lane(self: Arc<Self>, task: Arc<LaneTask>) {
        let lane = &task.lane;
        let index = &self.gateway.spill.index;
        let mut failures = 1_u32;
        let mut backoff = Backoff::new(FIRST_DELAY);
        let mut stuck_groups = Vec::new();
        loop {
            let is_full = failures.is_multiple_of(FULL_ROUND_EVERY);
            let entries = index.oldest_entries(
                lane,
                if is_full { EVENTS_PER_ROUND } else { 1 },
                &stuck_groups,
            );
            let Some(first) = entries.first() else {
                return;
            };
            let groups = split_by_group(&entries);
            let drained_count = self.drain_round(&task, &groups).await;
            index.set_draining(lane, drained_count == entries.len());
            if drained_count > 0 {
                (failures, backoff) = (0, Backoff::new(FIRST_DELAY));
                continue;
            }
            if is_full && failures > 0 {
                stuck_groups = groups
                    .iter()
                    .take(MAX_CONCURRENT_GROUPS)
                    .map(|group| group[0])
                    .collect();
            }
            failures = failures.wrapping_add(1);
            tokio::select! {
                () = backoff.wait() => {}
                () = task.wake.notified() => {}
            }
            // Thousands of accounts may wait, so they do not read their events meanwhile.
            while task
                .account
                .get()
                .is_some_and(|account| !self.gateway.can_decide(lane, account))
            {
                sleep(DECISION_INTERVAL).await;
            }
            // This limits the reading for attempts that fail to 4 MB/s.
            sleep(Duration::from_micros(
                first.size.min(MAX_RECORD_BYTES.into()) / 4,
            ))
            .await;
        }
    }

    /// Drains groups concurrently, and starts no further group after a failure. Returns how many entries are gone.
    async fn drain_round(&self, task: &Arc<LaneTask>, groups: &[Vec<SpillEntry>]) -> usize {
        let has_failed = &AtomicBool::new(false);
        let drain_group = |n: usize| async move {
            if has_failed.load(Relaxed) {
                return 0;
            }
            let drained = self.drain_group(task, &groups[n]).await;
            has_failed.fetch_or(drained < groups[n].len(), Relaxed);
            drained
        };
        stream::iter(0..groups.len())
            .map(drain_group)
            .buffer_unordered(MAX_CONCURRENT_GROUPS)
            .fold(0, |sum, drained| async move { sum + drained })
            .await
    }

    /// Returns how many entries are gone. While one is being queued, the next is read and the previous one is deleted.
    async fn drain_group(&self, task: &Arc<LaneTask>, group: &[SpillEntry]) -> usize {
        let lane = &task.lane;
        let mut next_object = Some(self.read(lane, group[0]).await);
        let mut queued_entry = None;
        let mut drained = 0;
        while let Some(object) = next_object {
            let entry = group[drained];
            let context = LogContext {
                sender: None,
                tenant: lane.tenant.clone().into(),
                source: lane.source.clone().into(),
                delivery: entry.delivery,
            };
            let step;
            (step, next_object, ()) = tokio::join!(
                context.during(self.queue(task, entry, object)),
                OptionFuture::from(group.get(drained + 1).map(|entry| self.read(lane, *entry))),
                self.delete(lane, queued_entry.take()),
            );
            match step {
                DrainStep::Queued => queued_entry = Some(entry),
                DrainStep::Gone => self.gateway.spill.index.remove(lane, entry.delivery),
                DrainStep::Failed => return drained,
            }
            drained += 1;
        }
        self.delete(lane, queued_entry).await;
        drained
    }

    async fn read(&self, lane: &Lane, entry: SpillEntry) -> SpilledObject<'_> {
        let size = u32::try_from(entry.size)
            .unwrap_or(u32::MAX)
            .min(MAX_RECORD_BYTES);
        let permits = size.clamp(self.max_bytes / MAX_DRAINING_EVENTS, self.max_bytes);
        SpilledObject {
            _memory: self.memory.acquire_many(permits).await.ok(),
            bytes: self.store.get(&entry.key(lane), size as usize).await,
        }
    }

    async fn queue(
        &self,
        task: &Arc<LaneTask>,
        entry: SpillEntry,
        object: SpilledObject<'_>,
    ) -> DrainStep {
        let key = entry.key(&task.lane);
        let gateway = Arc::clone(&self.gateway);
        let task = Arc::clone(task);
        let event = match object.bytes {
            Ok(bytes) => {
                run_blocking(bytes.len(), move || {
                    let record = SpillRecord::decode(bytes)?;
                    if let Some(account) = &record.undecided_account {
                        task.account.get_or_init(|| account.clone());
                    }
                    record.into_event((task.lane.clone(), entry.delivery), &gateway)
                })
                .await
            }
            Err(PayloadError::Missing(_)) => return DrainStep::Gone,
            Err(PayloadError::Altered(_)) => Ok(Err(RecordFault::Damaged)),
            Err(_) => return DrainStep::Failed,
        };
        let pending = match event {
            Ok(Ok(pending)) => pending,
            Ok(Err(RecordFault::Damaged)) => return self.quarantine(&key).await,
            Ok(Err(RecordFault::Newer)) => {
                self.gateway
                    .acceptor
                    .outages
                    .report_newer_spill_format(&key);
                return DrainStep::Failed;
            }
            Ok(Err(RecordFault::Waiting)) | Err(_) => return DrainStep::Failed,
        };
        failpoint::here(failpoint::BEFORE_UNSPILL);
        let queue_attempt = Arc::clone(&self.gateway.acceptor).queue_spilled(pending);
        if self.gateway.acceptor.run_detached(queue_attempt).await != Some(true) {
            return DrainStep::Failed;
        }
        failpoint::here(failpoint::AFTER_UNSPILL);
        DrainStep::Queued
    }

    /// Retries until it succeeds, because starting again would repeat an event that has no claim.
    async fn delete(&self, lane: &Lane, queued: Option<SpillEntry>) {
        let Some(entry) = queued else { return };
        let key = entry.key(lane);
        let mut backoff = Backoff::new(FIRST_DELAY);
        while self.store.delete(&key).await.is_err() {
            backoff.wait().await;
        }
        self.gateway.telemetry.payloads.drained.inc();
        self.gateway.spill.index.remove(lane, entry.delivery);
    }

    async fn quarantine(&self, key: &str) -> DrainStep {
        let quarantine_key = format!("{key}{DAMAGED_SUFFIX}");
        if self.store.copy(key, &quarantine_key).await.is_err()
            || self.store.delete(key).await.is_err()
        {
            return DrainStep::Failed;
        }
        tracing::error!(target: target::PIPELINE, key = quarantine_key, "a spilled event is damaged and has been set aside");
        DrainStep::Gone
    }
}
