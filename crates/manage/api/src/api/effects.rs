//! Finds out what a change to a tenant's settings does to its events.
//!
//! A store that fails prevents no change. The plan then says that the number of events is unknown.

mod count;
mod routes;

use std::collections::BTreeSet;
use std::sync::Arc;

use count::{Count, Counter};
use hookgate_config::schema::{Limits, RouteSettings};
use hookgate_config::units::parse_duration;
use hookgate_history::Filter;
use hookgate_process::clock::millis;

use super::plan::Plan;
use super::state::ApiState;
use crate::model::document::TenantDocument;
use crate::operations::Control;
use crate::operations::call::{Call, Outcome};
use crate::operations::routing::RoutingSettings;
use crate::operations::tenants::{RequestedState, TenantSettings};
use crate::problem::ApiResult;

/// The maximum number of tenants that a warning names.
const MAX_NAMED_TENANTS: usize = 10;

/// A change that may destroy or reroute events.
pub(super) enum Change {
    DeleteTenant,
    DisableTenant,
    PutLimits(Limits),
    PutRouting(RoutingSettings),
    DeleteSource(String),
    /// Leaves a source without `account`.
    UnshareSource(String),
    DeleteDestination(String),
    /// Gives a route these settings, or deletes it if there are none.
    PutRoute(String, Option<RouteSettings>),
}

impl Change {
    pub fn of_tenant(settings: &TenantSettings) -> Option<Self> {
        matches!(settings.state, Some(RequestedState::Disabled)).then_some(Self::DisableTenant)
    }

    /// Returns whether a call gets the warnings even if it neither is a dry run nor names a plan.
    fn always_warns(&self) -> bool {
        matches!(
            self,
            Self::DeleteTenant | Self::DisableTenant | Self::PutRoute(..)
        )
    }
}

/// Runs `operation`, which makes `change`, unless the call names another plan. The outcome has the plan's warnings.
pub(super) async fn change_as_planned<T: Send + 'static>(
    state: &Arc<ApiState>,
    call: Call,
    tenant: &str,
    change: Option<Change>,
    operation: impl FnOnce(&Control, &Call, &str) -> ApiResult<Outcome<T>> + Send + 'static,
) -> ApiResult<(Outcome<T>, Plan)> {
    let guard = state.lock_tenant(tenant).await?;
    // The events are counted first, because a worker may park or discard them as soon as the change is stored.
    let mut plan = Box::pin(plan(state, &call, tenant, change)).await?;
    let mut outcome = state.change_locked(guard, call, tenant, operation).await?;
    outcome.warnings.append(&mut plan.warnings);
    Ok((outcome, plan))
}

/// Returns the plan for a change, and fails if the call names another.
pub(super) async fn plan(
    state: &Arc<ApiState>,
    call: &Call,
    tenant: &str,
    change: Option<Change>,
) -> ApiResult<Plan> {
    let mut plan = Plan::default();
    let is_wanted = call.is_dry_run || call.plan.is_some();
    if let Some(change) = change.filter(|change| is_wanted || change.always_warns()) {
        let name = tenant.to_owned();
        // The operation itself reports a missing tenant, and can delete an unreadable one.
        let document = state.run(move |control| Ok(control.document(&name).ok()));
        let document = document.await?.map(|(document, _)| document);
        plan = describe(
            state,
            (tenant, document.unwrap_or_default()),
            change,
            is_wanted,
        )
        .await?;
    }
    plan.check(call)?;
    Ok(plan)
}

/// Returns the plan for a change to a tenant that has the settings `document`.
pub(super) async fn describe(
    state: &Arc<ApiState>,
    (tenant, document): (&str, TenantDocument),
    change: Change,
    is_asked: bool,
) -> ApiResult<Plan> {
    let planner = Planner {
        state,
        tenant,
        document,
        counter: Counter { state, tenant },
        is_asked,
    };
    let mut plan = Plan::default();
    planner.describe(change, &mut plan).await?;
    Ok(plan)
}

struct Planner<'a> {
    state: &'a Arc<ApiState>,
    tenant: &'a str,
    /// The tenant's settings before the change.
    document: TenantDocument,
    counter: Counter<'a>,
    /// Whether the call is a dry run, or names a plan.
    is_asked: bool,
}

impl Planner<'_> {
    async fn describe(&self, change: Change, plan: &mut Plan) -> ApiResult<()> {
        const GET_404: &str = "will get 404";
        match change {
            Change::DeleteTenant => {
                if self.is_asked {
                    self.discarded_events(plan).await;
                    self.erased_history(plan).await;
                    self.erased_account_events(plan).await?;
                }
                self.customers(None, GET_404, plan).await?;
            }
            Change::DisableTenant => self.customers(None, GET_404, plan).await?,
            Change::PutLimits(limits) => self.expired_events(&limits, plan).await,
            Change::PutRouting(settings) if settings.unmatched == self.document.unmatched => {}
            Change::PutRouting(_) => self.held_events(self.counter.waiting().await.as_ref(), plan),
            Change::DeleteSource(name) => {
                self.remaining_events(&name, plan).await;
                self.customers(Some(name), GET_404, plan).await?;
            }
            Change::UnshareSource(name) => {
                self.customers(Some(name), "will go to the source's owner", plan)
                    .await?;
            }
            Change::DeleteDestination(name) => self.parked_backlog(&name, plan).await,
            Change::PutRoute(name, route) => self.changed_route(name, route, plan).await?,
        }
        Ok(())
    }

    async fn discarded_events(&self, plan: &mut Plan) {
        let (waiting, parked) = tokio::join!(self.counter.waiting(), self.counter.parked(None));
        let waiting = waiting.map_or(Count::Unknown, |counts| {
            Count::Exactly(counts.values().sum())
        });
        let mut hint = Some(
            "\nhint: to keep further events from arriving meanwhile, disable the tenant first",
        );
        for (count, state) in [(waiting, "waiting"), (parked, "parked")] {
            if !count.is_zero() {
                plan.add(format!(
                    "{} will be discarded{}",
                    count.of(&format!("{state} event")),
                    hint.take().unwrap_or_default()
                ));
            }
        }
    }

    async fn erased_history(&self, plan: &mut Plan) {
        let filters = vec![Filter::for_tenant(self.tenant)];
        let count = self.counter.in_history(filters).await;
        if !count.is_zero() {
            let message = format!(
                "the tenant's history of {} will be erased",
                count.of("event")
            );
            plan.add_ongoing("history".into(), message);
        }
    }

    async fn erased_account_events(&self, plan: &mut Plan) -> ApiResult<()> {
        let name = self.tenant.to_owned();
        let accounts = self
            .state
            .run(move |control| Ok(control.with_store(|store| store.accounts_of(&name))?));
        for (source, accounts) in accounts.await? {
            let count = self.counter.of_accounts(&source, accounts).await;
            if !count.is_zero() {
                plan.add(format!(
                    "{} that the owner of `{source}` has received for the tenant's accounts will be erased\n\
                     hint: to keep the owner's events, unbind the accounts first",
                    count.of("event")
                ));
            }
        }
        Ok(())
    }

    /// Names the other tenants that have accounts at one of the tenant's shared sources, or at any. `fate` is that of their events.
    async fn customers(&self, only: Option<String>, fate: &str, plan: &mut Plan) -> ApiResult<()> {
        let mut names = self.document.shared_sources();
        names.retain(|name| only.as_ref().is_none_or(|only| only == name));
        for name in names {
            let source = format!("{}/{name}", self.tenant);
            let wanted = source.clone();
            let mut tenants: BTreeSet<String> = self
                .state
                .run(move |control| control.tenants_with_accounts(&wanted))
                .await?;
            tenants.remove(self.tenant);
            let named = tenants
                .iter()
                .take(MAX_NAMED_TENANTS)
                .map(|name| format!("`{name}`"));
            let others = tenants.len().saturating_sub(MAX_NAMED_TENANTS);
            let list: Vec<_> = named
                .chain((others > 0).then(|| format!("and {others} more")))
                .collect();
            if !list.is_empty() {
                plan.add(format!(
                    "the events of these tenants at `{source}` {fate}: {}",
                    list.join(", ")
                ));
            }
        }
        Ok(())
    }

    async fn expired_events(&self, limits: &Limits, plan: &mut Plan) {
        let control = &self.state.control;
        let default = control.host.default_limits().history_retention;
        let retention = |limits: &Limits| {
            let text = limits.history_retention.as_ref().or(default.as_ref())?;
            Some((parse_duration(text)?, text.clone()))
        };
        let is_shorter =
            |(new, _): &(_, _)| retention(&self.document.limits).is_none_or(|(old, _)| *new < old);
        let Some((duration, text)) = retention(limits).filter(is_shorter) else {
            return;
        };
        let cutoff = control.clock.wall_ms().saturating_sub(millis(duration));
        let expired = self
            .counter
            .in_history(vec![Filter::for_tenant(self.tenant).before(cutoff)])
            .await;
        let current = self
            .counter
            .in_history(vec![Filter::for_tenant(self.tenant)])
            .await;
        if !current.is_zero() {
            let message = format!(
                "the history will erase each event for good once it is older than `{text}`, which now applies to {}",
                expired.of("event")
            );
            plan.add_ongoing(format!("retention {text}"), message);
        }
    }

    /// The routes match a source by its name, whether or not it exists.
    async fn remaining_events(&self, source: &str, plan: &mut Plan) {
        let (waiting, parked) =
            tokio::join!(self.counter.waiting(), self.counter.parked(Some(source)));
        let waiting = waiting.map_or(Count::Unknown, |counts| {
            Count::AtMost(counts.values().sum())
        });
        if !waiting.is_zero() {
            plan.note(format!(
                "{} of the source will still be delivered",
                waiting.of("waiting event")
            ));
        }
        if !parked.is_zero() {
            plan.note(format!(
                "{} of the source will stay until a retry or a drop",
                parked.of("parked event")
            ));
        }
    }

    async fn parked_backlog(&self, name: &str, plan: &mut Plan) {
        let name = format!("{}/{name}", self.tenant);
        let parked = self.counter.parked_at(None, Some(&name)).await;
        if !parked.is_zero() {
            plan.note(format!(
                "{} for `{name}` will stay, and a retry may then move or drop them",
                parked.of("parked event")
            ));
        }
        let count = self
            .counter
            .waiting()
            .await
            .map_or(Count::Unknown, |counts| {
                Count::Exactly(counts.get(&name).copied().unwrap_or(0))
            });
        if !count.is_zero() {
            let message = format!("{} for `{name}` will be parked", count.of("waiting event"));
            plan.add_ongoing(name, message);
        }
    }
}
