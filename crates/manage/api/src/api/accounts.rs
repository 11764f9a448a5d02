//! The routes for the accounts of shared sources.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{DryRun, JsonBody, ListQuery, Paging, Preconditions, QueryParameters};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::operations::accounts::{
    Account, AccountPath, AccountReplaySettings, EarlierEvents, UnboundAccount,
};
use crate::operations::call::Call;
use crate::operations::replays::Replay;
use crate::operations::scope::check_terms;
use crate::problem::ApiResult;

/// A binding does not need the history.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_accounts))
        .routes(routes!(get_account, bind_account, unbind_account))
        .routes(routes!(replay_account))
        .routes(routes!(list_unbound_accounts))
}

#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Path)]
struct AccountParameters {
    /// The tenant that has the account.
    tenant: String,
    /// The tenant that has the shared source.
    owner: String,
    /// The shared source's name.
    source: String,
    /// The provider's id of the account.
    account: String,
}

impl AccountParameters {
    fn parse(self) -> ApiResult<AccountPath> {
        AccountPath::new(self.tenant, (&self.owner, &self.source), self.account)
    }
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct OwnerFilter {
    /// Only the accounts at this tenant's sources.
    owner: Option<String>,
}

/// One page of a tenant's accounts.
#[derive(Serialize, ToSchema)]
struct AccountList {
    items: Vec<Account>,
    /// The value of `after` for the next page, if there is one.
    next: Option<String>,
}

/// One page of unbound accounts.
#[derive(Serialize, ToSchema)]
struct UnboundAccountList {
    items: Vec<UnboundAccount>,
    /// The value of `after` for the next page, if there is one.
    next: Option<String>,
}

/// Lists the accounts that are bound to a tenant, by source and id.
#[utoipa::path(
    get, path = "/tenants/{tenant}/accounts", tag = "accounts", params(("tenant" = String, Path), Paging),
    responses((status = OK, description = "One page", body = AccountList)),
)]
async fn list_accounts(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
    QueryParameters(paging): QueryParameters<Paging>,
) -> ApiResult<Response> {
    let read_page = state.run(move |control| {
        let cursor = paging.after.as_deref().unwrap_or_default();
        paging.read(
            |limit| control.list_accounts(&tenant, cursor, limit),
            Account::cursor,
        )
    });
    let (items, next) = read_page.await?;
    Ok(reply::json(StatusCode::OK, &AccountList { items, next }))
}

/// Returns an account if it is bound to the tenant.
#[utoipa::path(
    get, path = "/tenants/{tenant}/accounts/{owner}/{source}/{account}", tag = "accounts", params(AccountParameters),
    responses((status = OK, description = "The account", body = Account, headers(("ETag" = String)))),
)]
async fn get_account(
    State(state): State<Arc<ApiState>>,
    Path(parameters): Path<AccountParameters>,
) -> ApiResult<Response> {
    let path = parameters.parse()?;
    let read_account = state.run(move |control| control.get_account(&path));
    Ok(reply::object(read_account.await?, |outcome| outcome.value))
}

/// Binds an account of a shared source to a tenant, which then receives its events. An account has one tenant.
#[utoipa::path(
    put, path = "/tenants/{tenant}/accounts/{owner}/{source}/{account}", tag = "accounts",
    params(AccountParameters, DryRun, Preconditions),
    responses(
        (status = OK, description = "The account was already bound to the tenant", body = Account, headers(("ETag" = String))),
        (status = CREATED, description = "The account has been bound", body = Account, headers(("ETag" = String))),
    ),
)]
async fn bind_account(
    State(state): State<Arc<ApiState>>,
    Path(parameters): Path<AccountParameters>,
    call: Call,
) -> ApiResult<Response> {
    let mut path = parameters.parse()?;
    let account_path = path.clone();
    let change = state.change(call, &path.tenant, move |control, call, _| {
        control.bind_account(call, &account_path)
    });
    let outcome = change.await?;
    path.exclude_deleted(&state.follower.deletions(state.control.clock.wall_ms()));
    let count = state.run_with(&state.limits.history, move |control| {
        control.with_history(|store| path.count_earlier(store, None))
    });
    let earlier_counts = timeout(COUNT_TIMEOUT, count)
        .await
        .ok()
        .and_then(Result::ok);
    Ok(reply::object(outcome, |outcome| Account {
        earlier_events: earlier_counts.map(|earlier| earlier.events - earlier.already_replayed),
        warnings: outcome.warnings,
        ..outcome.value
    }))
}

/// Unbinds an account. Its later events belong to the source's owner, and the tenant keeps the earlier ones.
#[utoipa::path(
    delete, path = "/tenants/{tenant}/accounts/{owner}/{source}/{account}", tag = "accounts",
    params(AccountParameters, DryRun, Preconditions),
    responses((status = NO_CONTENT, description = "The account has been unbound")),
)]
async fn unbind_account(
    State(state): State<Arc<ApiState>>,
    Path(parameters): Path<AccountParameters>,
    call: Call,
) -> ApiResult<Response> {
    let path = parameters.parse()?;
    let tenant = path.tenant.clone();
    let change = state.change(call, &tenant, move |control, call, _| {
        control.unbind_account(call, &path)
    });
    Ok(reply::no_content(&change.await?.warnings))
}

/// Copies the events that arrived while the account was unbound to the tenant's history, and creates a job that sends them by
/// the tenant's routes. A dry run counts them instead.
#[utoipa::path(
    post, path = "/tenants/{tenant}/accounts/{owner}/{source}/{account}/replay", tag = "accounts",
    params(AccountParameters, DryRun), request_body = AccountReplaySettings,
    responses(
        (status = OK, description = "The result of a dry run", body = EarlierEvents),
        (status = CREATED, description = "The job", body = Replay),
    ),
)]
async fn replay_account(
    State(state): State<Arc<ApiState>>,
    tenant: Scoped,
    Path(parameters): Path<AccountParameters>,
    call: Call,
    JsonBody(settings): JsonBody<AccountReplaySettings>,
) -> ApiResult<Response> {
    let mut path = parameters.parse()?;
    let account_path = path.clone();
    let read_binding = state.run(move |control| {
        Ok((
            control.time_to_settle(&account_path)?,
            control.routing_warnings(&account_path)?,
        ))
    });
    let (wait, warnings) = read_binding.await?;
    // A change at another gateway may not have reached this one yet.
    state.follower.refresh(&path.tenant).await;
    path.exclude_deleted(&state.follower.deletions(tenant.now()));
    if call.is_dry_run {
        let count = tenant.with_history(move |store, _| path.count_earlier(store, Some(&settings)));
        let mut earlier = count.await?;
        earlier.warnings.extend(warnings);
        return Ok(reply::json(StatusCode::OK, &earlier));
    }
    sleep(Duration::from_millis(wait)).await;
    let now = tenant.now();
    let mut job = tenant
        .with_history(move |store, scope| path.replay(store, scope, settings, now))
        .await?;
    job.warnings.extend(warnings);
    let _ = tenant.audit("create", format!("replays/{}", job.id)).await;
    Ok(reply::json(StatusCode::CREATED, &job))
}

/// Lists the accounts that have sent events but belong to no tenant, with the latest event first. It needs the history.
#[utoipa::path(
    get, path = "/unbound-accounts", tag = "accounts", params(OwnerFilter, Paging),
    responses((status = OK, description = "One page", body = UnboundAccountList)),
)]
async fn list_unbound_accounts(
    State(state): State<Arc<ApiState>>,
    all: Scoped,
    ListQuery(filter, paging): ListQuery<OwnerFilter>,
) -> ApiResult<Response> {
    check_terms([("owner", &filter.owner)])?;
    let seen = all
        .with_history(move |store, _| Ok(store.seen_accounts(filter.owner.as_deref())?))
        .await?;
    let read_page = state.run(move |control| {
        let read_items = |limit| control.unbound_accounts(seen, paging.after.as_deref(), limit);
        paging.read(read_items, UnboundAccount::cursor)
    });
    let (items, next) = read_page.await?;
    Ok(reply::json(
        StatusCode::OK,
        &UnboundAccountList { items, next },
    ))
}
