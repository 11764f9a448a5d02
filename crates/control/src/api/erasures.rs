//! The route that erases events from the history.
//!
//! The audit record is written first, so no erasure lacks one. It does not name the event.

use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::Response;
use hookgate_history::Filter;
use hookgate_message::{Name, selector};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::extract::{DryRun, JsonBody};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::operations::call::Call;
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
    /// The event's source, as `OWNER/SOURCE` or by its name. Only the tenant's own events are erased.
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
    post, path = "/erasures", tag = "events", params(DryRun), request_body = Erasure,
    responses((status = OK, description = "The result", body = ErasureResult)),
)]
async fn erase_events(
    all: Scoped,
    call: Call,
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
        (Some(_), Some(_), None | Some(false)) | (None, None, Some(true)) => {}
        _ => {
            return Err(ApiError::invalid(
                "all",
                "set either `source` and `id`, or `all`",
            ));
        }
    }
    let is_dry_run = call.is_dry_run;
    if !is_dry_run {
        all.audit_for_tenant(&tenant, "erase", "events".into())
            .await?;
    }
    let tenant_filter = Filter {
        source,
        ..Filter::for_tenant(&tenant)
    };
    let now = all.now();
    let erased = all.with_history(move |store, _| {
        Ok(store.erase(id.as_deref(), &tenant_filter, is_dry_run, now, drop)?)
    });
    Ok(reply::json(
        StatusCode::OK,
        &ErasureResult {
            erased: erased.await?,
        },
    ))
}
