//! The routes that list and change parked keys.
//!
//! A change starts with a dry run, and then applies only to the keys that are still as that has found them. The audit record is
//! written in between, so no change lacks one.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use hookgate_config::schema::api::{NumberOrText, Timestamp};
use hookgate_config::units::Period;
use hookgate_message::Name;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{
    JsonBody, ListQuery, Paging, PlanQuery, PlannedCall, QueryParameters, split_query,
};
use super::plan::Plan;
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::host::Host;
use crate::host::worker::{ParkedAction, ParkedEvent, ParkedKey, ParkedPage, ParkedRequest};
use crate::operations::scope::{TenantScope, check_terms};
use crate::problem::{ApiError, ApiResult};
use crate::time::{JobRate, SearchTime};

/// The maximum number of keys that one request lists or changes.
const MAX_KEYS: usize = 100;

/// The default number of events that are shown of one key. Each can have 1 MiB.
const DEFAULT_EVENTS: usize = 20;

/// The maximum of that number, except for a tenant token.
const MAX_EVENTS: usize = 100;

/// The time after which a request stops looking for more keys.
const MAX_SCAN_TIME: Duration = Duration::from_secs(2);

/// Stands for the keys without a route among the destinations of a [`ParkedRequest`].
const UNROUTED_DESTINATION: &str = "";

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new()
        .routes(routes!(list_parked_keys, change_parked_keys))
        .routes(routes!(list_all_parked_keys, change_any_parked_keys))
        .routes(routes!(list_parked_changes))
}

/// Selects parked keys. A key must match every condition that is set.
#[derive(Deserialize, ToSchema, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct KeyFilter {
    /// One key. A list then has up to 20 of its events, with their bodies.
    key: Option<String>,
    /// The source, as `OWNER/SOURCE` or by its name. `*` matches any text. Without a tenant in the path, a shared source includes
    /// the keys of all tenants, and `skip` and `drop` need the owner.
    source: Option<String>,
    /// The type of the key's first event. `*` matches any text.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// Selects only the events that are parked for this destination alone.
    destination: Option<String>,
    /// The earliest time at which the key was parked. It may also be relative, as in `7d`.
    #[schema(value_type = Option<Timestamp>)]
    #[param(value_type = Option<Timestamp>)]
    since: Option<SearchTime>,
    /// The time before which the key was parked. The same date as in `since` selects that whole day.
    #[schema(value_type = Option<Timestamp>)]
    #[param(value_type = Option<Timestamp>)]
    until: Option<SearchTime>,
    /// The `ce-id` of one of the key's events. A list with `key` then has only that event, and `skip` removes it even if it has not failed.
    id: Option<String>,
}

/// The events that a list for one key has.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct EventOptions {
    /// The number of the key's events to return, up to 100. Default 20, which is also the maximum for a tenant token.
    /// With 0, the key has only the summary of its first event.
    events: Option<usize>,
    /// Whether each event has `record` instead of its body.
    records: Option<bool>,
}

/// The query parameters of a list of keys.
struct KeyQuery(ListQuery<KeyFilter>, EventOptions);

impl<S: Sync> FromRequestParts<S> for KeyQuery {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> ApiResult<Self> {
        let (options, others) = split_query(&parts.uri, &["events", "records"])?;
        Ok(Self(ListQuery::parse(&others)?, options))
    }
}

impl KeyFilter {
    fn restrict_to(self, tenant: &Scoped, after: Option<String>) -> ApiResult<ParkedRequest> {
        let scope = &tenant.scope;
        let [since, until] = [self.since, self.until].map(|end| end?.resolve(tenant.now()));
        let Period { since, until } = Period::new(since, until);
        if scope.is_restricted() && self.id.is_some() && self.key.is_none() {
            return Err(ApiError::forbidden(
                "id",
                "a tenant token must also name the key",
            ));
        }
        check_terms([
            ("id", &self.id),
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
                    .visible_destinations()
                    .map(|names| [names, vec![UNROUTED_DESTINATION.into()]].concat()),
            },
            key: self.key,
            source: self.source.map(|source| match scope.tenant_name() {
                None if Name::of_source(&source).is_some() => format!("*/{source}"),
                _ => source,
            }),
            kind: self.kind,
            since,
            until,
            id: self.id,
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
    /// Like `rate`, for all keys of a retry together, per worker. The filter's `type`, `since` and `until` then match any
    /// event of a key, by its arrival. A tenant token cannot set it, because all such retries share one schedule.
    #[schema(value_type = Option<NumberOrText>)]
    total_rate: Option<JobRate>,
    /// Whether `skip` removes all unsent items of a split event, instead of only the item that failed.
    whole_event: Option<bool>,
    /// A note for `hookgate parked audit`.
    reason: Option<String>,
}

impl ParkedChange {
    fn validate(&self, scope: &TenantScope) -> ApiResult<()> {
        if self.total_rate.is_some() && (self.rate.is_some() || self.action != ParkedAction::Retry)
        {
            return Err(ApiError::invalid(
                "total_rate",
                "this field applies only to a retry without `rate`",
            ));
        }
        if self.total_rate.is_some() && scope.is_restricted() {
            return Err(ApiError::forbidden(
                "total_rate",
                "only an admin token may set this field",
            ));
        }
        if self.filter.id.is_some() && self.action != ParkedAction::Skip {
            return Err(ApiError::invalid(
                "filter.id",
                "only `skip` changes a single event",
            ));
        }
        let is_name = |source: &str| Name::of_source(source).is_some();
        if matches!(self.action, ParkedAction::Skip | ParkedAction::Drop)
            && scope.tenant_name().is_none()
            && self.filter.source.as_deref().is_some_and(is_name)
        {
            return Err(ApiError::invalid(
                "filter.source",
                "the source names no tenant\nhint: write it as OWNER/SOURCE, or as */SOURCE for all tenants",
            ));
        }
        Ok(())
    }
}

/// Joins the host's pages, so that their number does not reveal how many keys other tenants have parked.
async fn scan(host: Arc<dyn Host>, mut request: ParkedRequest) -> ApiResult<ParkedPage> {
    let started = Instant::now();
    let mut combined_page = ParkedPage::default();
    loop {
        let page = host.run_parked_request(request.clone()).await?;
        request.limit = request.limit.saturating_sub(page.items.len());
        combined_page.items.extend(page.items);
        combined_page.spared.extend(page.spared);
        if page.next.is_none() || request.limit == 0 || started.elapsed() >= MAX_SCAN_TIME {
            return Ok(ParkedPage {
                next: page.next,
                ..combined_page
            });
        }
        request.after = page.next;
    }
}

/// Repeats a dry run for real, on the keys that it has `found`.
async fn apply(
    host: Arc<dyn Host>,
    request: ParkedRequest,
    found: ParkedPage,
) -> ApiResult<ParkedPage> {
    let mut request = ParkedRequest {
        is_dry_run: false,
        confirmed: Some(found.items.iter().map(|key| key.target.clone()).collect()),
        ..request
    };
    let found_keys = found.items.into_iter();
    let mut reroutings: HashMap<_, _> = found_keys.map(|key| (key.key, key.rerouting)).collect();
    let mut changed = ParkedPage {
        items: Vec::new(),
        ..found
    };
    loop {
        let page = host.run_parked_request(request.clone()).await?;
        changed
            .items
            .extend(page.items.into_iter().map(|key| ParkedKey {
                rerouting: reroutings.remove(&key.key).flatten(),
                ..key
            }));
        changed.spared.extend(page.spared);
        if page.next.is_none() || (changed.next.is_some() && page.next >= changed.next) {
            return Ok(changed);
        }
        request.after = page.next;
    }
}

/// Returns the plan of a change. A retry that neither drops nor moves an event has no effect in it.
fn plan_of(request: &ParkedRequest, keys: &[ParkedKey]) -> Plan {
    let removes = matches!(
        request.action,
        Some(ParkedAction::Skip | ParkedAction::Drop)
    );
    let affected = keys.iter().filter(|key| removes || key.rerouting.is_some());
    let fact = |key: &ParkedKey| {
        // The number of unexamined events grows with every arrival.
        let rerouting = key
            .rerouting
            .as_ref()
            .map(|it| (&it.events, it.unexamined > 0));
        json!([key.target, request.skips_whole_event, rerouting]).to_string()
    };
    Plan::of_facts(affected.map(fact))
}

fn hide_other_reroutings(scope: &TenantScope, page: &mut ParkedPage) {
    let Some(visible) = scope.visible_destinations() else {
        return;
    };
    let reroutings = page.items.iter_mut().flat_map(|key| &mut key.rerouting);
    for events in reroutings.flat_map(|rerouting| &mut rerouting.events) {
        let names = events.to.iter_mut().flatten().chain(&mut events.from);
        for name in names.filter(|name| !visible.contains(name)) {
            *name = scope.hidden_name();
        }
        if let Some(names) = &mut events.to {
            names.sort_unstable();
            names.dedup();
        }
    }
}

/// Describes the keys of a change for the audit log.
fn describe(action: ParkedAction, keys: &[ParkedKey]) -> String {
    let describe_key = |key: &ParkedKey| match (action, key.events.first()) {
        (ParkedAction::Skip, Some(event)) => {
            let destination = event.destination.as_deref().unwrap_or("all destinations");
            format!("{} (event {} at {destination})", key.key, event.id)
        }
        _ => format!("{} (events: {})", key.key, key.count),
    };
    keys.iter().map(describe_key).collect::<Vec<_>>().join(", ")
}

fn page_response(tenant: &Scoped, mut page: ParkedPage) -> ApiResult<Response> {
    page.next = page
        .next
        .map(|key| tenant.scope.encrypt_cursor(&key))
        .transpose()?;
    if let Some(visible) = tenant.scope.visible_destinations() {
        let keys = page.items.iter_mut().chain(&mut page.spared);
        for event in keys.flat_map(|key| &mut key.events) {
            hide_other_destinations(event, &visible);
        }
    }
    Ok(reply::json(StatusCode::OK, &page))
}

/// An event that was once parked for all destinations keeps that failure, and the names of those that have received it.
fn hide_other_destinations(event: &mut ParkedEvent, visible: &[String]) {
    let hidden_destination = event.destination.take_if(|name| !visible.contains(name));
    if hidden_destination.is_some() {
        (event.error, event.attempts) = (None, None);
    }
    let is_large = event.large_body_bytes.is_some();
    event.record.take_if(|_| is_large);
    if let Some(record) = &mut event.record {
        if hidden_destination.is_some() {
            record["failed"].take();
        }
        if let Some(done) = record["done"].as_array_mut() {
            done.retain(|name| visible.iter().any(|own| name == own));
        }
    }
}

/// Lists a tenant's parked keys, at most 100 at a time.
#[utoipa::path(
    get, path = "/tenants/{tenant}/parked", tag = "parked", params(("tenant" = String, Path), KeyFilter, Paging, EventOptions),
    responses((status = OK, description = "One page", body = ParkedPage)),
)]
async fn list_parked_keys(
    tenant: Scoped,
    KeyQuery(ListQuery(filter, paging), options): KeyQuery,
) -> ApiResult<Response> {
    let max_events = if tenant.scope.is_restricted() {
        DEFAULT_EVENTS
    } else {
        MAX_EVENTS
    };
    let events = options.events.unwrap_or(DEFAULT_EVENTS);
    let request = ParkedRequest {
        limit: paging.limit()?.min(MAX_KEYS),
        events: filter.key.as_ref().map_or(0, |_| events.min(max_events)),
        has_records: options.records == Some(true),
        ..filter.restrict_to(&tenant, paging.after)?
    };
    let page = tenant.with_delivery_host(|host| scan(host, request));
    page_response(&tenant, page.await?)
}

/// Lists the parked keys of all tenants.
#[utoipa::path(get, path = "/parked", tag = "parked", params(KeyFilter, Paging, EventOptions), responses((status = OK, description = "One page", body = ParkedPage)))]
async fn list_all_parked_keys(all: Scoped, query: KeyQuery) -> ApiResult<Response> {
    list_parked_keys(all, query).await
}

/// Retries parked keys, stops their retry, or removes their events.
#[utoipa::path(
    post, path = "/tenants/{tenant}/parked", tag = "parked", params(("tenant" = String, Path), PlanQuery), request_body = ParkedChange,
    responses((status = OK, description = "The keys that were changed", body = ParkedPage)),
)]
async fn change_parked_keys(
    tenant: Scoped,
    PlannedCall(call): PlannedCall,
    JsonBody(change): JsonBody<ParkedChange>,
) -> ApiResult<Response> {
    change.validate(&tenant.scope)?;
    let (actor, reason) = tenant.scope.author_and_reason(change.reason)?;
    let rate = change.rate.or(change.total_rate);
    let mut request = ParkedRequest {
        action: Some(change.action),
        skips_whole_event: change.whole_event == Some(true),
        is_total_rate: change.total_rate.is_some(),
        is_dry_run: true,
        rate: rate.map_or(0, |rate| rate.per_second),
        actor,
        reason,
        ..change.filter.restrict_to(&tenant, change.after)?
    };
    if let Some(names) = &mut request.destinations
        && tenant.scope.is_restricted()
    {
        // Events that have not been routed yet may also be those of global destinations.
        names.retain(|name| match change.action {
            ParkedAction::Retry => true,
            ParkedAction::Stop => name != UNROUTED_DESTINATION,
            ParkedAction::Skip | ParkedAction::Drop => tenant.scope.destinations.contains(name),
        });
    }
    let action = match change.action {
        ParkedAction::Retry => "retry",
        ParkedAction::Stop => "stop",
        ParkedAction::Skip => "skip",
        ParkedAction::Drop => "drop",
    };
    if matches!(change.action, ParkedAction::Retry | ParkedAction::Skip)
        && (call.is_dry_run || call.plan.is_some())
    {
        tenant.refresh().await;
        request.tenants = Some(tenant.tenant_lookup());
    }
    let mut page = tenant
        .with_delivery_host(|host| scan(host, request.clone()))
        .await?;
    hide_other_reroutings(&tenant.scope, &mut page);
    let plan = plan_of(&request, &page.items);
    plan.check(&call)?;
    if !call.is_dry_run && !page.items.is_empty() {
        let detail = describe(change.action, &page.items);
        tenant
            .audit_in_detail(&tenant.scope.tenant, action, "parked".into(), detail)
            .await?;
        page = tenant
            .with_delivery_host(|host| apply(host, request, page))
            .await?;
    }
    let response = plan.label(page_response(&tenant, page)?);
    let warning = rate.and_then(JobRate::warning);
    Ok(reply::with_warnings(response, warning.as_slice()))
}

/// Retries the parked keys of all tenants, stops their retry, or removes their events.
#[utoipa::path(
    post, path = "/parked", tag = "parked", params(PlanQuery), request_body = ParkedChange,
    responses((status = OK, description = "The keys that were changed", body = ParkedPage)),
)]
async fn change_any_parked_keys(
    all: Scoped,
    call: PlannedCall,
    change: JsonBody<ParkedChange>,
) -> ApiResult<Response> {
    change_parked_keys(all, call, change).await
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct RecordLimit {
    /// The maximum number of records, up to 10,000. Default 100.
    limit: Option<usize>,
}

/// The latest changes to parked keys.
#[derive(Serialize, ToSchema)]
struct ParkedChangeList {
    /// The records, as `hookgate parked audit --json` prints them.
    #[schema(value_type = Vec<Object>)]
    items: Vec<serde_json::Value>,
}

/// Lists the changes to parked keys with the events that they removed, newest first.
#[utoipa::path(get, path = "/parked/audit", tag = "parked", params(RecordLimit), responses((status = OK, description = "The records", body = ParkedChangeList)))]
async fn list_parked_changes(
    all: Scoped,
    QueryParameters(RecordLimit { limit }): QueryParameters<RecordLimit>,
) -> ApiResult<Response> {
    let limit = limit.unwrap_or(100);
    if !(1..=10_000).contains(&limit) {
        return Err(ApiError::invalid(
            "limit",
            "the value must be from 1 to 10000",
        ));
    }
    let items = all.with_delivery_host(|host| async move { Ok(host.parked_audit(limit).await?) });
    Ok(reply::json(
        StatusCode::OK,
        &ParkedChangeList {
            items: items.await?,
        },
    ))
}
