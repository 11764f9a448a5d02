//! The error responses of the SQS-compatible listener, with the same names, codes and statuses as in AWS.
//!
//! The JSON body contains the name of the error type (its "shape" in the AWS API model). The `x-amzn-query-error`
//! header contains the code from the older query protocol of SQS, which SDKs match on. No error reveals a secret or an
//! internal name.

use bytes::Bytes;
use hookgate_interfaces::queue::QueueError;
use hookgate_interfaces::queue::consume::{HandleError, QueueId};
use hookgate_process::outage::OutageLog;
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::Full;
use serde_json::{Value, json};

use super::query_protocol;

/// An error response in the format of SQS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SqsError {
    status: StatusCode,
    /// The name of the error type in the AWS API model, which is sent as `__type`.
    shape: &'static str,
    /// The error code of the older query protocol, which SDKs match on.
    pub(super) code: &'static str,
    pub(super) message: String,
    /// Whether the client, rather than the server, caused the error.
    pub(super) is_sender: bool,
    /// The failure of the queue that caused the error, for the log.
    cause: Option<Box<str>>,
}

impl SqsError {
    fn new(shape: &'static str, code: &'static str, message: impl Into<String>) -> Self {
        Self {
            status: StatusCode::BAD_REQUEST,
            shape,
            code,
            message: message.into(),
            is_sender: true,
            cause: None,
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

    pub(super) fn clock_skew(signed: &str, is_past: bool) -> Self {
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

    /// Creates the error for an operation that consumers may not call, such as `SendMessage`.
    pub(super) fn access_denied(operation: &str) -> Self {
        let message = format!(
            "Access to the operation {operation} is denied: only the gateway sends to these queues, and only its \
             configuration creates and changes them."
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

    pub(super) fn missing_parameter(parameter: &str) -> Self {
        let message = format!("The request must contain the parameter {parameter}.");
        Self::new("MissingParameter", "MissingParameter", message)
    }

    pub(super) fn invalid_value(
        value: impl std::fmt::Display,
        parameter: &str,
        reason: &str,
    ) -> Self {
        let message =
            format!("Value {value} for parameter {parameter} is invalid. Reason: {reason}");
        Self::new(
            "InvalidParameterValueException",
            "InvalidParameterValue",
            message,
        )
    }

    pub(super) fn queue_not_found() -> Self {
        Self::new(
            "QueueDoesNotExist",
            "AWS.SimpleQueueService.NonExistentQueue",
            "The specified queue does not exist.",
        )
    }

    pub(super) fn resource_not_found(message: &str) -> Self {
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

    pub(super) fn invalid_attribute(name: &str) -> Self {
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

    pub(super) fn too_many_entries(entries: usize) -> Self {
        Self::new(
            "TooManyEntriesInBatchRequest",
            "AWS.SimpleQueueService.TooManyEntriesInBatchRequest",
            format!("Maximum number of entries per request are 10. You have sent {entries}."),
        )
    }

    pub(super) fn duplicate_entry_id(id: &str) -> Self {
        Self::new(
            "BatchEntryIdsNotDistinct",
            "AWS.SimpleQueueService.BatchEntryIdsNotDistinct",
            format!("Id {id} repeated."),
        )
    }

    pub(super) fn invalid_entry_id() -> Self {
        Self::new(
            "InvalidBatchEntryId",
            "AWS.SimpleQueueService.InvalidBatchEntryId",
            "A batch entry id can only contain alphanumeric characters, hyphens and underscores. It can be at most 80 \
             letters long.",
        )
    }

    pub(super) fn purge_in_progress(queue: QueueId) -> Self {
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

    pub(super) fn invalid_receipt_handle() -> Self {
        Self::new(
            "ReceiptHandleIsInvalid",
            "ReceiptHandleIsInvalid",
            "The input receipt handle is invalid.",
        )
    }

    /// Creates the error for an unusable receipt handle. `deletes` is true for a deletion and false for a visibility
    /// change.
    pub(super) fn from_handle_error(error: HandleError, handle: &str, deletes: bool) -> Self {
        match error {
            HandleError::Unknown => Self::invalid_receipt_handle(),
            HandleError::Expired if deletes => {
                Self::invalid_value(handle, "ReceiptHandle", "The receipt handle has expired.")
            }
            HandleError::Expired => Self::invalid_value(
                handle,
                "ReceiptHandle",
                "Message does not exist or is not available for visibility timeout change.",
            ),
            HandleError::TooLong => Self::invalid_value(
                "of VisibilityTimeout",
                "VisibilityTimeout",
                "Total VisibilityTimeout for the message is beyond the limit [43200 seconds].",
            ),
        }
    }

    /// Converts the error into an HTTP response.
    pub(super) fn to_response(&self) -> Response<Full<Bytes>> {
        let body = json!({
            "__type": format!("com.amazonaws.sqs#{}", self.shape),
            "message": self.message,
        });
        let mut response = super::json_response(&body);
        *response.status_mut() = self.status;
        let fault_type = self.fault_type();
        if let Ok(value) = HeaderValue::from_str(&format!("{};{fault_type}", self.code)) {
            response.headers_mut().insert("x-amzn-query-error", value);
        }
        response
    }

    /// Converts the error into an HTTP response for a client of the Query protocol.
    pub(super) fn xml_response(&self) -> Response<Full<Bytes>> {
        let id = uuid::Uuid::new_v4().to_string();
        let body = query_protocol::error_document(self.fault_type(), self.code, &self.message, &id);
        let mut response = Response::new(Full::from(body));
        *response.status_mut() = self.status;
        let xml = HeaderValue::from_static("text/xml");
        response.headers_mut().insert(header::CONTENT_TYPE, xml);
        response
    }

    fn fault_type(&self) -> &'static str {
        if self.is_sender { "Sender" } else { "Receiver" }
    }
}

/// Logs the start, the periodic count or the end of an outage of the queue, given the result of an operation.
pub(super) fn log_outage(outage: &OutageLog, operation: &str, result: &Result<Value, SqsError>) {
    match result {
        Err(SqsError {
            cause: Some(error), ..
        }) => {
            if let Some(line) = outage.failed("consumer") {
                tracing::warn!(%error, left_out = line.suppressed, "a consumer could not be served");
            }
        }
        // Operations that write nothing also succeed during an outage.
        Ok(body) if operation.starts_with("DeleteMessage") || body.get("Messages").is_some() => {
            if let Some(failures) = outage.succeeded() {
                tracing::info!(failures, "consumers are served again");
            }
        }
        _ => {}
    }
}

/// Converts a queue failure into a 503 error. The cause is logged, but is not sent to the consumer.
impl From<QueueError> for SqsError {
    fn from(error: QueueError) -> Self {
        Self {
            status: StatusCode::SERVICE_UNAVAILABLE,
            is_sender: false,
            cause: Some(error.to_string().into()),
            ..Self::new(
                "ServiceUnavailable",
                "ServiceUnavailable",
                "The queue cannot be used at the moment. Try again later.",
            )
        }
    }
}
