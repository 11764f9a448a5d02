//! Finds the sources that are unavailable, reject deliveries, lack a route, are silent, spill, or cannot recover events.

use std::collections::HashMap;

use hookgate_api::{ListedProblem, ProblemKind, Timestamp};
use hookgate_history::Health;
use hookgate_ingest::tenants::{BoundTenant, ReadySource, Source};
use hookgate_message::Name;

use super::survey::{Survey, tenant_problem};

/// The time for which an event may pass through the spill without being a problem, in milliseconds.
const MAX_SPILL_AGE_MS: u64 = 1000;

const UNAVAILABLE: &str = "the source is unavailable, so its deliveries get 503\nhint: check its provider, its options and its secrets";

const SHARED_UNAVAILABLE: &str = "this shared source accepts no events for the tenant's accounts\n\
    hint: only an operator can restore it, or bind the accounts to another source";

const UNROUTED: &str = "no route matches this source, so its events are parked\nhint: add a route that delivers or drops them";

const SILENT: &str = "it has accepted no event\nhint: check the URL, the secret and the failed deliveries at the provider";

const SPILLED: &str = "accepted events wait in the spill, because of a limit or an outage\n\
    hint: they are queued as fast as the tenant's limits allow, and appear in the history only then";

fn source_problem(kind: ProblemKind, (tenant, source): (&str, &str), text: &str) -> ListedProblem {
    ListedProblem {
        source: Some(source.replace('_', "/")),
        ..tenant_problem(kind, tenant, text)
    }
}

/// `recorded` is the history's result if the source is rejecting. It covers all gateways, so this one's count decides only
/// without a history that is up to date.
fn rejections(
    survey: &Survey,
    (source, ready): (&Source, &ReadySource),
    recorded: Option<&Health>,
) -> Option<ListedProblem> {
    let mut streak = ready.rejections.streak();
    let message = if let Some(recorded) = recorded {
        streak.take_if(|streak| streak.since < recorded.succeeded_at);
        format!("the latest delivery was rejected as {}", recorded.cause)
    } else if survey.request.failures.is_some() && !survey.gateway.log.history.is_behind() {
        return None;
    } else {
        streak?;
        "the latest delivery was rejected".to_owned()
    };
    let since = streak.map(|streak| streak.since);
    Some(ListedProblem {
        events: streak.map(|streak| streak.deliveries),
        since: since.or(recorded.map(|it| it.failed_at)).map(Timestamp),
        ..source_problem(ProblemKind::SourceRejecting, source.names(), &message)
    })
}

fn missing_route(
    survey: &Survey,
    names: (&str, &str),
    ready: &ReadySource,
) -> Option<ListedProblem> {
    let plugin = &ready.plugin.manifest().name;
    (survey.delivers() && !survey.directory.has_route(names, plugin))
        .then(|| source_problem(ProblemKind::SourceUnrouted, names, UNROUTED))
}

fn own_source_problems(survey: &Survey) -> Vec<ListedProblem> {
    let failures = survey.request.failures.iter().flat_map(|all| &all.sources);
    let rejecting: HashMap<_, _> = failures
        .map(|found| ((&*found.tenant, &*found.name), &found.health))
        .collect();
    let sources: Vec<_> = match survey.tenant() {
        Some(tenant) => survey.tenants.sources_of(tenant).collect(),
        None => survey.tenants.sources().collect(),
    };
    let mut problems = Vec::new();
    for source in sources {
        let names = source.names();
        match &source.state {
            Ok(ready) => {
                let recorded = rejecting.get(&names).copied();
                problems.extend(rejections(survey, (source, ready), recorded));
                problems.extend(missing_route(survey, names, ready));
            }
            Err(unavailable) => problems.push(ListedProblem {
                // The reason may name the gateway's files and variables.
                error: (!survey.is_restricted()).then(|| unavailable.reason.clone()),
                ..source_problem(ProblemKind::SourceUnavailable, names, UNAVAILABLE)
            }),
        }
    }
    problems
}

/// Checks the shared source at which a tenant has accounts. The tenant does not learn what has become of its owner.
fn shared_source_problem(
    survey: &Survey,
    tenant: &BoundTenant,
    shared_name: &Name,
) -> Option<ListedProblem> {
    let (owner, name) = Name::split_shared(shared_name.as_str())?;
    if owner == tenant.name {
        return None;
    }
    let names = (tenant.name.as_str(), shared_name.as_str());
    let source = survey.tenants.find(owner.as_str(), name.as_str());
    match source.and_then(|source| source.state.as_ref().ok()) {
        Some(ready) if ready.identity.account.is_some() => missing_route(survey, names, ready),
        Some(_) | None => Some(source_problem(
            ProblemKind::SourceUnavailable,
            names,
            SHARED_UNAVAILABLE,
        )),
    }
}

fn shared_source_problems(survey: &Survey) -> Vec<ListedProblem> {
    let tenants: Vec<_> = match survey.tenant() {
        Some(tenant) => survey.tenants.bound_tenant(tenant).into_iter().collect(),
        None => survey.tenants.bound_tenants().collect(),
    };
    let problems = tenants.into_iter().flat_map(|tenant| {
        let sources = tenant.accounts.keys();
        sources.filter_map(|source| shared_source_problem(survey, tenant, source))
    });
    problems.collect()
}

pub(super) fn find(survey: &Survey) -> Vec<ListedProblem> {
    let gateway = &*survey.gateway;
    let mut problems = own_source_problems(survey);
    problems.extend(shared_source_problems(survey));
    for silent in gateway.silent_sources.load().iter() {
        let names = (silent.tenant.as_str(), silent.name.as_str());
        problems.extend(survey.selects(names.0).then(|| ListedProblem {
            since: Some(Timestamp(silent.since)),
            ..source_problem(ProblemKind::SourceSilent, names, SILENT)
        }));
    }
    for ((tenant, source), spill) in gateway.spill_by_source() {
        let names = (tenant.as_str(), source.as_str());
        let is_listed = survey.selects(names.0) && spill.since + MAX_SPILL_AGE_MS <= survey.now;
        problems.extend(is_listed.then(|| ListedProblem {
            events: Some(spill.events),
            since: Some(Timestamp(spill.since)),
            ..source_problem(ProblemKind::Spill, names, SPILLED)
        }));
    }
    for (tenant, source, found) in gateway.recovery_problems.list(survey.tenant()) {
        let names = (tenant.as_str(), source.as_str());
        let text = format!("recovery reports: {}", found.message);
        problems.push(ListedProblem {
            events: found.events,
            since: found.since.map(Timestamp),
            ..source_problem(ProblemKind::Recovery, names, &text)
        });
    }
    problems
}
