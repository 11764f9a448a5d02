//! The routes that list and change parked keys.
//!
//! The audit record of a change is written first, so no change lacks one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use axum::response::Response;
use hookgate_schema::api::NumberOrText;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{DryRun, JsonBody, ListQuery, Paging};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::host::Host;
use crate::host::delivery::{ParkedAction, ParkedPage, ParkedRequest};
use crate::operations::call::Call;
use crate::operations::scope::{TenantScope, check_terms};
use crate::problem::ApiResult;
use crate::time::JobRate;

/// The maximum number of keys that one request lists or changes.
const MAX_KEYS: usize = 100;

/// The maximum number of events that are shown of one key. Each can have 1 MiB.
const MAX_EVENTS: usize = 20;

/// The time after which a request stops looking for more keys.
const MAX_SCAN: Duration = Duration::from_secs(2);

/// Stands for the keys without a route among the destinations of a [`ParkedRequest`].
const UNROUTED: &str = "";

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_parked_keys, change_parked_keys))
        .routes(routes!(list_all_parked_keys))
}

/// Selects parked keys. A key must match every condition that is set.
#[derive(Deserialize, ToSchema, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct KeyFilter {
    /// One key. A list then has up to 20 of its events, with their bodies.
    key: Option<String>,
    /// The name of the source. `*` matches any text.
    source: Option<String>,
    /// The type of the key's first event. `*` matches any text.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// Selects only the events that are parked for this destination alone.
    destination: Option<String>,
}

impl KeyFilter {
    fn restrict_to(self, scope: &TenantScope, after: Option<String>) -> ApiResult<ParkedRequest> {
        check_terms([
            ("key", &self.key),
            ("source", &self.source),
            ("type", &self.kind),
            ("destination", &self.destination),
        ])?;
        Ok(ParkedRequest {
            tenant: scope.tenant.clone(),
            destinations: match self.destination {
                Some(name) => Some(vec![scope.named_destination("destination", &name)?]),
                None => scope
                    .visible()
                    .map(|names| [names, vec![UNROUTED.into()]].concat()),
            },
            key: self.key,
            source: self.source,
            kind: self.kind,
            after: after
                .map(|cursor| scope.decrypt_cursor(&cursor))
                .transpose()?,
            limit: MAX_KEYS,
            ..ParkedRequest::default()
        })
    }
}

/// A change to up to 100 parked keys.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ParkedChange {
    action: ParkedAction,
    /// Selects the keys. An empty object selects all of the tenant's.
    filter: KeyFilter,
    /// The `next` of the previous response, to change the following keys.
    after: Option<String>,
    /// The maximum number of events per second and key during a retry. Default: no limit.
    /// A string such as `600/m` is rounded down to a whole number per second.
    #[schema(value_type = Option<NumberOrText>)]
    rate: Option<JobRate>,
    /// A note for `hookgate parked audit`.
    reason: Option<String>,
}

/// Joins the host's pages, so that their number does not reveal how many keys other tenants have parked.
async fn scan(host: Arc<dyn Host>, mut request: ParkedRequest) -> ApiResult<ParkedPage> {
    let started = Instant::now();
    let mut items = Vec::new();
    loop {
        let page = host.parked(request.clone()).await?;
        request.limit = request.limit.saturating_sub(page.items.len());
        items.extend(page.items);
        if page.next.is_none() || request.limit == 0 || started.elapsed() >= MAX_SCAN {
            return Ok(ParkedPage {
                items,
                next: page.next,
            });
        }
        request.after = page.next;
    }
}

async fn parked(tenant: &Scoped, request: ParkedRequest) -> ApiResult<Response> {
    let mut page = tenant.delivery(|host| scan(host, request)).await?;
    page.next = page
        .next
        .map(|key| tenant.scope.encrypt_cursor(&key))
        .transpose()?;
    if let Some(visible) = tenant.scope.visible() {
        // An event that was once parked for all destinations keeps that failure.
        for event in page.items.iter_mut().flat_map(|key| &mut key.events) {
            if event
                .destination
                .take_if(|name| !visible.contains(name))
                .is_some()
            {
                (event.error, event.attempts) = (None, None);
            }
        }
    }
    Ok(reply::json(StatusCode::OK, &page))
}

/// Lists a tenant's parked keys, at most 100 at a time.
#[utoipa::path(
    get, path = "/tenants/{tenant}/parked", tag = "parked", params(("tenant" = String, Path), KeyFilter, Paging),
    responses((status = OK, description = "One page", body = ParkedPage)),
)]
async fn list_parked_keys(
    tenant: Scoped,
    ListQuery(filter, paging): ListQuery<KeyFilter>,
) -> ApiResult<Response> {
    let request = ParkedRequest {
        limit: paging.limit()?.min(MAX_KEYS),
        events: filter.key.as_ref().map_or(0, |_| MAX_EVENTS),
        ..filter.restrict_to(&tenant.scope, paging.after)?
    };
    parked(&tenant, request).await
}

/// Lists the parked keys of all tenants. The filter `source` matches `TENANT/SOURCE`.
#[utoipa::path(get, path = "/parked", tag = "parked", params(KeyFilter, Paging), responses((status = OK, description = "One page", body = ParkedPage)))]
async fn list_all_parked_keys(all: Scoped, query: ListQuery<KeyFilter>) -> ApiResult<Response> {
    list_parked_keys(all, query).await
}

/// Retries parked keys, stops their retry, or removes their events.
#[utoipa::path(
    post, path = "/tenants/{tenant}/parked", tag = "parked", params(("tenant" = String, Path), DryRun), request_body = ParkedChange,
    responses((status = OK, description = "The keys that were changed", body = ParkedPage)),
)]
async fn change_parked_keys(
    tenant: Scoped,
    call: Call,
    JsonBody(change): JsonBody<ParkedChange>,
) -> ApiResult<Response> {
    let (actor, reason) = tenant.scope.signature(change.reason)?;
    let mut request = ParkedRequest {
        action: Some(change.action),
        is_dry_run: call.is_dry_run,
        rate: change.rate.map_or(0, |rate| rate.per_second),
        actor,
        reason,
        ..change.filter.restrict_to(&tenant.scope, change.after)?
    };
    if let Some(names) = &mut request.destinations
        && tenant.scope.is_restricted()
    {
        // Events that have not been routed yet may also be those of global destinations.
        names.retain(|name| match change.action {
            ParkedAction::Retry => true,
            ParkedAction::Stop => name != UNROUTED,
            ParkedAction::Skip | ParkedAction::Drop => tenant.scope.destinations.contains(name),
        });
    }
    let action = match change.action {
        ParkedAction::Retry => "retry",
        ParkedAction::Stop => "stop",
        ParkedAction::Skip => "skip",
        ParkedAction::Drop => "drop",
    };
    if !call.is_dry_run {
        tenant.audit(action, "parked".into()).await?;
    }
    let response = parked(&tenant, request).await?;
    let warning = change.rate.and_then(JobRate::warning);
    Ok(reply::with_warnings(response, warning.as_slice()))
}
