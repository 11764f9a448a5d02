//! Finds the tenants that are paused, disabled, or near a limit.

use std::collections::HashMap;

use hookgate_api::{ListedProblem, ProblemKind, TenantState};
use hookgate_history::held_backlog;
use hookgate_ingest::tenants::TenantQuota;
use hookgate_message::Name;

use super::survey::{Survey, tenant_problem};
use crate::usage::tenant_usage;

const PAUSED: &str =
    "this tenant is paused\nhint: its events are not delivered until it is resumed";

const DISABLED: &str =
    "this tenant is disabled\nhint: its sources respond with 404, and its events are not delivered";

fn inactive_tenants(survey: &Survey) -> Vec<ListedProblem> {
    let backlogs = survey.request.backlogs.as_deref();
    let mut waiting_events = HashMap::<&str, u64>::new();
    for (_, backlog) in backlogs.into_iter().flatten() {
        for (tenant, events) in &backlog.events_by_tenant {
            if survey.selects(tenant) {
                *waiting_events.entry(tenant).or_default() += events;
            }
        }
    }
    let states = match survey.tenant() {
        Some(name) => Vec::from_iter(survey.directory.state(name).map(|it| (name.to_owned(), it))),
        None => survey.directory.states(),
    };
    let problems = states.into_iter().filter_map(|(name, state)| {
        let (kind, text) = match state {
            TenantState::Paused => (ProblemKind::TenantPaused, PAUSED),
            TenantState::Disabled => (ProblemKind::TenantDisabled, DISABLED),
            TenantState::Active | TenantState::Deleting | TenantState::Deleted => return None,
        };
        Some(ListedProblem {
            events: waiting_events.get(name.as_str()).copied(),
            // Workers store a tenant's pause as that of its held backlog.
            since: backlogs.and_then(|all| all.get(&held_backlog(&name))?.paused_since),
            ..tenant_problem(kind, &name, text)
        })
    });
    problems.collect()
}

fn limit_problems(survey: &Survey, tenant: &Name, quota: &TenantQuota) -> Vec<ListedProblem> {
    let tenant = tenant.as_str();
    let usage = tenant_usage(&survey.gateway.pressure.storage, tenant, &quota.limits);
    let problems = usage.warnings().into_iter().map(|warning| ListedProblem {
        hint: Some(warning.hint),
        ..tenant_problem(ProblemKind::Limit, tenant, &warning.message)
    });
    problems.collect()
}

pub(super) fn find(survey: &Survey) -> Vec<ListedProblem> {
    let mut problems = inactive_tenants(survey);
    if let Some(tenant) = survey.tenant() {
        if let Some(name) = Name::new(tenant)
            && let Some(quota) = survey.tenants.quota(&name)
        {
            problems.extend(limit_problems(survey, &name, quota));
        }
    } else {
        let quotas = survey.tenants.quotas();
        problems.extend(quotas.flat_map(|(name, quota)| limit_problems(survey, name, quota)));
    }
    problems
}
