//! Sends the items of a reshaped event in order, within one attempt.
//!
//! After each item but the last, a digest of the items sent so far is stored as a progress record under a key of its own.
//! If a later attempt produces other items, it starts again with the first. The record is deleted only after the event's
//! delivery has been recorded, so a crash repeats one item at most.
//!
//! A failure adds the item's mark to that record, so that `parked skip` can have later attempts leave out exactly that item.

use std::collections::HashSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use data_encoding::BASE64;
use hookgate_backlog::ParkingError;
use hookgate_backlog::items::{finished_digest, log_deletion};
use hookgate_interfaces::history::{Step, StepKind};
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_message::Received;
use hookgate_policy::breaker::throttle::ThrottlePermit;
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use hookgate_policy::item::ItemPosition;
use hookgate_policy::outcome::{Counting, FailedAttempt, ResponseCapture};
use ring::digest::{Context, SHA256};

use super::WorkLease;
use super::live_routing::LiveRouting;
use super::store::StoreAccess;
use crate::reshape::Items;
use crate::reshape::input::InputCache;
use crate::routing::ActiveDestination;

/// The items of one event for one destination.
pub struct ItemBatch<'a, D> {
    /// The destination's name.
    pub name: &'a str,
    /// The destination.
    pub active: &'a ActiveDestination<D>,
    /// The items to send.
    pub items: &'a Items,
    /// The event's parsed input, which templates share.
    pub cache: &'a InputCache,
    /// The throttle's permit for the attempt.
    pub permit: &'a ThrottlePermit<'a>,
    /// The id of the replay job, which has its own progress.
    pub replay: Option<u64>,
}

/// The keys of the records of the batches whose last item has been sent. Knowing them saves other events a call to the store.
#[derive(Default)]
pub(super) struct SentBatches(Mutex<HashSet<String>>);

impl SentBatches {
    fn lock(&self) -> MutexGuard<'_, HashSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self, destination: &str, event: &Event) -> Vec<String> {
        let mut sent_batch_keys = self.lock();
        if sent_batch_keys.is_empty() {
            return Vec::new();
        }
        let idempotency_key = event.idempotency_key();
        let progress_keys = [
            ReservedKey::SkippedItems(destination, idempotency_key).encode(),
            ReservedKey::SentItems(None, destination, idempotency_key).encode(),
        ];
        progress_keys
            .into_iter()
            .filter(|key| sent_batch_keys.remove(key))
            .collect()
    }
}

/// Returns the digest of each item together with the items before it. A single item needs none.
fn cumulative_digests(items: &Items) -> Vec<String> {
    let mut digest = Context::new(&SHA256);
    match items {
        Items::Transformed { output, .. } if items.len() > 1 => output
            .items
            .iter()
            .map(|item| {
                digest.update(&(item.body.len() as u64).to_be_bytes());
                digest.update(&item.body);
                BASE64.encode(digest.clone().finish().as_ref())
            })
            .collect(),
        _ => Vec::new(),
    }
}

/// Returns the mark that identifies an item by its position, id and body.
fn mark(position: ItemPosition, item: &Received<'_>) -> String {
    let mut digest = Context::new(&SHA256);
    digest.update(&(item.id.len() as u64).to_be_bytes());
    digest.update(item.id.as_bytes());
    digest.update(&item.body);
    position.mark(&BASE64.encode(digest.finish().as_ref()))
}

/// The stored records of a batch at the start of an attempt. A single item has none.
#[derive(Default)]
struct BatchState {
    /// The key of the progress record.
    key: Option<String>,
    digests: Vec<String>,
    progress: Vec<String>,
    skipped: Vec<String>,
}

impl BatchState {
    /// Returns the index at which the attempt starts. The last item never counts as finished.
    fn start_index(&self) -> usize {
        self.digests
            .iter()
            .position(|digest| self.progress.contains(digest))
            .map_or(0, |sent| (sent + 1).min(self.digests.len() - 1))
    }

    fn digest_before(&self, position: ItemPosition) -> Option<&String> {
        self.digests.get(position.number.checked_sub(2)?)
    }

    fn is_skipped(&self, position: ItemPosition, item: &Received<'_>) -> bool {
        if position.mark_in(&self.skipped).is_none() {
            return false;
        }
        let previous_digest = self.digest_before(position).map_or("", String::as_str);
        let marks = [
            mark(position, item),
            position.mark(previous_digest),
            position.mark(""),
        ];
        marks.iter().any(|mark| self.skipped.contains(mark))
    }

    /// Returns the progress record after an item has failed, unless it is unchanged.
    fn progress_after_failure(
        &self,
        position: ItemPosition,
        item: &Received<'_>,
    ) -> Option<Vec<String>> {
        let last_finished_digest = self
            .digest_before(position)
            .or_else(|| finished_digest(&self.progress));
        let values = last_finished_digest.cloned().into_iter();
        let new_progress: Vec<_> = values.chain([mark(position, item)]).collect();
        (new_progress != self.progress).then_some(new_progress)
    }
}

/// Sends batches, and keeps their progress records.
pub struct ItemSender<'a, D> {
    pub(super) routing: &'a LiveRouting<D>,
    pub(super) store: StoreAccess<'a>,
    pub(super) sent_batches: &'a SentBatches,
}

impl<D: Deliver> ItemSender<'_, D> {
    async fn batch_state(
        &self,
        batch: &ItemBatch<'_, D>,
        event: &Received<'_>,
        lease: &impl WorkLease,
    ) -> Result<BatchState, ParkingError> {
        let mut state = BatchState {
            digests: cumulative_digests(batch.items),
            ..BatchState::default()
        };
        if state.digests.is_empty() {
            return Ok(state);
        }
        let key = ReservedKey::SentItems(batch.replay, batch.name, &event.effect()).encode();
        let read_progress = || self.store.parking.read_progress(&key);
        state.progress = Box::pin(self.store.retry(event.group, lease, read_progress)).await?;
        state.key = Some(key);
        if batch.replay.is_none() {
            let key = ReservedKey::SkippedItems(batch.name, &event.effect()).encode();
            let read_progress = || self.store.parking.read_progress(&key);
            state.skipped = Box::pin(self.store.retry(event.group, lease, read_progress)).await?;
        }
        Ok(state)
    }

    /// Returns `None` if a shutdown, a pause, a hold, a reload or a lost lease has interrupted the attempt.
    pub async fn send(
        &self,
        batch: ItemBatch<'_, D>,
        event: &Received<'_>,
        lease: &impl WorkLease,
        response: &mut ResponseCapture,
    ) -> Option<Result<(), FailedAttempt>> {
        let ItemBatch {
            name,
            active,
            items,
            cache,
            permit,
            replay,
        } = batch;
        let destination = &active.destination;
        let reshaper = active.declaration.reshaper.as_ref()?;
        let state = self.batch_state(&batch, event, lease).await.ok()?;
        let start_index = state.start_index();
        let is_restarted = start_index == 0 && finished_digest(&state.progress).is_some();
        let mut has_sent = false;
        for index in start_index..items.len() {
            let item = items.event(event, index);
            let position = items.position(index);
            if state.is_skipped(position, &item) {
                continue;
            }
            *response = ResponseCapture::new(response.wants_body);
            let rendered = lease.cancellation().run_until_cancelled(async {
                if let Some(pace) = destination.call.pace() {
                    if has_sent {
                        pace.next_request().await;
                    }
                    pace.space_requests(|| permit.is_valid()).await;
                }
                reshaper.render(items, &item, cache).await
            });
            let send_result = match rendered.await? {
                Ok(_) if destination.breaker.is_paused() || !lease.is_valid().await => return None,
                Ok(_) if has_sent && !self.routing.is_current(name, active) => return None,
                Ok(_) if !permit.is_valid() => return None,
                Ok(rendered) => {
                    destination
                        .send(&rendered.event(&item), &rendered.head, response)
                        .await
                }
                Err(failed) => Err(failed),
            };
            permit.record(&send_result);
            if let Err(mut failed) = send_result {
                if has_sent && !is_restarted {
                    (failed.has_advanced, failed.counting) = (true, Counting::Never);
                }
                if let Some(key) = state.key.as_ref().filter(|_| replay.is_none())
                    && let Some(progress) = state.progress_after_failure(position, &item)
                    && lease.is_valid().await
                {
                    self.save(key, &progress, event, lease).await?;
                }
                return Some(Err(items.locate(failed, index)));
            }
            has_sent = true;
            if let Some(key) = state.key.as_ref().filter(|_| index + 1 < items.len()) {
                self.save(key, &state.digests[index..=index], event, lease)
                    .await?;
            }
        }
        if !state.skipped.is_empty() {
            let key = ReservedKey::SkippedItems(name, &event.effect()).encode();
            self.sent_batches.lock().insert(key);
            if !has_sent {
                response.is_unsent = true;
                self.record_unsent(&batch, &state, event);
            }
        }
        match state.key {
            // A replay job records its outcomes later, in the history.
            Some(key) if replay.is_some() => self.delete_items(&key).await,
            Some(key) => _ = self.sent_batches.lock().insert(key),
            None => {}
        }
        Some(Ok(()))
    }

    /// Writes a batch's progress record. Returns `None` if the lease ends while the store is failing.
    async fn save(
        &self,
        key: &str,
        progress: &[String],
        event: &Received<'_>,
        lease: &impl WorkLease,
    ) -> Option<()> {
        let write = || self.store.write_progress(key, progress);
        Box::pin(self.store.retry(event.group, lease, write))
            .await
            .ok()
    }

    /// Records the end of a batch that needed no further request, because all of its remaining items were skipped.
    fn record_unsent(&self, batch: &ItemBatch<'_, D>, state: &BatchState, event: &Received<'_>) {
        let history = &self.store.telemetry.history.0;
        if !history.is_enabled() {
            return;
        }
        let items = batch.items;
        let is_skipped =
            |index| state.is_skipped(items.position(index), &items.event(event, index));
        let (kind, detail) = if (0..items.len()).all(is_skipped) {
            (StepKind::Dropped, "an operator skipped all of its items")
        } else {
            (StepKind::Delivered, "without the skipped items")
        };
        let mut step = Step::new(kind, batch.name, detail);
        step.is_owned = batch.active.declaration.is_owned;
        history.step(event, step);
    }

    /// Deletes the records of a batch that has been sent to a destination. The event's delivery there must have been recorded.
    pub(super) async fn finish(&self, event: &Event, destination: &str) {
        for key in self.sent_batches.take(destination, event) {
            self.delete_items(&key).await;
        }
    }

    async fn delete_items(&self, key: &str) {
        log_deletion(Box::pin(self.store.write_progress(key, &[])).await);
    }
}

#[cfg(test)]
mod tests;
