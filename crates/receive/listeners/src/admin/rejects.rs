//! The `/rejects` endpoints, which list recently rejected deliveries or show one by its id.

use hookgate_ingest::rejects::{RejectLog, RejectedDelivery};
use hookgate_ingest::tenants::Tenants;
use http::StatusCode;
use serde_json::{Value, json};
use uuid::Uuid;

use super::query::Query;

/// The number of rejections to list if the query has no `limit`.
const DEFAULT_LIMIT: usize = 100;

/// Lists the newest rejections that match the query's `source` and `status`, up to its `limit`. Also returns the total
/// number of matches.
pub(super) fn list(
    rejects: &RejectLog,
    tenants: &Tenants,
    query: Query<'_>,
) -> (StatusCode, Value) {
    let source = query.get::<String>("source");
    let status = query.get::<u16>("status");
    let mut all_rejects = rejects.newest_first();
    if let Some(source) = &source {
        all_rejects.retain(|reject| reject.source.as_ref() == Some(source));
        let names = source.split_once('/');
        let is_served = names.is_some_and(|(tenant, name)| tenants.find(tenant, name).is_some());
        if all_rejects.is_empty() && !is_served {
            return not_found(
                "the gateway serves no such source\nhint: write the source as TENANT/SOURCE; \
                 `--status 404` lists requests to unknown sources",
            );
        }
    }
    all_rejects.retain(|reject| status.is_none_or(|status| reject.status == status));
    let listed_rejects = all_rejects
        .iter()
        .take(query.get("limit").unwrap_or(DEFAULT_LIMIT));
    let listed_rejects: Vec<&RejectedDelivery> = listed_rejects.map(AsRef::as_ref).collect();
    let page = json!({ "rejects": listed_rejects, "total": all_rejects.len() });
    (StatusCode::OK, page)
}

/// Returns the rejection record of the delivery with this id.
pub(super) fn show(rejects: &RejectLog, delivery: &str) -> (StatusCode, Value) {
    let delivery = delivery.parse::<Uuid>().ok();
    let all_rejects = rejects.newest_first();
    match all_rejects
        .iter()
        .find(|reject| Some(reject.delivery) == delivery)
    {
        Some(reject) => (StatusCode::OK, json!(**reject)),
        None => not_found(
            "no rejection is recorded for that delivery\n\
             hint: each gateway keeps only its own most recent rejections, until it stops; \
             `hookgate rejects list` shows them",
        ),
    }
}

fn not_found(reason: &str) -> (StatusCode, Value) {
    (StatusCode::NOT_FOUND, json!({ "error": reason }))
}
