//! Calls the management API within this process, with a visitor's token.

use std::net::IpAddr;
use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::http::{Method, Request, StatusCode, header};
use hookgate_control::Api;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// An error that is shown to the visitor.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Problem {
    pub status: u16,
    pub detail: String,
    pub hint: Option<String>,
}

pub(crate) type Result<T> = std::result::Result<T, Problem>;

impl Problem {
    pub fn new(status: StatusCode, detail: &str) -> Self {
        Self {
            status: status.as_u16(),
            detail: detail.to_owned(),
            hint: None,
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

    pub fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

pub(crate) struct ApiClient {
    pub api: Arc<Api>,
    pub token: String,
    pub peer: IpAddr,
}

impl ApiClient {
    /// `target` is a path below `/api/v1`, with its query.
    pub async fn get<T: DeserializeOwned>(&self, target: &str) -> Result<T> {
        self.send(Method::GET, target, Body::empty()).await
    }

    pub async fn post<T: DeserializeOwned>(&self, target: &str, body: &Value) -> Result<T> {
        self.send(Method::POST, target, body.to_string().into())
            .await
    }

    async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        target: &str,
        body: Body,
    ) -> Result<T> {
        let request = Request::builder()
            .method(method)
            .uri(format!("/api/v1{target}"))
            .header(header::AUTHORIZATION, format!("Bearer {}", self.token))
            .body(body)
            .map_err(|_| {
                Problem::new(
                    StatusCode::BAD_REQUEST,
                    "the input is too long, or has a control character",
                )
            })?;
        let (head, body) = self.api.respond(request, self.peer).await.into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap_or_default();
        let parsed = match head.status.is_success() {
            true => serde_json::from_slice(&body).map(Ok),
            false => serde_json::from_slice(&body).map(Err),
        };
        parsed.unwrap_or_else(|_| {
            Err(Problem::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "the console cannot read the API's response",
            ))
        })
    }
}
