//! Delivery without a backlog: routes one event, and delivers it to each of its destinations in turn.
//!
//! This mode serves stores whose backlog is off, and retries of events that have lost a route in it.
//! The submodules record which destinations are owed the event, as entries do in a backlog.

pub(crate) mod owed_record;
pub(crate) mod unrouted;

use hookgate_delivery::destination::Deliver;
use hookgate_delivery::event::Event;
use hookgate_delivery::failpoint;
use hookgate_delivery::parking::backlog::record::EntryRoute;
use hookgate_delivery::parking::unrouted::{NO_ROUTE_ERROR, unrouted_error};
use hookgate_delivery::parking::{FailureRecord, Parking, is_finished};
use hookgate_interfaces::history::StepKind;
use hookgate_message::Received;
use tokio::time::Instant;

use super::attempts::{Origin, Selection, Undelivered};
use super::report::{unattempted_failure, unattempted_failure_at, unreadable_failure};
use super::{Processor, WorkError, WorkLease};
use crate::reshape::input::InputCache;
use crate::reshape::script::Script;
use crate::routing::filter::decide;

/// The combined result of delivering an event to its destinations. Both variants list the destinations that received
/// it.
pub(super) enum DeliveryResult {
    Done {
        at: Vec<String>,
        /// Whether a progress record was written.
        is_recorded: bool,
        /// Whether filters have excluded any destination.
        is_filtered: bool,
    },
    Dead(FailureRecord, Vec<String>),
}

/// Delivers to one destination after another, while the event stays in the queue or stays parked.
pub(super) struct SerialDelivery<'a, D, P, H> {
    pub work: &'a Processor<D, P>,
    pub lease: &'a H,
}

impl<D: Deliver, P: Parking, H: WorkLease> SerialDelivery<'_, D, P, H> {
    /// Like [`Self::deliver`], for an event from the queue. Its destinations are recorded if it has to wait.
    pub(super) async fn deliver_from_queue(
        &self,
        event: &Event,
        done: Vec<String>,
        origin: Origin,
    ) -> Result<DeliveryResult, WorkError> {
        let delivery = Box::pin(self.deliver(event, done, Vec::new(), origin));
        owed_record::with_owed_record(self.work, event, self.lease, delivery).await
    }

    /// Delivers an event to each of its destinations that is not listed in `done`. Earlier routes have selected the
    /// destinations `pending`.
    pub(super) async fn deliver(
        &self,
        event: &Event,
        mut done: Vec<String>,
        mut pending: Vec<String>,
        origin: Origin,
    ) -> Result<DeliveryResult, WorkError> {
        if is_finished(&done) {
            return Ok(DeliveryResult::Done {
                at: done,
                is_recorded: false,
                is_filtered: false,
            });
        }
        let message = event.whole();
        let received = match Received::read_unresolved(&message) {
            Ok(received) => received,
            Err(error) => {
                return Ok(DeliveryResult::Dead(
                    unreadable_failure(event, &error),
                    done,
                ));
            }
        };
        let mut is_progress_saved = false;
        let cache = InputCache::default();
        let mut is_filtered = false;
        let filters = self.filters_by_destination(&received);
        'routing: loop {
            let version = match self.update_pending(event, &received, &done, &mut pending) {
                Ok(version) => version,
                Err(failed) => return Ok(DeliveryResult::Dead(failed, done)),
            };
            while let Some(name) = pending.pop() {
                let selection = Selection {
                    name: &name,
                    message: &message,
                    version,
                    history: None,
                    cache: &cache,
                    has_passed: false,
                };
                match selection
                    .deliver(self.work, &received, origin, self.lease)
                    .await
                {
                    Ok(()) => failpoint::here(failpoint::AFTER_EFFECT),
                    // A destination that has already excluded the event may select it now.
                    Err(Undelivered::Filtered) if self.work.routing.load().version != version => {
                        continue 'routing;
                    }
                    Err(Undelivered::Filtered) => {
                        self.work.telemetry.record_filtered(&received, &[&name]);
                        is_filtered = true;
                        continue;
                    }
                    Err(Undelivered::RoutesChanged) => {
                        pending.push(name);
                        // A deleted route has no filter that could exclude the event later.
                        let cache = (!event.is_large()).then_some(&cache);
                        for (name, filters) in &filters {
                            if decide(filters, &received, cache, Instant::now()) == Some(false) {
                                pending.retain(|other| other != name);
                            }
                        }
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
                    self.record_progress(event, &done, next).await?;
                    is_progress_saved = true;
                    self.work.items().finish(event, &name).await;
                }
            }
            return Ok(DeliveryResult::Done {
                at: done,
                is_recorded: is_progress_saved,
                is_filtered,
            });
        }
    }

    /// Records that an event has reached the destinations `done`, and is now for `next`.
    async fn record_progress(
        &self,
        event: &Event,
        done: &[String],
        next: &str,
    ) -> Result<(), WorkError> {
        let history = &self.work.telemetry.history;
        // Otherwise the event would count as delivered while that destination's circuit is open.
        history.step(
            event,
            StepKind::Waiting,
            next,
            "for its turn at this destination",
        );
        history.flush().await;
        let write_progress = || self.work.parking.progress(event.idempotency_key(), done);
        self.work
            .store()
            .retry(event.group(), self.lease, write_progress)
            .await?;
        failpoint::here(failpoint::AFTER_PROGRESS);
        Ok(())
    }

    /// Returns the current filters of each of an event's destinations, or nothing if its tenant has no filters.
    fn filters_by_destination(&self, event: &Received<'_>) -> Vec<(String, Vec<Script>)> {
        let routing = self.work.routing.load();
        let names = routing
            .has_filters(event.tenant)
            .then(|| routing.route(event));
        let names = names.flatten().unwrap_or_default().into_iter();
        names
            .map(|name| (name.to_owned(), routing.filters(event, name)))
            .collect()
    }

    /// Sets `pending` to the destinations that must still receive the event, with the next one last. Returns the version
    /// of the routing, or the reason for parking the event.
    ///
    /// A destination in `pending` stays there unless others have replaced it. If it has been removed, its attempt fails.
    fn update_pending(
        &self,
        event: &Event,
        received: &Received<'_>,
        done: &[String],
        pending: &mut Vec<String>,
    ) -> Result<u64, FailureRecord> {
        let routing = self.work.routing.load();
        let matched_names = match routing.route(received) {
            None if pending.is_empty() => return Err(unattempted_failure(NO_ROUTE_ERROR.into())),
            matched => matched.unwrap_or_default(),
        };
        let mut unrouted_destinations = Vec::new();
        pending.retain(|name| !matched_names.contains(&name.as_str()));
        for name in std::mem::take(pending) {
            let is_configured = routing.get(&name).is_some();
            let replacement = routing.replacement(&EntryRoute::of(received), &[], 0, &name);
            if is_configured && replacement.is_certain && !replacement.successors.is_empty() {
                self.work.telemetry.history.rerouted(event, &name);
            } else if is_configured
                && !routing
                    .source_routes(received.tenant, received.source)
                    .names(&name)
            {
                unrouted_destinations.push(name);
            } else {
                pending.push(name);
            }
        }
        let names = matched_names.into_iter().rev();
        pending.extend(
            names
                .filter(|name| !done.iter().any(|done| done == name))
                .map(str::to_owned),
        );
        match unrouted_destinations.split_first() {
            Some((name, rest)) => Err(unattempted_failure_at(
                name,
                unrouted_error(name, &[rest, pending].concat()),
            )),
            None => Ok(routing.version),
        }
    }
}
