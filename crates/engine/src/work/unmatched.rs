//! Applies `unmatched = "skip"` to events that are not owed to any destination.

use hookgate_delivery::destination::Deliver;
use hookgate_delivery::event::Event;
use hookgate_delivery::parking::Parking;
use hookgate_message::tenant_version;

use super::tenants::source_of;
use super::{Processor, WorkOutcome};
use crate::routing::tenant::TenantMode;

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
}
