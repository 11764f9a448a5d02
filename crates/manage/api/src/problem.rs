//! The errors that clients get, as problem details (RFC 9457).

use axum::http::StatusCode;
use hookgate_config::problem::{KeyPath, Problem};
use hookgate_history::HistoryError;
use serde::Serialize;
use utoipa::ToSchema;

use crate::error::ControlError;
pub use crate::finding::Finding;
use crate::host::worker::WorkerError;

/// The body of an error response (RFC 9457).
#[derive(Debug, Serialize, ToSchema)]
pub struct ProblemDetails {
    /// The name of the status.
    pub title: &'static str,
    /// The HTTP status.
    pub status: u16,
    /// The description of the first problem.
    pub detail: String,
    /// Advice on how to fix it.
    pub hint: Option<String>,
    /// All problems that concern fields or headers of the request.
    pub errors: Vec<Finding>,
}

/// The reason why a request failed.
#[derive(Debug)]
pub(crate) enum ApiError {
    Rejected(StatusCode, Vec<Finding>),
    /// The request may be repeated after this many seconds.
    Throttled(&'static str, u64),
    /// The details are for the operator's log, and not for the client.
    Store(ControlError),
    /// Another store has failed. The fields are its name, and the details for the log.
    Unavailable(&'static str, String),
}

impl From<HistoryError> for ApiError {
    fn from(error: HistoryError) -> Self {
        match error {
            HistoryError::Off => Self::conflict(
                "the history is off\nhint: add a [history] section to the gateway's configuration",
            ),
            error => Self::Unavailable("the history", error.to_string()),
        }
    }
}

impl From<WorkerError> for ApiError {
    fn from(error: WorkerError) -> Self {
        match error {
            WorkerError::Unsupported(message) => Self::conflict(message),
            WorkerError::Store(error) => Self::Unavailable("the parking store", error),
        }
    }
}

impl From<ControlError> for ApiError {
    fn from(error: ControlError) -> Self {
        Self::Store(error)
    }
}

impl ApiError {
    pub fn invalid_cursor() -> Self {
        Self::at(
            StatusCode::BAD_REQUEST,
            "after",
            "the value must be the `next` of a page",
        )
    }

    /// Creates an error about a field. A last line that starts with `hint: ` becomes the hint.
    pub fn at(status: StatusCode, field: &str, message: impl Into<String>) -> Self {
        let finding = Finding {
            field: field.to_owned(),
            ..Problem::error(KeyPath::default(), message).into()
        };
        Self::Rejected(status, vec![finding])
    }

    pub fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self::at(status, "", message)
    }

    pub fn invalid(field: &str, message: impl Into<String>) -> Self {
        Self::at(StatusCode::UNPROCESSABLE_ENTITY, field, message)
    }

    pub fn forbidden(field: &str, message: impl Into<String>) -> Self {
        Self::at(StatusCode::FORBIDDEN, field, message)
    }

    pub fn conflict(message: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, message)
    }

    pub fn not_found(noun: &str) -> Self {
        Self::new(StatusCode::NOT_FOUND, format!("there is no such {noun}"))
    }

    pub fn status(&self) -> StatusCode {
        match self {
            Self::Rejected(status, _) => *status,
            Self::Throttled(..) => StatusCode::TOO_MANY_REQUESTS,
            Self::Store(_) | Self::Unavailable(..) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    pub fn into_details(self) -> ProblemDetails {
        let status = self.status();
        let unavailable_details = |store: &str| {
            let hint = "try again later; the gateway's log has the cause";
            (
                format!("{store} cannot be used now"),
                Some(hint.into()),
                Vec::new(),
            )
        };
        let (detail, hint, mut errors) = match self {
            Self::Rejected(_, findings) => {
                let detail = findings.first().map(|first| match first.field.as_str() {
                    "" => first.message.clone(),
                    field => format!("{field}: {}", first.message),
                });
                let hint = findings.first().and_then(|first| first.hint.clone());
                (detail.unwrap_or_default(), hint, findings)
            }
            Self::Throttled(reason, _) => (reason.into(), None, Vec::new()),
            Self::Store(ControlError::Lost(loss)) => {
                (loss.to_string(), Some(loss.hint().into()), Vec::new())
            }
            Self::Store(_) => unavailable_details("the control store"),
            Self::Unavailable(store, _) => unavailable_details(store),
        };
        errors.retain(|finding| !finding.field.is_empty());
        ProblemDetails {
            title: status.canonical_reason().unwrap_or_default(),
            status: status.as_u16(),
            detail,
            hint,
            errors,
        }
    }
}

impl From<ApiError> for ProblemDetails {
    fn from(error: ApiError) -> Self {
        error.into_details()
    }
}

pub(crate) type ApiResult<T> = Result<T, ApiError>;
