//! What a consumer is told that cannot be served: AWS's own names, codes and status.
//!
//! The JSON carries the shape's name; the header `x-amzn-query-error` carries the code that SQS had before it spoke
//! JSON, which is what SDKs match. Nothing in here tells a secret or an internal name.

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode};
use http_body_util::Full;
use serde_json::json;

use crate::queue::QueueError;
use crate::queue::consume::{HandleError, QueueId};

/// The released log target, which filters and queries depend on. It differs from the module path.
const LOG_TARGET: &str = "hookgate::http::sqs::refusal";

/// A refusal in AWS's words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SqsError {
    status: StatusCode,
    /// The name of the error's shape.
    shape: &'static str,
    /// The code that SDKs match, as of the older protocol.
    pub(super) code: &'static str,
    pub(super) message: String,
    /// Whether the consumer is at fault.
    pub(super) is_sender: bool,
}

impl SqsError {
    fn new(shape: &'static str, code: &'static str, message: impl Into<String>) -> Self {
        Self {
            status: StatusCode::BAD_REQUEST,
            shape,
            code,
            message: message.into(),
            is_sender: true,
        }
    }

    fn forbidden(code: &'static str, message: impl Into<String>) -> Self {
        Self {
            status: StatusCode::FORBIDDEN,
            ..Self::new(code, code, message)
        }
    }

    pub(super) fn missing_token() -> Self {
        let message = "Request is missing Authentication Token";
        Self::forbidden("MissingAuthenticationToken", message)
    }

    pub(super) fn incomplete_signature(message: impl Into<String>) -> Self {
        Self::forbidden("IncompleteSignature", message)
    }

    pub(super) fn unknown_key() -> Self {
        let message = "The security token included in the request is invalid.";
        Self::forbidden("InvalidClientTokenId", message)
    }

    pub(super) fn wrong_signature() -> Self {
        let message = "The request signature we calculated does not match the signature you provided. Check your \
             AWS Secret Access Key and signing method. Consult the service documentation for details.";
        Self::forbidden("SignatureDoesNotMatch", message)
    }

    pub(super) fn skewed(signed: &str, is_past: bool) -> Self {
        let message = if is_past {
            format!(
                "Signature expired: {signed} is now earlier than 5 min before the server's time"
            )
        } else {
            format!(
                "Signature not yet current: {signed} is still later than 5 min after the server's time"
            )
        };
        Self::forbidden("SignatureDoesNotMatch", message)
    }

    pub(super) fn unknown_operation() -> Self {
        let message = "The action or operation requested is not valid.";
        Self::new("InvalidAction", "InvalidAction", message)
    }

    /// Makes the refusal of what is the gateway's alone.
    pub(super) fn denied(operation: &str) -> Self {
        let message = format!(
            "Access to the operation {operation} is denied: only the gateway sends to these queues, and only its \
             configuration makes and changes them."
        );
        Self::forbidden("AccessDenied", message)
    }

    pub(super) fn malformed(message: impl Into<String>) -> Self {
        Self::new("SerializationException", "MalformedInput", message)
    }

    pub(super) fn too_large(limit: usize) -> Self {
        Self {
            status: StatusCode::PAYLOAD_TOO_LARGE,
            ..Self::new(
                "BatchRequestTooLong",
                "AWS.SimpleQueueService.BatchRequestTooLong",
                format!("A request can be at most {} KiB long.", limit >> 10),
            )
        }
    }

    pub(super) fn missing(parameter: &str) -> Self {
        let message = format!("The request must contain the parameter {parameter}.");
        Self::new("MissingParameter", "MissingParameter", message)
    }

    pub(super) fn value(value: impl std::fmt::Display, parameter: &str, reason: &str) -> Self {
        let message =
            format!("Value {value} for parameter {parameter} is invalid. Reason: {reason}");
        Self::new(
            "InvalidParameterValueException",
            "InvalidParameterValue",
            message,
        )
    }

    pub(super) fn no_queue() -> Self {
        Self::new(
            "QueueDoesNotExist",
            "AWS.SimpleQueueService.NonExistentQueue",
            "The specified queue does not exist.",
        )
    }

    pub(super) fn no_resource(message: &str) -> Self {
        Self::new(
            "ResourceNotFoundException",
            "ResourceNotFoundException",
            message,
        )
    }

    pub(super) fn unsupported(message: &str) -> Self {
        Self::new(
            "UnsupportedOperation",
            "AWS.SimpleQueueService.UnsupportedOperation",
            message,
        )
    }

    pub(super) fn attribute(name: &str) -> Self {
        let message = format!("Unknown Attribute {name}.");
        Self::new("InvalidAttributeName", "InvalidAttributeName", message)
    }

    pub(super) fn empty_batch(entry: &str) -> Self {
        Self::new(
            "EmptyBatchRequest",
            "AWS.SimpleQueueService.EmptyBatchRequest",
            format!("There should be at least one {entry} in the request."),
        )
    }

    pub(super) fn too_many(entries: usize) -> Self {
        Self::new(
            "TooManyEntriesInBatchRequest",
            "AWS.SimpleQueueService.TooManyEntriesInBatchRequest",
            format!("Maximum number of entries per request are 10. You have sent {entries}."),
        )
    }

    pub(super) fn repeated(id: &str) -> Self {
        Self::new(
            "BatchEntryIdsNotDistinct",
            "AWS.SimpleQueueService.BatchEntryIdsNotDistinct",
            format!("Id {id} repeated."),
        )
    }

    pub(super) fn entry_id() -> Self {
        Self::new(
            "InvalidBatchEntryId",
            "AWS.SimpleQueueService.InvalidBatchEntryId",
            "A batch entry id can only contain alphanumeric characters, hyphens and underscores. It can be at most 80 \
             letters long.",
        )
    }

    pub(super) fn purged(queue: QueueId) -> Self {
        let message = format!(
            "Only one PurgeQueue operation on {} is allowed every 60 seconds.",
            queue.name()
        );
        Self::new(
            "PurgeQueueInProgress",
            "AWS.SimpleQueueService.PurgeQueueInProgress",
            message,
        )
    }

    pub(super) fn no_handle() -> Self {
        Self::new(
            "ReceiptHandleIsInvalid",
            "ReceiptHandleIsInvalid",
            "The input receipt handle is invalid.",
        )
    }

    /// Makes the refusal of a handle that is of no use, for deleting or for changing its visibility.
    pub(super) fn handle(error: HandleError, handle: &str, deletes: bool) -> Self {
        match error {
            HandleError::Unknown => Self::no_handle(),
            HandleError::Expired if deletes => {
                Self::value(handle, "ReceiptHandle", "The receipt handle has expired.")
            }
            HandleError::Expired => Self::value(
                handle,
                "ReceiptHandle",
                "Message does not exist or is not available for visibility timeout change.",
            ),
            HandleError::TooLong => Self::value(
                "of VisibilityTimeout",
                "VisibilityTimeout",
                "Total VisibilityTimeout for the message is beyond the limit [43200 seconds].",
            ),
        }
    }

    /// Writes it as an answer.
    pub(super) fn answer(&self) -> Response<Full<Bytes>> {
        let body = json!({
            "__type": format!("com.amazonaws.sqs#{}", self.shape),
            "message": self.message,
        });
        let mut answer = super::json(&body);
        *answer.status_mut() = self.status;
        let side = if self.is_sender { "Sender" } else { "Receiver" };
        if let Ok(value) = HeaderValue::from_str(&format!("{};{side}", self.code)) {
            answer.headers_mut().insert("x-amzn-query-error", value);
        }
        answer
    }
}

/// What the queue itself cannot do now. Its reason is for the log.
impl From<QueueError> for SqsError {
    fn from(error: QueueError) -> Self {
        tracing::warn!(target: LOG_TARGET, %error, "a consumer could not be served");
        Self {
            status: StatusCode::SERVICE_UNAVAILABLE,
            is_sender: false,
            ..Self::new(
                "ServiceUnavailable",
                "ServiceUnavailable",
                "The queue cannot be used at the moment. Come again.",
            )
        }
    }
}
