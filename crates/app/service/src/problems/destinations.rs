//! Finds the destinations that are unavailable, paused or failing, or whose backlog is stuck or old.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use futures_util::{StreamExt as _, stream};
use hookgate_api::{BacklogStatus, ListedProblem, ProblemKind, ProblemRequest, Timestamp};
use hookgate_backlog::ParkingError;
use hookgate_backlog::record::{BacklogId, is_held_backlog};
use hookgate_backlog::store::BacklogStore;
use hookgate_worker::hosted::{ParkingHandle, WorkerInstance};
use tokio::time::sleep;

use super::survey::Survey;

/// The time for which an event may wait in a backlog without being a problem, in milliseconds.
const MAX_BACKLOG_AGE_MS: u64 = 60_000;

/// The maximum number of backlogs whose keys are read. The largest are first.
const MAX_INSPECTED_BACKLOGS: usize = 500;

const CONCURRENT_READS: usize = 16;

const UNAVAILABLE: &str = "the destination's secrets cannot be used, so nothing is sent to it";

const PAUSED: &str = "the destination is paused\nhint: its events wait until it is resumed";

const RATE_LIMITED: &str = "the destination is limiting requests with HTTP 429";

const GLOBAL: &str = "events wait for a destination of the operator";

/// What the history, the worker and the totals of the parking store know about a destination.
#[derive(Default)]
struct Candidate<'a> {
    backlog: Option<&'a BacklogStatus>,
    /// The reason why no event is delivered, if there is one.
    failure: Option<ListedProblem>,
    /// The number of waiting events of the selected tenants.
    events: u64,
}

/// What a backlog's records say about it.
#[derive(Default)]
struct BacklogDetails {
    oldest: Option<u64>,
    /// The error of the key that is attempted next, if that key is being retried.
    error: Option<String>,
}

async fn inspect(store: &dyn BacklogStore, name: &str) -> Result<BacklogDetails, ParkingError> {
    let (oldest, mut due) = tokio::try_join!(store.oldest(name), store.due(name, 1))?;
    let record = match due.pop() {
        Some((_, key)) => store.record(&BacklogId::new(&key, name)).await?,
        None => None,
    };
    let error = record.and_then(|it| Some(it.failure_at(&it.first)?.latest.error.clone()));
    Ok(BacklogDetails { oldest, error })
}

fn recorded_failure(status: u16) -> ListedProblem {
    let failing = |text: &str| ListedProblem::new(ProblemKind::DestinationFailing, text);
    match status {
        0 => failing("the latest attempt got no response"),
        429 => ListedProblem::new(ProblemKind::DestinationRateLimited, RATE_LIMITED),
        _ => failing(&format!("the latest attempt failed with HTTP {status}")),
    }
}

/// Returns the failures that only a worker in this process knows of. Without the history, those are all.
fn worker_failures(survey: &Survey, worker: &WorkerInstance) -> Vec<(String, ListedProblem)> {
    let destinations = match survey.request.failures {
        Some(_) => worker.unavailable(),
        None => worker.status().destinations,
    };
    let failures = destinations.into_iter().filter_map(|to| {
        let (kind, text) = match to.state.as_str() {
            "unavailable" => (ProblemKind::DestinationUnavailable, UNAVAILABLE),
            "rate-limited" => (ProblemKind::DestinationRateLimited, RATE_LIMITED),
            "circuit-open" => (ProblemKind::DestinationFailing, "its circuit is open"),
            // Without a backlog, the event has been parked or skipped.
            "failing" if to.backlog.events > 0 => {
                (ProblemKind::DestinationFailing, "the latest attempt failed")
            }
            _ => return None,
        };
        // The error about a secret may name the gateway's files and variables.
        let is_hidden = survey.is_restricted() && kind == ProblemKind::DestinationUnavailable;
        let problem = ListedProblem {
            error: to.error.filter(|_| !is_hidden),
            ..ListedProblem::new(kind, text)
        };
        Some((to.name, problem))
    });
    failures.collect()
}

/// Returns the selected destinations that may have a problem.
fn candidates(survey: &Survey) -> Vec<(String, Candidate<'_>)> {
    let is_selected = |name: &str| survey.owner_of(name).is_none_or(|it| survey.selects(it));
    let mut all = BTreeMap::<String, Candidate<'_>>::new();
    let backlogs = survey.request.backlogs.as_deref().into_iter().flatten();
    for (name, backlog) in backlogs.filter(|(name, _)| is_selected(name)) {
        let candidate = all.entry(name.clone()).or_default();
        candidate.backlog = Some(backlog);
        // The events of a paused tenant count for its own problem.
        let waiting = backlog.events_by_tenant.iter();
        let waiting = waiting.filter(|(it, _)| survey.selects(it) && survey.is_active(it));
        candidate.events = waiting.map(|(_, events)| events).sum();
    }
    let recorded = survey.request.failures.iter();
    let recorded = recorded
        .flat_map(|failures| &failures.destinations)
        .map(|found| (found.name.clone(), recorded_failure(found.health.status)));
    let of_worker = survey.worker.get().map(|it| worker_failures(survey, it));
    for (name, failure) in recorded.chain(of_worker.into_iter().flatten()) {
        if is_selected(&name) {
            all.entry(name).or_default().failure = Some(failure);
        }
    }
    all.retain(|name, candidate| match survey.owner_of(name) {
        Some(owner) => survey.is_active(owner),
        None => survey.tenant().is_none() || candidate.events > 0,
    });
    all.into_iter().collect()
}

impl Candidate<'_> {
    /// Returns the start of the pause. That of a held backlog is the tenant's.
    fn paused_since(&self, name: &str) -> Option<Timestamp> {
        self.backlog?
            .paused_since
            .filter(|_| !is_held_backlog(name))
    }

    fn into_problem(
        self,
        survey: &Survey,
        name: &str,
        details: BacklogDetails,
    ) -> Option<ListedProblem> {
        let paused_since = self.paused_since(name);
        let is_old = (details.oldest).is_some_and(|at| at + MAX_BACKLOG_AGE_MS <= survey.now);
        let backlog = |text| ListedProblem::new(ProblemKind::Backlog, text);
        let mut problem = match self.failure {
            _ if paused_since.is_some() => {
                ListedProblem::new(ProblemKind::DestinationPaused, PAUSED)
            }
            Some(failure) => failure,
            None if details.error.is_some() => backlog("some keys keep failing, and are retried"),
            None if is_old && is_held_backlog(name) => backlog("events wait to be routed"),
            None if is_old => backlog("events have waited for more than a minute"),
            None => return None,
        };
        problem.tenant = survey.owner_of(name).map(str::to_owned);
        problem.destination = Some(name.to_owned());
        problem.events = Some(self.events).filter(|events| *events > 0);
        // The details may be those of another tenant's events.
        let mut waiting = self.backlog.into_iter().flat_map(|it| &it.events_by_tenant);
        let details = if waiting.all(|(tenant, _)| survey.selects(tenant)) {
            details
        } else {
            BacklogDetails::default()
        };
        problem.since = paused_since.or(details.oldest.map(Timestamp));
        if problem.kind != ProblemKind::DestinationUnavailable {
            problem.error = problem.error.or(details.error);
        }
        Some(problem)
    }
}

/// Reads as many backlogs as the time allows. Returns `None` if the store fails, or answers for none of them.
async fn inspect_all(
    parking: &ParkingHandle,
    names: Vec<String>,
) -> Option<HashMap<String, BacklogDetails>> {
    let is_empty = names.is_empty();
    let readings = stream::iter(names)
        .take(MAX_INSPECTED_BACKLOGS)
        .map(|name| {
            let store = parking.store();
            async move { inspect(&*store, &name).await.map(|found| (name, found)) }
        })
        .buffer_unordered(CONCURRENT_READS)
        .take_until(sleep(ProblemRequest::STORE_TIMEOUT));
    let results: Vec<_> = readings.collect().await;
    let details: HashMap<_, _> = results.into_iter().collect::<Result<_, _>>().ok()?;
    (is_empty || !details.is_empty()).then_some(details)
}

/// Adds the problems of the selected destinations. Returns `false` if the parking store has failed.
pub(super) async fn find(
    survey: &Survey,
    parking: Option<&ParkingHandle>,
    problems: &mut Vec<ListedProblem>,
) -> bool {
    let mut candidates = candidates(survey);
    candidates.sort_by_key(|(_, candidate)| Reverse(candidate.events));
    let needs_details =
        |name: &str, it: &Candidate<'_>| it.events > 0 && it.paused_since(name).is_none();
    let names = candidates
        .iter()
        .filter(|(name, it)| needs_details(name, it));
    let names: Vec<_> = names.map(|(name, _)| name.clone()).collect();
    let mut details = match parking {
        Some(parking) => inspect_all(parking, names).await,
        None => None,
    };
    let mut unchecked = 0;
    let mut hidden = Vec::new();
    for (name, candidate) in candidates {
        let found = details.as_mut().and_then(|all| all.remove(&name));
        let is_unchecked = found.is_none() && needs_details(&name, &candidate);
        match candidate.into_problem(survey, &name, found.unwrap_or_default()) {
            Some(problem) if survey.is_restricted() && problem.tenant.is_none() => {
                hidden.push(problem);
            }
            Some(problem) => problems.push(problem),
            None => unchecked += usize::from(is_unchecked),
        }
    }
    problems.extend(survey.summarize_global(&hidden, GLOBAL));
    if details.is_some() && unchecked > 0 {
        let text = "some of the smaller backlogs have not been checked, because there are too many";
        problems.push(ListedProblem::new(ProblemKind::Unreadable, text));
    }
    details.is_some()
}
