//! Routes one event, and delivers it to each of its destinations in turn. This is how a worker without a backlog delivers.

use hookgate_history::StepKind;
use hookgate_message::Received;

use super::attempts::{Origin, Selection, Undelivered};
use super::{Processor, WorkError, WorkLease};
use crate::destination::Deliver;
use crate::event::Event;
use crate::parking::{FailureRecord, Parking, is_finished};
use crate::reshape::input::InputCache;
use crate::{clock, failpoint};

/// The combined result of delivering an event to its destinations. Both variants list the destinations that received
/// it.
pub(super) enum DeliveryResult {
    Done {
        at: Vec<String>,
        /// Whether a progress record was written.
        is_noted: bool,
        /// Whether filters have excluded any destination.
        is_filtered: bool,
    },
    Dead(FailureRecord, Vec<String>),
}

/// The error of an event that no route matches.
pub(super) const NO_ROUTE: &str =
    "no route matches this event: add a route, with `to = []` to drop such events";

/// Returns the `outcome` label of an event that has reached all of its destinations, `at`.
pub(super) fn done_label(at: &[String], is_filtered: bool) -> &'static str {
    match (at, is_filtered) {
        ([], true) => "filtered",
        ([], false) => "dropped",
        _ => "done",
    }
}

/// Returns the failure of an event for which no destination was called.
pub(super) fn unattempted(error: String) -> FailureRecord {
    let now = clock::wall_ms();
    FailureRecord {
        error,
        first_at: now,
        last_at: now,
        ..FailureRecord::default()
    }
}

impl<D: Deliver, P: Parking> Processor<D, P> {
    /// Delivers an event to each of its destinations that is not listed in `done`.
    pub(super) async fn deliver(
        &self,
        event: &Event,
        mut done: Vec<String>,
        origin: Origin,
        hold: &impl WorkLease,
    ) -> Result<DeliveryResult, WorkError> {
        if is_finished(&done) {
            return Ok(DeliveryResult::Done {
                at: done,
                is_noted: false,
                is_filtered: false,
            });
        }
        let whole = event.whole();
        let received = match Received::read_unresolved(&whole) {
            Ok(received) => received,
            Err(error) => return Ok(DeliveryResult::Dead(unattempted(error.to_string()), done)),
        };
        let (mut pending, mut is_noted) = (Vec::new(), false);
        let (cache, mut is_filtered) = (InputCache::default(), false);
        'routing: loop {
            let Some(version) = self.route(&received, &done, &mut pending) else {
                return Ok(DeliveryResult::Dead(unattempted(NO_ROUTE.into()), done));
            };
            while let Some(name) = pending.pop() {
                let selection = Selection {
                    name: &name,
                    message: &whole,
                    version,
                    history: None,
                    cache: &cache,
                    has_passed: false,
                };
                match self.attempts(selection, &received, origin, hold).await {
                    Ok(()) => failpoint::here(failpoint::AFTER_EFFECT),
                    // A destination that has already excluded the event may select it now.
                    Err(Undelivered::Filtered) if self.routing.load().version != version => {
                        continue 'routing;
                    }
                    Err(Undelivered::Filtered) => {
                        self.telemetry.filtered(&received, &[&name]);
                        is_filtered = true;
                        continue;
                    }
                    Err(Undelivered::Deselected) => {
                        self.telemetry.history.rerouted(event, &name);
                        continue 'routing;
                    }
                    Err(Undelivered::Cancelled | Undelivered::Deferred(..)) => {
                        return Err(WorkError::Stopping);
                    }
                    Err(Undelivered::Failed(failed)) => {
                        return Ok(DeliveryResult::Dead(failed, done));
                    }
                }
                done.push(name.clone());
                // Skip the progress record for the last destination, because the message is acknowledged next.
                if let Some(next) = pending.last() {
                    // Otherwise the event would count as delivered while that destination's circuit is open.
                    self.telemetry.history.step(
                        event,
                        StepKind::Waiting,
                        next,
                        "for its turn at this destination",
                    );
                    self.insist(event.group(), hold, || {
                        self.parking.progress(event.known_by(), &done)
                    })
                    .await?;
                    is_noted = true;
                    failpoint::here(failpoint::AFTER_PROGRESS);
                    self.finish_items(event, &name).await;
                }
            }
            return Ok(DeliveryResult::Done {
                at: done,
                is_noted,
                is_filtered,
            });
        }
    }

    /// Sets `pending` to the destinations that must still receive the event, with the next one last. Returns the version
    /// of the routing, or `None` if no route matches.
    ///
    /// A destination in `pending` that has been removed stays there, so that the event is parked for it.
    fn route(
        &self,
        event: &Received<'_>,
        done: &[String],
        pending: &mut Vec<String>,
    ) -> Option<u64> {
        let routing = self.routing.load();
        pending.retain(|name| routing.get(name).is_none());
        let names = routing.route(event)?.into_iter().rev();
        pending.extend(
            names
                .filter(|name| !done.iter().any(|done| done == name))
                .map(str::to_owned),
        );
        Some(routing.version)
    }
}
