//! Adds to a timeline why its event waits, from the parking store's records and the destinations' latest attempts.

use std::collections::BTreeSet;
use std::time::Duration;

use hookgate_history::{Endpoint, Health};
use tokio::time::timeout;

use super::scoped::Scoped;
use crate::host::worker::{Wait, WaitReason, WaitingEvent};
use crate::operations::events::{Event, EventState, Timeline, TimelineEntry};
use crate::problem::ApiResult;

/// How long a response that is mainly from the history waits for the parking store.
pub(super) const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the destinations that have yet to get an event, or `None` for an event that has not been routed.
fn pending_destinations(event: &Event, entries: &[TimelineEntry]) -> Vec<Option<String>> {
    let waiting_destinations = event
        .destinations
        .iter()
        .filter(|(_, state)| **state == EventState::Waiting)
        .map(|(name, _)| name);
    // A failed attempt sets no state while the event is still in the queue.
    let attempted_destinations = entries
        .iter()
        .filter(|entry| entry.kind == "failed" && event.state == Some(EventState::Queued))
        .filter_map(|entry| entry.destination.as_ref())
        .filter(|name| !event.destinations.contains_key(*name));
    let names: BTreeSet<_> = waiting_destinations.chain(attempted_destinations).collect();
    if names.is_empty() && matches!(event.state, Some(EventState::Queued | EventState::Waiting)) {
        return vec![None];
    }
    names.into_iter().cloned().map(Some).collect()
}

/// Returns the destination's condition instead of `reason`, if nothing else holds the event back.
fn refine_wait_reason(reason: WaitReason, health: &Health) -> WaitReason {
    let is_next = matches!(
        reason,
        WaitReason::Queued | WaitReason::Retry | WaitReason::Backlog
    );
    if !is_next || !health.is_failing() {
        reason
    } else if health.is_circuit_open {
        WaitReason::CircuitOpen
    } else if health.status == 429 {
        WaitReason::RateLimited
    } else {
        reason
    }
}

/// Reads the reasons from the parking store. A timeline must be available while that store is not.
async fn read_stored_waits(
    tenant: &Scoped,
    event: &Event,
    destinations: Vec<Option<String>>,
) -> Vec<Wait> {
    let waiting = WaitingEvent {
        tenant: event.tenant.clone(),
        group: event.group.clone(),
        idempotency_key: event.idempotency_key.clone(),
        destinations: destinations.clone(),
    };
    let waits_query = tenant.with_delivery_host(|host| async move {
        match timeout(STORE_TIMEOUT, host.wait_reasons(&waiting)).await {
            Ok(waits) => Ok(Some(waits?)),
            Err(_) => Ok(None),
        }
    });
    if let Ok(Some(waits)) = waits_query.await {
        return waits;
    }
    let reason = match event.state {
        Some(EventState::Queued) => WaitReason::Queued,
        _ => WaitReason::Unknown,
    };
    let default_wait = |destination| Wait {
        destination,
        reason,
        until: None,
    };
    destinations.into_iter().map(default_wait).collect()
}

/// Fills in `waiting`. The timeline has only the destinations that the token sees.
pub(super) async fn explain_waits(tenant: &Scoped, timeline: &mut Timeline) -> ApiResult<()> {
    let Some(event) = &timeline.event else {
        return Ok(());
    };
    let destinations = pending_destinations(event, &timeline.entries);
    if destinations.is_empty() {
        return Ok(());
    }
    let mut waits = read_stored_waits(tenant, event, destinations).await;
    let tenant_name = event.tenant.clone();
    let health_query = tenant.with_history(move |store, _| {
        let mut all_health = store.health(Some(tenant_name.as_str()), Endpoint::Destination)?;
        all_health.extend(store.health(None, Endpoint::Destination)?);
        Ok(all_health)
    });
    for found in health_query.await? {
        for wait in &mut waits {
            if wait.destination.as_ref() == Some(&found.name) {
                wait.reason = refine_wait_reason(wait.reason, &found.health);
            }
        }
    }
    timeline.waiting = waits;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_destination_is_the_wait_reason_only_for_the_next_event() {
        use WaitReason::{Backlog, CircuitOpen, DestinationPaused, RateLimited, Retry};
        for (reason, status, is_circuit_open, succeeded_at, expected) in [
            (Retry, 500, false, 0, Retry),
            (Retry, 429, false, 0, RateLimited),
            (Backlog, 503, true, 0, CircuitOpen),
            (Backlog, 503, true, 2, Backlog),
            (DestinationPaused, 503, true, 0, DestinationPaused),
        ] {
            let health = Health {
                succeeded_at,
                failed_at: 1,
                status,
                is_circuit_open,
                ..Health::default()
            };
            assert_eq!(refine_wait_reason(reason, &health), expected);
        }
    }
}
