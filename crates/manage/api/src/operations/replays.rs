//! Creates, lists and cancels the replay jobs of a tenant. A tenant token sees only the jobs that such tokens have created.

use std::time::Duration;

use hookgate_config::schema::api::{NumberOrText, Timestamp};
use hookgate_history::{
    self as history, Filter, HistoryStore, MAX_PAGE, Order, ReplayOutcome, ReplayRequest, State,
};
use hookgate_process::clock::Clock;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::event_filter::EventFilter;
use super::events::{Event, TimelineEntry};
use super::gaps::{Gap, gaps_and_warnings};
use super::scope::TenantScope;
use crate::problem::{ApiError, ApiResult, Finding};
use crate::time::JobRate;

/// The default rate, which is also the maximum for a tenant token.
pub(super) const DEFAULT_RATE: u32 = 100;

/// The maximum number of unfinished jobs that a tenant's tokens may have created.
const MAX_UNFINISHED_JOBS: usize = 3;

/// The time after which a preview stops counting.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);

/// The default number of stopped keys that a job shows.
pub(crate) const DEFAULT_LISTED_FAILURES: u64 = 20;

/// A request to send past events again.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReplaySettings {
    /// Selects the events. An empty object selects all of the tenant's.
    filter: EventFilter,
    /// The only destination. Default: the filter's `destination`, or else those of the current routes. A tenant token must
    /// name one of the tenant's own.
    to: Option<String>,
    /// The maximum number of attempts per second, or 0 for no limit. Default 100. A tenant token may set 1 to 100.
    /// A string such as `600/m` is rounded down to a whole number per second.
    #[schema(value_type = Option<NumberOrText>)]
    rate: Option<JobRate>,
    /// Whether the events get new idempotency keys, so that an idempotent application processes them again.
    new_key: Option<bool>,
    /// A note that is stored with the job.
    reason: Option<String>,
}

impl ReplaySettings {
    pub fn warnings(&self, now: u64) -> Vec<Finding> {
        let mut warnings = self.filter.warnings(now);
        for warning in &mut warnings {
            warning.field.insert_str(0, "filter.");
        }
        warnings.extend(self.rate.and_then(JobRate::warning));
        warnings
    }
}

/// The events that a job would select now.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ReplayPreview {
    /// The number of selected events.
    pub events: u64,
    /// The number of them that cannot be sent, because their bodies are not stored.
    pub without_body: u64,
    /// The number of them that are left out for at least one destination, because they are still waiting or parked.
    #[serde(default)]
    pub pending: u64,
    /// The number of them that are still queued, and may arrive twice. A tenant token does not see it.
    pub still_live: Option<u64>,
    /// The number of them that have been dropped for any destination. A tenant token does not see it.
    pub dropped: Option<u64>,
    /// False if there are more events than could be counted in 5 seconds.
    pub is_complete: bool,
    /// The periods for which the history may be incomplete.
    pub gaps: Vec<Gap>,
    /// The start of the filter's period, as an absolute time.
    pub since: Option<Timestamp>,
    /// The end of the filter's period, as an absolute time.
    pub until: Option<Timestamp>,
    /// Values in the request that may not mean what was intended, and a period that is no longer kept. Missing if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Finding>,
}

/// A replay job. An event counts once for each of its destinations.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Replay {
    /// The job's id. Later jobs have higher ids, which are not consecutive.
    pub id: u64,
    /// `waiting` for a worker, `selecting`, `running`, `completed`, `failed` or `cancelled`.
    pub state: String,
    /// The time at which the job was created.
    pub created_at: Timestamp,
    /// The creator of the job.
    pub created_by: String,
    /// The reason that the creator gave.
    pub reason: String,
    /// The tenant whose events the job selects. Missing for a job across tenants.
    pub tenant: Option<String>,
    /// The selection of events.
    pub filter: EventFilter,
    /// The destination. Without one, the current routes apply.
    pub to: Option<String>,
    /// The maximum number of events per second.
    pub rate: u32,
    /// Whether the events get new idempotency keys.
    pub new_key: bool,
    /// The number of events that have been selected.
    pub total: u64,
    /// The numbers of events that were `delivered`, were `skipped` as already processed, have `failed`, are `blocked` behind a
    /// failure, are `missing` their bodies, are `unrouted`, or were left out as `pending`, which means waiting or parked.
    pub counts: std::collections::BTreeMap<String, u64>,
    /// Some of the paused or failing destinations for which the job waits.
    pub waiting_for: Vec<String>,
    /// The time at which the job was cancelled.
    pub cancelled_at: Option<Timestamp>,
    /// Who cancelled the job. A tenant token does not see it.
    pub cancelled_by: Option<String>,
    /// The time at which the job ended.
    pub finished_at: Option<Timestamp>,
    /// The first events at which the job has stopped a key. A list of jobs omits them.
    pub failures: Option<Vec<ReplayFailure>>,
    /// The gaps in the period of the filter. A list of jobs omits them.
    pub gaps: Option<Vec<Gap>>,
    /// Values in the request that may not mean what was intended, and a period that is no longer kept. Missing if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Finding>,
}

/// The event at which a job has stopped a key.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ReplayFailure {
    /// The destination's name.
    pub destination: String,
    /// The event that failed.
    pub event: Event,
    /// The job's last attempt.
    pub attempt: Option<TimelineEntry>,
}

impl Replay {
    fn new(job: history::Replay, scope: &TenantScope, now: u64) -> Self {
        let count =
            |outcome: ReplayOutcome| (outcome.name().to_owned(), job.progress.counts.get(outcome));
        let state = job.state(now);
        let (cancelled_at, cancelled_by) = job.cancelled.clone().unzip();
        Self {
            id: job.id,
            state: state.name().into(),
            tenant: job.request.filter.tenant.clone(),
            counts: ReplayOutcome::ALL.map(count).into(),
            created_at: Timestamp(job.created_at),
            created_by: job.request.who,
            reason: job.request.reason,
            filter: job.request.filter.into(),
            to: job.request.to,
            rate: job.request.rate,
            new_key: job.request.new_key,
            total: job.progress.total,
            waiting_for: job.progress.waiting_for,
            cancelled_at: cancelled_at.map(Timestamp),
            cancelled_by: cancelled_by.filter(|_| !scope.is_restricted()),
            finished_at: job.finished_at.map(Timestamp),
            failures: None,
            gaps: None,
            warnings: Vec::new(),
        }
    }
}

/// Calls `count_page` while it returns that another page follows. Returns `false` if [`COUNT_TIMEOUT`] passes first.
fn count_pages(
    clock: &dyn Clock,
    mut count_page: impl FnMut() -> ApiResult<bool>,
) -> ApiResult<bool> {
    let deadline = clock.monotonic() + COUNT_TIMEOUT;
    while count_page()? {
        if clock.monotonic() >= deadline {
            return Ok(false);
        }
    }
    Ok(true)
}

impl ReplayPreview {
    /// Returns the warning for a job that leaves out `count` events.
    pub fn pending_warning(count: u64) -> Option<Finding> {
        let events = match count {
            0 => return None,
            1 => "1 event that is".into(),
            _ => format!("{count} events that are"),
        };
        Some(Finding {
        field: String::new(),
        message: format!("the replay leaves out {events} still waiting or parked"),
        hint: Some("waiting events arrive by themselves, and a retry of a parked key sends its events in order".into()),
    })
    }
}

/// The jobs of one tenant or of all, at one time.
pub(crate) struct TenantReplays<'a> {
    pub store: &'a mut HistoryStore,
    pub scope: &'a TenantScope,
    pub now: u64,
}

impl TenantReplays<'_> {
    fn is_visible(&self, job: &history::Replay) -> bool {
        let tenant = job.request.filter.tenant.as_deref();
        self.scope
            .tenant_name()
            .is_none_or(|only| tenant == Some(only))
            && (job.request.by_tenant || !self.scope.is_restricted())
    }

    fn gaps_and_warnings(&mut self, filter: &Filter) -> ApiResult<(Vec<Gap>, Vec<Finding>)> {
        let start_ms = filter.since.unwrap_or(0);
        let end_ms = filter.until.unwrap_or(u64::MAX);
        Ok(gaps_and_warnings(
            &self.store.gaps(start_ms, end_ms)?,
            self.store.removed_period(filter)?,
            filter,
            self.scope,
        ))
    }

    /// Validates the settings of a new job.
    pub fn build_request(&mut self, settings: ReplaySettings) -> ApiResult<ReplayRequest> {
        let scope = self.scope;
        let rate = settings.rate.map_or(DEFAULT_RATE, |rate| rate.per_second);
        let tenants = scope.tenant_name().zip(settings.filter.tenant.as_deref());
        if tenants.is_some_and(|(own, named)| own != named) {
            return Err(ApiError::invalid(
                "filter.tenant",
                "a tenant's job cannot select the events of another tenant",
            ));
        }
        let filter = settings.filter.restrict_to(scope, self.now)?;
        let destination = settings.to.map(|name| scope.named_destination("to", &name));
        let destination = destination
            .transpose()?
            .or_else(|| filter.destination.clone());
        if destination
            .as_ref()
            .is_some_and(|name| !scope.can_reach(name))
        {
            return Err(ApiError::invalid(
                "to",
                "this is neither a destination of the tenant nor a global one",
            ));
        }
        if scope.is_restricted() {
            self.check_for_tenant(destination.as_deref(), rate)?;
        }
        let (actor, reason) = scope.author_and_reason(settings.reason)?;
        let newest = self.store.search(&filter, Order::NewestFirst, None, 1)?;
        Ok(ReplayRequest {
            arrived_before: newest
                .events
                .first()
                .map_or(0, |event| event.received_at + 1),
            filter,
            to: destination,
            rate,
            new_key: settings.new_key == Some(true),
            who: actor,
            reason,
            by_tenant: scope.is_restricted(),
        })
    }

    fn check_for_tenant(&mut self, to: Option<&str>, rate: u32) -> ApiResult<()> {
        if to.is_none() {
            return Err(ApiError::forbidden(
                "to",
                "a tenant token must name one of the tenant's destinations",
            ));
        }
        if !(1..=DEFAULT_RATE).contains(&rate) {
            return Err(ApiError::forbidden(
                "rate",
                format!("a tenant token may set 1 to {DEFAULT_RATE}"),
            ));
        }
        let unfinished = self.store.unfinished_replays()?;
        let visible_jobs = unfinished
            .iter()
            .filter(|job| self.is_visible(job) && job.cancelled.is_none());
        if visible_jobs.count() >= MAX_UNFINISHED_JOBS {
            return Err(ApiError::conflict(format!(
                "a tenant can have at most {MAX_UNFINISHED_JOBS} unfinished replays\nhint: wait for one, or cancel it"
            )));
        }
        Ok(())
    }

    pub fn preview(
        &mut self,
        request: &ReplayRequest,
        clock: &dyn Clock,
    ) -> ApiResult<ReplayPreview> {
        let filter = request.selection();
        let mut events = 0_u64;
        let mut events_with_body = 0_u64;
        let mut pending = 0_u64;
        let mut still_live = 0_u64;
        let mut dropped_count = 0_u64;
        let mut cursor = None;
        let is_complete = count_pages(clock, || {
            let page = self
                .store
                .search(&filter, Order::OldestFirst, cursor, MAX_PAGE)?;
            let keys: Vec<_> = page.events.iter().map(|event| event.delivery).collect();
            events += keys.len() as u64;
            events_with_body += self.store.count_payloads(&keys)? as u64;
            for event in &page.events {
                pending += u64::from(event.is_pending(request.to.as_deref()));
                still_live += u64::from(event.state == State::Queued);
                dropped_count += u64::from(event.is_dropped());
            }
            cursor = page.next;
            Ok(cursor.is_some())
        })?;
        let (gaps, mut warnings) = self.gaps_and_warnings(&request.filter)?;
        warnings.extend(ReplayPreview::pending_warning(pending));
        Ok(ReplayPreview {
            events,
            without_body: events - events_with_body,
            pending,
            still_live: (!self.scope.is_restricted()).then_some(still_live),
            dropped: (!self.scope.is_restricted()).then_some(dropped_count),
            is_complete,
            gaps,
            since: request.filter.since.map(Timestamp),
            until: request.filter.until.map(Timestamp),
            warnings,
        })
    }

    pub fn create(&mut self, request: &ReplayRequest) -> ApiResult<Replay> {
        let id = match self.scope.tenant_name() {
            Some(_) => self.store.create_tenant_replay(request, self.now)?,
            None => self.store.create_replay(request, self.now)?,
        };
        self.get(id, DEFAULT_LISTED_FAILURES)
    }

    /// Returns up to `limit` jobs whose ids are below `before`, newest first.
    pub fn list(&mut self, mut before: u64, limit: usize) -> ApiResult<Vec<Replay>> {
        let mut visible_replays = Vec::new();
        while visible_replays.len() < limit {
            let page = match self.scope.tenant_name() {
                Some(tenant) => self.store.tenant_replays(tenant, before, MAX_PAGE as u64)?,
                None => self.store.replays_before(before, MAX_PAGE as u64)?,
            };
            let next_cursor = page.get(MAX_PAGE - 1).map(|last| last.id);
            let visible = page.into_iter().filter(|job| self.is_visible(job));
            visible_replays.extend(visible.map(|job| Replay::new(job, self.scope, self.now)));
            let Some(next_cursor) = next_cursor else {
                break;
            };
            before = next_cursor;
        }
        visible_replays.truncate(limit);
        Ok(visible_replays)
    }

    fn find(&mut self, id: u64) -> ApiResult<history::Replay> {
        let job = self.store.replay(id)?.filter(|job| self.is_visible(job));
        job.ok_or_else(|| ApiError::not_found("replay"))
    }

    pub fn get(&mut self, id: u64, max_failures: u64) -> ApiResult<Replay> {
        let job = self.find(id)?;
        let visible = self.scope.visible_destinations();
        let failures = self.store.replay_failures(id, max_failures)?.into_iter();
        let failures = failures.map(|failure| ReplayFailure {
            destination: failure.destination,
            event: Event::new(failure.event, visible.as_deref()),
            attempt: failure
                .attempt
                .map(|entry| TimelineEntry::new(entry, self.scope)),
        });
        let (gaps, mut warnings) =
            self.gaps_and_warnings(&job.request.filter.before(job.created_at))?;
        warnings.extend(ReplayPreview::pending_warning(
            job.progress.counts.get(ReplayOutcome::Pending),
        ));
        Ok(Replay {
            failures: Some(failures.collect()),
            gaps: Some(gaps),
            warnings,
            ..Replay::new(job, self.scope, self.now)
        })
    }

    /// Cancels a job, unless it has ended. Returns whether it had not.
    pub fn cancel(&mut self, id: u64, is_dry_run: bool) -> ApiResult<bool> {
        let is_changed = !self.find(id)?.state(self.now).has_ended() && !is_dry_run;
        if is_changed {
            self.store
                .cancel_replay(id, &self.scope.author_and_reason(None)?.0, self.now)?;
        }
        Ok(is_changed)
    }
}

#[cfg(test)]
mod tests {
    use hookgate_process::clock::ManualClock;

    use super::*;

    #[test]
    fn a_preview_stops_counting_at_its_time_limit() {
        for (pages, expected) in [(1, (1, true)), (3, (3, true)), (100, (3, false))] {
            let clock = ManualClock::at(0);
            let mut pages_counted = 0;
            let is_complete = count_pages(&*clock, || {
                clock.advance(Duration::from_secs(2));
                pages_counted += 1;
                Ok(pages_counted < pages)
            })
            .unwrap();
            assert_eq!((pages_counted, is_complete), expected);
        }
    }
}
