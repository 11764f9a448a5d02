//! Handles events for destinations that enforce the provider's sequence numbers.
//!
//! If an event arrives too early, its predecessor is later in the queue, so waiting cannot help. The key is parked
//! immediately instead, and its parked events are sorted by the provider's sequence number. When a new event sorts
//! first, the key is retried automatically.

use std::borrow::Cow;

use hookgate_delivery::clock::wall_ms;
use hookgate_delivery::destination::Deliver;
use hookgate_delivery::event::Event;
use hookgate_delivery::guard;
use hookgate_delivery::parking::command::Change;
use hookgate_delivery::parking::view::ParkedView;
use hookgate_delivery::parking::{Parking, ParkingError};
use hookgate_message::Received;

use super::Processor;

impl<D: Deliver, P: Parking> Processor<D, P> {
    /// Returns the event's sort position among its key's parked events, if one of its destinations enforces the
    /// provider's sequence.
    pub(crate) fn guarded_place(&self, event: &Event) -> Option<String> {
        let routing = self.routing.load();
        if !routing.has_guard {
            return None;
        }
        let guards = |name: &str| {
            routing
                .get(name)
                .is_some_and(|to| to.destination.call.guards_sequence())
        };
        let event = Received::read_unresolved(&event.message).ok()?;
        let names = routing.route(&event)?;
        let sequence = guard::sequence(&event).ok()?;
        names
            .into_iter()
            .any(guards)
            .then(|| guard::place(sequence))
    }

    /// Returns the event with its position among the events that are parked for all destinations.
    pub(super) fn placed<'a>(&self, event: &'a Event) -> Cow<'a, Event> {
        match self.guarded_place(event) {
            Some(sequence) => Cow::Owned(Event {
                sequence,
                ..event.clone()
            }),
            None => Cow::Borrowed(event),
        }
    }

    /// Marks the key of a sequence-guarded event for retry, if the key's first event has not failed and satisfies
    /// `is_new`.
    pub(super) async fn resume(
        &self,
        guarded: &Event,
        is_new: impl Fn(&Event) -> bool,
    ) -> Result<(), ParkingError> {
        if self.guarded_place(guarded).is_none() {
            return Ok(());
        }
        let parked = ParkedView::for_all(&*self.parking);
        match parked.first(guarded.group()).await? {
            Some(first) if first.failed.is_none() && is_new(&first.event) => {
                parked
                    .change(&Change::retry_for(&first.event, wall_ms()))
                    .await
            }
            _ => Ok(()),
        }
    }
}
