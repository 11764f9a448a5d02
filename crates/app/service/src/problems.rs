//! Lists whatever keeps events from arriving, for the management API, the console and `hookgate status`.
//!
//! The list needs no `[api]`. Each submodule finds the problems of one kind of object. A store that cannot be read is a
//! problem too, so an empty list always means that nothing is wrong.

mod destinations;
mod parked;
mod process;
pub(crate) mod routes;
mod sources;
mod survey;
mod tenants;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};

use arc_swap::ArcSwap;
use futures_util::future::BoxFuture;
use hookgate_api::{
    BacklogStatus, CurrentFailures, ListedProblem, OmittedProblems, ProblemKind, ProblemList,
    ProblemRequest, ProblemSubject, Timestamp,
};
use hookgate_history::HistoryStore;
use hookgate_ingest::pipeline::Gateway;
use hookgate_listeners::admin::status::ProblemSource;
use hookgate_listeners::readiness::Readiness;
use hookgate_worker::hosted::{ParkingHandle, WorkerInstance};
use routes::TenantDirectory;
use survey::Survey;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::ActiveConfig;
use crate::backends::Backends;
use crate::worker::WorkerHost;

const HISTORY_UNREADABLE: &str =
    "the history cannot be used now\nhint: try again later; the gateway's log has the cause";

const PARKING_UNREADABLE: &str =
    "the parking store cannot be used now\nhint: try again later; the gateway's log has the cause";

const PARKING_UNREACHABLE: &str = "this gateway cannot reach the workers' parking store\n\
    hint: set `parking.table` or `parking.database` and restart it, or run `hookgate status` on a worker's machine";

const TOO_MANY_FAILURES: &str = "more sources or destinations have failed than can be checked at once\nhint: list the problems of single tenants";

const INTERRUPTED: &str = "the search for problems was interrupted";

/// Finds the problems of this process and of the stores that it shares.
pub(crate) struct ProblemFinder {
    /// The follower's thread holds this finder, and must not keep the databases of the gateway and the worker open.
    gateway: Weak<Gateway<Backends>>,
    worker: Weak<OnceLock<WorkerInstance>>,
    /// The parking store, if its workers are other processes.
    remote_parking: Option<ParkingHandle>,
    readiness: Arc<Readiness>,
    pub tenants: Arc<TenantDirectory>,
}

fn unreadable(text: &str) -> ListedProblem {
    ListedProblem::new(ProblemKind::Unreadable, text)
}

/// Returns the selected kinds of which the history has more failures than have been read.
fn unread_kinds(survey: &Survey) -> Vec<ProblemKind> {
    let Some(failures) = &survey.request.failures else {
        return Vec::new();
    };
    let mut kinds = Vec::new();
    if failures.has_more_sources && survey.includes(ProblemSubject::Sources) {
        kinds.push(ProblemKind::SourceRejecting);
    }
    if failures.has_more_destinations && survey.includes(ProblemSubject::Destinations) {
        kinds.extend([
            ProblemKind::DestinationFailing,
            ProblemKind::DestinationRateLimited,
        ]);
    }
    kinds
}

/// Sorts the problems, and keeps `limit` of each kind. There may be more problems of the kinds in `incomplete`.
fn into_list(
    mut problems: Vec<ListedProblem>,
    limit: usize,
    incomplete: &[ProblemKind],
) -> ProblemList {
    problems.sort_by_cached_key(|problem| {
        let name = problem.object_name();
        (problem.kind, Reverse(problem.events), problem.since, name)
    });
    let omitted = |kind, problems: &[ListedProblem]| OmittedProblems {
        kind,
        problems: problems.len() as u64,
        events: problems.iter().filter_map(|problem| problem.events).sum(),
        is_exact: !incomplete.contains(&kind),
    };
    let mut list = ProblemList::default();
    for of_kind in problems.chunk_by(|one, other| one.kind == other.kind) {
        let (listed, rest) = of_kind.split_at(limit.min(of_kind.len()));
        list.items.extend_from_slice(listed);
        list.omitted
            .extend(rest.first().map(|first| omitted(first.kind, rest)));
    }
    if incomplete.contains(&ProblemKind::Parked)
        && list
            .omitted
            .iter()
            .all(|rest| rest.kind != ProblemKind::Parked)
    {
        list.omitted.push(omitted(ProblemKind::Parked, &[]));
    }
    list
}

/// Finds the problems that need no further reading of a store. This takes time in proportion to the selected tenants.
fn known_problems(survey: &Survey, readiness: &Readiness) -> Vec<ListedProblem> {
    let mut problems = Vec::new();
    match &survey.request.failures {
        Some(_) if !unread_kinds(survey).is_empty() => problems.push(unreadable(TOO_MANY_FAILURES)),
        None if survey.gateway.log.history.location().1.is_some() => {
            problems.push(unreadable(HISTORY_UNREADABLE));
        }
        Some(_) | None => {}
    }
    if survey.request.about.is_none() {
        problems.extend(process::find(survey, readiness));
        problems.extend(tenants::find(survey));
    }
    if survey.includes(ProblemSubject::Sources) && survey.is_gateway() {
        problems.extend(sources::find(survey));
    }
    problems
}

/// Finds the problems of destinations and keys. Also returns whether more keys may be parked.
async fn delivery_problems(
    survey: &Survey,
    parking: Option<&ParkingHandle>,
) -> (Vec<ListedProblem>, bool) {
    let mut problems = Vec::new();
    if !survey.includes(ProblemSubject::Destinations) || !survey.delivers() {
        return (problems, false);
    }
    // A store that has just failed is not asked again, because each call may wait for a timeout.
    let working_parking = parking.filter(|_| survey.request.backlogs.is_some());
    let keys = async {
        match working_parking.filter(|_| survey.request.about.is_none()) {
            Some(parking) => parked::find(survey, parking).await,
            None => Some(parked::ParkedProblems::default()),
        }
    };
    let (has_read_backlogs, keys) = tokio::join!(
        destinations::find(survey, working_parking, &mut problems),
        Box::pin(keys)
    );
    if parking.is_none() {
        problems.push(unreadable(PARKING_UNREACHABLE));
    } else if working_parking.is_none() || !has_read_backlogs || keys.is_none() {
        problems.push(unreadable(PARKING_UNREADABLE));
    }
    let keys = keys.unwrap_or_default();
    problems.extend(keys.problems);
    (problems, keys.has_more)
}

impl ProblemFinder {
    pub fn new(
        gateway: &Arc<Gateway<Backends>>,
        worker: &WorkerHost,
        remote_parking: Option<ParkingHandle>,
        config: &Arc<ArcSwap<ActiveConfig>>,
        readiness: &Arc<Readiness>,
    ) -> Arc<Self> {
        Arc::new(Self {
            gateway: Arc::downgrade(gateway),
            worker: Arc::downgrade(&worker.slot),
            remote_parking,
            readiness: Arc::clone(readiness),
            tenants: Arc::new(TenantDirectory::new(Arc::clone(config))),
        })
    }

    fn parking(&self) -> Option<ParkingHandle> {
        let worker = self.worker.upgrade()?;
        let local_parking = worker.get().map(ParkingHandle::from_worker);
        local_parking.or_else(|| self.remote_parking.clone())
    }

    pub async fn find(&self, request: ProblemRequest) -> ProblemList {
        let limit = request.limit;
        let Some((gateway, worker)) = self.gateway.upgrade().zip(self.worker.upgrade()) else {
            return into_list(vec![unreadable(INTERRUPTED)], limit, &[]);
        };
        let survey = Arc::new(Survey::new(request, gateway, worker, &self.tenants));
        let task_survey = Arc::clone(&survey);
        let readiness = Arc::clone(&self.readiness);
        let known = spawn_blocking(move || known_problems(&task_survey, &readiness));
        let parking = self.parking();
        let (mut problems, has_more_parked) = delivery_problems(&survey, parking.as_ref()).await;
        problems.extend((known.await).unwrap_or_else(|_| vec![unreadable(INTERRUPTED)]));
        let mut incomplete = unread_kinds(&survey);
        incomplete.extend(has_more_parked.then_some(ProblemKind::Parked));
        into_list(problems, limit, &incomplete)
    }

    async fn read_backlogs(&self) -> Option<BTreeMap<String, BacklogStatus>> {
        let parking = self.parking()?;
        let stored = timeout(ProblemRequest::STORE_TIMEOUT, parking.destinations());
        let stored = stored.await.ok()?.ok()?.into_iter();
        let backlogs = stored.map(|(name, stored)| {
            let status = BacklogStatus {
                paused_since: stored.paused_since.map(Timestamp),
                events_by_tenant: stored.events_by_tenant,
            };
            (name, status)
        });
        Some(backlogs.collect())
    }

    async fn read_failures(
        &self,
        backlogs: Option<Arc<BTreeMap<String, BacklogStatus>>>,
    ) -> Option<CurrentFailures> {
        let gateway = self.gateway.upgrade()?;
        let location = gateway.log.history.location().1?;
        let now = gateway.clock.wall_ms();
        let reading = spawn_blocking(move || {
            let limit = ProblemRequest::STORE_TIMEOUT;
            let mut store = HistoryStore::open_with_timeout(&location, limit)?;
            CurrentFailures::read(&mut store, None, backlogs.as_deref(), now)
        });
        let result = timeout(ProblemRequest::STORE_TIMEOUT, reading).await;
        result.ok()?.ok()?.ok()
    }
}

impl ProblemSource for ProblemFinder {
    fn all_problems(&self) -> BoxFuture<'_, ProblemList> {
        Box::pin(async {
            let backlogs = self.read_backlogs().await.map(Arc::new);
            let request = ProblemRequest {
                limit: ProblemRequest::DEFAULT_LIMIT,
                failures: self.read_failures(backlogs.clone()).await,
                backlogs,
                ..ProblemRequest::default()
            };
            self.find(request).await
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_keeps_the_largest_problems_of_each_kind_and_counts_the_others() {
        let problem = |kind, events| ListedProblem {
            events: Some(events),
            ..ListedProblem::new(kind, "")
        };
        let mut problems = [2, 9, 3].map(|n| problem(ProblemKind::Spill, n)).to_vec();
        problems.push(problem(ProblemKind::Backlog, 1));
        let list = into_list(problems.clone(), 1, &[ProblemKind::Parked]);
        let events: Vec<_> = list.items.iter().filter_map(|it| it.events).collect();
        assert_eq!(events, [1, 9]);
        let omitted = list.omitted.iter();
        let omitted: Vec<_> = omitted
            .map(|it| (it.kind, it.problems, it.events, it.is_exact))
            .collect();
        assert_eq!(
            omitted,
            [
                (ProblemKind::Spill, 2, 5, true),
                (ProblemKind::Parked, 0, 0, false)
            ]
        );
        let list = into_list(problems, 1, &[ProblemKind::Spill, ProblemKind::Parked]);
        let exact: Vec<_> = list.omitted.iter().map(|it| it.is_exact).collect();
        assert_eq!(exact, [false, false]);
    }
}
