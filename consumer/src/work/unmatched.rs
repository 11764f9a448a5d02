//! Applies `unmatched = "skip"` to events that have not been routed yet.

use hookgate_message::tenant_version;

use super::delivery::unattempted_at;
use super::tenants::source_of;
use super::{Processor, WorkError, WorkLease, WorkOutcome, age_record};
use crate::destination::Deliver;
use crate::event::Event;
use crate::parking::Parking;
use crate::parking::unrouted::unrouted_error;
use crate::routing::tenant::TenantMode;

impl<D: Deliver, P: Parking> Processor<D, P> {
    pub(super) fn has_route(&self, event: &Event) -> bool {
        let (tenant, source) = source_of(event);
        self.routing.load().has_route(tenant, source, event.kind())
    }

    /// Returns whether to skip an event. The caller has refreshed the routes through [`Self::tenant_mode`]. If the event has
    /// reached any destination in `done`, earlier routes may have selected others too.
    pub(super) fn skips(&self, event: &Event, done: &[String]) -> bool {
        let (tenant, source) = source_of(event);
        done.is_empty()
            && self.routing.load().skips(tenant, source, event.kind())
            && self.known_mode(tenant, tenant_version(&event.message)) == Some(TenantMode::Deliver)
    }

    pub(super) fn record_skip(&self, event: &Event) {
        self.telemetry.history.unmatched(event, "");
        self.telemetry.event("filtered");
    }

    /// Skips an event from the queue, unless it was failing at a destination before the worker released it.
    pub(super) async fn skip_message(
        &self,
        event: &Event,
        hold: &impl WorkLease,
    ) -> Result<WorkOutcome, WorkError> {
        let read = || age_record::destination(&*self.parking, event.known_by());
        if event.receives > 1
            && let Some(name) = self.insist(event.group(), hold, read).await?
        {
            let failed = unattempted_at(&name, unrouted_error(&name, &[]));
            return self.park_for_all(event, failed, Vec::new(), hold).await;
        }
        self.record_skip(event);
        Ok(WorkOutcome::Done {
            at: Vec::new(),
            is_noted: false,
        })
    }
}
