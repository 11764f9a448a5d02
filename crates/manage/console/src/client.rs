//! Calls the management API within this process, on behalf of a visitor.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::http::{HeaderName, Method, Request, StatusCode, header};
use hookgate_api::{Actor, Api, Finding, ProblemDetails, WARNINGS_HEADER};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// An error that is shown to the visitor.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Problem {
    pub status: u16,
    pub detail: String,
    pub hint: Option<String>,
    /// The problems that concern single fields.
    pub errors: Vec<Finding>,
}

impl From<ProblemDetails> for Problem {
    fn from(details: ProblemDetails) -> Self {
        Self {
            status: details.status,
            detail: details.detail,
            hint: details.hint,
            errors: details.errors,
        }
    }
}

pub(crate) type Result<T> = std::result::Result<T, Problem>;

impl Problem {
    pub fn new(status: StatusCode, detail: &str) -> Self {
        Self {
            status: status.as_u16(),
            detail: detail.to_owned(),
            hint: None,
            errors: Vec::new(),
        }
    }

    /// Creates a problem with the value of one field.
    pub fn invalid(field: &str, message: &str) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, message).with_field(field)
    }

    /// Makes this a problem of one field.
    pub fn with_field(self, field: &str) -> Self {
        let finding = Finding {
            field: field.to_owned(),
            message: self.detail.clone(),
            hint: self.hint.clone(),
        };
        Self {
            errors: vec![finding],
            ..self
        }
    }

    pub fn not_found(noun: &str) -> Self {
        Self::new(StatusCode::NOT_FOUND, &format!("there is no such {noun}"))
    }

    pub fn with_hint(self, hint: &str) -> Self {
        Self {
            hint: Some(hint.to_owned()),
            ..self
        }
    }

    /// Returns whether the affected events are no longer those that the visitor has confirmed.
    pub fn is_about_plan(&self) -> bool {
        self.errors.iter().any(|finding| finding.field == "plan")
    }

    pub fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

/// A request to the API.
pub(crate) struct ApiCall {
    pub method: Method,
    /// A path below `/api/v1`, with its query.
    pub target: String,
    pub condition: Option<(HeaderName, String)>,
    pub body: Body,
}

impl ApiCall {
    pub fn new(method: Method, target: &str) -> Self {
        Self {
            method,
            target: target.to_owned(),
            condition: None,
            body: Body::empty(),
        }
    }

    pub fn with_json(self, body: &Value) -> Self {
        Self {
            body: body.to_string().into(),
            ..self
        }
    }

    /// Makes the request fail if its object no longer has this entity tag. Without a tag, it fails if the object exists.
    pub fn with_expected_etag(self, etag: Option<&str>) -> Self {
        let condition = match etag {
            Some(etag) => (header::IF_MATCH, etag.to_owned()),
            None => (header::IF_NONE_MATCH, "*".into()),
        };
        Self {
            condition: Some(condition),
            ..self
        }
    }
}

pub(crate) struct ApiClient {
    pub api: Arc<Api>,
    pub actor: Actor,
}

impl ApiClient {
    /// Returns the body of the response, and its entity tag or nothing. A response without a body yields its list of
    /// warnings, or `null`.
    pub async fn send<T: DeserializeOwned>(&self, call: ApiCall) -> Result<(T, String)> {
        self.send_for_header(call, header::ETAG.as_str()).await
    }

    /// Like [`Self::send`], with another header than the entity tag.
    pub async fn send_for_header<T: DeserializeOwned>(
        &self,
        call: ApiCall,
        name: &str,
    ) -> Result<(T, String)> {
        let mut request = Request::builder()
            .method(call.method)
            .uri(format!("/api/v1{}", call.target));
        if let Some((name, value)) = call.condition {
            request = request.header(name, value);
        }
        let request = request.body(call.body).map_err(|_| {
            Problem::new(
                StatusCode::BAD_REQUEST,
                "the input is too long, or has a control character",
            )
        })?;
        let (head, body) = self
            .api
            .respond_as(self.actor.clone(), request)
            .await
            .into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap_or_default();
        let json: &[u8] = match head.headers.get(WARNINGS_HEADER) {
            _ if !body.is_empty() => &body[..],
            Some(warnings) => warnings.as_bytes(),
            None => b"null",
        };
        let header = head.headers.get(name).and_then(|value| value.to_str().ok());
        let parse_result = if head.status.is_success() {
            serde_json::from_slice(json)
                .map(|value| Ok((value, header.unwrap_or_default().to_owned())))
        } else {
            serde_json::from_slice(json).map(Err)
        };
        parse_result.unwrap_or_else(|_| {
            Err(Problem::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "the console cannot read the API's response",
            ))
        })
    }

    pub async fn get<T: DeserializeOwned>(&self, target: &str) -> Result<T> {
        Ok(self.send(ApiCall::new(Method::GET, target)).await?.0)
    }
}
