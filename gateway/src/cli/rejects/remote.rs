//! Reads the rejections in the history through the management API, and converts them to the gateway's records.

use hookgate_api::RejectedDelivery;
use hookgate_history::{MAX_PAGE, RejectionFilter};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cli::api::{ApiClient, with_query};
use crate::cli::command_error::CommandError;

#[derive(Deserialize)]
struct RejectionPage {
    items: Vec<RejectedDelivery>,
    next: Option<String>,
    total: Option<u64>,
}

fn to_record(rejection: RejectedDelivery) -> Value {
    let mut explanation = rejection.diagnosis;
    explanation.extend(rejection.hint.map(|hint| ("would_fit".to_owned(), hint)));
    let source = (!rejection.source.is_empty())
        .then(|| format!("{}/{}", rejection.tenant, rejection.source));
    let mut record = json!({
        "delivery": rejection.delivery, "received_at": rejection.received_at.0, "source": source, "sender": rejection.sender,
        "status": rejection.status, "kind": rejection.kind, "reason": rejection.reason,
        "explanation": rejection.is_diagnosed.then_some(explanation), "request": rejection.request, "in_history": true,
    });
    if rejection.metadata_only {
        record["metadata_only"] = true.into();
    }
    record
}

pub(super) fn find(
    api: &ApiClient,
    filter: &RejectionFilter,
    limit: usize,
) -> Result<Value, CommandError> {
    let path = api.tenant_scoped_path(None, "rejections")?;
    let mut records = Vec::new();
    let mut total = None;
    let mut page_cursor = None;
    loop {
        let parameters = [
            ("tenant", filter.tenant.clone()),
            ("source", filter.source.clone()),
            ("status", filter.status.map(|status| status.to_string())),
            ("delivery", filter.delivery.map(|id| id.to_string())),
            ("count", Some(total.is_none().to_string())),
            (
                "limit",
                Some((limit - records.len()).clamp(1, MAX_PAGE).to_string()),
            ),
            ("after", page_cursor),
        ];
        let page: RejectionPage = api.read(&with_query(&path, parameters))?;
        records.extend(page.items.into_iter().map(to_record));
        total = total.or(page.total);
        page_cursor = page.next;
        if page_cursor.is_none() || records.len() >= limit {
            records.truncate(limit);
            return Ok(json!({ "rejects": records, "total": total }));
        }
    }
}
