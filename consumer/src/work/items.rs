//! Sends the items of a reshaped event in order, within one attempt.
//!
//! After each item but the last, a digest of the items sent so far is stored as a progress record under a key of its own.
//! If a later attempt produces other items, it starts again with the first. The record is deleted only after the event's
//! delivery has been recorded, so a crash repeats one item at most.

use std::collections::HashSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use data_encoding::BASE64;
use hookgate_message::Received;
use ring::digest::{Context, SHA256};

use super::{Processor, WorkLease};
use crate::destination::Deliver;
use crate::event::Event;
use crate::outcome::{Counting, FailedAttempt, ResponseCapture};
use crate::parking::items::{log_deletion, progress_key};
use crate::parking::{Parking, ParkingError};
use crate::reshape::Items;
use crate::reshape::input::InputCache;
use crate::routing::ActiveDestination;
use crate::routing::tenant::TenantMode;

/// The items of one event for one destination.
pub(crate) struct ItemBatch<'a, D> {
    pub name: &'a str,
    pub active: &'a ActiveDestination<D>,
    pub items: &'a Items,
    pub cache: &'a InputCache,
    /// The id of the replay job, which has its own progress.
    pub replay: Option<u64>,
}

/// The keys of the progress records whose last item has been sent. Knowing them saves other events a call to the store.
#[derive(Default)]
pub(crate) struct SentBatches(Mutex<HashSet<String>>);

impl SentBatches {
    fn lock(&self) -> MutexGuard<'_, HashSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self, destination: &str, event: &Event) -> Option<String> {
        let mut keys = self.lock();
        if keys.is_empty() {
            return None;
        }
        keys.take(&progress_key(None, destination, event.known_by()))
    }
}

/// Returns the digest of each item together with the items before it. A single item needs none.
fn digests(items: &Items) -> Vec<String> {
    let mut digest = Context::new(&SHA256);
    match items {
        Items::Transformed(output) if items.len() > 1 => output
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

impl<D: Deliver, P: Parking> Processor<D, P> {
    /// Returns `None` if a shutdown, a pause, a reload or a lost lease has interrupted the attempt.
    pub(crate) async fn send_items(
        &self,
        batch: ItemBatch<'_, D>,
        event: &Received<'_>,
        hold: &impl WorkLease,
        response: &mut ResponseCapture,
    ) -> Option<Result<(), FailedAttempt>> {
        let ItemBatch {
            name,
            active,
            items,
            cache,
            replay,
        } = batch;
        let (destination, reshaper, digests) = (
            &active.destination,
            active.declaration.reshaper.as_ref()?,
            digests(items),
        );
        let key = (!digests.is_empty()).then(|| progress_key(replay, name, &event.effect()));
        let (mut first, mut is_restarted) = (0, false);
        if let Some(key) = &key {
            let stored = Box::pin(self.insist(event.group, hold, || self.parking.done(key)))
                .await
                .ok()?;
            // The last item is always sent, so that the attempt has a result.
            first = digests
                .iter()
                .position(|digest| stored.contains(digest))
                .map_or(0, |sent| sent + 1)
                .min(items.len() - 1);
            is_restarted = first == 0 && !stored.is_empty();
        }
        for index in first..items.len() {
            let item = items.event(event, index);
            *response = ResponseCapture::new(response.wants_body);
            let rendered = hold.over().run_until_cancelled(async {
                if let Some(pace) = destination.call.pace().filter(|_| index > first) {
                    pace.next_request().await;
                }
                reshaper.render(items, &item, cache).await
            });
            let sent = match rendered.await? {
                Ok(_) if destination.breaker.is_paused() || !hold.lasts().await => return None,
                Ok(_) if index > first && !self.is_current(name, active) => return None,
                Ok(rendered) => {
                    destination
                        .send(&rendered.event(&item), &rendered.head, response)
                        .await
                }
                Err(failed) => Err(failed),
            };
            if let Err(mut failed) = sent {
                if index > first && !is_restarted {
                    (failed.has_advanced, failed.counting) = (true, Counting::Never);
                }
                return Some(Err(items.locate(failed, index)));
            }
            if let Some(key) = key.as_ref().filter(|_| index + 1 < items.len()) {
                let store = || self.store_items(key, &digests[index..=index]);
                Box::pin(self.insist(event.group, hold, store)).await.ok()?;
            }
        }
        match key {
            // A replay job records its outcomes later, in the history.
            Some(key) if replay.is_some() => self.delete_items(&key).await,
            Some(key) => _ = self.sent_batches.lock().insert(key),
            None => {}
        }
        Some(Ok(()))
    }

    /// Deletes the progress of a batch that has been sent to a destination. The event's delivery there must have been recorded.
    pub(super) async fn finish_items(&self, event: &Event, destination: &str) {
        if let Some(key) = self.sent_batches.take(destination, event) {
            self.delete_items(&key).await;
        }
    }

    async fn delete_items(&self, key: &str) {
        log_deletion(Box::pin(self.store_items(key, &[])).await);
    }

    /// Returns whether a destination is unchanged, and its tenant is neither paused nor deleted.
    fn is_current(&self, name: &str, active: &ActiveDestination<D>) -> bool {
        let routing = self.routing.load();
        routing
            .get(name)
            .is_some_and(|current| std::ptr::eq(active, &raw const **current))
            && routing
                .owner(name)
                .is_none_or(|tenant| tenant.mode == TenantMode::Deliver)
    }

    /// An empty list deletes the record.
    async fn store_items(&self, key: &str, progress: &[String]) -> Result<(), ParkingError> {
        match self.backlog.as_ref().filter(|_| self.is_backlog_enabled()) {
            Some(runtime) => runtime.backlog.progress(key, progress).await,
            None if progress.is_empty() => self.parking.forget(key).await,
            None => self.parking.progress(key, progress).await,
        }
    }
}

#[cfg(test)]
mod tests;
