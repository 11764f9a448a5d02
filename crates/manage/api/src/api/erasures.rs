//! The route that erases events from the history.
//!
//! The audit record is written first, so no erasure lacks one.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::Response;
use hookgate_history::{Filter, MAX_TIMELINES};
use hookgate_message::{Name, selector};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{JsonBody, PlanQuery, PlannedCall};
use super::plan::Plan;
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::operations::scope::check_terms;
use crate::problem::{ApiError, ApiResult};

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new().routes(routes!(erase_events))
}

/// Selects either one event, or all of a tenant's.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Erasure {
    /// The tenant, which need not exist any more.
    tenant: String,
    /// The event's source, as `OWNER/SOURCE` or by its name. It is needed only if several of the tenant's sources have
    /// an event with this id. Only the tenant's own events are erased.
    source: Option<String>,
    /// The provider's id, the `ce-id`, or the id of one of the event's deliveries.
    id: Option<String>,
    /// Selects all events, duplicates and rejections of the tenant.
    all: Option<bool>,
}

/// The result of an erasure.
#[derive(Serialize, ToSchema)]
struct ErasureResult {
    /// The number of events.
    erased: u64,
}

/// Erases events from the history. This does not stop their delivery, and continues if the client disconnects.
#[utoipa::path(
    post, path = "/erasures", tag = "events", params(PlanQuery), request_body = Erasure,
    responses((status = OK, description = "The result", body = ErasureResult)),
)]
async fn erase_events(
    all: Scoped,
    PlannedCall(call): PlannedCall,
    JsonBody(erasure): JsonBody<Erasure>,
) -> ApiResult<Response> {
    let Erasure {
        tenant,
        source,
        id,
        all: is_all,
    } = erasure;
    check_terms([("id", &id)])?;
    let source = source.map(|source| selector::name_within(&tenant, &source));
    for (field, name) in [
        ("tenant", Some(Name::new(&tenant))),
        ("source", source.as_deref().map(Name::of_source)),
    ] {
        if name == Some(None) {
            return Err(ApiError::invalid(
                field,
                "a name consists of lower-case letters, digits and hyphens",
            ));
        }
    }
    match (&source, &id, is_all) {
        (_, Some(_), None | Some(false)) | (None, None, Some(true)) => {}
        _ => return Err(ApiError::invalid("all", "set either `id` or `all`")),
    }
    let mut filter = Filter {
        source,
        ..Filter::for_tenant(&tenant)
    };
    if let (None, Some(id)) = (&filter.source, &id) {
        filter.source = only_source(&all, id.clone(), filter.clone()).await?;
    }
    let now = all.now();
    let erase = |is_dry_run| {
        let (id, filter) = (id.clone(), filter.clone());
        all.with_history(move |store, _| {
            Ok(store.erase(id.as_deref(), &filter, is_dry_run, now, drop)?)
        })
    };
    let detail = match (&id, &filter.source) {
        (Some(id), Some(source)) => format!("the event {id} of {source}"),
        (Some(id), None) => format!("the event {id}"),
        (None, _) => "all events".into(),
    };
    let plan_for = |count: u64| Plan::of_facts((count > 0).then(|| format!("{detail}: {count}")));
    if call.plan.is_some() {
        plan_for(erase(true).await?).check(&call)?;
    }
    if !call.is_dry_run {
        all.audit_in_detail(&tenant, "erase", "events".into(), detail.clone())
            .await?;
    }
    let erased = erase(call.is_dry_run).await?;
    Ok(plan_for(erased).label(reply::json(StatusCode::OK, &ErasureResult { erased })))
}

/// Returns the source that has an event with this id, if there is one. Fails if there are several.
async fn only_source(all: &Scoped, id: String, within: Filter) -> ApiResult<Option<String>> {
    let found =
        all.with_history(move |store, _| Ok(store.timelines(&id, &within, MAX_TIMELINES)?.0));
    let mut sources: BTreeSet<_> = found
        .await?
        .into_iter()
        .map(|timeline| timeline.source)
        .collect();
    if sources.len() > 1 {
        return Err(ApiError::invalid(
            "source",
            "several sources have an event with this id\nhint: name one of them",
        ));
    }
    Ok(sources.pop_first())
}
