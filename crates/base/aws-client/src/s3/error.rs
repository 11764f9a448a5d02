//! The errors of S3 operations.

use std::error::Error;

use http::StatusCode;

use crate::reader::ReadError;

/// The reason why an S3 operation failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum S3Error {
    /// The request cannot be built, or the response cannot be parsed.
    #[error("{0}")]
    Invalid(String),
    /// No response arrived.
    #[error("{0}")]
    Unreachable(String),
    /// The response's body is incomplete.
    #[error("the response was cut off")]
    CutOff,
    /// The response does not have a 2xx status.
    #[error("{status} {}", code.as_deref().unwrap_or_default())]
    Rejected {
        /// The response's status.
        status: StatusCode,
        /// The error code, such as `NoSuchKey`.
        code: Option<String>,
        /// The first line of the message. The rest of the response may quote the request's session token.
        message: Option<String>,
        /// The bucket's region, if the response names it.
        region: Option<String>,
    },
}

/// Returns the text that follows a start tag.
pub(super) fn element_text<'a>(xml: &'a str, tag: &str) -> Option<&'a str> {
    xml.split_once(tag)?.1.split('<').next()
}

impl S3Error {
    pub(super) fn invalid(error: impl Error) -> Self {
        Self::Invalid(error.to_string())
    }

    pub(super) fn rejected(status: StatusCode, region: Option<&str>, xml: &str) -> Self {
        let alphanumeric_prefix = |text: &str| {
            text.chars()
                .take_while(char::is_ascii_alphanumeric)
                .take(64)
                .collect()
        };
        let message = element_text(xml, "<Message>").and_then(|text| text.lines().next());
        Self::Rejected {
            status,
            code: element_text(xml, "<Code>").map(alphanumeric_prefix),
            message: message.map(str::to_owned),
            region: region.or(element_text(xml, "<Region>")).map(str::to_owned),
        }
    }

    /// Returns the response's status and error code, if it has both.
    pub fn code(&self) -> Option<(StatusCode, &str)> {
        match self {
            Self::Rejected { status, code, .. } => Some((*status, code.as_deref()?)),
            _ => None,
        }
    }

    /// Classifies the error. `server` is the name of S3 in the message.
    pub fn classify(&self, server: &str) -> ReadError {
        match self {
            Self::Invalid(message) => ReadError::Unusable(message.clone()),
            Self::Unreachable(cause) => {
                ReadError::unavailable(format!("{server} is unreachable: {cause}"))
            }
            Self::CutOff => {
                ReadError::unavailable(format!("the response from {server} was cut off"))
            }
            Self::Rejected {
                status,
                code,
                message,
                ..
            } => ReadError::from_response(*status, code.as_deref(), message.as_deref()),
        }
    }
}

impl From<object_store::Error> for S3Error {
    /// Unwraps the transport's error, if there is one.
    fn from(error: object_store::Error) -> Self {
        let original_error = std::iter::successors(error.source(), |&cause| cause.source())
            .find_map(|cause| cause.downcast_ref::<Self>().cloned());
        original_error.unwrap_or_else(|| Self::invalid(error))
    }
}
