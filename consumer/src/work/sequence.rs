//! Events that a destination takes in the provider's order alone.
//!
//! The predecessor of an early event stands after it in the queue, so waiting for it is of no use. The key is parked at
//! once, and its events are kept by their sequence. One that goes to the front has the key retried.

use super::Work;
use crate::clock::wall_ms;
use crate::destination::Deliver;
use crate::event::Event;
use crate::parking::command::Change;
use crate::parking::{self, Parking, ParkingError};
use crate::{guard, route};

impl<D: Deliver, P: Parking> Work<D, P> {
    /// Returns an event's place among the parked ones of its key, if one of its destinations guards the sequence.
    pub(crate) fn guarded_place(&self, event: &Event) -> Option<String> {
        let guards = |name: &str| {
            let destination = self.destinations.get(name);
            destination.is_some_and(|to| to.call.guards_sequence())
        };
        if !self.destinations.keys().any(|name| guards(name)) {
            return None;
        }
        let event = Event::read(&event.message).ok()?;
        let names = route::destinations(&self.routes, event.tenant, event.source, event.kind)?;
        let sequence = guard::sequence(&event).ok()?;
        names
            .into_iter()
            .any(guards)
            .then(|| guard::place(sequence))
    }

    /// Has the key of a guarded event retried, if the key's first event has not been tried and `is_new`.
    pub(super) async fn resume(
        &self,
        guarded: &Event,
        is_new: impl Fn(&Event) -> bool,
    ) -> Result<(), ParkingError> {
        if self.guarded_place(guarded).is_none() {
            return Ok(());
        }
        match parking::first(&*self.parking, guarded.group()).await? {
            Some(first) if first.failed.is_none() && is_new(&first.event) => {
                let reason = format!("the earlier event {} has come", first.event.id());
                let change = Change::retry(guarded.group(), reason, wall_ms());
                self.parking.change(&change).await
            }
            _ => Ok(()),
        }
    }
}
