//! Routes the events that have waited while their tenant was paused or unknown.

use hookgate_delivery::broker::RETRY_DELAY;
use hookgate_delivery::destination::Deliver;
use hookgate_delivery::failpoint;
use hookgate_delivery::parking::backlog::key::{Release, RemovalReason};
use hookgate_delivery::parking::backlog::record::{BacklogEntry, BacklogId, KeyRecord};
use hookgate_delivery::parking::unrouted::NO_ROUTE_ERROR;
use hookgate_delivery::parking::{Parking, ParkingError};
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_message::Received;

use super::BacklogWorker;
use super::entry::{RoutedEvent, inherited_reason};
use super::settle::EntryResult;
use crate::processing::report::unattempted_failure_at;
use crate::routing::changes::without;

impl<D: Deliver, P: Parking> BacklogWorker<D, P> {
    /// Adds a held event to the backlogs of its destinations. The caller has the lease on `record`.
    pub(super) async fn route_held_event(
        &self,
        record: &KeyRecord,
        BacklogEntry { event, route, .. }: &BacklogEntry,
        received: &Received<'_>,
    ) -> Result<EntryResult, ParkingError> {
        let routing = &*self.work.routing.load_full();
        let filter_result = routing.filter_once(received, event);
        let progress = ReservedKey::HeldProgress(&event.sequence, event.idempotency_key()).encode();
        let mut done = self.work.parking.done(&progress).await?;
        done.extend(
            without(&record.served(route), &done)
                .into_iter()
                .map(str::to_owned),
        );
        let Some(routed) = &filter_result else {
            if self.work.routing.should_skip(event, &done) {
                return Ok(EntryResult::Removed(RemovalReason::Unmatched));
            }
            let no_route_failure =
                unattempted_failure_at(&record.id.destination, NO_ROUTE_ERROR.into());
            return Ok(EntryResult::Kept(Release::Parked(no_route_failure)));
        };
        let pending_destinations = without(&routed.selected, &done);
        let Some(_space) = self.runtime.reserve_copies(event, &pending_destinations) else {
            return Ok(EntryResult::Kept(Release::Later(RETRY_DELAY, None)));
        };
        for name in pending_destinations {
            let Ok(kept_event) = self.work.large.keep(event).await else {
                return Ok(EntryResult::Kept(Release::Later(RETRY_DELAY, None)));
            };
            let mut key = self
                .runtime
                .backlog
                .key(BacklogId::new(&record.id.key, name), None);
            done.push(name.to_owned());
            let records = key.refresh_all().await?;
            let mut new_entry = RoutedEvent {
                routing,
                received,
                routed,
            }
            .entry_after(&records, &kept_event, name, inherited_reason(record));
            key.add_with_progress(&mut new_entry, Some((&progress, &done)))
                .await?;
            self.work.telemetry.history.waiting(event, name, false);
            self.notify_of(&key);
        }
        self.work
            .telemetry
            .record_filtered(received, &without(&routed.excluded, &done));
        failpoint::here(failpoint::AFTER_REROUTE);
        Ok(EntryResult::Removed(
            if done.is_empty() && routed.excluded.is_empty() {
                RemovalReason::DroppedByRoutes
            } else {
                RemovalReason::Routed
            },
        ))
    }
}
