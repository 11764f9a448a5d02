//! Waits for the destination, makes one attempt, and records its result.

use std::pin::pin;
use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::payloads::PayloadError;
use hookgate_message::Received;
use hookgate_policy::breaker::ProbeOrder;
use hookgate_policy::broker::RETRY_DELAY;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::destination::{Deliver, Turn, report};
use hookgate_policy::failpoint;
use hookgate_policy::outcome::{FailedAttempt, ResponseCapture};
use tokio::time::{Instant, sleep};

use super::{AttemptSeries, CANCELLED, Origin, SeriesEnd, Undelivered};
use crate::processing::items::ItemBatch;
use crate::processing::large::FetchedMessage;
use crate::processing::{Processor, Waiting, WorkLease};
use crate::reshape::Items;
use crate::reshape::input::InputCache;
use crate::reshape::script::any_passes;
use crate::routing::route::SYSTEM_NAME;
use crate::telemetry::notifications::error_excerpt;

pub(super) enum TurnResult {
    Done,
    /// The destination was paused or held before all requests had been sent.
    Interrupted,
    /// The failure, and the value of the `result` label.
    Failed(FailedAttempt, &'static str),
}

impl<'a, D: Deliver> AttemptSeries<'a, D> {
    fn probe_order(&self) -> ProbeOrder {
        self.retries
            .probe_order(self.event.tenant, self.event.group)
    }

    fn may_have_other_tenants(&self) -> bool {
        let routing = self.work.routing.load();
        routing.may_have_other_tenants(self.name, self.event.tenant)
    }

    /// Waits while the refetched API is held. An event that waited with its turn would occupy a place at the destination.
    async fn wait_for_refetch(&self) {
        if let Some(reshaper) = &self.active.declaration.reshaper
            && let Some(refetch) = &reshaper.refetch
        {
            let throttle = &refetch.api.breaker.throttle;
            drop(
                throttle
                    .admit(self.probe_order().key, !self.retries.is_new())
                    .await,
            );
        }
    }

    /// Waits for `delay`, for the destination's limits, and for the body of a large event. An unavailable payload store uses
    /// up no attempts.
    async fn next_turn(
        &self,
        mut delay: Duration,
        has_failed: bool,
        error: &str,
        lease: &impl WorkLease,
    ) -> Result<(Turn<'a>, Option<FetchedMessage<'a>>), SeriesEnd> {
        let destination = self.destination;
        let mut is_store_down = false;
        loop {
            let waiting = Waiting {
                delay,
                has_failed: has_failed || is_store_down,
                breaker: &destination.breaker,
            };
            let turn = pin!(async move {
                if !delay.is_zero() {
                    sleep(delay).await;
                }
                self.wait_for_refetch().await;
                let share = self
                    .work
                    .large
                    .acquire_memory_share(self.active, self.message)
                    .await;
                let turn = destination.turn(self.probe_order()).await;
                let Processor {
                    large, telemetry, ..
                } = self.work;
                let event = (self.event.tenant, self.message);
                let fetched = large.fetch(event, (self.name, self.active), share, telemetry);
                Ok((turn, fetched.await?))
            });
            match self
                .wait_for(turn, waiting, has_failed, error, lease)
                .await?
            {
                Err(PayloadError::Unavailable { .. }) => {
                    (delay, is_store_down) = (RETRY_DELAY, true);
                }
                turn => return turn.map_err(|lost| self.end_with_failure(lost.to_string())),
            }
        }
    }

    /// Runs the steps before the template. Returns `None` if the filters exclude the event. They belong to the routes, and
    /// so get the `unrestricted` event.
    async fn prepare_items(
        &self,
        unrestricted: &Received<'_>,
        event: &Received<'_>,
        cache: &InputCache,
    ) -> Result<Option<Items>, FailedAttempt> {
        let has_passed = any_passes(&self.filters, unrestricted, cache).await?;
        let items = match &self.active.declaration.reshaper {
            _ if !has_passed => None,
            Some(reshaper) => Some(reshaper.items(event, cache, self.probe_order()).await?),
            None => Some(Items::Original),
        };
        if items.as_ref().is_none_or(Items::is_empty)
            && let Some(pace) = self.destination.call.pace()
        {
            pace.refund();
        }
        Ok(items)
    }

    pub(super) async fn attempt(
        &self,
        delay: Duration,
        has_failed: bool,
        error: &str,
        lease: &impl WorkLease,
    ) -> Result<TurnResult, SeriesEnd> {
        let Self { name, active, .. } = *self;
        let breaker = &self.destination.breaker;
        let ((permit, _slot), fetched) = self.next_turn(delay, has_failed, error, lease).await?;
        let fetched_event = fetched.as_ref().map(FetchedMessage::read).transpose();
        let fetched_event =
            fetched_event.map_err(|error| self.end_with_failure(error.to_string()))?;
        let (unrestricted, cache) = fetched_event.unwrap_or((self.event, self.cache));
        let restricted = active.restrict(unrestricted);
        let event = restricted.as_deref().unwrap_or(unrestricted);
        let mut items = Ok(Items::Original);
        if active.declaration.reshaper.is_some() || !self.filters.is_empty() {
            let waiting = Waiting {
                delay: Duration::ZERO,
                has_failed,
                breaker,
            };
            let item_preparation = Box::pin(self.prepare_items(unrestricted, event, cache));
            let prepared_items = self
                .wait_for(item_preparation, waiting, false, error, lease)
                .await?;
            items = prepared_items
                .transpose()
                .ok_or(SeriesEnd::Undelivered(Undelivered::Filtered))?;
        }
        // After the process was suspended, the permit can arrive before the expired lease's token is cancelled.
        if !lease.is_valid().await {
            return Err(CANCELLED);
        }
        if let Some(end) = self.end_after_reloads(error) {
            return Err(end);
        }
        let telemetry = &self.work.telemetry;
        if items.as_ref().is_ok_and(Items::is_empty) {
            telemetry.record_transform_drop(self.event, name);
            return Ok(TurnResult::Done);
        }
        if !permit.throttle.is_valid() {
            return Ok(TurnResult::Interrupted);
        }
        failpoint::here(failpoint::BEFORE_EFFECT);
        let mut response = telemetry.history.capture(self.event);
        let started_at = Instant::now();
        let outage_duration = breaker.time_open();
        let span = (telemetry.start_span)(event, name);
        let traced_event = span.as_ref().map(|span| span.propagate(event));
        let event = traced_event.as_deref().unwrap_or(event);
        let mut outcome = match items {
            Err(failed) => Err(failed),
            Ok(ref items) if active.declaration.reshaper.is_some() => {
                let batch = ItemBatch {
                    name,
                    active,
                    items,
                    cache,
                    permit: &permit.throttle,
                    replay: None,
                };
                match Box::pin(self.work.items().send(batch, event, lease, &mut response)).await {
                    Some(outcome) => outcome,
                    None if breaker.is_paused() || !permit.throttle.is_valid() => {
                        return Ok(TurnResult::Interrupted);
                    }
                    None => return Err(self.end_after_reloads(error).unwrap_or(CANCELLED)),
                }
            }
            Ok(_) => {
                let head = cache.head();
                self.destination.send(event, &head, &mut response).await
            }
        };
        if response.is_unsent {
            return Ok(TurnResult::Done);
        }
        permit.confirm_gone(&mut outcome, || self.may_have_other_tenants());
        report(permit, &outcome);
        if let Some(span) = span {
            span.end(&outcome);
        }
        Ok(self.record_attempt(outcome, response, started_at.elapsed(), outage_duration))
    }

    fn record_attempt(
        &self,
        outcome: Result<(), FailedAttempt>,
        response: ResponseCapture,
        latency: Duration,
        outage: Option<Duration>,
    ) -> TurnResult {
        let telemetry = &self.work.telemetry;
        let active = self.active;
        let breaker = &self.destination.breaker;
        telemetry.history.attempted(
            (self.event, self.name),
            &outcome,
            response,
            latency,
            (breaker, active.declaration.is_owned),
            // A failed probe leaves the event parked.
            matches!(self.origin, Origin::Queue | Origin::Probe),
        );
        let result = telemetry.attempted(self.name, &outcome);
        let Err(failed) = outcome else {
            self.log_delivery(outage);
            active.attempted(None);
            // An attempt that was in flight beside a 410 is no recovery.
            if !(breaker.is_open() && breaker.is_paused()) {
                active.health.delivered(wall_ms());
            }
            telemetry.record_delivery(self.event.context.received_at);
            return TurnResult::Done;
        };
        let error = failed.failure.to_string();
        let is_gone = matches!(failed.failure, Failure::Gone(_));
        let is_outage = matches!(
            failed.failure,
            Failure::Transient { .. } | Failure::Unavailable { .. }
        );
        if failed.has_advanced && !is_gone {
            active.health.delivered(wall_ms());
        } else if (is_outage || is_gone) && self.event.source != SYSTEM_NAME {
            active
                .health
                .failed(wall_ms(), error_excerpt(&error, self.event), is_gone);
        }
        active.attempted(Some(error));
        TurnResult::Failed(failed, result)
    }
}
