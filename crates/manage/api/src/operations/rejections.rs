//! A tenant's view of the rejected deliveries in the history.

use std::collections::BTreeMap;

use hookgate_config::schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::events::{source_name, tenant_name};
use super::scope::TenantScope;

/// A request that the gateway did not accept. Only a sample is stored during a flood.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RejectedDelivery {
    /// The id that the sender received in the `hookgate-delivery` header.
    pub delivery: String,
    /// The time of arrival.
    pub received_at: Timestamp,
    /// The IP address from which the delivery came.
    pub sender: Option<String>,
    /// Empty, like `source`, if the path matched no source.
    pub tenant: String,
    /// The source's name.
    pub source: String,
    /// The HTTP status of the response.
    pub status: u64,
    /// The class of the cause.
    pub kind: String,
    /// The cause. A tenant token does not see the causes of server errors.
    pub reason: Option<String>,
    /// The change to the source that would make the signature match.
    pub hint: Option<String>,
    /// The other results of the diagnosis: `url`, `encoding`, `has_headers`, `near` and `odd_secret`, as in the log. A tenant
    /// token does not see the last two.
    pub diagnosis: BTreeMap<String, String>,
    /// False if the diagnosis was skipped, because there were too many rejections of this kind.
    #[serde(default)]
    pub is_diagnosed: bool,
    /// Missing during a flood, and with `metadata_only`.
    pub request: Option<RejectedRequest>,
    /// True if the source has `store_bodies = false`. Otherwise missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub metadata_only: bool,
}

/// A rejected request, without its credentials and its body. All of it is untrusted text.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RejectedRequest {
    /// The HTTP method.
    pub method: String,
    /// The path. A query is replaced with `?…`.
    pub path: String,
    /// Each header as its name and its value.
    #[schema(value_type = Vec<Vec<String>>)]
    pub headers: Vec<(String, String)>,
    /// The number of further headers.
    pub headers_left_out: u64,
    /// The size of the body. If the body was not read, this is the size that the sender declared.
    pub body_bytes: Option<u64>,
    /// The SHA-256 digest of the body, in hexadecimal.
    pub body_sha256: Option<String>,
}

impl RejectedDelivery {
    /// Converts the gateway's record.
    pub(crate) fn new(stored: &Value, scope: &TenantScope) -> Self {
        let text = |pointer: &str| Some(stored.pointer(pointer)?.as_str()?.to_owned());
        let status = stored["status"].as_u64().unwrap_or_default();
        let source = text("/source").unwrap_or_default();
        let fields = ["url", "encoding", "has_headers", "near", "odd_secret"];
        let visible_fields = fields
            .into_iter()
            .take(if scope.is_restricted() { 3 } else { 5 });
        Self {
            diagnosis: visible_fields
                .filter_map(|field| {
                    Some((field.to_owned(), text(&format!("/explanation/{field}"))?))
                })
                .collect(),
            is_diagnosed: !stored["explanation"].is_null(),
            tenant: tenant_name(&source),
            delivery: text("/delivery").unwrap_or_default(),
            received_at: Timestamp(stored["received_at"].as_u64().unwrap_or_default()),
            source: source_name(&source),
            status,
            sender: text("/sender"),
            kind: text("/kind").unwrap_or_default(),
            reason: text("/reason").filter(|_| status < 500 || !scope.is_restricted()),
            hint: text("/explanation/would_fit"),
            request: RejectedRequest::deserialize(&stored["request"]).ok(),
            metadata_only: stored["metadata_only"] == true,
        }
    }
}
