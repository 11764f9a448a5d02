//! Suggests a source's `expect_every` from the longest gap between its recent events.

use std::time::Duration;

use hookgate_config::schema::api::Timestamp;
use hookgate_history::{Filter, HistoryStore, Order};
use hookgate_process::clock::Clock;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::scope::TenantScope;
use crate::problem::{ApiError, ApiResult};

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;

/// The time that is searched, in milliseconds. It includes two weekends.
const SEARCH_PERIOD_MS: u64 = 14 * 24 * HOUR;

/// The time after which the search ends with the gaps that it has found.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A shorter history does not show the gaps at night, so the suggestion is never below this.
const MIN_SUGGESTION_MS: u64 = HOUR;

/// The gaps between a source's recent events.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct EventGaps {
    /// The time of the oldest event that was considered, up to 14 days ago. Missing if there is none.
    pub since: Option<Timestamp>,
    /// The longest time between two events since then. Missing if there are fewer than two events. Gaps below 30 minutes are
    /// reported as 0.
    pub longest_gap_seconds: Option<u64>,
    /// A value for `expect_every`: twice the longest gap, rounded up to hours.
    pub suggested_expect_every: Option<String>,
}

/// Finds the newest event in a period, unless time runs out. No index has a shared source's events in all tenants, so the period
/// is searched in parts of doubling length.
fn find_newest_event(
    find: &mut impl FnMut(Order, u64, u64) -> ApiResult<Option<u64>>,
    start: u64,
    mut until: u64,
    is_late: impl Fn() -> bool,
) -> ApiResult<Option<u64>> {
    let mut length = 10 * MINUTE;
    while until > start && !is_late() {
        let since = until.saturating_sub(length).max(start);
        if let Some(time) = find(Order::NewestFirst, since, until)? {
            return Ok(Some(time));
        }
        (until, length) = (since, 2 * length);
    }
    Ok(None)
}

/// Finds the longest gap, from the latest event backwards. `find` returns the time of the oldest or the newest event from its
/// second argument to before its third.
///
/// Each step skips all events within the longest gap so far, so a busy source costs no more than a quiet one.
fn longest_gap(
    now: u64,
    mut find: impl FnMut(Order, u64, u64) -> ApiResult<Option<u64>>,
    is_late: impl Fn() -> bool,
) -> ApiResult<EventGaps> {
    let start = now.saturating_sub(SEARCH_PERIOD_MS);
    let Some(latest) = find_newest_event(&mut find, start, now + 1, &is_late)? else {
        return Ok(EventGaps::default());
    };
    let mut event_time = latest;
    let mut longest_gap_ms = 0;
    while !is_late() {
        let window_start = event_time
            .saturating_sub(longest_gap_ms.max(MIN_SUGGESTION_MS / 2))
            .max(start);
        if let Some(earlier) = find(Order::OldestFirst, window_start, event_time)? {
            event_time = earlier;
        } else if let Some(earlier) = find_newest_event(&mut find, start, window_start, &is_late)? {
            longest_gap_ms = event_time - earlier;
            event_time = earlier;
        } else {
            break;
        }
    }
    let longest_gap_ms = (event_time < latest).then_some(longest_gap_ms);
    let suggestion = |gap: u64| format!("{}h", (2 * gap).max(MIN_SUGGESTION_MS).div_ceil(HOUR));
    Ok(EventGaps {
        since: Some(Timestamp(event_time)),
        longest_gap_seconds: longest_gap_ms.map(|gap| gap / 1000),
        suggested_expect_every: longest_gap_ms.map(suggestion),
    })
}

pub(crate) fn event_gaps(
    store: &mut HistoryStore,
    scope: &TenantScope,
    source: &str,
    clock: &dyn Clock,
) -> ApiResult<EventGaps> {
    if !scope.has_source(source) {
        return Err(ApiError::not_found("source"));
    }
    let tenant = &scope.tenant;
    let find_event_time = |order, since, until| {
        let filter = Filter {
            // Other tenants have most events of a shared source.
            tenant: (!scope.is_shared(source)).then(|| tenant.clone()),
            source: Some(format!("{tenant}/{source}")),
            since: Some(since),
            until: Some(until),
            ..Filter::default()
        };
        let first_match = store.search(&filter, order, None, 1)?.events.pop();
        Ok(first_match.map(|event| event.received_at))
    };
    let deadline = clock.monotonic() + TIMEOUT;
    longest_gap(clock.wall_ms(), find_event_time, || {
        clock.monotonic() >= deadline
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the longest gap in minutes, the suggestion, and the number of searches, for events at these minutes.
    fn gaps(minutes: &[u64]) -> (Option<u64>, Option<String>, usize) {
        let mut searches = 0;
        let find = |order, since, until| {
            searches += 1;
            let times = minutes.iter().map(|minute| minute * MINUTE);
            let mut times = times.filter(|time| (since..until).contains(time));
            Ok(if order == Order::OldestFirst {
                times.next()
            } else {
                times.next_back()
            })
        };
        let found = longest_gap(SEARCH_PERIOD_MS + 100 * MINUTE, find, || false)
            .ok()
            .unwrap();
        let longest = found.longest_gap_seconds.map(|seconds| seconds / 60);
        (longest, found.suggested_expect_every, searches)
    }

    #[test]
    fn the_suggestion_is_twice_the_longest_gap_within_the_period() {
        for (minutes, longest, suggestion) in [
            (&[][..], None, None),
            (&[0, 5000], None, None),
            (&[5000, 5001], Some(0), Some("1h")),
            (&[0, 5000, 5040, 5140, 5141, 5200], Some(100), Some("4h")),
            (&[5000, 5500, 5510, 5600], Some(500), Some("17h")),
        ] {
            let (found, suggested, _) = gaps(minutes);
            assert_eq!(
                (found, suggested.as_deref()),
                (longest, suggestion),
                "{minutes:?}"
            );
        }
    }

    #[test]
    fn a_busy_source_needs_one_search_for_each_half_hour() {
        let minutes: Vec<_> = (100..3100)
            .filter(|minute| !(200..245).contains(minute))
            .collect();
        let (longest, _, searches) = gaps(&minutes);
        assert_eq!(longest, Some(46));
        assert!(searches < 130, "{searches}");
    }
}
