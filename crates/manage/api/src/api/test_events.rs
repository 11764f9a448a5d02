//! The route that sends a test event to a source.
//!
//! The event counts as authentic, so an application may not distinguish it from a provider's. A tenant token
//! may therefore send one only to a source whose secret it could also replace.

use std::sync::Arc;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Response;
use data_encoding::BASE64;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use uuid::Uuid;

use super::extract::{DryRun, JsonBody};
use super::reply;
use super::scoped::Scoped;
use super::state::ApiState;
use crate::host::ingest::{TestDelivery, TestEvent, TestEventError};
use crate::operations::call::Call;
use crate::problem::{ApiError, ApiResult};

const SOURCE_UNAVAILABLE_MESSAGE: &str = "the source accepts no deliveries now\nhint: check that its tenant is not disabled, and that its secrets can be read";

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new().routes(routes!(send_test_event))
}

/// Changes to the sample event of a source's provider.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct TestEventSettings {
    /// The event's id. Default: `test-` and a new UUID.
    id: Option<String>,
    /// Headers as `NAME: VALUE`, which are added or replace the sample's. `{id}` and `{timestamp}` are substituted.
    headers: Option<Vec<String>>,
    /// A body to send instead of the sample's.
    body: Option<String>,
    /// Like `body`, for one that is not UTF-8.
    body_base64: Option<String>,
}

fn parse_header(text: &str) -> ApiResult<(String, String)> {
    match text.split_once(':') {
        None => Err(ApiError::invalid(
            "headers",
            "write each header as NAME: VALUE",
        )),
        Some((name, value)) => Ok((name.trim().to_owned(), value.trim().to_owned())),
    }
}

impl TestEventSettings {
    fn into_event(self, tenant: String, source: String) -> ApiResult<TestEvent> {
        let invalid = |message: &str| ApiError::invalid("body_base64", message);
        let body = match (self.body, self.body_base64) {
            (Some(_), Some(_)) => return Err(invalid("set either `body` or `body_base64`")),
            (None, Some(text)) => Some(
                BASE64
                    .decode(text.as_bytes())
                    .map_err(|_| invalid("the value is not base64"))?,
            ),
            (text, None) => text.map(String::into_bytes),
        };
        let headers = self.headers.iter().flatten().map(|text| parse_header(text));
        Ok(TestEvent {
            tenant,
            source,
            headers: headers.collect::<ApiResult<_>>()?,
            id: self
                .id
                .unwrap_or_else(|| format!("test-{}", Uuid::now_v7())),
            body,
        })
    }
}

/// Processes the sample event of a source's provider as an authentic delivery. It reaches the destinations like any other.
#[utoipa::path(
    post, path = "/tenants/{tenant}/sources/{name}/test", tag = "sources", params(("tenant" = String, Path), ("name" = String, Path), DryRun),
    request_body = TestEventSettings,
    responses((status = OK, description = "The result, also of a rejected delivery. A dry run sends nothing", body = TestDelivery)),
)]
async fn send_test_event(
    tenant: Scoped,
    Path((tenant_name, name)): Path<(String, String)>,
    call: Call,
    JsonBody(settings): JsonBody<TestEventSettings>,
) -> ApiResult<Response> {
    tenant.check_may_change_source(&name, "send a test event to")?;
    let audit_object = format!("sources/{name}");
    let event = settings.into_event(tenant_name, name)?;
    if call.is_dry_run {
        return Ok(reply::json(StatusCode::OK, &TestDelivery::default()));
    }
    tenant.audit("test", audit_object).await?;
    tenant.refresh().await;
    let delivery = tenant.with_delivery_host(|host| async move {
        host.send_test_event(event)
            .await
            .map_err(|error| match error {
                TestEventError::NotServed => ApiError::conflict(SOURCE_UNAVAILABLE_MESSAGE),
                TestEventError::Rejected(message) => ApiError::conflict(message),
            })
    });
    Ok(reply::json(StatusCode::OK, &delivery.await?))
}
