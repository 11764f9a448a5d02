//! Decides from the history which sources and destinations are failing now.
//!
//! The history knows only whether the latest attempt failed. That no longer matters once nothing is left to deliver, such as
//! after the failed event was skipped.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_history::{
    Endpoint, EndpointHealth, Filter, HistoryError, HistoryStore, MAX_PAGE, Order, State,
};

use crate::host::problems::CurrentFailures;
use crate::host::worker::BacklogStatus;

/// The maximum number of tenants' sources, and of their destinations, that are read for all tenants.
const MAX_FAILURES: usize = 1000;

/// The time for which a failure keeps a source or a destination in the lists for all tenants, in milliseconds.
pub(super) const RECENT_FAILURE_MS: u64 = 24 * 60 * 60 * 1000;

/// Returns the state at a destination of the event that failed there last, unless it has left the history.
fn failed_event_state(
    store: &mut HistoryStore,
    destination: &EndpointHealth,
) -> Result<Option<State>, HistoryError> {
    let delivery = destination.health.event;
    // The first 48 bits of a version 7 UUID are its time.
    let received_at = delivery.as_u64_pair().0 >> 16;
    let filter = Filter {
        tenant: Some(destination.tenant.clone()).filter(|name| !name.is_empty()),
        since: Some(received_at),
        until: Some(received_at + 1),
        ..Filter::default()
    };
    let page = store.search(&filter, Order::OldestFirst, None, MAX_PAGE)?;
    let event = page.events.iter().find(|event| event.delivery == delivery);
    // A failed attempt sets no state at its destination while the event is still in the queue.
    Ok(event.map(|event| {
        *event
            .destinations
            .get(&destination.name)
            .unwrap_or(&event.state)
    }))
}

/// Returns whether a destination whose latest attempt failed has a backlog, or its failed event is in a state that `counts`.
/// Without `backlogs`, any destination may have one.
pub(super) fn has_undelivered_events(
    store: &mut HistoryStore,
    destination: &EndpointHealth,
    backlogs: Option<&BTreeMap<String, BacklogStatus>>,
    counts: impl Fn(State) -> bool,
) -> Result<bool, HistoryError> {
    let has_backlog = backlogs.is_none_or(|all| {
        all.get(&destination.name)
            .is_some_and(|backlog| backlog.events(None) > 0)
    });
    Ok(has_backlog || failed_event_state(store, destination)?.is_some_and(counts))
}

impl CurrentFailures {
    /// Reads the failures of one tenant or of all, and those of the global destinations. This function blocks.
    pub fn read(
        store: &mut HistoryStore,
        tenant: Option<&str>,
        backlogs: Option<&BTreeMap<String, BacklogStatus>>,
        now: u64,
    ) -> Result<Self, HistoryError> {
        let mut read = |endpoint, since| match tenant {
            Some(_) => store.health(tenant, endpoint),
            None => store.failing_endpoints(endpoint, since, MAX_FAILURES),
        };
        let mut sources = read(Endpoint::Source, 0)?;
        // A destination that has events is attempted far more often than this.
        let mut candidates = read(Endpoint::Destination, now.saturating_sub(RECENT_FAILURE_MS))?;
        let [has_more_sources, has_more_destinations] =
            [&sources, &candidates].map(|found| tenant.is_none() && found.len() == MAX_FAILURES);
        if let Some(backlogs) = backlogs.filter(|_| has_more_destinations) {
            // Destinations that only have parked keys may have taken all places.
            let names = backlogs.keys().take(MAX_FAILURES);
            let owners: BTreeSet<_> = names
                .filter_map(|name| Some(name.split_once('/')?.0))
                .collect();
            candidates.retain(|found| !owners.contains(&*found.tenant));
            for owner in owners.into_iter().filter(|owner| !owner.is_empty()) {
                candidates.extend(store.health(Some(owner), Endpoint::Destination)?);
            }
        }
        sources.retain(|source| source.health.is_failing());
        candidates.extend(store.health(None, Endpoint::Destination)?);
        // Outside a backlog, an event is retried only in the queue. A parked key is a problem of its own.
        let is_retried = |state| state == State::Queued;
        let mut destinations = Vec::new();
        for found in candidates {
            if found.health.is_failing()
                && has_undelivered_events(store, &found, backlogs, is_retried)?
            {
                destinations.push(found);
            }
        }
        Ok(Self {
            sources,
            destinations,
            has_more_sources,
            has_more_destinations,
        })
    }
}

#[cfg(test)]
mod tests {
    use hookgate_history::{Location, Record, Step, StepKind};

    use super::*;

    const NOW: u64 = 1_800_000_000_000;

    fn failure(tenant: &str, at: u64) -> Record {
        Record::Step {
            event: uuid::Builder::from_unix_timestamp_millis(at, &[0; 10]).into_uuid(),
            tenant: tenant.into(),
            at,
            serial: 0,
            step: Step {
                is_owned: true,
                ..Step::new(StepKind::Failed, &format!("{tenant}/app"), "")
            },
        }
    }

    #[test]
    fn a_destination_with_a_backlog_is_found_behind_the_limit_of_later_failures() {
        let directory = tempfile::tempdir().unwrap();
        let mut store =
            HistoryStore::create(&Location::Directory(directory.path().into())).unwrap();
        let later = (0..MAX_FAILURES).map(|number| failure(&format!("t{number}"), NOW));
        store
            .count(later.chain([failure("acme", NOW - 1)]))
            .unwrap();
        let backlog = BacklogStatus {
            paused_since: None,
            events_by_tenant: [("acme".into(), 1)].into(),
        };
        let backlogs = [("acme/app".into(), backlog)].into();

        let found = CurrentFailures::read(&mut store, None, Some(&backlogs), NOW).unwrap();
        let names: Vec<_> = found.destinations.iter().map(|it| &it.name).collect();
        assert_eq!(names, ["acme/app"]);
        assert!(found.has_more_destinations && !found.has_more_sources);
    }
}
