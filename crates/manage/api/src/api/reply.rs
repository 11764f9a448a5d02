//! Converts results to responses.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;

use super::WARNINGS_HEADER;
use crate::model::to_json;
use crate::operations::call::Outcome;
use crate::problem::{ApiError, Finding};

pub(super) fn json(status: StatusCode, body: &impl Serialize) -> Response {
    (
        status,
        [(header::CONTENT_TYPE, "application/json")],
        format!("{}\n", to_json(body)),
    )
        .into_response()
}

/// Responds with one object and its entity tag. `view` returns the body.
pub(super) fn object<T, V: Serialize>(
    outcome: Outcome<T>,
    view: impl FnOnce(Outcome<T>) -> V,
) -> Response {
    let status = if outcome.is_new {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    (
        [(header::ETAG, outcome.etag.clone())],
        json(status, &view(outcome)),
    )
        .into_response()
}

/// Responds with 204, and with any warnings in a header.
pub(super) fn no_content(warnings: &[Finding]) -> Response {
    with_warnings(StatusCode::NO_CONTENT.into_response(), warnings)
}

/// Adds any warnings in a header, for a response whose body has no field for them.
pub(super) fn with_warnings(mut response: Response, warnings: &[Finding]) -> Response {
    if !warnings.is_empty()
        && let Ok(value) = HeaderValue::try_from(to_json(&warnings).to_string())
    {
        response.headers_mut().insert(WARNINGS_HEADER, value);
    }
    response
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = self.status();
        let extra_header = match &self {
            Self::Throttled(_, seconds) => Some((header::RETRY_AFTER, HeaderValue::from(*seconds))),
            _ if status == StatusCode::SERVICE_UNAVAILABLE => {
                Some((header::RETRY_AFTER, HeaderValue::from(5)))
            }
            _ if status == StatusCode::UNAUTHORIZED => {
                Some((header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer")))
            }
            _ => None,
        };
        let mut response = json(status, &self.into_details());
        let headers = response.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/problem+json"),
        );
        headers.extend(extra_header);
        response
    }
}
