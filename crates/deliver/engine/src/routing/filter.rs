//! Applies the filters of routes.
//!
//! Routing never waits for a filter. If one is slow, fails or needs a body from the payload store, its destination stays
//! selected, and the filter runs in that destination's attempt, where it delays no other.

use std::time::Duration;

use hookgate_backlog::record::EntryRoute;
use hookgate_message::Received;
use hookgate_policy::destination::Deliver;
use hookgate_policy::event::Event;
use hookgate_process::failpoint::timer;
use tokio::time::Instant;

use super::Routing;
use crate::reshape::input::InputCache;
use crate::reshape::script::{Script, digest_of};

/// No further filter of an event starts on the current thread after this time.
const TIME_LIMIT: Duration = Duration::from_millis(10);

/// The multiplier of the 64-bit FNV hash.
const FNV_PRIME: u64 = 0x0100_0000_01b3;

/// The destinations of an event's matching routes.
#[derive(Default)]
pub struct FilterResult<'a> {
    pub(crate) selected: Vec<&'a str>,
    pub(crate) excluded: Vec<&'a str>,
    /// The selected destinations whose filters have yet to run.
    pub(crate) undecided: Vec<&'a str>,
}

/// Returns whether there are no filters or one of them passes, if that can be decided at once. `cache` is `None` for an event
/// whose body is in the payload store.
pub(crate) fn decide(
    filters: &[Script],
    event: &Received<'_>,
    cache: Option<&InputCache>,
    started_at: Instant,
) -> Option<bool> {
    let time_limit = timer("filter-time-limit", TIME_LIMIT);
    let mut result = Some(filters.is_empty());
    for filter in filters {
        let can_run = (cache.is_some() || !filter.reads_body) && started_at.elapsed() < time_limit;
        match can_run
            .then(|| filter.try_evaluate_inline(event, cache.unwrap_or(&InputCache::default())))
            .flatten()
        {
            Some(true) => return Some(true),
            Some(false) => {}
            None => result = None,
        }
    }
    result
}

impl<D: Deliver> Routing<D> {
    pub(crate) fn has_filters(&self, tenant: &str) -> bool {
        !self.routes.filters.is_empty()
            || self
                .tenant(tenant)
                .is_some_and(|tenant_routing| !tenant_routing.routes.filters.is_empty())
    }

    /// Returns the filters of which one must pass for a destination. There are none if a route without a filter selects it.
    pub fn filters(&self, event: &Received<'_>, destination: &str) -> Vec<Script> {
        if !self.has_filters(event.tenant) {
            return Vec::new();
        }
        let routes = self.matching_routes(event.tenant, event.source, event.kind);
        let routes = routes.filter(|(route, _)| route.to.iter().any(|name| name == destination));
        routes
            .map(|(_, filter)| filter.cloned())
            .collect::<Option<_>>()
            .unwrap_or_default()
    }

    pub(crate) fn filters_digest(&self, event: &Received<'_>, destination: &str) -> u64 {
        digest_of(&self.filters(event, destination))
    }

    /// Returns a digest of a destination's name and its filters for an event.
    fn name_and_filters_digest(&self, event: &Received<'_>, name: &str) -> u64 {
        name.bytes()
            .fold(self.filters_digest(event, name), |digest, byte| {
                (digest ^ u64::from(byte)).wrapping_mul(FNV_PRIME)
            })
    }

    /// Returns a number that changes when an event's destinations other than `destination`, or their filters, do.
    fn others_digest(&self, event: &Received<'_>, destination: &str) -> u64 {
        let names = self.route(event).unwrap_or_default();
        let other_names = names.into_iter().filter(|name| *name != destination);
        other_names
            .map(|name| self.name_and_filters_digest(event, name))
            .fold(0, u64::wrapping_add)
    }

    /// Returns whether another destination was undecided beside an undecided entry, and still has the same filters.
    pub(crate) fn is_unchanged_for(
        &self,
        route: &EntryRoute,
        event: &Received<'_>,
        other: &str,
    ) -> bool {
        route
            .undecided
            .contains(&self.name_and_filters_digest(event, other))
    }

    /// Returns whether a late verdict on an entry agrees with the verdicts at the other destinations. They all follow the old
    /// configuration if the entry's own filters are unchanged, and the new one if nothing else has changed.
    pub(crate) fn is_consistent(
        &self,
        route: &EntryRoute,
        event: &Received<'_>,
        destination: &str,
    ) -> bool {
        route.pending_filters == Some(self.filters_digest(event, destination))
            || route.other_filters == Some(self.others_digest(event, destination))
    }

    /// Completes the route of a new entry. An undecided destination may never get the event, so no entry may rely on it.
    pub(crate) fn note_undecided(
        &self,
        route: &mut EntryRoute,
        event: &Received<'_>,
        destination: &str,
        undecided: &[&str],
    ) {
        route
            .others
            .retain(|other| !undecided.contains(&other.as_str()));
        route.has_passed = !undecided.contains(&destination);
        if !route.has_passed {
            route.pending_filters = Some(self.filters_digest(event, destination));
            route.undecided = undecided
                .iter()
                .map(|name| self.name_and_filters_digest(event, name))
                .collect();
            route.other_filters = Some(self.others_digest(event, destination));
        }
    }

    /// Returns the result of earlier routes, which selected `names`. The current filters have yet to run.
    pub(crate) fn selected_earlier<'a>(
        &self,
        event: &Received<'_>,
        names: impl IntoIterator<Item = &'a String>,
    ) -> FilterResult<'a> {
        let mut selected: Vec<_> = names.into_iter().map(String::as_str).collect();
        selected.sort_unstable();
        selected.dedup();
        let mut undecided = selected.clone();
        undecided.retain(|name| !self.filters(event, name).is_empty());
        FilterResult {
            selected,
            excluded: Vec::new(),
            undecided,
        }
    }

    /// Routes an event, and applies the filters that can be decided at once. Returns `None` if no route matches.
    pub fn filter(
        &self,
        event: &Received<'_>,
        cache: Option<&InputCache>,
    ) -> Option<FilterResult<'_>> {
        let mut result = FilterResult {
            selected: self.route(event)?,
            ..FilterResult::default()
        };
        if self.has_filters(event.tenant) {
            let started_at = Instant::now();
            result.selected.retain(|name| {
                let passes = decide(&self.filters(event, name), event, cache, started_at);
                match passes {
                    Some(true) => {}
                    Some(false) => result.excluded.push(name),
                    None => result.undecided.push(name),
                }
                passes != Some(false)
            });
            let has_reshaper = |name: &&str| {
                self.get(name)
                    .is_some_and(|to| to.declaration.reshaper.is_some())
            };
            if let Some(cache) = cache.filter(|_| {
                result.undecided.is_empty() && !result.selected.iter().any(has_reshaper)
            }) {
                cache.clear();
            }
        }
        Some(result)
    }

    /// Like [`Self::filter`], for a caller that does not attempt the event and so has no use for its parsed input.
    pub(crate) fn filter_once(
        &self,
        received: &Received<'_>,
        event: &Event,
    ) -> Option<FilterResult<'_>> {
        let cache = InputCache::default();
        self.filter(received, (!event.is_large()).then_some(&cache))
    }
}
