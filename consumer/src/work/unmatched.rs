//! Applies `unmatched = "skip"` to events that are not owed to any destination.
//!
//! With a backlog, an event that has to wait is stored for its destinations. Without one, it waits in the queue, so a progress
//! record under a key of its own lists them. A redelivery then does not look like a new event.

use std::time::Duration;

use hookgate_message::{Received, tenant_version};
use tokio::time::sleep;

use super::delivery::unattempted_at;
use super::tenants::source_of;
use super::{Processor, WorkError, WorkLease, WorkOutcome};
use crate::destination::Deliver;
use crate::event::Event;
use crate::parking::unrouted::unrouted_error;
use crate::parking::{FailureRecord, Parking, ParkingError, is_finished};
use crate::reshape::input::InputCache;
use crate::routing::tenant::TenantMode;

/// How long a delivery without a backlog runs before its destinations are recorded.
const RECORD_AFTER: Duration = Duration::from_secs(1);

pub(super) fn record_key(event: &Event) -> String {
    format!("owed:{}", event.known_by())
}

impl<D: Deliver, P: Parking> Processor<D, P> {
    pub(crate) fn has_route(&self, event: &Event) -> bool {
        let (tenant, source) = source_of(event);
        self.routing.load().has_route(tenant, source, event.kind())
    }

    /// Returns whether to skip an event. The caller has refreshed the routes through [`Self::tenant_mode`]. If the event has
    /// reached any destination in `done`, earlier routes may have selected others too.
    pub(crate) fn skips(&self, event: &Event, done: &[String]) -> bool {
        let (tenant, source) = source_of(event);
        let routing = self.routing.load();
        // A worker that lacks the settings with which the event was accepted may lack its route.
        let has_settings = |version| match routing.tenant(tenant) {
            Some(known) => known.version >= version && known.mode == TenantMode::Deliver,
            None => routing.file_tenants.contains(tenant),
        };
        done.is_empty()
            && routing.skips(tenant, source, event.kind())
            && tenant_version(&event.message).is_none_or(has_settings)
    }

    /// Records that an event is skipped.
    pub(crate) fn skip(&self, event: &Event) -> WorkOutcome {
        self.telemetry.history.unmatched(event, "");
        self.telemetry.event("filtered");
        WorkOutcome::Done {
            at: Vec::new(),
            is_noted: false,
        }
    }

    /// Runs a delivery without a backlog, and keeps a record of its destinations while it has to wait.
    pub(super) async fn with_owed_record<T>(
        &self,
        event: &Event,
        hold: &impl WorkLease,
        delivery: impl Future<Output = Result<T, WorkError>>,
    ) -> Result<T, WorkError> {
        let routing = self.routing.load_full();
        let mut may_exist = event.receives > 1;
        let record = async {
            sleep(RECORD_AFTER).await;
            let message = event.whole();
            let routed = Received::read_unresolved(&message)
                .ok()
                .and_then(|received| {
                    routing.filter(
                        &received,
                        (!event.is_large()).then_some(&InputCache::default()),
                    )
                });
            let names: Vec<_> = routed
                .unwrap_or_default()
                .selected
                .into_iter()
                .map(str::to_owned)
                .collect();
            // Holding the routing during a long wait would keep its destinations alive after a reload.
            drop((routing, message));
            may_exist = true;
            let key = record_key(event);
            let _ = self
                .insist(event.group(), hold, || self.parking.progress(&key, &names))
                .await;
            std::future::pending().await
        };
        let result = tokio::select! {
            biased;
            result = delivery => result?,
            never = record => never,
        };
        if may_exist {
            // A record that is left behind can at worst repeat the event.
            let _ = self.parking.forget(&record_key(event)).await;
        }
        Ok(result)
    }

    /// Returns the failure with which to park a redelivered event that has lost its routes while it was waiting.
    pub(crate) async fn lost_routes(
        &self,
        event: &Event,
        done: &[String],
    ) -> Result<Option<FailureRecord>, ParkingError> {
        let mode = self.known_mode(source_of(event).0, tenant_version(&event.message));
        if self.has_route(event) || is_finished(done) || mode == Some(TenantMode::Discard) {
            return Ok(None);
        }
        let mut owed = self.parking.done(&record_key(event)).await?;
        owed.retain(|name| !done.contains(name));
        Ok(owed
            .split_first()
            .map(|(name, others)| unattempted_at(name, unrouted_error(name, others))))
    }
}
